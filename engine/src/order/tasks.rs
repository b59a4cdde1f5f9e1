//! Gives the [tasks](crate::command::task) of a core's clients their steps, and takes their work to the shards.
//!
//! ```text
//!   ready ──advance──┬──> on shards, or at other nodes ──> ready
//!                    ├──> resting ──> ready
//!                    └──> reply
//! ```
//!
//! All tasks of a core share one budget in each tick. Between two steps a task holds no lock, so writes, the log and
//! reassignments go on. In a transaction the same steps run under its locks.
//!
//! Invariant: the client's earlier commands are answered before a task without keys is submitted. It does not travel behind them.

use std::collections::VecDeque;

use super::block::{Block, OpKind, ReplyTo};
use super::borrowing::LoanRole;
use super::core::{Core, Request, Submitted, answer_error};
use super::hops::LOOKED_UP;
use super::participant::Participant;
use super::plan::Plan;
use super::slow::Measured;
use super::transaction::{Outcome, Transaction};
use crate::command::args::{Args, OwnedArgs};
use crate::command::error::CommandError;
use crate::command::execute::remember_reads;
use crate::command::payload::Payload;
use crate::command::relation::WideCall;
use crate::command::spec::Run;
use crate::command::table::{CommandId, table};
use crate::command::task::{
    BeginTask, Budget, DataAccess, LOCKED_STEP, Next, Occasion, Question, Step, Subtask, Task,
    advance_locked,
};
use crate::key::placement::ShardId;
use crate::ordered::OrderedMap;
use crate::resp::elements::array_elements;
use crate::shard::context::ShardContext;
use crate::time::UnixMillis;

/// The steps in a loan run one after the other, so each gets only this part of the usual budget.
const LOAN_SHARE: usize = 4;
/// The work of at most this many tasks runs in one loan.
const MAX_BRIEF_TASKS: usize = 16;
/// About the nanoseconds that a subtask takes besides the work that it counts.
const SUBTASK_WORK: usize = 500;

const OVERDUE: CommandError =
    CommandError::new("Timeout limit was reached: a primary has not answered, or slots are moving");

/// The identity of a task on its core.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TaskId(pub u64);

struct RunningTask {
    id: TaskId,
    request: Request,
    command: CommandId,
    args: OwnedArgs,
    /// None while it visits a shard.
    task: Option<Box<dyn Task>>,
    /// [`Task::is_brief`] after its last step.
    is_brief: bool,
    /// Number of its operations that are under way.
    missing: usize,
    /// Time of all its work, in the meter's unit.
    took: u64,
}

/// The tasks that a core coordinates outside transactions.
#[derive(Default)]
pub struct Tasks {
    running: OrderedMap<TaskId, RunningTask>,
    last: TaskId,
    /// Number of unanswered operations, also of cancelled tasks.
    under_way: usize,
    /// The tasks that can advance, in turns.
    ready: VecDeque<TaskId>,
    /// The tasks that wait for a disk, for another core, or for slots to settle.
    resting: Vec<TaskId>,
    /// The server sends these, and then calls [`Core::take_replies_of_nodes`].
    pub questions: Vec<(TaskId, Question)>,
}

impl Tasks {
    /// True if a task is ready or rests.
    #[inline]
    pub fn need_core(&self) -> bool {
        self.are_ready() || self.are_resting()
    }

    /// True if the next steps may run in a loan. The steps of a long task, or of many, are worth a wake-up, as they
    /// then run in parallel.
    pub(super) fn are_brief(&self) -> bool {
        self.running.len() <= MAX_BRIEF_TASKS
            && self.running.values().all(|running| running.is_brief)
    }

    pub(super) fn under_way(&self) -> usize {
        self.under_way
    }

    /// True if [`Core::continue_tasks`] has work, or a question waits.
    #[inline]
    pub fn are_ready(&self) -> bool {
        !self.ready.is_empty() || !self.questions.is_empty()
    }

    /// True if the caller should [wake](Tasks::wake) tasks after a short pause.
    #[inline]
    pub fn are_resting(&self) -> bool {
        !self.resting.is_empty()
    }

    /// Ends that pause.
    pub fn wake(&mut self) {
        self.ready.extend(self.resting.drain(..));
    }

    /// Drops the task of a connection that has ended.
    pub fn cancel(&mut self, connection: u64) {
        self.running
            .retain(|_, running| running.request.client.connection != connection);
    }
}

/// True if the command has [`Run::Task`], and so no handler.
pub(super) fn is_task(command: CommandId) -> bool {
    matches!(table().row(command).run, Run::Task(_))
}

impl Participant {
    /// Runs the visit or the subtask that is an operation's payload. Without one, it begins the task of a transaction.
    pub(super) fn run_task_op(
        &mut self,
        command: CommandId,
        block: &mut Block,
        index: usize,
        now: UnixMillis,
    ) {
        let payload = block.take_payload(index);
        let op = &block.ops[index];
        let row = table().row(command);
        let args = block.args(op);
        let (occasion, units) = match (op.kind, self.loan) {
            (OpKind::Step(_), LoanRole::None) => (Occasion::Scheduled, self.shard.limits.step),
            (OpKind::Step(_), _) => (Occasion::Scheduled, self.shard.limits.step / LOAN_SHARE),
            // Commands on other keys run between these steps, so a longer step would delay them.
            _ if !row.keys.is_empty() => (Occasion::Locked, self.shard.limits.step),
            _ => (Occasion::Locked, LOCKED_STEP),
        };
        let budget = &mut Budget::new(units);
        let began = self.shard.meter.now();
        let context = &mut ShardContext::new(&mut self.shard, op.db, now, op.caller, row.flags);
        let answer = match (payload, row.run) {
            (Payload::Subtask(mut subtask), _) => {
                subtask.run(context, occasion, budget);
                Ok(Payload::Subtask(subtask))
            }
            (Payload::Task(mut task), _) => {
                let visited = task.visit(context, &args, budget);
                remember_reads(context, row, &args);
                visited.map(|()| Payload::Task(task))
            }
            (_, Run::Task(begin)) => begin(context, &args, DataAccess::Direct).map(Payload::Task),
            _ => unreachable!("the operations of other commands bring their task"),
        };
        block.set_payload(index, answer.unwrap_or_else(Payload::Refused));
        // The time of a gathered task counts with the other parts of its command. Any other task is counted at its end.
        block.done_mut(index).took = if occasion == Occasion::Locked && row.run.steps().is_some() {
            self.shard.meter.step(command)
        } else {
            self.shard.meter.now().wrapping_sub(began)
        };
        self.shard.meter.start();
    }
}

impl Core {
    pub(super) fn context_for(&mut self, request: Request, command: CommandId) -> ShardContext<'_> {
        let flags = table().row(command).flags;
        ShardContext::new(self.shard(), request.db, request.now, request.caller, flags)
    }

    /// Begins a command with [`Run::Task`].
    #[inline(never)]
    pub(super) fn submit_task(
        &mut self,
        request: Request,
        command: CommandId,
        begin: BeginTask,
        args: &Args<'_>,
        out: &mut Vec<u8>,
    ) -> Submitted {
        let nearest = self.placement.nearest(self.me());
        let access = if self.must_send(nearest, request, table().row(command), args) {
            DataAccess::Later
        } else {
            DataAccess::Direct
        };
        let began = self.shard_ref().meter.now();
        match begin(&mut self.context_for(request, command), args, access) {
            Ok(task) => self.start_task(request, command, task, began, args, out),
            Err(error) => answer_error(&error, out),
        }
    }

    /// Takes the first step of a task, which is often its last. `began` is the meter's time before the task was created.
    pub(super) fn start_task(
        &mut self,
        request: Request,
        command: CommandId,
        task: Box<dyn Task>,
        began: u64,
        args: &Args<'_>,
        out: &mut Vec<u8>,
    ) -> Submitted {
        self.tasks.last.0 += 1;
        let mut running = RunningTask {
            id: self.tasks.last,
            request,
            command,
            args: OwnedArgs::new(),
            task: Some(task),
            is_brief: true,
            missing: 0,
            took: 0,
        };
        let step = self.shard_ref().limits.step;
        let budget = &mut Budget::new(step);
        let has_ended = self.advance_task(&mut running, args, Occasion::Submission, budget, out);
        self.shard().heavy_work += step.saturating_sub(budget.left());
        if has_ended {
            return Submitted::Done;
        }
        running.args = OwnedArgs::copy(args);
        running.took = self.shard_ref().meter.now().wrapping_sub(began);
        self.shard().meter.start();
        self.tasks.running.insert(running.id, running);
        Submitted::PendingAlone
    }

    /// Advances the tasks that are ready. All together get the time of one step.
    pub fn continue_tasks(&mut self, now: UnixMillis) {
        let budget = &mut Budget::new(self.shard_ref().limits.step);
        while !budget.is_spent()
            && let Some(id) = self.tasks.ready.pop_front()
        {
            let Some(mut running) = self.tasks.running.remove(&id) else {
                continue;
            };
            let args = std::mem::take(&mut running.args);
            let began = self.shard_ref().meter.now();
            let mut reply = Vec::new();
            running.request.now = now;
            let has_ended = self.advance_task(
                &mut running,
                &args.as_args(),
                Occasion::Scheduled,
                budget,
                &mut reply,
            );
            running.args = args;
            running.took += self.shard_ref().meter.now().wrapping_sub(began);
            if has_ended {
                self.end_task(running, reply);
                continue;
            }
            // The work of many long tasks would add up in a shard's tick.
            if running.missing > 0 && !running.is_brief {
                budget.spend_all();
            }
            self.tasks.running.insert(id, running);
        }
        self.shard().meter.start();
    }

    /// Takes a step, and arranges for what the task needs next. Returns true if the task has appended its reply to `out`.
    #[must_use]
    fn advance_task(
        &mut self,
        running: &mut RunningTask,
        args: &Args<'_>,
        occasion: Occasion,
        budget: &mut Budget,
        out: &mut Vec<u8>,
    ) -> bool {
        let RunningTask { id, request, .. } = *running;
        let holds_all = self.placement.shards() == 1
            && self.placement.is_holder(self.me())
            && self.participant.is_unlocked()
            && !request.must_travel;
        let task = running.task.as_mut().expect("a ready task has returned");
        let step = &mut Step {
            finished_until: self.logged_horizon(),
            context: self.context_for(request, running.command),
            args: *args,
            occasion,
            out,
        };
        let next = loop {
            match task.advance(step, budget) {
                // A subtask with keys may have to wait for the disk, or to log an expiry.
                Ok(Next::Subtasks(subtasks))
                    if holds_all && subtasks.iter().all(|subtask| subtask.keys().is_empty()) =>
                {
                    for mut subtask in subtasks {
                        // Even if the task has spent everything, its subtask has to advance.
                        *budget = Budget::new(budget.left());
                        subtask.run(&mut step.context, occasion, budget);
                        task.take_back(subtask);
                        budget.spend(SUBTASK_WORK);
                    }
                    if budget.is_spent() {
                        break Next::Again;
                    }
                }
                Ok(next) => break next,
                Err(error) => {
                    answer_error(&error, out);
                    break Next::Done;
                }
            }
        };
        running.is_brief = task.is_brief();
        match next {
            Next::Done => return true,
            Next::Again => self.tasks.ready.push_back(id),
            Next::Pause => {
                self.tasks.resting.push(id);
                // It may have waited for a lock, and so would the next task.
                budget.spend_all();
            }
            Next::Ask(question) => self.tasks.questions.push((id, question)),
            Next::Visit => self.send_visit(running, args),
            Next::Subtasks(subtasks) => self.send_subtasks(running, subtasks, args),
        }
        false
    }

    fn send_visit(&mut self, running: &mut RunningTask, args: &Args<'_>) {
        let shard = match table().registered(running.command).first_key(args) {
            Some(key) => self.placement.of_key(key),
            None => self.placement.nearest(self.me()),
        };
        let task = running.task.take().expect("it has just advanced");
        self.requests.begin();
        self.send_step(running, shard, running.command, args, Payload::Task(task));
    }

    fn send_subtasks(
        &mut self,
        running: &mut RunningTask,
        subtasks: Vec<Box<dyn Subtask>>,
        args: &Args<'_>,
    ) {
        debug_assert!(
            !subtasks.is_empty(),
            "only an answer makes the task ready again"
        );
        self.requests.begin();
        for subtask in subtasks {
            let keys = subtask.keys();
            let (command, words) = if keys.is_empty() {
                (running.command, OwnedArgs::new())
            } else {
                let wide = table().registered(running.command).wide;
                (
                    wide.expect("a row with such subtasks has a wide command"),
                    WideCall::words(running.command, keys, args),
                )
            };
            self.send_step(
                running,
                subtask.shard(),
                command,
                &words.as_args(),
                Payload::Subtask(subtask),
            );
        }
    }

    /// Sends work that waits on its shard for the locks and the cold data of `command` with these words.
    fn send_step(
        &mut self,
        running: &mut RunningTask,
        shard: ShardId,
        command: CommandId,
        words: &Args<'_>,
        work: Payload,
    ) {
        running.missing += 1;
        self.tasks.under_way += 1;
        let Request { db, caller, .. } = running.request;
        let block = &mut self.requests[shard];
        let reply_to = ReplyTo::Task(running.id);
        block.push_args(OpKind::Step(command), db, caller, reply_to, words);
        block.attach(work);
    }

    /// Takes the answer to an [`OpKind::Step`].
    pub(super) fn take_step(&mut self, id: TaskId, payload: Payload, took: u64) {
        self.tasks.under_way -= 1;
        let Some(running) = self.tasks.running.get_mut(&id) else {
            return;
        };
        running.missing -= 1;
        running.took += took;
        match (payload, &mut running.task) {
            (Payload::Task(task), absent @ None) => *absent = Some(task),
            (Payload::Subtask(subtask), Some(task)) => task.take_back(subtask),
            (Payload::Unavailable(why), _) => return self.fail_task(id, &why.error()),
            (Payload::Refused(error), _) => return self.fail_task(id, &error),
            _ => unreachable!("a step has no other answers"),
        }
        if running.missing == 0 {
            self.tasks.ready.push_back(id);
        }
    }

    /// Takes the joined replies to one of [`Tasks::questions`]. The task asks again while slots move, or a node catches up.
    pub fn take_replies_of_nodes(&mut self, id: TaskId, reply: &[u8]) {
        let Some(RunningTask {
            task: Some(task), ..
        }) = self.tasks.running.get_mut(&id)
        else {
            return;
        };
        let shard = &self.participant.shard;
        let taken = match reply.strip_prefix(b"-") {
            Some(line) => Err(CommandError::with(
                String::from_utf8_lossy(line.trim_ascii_end()).into_owned(),
            )),
            None => task.take_answers(&array_elements(reply), shard),
        };
        match taken {
            Ok(()) => self.tasks.ready.push_back(id),
            Err(error)
                if matches!(error.code(), "TRYAGAIN" | "UNCERTAIN")
                    && task.may_ask_again(shard) =>
            {
                self.tasks.resting.push(id)
            }
            Err(error) => self.fail_task(id, &error),
        }
    }

    /// Ends the tasks whose time has passed while they wait for other nodes.
    pub fn time_out_questions(&mut self) {
        let is_overdue = |running: &&RunningTask| {
            let task = running.task.as_ref();
            task.is_some_and(|task| task.is_overdue(self.shard_ref()))
        };
        let overdue = self.tasks.running.values().filter(is_overdue);
        for id in Vec::from_iter(overdue.map(|running| running.id)) {
            self.fail_task(id, &OVERDUE);
        }
    }

    fn fail_task(&mut self, id: TaskId, error: &CommandError) {
        if let Some(running) = self.tasks.running.remove(&id) {
            let mut reply = Vec::new();
            answer_error(error, &mut reply);
            self.end_task(running, reply);
        }
    }

    fn end_task(&mut self, running: RunningTask, reply: Vec<u8>) {
        let client = running.request.client;
        self.shard().meter.record(running.command, running.took);
        let measured = Measured {
            took: running.took,
            ended: self.shard_ref().meter.now(),
            replied: reply.len(),
        };
        self.note_time(client, running.command, measured, &running.args.as_args());
        self.finished.push((client, Outcome::Reply(reply)));
    }

    /// Continues the task that a command of a transaction has gathered, if there is one. The task has ended unless this
    /// adds to [`Transaction::remaining`]. An error takes the task's place among the payloads.
    pub(super) fn continue_locked_task(&mut self, transaction: &mut Transaction, index: usize) {
        let id = transaction.id;
        let number = transaction.number(index);
        let reply_to = |part| id.part(number, part);
        let caller = transaction.caller_of(index);
        let unit = &mut transaction.units[index];
        let (Some(command), Plan::Steps(keys), [Payload::Task(task), others @ ..], None) = (
            unit.command,
            &unit.plan,
            &mut unit.payloads[..],
            unit.unavailable,
        ) else {
            return;
        };
        task.take_gathered(others);
        let flags = table().row(command).flags;
        let context = ShardContext::new(self.shard(), unit.db, transaction.now, caller, flags);
        match advance_locked(&mut **task, context, &unit.args.as_args(), &mut unit.reply) {
            Ok(Next::Visit) => {
                let (key, shard) = keys[0];
                let kind = OpKind::Gather {
                    command,
                    key: key as u32,
                    may_repeat_keys: unit.may_repeat_keys,
                };
                let block = &mut self.requests[shard];
                unit.push_for_key(block, kind, caller, reply_to(0));
                block.attach(unit.payloads[0].take());
                transaction.remaining += 1;
            }
            Ok(Next::Subtasks(subtasks)) => {
                for subtask in subtasks {
                    let block = &mut self.requests[subtask.shard()];
                    let kind = OpKind::LookUp(command);
                    block.push(
                        kind,
                        unit.db,
                        caller,
                        reply_to(LOOKED_UP),
                        std::iter::empty(),
                    );
                    block.attach(Payload::Subtask(subtask));
                    transaction.remaining += 1;
                }
            }
            Ok(_) => {}
            Err(error) => unit.payloads[0] = Payload::Refused(error),
        }
    }
}
