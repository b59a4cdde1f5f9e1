//! A shard with a [tier](crate::tier): which values leave memory, how they return, and the sweeps through the file.
//!
//! Invariants:
//! - Each cold entry owns one reference to its item. So does a fetch, and a copy in an undo record.
//! - Neither direction is a write: no watcher, notification, log entry or save point learns of it.

mod exchange;
mod fetch;
mod offload;
mod open_series;
mod pacing;
mod pieces;
mod reassignment;
mod shedding;
mod sweeps;
mod warnings;

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::atomic::Ordering::Relaxed;

pub use offload::Offloading;

use super::Shard;
use crate::command::error::CommandError;
use crate::key::partition::Partition;
use crate::keyspace::Database;
use crate::keyspace::cold::Extent;
use crate::tier::piece_reads::PieceReads;
use crate::tier::reads::Reads;
use crate::tier::store::Store;
use crate::tier::{Codec, Ended, Job, JobResult, TierFiles};
use crate::time::SteadyMillis;
use crate::value::piece::Account;

/// The reply of a command whose value the disk did not return.
pub const UNREADABLE: CommandError =
    CommandError::new("IOERR A value can't be read from tier-dir. The server's log has the reason");

/// The reason for which a command does not get its cold data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unavailable {
    /// The disk did not return it.
    Unreadable,
    /// It exceeds `tier-max-load`.
    TooLarge,
}

impl Unavailable {
    pub(crate) fn error(self) -> CommandError {
        match self {
            Unavailable::Unreadable => UNREADABLE,
            Unavailable::TooLarge => CommandError::new(
                "OOM the command needs more of a cold value than 'tier-max-load' allows. Ask for fewer elements, or raise it",
            ),
        }
    }
}

/// Limit of [`Tier::queued_bytes`]: the unwritten segments and three lanes of reads. One large value
/// may exceed it.
pub const QUEUE_BYTES: usize =
    crate::tier::store::MOST_UNWRITTEN * crate::tier::SEGMENT + 3 * crate::tier::reads::MOST_BYTES;

/// Parameters of a tier, and the state of the resources that all shards share.
#[derive(Clone, Copy, Debug, Default)]
pub struct Policy {
    /// `maxmemory` in bytes; 0 for no limit.
    pub max_memory: u64,
    /// `tier-min-value` in bytes.
    pub min_value: usize,
    /// `tier-max-load` in bytes.
    pub max_load: Option<usize>,
    /// `tier-read-timeout` in milliseconds.
    pub timeout: i64,
    /// `tier-always`.
    pub is_always: bool,
    /// Use of memory.
    pub memory: Fill,
    /// True while writers wait for memory. That lasts until its use is a little below the limit.
    pub holds_writes: bool,
    /// Use of `tier-max-size`.
    pub files: Fill,
    /// True while values can't leave memory, as a disk is full or failing.
    pub is_stuck: bool,
    /// True if memory is full of keys, and of values that can't move.
    pub is_exhausted: bool,
    /// True if a value that has to return to memory counts as unreadable, as there is no room.
    pub refuses_promotions: bool,
    /// True if the caller handles [`crate::order::DeferredRead`]s.
    pub defers_reads: bool,
    /// True while the files are to come to rest, so that partitions can move. No compaction begins then.
    pub is_paused: bool,
}

/// Use of a limited resource.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fill {
    /// Below 85 % of the limit.
    #[default]
    Ample,
    /// Up to the limit.
    Tight,
    /// Above it.
    Exceeded,
}

impl Fill {
    /// Compares a use with its limit, of which 0 means none.
    pub fn of(used: u64, limit: u64) -> Fill {
        match used {
            _ if limit == 0 || used < limit / 100 * 85 => Fill::Ample,
            _ if used <= limit => Fill::Tight,
            _ => Fill::Exceeded,
        }
    }
}

crate::counters! {
    /// Figures of a tier.
    pub struct TierFigures {
        /// Keys with a cold value.
        keys,
        /// Bytes of the records that are in use.
        live_bytes,
        /// Bytes that the file takes on the disk.
        file_bytes,
        /// Values that were read for commands.
        reads,
        /// Their bytes.
        read_bytes,
        /// Bytes written to the file.
        written_bytes,
        /// Values that have returned to memory.
        promotions,
        /// Bytes that compaction has copied.
        compacted_bytes,
        /// Times that a client had to wait for memory.
        write_waits,
        /// Reads for which the whole shard has waited.
        blocking_reads,
        /// Failed reads and writes.
        errors,
    }
}

/// The tier of a shard.
pub struct Tier {
    /// The caller keeps it up to date.
    pub policy: Policy,
    /// The counters among the figures.
    pub counts: TierFigures,
    /// Duration of the longest fetch in the meter's unit, since the caller last set this to 0.
    pub longest_fetch: u64,
    files: TierFiles,
    codec: Codec,
    store: Store,
    reads: Reads,
    /// In a cell, as the check of a command, which changes nothing else, reads ahead.
    piece_reads: RefCell<PieceReads>,
    passes: shedding::Passes,
    exchanges: exchange::Exchanges,
    /// The pieces that this shard has loaded for commands.
    loaded: Account,
    /// The accounts of shards that have left their partitions to this one, until their pieces are unloaded.
    inherited: Vec<Account>,
    fetches: HashMap<Extent, fetch::Fetch, foldhash::fast::RandomState>,
    hand: offload::Hand,
    pacing: pacing::Pacing,
    sweeps: sweeps::Sweeps,
    warnings: warnings::Warnings,
    /// Number of jobs that were taken, and have not ended.
    running_jobs: usize,
}

impl Tier {
    /// Sets the time by which timeouts and retries go.
    pub fn set_clock(&mut self, now: SteadyMillis) {
        self.store.clock = now;
    }

    /// Sets the largest number of reads in flight for commands.
    pub fn set_depth(&mut self, depth: usize) {
        self.reads.depth = depth;
    }

    /// Ends late reads, and repeats failed writes. To be called a few times a second.
    pub fn tend(&mut self) {
        self.reads.end_late(&mut self.store, self.policy.timeout);
        self.piece_reads
            .get_mut()
            .end_late(self.store.clock, self.policy.timeout);
        self.reads.release_unused();
        self.store.tend();
        self.hand.item = Vec::new();
        self.review_pacing();
        self.inherited.retain(|account| account.load(Relaxed) > 0);
        self.fetches
            .shrink_to(crate::spares::room_for(self.fetches.len()));
    }

    /// Takes the next job. Its result goes to [`Shard::finish_job`].
    pub fn next_job(&mut self) -> Option<Job> {
        if self.store.jobs.is_empty() {
            self.advance();
        }
        let job = self
            .store
            .jobs
            .pop_front()
            .or_else(|| self.piece_reads.get_mut().next_job(self.store.clock))?;
        self.running_jobs += 1;
        Some(job)
    }

    fn advance(&mut self) {
        self.store.advance();
        self.resume_piece_reads();
        if !self.policy.is_paused {
            self.store.tidy();
            self.begin_compaction();
        }
        let delays = self.delays();
        self.reads.advance(&mut self.store, delays);
    }

    /// True if there is a job to take, or a result to handle.
    pub fn has_work(&self) -> bool {
        !self.store.jobs.is_empty()
            || self.reads.has_work(self.delays())
            || self.piece_reads.borrow().has_work()
    }

    /// True while the disk does not take writes.
    pub fn is_failing(&self) -> bool {
        self.store.is_failing(self.policy.timeout)
    }

    /// Bytes of the records that are in use, and of the segments that contain them.
    pub fn live_and_used_bytes(&self) -> (u64, u64) {
        (
            self.store.segments.live_bytes(),
            self.store.segments.used_bytes(),
        )
    }

    /// Bytes on their way to and from the disk.
    pub fn queued_bytes(&self) -> u64 {
        self.backlog() + (self.reads.bytes_in_flight() + self.sweeps.unsaved_bytes()) as u64
    }

    /// Bytes of the buffers in which values are encoded and collected for the next writes.
    pub fn buffer_bytes(&self) -> usize {
        self.store.buffer_bytes() + self.hand.item.capacity()
    }

    /// Bytes of memory that become free when the disk has caught up.
    pub fn backlog(&self) -> u64 {
        self.store.backlog() as u64
    }

    pub(crate) fn retain(&mut self, extent: Extent) {
        self.store.retain(extent);
    }

    pub(crate) fn release(&mut self, extent: Extent) {
        self.store.release(extent);
    }

    pub(crate) fn size_of(&self, extent: Extent) -> usize {
        self.store.size_of(extent)
    }
}

/// The tier of a shard that has cold values.
pub(crate) fn tier_of(tier: &mut Option<Box<Tier>>) -> &mut Tier {
    tier.as_deref_mut()
        .expect("only a shard with a tier has cold values")
}

impl Shard {
    /// Gives the shard a tier in empty files. It uses those of the partitions that it holds.
    pub fn open_tier(&mut self, files: TierFiles, codec: Codec, policy: Policy) {
        let alignments = files.iter().map(|file| file.alignment());
        self.tier = Some(Box::new(Tier {
            policy,
            counts: TierFigures::default(),
            longest_fetch: 0,
            codec,
            store: Store::new(self.owned_slots.placement().partitioning()),
            reads: Reads::new(codec, self.seed, alignments.fold(1, usize::max)),
            files,
            fetches: HashMap::default(),
            piece_reads: RefCell::default(),
            passes: Default::default(),
            exchanges: Default::default(),
            loaded: Account::default(),
            inherited: Vec::new(),
            hand: Default::default(),
            pacing: Default::default(),
            sweeps: Default::default(),
            warnings: Default::default(),
            running_jobs: 0,
        }));
    }

    /// The current figures of the tier; zeros without one.
    pub fn tier_figures(&self) -> TierFigures {
        self.tier
            .as_ref()
            .map_or_else(TierFigures::default, |tier| TierFigures {
                keys: self
                    .databases
                    .in_use()
                    .map(|database| database.cold_len() as u64)
                    .sum(),
                live_bytes: tier.store.segments.live_bytes(),
                file_bytes: tier.store.segments.file_bytes(),
                ..tier.counts
            })
    }

    /// Takes the result of a job.
    pub fn finish_job(&mut self, done: JobResult) {
        let tier = tier_of(&mut self.tier);
        tier.running_jobs -= 1;
        let was_failing = tier.store.is_failing(i64::MAX);
        match done.0 {
            Ended::Read(id, result) => tier.reads.done(&mut tier.store, id, result),
            Ended::ReadPiece(id, result) => tier.piece_reads.get_mut().done(id, result),
            Ended::Decoded(arrival) => tier.reads.decoded(arrival),
            Ended::Encoded => tier.store.encoded(),
            Ended::Written(segment, result) => match tier.store.written(segment, result) {
                Ok(bytes) => tier.counts.written_bytes += bytes as u64,
                Err(error) => {
                    tier.counts.errors += 1;
                    if !was_failing {
                        self.warn(|| format!("Can't write to tier-dir: {error}. The values stay in memory, and the write is repeated each second"));
                    }
                }
            },
            Ended::Discarded(segment, result) => {
                tier.store.discarded(segment, &result);
                if let Err(error) = result {
                    self.warn(|| format!("A file in tier-dir can't shrink: {error}. Its free parts are only reused"));
                }
            }
        }
    }

    /// The database that an item names, if it still exists, and the tier.
    fn by_serial(
        &mut self,
        partition: Partition,
        serial: u32,
    ) -> Option<(&mut Database, &mut Tier)> {
        let mut all = self
            .databases
            .all_mut()
            .chain(&mut self.set_aside)
            .chain(self.stage.all_mut());
        let database = all.find(|database| database.serial(partition) == Some(serial))?;
        Some((database, tier_of(&mut self.tier)))
    }
}
