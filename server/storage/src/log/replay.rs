//! The queue through which the thread that loads an append-only file passes its commands to core 0.

use super::recorded::database_of;
use crate::log::recorded::Refusal;
use engine::command::args::OwnedArgs;
use engine::command::flags::Flags;
use engine::command::listing::is_script;
use engine::command::spec::Run;
use engine::command::table::{CommandId, table};
use engine::order::core::Queued;
use engine::shard::DbIndex;
use engine::value::json::Source;
use parking_lot::{Mutex, MutexGuard};
use runtime::thread::Condvar;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

/// Longest time for which the loader thread sleeps before it checks the queue again.
const LOOK_AGAIN: Duration = Duration::from_millis(20);

/// Command or transaction of a replay, which core 0 sends to the shards as a whole.
#[derive(Debug)]
pub enum Step {
    /// A single command.
    Command(CommandId, DbIndex, OwnedArgs),
    /// Commands with one key each and the numbers of their words, and all these words.
    Run(DbIndex, Vec<(CommandId, usize)>, OwnedArgs),
    /// Commands between MULTI and EXEC.
    Exec(Vec<Queued>),
    /// A command that runs on no shard, such as FUNCTION LOAD. It runs after all earlier steps have ended.
    Session(CommandId, OwnedArgs),
    /// The following JSON writes have the meaning of this source.
    JsonSource(Source),
}

impl Step {
    /// Number of answers that it counts for.
    #[inline]
    pub fn count(&self) -> u64 {
        match self {
            Step::Run(_, commands, _) => commands.len() as u64,
            _ => 1,
        }
    }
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
        self.queue.lock()
    }

    /// Queues steps for core 0, once at most `most_left` earlier ones have not run. Returns false if the process is shutting down.
    pub(crate) fn send(&self, steps: Vec<Step>, most_left: u64) -> bool {
        let is_free = |_: &VecDeque<_>, left| left <= most_left;
        let Some(mut queue) = self.wait_until(is_free) else {
            return false;
        };
        self.sent
            .fetch_add(steps.iter().map(Step::count).sum(), Ordering::AcqRel);
        queue.push_back(steps);
        true
    }

    /// Waits until all queued steps have run. Returns false if the process is shutting down.
    pub(crate) fn drain(&self) -> bool {
        let is_done = |queue: &VecDeque<_>, left| queue.is_empty() && left == 0;
        self.wait_until(is_done).is_some()
    }

    fn failure(&self) -> MutexGuard<'_, Option<Refusal>> {
        self.failure.lock()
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
            self.progress.wait_for(&mut queue, LOOK_AGAIN);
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

    /// Takes the oldest queued steps, which core 0 then runs.
    pub fn take_steps(&self) -> Option<Vec<Step>> {
        let steps = self.queue().pop_front()?;
        self.progress.notify_all();
        Some(steps)
    }

    /// Counts replayed steps that have run.
    #[inline]
    pub fn answered(&self, count: u64) {
        self.answered.fetch_add(count, Ordering::AcqRel);
        self.progress.notify_all();
    }

    /// Records a failure that must end the load, unless there is an earlier one.
    pub fn fail(&self, refusal: Refusal) {
        self.failure().get_or_insert(refusal);
    }
}

/// True if a command runs on no shard.
#[inline]
pub fn is_session(id: CommandId) -> bool {
    matches!(table().row(id).run, Run::Session(_))
}

/// Converts a command to a step. A blocking command runs as in MULTI, where it returns at once. So does a script, which then
/// has all locks: with fewer it might run again, after later steps.
pub fn step(id: CommandId, db: DbIndex, args: OwnedArgs) -> Step {
    if is_session(id) {
        return Step::Session(id, args);
    }
    if !table().row(id).flags.contains(Flags::BLOCKING) && !is_script(id) {
        return Step::Command(id, database_of(id, db), args);
    }
    Step::Exec(vec![queued(id, db, args)])
}

/// Converts a command to a part of a transaction.
#[inline]
pub fn queued(id: CommandId, db: DbIndex, args: OwnedArgs) -> Queued {
    Queued {
        command: Some(id),
        db: database_of(id, db),
        args,
    }
}
