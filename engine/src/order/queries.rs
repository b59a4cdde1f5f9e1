//! Queries of search indexes.
//!
//! ```text
//!   a shard parses it ──> its core sends tasks ──> each shard takes a step ──> merged ──> reply
//!                                  ^────────────── one step of one query in each tick ──┘
//! ```
//!
//! The steps of one hop have one position in the order, so a query that needs no more is atomic.
//! Between two hops it holds no lock and has nothing under way: writes, the log and reassignments
//! go on. In a transaction or script the same steps run under its locks.

use crate::ordered::OrderedMap;
use std::collections::VecDeque;

use search::{Budget, Next, Query};

use super::block::{Block, OpKind, ReplyTo};
use super::borrowing::LoanRole;
use super::core::{Core, Request, Submitted, answer_error};
use super::hops::LOOKED_UP;
use super::participant::Participant;
use super::slow::Measured;
use super::transaction::{Outcome, Transaction};
use crate::command::error::CommandError;
use crate::command::id::CommandId;
use crate::command::payload::Payload;
use crate::command::query::{LOCKED_STEP, finish, next_tasks};
use crate::command::spec::Run;
use crate::command::table::table;
use crate::key::partition::Partition;
use crate::resp::args::{Args, OwnedArgs};
use crate::resp::elements::{array_elements, bulk};
use crate::shard::context::ShardContext;
use crate::shard::indexes::Disk;
use crate::time::UnixMillis;

/// The steps in a loan run one after the other, so each gets only this part of the usual budget.
const LOAN_SHARE: usize = 4;

/// The identity of a query on its core.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct QueryId(pub u64);

struct Running {
    request: Request,
    command: CommandId,
    args: OwnedArgs,
    /// None until a shard has parsed it.
    query: Option<Box<Query>>,
    /// Number of its operations that are under way.
    missing: usize,
    /// Time of all its work, in the meter's unit.
    took: u64,
}

/// The queries that a core coordinates outside transactions.
#[derive(Default)]
pub struct Queries {
    running: OrderedMap<QueryId, Running>,
    last: QueryId,
    under_way: usize,
    /// Those that can advance, in turns.
    ready: VecDeque<QueryId>,
    /// Those that wait for a disk, or for slots to settle.
    resting: Vec<QueryId>,
    /// Commands for all primaries of the cluster, see [`Core::take_replies_of_nodes`].
    pub questions: Vec<(QueryId, OwnedArgs)>,
}

impl Queries {
    /// True if a query is ready or rests.
    #[inline]
    pub fn need_core(&self) -> bool {
        self.are_ready() || self.are_resting()
    }

    /// True if the next steps may run in a loan. Those of a long query, or of many, are worth a wake-up, as they
    /// then run in parallel.
    pub(super) fn are_brief(&self) -> bool {
        let mut queries = self.running.values().filter_map(|it| it.query.as_ref());
        self.running.len() == 1 && !queries.any(|it| it.is_long())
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
    matches!(table().row(command).run, Run::Query(_))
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
            _ => parse(
                command,
                &mut ShardContext::new(shard, op.db, now, op.caller),
                &block.args(op),
            )
            .map_or_else(Payload::Refused, Payload::Query),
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
        let (parser, began) = (
            self.placement.nearest(self.me()),
            self.shard_ref().meter.now(),
        );
        self.queries.last.0 += 1;
        let (id, mut running) = (
            self.queries.last,
            Running {
                request,
                command,
                args: OwnedArgs::new(),
                query: None,
                missing: 0,
                took: 0,
            },
        );
        if self.must_send(parser, request, table().row(command), args) {
            self.requests.begin();
            self.requests[parser].push_args(
                OpKind::Step(command),
                request.db,
                request.caller,
                ReplyTo::Query(id),
                args,
            );
            (running.missing, self.queries.under_way) = (1, self.queries.under_way + 1);
        } else {
            match parse(
                command,
                &mut ShardContext::new(self.shard(), request.db, request.now, request.caller),
                args,
            ) {
                Ok(query) => running.query = Some(query),
                Err(error) => return answer_error(&error, out),
            }
            let step = self.shard_ref().limits.search.step;
            let budget = &mut Budget::new(step);
            let has_ended = self.advance_query(id, &mut running, args, budget, out);
            self.shard().heavy_work += step.saturating_sub(budget.left());
            if has_ended {
                return Submitted::Done;
            }
        }
        (running.args, running.took) = (
            OwnedArgs::copy(args),
            self.shard_ref().meter.now().wrapping_sub(began),
        );
        self.shard().meter.start();
        self.queries.running.insert(id, running);
        Submitted::PendingAlone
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
            let (args, began, mut reply) = (
                std::mem::take(&mut running.args),
                self.shard_ref().meter.now(),
                Vec::new(),
            );
            running.request.now = now;
            let has_ended =
                self.advance_query(id, &mut running, &args.as_args(), budget, &mut reply);
            (running.args, running.took) = (
                args,
                running.took + self.shard_ref().meter.now().wrapping_sub(began),
            );
            match has_ended {
                true => self.end_query(running, reply),
                false => _ = self.queries.running.insert(id, running),
            }
        }
        self.shard().meter.start();
    }

    /// Returns true if the query has ended, and `out` has its reply.
    fn advance_query(
        &mut self,
        id: QueryId,
        running: &mut Running,
        args: &Args<'_>,
        budget: &mut Budget,
        out: &mut Vec<u8>,
    ) -> bool {
        let mut query = running.query.take().expect("a ready query is parsed");
        let is_direct = self.placement.shards() == 1
            && self.placement.nearest(self.me()) == self.me()
            && self.participant.is_unlocked();
        let time = (self.shard_ref().indexes.host.clock)();
        loop {
            match query.advance(time, budget) {
                Next::Finish => {
                    finish(query, self.shard_ref(), out);
                    return true;
                }
                Next::Ask(question) => self.queries.questions.push((
                    id,
                    [b"_FT.PART", &question[..]]
                        .into_iter()
                        .chain(args.iter())
                        .collect(),
                )),
                Next::Pause => self.queries.resting.push(id),
                Next::Steps if is_direct && !budget.is_spent() => {
                    for mut task in query.take_tasks() {
                        self.shard()
                            .step(&mut task, running.request.now, Disk::Later, budget);
                        query.put_task(task);
                    }
                    continue;
                }
                Next::Steps if !is_direct => {
                    self.requests.begin();
                    running.missing = self.send_tasks(
                        query.take_tasks(),
                        OpKind::Step(running.command),
                        ReplyTo::Query(id),
                    );
                    self.queries.under_way += running.missing;
                    // The steps of many long queries would add up in a shard's tick.
                    if query.is_long() {
                        budget.spend(budget.left());
                    }
                }
                Next::Steps | Next::Again => self.queries.ready.push_back(id),
            }
            running.query = Some(query);
            return false;
        }
    }

    /// Sends tasks to the shards that hold their partitions now. Returns the number of operations.
    #[expect(clippy::vec_box, reason = "each task travels to its shard in its box")]
    fn send_tasks(
        &mut self,
        tasks: Vec<Box<search::Task>>,
        kind: OpKind,
        reply_to: ReplyTo,
    ) -> usize {
        let mut sent = 0;
        for task in tasks {
            task.divide(
                |store| self.placement.holder(Partition(store)),
                |shard, task| {
                    let block = &mut self.requests[shard];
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
        }
        sent
    }

    /// Takes the answer to an [`OpKind::Step`].
    pub(super) fn take_step(&mut self, id: QueryId, payload: Payload, took: u64) {
        self.queries.under_way -= 1;
        let Some(running) = self.queries.running.get_mut(&id) else {
            return;
        };
        (running.missing, running.took) = (running.missing - 1, running.took + took);
        match (payload, &mut running.query) {
            (Payload::Query(parsed), query) => *query = Some(parsed),
            (Payload::Task(task), Some(query)) => query.put_task(task),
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
        let shard = &self.participant.shard;
        // A core without partitions has no definitions.
        let catalog = shard.first_partition().map(|_| shard.catalog());
        let indexes = &self.participant.shard.indexes;
        let Some(query) = self
            .queries
            .running
            .get_mut(&id)
            .and_then(|it| it.query.as_mut())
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
                    && catalog.as_ref().is_none_or(|catalog| query.fits(catalog))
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
        let late = self.queries.running.iter().filter(|it| {
            it.1.query
                .as_ref()
                .is_some_and(|it| it.is_asking() && it.is_late(now))
        });
        for id in Vec::from_iter(late.map(|it| *it.0)) {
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
        let unit = &mut transaction.units[index];
        let command = unit.command.expect("a query has a command");
        if let Payload::Query(query) = &mut unit.payloads[0]
            && let tasks = next_tasks(query, self.shard_ref())
            && !tasks.is_empty()
        {
            transaction.remaining += self.send_tasks(tasks, OpKind::LookUp(command), reply_to);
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
