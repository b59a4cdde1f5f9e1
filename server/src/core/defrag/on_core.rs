//! Begins rounds of defragmentation, and runs the slices of this core. `defrag.rs` has the state and its invariants.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use engine::defrag::Mover;
use engine::order::ShardId;
use engine::shard::defrag::ShardPass;
use engine::time::SteadyMillis;
use runtime::allocator::{self, Compaction};

use super::{LastRound, effort};
use crate::core::ServerCore;

/// Longest time by which a slice delays a tick.
const SLICE: Duration = Duration::from_micros(500);

/// Highest share of time in percent while clients send commands, unless `active-defrag-cycle-min` is higher. Slices are then so rare
/// that they delay far less than one in a hundred commands of a busy client.
const EFFORT_BESIDE_CLIENTS: u8 = 4;

/// Period in milliseconds in which the waste is measured.
const LOOK_PERIOD: i64 = 1000;

/// Time in milliseconds after which waste that a round has left causes another one.
const RETRY: i64 = 60_000;

/// A core sleeps whole milliseconds. It makes up for this much lost time by slices in a row.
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
            self.tasks.defrag.pass = Some((ShardPass::default(), Instant::now()));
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

    /// Time of the next slice of this core, if it takes part in a round. Snapshots and loads go first.
    pub(crate) fn next_defrag(&self) -> Option<Instant> {
        let (_, due) = self.tasks.defrag.pass.as_ref()?;
        let is_busy = self.engine.shard_ref().is_walking() || self.process.loading.is_under_way();
        (!is_busy).then_some(*due)
    }

    /// Runs a slice if one is due.
    #[inline]
    pub(in crate::core) fn defrag_some(&mut self) {
        if self.next_defrag().is_some_and(|due| due <= Instant::now()) {
            self.watch_latency("active-defrag-cycle", Self::defrag_slice);
        }
    }

    fn defrag_slice(&mut self) {
        let began = Instant::now();
        let Some((mut pass, due)) = self.tasks.defrag.pass.take() else {
            return;
        };
        let reads = self.statistics.counts.reads;
        let most = match std::mem::replace(&mut self.tasks.defrag.reads, reads) == reads {
            true => u8::MAX,
            false => EFFORT_BESIDE_CLIENTS.max(self.settings.defrag.cycle_min),
        };
        let effort = u32::from(self.process.defrag.effort().clamp(1, most));
        if self.settings.defrag.activedefrag && self.move_until(&mut pass, began + SLICE) {
            let since = due.max(began.checked_sub(LATE).unwrap_or(began));
            self.tasks.defrag.pass = Some((pass, since + began.elapsed() * 100 / effort));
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
        allocator::return_at_once(true);
        let (mut mover, most) = (Mover::new(&mut pages), self.settings.defrag.max_scan_fields);
        let has_more = loop {
            let has_more = self.engine.shard().defrag(pass, most, &mut mover);
            if !has_more || Instant::now() >= end {
                break has_more;
            }
        };
        allocator::return_at_once(self.tasks.cron.returns_at_once);
        let counts = &mut self.statistics.counts;
        counts.defrag_hits += mover.blocks.hits;
        counts.defrag_misses += mover.blocks.misses;
        counts.defrag_key_hits += mover.keys.hits;
        counts.defrag_key_misses += mover.keys.misses;
        has_more
    }
}
