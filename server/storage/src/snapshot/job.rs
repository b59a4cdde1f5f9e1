//! Description of a snapshot: its purpose, destination and content, and its outcome.

use crate::replication::primary::pipe::PipeWriter;
use cluster::slots::SlotSet;
use config::Settings;
use config::topic::memory::EvictionPolicy;
use engine::effect::readers::Reader;
use engine::order::{Exclusive, ShardId};
use engine::packed::listpack::Backlens;
use engine::shard::Shard;
use engine::time::UnixMillis;
use persistence::rdb::format::Version;
use persistence::snapshot::chunk::{Chunk, Encoding, Usage};
use persistence::snapshot::file::Target;
use replication::primary::SnapshotForm;
use std::path::PathBuf;
use std::sync::Arc;

/// Purpose of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// BGSAVE, or a save point.
    Background,
    /// SAVE. Its client waits for the end.
    Foreground,
    /// The last snapshot before the process ends.
    Final,
    /// DEBUG RELOAD.
    Reload,
    /// The base of the append-only file.
    Rewrite,
    /// A full sync that is streamed to replicas, without a file.
    Replicas,
    /// The keys of slots that move to another node.
    Slots,
}

impl Purpose {
    /// True if the snapshot becomes the file that the next start loads (`dbfilename`).
    pub fn is_dump(self) -> bool {
        !matches!(self, Purpose::Rewrite | Purpose::Replicas | Purpose::Slots)
    }

    /// True if no client waits for the snapshot.
    pub fn is_in_background(self) -> bool {
        matches!(
            self,
            Purpose::Background | Purpose::Rewrite | Purpose::Replicas | Purpose::Slots
        )
    }

    /// True if the locks of all keys are held until the snapshot is written.
    pub fn keeps_locks(self) -> bool {
        matches!(self, Purpose::Final | Purpose::Reload)
    }
}

/// Additional work on each shard at the cut.
pub type AtCut = Arc<dyn Fn(&mut Shard, ShardId) + Send + Sync>;

/// Returns work for the cut: it starts recording all writes for `reader`, and places `mark` in the log of shard 0.
pub fn record_from(mark: u64, reader: Reader) -> AtCut {
    Arc::new(move |shard: &mut Shard, me: ShardId| {
        shard.log.set_reader(reader, true);
        if me == ShardId(0) {
            shard.log.mark(mark);
        }
    })
}

/// Destination of a snapshot.
pub enum Destination {
    /// A file.
    File(Target),
    /// A function that receives the keys of these slots, and returns false if it has failed.
    Slots(SlotSet, Box<dyn FnMut(&Chunk) -> bool + Send>),
    /// Replicas, without a file.
    Replicas {
        /// Writer that sends the snapshot to the replicas.
        pipe: PipeWriter,
        /// True if a checksum is computed. Otherwise the checksum field is 0.
        has_checksum: bool,
    },
}

/// A snapshot to take.
pub struct Job {
    /// Purpose, which also decides how fast the shards are saved.
    pub purpose: Purpose,
    /// Destination: a file or replicas.
    pub destination: Destination,
    /// Part of the data that the snapshot contains, and its layout.
    pub form: SnapshotForm,
    /// Additional work on each shard at the cut.
    pub at_cut: Option<AtCut>,
}

impl Job {
    /// Version of the format to write. The data may need another.
    pub fn version(&self, settings: &Settings) -> Version {
        match self.form.is_for_valkey {
            true => Version::VALKEY,
            false if self.purpose == Purpose::Slots => Version::V10,
            false => Version(settings.snapshot.rdb_version),
        }
    }

    /// The way in which the keys are written, for a cut at `now`.
    pub fn encoding(&self, settings: &Settings, now: UnixMillis) -> Encoding {
        let usage = match settings.eviction_policy() {
            EvictionPolicy::AllkeysLru
            | EvictionPolicy::VolatileLru
            | EvictionPolicy::AllkeysLrm
            | EvictionPolicy::VolatileLrm => Usage::Idle(now),
            EvictionPolicy::AllkeysLfu
            | EvictionPolicy::VolatileLfu
            | EvictionPolicy::AllkeysAdaptive => Usage::Frequency,
            _ => Usage::None,
        };
        Encoding {
            version: self.version(settings),
            compresses: settings.snapshot.rdbcompression.is_on && self.purpose != Purpose::Slots,
            postpones: !self.purpose.keeps_locks(),
            usage,
            backlens: self.form.backlens.unwrap_or(Backlens::Shortest),
        }
    }

    /// Returns a snapshot of all data to `dbfilename`, with the options of the configuration.
    pub fn dump(purpose: Purpose, settings: &Settings) -> Job {
        let snapshot = &settings.snapshot;
        Job {
            purpose,
            destination: Destination::File(Target {
                path: PathBuf::from(snapshot.dbfilename.as_path()),
                temp: unfinished_name().into(),
                has_checksum: snapshot.rdbchecksum,
                syncs_early: snapshot.rdb_save_incremental_fsync,
            }),
            form: SnapshotForm::default(),
            at_cut: None,
        }
    }
}

/// Name of a snapshot's file until it is complete and gets renamed.
pub fn unfinished_name() -> String {
    format!("temp-{}.rdb", runtime::host::process_id())
}

/// Result of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The snapshot is complete and synced.
    Saved,
    /// The disk or a connection failed. The log has the error.
    Failed,
    /// The memory held back by the snapshot exceeded `snapshot-memory-limit`, or its old values filled the tier.
    TooLarge,
    /// The snapshot was cancelled.
    GivenUp,
}

/// Result of a snapshot, for the callback of its initiator.
#[derive(Debug)]
pub struct Ended {
    /// Result of writing it.
    pub outcome: Outcome,
    /// The locks of all keys, if the purpose keeps them. The callback has to release them.
    pub locks: Option<Exclusive>,
}
