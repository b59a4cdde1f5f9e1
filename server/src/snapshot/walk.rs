//! The walk over a core's shard that saves its entries, one slice per tick. It pauses while the writer thread is behind
//! (back-pressure).

use super::core_state::CoreSnapshots;
use crate::core::context::CoreContext;
use crate::tier;
use engine::keyspace::long_entries::Progress;
use engine::time::SteadyMillis;
use runtime::clock::Instant;
use runtime::run_delay::RunDelay;
use std::sync::Arc;
use std::time::Duration;
use storage::snapshot::job::Purpose;
use storage::snapshot::transfer::Transfer;

/// Slice while clients are served. Deliberately one chunk, although a core could make several chunks of a long string in that
/// time. The writer thread would otherwise be busy without pauses. On a machine with two processors the system would then leave
/// one to the writer, and all cores and clients would share the other.
const SLICE: Slice = Slice {
    time: Duration::from_micros(100),
    chunks: 1,
};

/// Shortest step of a slice for moving slots. A request then waits for one step instead of the whole slice.
const STEP: Duration = Duration::from_micros(10);

/// Divisor: a step takes this part of the time that the rest of its tick has taken, so a busy core still finishes its slices.
const STEP_PART: u32 = 5;

/// Pause between two slices if this core has served clients within [`LATELY`]. When the core has no more commands to run, it
/// sleeps for the rest of the pause, as client programs may need the processor.
const REST: Duration = Duration::from_micros(500);

/// Time for which clients count as active after their last command. Deliberately longer than a time slice of the scheduler, as
/// client programs that wait for a processor can't send commands.
const LATELY: Duration = Duration::from_millis(10);

/// Maximum additional pause on a busy machine. It is multiplied by the share of time that this core waits for a processor.
/// Without it, the walk would take processor time that other cores and client programs need.
const REST_OF_BUSY: Duration = Duration::from_millis(5);

/// Slice while clients wait for the end of the snapshot.
const LONG_SLICE: Slice = Slice {
    time: Duration::from_millis(20),
    chunks: u64::MAX,
};

/// Progress of a snapshot on this core's shard.
pub struct Walk {
    transfer: Arc<Transfer>,
    /// Number of saved keys for which `rdb-key-save-delay` has been applied.
    paid: u64,
    /// Earliest time of the next slice, set by `rdb-key-save-delay`.
    not_before: SteadyMillis,
    /// End of the pause after the last slice. Without active clients there is no pause.
    rests_until: Instant,
    /// Value of `Statistics::served` at the last check. It grows when clients cause work on this core.
    served: u64,
    /// Time until which clients count as active.
    has_clients_until: Instant,
    /// True if the walk was pausing for clients at the last check.
    is_resting: bool,
    run_delay: RunDelay,
    /// The time that is left of an unfinished slice, and the end of its last step.
    unfinished: Option<(Duration, Instant)>,
}

/// Limits of the walk in one tick.
#[derive(Clone, Copy)]
struct Slice {
    /// Maximum duration, by which it may delay clients.
    time: Duration,
    /// Maximum number of chunks.
    chunks: u64,
}

impl Slice {
    /// As many slices in one as fit into `time`, and at least one.
    fn stretched_to(self, time: Duration) -> Slice {
        let factor = (time.div_duration_f32(self.time) as u32).max(1);
        Slice {
            time: self.time * factor,
            chunks: self.chunks * u64::from(factor),
        }
    }
}

impl CoreSnapshots {
    /// Saves entries for one slice. Returns true if there is more to do now.
    pub(super) fn walk_for_snapshot(&mut self, context: &mut CoreContext) -> bool {
        let Some(running) = context.process.storage.saves.running() else {
            return false;
        };
        let mut walk = self.walk.take().unwrap_or_else(|| Walk {
            transfer: running.transfer.clone(),
            paid: running.transfer.keys_of(context.me()),
            not_before: context.steady,
            rests_until: Instant::now(),
            served: context.statistics.served(),
            has_clients_until: Instant::now(),
            is_resting: false,
            unfinished: None,
            run_delay: RunDelay::new(Instant::now()),
        });
        walk.is_resting = false;
        // Deleted values add to the memory while a disk that has stopped lets no chunk be sent.
        walk.transfer.check_memory();
        if walk.transfer.is_given_up() {
            context.engine.shard().give_up_snapshot();
        } else if !may_walk(context, &walk) || tier::holds_snapshot(context) {
            self.walk = Some(walk);
            return false;
        }
        let (slice, has_time) = match running.purpose {
            Purpose::Foreground | Purpose::Final | Purpose::Reload => (LONG_SLICE, false),
            Purpose::Background | Purpose::Rewrite | Purpose::Replicas | Purpose::Slots => {
                (SLICE.stretched_to(context.share_of_tick()), true)
            }
        };
        if has_time && clients_come_first(context, &mut walk) {
            walk.is_resting = true;
            self.walk = Some(walk);
            return false;
        }
        let (began, has_steps) = (Instant::now(), running.purpose == Purpose::Slots);
        let (left, last_step) = walk.unfinished.take().unwrap_or((slice.time, began));
        let time = match has_steps {
            true => ((began - last_step) / STEP_PART).max(STEP).min(left),
            false => left,
        };
        if walk_for(context, &mut walk, Slice { time, ..slice }) {
            let now = Instant::now();
            walk.unfinished = left
                .checked_sub(now - began)
                .filter(|_| has_steps)
                .zip(Some(now));
            let rest = match running.purpose {
                _ if walk.unfinished.is_some() => Duration::ZERO,
                // Writes are buffered for replicas until the snapshot ends, so a longer one needs more memory.
                Purpose::Replicas => REST,
                _ => REST + REST_OF_BUSY.mul_f64(walk.run_delay.share(now)),
            };
            walk.rests_until = now + rest;
            self.walk = Some(walk);
            return true;
        }
        false
    }

    /// End of the current pause, which may have passed. `None` if the walk is not pausing for clients.
    pub(super) fn walk_rests_until(&self) -> Option<Instant> {
        let walk = self.walk.as_ref().filter(|walk| walk.is_resting);
        walk.map(|walk| walk.rests_until)
    }

    /// Time of the next check if this core waits to continue the walk, or for the end of a snapshot.
    pub(super) fn next_walk(&self, context: &CoreContext) -> Option<SteadyMillis> {
        let walk = self.walk.as_ref();
        let walk = walk.map(|walk| SteadyMillis(walk.not_before.0.max(context.steady.0 + 1)));
        walk.or_else(|| {
            // The walk begins again when an unsaved value arrives.
            let is_due = context.awaits_turn() || context.engine.shard_ref().is_walking();
            is_due.then_some(SteadyMillis(context.steady.0 + 1))
        })
    }
}

/// True if the writer thread keeps up and `rdb-key-save-delay` permits a slice.
fn may_walk(context: &CoreContext, walk: &Walk) -> bool {
    has_room(context, &walk.transfer) && context.steady >= walk.not_before
}

/// True if the writer thread keeps up.
fn has_room(context: &CoreContext, transfer: &Transfer) -> bool {
    match context.engine.shard_ref().walk_progress() {
        Progress::WithinEntry => true,
        Progress::AwaitsWriter => false,
        Progress::BetweenEntries => transfer.has_room(),
    }
}

/// True if the walk has to pause for clients.
fn clients_come_first(context: &CoreContext, walk: &mut Walk) -> bool {
    let now = Instant::now();
    let served = context.statistics.served();
    if std::mem::replace(&mut walk.served, served) != served {
        walk.has_clients_until = now + LATELY;
    }
    now < walk.has_clients_until.min(walk.rests_until)
}

/// Saves entries until the slice is used up. Returns true if there are more entries.
fn walk_for(context: &mut CoreContext, walk: &mut Walk, slice: Slice) -> bool {
    let (transfer, me) = (walk.transfer.clone(), context.me());
    let (end, chunks) = (Instant::now() + slice.time, transfer.chunks_of(me));
    let is_over = || transfer.chunks_of(me) - chunks >= slice.chunks || Instant::now() >= end;
    let delay = i64::from(context.settings.testing.rdb_key_save_delay);
    let is_writer_behind =
        |context: &CoreContext| transfer.chunks_of(me) > chunks && !has_room(context, &transfer);
    let had_jobs = tier::has_jobs(context);
    while context.engine.shard().walk_some() {
        if delay != 0 && apply_save_delay(context, walk, delay)
            || is_over()
            || is_writer_behind(context)
            || tier::holds_snapshot(context)
            || !had_jobs && tier::has_jobs(context)
        {
            return true;
        }
    }
    false
}

/// Applies `rdb-key-save-delay` to the keys saved since the last time, as soon as their delay amounts to 1 ms. Returns true
/// if it postponed the walk. All shards are walked in parallel, so the delay is multiplied by the number of cores to give
/// the same total.
fn apply_save_delay(context: &CoreContext, walk: &mut Walk, delay: i64) -> bool {
    let keys = walk.transfer.keys_of(context.me());
    let due = (keys - walk.paid) as i64 * i64::from(context.engine.placement().shards());
    let micros = match delay {
        0.. => due * delay,
        often => due / -often,
    };
    if micros < 1000 {
        return false;
    }
    walk.paid = keys;
    walk.not_before = SteadyMillis(context.steady.0 + micros / 1000);
    true
}
