//! Gives the queries over time series their steps, and takes their tasks to the shards. They take turns with the [other queries](super::queries).

use search::Budget;

use super::block::{OpKind, ReplyTo};
use super::core::{Core, Request, Submitted, answer_error};
use super::queries::{QueryId, Question, Running, State};
use super::stamp::ShardId;
use super::transaction::Transaction;
use crate::command::args::{Args, OwnedArgs};
use crate::command::error::CommandError;
use crate::command::payload::Payload;
use crate::command::query::LOCKED_STEP;
use crate::command::spec::Selected;
use crate::command::table::{CommandId, table};
use crate::commands::series::read::long_range;
use crate::commands::series::related::{Wide, WideCall};
use crate::commands::series::selection::{Next, Selection};
use crate::commands::series::task::Task;
use crate::shard::context::ShardContext;

impl Core {
    pub(super) fn submit_selection(
        &mut self,
        request: Request,
        command: CommandId,
        parsed: Result<Selected, CommandError>,
        args: &Args<'_>,
        out: &mut Vec<u8>,
    ) -> Submitted {
        match parsed {
            Ok(selected) => self.begin_selection(
                request,
                command,
                Selection::new(selected, self.shard_ref(), request.db, request.caller),
                args,
                out,
            ),
            Err(error) => answer_error(&error, out),
        }
    }

    /// Runs TS.RANGE at once if it is known to be short. Otherwise this core reads a clone of the series.
    pub(super) fn submit_range(
        &mut self,
        shard: ShardId,
        request: Request,
        command: CommandId,
        args: &Args<'_>,
        out: &mut Vec<u8>,
    ) -> Submitted {
        let row = table().row(command);
        let own = self
            .runs_at_once(shard, request, row, args)
            .then(|| self.shard_ref());
        match long_range(row, args, own, request.db) {
            Ok(None) => self.run_now(request, row, args, out),
            Ok(Some(range)) => self.begin_selection(
                request,
                command,
                Selection::of_key(args.at(1), range, request.db, request.caller),
                args,
                out,
            ),
            Err(error) => answer_error(&error, out),
        }
    }

    fn begin_selection(
        &mut self,
        request: Request,
        command: CommandId,
        selection: Box<Selection>,
        args: &Args<'_>,
        out: &mut Vec<u8>,
    ) -> Submitted {
        let began = self.shard_ref().meter.now();
        let id = self.queries.next_id();
        let mut running = Running::new(request, command);
        running.state = State::Selection(selection);
        let step = self.shard_ref().limits.search.step;
        let budget = &mut Budget::new(step);
        let ended = self.advance_selection(id, &mut running, args, budget);
        self.shard().heavy_work += step.saturating_sub(budget.left());
        if let Some(reply) = ended {
            out.extend(reply);
            return Submitted::Done;
        }
        running.args = OwnedArgs::copy(args);
        running.took = self.shard_ref().meter.now().wrapping_sub(began);
        self.shard().meter.start();
        self.queries.running.insert(id, running);
        Submitted::PendingAlone
    }

    /// Returns the reply if the query has ended.
    pub(super) fn advance_selection(
        &mut self,
        id: QueryId,
        running: &mut Running,
        args: &Args<'_>,
        budget: &mut Budget,
    ) -> Option<Vec<u8>> {
        let State::Selection(selection) = &mut running.state else {
            unreachable!("the caller has checked")
        };
        let Request {
            db,
            caller,
            now,
            must_travel,
            ..
        } = running.request;
        let holds_all = self.placement.shards() == 1
            && self.placement.is_holder(self.me())
            && self.participant.is_unlocked()
            && !must_travel;
        loop {
            match selection.advance(self.shard(), args, budget) {
                Next::Reply(reply) => return Some(reply),
                Next::Again => self.queries.ready.push_back(id),
                Next::Pause => self.queries.resting.push(id),
                Next::Ask { words, asks_all } => self.queries.questions.push(Question {
                    id,
                    words,
                    asks_all,
                }),
                // A task with keys may have to wait for the disk, or to log an expiry.
                Next::Tasks(tasks)
                    if holds_all && tasks.iter().all(|task| task.keys().is_empty()) =>
                {
                    for mut task in tasks {
                        budget.spend(task.run(
                            &mut ShardContext::new(self.shard(), db, now, caller),
                            budget.left(),
                        ));
                        selection.put_task(task);
                    }
                    continue;
                }
                Next::Tasks(tasks) => {
                    self.requests.begin();
                    running.missing = tasks.len();
                    self.queries.under_way += tasks.len();
                    for task in tasks {
                        self.send_series_task(task, running.request, running.command, id, args);
                    }
                }
            }
            return None;
        }
    }

    /// A task with keys travels as a read of these, so that it waits for their locks and their cold data.
    fn send_series_task(
        &mut self,
        task: Task,
        request: Request,
        command: CommandId,
        id: QueryId,
        args: &Args<'_>,
    ) {
        let block = &mut self.requests[task.shard];
        let Request { db, caller, .. } = request;
        let keys = task.keys();
        if keys.is_empty() {
            block.push(
                OpKind::Step(command),
                db,
                caller,
                ReplyTo::Query(id),
                std::iter::empty(),
            );
        } else {
            let words = WideCall::words(command, keys, args);
            block.push_args(
                OpKind::Step(table().wide(Wide::Read)),
                db,
                caller,
                ReplyTo::Query(id),
                &words.as_args(),
            );
        }
        block.attach(Payload::SeriesTask(Box::new(task)));
    }

    /// Continues a query under the locks of a transaction. Returns false if it has sent further tasks.
    pub(super) fn settle_selection(
        &mut self,
        transaction: &mut Transaction,
        index: usize,
        reply_to: ReplyTo,
    ) -> bool {
        let unit = &mut transaction.units[index];
        let (Some(command), Payload::Selection(selection)) = (unit.command, &mut unit.payloads[0])
        else {
            unreachable!("the caller has checked")
        };
        loop {
            match selection.advance(
                self.shard(),
                &unit.args.as_args(),
                &mut Budget::new(LOCKED_STEP),
            ) {
                Next::Again => {}
                Next::Pause | Next::Ask { .. } => unreachable!("a transaction asks no other nodes"),
                Next::Reply(reply) => {
                    unit.reply = reply;
                    self.shard().meter.record(command, unit.took);
                    return true;
                }
                Next::Tasks(tasks) => {
                    transaction.remaining += tasks.len();
                    for task in tasks {
                        let block = &mut self.requests[task.shard];
                        block.push(
                            OpKind::LookUp(command),
                            unit.db,
                            transaction.caller,
                            reply_to,
                            std::iter::empty(),
                        );
                        block.attach(Payload::SeriesTask(Box::new(task)));
                    }
                    return false;
                }
            }
        }
    }
}
