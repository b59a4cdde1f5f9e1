//! Keeps the links of HNSW graphs in a file beside the snapshot, as making them again would take minutes. A full sync
//! has them in auxiliary fields, which other servers skip.
//!
//! ```text
//!   dump.rdb.graphs   ( length u32, little-endian | chunk of `Registry::export_graphs` ) ..
//! ```
//!
//! The file is a cache that may be missing, stale or cut short. So it is not synced, and need not stem from the moment of a snapshot.

use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use config::Settings;
use engine::search::{GraphExport, Registry};
use parking_lot::Mutex;
use persistence::disk::Disk;
use runtime::clock::uptime;

use crate::Storage;

/// Name of the auxiliary fields.
pub(super) const AUX_FIELD: &str = "darter-graph";
/// Fewer new nodes are linked again in a moment, and so are only saved with a snapshot.
const MIN_NEW_NODES: usize = 256;
/// The pause after a write lasts this many times as long as the write.
const PAUSE_FACTOR: u32 = 50;
/// The least pause while vectors wait for their links.
const PAUSE_WHILE_LINKING: Duration = Duration::from_secs(60);

/// The graphs of a server, and the state of their file.
#[derive(Default)]
pub struct Graphs {
    /// The search indexes.
    pub registry: Arc<Registry>,
    is_writing: AtomicBool,
    last: Mutex<LastWrite>,
}

#[derive(Clone, Default)]
struct LastWrite {
    path: PathBuf,
    /// [`Registry::linked`] at its start.
    linked: usize,
    ended: Duration,
    took: Duration,
}

fn beside(snapshot: &Path) -> PathBuf {
    snapshot.with_added_extension("graphs")
}

impl Graphs {
    /// The chunks of all graphs.
    pub(super) fn export(&self) -> impl Iterator<Item = Vec<u8>> {
        let mut export = GraphExport::default();
        std::iter::from_fn(move || self.registry.export_graphs(&mut export))
    }

    fn write_file(&self, disk: &dyn Disk, path: &Path, unfinished: &Path) -> io::Result<()> {
        let mut file = disk.create(unfinished)?;
        for chunk in self.export() {
            file.write(&[&(chunk.len() as u32).to_le_bytes(), &chunk[..]].concat())?;
        }
        disk.rename(unfinished, path)
    }

    /// Invariant: the caller has set `is_writing`.
    fn write(&self, disk: &dyn Disk, path: PathBuf) {
        let began = uptime();
        let linked = self.registry.linked();
        let unfinished = path.with_added_extension("tmp");
        if let Err(error) = self.write_file(disk, &path, &unfinished) {
            tracing::warn!(file = %path.display(), "Can't save the graphs of the search indexes, so a start will link their vectors again: {error}");
            _ = disk.remove(&unfinished);
        }
        let ended = uptime();
        *self.last.lock() = LastWrite {
            path,
            linked,
            ended,
            took: ended - began,
        };
        self.is_writing.store(false, Ordering::Release);
    }

    /// Brings the file beside a new snapshot up to date, on the thread of its writer.
    pub(super) fn save_beside(&self, disk: &dyn Disk, snapshot: &Path) {
        let path = beside(snapshot);
        let last = self.last.lock().clone();
        // A server that has yet to restore its graphs must not replace them by nothing.
        let linked = self.registry.linked();
        if linked > 0 && (linked > last.linked || path != last.path || disk.size(&path).is_err()) {
            while self.is_writing.swap(true, Ordering::AcqRel) {
                runtime::thread::sleep(Duration::from_millis(1));
            }
            self.write(disk, path);
        }
    }

    fn read_file(&self, disk: &dyn Disk, path: &Path) -> io::Result<()> {
        let mut file = BufReader::new(disk.open(path)?);
        while !file.fill_buf()?.is_empty() {
            let mut len = [0; 4];
            file.read_exact(&mut len)?;
            let mut chunk = Vec::new();
            file.by_ref()
                .take(u32::from_le_bytes(len).into())
                .read_to_end(&mut chunk)?;
            chunk.shrink_to_fit();
            if !self.registry.offer_graph(chunk) {
                return Err(io::Error::other("it is damaged, or of another release"));
            }
        }
        Ok(())
    }
}

/// Offers the saved graphs to the indexes of the data that is being loaded.
pub(crate) fn offer(storage: &Storage, settings: &Settings) {
    let path = beside(settings.snapshot.dbfilename.as_path());
    if storage.disk.size(&path).is_ok()
        && let Err(error) = storage.graphs.read_file(&*storage.disk, &path)
    {
        tracing::warn!(file = %path.display(), "Can't read all saved graphs of the search indexes, so some vectors are linked again: {error}");
    }
}

/// Saves the graphs on another thread if they have grown. Linking may end long after the last snapshot or rewrite.
pub fn save_if_due(storage: &Arc<Storage>, settings: &Settings) {
    let graphs = &storage.graphs;
    let last = graphs.last.lock().clone();
    let least_pause = match graphs.registry.counts().unlinked {
        0 => Duration::from_secs(1),
        _ => PAUSE_WHILE_LINKING,
    };
    if graphs.registry.linked() < last.linked + MIN_NEW_NODES
        || uptime() < last.ended + least_pause.max(last.took * PAUSE_FACTOR)
        || storage.loading.is_under_way()
        || graphs.is_writing.swap(true, Ordering::AcqRel)
    {
        return;
    }
    let shared = storage.clone();
    let path = beside(settings.snapshot.dbfilename.as_path());
    let work = move || {
        shared.graphs.write(&*shared.disk, path);
        shared.threads.allocations.note_thread();
    };
    if let Err(error) = storage.threads.writers.run(work) {
        tracing::warn!("Can't save the graphs of the search indexes: {error}");
        graphs.last.lock().ended = uptime();
        graphs.is_writing.store(false, Ordering::Release);
    }
}
