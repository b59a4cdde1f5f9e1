//! Replays commands from an append-only file. They run like commands of a client, in the global order, many at a time.
//!
//! A loader thread reads and parses the file; core 0 sends the commands to their shards. Keys do not expire during a replay:
//! the file itself deletes those that had expired when it was written.

mod on_core;

use super::recorded::Refusal;
use engine::command::args::OwnedArgs;
use engine::command::flags::Flags;
use engine::command::spec::Run;
use engine::command::table::{CommandId, table};
use engine::order::block::Client;
use engine::order::core::Queued;
use engine::shard::DbIndex;
use std::collections::VecDeque;
use std::iter::Peekable;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Connection number of replayed commands; no connection has it. The place in the pipeline is the number of the command.
const REPLAY: u64 = u64::MAX - 1;

/// True if a reply belongs to a replayed command.
#[inline]
pub fn is_replay(client: Client) -> bool {
    client.connection == REPLAY
}

/// Largest number of batches of steps that wait for core 0.
const MOST_WAITING: usize = 8;

/// Longest time for which the loader thread sleeps before it checks the queue again.
const LOOK_AGAIN: Duration = Duration::from_millis(20);

/// Command or transaction of a replay, which core 0 sends to the shards as a whole.
#[derive(Debug)]
pub enum Step {
    /// A single command.
    Command(CommandId, DbIndex, OwnedArgs),
    /// Commands between MULTI and EXEC.
    Exec(Vec<Queued>),
    /// A command that runs on no shard, such as FUNCTION LOAD. It runs after all earlier steps have ended.
    Session(CommandId, OwnedArgs),
}

/// State of a replay, shared by the loader thread and the cores.
#[derive(Debug, Default)]
pub struct Replay {
    is_under_way: AtomicBool,
    is_given_up: AtomicBool,
    queue: Mutex<VecDeque<Vec<Step>>>,
    /// Wakes the loader thread when core 0 has taken steps or finished one.
    progress: Condvar,
    sent: AtomicU64,
    answered: AtomicU64,
    /// The first failure of a command that must end the load.
    failure: Mutex<Option<Refusal>>,
}

impl Replay {
    /// True during a replay. No key may expire then.
    #[inline]
    pub fn is_under_way(&self) -> bool {
        self.is_under_way.load(Ordering::Relaxed)
    }

    /// Begins a replay, which [`Replay::end`] ends.
    pub(crate) fn begin(&self) {
        self.is_given_up.store(false, Ordering::Relaxed);
        *self.failure() = None;
        self.is_under_way.store(true, Ordering::Release);
    }

    fn queue(&self) -> MutexGuard<'_, VecDeque<Vec<Step>>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Queues steps for core 0, after waiting for room. Returns false if the process is shutting down.
    pub(crate) fn send(&self, steps: Vec<Step>) -> bool {
        let is_free = |queue: &VecDeque<_>, _: u64| queue.len() < MOST_WAITING;
        let Some(mut queue) = self.wait_until(is_free) else {
            return false;
        };
        self.sent.fetch_add(steps.len() as u64, Ordering::AcqRel);
        queue.push_back(steps);
        true
    }

    /// Waits until all queued steps have run. Returns false if the process is shutting down.
    pub(crate) fn drain(&self) -> bool {
        let is_done = |queue: &VecDeque<_>, left| queue.is_empty() && left == 0;
        self.wait_until(is_done).is_some()
    }

    fn failure(&self) -> MutexGuard<'_, Option<Refusal>> {
        self.failure.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the first command that has failed and must end the load, if there is one.
    pub(crate) fn take_failure(&self) -> Option<Refusal> {
        self.failure().take()
    }

    /// Ends the replay. Keys may expire again.
    pub(crate) fn end(&self) {
        self.is_under_way.store(false, Ordering::Release);
    }

    fn wait_until(
        &self,
        is_enough: impl Fn(&VecDeque<Vec<Step>>, u64) -> bool,
    ) -> Option<MutexGuard<'_, VecDeque<Vec<Step>>>> {
        let mut queue = self.queue();
        loop {
            if self.is_given_up.load(Ordering::Relaxed) {
                return None;
            }
            if is_enough(&queue, self.left()) {
                return Some(queue);
            }
            let woken = self.progress.wait_timeout(queue, LOOK_AGAIN);
            queue = woken.unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    /// Number of queued steps that have not run yet.
    fn left(&self) -> u64 {
        let answered = self.answered.load(Ordering::Acquire);
        self.sent.load(Ordering::Acquire) - answered
    }

    /// Releases the waiting loader thread because the process is shutting down.
    pub fn give_up(&self) {
        self.is_given_up.store(true, Ordering::Relaxed);
        self.progress.notify_all();
    }

    /// Counts a replayed step that has run.
    fn answered(&self) {
        self.answered.fetch_add(1, Ordering::AcqRel);
    }
}

/// Steps that core 0 has taken from the queue.
pub struct Replaying {
    steps: Peekable<std::vec::IntoIter<Step>>,
    under_way: u64,
}

impl Default for Replaying {
    fn default() -> Self {
        Replaying {
            steps: Vec::new().into_iter().peekable(),
            under_way: 0,
        }
    }
}

/// True if a command runs on no shard.
pub(crate) fn is_session(id: CommandId) -> bool {
    matches!(table().row(id).run, Run::Session(_))
}

/// Converts a command to a step. A blocking command runs as in MULTI, where it returns at once.
pub(crate) fn step(id: CommandId, db: DbIndex, args: OwnedArgs) -> Step {
    if is_session(id) {
        return Step::Session(id, args);
    }
    if !table().row(id).flags.contains(Flags::BLOCKING) {
        return Step::Command(id, db, args);
    }
    Step::Exec(vec![queued(id, db, args)])
}

/// Converts a command to a part of a transaction.
pub(crate) fn queued(id: CommandId, db: DbIndex, args: OwnedArgs) -> Queued {
    Queued {
        command: Some(id),
        db,
        args,
    }
}
