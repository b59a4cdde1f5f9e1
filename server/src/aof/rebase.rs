//! Continues the append-only file from the snapshot of a full resync, which becomes its base before the link is up.
//!
//! Until a rewrite ends, the folder would otherwise list the data from before the resync. A server that is promoted and then
//! killed in that time would return with those, and its replicas would copy them.
//!
//! Invariant: clients and the primary's stream wait from the end of the load until the shards record their writes.

use super::orders::Order;
use super::rewrite::{rewrite_log, switch_log};
use super::state::Phase;
use super::{load, start};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::exclusive::NO_CLIENT;
use crate::core::process::Process;
use crate::snapshot::job::record_from;
use config::Settings;
use engine::effect::readers::Reader;
use engine::order::ShardTask;
use engine::shard::Shard;
use engine::shard::context::Caller;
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
    pub(crate) fn of(process: &Process, settings: &Settings, snapshot: &Path) -> Option<NextBase> {
        if !settings.append_only.appendonly || !process.append_only.has_writer() {
            return None;
        }
        // Named like a received snapshot, so that a start deletes it if this process is killed.
        let name = format!("temp-{}.{}.rdb", unix_now().0, std::process::id());
        let (disk, temp) = (&*process.disk, load::folder(settings).file(&name));
        let linked = disk.link(snapshot, &temp);
        let base = NextBase { temp };
        match linked.or_else(|_| start::copy(disk, snapshot, &base.temp)) {
            Ok(()) => Some(base),
            Err(error) => {
                base.give_up(process, &error);
                None
            }
        }
    }

    /// Lists the snapshot in place of all files of the closed folder. Returns true on success; [`resume`] must follow. Blocks.
    pub(crate) fn adopt(self, process: &Process) -> bool {
        let state = &process.append_only;
        // A rewrite that was cancelled too late would replace it by the former data.
        state.wait_for_rewrite();
        let (temp, (done, is_done)) = (self.temp.clone(), channel());
        state.order(Order::Rebase { temp, done });
        let result = runtime::thread::receive(&is_done)
            .map_err(io::Error::other)
            .flatten();
        if let Err(error) = &result {
            state.order(Order::Close);
            self.give_up(process, error);
        }
        result.is_ok()
    }

    /// Deletes the temporary name.
    pub(crate) fn discard(self, process: &Process) {
        // The next start deletes a file that is left.
        let _ = process.disk.remove(&self.temp);
    }

    fn give_up(self, process: &Process, error: &io::Error) {
        tracing::warn!(
            "The MASTER's snapshot can't become the base of the AOF: {error}. The AOF has the former data until its rewrite ends"
        );
        self.discard(process);
    }
}

/// Makes all shards record their writes for the new increment, then calls `then`. A rewrite follows, as the primary's snapshot
/// may not have the format that this server is to write.
pub(crate) fn resume(context: &mut CoreContext, then: impl FnOnce(&mut ServerCore) + 'static) {
    context.lock_everything(NO_CLIENT, Caller::default(), |core, locks, _| {
        let state = &core.context.process.append_only;
        state.take_log(true);
        let record = record_from(state.next_mark(), Reader::AppendOnlyFile);
        let task = |me| {
            let record = record.clone();
            Some(ShardTask::new(move |shard: &mut Shard, _| {
                record(shard, me)
            }))
        };
        core.context.unlock_everything(locks, task, |core| {
            let was_untouched = core.context.process.append_only.phase() == Phase::Off;
            core.context.process.loading.end();
            match core.context.settings.append_only.appendonly {
                true if was_untouched => {
                    core.context.process.append_only.report().phase = Phase::On;
                    rewrite_log(&mut core.context);
                }
                // CONFIG SET has turned it off and on meanwhile, which has scheduled a first base.
                true => core.context.process.append_only.order(Order::Close),
                false => switch_log(&mut core.context, false),
            }
            then(core);
        });
    });
}
