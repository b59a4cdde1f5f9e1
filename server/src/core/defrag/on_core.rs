//! Begins rounds of defragmentation, and runs the slices of this core. `defrag.rs` has the state and its invariants.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use engine::defrag::Mover;
use engine::order::ShardId;
use engine::shard::defrag::ShardPass;
use engine::time::SteadyMillis;
use runtime::allocator::{self, Compaction};

use super::{LastRound, Pass, effort};
use crate::core::ServerCore;

/// Shortest slice. A core that is awake anyway runs it after its replies, in less time than a client needs for its next request.
const SHORTEST: Duration = Duration::from_micros(25);
/// Longest slice. A sleeping core wakes up when it has earned that much.
const LONGEST: Duration = Duration::from_micros(500);

/// Highest share of time in percent while clients send commands, unless `active-defrag-cycle-min` is higher.
const EFFORT_BESIDE_CLIENTS: u8 = 4;

/// Period in milliseconds in which the waste is measured.
const LOOK_PERIOD: i64 = 1000;

/// Time in milliseconds after which waste that a round has left causes another one.
const RETRY: i64 = 60_000;

/// A core sleeps whole milliseconds. It makes up for this much lost time.
const LATE: Duration = Duration::from_millis(1);

impl ServerCore {
    /// Begins a round if one is needed, and joins a round that has begun. Called ten times a second.
    pub(in crate::core) fn check_fragmentation(&mut self) {
        let is_due = self.me() == ShardId(0) && self.steady >= self.tasks.defrag.next_look;
        if !self.settings.defrag.activedefrag {
            self.tasks.defrag.last = LastRound::None;
        } else if is_due && !self.process.defrag.is_running() {
            self.tasks.defrag.next_look = SteadyMillis(self.steady.0 + LOOK_PERIOD);
            self.measure_waste();
        }
        let round = self.process.defrag.number.load(Ordering::Acquire);
        if std::mem::replace(&mut self.tasks.defrag.round, round) != round {
            self.tasks.defrag.pass = Some(Pass {
                shard: ShardPass::default(),
                since: Instant::now(),
                effort: 1,
                is_deferred: false,
            });
        }
    }

    fn measure_waste(&mut self) {
        let (figures, rounds) = (allocator::figures(), &self.process.defrag);
        let (wasted, state) = (
            figures.active.saturating_sub(figures.allocated),
            &mut self.tasks.defrag,
        );
        match state.last {
            LastRound::Begun => {
                state.last = LastRound::Left(wasted, SteadyMillis(self.steady.0 + RETRY));
                return;
            }
            LastRound::Left(left, until) if self.steady < until && wasted <= left + left / 4 => {
                state.last = LastRound::Left(left.min(wasted), until);
                return;
            }
            LastRound::None | LastRound::Left(..) => {}
        }
        let Some(effort) = effort(&self.settings, wasted, figures.allocated) else {
            return;
        };
        tracing::debug!("Defragmenting: {wasted} bytes are wasted, {effort} % of the time is used");
        state.last = LastRound::Begun;
        rounds.effort.store(effort, Ordering::Relaxed);
        rounds.began.store(self.steady.0 as u64, Ordering::Relaxed);
        rounds.cores.store(self.process.cores, Ordering::Release);
        rounds.number.fetch_add(1, Ordering::AcqRel);
    }

    /// The pass of this core, if it may go on. Snapshots and loads go first.
    #[inline]
    fn running_pass(&self) -> Option<&Pass> {
        let pass = self.tasks.defrag.pass.as_ref()?;
        let is_busy = self.engine.shard_ref().is_walking() || self.process.loading.is_under_way();
        (!is_busy).then_some(pass)
    }

    /// Time at which this core wakes up for a slice, if it takes part in a round.
    pub(crate) fn next_defrag(&self) -> Option<Instant> {
        let pass = self.running_pass()?;
        Some(pass.earns(if pass.is_deferred { SHORTEST } else { LONGEST }))
    }

    /// Runs a slice if one is due. Replies that are ready go first, but only once.
    #[inline]
    pub(in crate::core) fn defrag_some(&mut self) {
        let is_due = |pass: &Pass| pass.earns(SHORTEST) <= Instant::now();
        if !self.running_pass().is_some_and(is_due) {
            return;
        }
        match &mut self.tasks.defrag.pass {
            Some(pass) if !pass.is_deferred && !self.outgoing.dirty.is_empty() => {
                pass.is_deferred = true
            }
            _ => self.watch_latency("active-defrag-cycle", Self::defrag_slice),
        }
    }

    fn defrag_slice(&mut self) {
        let began = Instant::now();
        let Some(mut pass) = self.tasks.defrag.pass.take() else {
            return;
        };
        let earned = ((began - pass.since) * pass.effort / 100).min(LONGEST);
        if self.settings.defrag.activedefrag && self.move_until(&mut pass.shard, began + earned) {
            let requests = self.statistics.served();
            let most =
                match std::mem::replace(&mut self.tasks.defrag.requests, requests) == requests {
                    true => u8::MAX,
                    false => EFFORT_BESIDE_CLIENTS.max(self.settings.defrag.cycle_min),
                };
            let late = began
                .saturating_duration_since(pass.earns(LONGEST))
                .min(LATE);
            pass.effort = self.process.defrag.effort().clamp(1, most).into();
            // If the slice has exceeded its time budget, the next one is postponed to make up for it.
            let overdrawn = began.elapsed().saturating_sub(earned);
            pass.since = began - late + overdrawn * 100 / pass.effort;
            pass.is_deferred = false;
            self.tasks.defrag.pass = Some(pass);
            return;
        }
        let rounds = &self.process.defrag;
        let time = rounds.current_time(self.steady);
        if rounds.cores.fetch_sub(1, Ordering::AcqRel) == 1 {
            rounds.earlier.fetch_add(time, Ordering::Relaxed);
        }
    }

    /// Continues the pass until the time `end`. Returns true if there is more.
    fn move_until(&mut self, pass: &mut ShardPass, end: Instant) -> bool {
        let Some(mut pages) = Compaction::begin() else {
            return false;
        };
        // Returning pages takes longer than moving their blocks, so it has to count for the slice.
        allocator::set_retention(allocator::Retention::None);
        let (mut mover, most) = (Mover::new(&mut pages), self.settings.defrag.max_scan_fields);
        let has_more = loop {
            let has_more = self.engine.shard().defrag(pass, most, &mut mover);
            if !has_more || Instant::now() >= end {
                break has_more;
            }
        };
        allocator::set_retention(self.tasks.cron.retention);
        let counts = &mut self.statistics.counts;
        counts.defrag_hits += mover.blocks.hits;
        counts.defrag_misses += mover.blocks.misses;
        counts.defrag_key_hits += mover.keys.hits;
        counts.defrag_key_misses += mover.keys.misses;
        has_more
    }
}
