//! The tier of a simulated core. Values leave memory at random moments, and the disk delays, reorders and fails its jobs.
//!
//! A read fails only once, so its repeat succeeds, and all replies must be those of a server without a tier.

use std::collections::HashSet;
use std::sync::Arc;

use engine::command::args::OwnedArgs;
use engine::command::execute::execute;
use engine::command::table::table;
use engine::keyspace::DbIndex;
use engine::order::core::Core;
use engine::random::Random;
use engine::shard::Shard;
use engine::shard::context::Caller;
use engine::shard::tiering::{Offloading, Policy};
use engine::tier::{Job, TierFile, TierFiles};
use engine::time::SteadyMillis;
use persistence::tier::CODEC;

use super::client::NOW;
use super::fault::Fault;
use super::tier_faults::{self, CarelessFetch};
use crate::memory_tier::{Health, MemoryTier};

/// Milliseconds that pass for the tier in one tick.
const TICK: i64 = 300;
/// Milliseconds between two steps of freeing. They are rare, so that most operations meet the garbage of a FLUSHDB.
const FREEING_PERIOD: i64 = 32 * TICK;

/// The disk of one core.
#[derive(Default)]
pub(super) struct Disk {
    file: Arc<MemoryTier>,
    jobs: Vec<Job>,
    /// Offsets at which a read has failed.
    failed: HashSet<u64>,
    clock: i64,
    /// Average number of ticks that a job takes.
    slowness: Option<u64>,
    careless: Option<CarelessFetch>,
}

impl Disk {
    pub(super) fn install(shard: &mut Shard) -> Disk {
        let disk = Disk::default();
        shard.open_tier(
            disk.files(shard),
            CODEC,
            Policy {
                is_always: true,
                timeout: i64::MAX,
                ..Policy::default()
            },
        );
        disk
    }

    /// The core holds one partition, so its file can stand for those of all.
    fn files(&self, shard: &Shard) -> TierFiles {
        let file: Arc<dyn TierFile> = self.file.clone();
        vec![
            file;
            shard
                .owned_slots()
                .placement()
                .partitioning()
                .count()
                .into()
        ]
        .into()
    }

    /// Names the first kind of work for which an operation of `core` may be waiting.
    pub(super) fn work(&self, core: &Core) -> Option<&'static str> {
        if !self.jobs.is_empty() {
            Some("jobs of the disk")
        } else if core.has_scripts_to_repeat() {
            Some("scripts to repeat")
        } else {
            let tier = core.shard_ref().tier.as_ref()?;
            tier.has_work().then_some("jobs of the tier")
        }
    }

    pub(super) fn is_reading(&self) -> bool {
        self.jobs.iter().any(|job| matches!(job, Job::Read(_)))
    }

    /// The tier's part of a tick.
    pub(super) fn step(&mut self, core: &mut Core, dice: &mut Random, fault: Fault) {
        let slowness = *self
            .slowness
            .get_or_insert_with(|| [2, 2, 12][dice.below(3) as usize]);
        while !self.jobs.is_empty() && dice.below(slowness) == 0 {
            let job = self
                .jobs
                .swap_remove(dice.below(self.jobs.len() as u64) as usize);
            let shard = core.shard_ref();
            let is_reused = shard.tier_figures().keys == 0
                && (fault == Fault::ReusedBeforeRead
                    || fault == Fault::ReusedBeforeScan && shard.is_walking());
            self.file.set_health(match (&job, dice.below(8)) {
                (Job::Read(_), _) if is_reused => Health::Corrupt,
                (Job::Write(..), _) if fault == Fault::BufferDroppedEarly => Health::Forgetful,
                (Job::Write(..), 0) => Health::Full,
                (Job::Read(read), 0) if self.failed.insert(read.offset) => Health::Unreadable,
                // A sweep reads a segment once, whatever its records look like.
                (Job::Read(read), 1)
                    if !core.shard_ref().is_walking() && self.failed.insert(read.offset) =>
                {
                    Health::Corrupt
                }
                _ => Health::Sound,
            });
            let done = job.run(&self.files(core.shard_ref()));
            core.shard().finish_job(done);
            self.file.set_health(Health::Sound);
        }
        core.take_fetched(NOW);
        core.repeat_scripts();
        if fault == Fault::StaleValueReturns {
            match self.careless.take() {
                Some(fetch) if dice.below(4) == 0 => fetch.end(core.shard()),
                fetch @ Some(_) => self.careless = fetch,
                None => self.careless = CarelessFetch::begin(core.shard()),
            }
        }
        if dice.below(2) == 0 {
            while matches!(tier_faults::offload_some(core, fault), Offloading::Moved(_)) {}
        }
        // Compaction cannot move the items of an emptied database, and tries again until they are freed.
        if self.clock % FREEING_PERIOD == 0 {
            core.shard().free_some(1);
        }
        let tier = core.shard().tier.as_mut().expect("it is installed");
        // The bound of reads must not cause a deadlock.
        tier.set_depth([1, 16][dice.below(2) as usize]);
        self.clock += TICK;
        tier.set_clock(SteadyMillis(self.clock));
        tier.tend();
        self.jobs.extend(std::iter::from_fn(|| tier.next_job()));
    }
}

/// True if the live bytes of an idle shard are those to which its entries point.
pub(super) fn counts_agree(shard: &Shard) -> bool {
    let mut bytes = 0;
    shard.database(DbIndex(0)).for_each(&mut |entry| {
        bytes += entry
            .cold()
            .map_or(0, |cold| 16 * u64::from(cold.extent.units))
    });
    // The entries of an emptied database may be left.
    let has_others = shard.retired() > 0 || shard.bytes_for_snapshot() > 0;
    bytes == shard.tier_figures().live_bytes || has_others
}

/// Runs a check whose blocking reads must not count as those of the engine.
pub(super) fn uncounted<T>(shard: &mut Shard, check: impl FnOnce(&mut Shard) -> T) -> T {
    let (counts, result) = (shard.tier.as_ref().map(|tier| tier.counts), check(shard));
    if let (Some(tier), Some(counts)) = (&mut shard.tier, counts) {
        tier.counts = counts;
    }
    result
}

/// Runs a command outside the order, and returns its reply.
pub(super) fn run_directly(shard: &mut Shard, words: &[&[u8]]) -> Vec<u8> {
    let (row, mut reply) = (
        table().row(table().top(words[0]).expect("it is a command")),
        Vec::new(),
    );
    let words: OwnedArgs = words.iter().copied().collect();
    execute(
        shard,
        row,
        DbIndex(0),
        Caller::default(),
        NOW,
        &words.as_args(),
        &mut reply,
    );
    reply
}

/// The reply to GET, outside the order. A cold value returns to memory first.
pub(super) fn get_directly(shard: &mut Shard, key: &[u8]) -> Vec<u8> {
    uncounted(shard, |shard| shard.fetch_blocking(DbIndex(0), key, NOW))
        .expect("the value is in the file");
    run_directly(shard, &[b"get", key])
}
