//! The interface for work in steps, between which other commands run. [`crate::order::tasks`] schedules the steps.
//!
//! A command gets a [`Task`] in one of three ways:
//!
//! | The command | Its row has | Example |
//! |---|---|---|
//! | names no keys | [`Run::Task`](super::spec::Run::Task) | FT.SEARCH |
//! | reads one key | a handler, and a [`ChoosePace`] that returns a task for a long call | VSIM |
//! | writes | [`Steps`](super::steps::Steps) that gather a task from its first key, and decide when the task is done | LMOVEM |
//!
//! Invariant: a task changes no data, so it can be dropped between any two steps.

use std::any::Any;

use super::args::{Args, OwnedArgs};
use super::error::{CommandError, CommandResult};
use super::payload::Payload;
pub use crate::budget::Budget;
use crate::key::placement::ShardId;
use crate::shard::Shard;
use crate::shard::context::ShardContext;
use crate::time::Stamp;

/// The budget of a step, in about nanoseconds, if other commands have to wait for the whole task anyway. Such a step ends only so
/// that the task can check its timeout.
pub(crate) const LOCKED_STEP: usize = 5_000_000;

/// The state of a command between its steps.
pub trait Task: Any + Send {
    /// Works on the client's core until the budget is spent, or the task needs something. An error is the command's reply.
    fn advance(&mut self, step: &mut Step<'_>, budget: &mut Budget) -> CommandResult<Next>;

    /// Works on a shard, after [`Next::Visit`].
    fn visit(
        &mut self,
        _context: &mut ShardContext<'_>,
        _args: &Args<'_>,
        _budget: &mut Budget,
    ) -> CommandResult {
        unreachable!("this task visits no shard")
    }

    /// Offers a gathered task the payloads of its command's other keys, before its first step and maybe before later steps.
    fn take_gathered(&mut self, _others: &mut [Payload]) {}

    /// Takes back one of [`Next::Subtasks`] that has run.
    fn take_back(&mut self, _subtask: Box<dyn Subtask>) {
        unreachable!("this task has no subtasks")
    }

    /// Takes the encoded reply of each node to [`Next::Ask`]. After the error TRYAGAIN the task gets a pause, and can ask again.
    fn take_answers(&mut self, _answers: &[&[u8]], _shard: &Shard) -> CommandResult {
        unreachable!("this task asks no nodes")
    }

    /// False if the nodes would refuse the same question for ever.
    fn may_ask_again(&self, _shard: &Shard) -> bool {
        true
    }

    /// True if it has waited too long for other nodes.
    fn is_overdue(&self, _shard: &Shard) -> bool {
        false
    }

    /// True if it begins with a visit, and reads no shard after that. Then its client's later commands can follow that visit.
    fn visits_once(&self) -> bool {
        false
    }

    /// True while its work on shards is too short to be worth waking their cores.
    fn is_brief(&self) -> bool {
        false
    }
}

/// Work that a task gives to one shard. The subtasks of a task run in parallel.
pub trait Subtask: Any + Send {
    /// The shard that has to run it.
    fn shard(&self) -> ShardId;

    /// The keys for whose locks and cold data it waits, as the row's [wide command](super::relation::Relation::wide) would.
    /// Without any, it waits for all locks of its shard.
    fn keys(&self) -> Vec<&[u8]> {
        Vec::new()
    }

    /// Works until the budget is spent. The subtask keeps its results and errors for its task.
    fn run(&mut self, context: &mut ShardContext<'_>, occasion: Occasion, budget: &mut Budget);
}

/// The result of a step: the task's request to the scheduler.
#[must_use]
pub enum Next {
    /// The task has ended, and has written its reply if it has one.
    Done,
    /// The budget is spent. Advance the task again after other work.
    Again,
    /// Advance the task after a short pause, as it waits for a disk or another core.
    Pause,
    /// Call [`Task::visit`] on the shard of the command's first key, or on any shard if there is no key.
    Visit,
    /// Run these subtasks, and return them to the task. There is at least one.
    Subtasks(Vec<Box<dyn Subtask>>),
    /// Send this command to the cluster's primaries, and give their replies to the task.
    Ask(Question),
}

/// A command for the primaries of the cluster.
pub struct Question {
    /// The command.
    pub words: OwnedArgs,
    /// True if primaries without slots have to answer, too.
    pub asks_all: bool,
}

/// The moment at which a step runs, which decides what it may wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occasion {
    /// The first step, while the core reads its clients' commands. Waiting would delay the other clients.
    Submission,
    /// A later step, which the scheduler or a shard runs.
    Scheduled,
    /// Under the locks of a transaction or script. It can't pause, and has to block instead.
    Locked,
}

/// The inputs and the reply buffer of one call of [`Task::advance`].
pub struct Step<'a> {
    /// The shard of the client's core. It may lack the command's keys, and their locks were not checked.
    pub context: ShardContext<'a>,
    /// The words of the command.
    pub args: Args<'a>,
    /// See [`Occasion`].
    pub occasion: Occasion,
    /// The time up to which this shard has finished all commands.
    pub finished_until: Stamp,
    /// The buffer for the reply. Only the last step may append to it.
    pub out: &'a mut Vec<u8>,
}

impl Step<'_> {
    /// Ends the task with a reply that it has built over its steps.
    pub fn reply(&mut self, reply: Vec<u8>) -> Next {
        append_reply(self.out, reply);
        Next::Done
    }
}

/// Appends a reply to a buffer. An unallocated buffer takes over the allocation, as copying a long reply would delay other clients.
pub fn append_reply(out: &mut Vec<u8>, reply: Vec<u8>) {
    if out.capacity() == 0 {
        *out = reply;
    } else {
        out.extend(reply);
    }
}

/// Tells a command that is about to start if it can read its data on the client's core right now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataAccess {
    /// This core's shard has the data in memory, and no lock or earlier command comes first.
    Direct,
    /// The data is on another shard, on a disk, or locked.
    Later,
}

/// Creates the task of a command without keys.
pub type BeginTask =
    fn(&mut ShardContext<'_>, &Args<'_>, DataAccess) -> CommandResult<Box<dyn Task>>;

/// Decides how a call outside transactions and scripts runs, if one shard has all its keys.
pub type ChoosePace = fn(&mut ShardContext<'_>, &Args<'_>, DataAccess) -> CommandResult<Pace>;

/// The result of [`ChoosePace`].
pub enum Pace {
    /// The call is short.
    AtOnce,
    /// This task runs instead of the handler.
    InSteps(Box<dyn Task>),
    /// The command locks its keys, so that commands on other keys can run between the steps of the task that it gathers.
    UnderLocks,
}

/// Advances a task under locks until it is done or needs a shard.
pub(crate) fn advance_locked(
    task: &mut dyn Task,
    context: ShardContext<'_>,
    args: &Args<'_>,
    out: &mut Vec<u8>,
) -> CommandResult<Next> {
    let step = &mut Step {
        context,
        args: *args,
        occasion: Occasion::Locked,
        finished_until: Stamp(u64::MAX),
        out,
    };
    loop {
        match task.advance(step, &mut Budget::new(LOCKED_STEP))? {
            Next::Again | Next::Pause => {}
            Next::Ask(_) => {
                return Err(CommandError::new(
                    "CROSSSLOT A query of several nodes can't be a part of a transaction or a script",
                ));
            }
            next => return Ok(next),
        }
    }
}

/// Runs all steps of a task in a row, on a shard that has all its data.
pub(super) fn run_at_once(
    task: &mut dyn Task,
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    out: &mut Vec<u8>,
) -> CommandResult {
    loop {
        match advance_locked(task, context.reborrow(), args, out)? {
            Next::Visit => task.visit(context, args, &mut Budget::new(LOCKED_STEP))?,
            Next::Subtasks(subtasks) => {
                for mut subtask in subtasks {
                    subtask.run(context, Occasion::Locked, &mut Budget::new(LOCKED_STEP));
                    task.take_back(subtask);
                }
            }
            _ => return Ok(()),
        }
    }
}

impl std::fmt::Debug for dyn Task {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Task")
    }
}

impl std::fmt::Debug for dyn Subtask {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "Subtask for {:?}", self.shard())
    }
}
