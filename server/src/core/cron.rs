//! Periodic work of a core: expires keys, frees memory in time slices, and calls the periodic work of the modules.
//!
//! Cleaning up keeps pace with any load. A core that is behind first makes up for its tick: it expires as many keys as commands have
//! changed, and frees as much [garbage](engine::shard::garbage) as they have added. Only then does the time slice begin.

use super::context::CoreContext;
use super::{ServerCore, modules};
use crate::monitoring::latency::{end_timing, start_timing};
use crate::search::SliceTimer;
use engine::order::ShardId;
use engine::time::SteadyMillis;
use runtime::allocator::{self, Retention};
use runtime::clock::Instant;
use std::time::Duration;

/// Making up for commands takes at most this many times as long as they did. A command may count far more changes than it has had
/// work, as FLUSHDB does.
const MOST_MAKING_UP: u32 = 3;

/// Bytes of garbage whose pages would take too long to return at once.
const MUCH_GARBAGE: u64 = 8 << 20;

/// Time for which a tick works off what earlier ticks have left.
const SLICE: Duration = Duration::from_micros(250);

/// Number of expired keys or freed entries after which the clock is read.
const BATCH: usize = 32;

/// Period of active expiry in milliseconds. While more keys are due, it runs in every tick.
const EXPIRY_PERIOD: i64 = 10;

/// Time in milliseconds after a large argument for which further ones are expected.
const LARGE_RECENT: i64 = 1000;

/// Period in milliseconds of the checks of clients, replicas, save points and memory.
const PERIOD: i64 = 100;

/// Time in milliseconds for which unused blocks and tables are kept. A later burst would have to make them again.
const RELEASE_PERIOD: i64 = 1000;

/// Schedule and state of the periodic work.
#[derive(Default)]
pub struct Cron {
    next_expiry: SteadyMillis,
    next_period: SteadyMillis,
    next_release: SteadyMillis,
    more: bool,
    /// The shard's count of changed elements at the end of the last slice.
    changes: u64,
    /// True after DEBUG PAUSE-CRON, until it is undone.
    pub paused: bool,
}

impl Cron {
    /// True if the last time slice ended before the work was done.
    pub fn has_more(&self) -> bool {
        self.more
    }

    /// Records the memory use, and frees buffers and pages that are not in use.
    fn return_memory(&mut self, context: &mut CoreContext) {
        context.engine.shard().fit_shapes();
        context.engine.shard().publish_memory();
        let used = context.process.threads.allocations.used(context.me());
        context.process.records.memory.saw(used as usize);
        if context.steady >= self.next_release || context.settings.memory.maxmemory.bytes() > 0 {
            self.next_release = SteadyMillis(context.steady.0 + RELEASE_PERIOD);
            context.engine.release_unused();
            context.outgoing.buffers.release_unused();
        }
        allocator::return_unused();
        if context.me() == ShardId(0) {
            allocator::return_unused_of_common_arena();
        }
    }

    /// Expires keys, counts protected ones and frees memory until everything is done or the time slice is over.
    fn run_slice(&mut self, context: &mut CoreContext) {
        // Freeing is slower while pages return to the kernel at once, so the clock is read after fewer elements.
        let (slice, batch) = match context.retention == Retention::None {
            true => (SLICE / 5, BATCH),
            false => (SLICE, BATCH * 8),
        };
        let began = Instant::now();
        let now = context.now;
        let mut owed = match self.more {
            true => context
                .engine
                .shard_ref()
                .changed_elements()
                .saturating_sub(self.changes),
            false => 0,
        };
        let timer = SliceTimer::start(context);
        let mut end = slice;
        // A look for due keys visits each database in use, so it must not be repeated for each batch that is only freed.
        let mut may_have_due_keys = true;
        self.more = loop {
            let mut expired = 0;
            // The AOF records deletions only from the end of a load on.
            let storage = &context.process.storage;
            if storage.append_only.replay.is_under_way() || storage.loading.keeps_clients() {
                context.engine.shard().skip_expiry(now);
            } else if may_have_due_keys {
                expired = context.engine.expire_some(now, BATCH);
            }
            let shard = context.engine.shard();
            may_have_due_keys = shard.is_expiry_behind();
            let is_counting = shard.advance_census();
            if !shard.free_some(batch) && !shard.is_expiry_behind() && !is_counting {
                shard.report_dead_keys(false);
                break false;
            }
            owed = owed.saturating_sub(if expired > 0 { expired } else { BATCH } as u64);
            let is_making_up = owed > 0 && shard.is_expiry_behind() || shard.is_overdrawn();
            let spent = timer.spent(context);
            if is_making_up
                && spent < context.recent_work().saturating_sub(began.elapsed()) * MOST_MAKING_UP
            {
                end = spent + slice;
            } else if spent >= end && spent >= context.share_of_tick() {
                context.engine.shard().report_dead_keys(expired > 0);
                context.engine.shard().forgive_overdraft();
                break true;
            }
        };
        timer.finish(context);
        self.changes = context.engine.shard_ref().changed_elements();
        context.engine.serve_touched(now);
        context.statistics.counts.expiry_nanos += began.elapsed().as_nanos() as u64;
        self.next_expiry = SteadyMillis(context.steady.0 + EXPIRY_PERIOD);
    }
}

impl ServerCore {
    /// Runs the background work of a tick, and the periodic work if it is due.
    pub(super) fn run_cron(&mut self) {
        if self.context.is_parked() {
            return self.run_parked_cron();
        }
        self.watch_cores();
        if self.cron.paused {
            return self.context.engine.shard().skip_expiry(self.context.now);
        }
        modules::run(self, |module| module.background);
        self.finish_file_work();
        if self.cron.more
            || self.context.steady >= self.cron.next_expiry
            || self.context.engine.shard_ref().retired() > 0
        {
            self.clean_up();
        }
        if self.context.steady >= self.cron.next_period {
            self.cron.next_period = SteadyMillis(self.context.steady.0 + PERIOD);
            modules::run(self, |module| module.periodic);
            serve_timed(&mut self.context);
            self.context.statistics.sample(self.context.steady);
            self.cron.return_memory(&mut self.context);
            self.defrag.check_fragmentation(&mut self.context);
            self.watch_resident_memory();
            if self.context.me() == ShardId(0) {
                super::huge_pages::check_huge_pages(self);
                // The base budget of scripts follows `maxmemory`, which may have changed.
                crate::scripting::cache::count_loaded_scripts(&self.context);
                let ledger = &self.context.process.ledger;
                if ledger.holds_writers() || ledger.withheld() > 0 {
                    self.measure_resident_memory();
                }
            }
        } else if self.context.settings.memory.maxmemory.bytes() > 0 {
            self.watch_resident_memory();
        }
        if self.defrag.defrag_some(&mut self.context) {
            self.measure_resident_memory();
        }
    }

    /// Runs a slice of expiry and freeing.
    #[inline(never)]
    pub(super) fn clean_up(&mut self) {
        let began = start_timing(&self.context);
        self.choose_retention();
        self.cron.run_slice(&mut self.context);
        end_timing(&self.context, "expire-cycle", began);
    }

    /// A parked core has no periodic work. But it takes the steps of background work: a module that reports work or a deadline
    /// would otherwise keep the core awake for ever, and the garbage that the core was parked with would stay.
    fn run_parked_cron(&mut self) {
        modules::run(self, |module| module.background);
        self.choose_retention();
        self.cron.run_slice(&mut self.context);
        self.cron.next_period = SteadyMillis(self.context.steady.0 + 10 * PERIOD);
        self.cron.return_memory(&mut self.context);
    }

    /// Makes memory return to the kernel as it is freed, while a large value is freed over several slices. The kernel needs
    /// many milliseconds to take back the pages of a large value; this way, that time is divided among the slices.
    ///
    /// Keeps memory longer while clients send large arguments, unless `maxmemory` is set.
    fn choose_retention(&mut self) {
        let is_large_recent = |at: SteadyMillis| self.context.steady.0 - at.0 < LARGE_RECENT;
        let has_large = self
            .sessions
            .last_large_argument
            .is_some_and(is_large_recent);
        let retention = if self.context.engine.shard_ref().garbage_bytes() > MUCH_GARBAGE {
            Retention::None
        } else if self.context.is_parked() {
            Retention::Parked
        } else if has_large && self.context.settings.memory.maxmemory.bytes() == 0 {
            Retention::Long
        } else {
            Retention::Usual
        };
        if retention != std::mem::replace(&mut self.context.retention, retention) {
            allocator::set_retention(retention);
        }
    }

    /// Time at which this core has to wake up without any input.
    pub fn next_wake(&self) -> SteadyMillis {
        // An idle core wakes up only every 100 ms, so it may delete expired keys up to 100 ms late.
        let periodic = self
            .evictor
            .deadline(&self.context)
            .unwrap_or(self.cron.next_period);
        modules::earliest(self, |module| module.deadline).map_or(periodic, |at| at.min(periodic))
    }

    /// Like [`Self::next_wake`], for deadlines that are more exact than a millisecond.
    pub(crate) fn next_short_wake(&self) -> Option<Instant> {
        let of_modules = modules::earliest(self, |module| module.short_deadline);
        modules::earlier(
            of_modules,
            self.defrag.next_defrag().filter(|_| !self.cron.paused),
        )
    }
}

/// Serves blocked clients for which entries have become idle. That is a write, so it pauses whenever expiry does.
fn serve_timed(context: &mut CoreContext) {
    if !context.engine.shard_ref().keeps_expired(context.now) {
        context.engine.shard().touch_timed(context.now);
        context.engine.serve_touched(context.now);
    }
}
