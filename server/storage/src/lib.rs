//! The copies of a server's data outside its shards: append-only file, snapshots, tier and replicas. This crate has the threads that
//! write and read them, and the state that these threads share with the cores, [`Storage`].
//!
//! | Thread | Gets from the cores | Gives to the cores |
//! |---|---|---|
//! | writer of the AOF, in [`aof`] | [orders](aof::orders), with the merged log | [durable positions](log::progress), [back-pressure](log::pressure) |
//! | [writer of a snapshot](snapshot::writer) | chunks of keys | its outcome; for replicas a [pipe](crate::replication::primary::pipe) |
//! | [loader of a snapshot](snapshot::load), and its threads for long values | faults | [batches of keys](snapshot::loading) |
//! | [loader of the AOF](aof::load) | failures | [steps to replay](log::replay) |
//! | [receiver of a full sync](crate::replication::replica::store) | the primary's bytes | a file, or batches of keys |
//! | [pool of the tier](tier::pool) | jobs | their results |
//!
//! It knows no cores, clients or sockets. The formats of the files are in the crate `persistence`.

#![forbid(unsafe_code)]

pub mod aof;
pub mod functions;
pub mod log;
pub mod replication;
pub mod snapshot;
pub mod tier;

use crate::aof::state::AppendOnlyState;
use crate::replication::state::ReplicationState;
use crate::snapshot::loading::Loading;
use crate::snapshot::saves::Saves;
use crate::tier::shared::SharedTier;
use engine::time::UnixMillis;
use persistence::disk::LocalDisk;
use runtime::clock::unix_now;
use runtime::threads::Threads;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The state that the threads of this crate share with the cores.
pub struct Storage {
    threads: Arc<Threads>,
    /// Access to files.
    pub disk: Arc<dyn LocalDisk>,
    /// State of snapshots.
    pub saves: Saves,
    /// The saved graphs of search indexes.
    pub graphs: snapshot::graphs::Graphs,
    /// State of the append-only file.
    pub append_only: AppendOnlyState,
    /// State of loading data from files.
    pub loading: Loading,
    /// State of the values on a disk.
    pub tier: SharedTier,
    /// State of replication. Files record its history, and replicas catch up from them.
    pub replication: Arc<ReplicationState>,
}

impl Storage {
    /// Creates the state, before any core runs. `run_id` seeds the generator of replication IDs.
    pub fn new(threads: Arc<Threads>, run_id: &str) -> Self {
        Storage {
            disk: runtime::host::disk(),
            saves: Saves::new(threads.cores),
            append_only: AppendOnlyState::new(threads.cores),
            loading: Loading::new(threads.cores),
            tier: SharedTier::default(),
            graphs: Default::default(),
            replication: Arc::new(ReplicationState::new(threads.clone(), run_id)),
            threads,
        }
    }

    /// True if the file exists. Errors: the disk does not tell, so that a start would go on without stored data.
    pub(crate) fn has_file(&self, path: &Path) -> Result<bool, String> {
        match self.disk.size(path) {
            Ok(_) => Ok(true),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            Err(error) => Err(format!(
                "Fatal error loading the DB from {}: {error}",
                path.display()
            )),
        }
    }

    /// Records an operation on the AOF for LATENCY, if it reached the threshold.
    pub(crate) fn note_latency(&self, event: &'static str, took: Duration) {
        if self.append_only.settings().slow_log.is_latency_event(took) {
            self.threads.note_latency(event, took, unix_now());
        }
    }

    /// Time that decides which keys of a loaded file have expired. It is 0 on a replica and while a log is replayed: later commands
    /// may need these keys, and their deletions follow. It is also 0 with an AOF, which has the keys and must get their deletions.
    pub fn loading_time(&self, now: UnixMillis) -> UnixMillis {
        let keeps_expired = self.replication.following.is_replica()
            || self.append_only.replay.is_under_way()
            || self.append_only.settings().append_only.appendonly;
        if keeps_expired { UnixMillis(0) } else { now }
    }
}
