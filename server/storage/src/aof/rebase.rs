//! Makes the snapshot of a full resync the base of the append-only file, before the link is up.
//!
//! Until a rewrite ends, the folder would otherwise list the data from before the resync. A server that is promoted and then
//! killed in that time would return with those, and its replicas would copy them.

use crate::Storage;
use crate::aof::orders::Order;
use crate::aof::{load, start};
use config::Settings;
use runtime::clock::unix_now;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::channel;

/// A snapshot that has a temporary name in the append-only folder.
pub(crate) struct NextBase {
    temp: PathBuf,
}

impl NextBase {
    /// Puts `snapshot` into the folder. None if the file is off, or if the folder can't take it: a rewrite has to follow then.
    /// Blocks.
    pub(crate) fn of(storage: &Storage, settings: &Settings, snapshot: &Path) -> Option<NextBase> {
        if !settings.append_only.appendonly || !storage.append_only.has_writer() {
            return None;
        }
        // Named like a received snapshot, so that a start deletes it if this process is killed.
        let name = format!("temp-{}.{}.rdb", unix_now().0, runtime::host::process_id());
        let (disk, temp) = (&*storage.disk, load::folder(settings).file(&name));
        let linked = disk.link(snapshot, &temp);
        let base = NextBase { temp };
        match linked.or_else(|_| start::copy(disk, snapshot, &base.temp)) {
            Ok(()) => Some(base),
            Err(error) => {
                base.give_up(storage, &error);
                None
            }
        }
    }

    /// Lists the snapshot in place of all files of the closed folder. Returns true on success; the shards must then record
    /// their writes again. Blocks.
    pub(crate) fn adopt(self, storage: &Storage) -> bool {
        let state = &storage.append_only;
        // A rewrite that was cancelled too late would replace it by the former data.
        state.wait_for_rewrite();
        let (temp, (done, is_done)) = (self.temp.clone(), channel());
        state.order(Order::Rebase { temp, done });
        let result = runtime::thread::receive(&is_done)
            .map_err(io::Error::other)
            .flatten();
        if let Err(error) = &result {
            state.order(Order::Close);
            self.give_up(storage, error);
        }
        result.is_ok()
    }

    /// Deletes the temporary name.
    pub(crate) fn discard(self, storage: &Storage) {
        // The next start deletes a file that is left.
        let _ = storage.disk.remove(&self.temp);
    }

    fn give_up(self, storage: &Storage, error: &io::Error) {
        tracing::warn!(
            file = %self.temp.display(), "The MASTER's snapshot can't become the base of the AOF: {error}. The AOF has the former data until its rewrite ends"
        );
        self.discard(storage);
    }
}
