//! Methods of [`ServerCore`] for `cron.rs`, which has the state and its invariants.

use crate::core::ServerCore;
use crate::core::output::Output;
use crate::core::working_memory;
use engine::order::ShardId;
use engine::order::participant::EvictionResult;
use engine::time::SteadyMillis;
use runtime::allocator::{self, Retention};
use std::time::{Duration, Instant};

/// Maximum time by which background work delays a tick.
const SLICE: Duration = Duration::from_micros(250);

/// Number of expired keys or freed entries after which the clock is read.
const BATCH: usize = 32;

/// Period of active expiry in milliseconds. While more keys are due, it runs in every tick.
const EXPIRY_PERIOD: i64 = 10;

/// Delay of further background eviction in milliseconds, after clients were sent invalidations of evicted keys. These messages
/// take memory, too, often more than the eviction has freed.
const TOLD: i64 = 20;

/// Time without input after which a client's unused input buffer is freed.
const INPUT_KEPT: Duration = Duration::from_secs(2);

/// Time in milliseconds after a large argument for which further ones are expected.
const LARGE_RECENT: i64 = 1000;

/// Period in milliseconds of the checks of clients, replicas, save points and memory.
const CLIENT_PERIOD: i64 = 100;

impl ServerCore {
    pub(in crate::core) fn run_cron(&mut self) {
        self.watch_cores();
        if self.tasks.cron.paused {
            return;
        }
        self.obey_end_request();
        self.run_file_tasks();
        self.end_pause_in_time();
        self.end_disk_waits();
        self.end_load_waits();
        self.evict_if_due();
        if self.tasks.cron.more || self.steady >= self.tasks.cron.next_expiry {
            self.watch_latency("expire-cycle", Self::run_slice);
        }
        if self.steady >= self.tasks.cron.next_clients {
            self.tasks.cron.next_clients = SteadyMillis(self.steady.0 + CLIENT_PERIOD);
            self.check_save_points();
            self.rewrite_grown_log();
            self.begin_due_rewrite();
            self.run_replica_tasks();
            self.process.links.close_unused();
            self.leave_slow_addresses();
            self.run_client_tasks();
            self.close_slow_readers();
            self.statistics.sample(self.steady);
            self.set_slow_threshold();
            working_memory::publish(self);
            let used = self.process.budget.used(self.me());
            self.process.memory.saw(used as usize);
            self.return_memory();
            self.check_fragmentation();
        }
        self.defrag_some();
    }

    #[inline]
    pub(in crate::core) fn evict_if_due(&mut self) {
        if self.engine.shard_ref().has_memory_limit()
            && self.steady >= self.tasks.cron.next_eviction
        {
            self.make_room();
        }
    }

    fn return_memory(&mut self) {
        self.engine.release_unused();
        self.outgoing.buffers.release_unused();
        self.scripting.pool.borrow_mut().release_unused();
        allocator::return_unused();
        if self.me() == ShardId(0) {
            allocator::return_unused_of_others();
        }
    }

    /// Makes memory return to the kernel as it is freed, while a large value is freed over several slices. The kernel needs
    /// many milliseconds to take back the pages of a large value; this way, that time is divided among the slices.
    ///
    /// Keeps memory longer while clients send large arguments, unless `maxmemory` is set.
    fn choose_retention(&mut self) {
        let is_large_recent = |at: SteadyMillis| self.steady.0 - at.0 < LARGE_RECENT;
        let has_large = self
            .sessions
            .last_large_argument
            .is_some_and(is_large_recent);
        let retention = if self.tasks.cron.more && self.engine.shard_ref().retired() > 0 {
            Retention::None
        } else if has_large && self.settings.memory.maxmemory == 0 {
            Retention::Long
        } else {
            Retention::Usual
        };
        if retention != std::mem::replace(&mut self.tasks.cron.retention, retention) {
            allocator::set_retention(retention);
        }
    }

    fn run_file_tasks(&mut self) {
        let walks = self.engine.shard_ref().is_walking() && self.walk_for_snapshot();
        let kept = self.engine.shard_ref().bytes_for_snapshot();
        self.process.saves.memory().set_kept(self.me(), kept);
        self.tasks.cron.files = self.decode_some() || walks;
        self.save_after_flush();
        self.run_log_tasks();
        self.check_full_sync();
        self.finish_file_work();
    }

    /// Evicts keys while memory use exceeds `maxmemory`. Returns true if a command that needs memory may run.
    pub(crate) fn make_room(&mut self) -> bool {
        working_memory::publish(self);
        let room = self.watch_latency("eviction-cycle", |core| core.engine.make_room(core.now));
        let longest = std::mem::take(&mut self.engine.shard().longest_eviction);
        if longest > 0 {
            self.note_latency("eviction-del", self.micros(longest));
        }
        let has_told = self.engine.shard_ref().tracking.has_invalid();
        self.tasks.cron.over_limit = room == EvictionResult::InProgress && !has_told;
        let is_over = room != EvictionResult::BelowLimit;
        self.statistics.over_limit.note(is_over, self.steady);
        if has_told {
            self.tasks.cron.next_eviction = SteadyMillis(self.steady.0 + TOLD);
        }
        let (me, budget) = (self.engine.me(), &self.process.budget);
        budget.set_bare(me, room == EvictionResult::NothingToEvict);
        if room == EvictionResult::NothingToEvict && self.steady > self.tasks.cron.asked_others {
            // The other cores share the limit, but may be asleep.
            self.tasks.cron.asked_others = self.steady;
            let others = budget.others_with_keys(me);
            others.for_each(|core| self.process.wake(core));
        }
        room != EvictionResult::NothingToEvict || !budget.is_bare()
    }

    /// Expires keys and frees memory until everything is done or the time slice is over.
    fn run_slice(&mut self) {
        self.choose_retention();
        // Freeing is slower while pages return to the kernel at once, so the clock is read after fewer elements.
        let (slice, batch) = match self.tasks.cron.retention == Retention::None {
            true => (SLICE / 5, BATCH),
            false => (SLICE, BATCH * 8),
        };
        let began = Instant::now();
        let end = began + slice;
        let now = self.now;
        self.tasks.cron.more = loop {
            let expired = match self.process.append_only.replay.is_under_way() {
                true => 0,
                false => self.engine.expire_some(now, BATCH),
            };
            let more_to_free = self.engine.shard().free_some(batch);
            if expired < BATCH && !more_to_free {
                break false;
            }
            if Instant::now() >= end {
                break true;
            }
        };
        self.engine.serve_touched(now);
        self.statistics.counts.expiry_nanos += began.elapsed().as_nanos() as u64;
        self.tasks.cron.next_expiry = SteadyMillis(self.steady.0 + EXPIRY_PERIOD);
    }

    /// Time at which this core has to wake up without any input.
    pub fn next_wake(&self) -> SteadyMillis {
        // An idle core wakes up only every 100 ms, so it may delete expired keys up to 100 ms late.
        let own = [
            self.sessions.pause.end(self.steady),
            self.sessions.deadlines.first(),
            self.sessions.departures.first_overdue(),
            self.next_walk(),
            self.next_shipment(),
            self.outgoing.coalescing.first_overdue(),
            self.tasks
                .sentinel
                .as_ref()
                .map(|sentinel| sentinel.next_wake()),
            self.snapshot
                .has_load_waits()
                .then(|| SteadyMillis(self.steady.0 + 1)),
        ];
        own.into_iter()
            .flatten()
            .fold(self.tasks.cron.next_clients, SteadyMillis::min)
    }

    fn run_client_tasks(&mut self) {
        let idle_limit = Duration::from_secs(self.settings.network.timeout.into());
        let mut timed_out = Vec::new();
        for connection in self.connections.iter_mut() {
            let idle = connection.idle(self.steady);
            let output = connection.owed();
            self.sessions
                .peaks
                .note(self.steady, connection.input.capacity(), output);
            connection.input.shrink(idle > INPUT_KEPT);
            if idle > idle_limit && !idle_limit.is_zero() && !connection.may_be_silent() {
                timed_out.push(connection.conn);
            }
        }
        for conn in timed_out {
            self.act(Output::Close(conn));
        }
    }
}
