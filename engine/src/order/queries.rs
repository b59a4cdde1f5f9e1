//! Reads in steps: queries of search indexes, long searches in vector sets and arrays, and [those of time series](super::selections).
//!
//! ```text
//!   the client's core parses a query, and reads the index ──> tasks ──> shards load the rows ──> reply
//!                                      ^── one step of all its queries in each tick
//! ```
//!
//! Between two steps a query holds no lock and has nothing under way: writes, the log and reassignments
//! go on. In a transaction or script the same steps run under its locks.
//!
//! Invariant: the client's earlier commands are answered before a query is submitted. It does not travel behind them.

use crate::ordered::OrderedMap;
use std::collections::VecDeque;

use search::{Access, Budget, Next, Patience, Query, Task};

use super::block::{Block, OpKind, ReplyTo};
use super::borrowing::LoanRole;
use super::core::{Core, Request, Submitted, answer_error};
use super::hops::LOOKED_UP;
use super::participant::Participant;
use super::slow::Measured;
use super::transaction::{Outcome, Transaction};
use crate::command::error::CommandError;
use crate::command::execute::execute_in;
use crate::command::id::CommandId;
use crate::command::pausing::{Pausing, Progress};
use crate::command::payload::Payload;
use crate::command::query::{LOCKED_STEP, finish, next_task, scene};
use crate::command::spec::Run;
use crate::command::table::table;
use crate::commands::array::scan::Scan;
use crate::commands::series::selection::Selection;
use crate::key::placement::ShardId;
use crate::resp::args::{Args, OwnedArgs};
use crate::resp::elements::{array_elements, bulk};
use crate::shard::context::ShardContext;
use crate::shard::indexes::Disk;
use crate::time::UnixMillis;

/// The steps in a loan run one after the other, so each gets only this part of the usual budget.
const LOAN_SHARE: usize = 4;

/// Most queries whose tasks run in one loan.
const MAX_BRIEF_QUERIES: usize = 16;

/// The name of a query's index is among this many first words.
const INDEX_WITHIN: usize = 4;
/// Most times that an outdated query begins again.
const MAX_RESTARTS: usize = 3;
/// The least work of a task.
const TASK_WORK: usize = 500;

/// The identity of a query on its core.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct QueryId(pub u64);

pub(super) enum State {
    /// A shard has all there is.
    Away,
    Query(Box<Query>),
    /// A read of one key.
    Pausing(Box<Pausing>),
    Selection(Box<Selection>),
    Scan(Box<Scan>),
}

/// A command for the primaries of the cluster, see [`Core::take_replies_of_nodes`].
pub struct Question {
    /// The query that asks.
    pub id: QueryId,
    /// The command.
    pub words: OwnedArgs,
    /// True if primaries without slots have to answer, too.
    pub asks_all: bool,
}

pub(super) struct Running {
    pub request: Request,
    pub command: CommandId,
    pub args: OwnedArgs,
    pub state: State,
    /// Number of its operations that are under way.
    pub missing: usize,
    /// Number of times that it was parsed again.
    restarts: usize,
    /// Time of all its work, in the meter's unit.
    pub took: u64,
}

/// The queries that a core coordinates outside transactions.
#[derive(Default)]
pub struct Queries {
    pub(super) running: OrderedMap<QueryId, Running>,
    last: QueryId,
    pub(super) under_way: usize,
    /// Those that can advance, in turns.
    pub(super) ready: VecDeque<QueryId>,
    /// Those that wait for a disk, for another core, or for slots to settle.
    pub(super) resting: Vec<QueryId>,
    /// The server sends these.
    pub questions: Vec<Question>,
}

impl Running {
    pub(super) fn new(request: Request, command: CommandId) -> Running {
        Running {
            request,
            command,
            args: OwnedArgs::new(),
            state: State::Away,
            missing: 0,
            restarts: 0,
            took: 0,
        }
    }
}

impl Queries {
    pub(super) fn next_id(&mut self) -> QueryId {
        self.last.0 += 1;
        self.last
    }

    /// True if a query is ready or rests.
    #[inline]
    pub fn need_core(&self) -> bool {
        self.are_ready() || self.are_resting()
    }

    /// True if the next steps may run in a loan. Those of a long query, or of many, are worth a wake-up, as they
    /// then run in parallel.
    pub(super) fn are_brief(&self) -> bool {
        let is_brief = |running: &Running| match &running.state {
            State::Query(query) => !query.is_long(),
            State::Selection(selection) => !selection.is_long(),
            State::Away | State::Pausing(_) | State::Scan(_) => is_query(running.command),
        };
        self.running.len() <= MAX_BRIEF_QUERIES && self.running.values().all(is_brief)
    }

    pub(super) fn under_way(&self) -> usize {
        self.under_way
    }

    /// True if [`Core::continue_queries`] has work, or a question waits.
    #[inline]
    pub fn are_ready(&self) -> bool {
        !self.ready.is_empty() || !self.questions.is_empty()
    }

    /// True if the caller should [wake](Queries::wake) queries after a short pause.
    #[inline]
    pub fn are_resting(&self) -> bool {
        !self.resting.is_empty()
    }

    /// Ends that pause.
    pub fn wake(&mut self) {
        self.ready.extend(self.resting.drain(..));
    }

    /// Drops the query of a connection that has ended.
    pub fn cancel(&mut self, connection: u64) {
        self.running
            .retain(|_, it| it.request.client.connection != connection);
    }
}

pub(super) fn is_query(command: CommandId) -> bool {
    matches!(table().row(command).run, Run::Query(_) | Run::Select(_))
}

fn parse(
    command: CommandId,
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
) -> Result<Box<Query>, CommandError> {
    let Run::Query(begin) = table().row(command).run else {
        unreachable!("only queries have steps")
    };
    begin(context, args)
}

impl Participant {
    /// Parses a query, or takes a step of its task.
    pub(super) fn run_query_op(
        &mut self,
        command: CommandId,
        block: &mut Block,
        index: usize,
        now: UnixMillis,
    ) {
        let (payload, op, shard) = (
            block.take_payload(index),
            &block.ops[index],
            &mut self.shard,
        );
        let (began, is_alone) = (shard.meter.now(), matches!(op.kind, OpKind::Step(_)));
        let payload = match payload {
            Payload::Task(mut task) => {
                let (disk, units) = match (is_alone, self.loan) {
                    (false, _) => (Disk::Blocks, LOCKED_STEP),
                    (true, LoanRole::None) => (Disk::Later, shard.limits.search.step),
                    (true, _) => (Disk::Later, shard.limits.search.step / LOAN_SHARE),
                };
                shard.step(&mut task, now, disk, &mut Budget::new(units));
                Payload::Task(task)
            }
            Payload::Pausing(pausing) => {
                shard.pausing = Some(pausing);
                let mut reply = Vec::new();
                let context = &mut ShardContext::new(shard, op.db, now, op.caller);
                execute_in(context, table().row(command), &block.args(op), &mut reply);
                let mut pausing = shard.pausing.take().unwrap_or_default();
                pausing.reply = reply;
                Payload::Pausing(pausing)
            }
            Payload::SeriesTask(mut task) => {
                let units = if is_alone {
                    shard.limits.search.step
                } else {
                    LOCKED_STEP
                };
                task.run(&mut ShardContext::new(shard, op.db, now, op.caller), units);
                Payload::SeriesTask(task)
            }
            _ => match table().row(command).run {
                Run::Select(parse) => parse(&block.args(op))
                    .and_then(|selected| {
                        Selection::in_transaction(selected, shard, op.db, op.caller)
                    })
                    .map_or_else(Payload::Refused, Payload::Selection),
                _ => parse(
                    command,
                    &mut ShardContext::new(shard, op.db, now, op.caller),
                    &block.args(op),
                )
                .map_or_else(Payload::Refused, Payload::Query),
            },
        };
        block.set_payload(index, payload);
        block.done_mut(index).took = shard.meter.now().wrapping_sub(began);
        shard.meter.start();
    }
}

impl Core {
    #[inline(never)]
    pub(super) fn submit_query(
        &mut self,
        request: Request,
        command: CommandId,
        args: &Args<'_>,
        out: &mut Vec<u8>,
    ) -> Submitted {
        let began = self.shard_ref().meter.now();
        let id = self.queries.next_id();
        let mut running = Running::new(request, command);
        let parser = self.placement.nearest(self.me());
        let parses_here = match parser == self.me() {
            true => !self.must_send(parser, request, table().row(command), args),
            // A transaction that replaces an index leaves a moment without it, which only a shard can wait out.
            false => {
                let catalog = self.shard_ref().catalog();
                args.iter()
                    .take(INDEX_WITHIN)
                    .any(|word| catalog.find(word).is_some())
            }
        };
        if parses_here {
            match parse(
                command,
                &mut ShardContext::new(self.shard(), request.db, request.now, request.caller),
                args,
            ) {
                Ok(query) => running.state = State::Query(query),
                Err(error) => return answer_error(&error, out),
            }
            let step = self.shard_ref().limits.search.step;
            let budget = &mut Budget::new(step);
            let ended = self.advance_query(id, &mut running, args, Patience::None, budget);
            self.shard().heavy_work += step.saturating_sub(budget.left());
            if let Some(query) = ended {
                finish(query, self.shard_ref(), out);
                return Submitted::Done;
            }
        } else {
            self.send_step(parser, id, &mut running, args);
        }
        running.args = OwnedArgs::copy(args);
        running.took = self.shard_ref().meter.now().wrapping_sub(began);
        self.shard().meter.start();
        self.queries.running.insert(id, running);
        Submitted::PendingAlone
    }

    /// Begins a read of one key that may need several steps.
    pub(super) fn submit_pausing(
        &mut self,
        shard: ShardId,
        request: Request,
        command: CommandId,
        args: &Args<'_>,
    ) -> Submitted {
        let id = self.queries.next_id();
        let mut running = Running {
            args: OwnedArgs::copy(args),
            ..Running::new(request, command)
        };
        self.send_step(shard, id, &mut running, args)
            .attach(Payload::Pausing(Box::default()));
        self.queries.running.insert(id, running);
        Submitted::PendingAlone
    }

    /// Sends a whole command to a shard. Returns its block.
    fn send_step(
        &mut self,
        shard: ShardId,
        id: QueryId,
        running: &mut Running,
        args: &Args<'_>,
    ) -> &mut Block {
        running.missing = 1;
        self.queries.under_way += 1;
        self.requests.begin();
        let block = &mut self.requests[shard];
        let Request { db, caller, .. } = running.request;
        block.push_args(
            OpKind::Step(running.command),
            db,
            caller,
            ReplyTo::Query(id),
            args,
        );
        block
    }

    /// Advances the queries that are ready. All together get the time of one step.
    pub fn continue_queries(&mut self, now: UnixMillis) {
        let budget = &mut Budget::new(self.shard_ref().limits.search.step);
        while !budget.is_spent()
            && let Some(id) = self.queries.ready.pop_front()
        {
            let Some(mut running) = self.queries.running.remove(&id) else {
                continue;
            };
            let args = std::mem::take(&mut running.args);
            let began = self.shard_ref().meter.now();
            running.request.now = now;
            let ended = match &mut running.state {
                State::Scan(scan) => {
                    let reply = scan.advance(running.request.caller, budget);
                    if reply.is_none() {
                        self.queries.ready.push_back(id);
                    }
                    reply
                }
                State::Selection(_) => {
                    self.advance_selection(id, &mut running, &args.as_args(), budget)
                }
                _ => self
                    .advance_query(id, &mut running, &args.as_args(), Patience::Brief, budget)
                    .map(|query| {
                        let mut reply = Vec::new();
                        finish(query, self.shard_ref(), &mut reply);
                        reply
                    }),
            };
            running.args = args;
            running.took += self.shard_ref().meter.now().wrapping_sub(began);
            if let Some(reply) = ended {
                self.end_query(running, reply);
            } else {
                self.queries.running.insert(id, running);
            }
        }
        self.shard().meter.start();
    }

    /// The latest horizon up to which all shards have finished their commands.
    fn settled(&self) -> u64 {
        let holders = self.placement.shards();
        let others = || (self.shard_ref().indexes.host.passed_by_others)(holders, self.me());
        let horizon = match self.placement.is_holder(self.me()) {
            true if holders == 1 => self.participant.logged_horizon(),
            true => self.participant.logged_horizon().min(others()),
            false => others(),
        };
        horizon.0
    }

    /// Applies updates to the indexes until the budget is spent, or the others have to wait.
    pub fn update_indexes(&self, budget: &mut Budget) {
        let access = Access {
            settled: &|| self.settled(),
            patience: Patience::Brief,
        };
        self.shard_ref().indexes.registry.apply_some(access, budget);
    }

    /// Returns the query if it has ended.
    fn advance_query(
        &mut self,
        id: QueryId,
        running: &mut Running,
        args: &Args<'_>,
        patience: Patience,
        budget: &mut Budget,
    ) -> Option<Box<Query>> {
        let mut query = match std::mem::replace(&mut running.state, State::Away) {
            State::Query(query) => query,
            State::Pausing(pausing) => {
                let holder = self
                    .placement
                    .holder(self.placement.partitioning().of_key(args.at(1)));
                self.send_step(holder, id, running, args)
                    .attach(Payload::Pausing(pausing));
                budget.spend(budget.left());
                return None;
            }
            State::Away | State::Selection(_) | State::Scan(_) => {
                unreachable!("a ready query of an index has returned")
            }
        };
        let now = running.request.now;
        let holds_all = self.placement.shards() == 1
            && self.placement.is_holder(self.me())
            && self.participant.is_unlocked();
        loop {
            let access = Access {
                settled: &|| self.settled(),
                patience,
            };
            match query.advance(&scene(self.shard_ref(), access, now), budget) {
                // For example, its alias has got another index, or SWAPDB has replaced the contents.
                Next::Finish if query.is_outdated() && running.restarts < MAX_RESTARTS => {
                    running.restarts += 1;
                    self.send_step(self.placement.nearest(self.me()), id, running, args);
                    return None;
                }
                Next::Finish => return Some(query),
                Next::Ask { question, asks_all } => {
                    let words = [b"_FT.PART", &question[..]]
                        .into_iter()
                        .chain(args.iter())
                        .collect();
                    self.queries.questions.push(Question {
                        id,
                        words,
                        asks_all,
                    });
                }
                Next::Pause => {
                    self.queries.resting.push(id);
                    // It may have waited for a lock, and so would the next one.
                    budget.spend(budget.left());
                }
                Next::Task(mut task) if holds_all => {
                    *budget = Budget::new(budget.left());
                    self.shard().step(&mut task, now, Disk::Later, budget);
                    query.put_task(*task);
                    budget.spend(TASK_WORK);
                    if !budget.is_spent() {
                        continue;
                    }
                    self.queries.ready.push_back(id);
                }
                Next::Task(task) => {
                    self.requests.begin();
                    running.missing =
                        self.send_task(*task, OpKind::Step(running.command), ReplyTo::Query(id));
                    self.queries.under_way += running.missing;
                    // The tasks of many long queries would add up in a shard's tick.
                    if query.is_long() {
                        budget.spend(budget.left());
                    }
                }
                Next::Again => self.queries.ready.push_back(id),
            }
            running.state = State::Query(query);
            return None;
        }
    }

    /// Sends the parts of a task to the shards that hold their keys now. Returns the number of operations.
    fn send_task(&mut self, task: Task, kind: OpKind, reply_to: ReplyTo) -> usize {
        let mut sent = 0;
        let holder = |partition| self.placement.holder(partition).0;
        task.divide(
            self.placement.partitioning(),
            &holder,
            &mut |shard, task| {
                let block = &mut self.requests[ShardId(shard)];
                block.push(
                    kind,
                    crate::shard::indexes::INDEXED,
                    Default::default(),
                    reply_to,
                    std::iter::empty(),
                );
                block.attach(Payload::Task(task));
                sent += 1;
            },
        );
        sent
    }

    /// Takes the answer to an [`OpKind::Step`].
    pub(super) fn take_step(&mut self, id: QueryId, payload: Payload, took: u64) {
        self.queries.under_way -= 1;
        let Some(running) = self.queries.running.get_mut(&id) else {
            return;
        };
        running.missing -= 1;
        running.took += took;
        match (payload, &mut running.state) {
            (Payload::Query(parsed), state) => *state = State::Query(parsed),
            (Payload::Task(task), State::Query(query)) => query.put_task(*task),
            (Payload::SeriesTask(task), State::Selection(selection)) => selection.put_task(*task),
            (Payload::Pausing(pausing), state) if pausing.reply.is_empty() => {
                *state = match pausing.progress {
                    Progress::Array(scan) => State::Scan(scan),
                    _ => State::Pausing(pausing),
                }
            }
            (Payload::Pausing(ended), _) => return self.answer_query(id, ended.reply),
            (Payload::Unavailable(why), _) => return self.fail_query(id, &why.error()),
            (Payload::Refused(error), _) => return self.fail_query(id, &error),
            _ => unreachable!("a step has no other answers"),
        }
        if running.missing == 0 {
            self.queries.ready.push_back(id);
        }
    }

    /// Takes the joined replies to one of [`Queries::questions`]. It is asked again while slots move
    /// or a node catches up on the definitions, unless the index has changed here.
    pub fn take_replies_of_nodes(&mut self, id: QueryId, reply: &[u8]) {
        if let Some(Running {
            state: State::Selection(selection),
            ..
        }) = self.queries.running.get_mut(&id)
        {
            selection.take_replies_of_nodes(reply, &self.participant.shard);
            return self.queries.ready.push_back(id);
        }
        let shard = &self.participant.shard;
        let catalog = shard.catalog();
        let indexes = &self.participant.shard.indexes;
        let Some(Running {
            state: State::Query(query),
            ..
        }) = self.queries.running.get_mut(&id)
        else {
            return;
        };
        let result = match reply.strip_prefix(b"-") {
            Some(line) => Err(search::Error(
                String::from_utf8_lossy(line.trim_ascii_end()).into_owned(),
            )),
            None => query.take_answers(
                &Vec::from_iter(array_elements(reply).into_iter().filter_map(bulk)),
                indexes.slots.as_ref().map_or(0, |it| it.in_cluster),
            ),
        };
        match result {
            Ok(()) => self.queries.ready.push_back(id),
            Err(error)
                if ["TRYAGAIN", "UNCERTAIN"]
                    .iter()
                    .any(|it| error.0.starts_with(it))
                    && query.fits(&catalog)
                    && !query.is_late((indexes.host.clock)()) =>
            {
                self.queries.resting.push(id)
            }
            Err(error) => self.fail_query(id, &error.into()),
        }
    }

    /// Ends the queries whose time has passed while they wait for other nodes.
    pub fn time_out_questions(&mut self) {
        let now = (self.shard_ref().indexes.host.clock)();
        let late = self
            .queries
            .running
            .iter()
            .filter(|(_, running)| match &running.state {
                State::Query(query) => query.is_asking() && query.is_late(now),
                State::Selection(selection) => selection.is_late(now),
                State::Away | State::Pausing(_) | State::Scan(_) => false,
            });
        for id in Vec::from_iter(late.map(|(id, _)| *id)) {
            self.fail_query(
                id,
                &CommandError::new(
                    "Timeout limit was reached: a primary has not answered, or slots are moving",
                ),
            );
        }
    }

    fn fail_query(&mut self, id: QueryId, error: &CommandError) {
        let mut reply = Vec::new();
        answer_error(error, &mut reply);
        self.answer_query(id, reply);
    }

    fn answer_query(&mut self, id: QueryId, reply: Vec<u8>) {
        if let Some(running) = self.queries.running.remove(&id) {
            self.end_query(running, reply);
        }
    }

    fn end_query(
        &mut self,
        Running {
            request,
            command,
            args,
            took,
            ..
        }: Running,
        reply: Vec<u8>,
    ) {
        self.shard().meter.record(command, took);
        let measured = Measured {
            took,
            ended: self.shard_ref().meter.now(),
            replied: reply.len(),
        };
        self.note_time(request.client, command, measured, &args.as_args());
        self.finished.push((request.client, Outcome::Reply(reply)));
    }

    /// Continues a query under the locks of a transaction. Returns false if it has sent further steps.
    pub(super) fn settle_query(&mut self, transaction: &mut Transaction, index: usize) -> bool {
        let reply_to = ReplyTo::Transaction {
            id: transaction.id,
            unit: transaction.number(index),
            part: LOOKED_UP,
        };
        if matches!(transaction.units[index].payloads[0], Payload::Selection(_)) {
            return self.settle_selection(transaction, index, reply_to);
        }
        let unit = &mut transaction.units[index];
        let command = unit.command.expect("a query has a command");
        if let Payload::Query(query) = &mut unit.payloads[0]
            && let Some(task) = next_task(query, self.shard_ref())
        {
            transaction.remaining += self.send_task(*task, OpKind::LookUp(command), reply_to);
            return false;
        }
        match unit.payloads[0].take() {
            Payload::Query(query) => finish(query, self.shard_ref(), &mut unit.reply),
            Payload::Refused(error) => _ = answer_error(&error, &mut unit.reply),
            _ => unreachable!("parsing has no other results"),
        }
        self.shard().meter.record(command, unit.took);
        true
    }
}
