//! A core's work for its tier in each tick.

use super::deferred_reads::DeferredReads;
use super::holds_data;
use super::stall::Stall;
use crate::core::context::CoreContext;
use crate::monitoring::latency::note_latency;
use crate::monitoring::to_micros;
use crate::sessions::Hold;
use config::value::MemoryShare;
use engine::key::placement::Placement;
use engine::shard::tiering::{Fill, Offloading, Policy};
use engine::time::SteadyMillis;
use runtime::clock::Instant;
use std::time::Duration;
use storage::tier::shared::{Figures, Trouble};

/// Time by which offloading delays a short tick.
const SLICE: Duration = Duration::from_micros(250);
/// Milliseconds for which the search rests after a slice in vain, unless writers wait.
const REST: i64 = 10;
/// Period of timeouts and retries in milliseconds.
const PERIOD: i64 = 100;

/// Bytes that wait for the disk on a busy shard without large values.
const USUAL_BACKLOG: u64 = 1 << 20;

/// State of the tier on one core.
#[derive(Default)]
pub(crate) struct CoreTier {
    published: Figures<u64>,
    /// Bytes that could leave in the last lap. `None` unless memory has been nearly full since.
    movable: Option<u64>,
    /// True if values have left in this lap.
    has_moved: bool,
    /// Time of the next slice, after one in vain.
    rests_until: Option<SteadyMillis>,
    next_period: SteadyMillis,
    trouble_noted: Option<SteadyMillis>,
    has_more: bool,
    was_loading: bool,
    /// The placement after the last reassignment.
    placement: Option<Placement>,
    /// The oldest command that waited for cold values at the start of this period.
    oldest_read: Option<u64>,
    /// True if the files had long work then: a slow disk, a client that does not read, or an emptied database.
    is_occupied: bool,
    /// True while clients of this core wait for memory.
    pub(super) has_waiting_writers: bool,
    pub(super) deferred: DeferredReads,
    pub(super) stall: Option<Stall>,
}

fn holds_keys(context: &CoreContext) -> bool {
    context.engine.placement().is_holder(context.me())
}

impl CoreTier {
    /// Called after a reassignment. The sums of all cores are right again before any of them takes a command.
    pub(super) fn follow_placement(&mut self, context: &mut CoreContext) {
        let placement = context.engine.placement();
        if self.placement.replace(placement.clone()).as_ref() != Some(placement) {
            self.movable = None;
            self.rests_until = None;
            self.is_occupied = false;
        }
        if let Some(tier) = &mut context.engine.shard().tier {
            tier.set_clock(context.steady);
        }
        self.publish(context);
    }

    pub(super) fn continue_commands(&mut self, context: &mut CoreContext) {
        self.has_more = false;
        let is_due = context.steady >= self.next_period;
        if is_due {
            let oldest = context.engine.oldest_cold_read();
            let is_late = oldest.is_some() && oldest == self.oldest_read;
            self.is_occupied = is_late || context.engine.shard_ref().is_tier_occupied();
            self.oldest_read = oldest;
            context.engine.shard().look_for_large_values();
        }
        let timeout = io_timeout(context);
        let Some(tier) = &mut context.engine.shard().tier else {
            return;
        };
        tier.set_clock(context.steady);
        tier.policy.timeout = timeout;
        let mut longest = 0;
        if is_due {
            self.next_period = SteadyMillis(context.steady.0 + PERIOD);
            tier.tend();
            longest = std::mem::take(&mut tier.longest_fetch);
        }
        if tier.has_work() {
            // The snapshot has had its turn in this tick.
            self.has_more = tier.scan_waits();
            context.engine.take_fetched(context.now);
        }
        if longest > 0 {
            note_latency(context, "tier-read", to_micros(context, longest));
        }
        if self.has_waiting_writers && !holds_data(context) {
            self.has_waiting_writers = false;
            context.release_all(Hold::Memory);
        }
    }

    #[inline(never)]
    pub(super) fn end_tick(&mut self, context: &mut CoreContext) {
        // The settings of a parked core are out of date.
        if context.is_parked() {
            return;
        }
        self.assess(context);
        self.rests_until.take_if(|until| *until <= context.steady);
        if context.is_paused() || !holds_keys(context) {
            return;
        }
        if context.settings.tier.always
            || context.process.storage.tier.offloads() && self.rests_until.is_none()
        {
            self.offload(context);
            self.assess(context);
        }
    }

    fn publish(&mut self, context: &CoreContext) {
        let Some(tier) = &context.engine.shard_ref().tier else {
            return;
        };
        let movable = if holds_keys(context) {
            self.movable
        } else {
            Some(0)
        };
        let (live_bytes, used_bytes) = tier.live_and_used_bytes();
        let figures = Figures {
            live_bytes,
            used_bytes,
            movable_bytes: movable.map_or(1 << 48, |bytes| bytes + tier.backlog()),
            leaving_bytes: tier.backlog().saturating_sub(USUAL_BACKLOG),
            loaded_bytes: tier.loaded_bytes() as u64,
            kept_bytes: context.engine.shard_ref().tier_bytes_for_snapshot() as u64,
            failing: tier.is_failing().into(),
            shrinking: tier.will_shrink().into(),
            occupied: (self.is_occupied && holds_keys(context)).into(),
        };
        if figures != self.published {
            context
                .process
                .storage
                .tier
                .publish(&std::mem::replace(&mut self.published, figures), &figures);
        }
    }

    /// Bytes of the loaded pieces of all cores, including those that this core has yet to publish.
    fn loaded_bytes(&self, context: &CoreContext) -> u64 {
        let tier = context.engine.shard_ref().tier.as_ref();
        let others = context.process.storage.tier.loaded_bytes() - self.published.loaded_bytes;
        others + tier.map_or(0, |tier| tier.loaded_bytes() as u64)
    }

    /// Publishes the figures of this core, and applies those of all.
    pub(super) fn assess(&mut self, context: &mut CoreContext) {
        let timeout = io_timeout(context);
        let (process, settings) = (&context.process, &context.settings);
        context.engine.shard().publish_growth();
        context.engine.shard().read_ledger();
        let used = context.engine.shard_ref().used_memory() + self.loaded_bytes(context);
        let max_memory = settings.memory.maxmemory.bytes();
        // The buffers of a load may have filled memory. Eviction stays off until this core has forgotten that.
        let is_loading = process.storage.loading.is_under_way();
        let has_loaded = std::mem::replace(&mut self.was_loading, is_loading) && !is_loading;
        self.movable
            .take_if(|_| has_loaded || used < max_memory / 100 * 95);
        self.publish(context);
        let is_paused = context.is_paused();
        let shard = context.engine.shard();
        let Some(tier) = &mut shard.tier else { return };
        let is_overfull =
            Fill::of(used, max_memory.saturating_add(max_memory / 8)) == Fill::Exceeded;
        let max_size = settings.tier.max_size.bytes(max_memory);
        let max_size = process.storage.tier.size_limit(max_size, is_overfull);
        let (files, trouble) = process.storage.tier.judge(max_memory, max_size);
        // At the start, the cores with keys may have yet to publish their figures.
        let trouble =
            trouble.filter(|trouble| *trouble != Trouble::KeysFillMemory || used > max_memory / 2);
        let is_failing = trouble == Some(Trouble::Failing);
        tier.policy = Policy {
            max_memory,
            min_value: settings.tier.min_value.try_into().unwrap_or(usize::MAX),
            max_load: max_load(settings),
            timeout,
            is_always: settings.tier.always,
            memory: Fill::of(used, max_memory),
            holds_writes: process.storage.tier.holds_writes(),
            files,
            is_exhausted: trouble == Some(Trouble::KeysFillMemory),
            is_stuck: is_failing || trouble == Some(Trouble::Full),
            refuses_promotions: is_failing
                && !process.storage.loading.keeps_clients()
                && is_overfull,
            defers_reads: true,
            is_paused,
        };
        let can_help = trouble.is_none() && !settings.tier.always;
        shard.is_relieved = can_help || is_loading;
        shard.spares_cold = is_failing;
        // A replica can't refuse its primary's data, so it waits for its disk to work again.
        let waits = can_help || is_failing && process.replication.following.is_replica();
        if process.storage.tier.regulate(used, max_memory, waits) {
            process.threads.wake_all();
        }
        // A load's temporary buffers can fill memory, so this warning would be a false alarm until the load ends.
        if let Some(trouble) = trouble.filter(|it| !is_loading || *it != Trouble::KeysFillMemory)
            && self.trouble_noted.replace(context.steady) != Some(context.steady)
        {
            process.storage.tier.note(trouble, context.steady);
        }
    }

    fn offload(&mut self, context: &mut CoreContext) {
        let (end, is_urgent, mut moved) = (
            Instant::now() + SLICE.max(context.share_of_tick()),
            holds_data(context),
            0,
        );
        let goes_on = loop {
            match context.engine.offload_some(context.now) {
                // The end of a job wakes the core.
                Offloading::Waits => return,
                Offloading::Moved(bytes) => moved += bytes,
                Offloading::EndedLap(movable) => {
                    self.movable = Some(movable);
                    break std::mem::take(&mut self.has_moved);
                }
            }
            self.has_moved |= moved > 0;
            if Instant::now() >= end {
                break moved > 0 || is_urgent;
            }
        };
        self.has_more |= goes_on;
        if !goes_on && !context.settings.tier.always {
            self.rests_until = Some(SteadyMillis(
                context.steady.0 + if is_urgent { 1 } else { REST },
            ));
        }
    }

    #[inline(never)]
    pub(super) fn has_work(&self, context: &CoreContext) -> bool {
        self.has_more
            || context.engine.has_deferred_reads()
            || context
                .engine
                .shard_ref()
                .tier
                .as_ref()
                .is_some_and(|tier| tier.has_work())
    }

    #[inline(never)]
    pub(super) fn deadline(&self, context: &CoreContext) -> Option<SteadyMillis> {
        // Memory may also be freed by a thread, which wakes no core.
        (holds_data(context) && !context.is_parked())
            .then_some(SteadyMillis(context.steady.0 + 1))
            .or(self.rests_until)
    }
}

/// Milliseconds after which a read or write has failed. After a pause of the process, its result may only be unread.
fn io_timeout(context: &CoreContext) -> i64 {
    i64::from(context.settings.tier.read_timeout) + context.input_lag()
}

/// `tier-max-load` in bytes, if it sets a limit.
fn max_load(settings: &config::Settings) -> Option<usize> {
    const LEAST_SHARE: u64 = 16 << 20;
    let share = settings.tier.max_load;
    match (share.of(settings.memory.maxmemory.bytes()), share) {
        (0, _) => None,
        (bytes, MemoryShare::Percent(_)) => bytes.max(LEAST_SHARE).try_into().ok(),
        (bytes, MemoryShare::Bytes(_)) => bytes.try_into().ok(),
    }
}
