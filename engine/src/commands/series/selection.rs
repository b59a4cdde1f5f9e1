//! A query over time series, as a state machine on its client's core.
//!
//! ```text
//!   shards search their indexes, and clone ──> this core reads the clones ──┬──> permissions, groups ──> the reply, in parts
//!                     ^───────────── until all partitions are done ─────────┘
//! ```
//!
//! In a cluster every primary runs the first half, and the asking node the second.
//!
//! Invariant: each series is read as it was at one moment between the start of the query and its end.

use std::sync::Arc;
use std::time::Duration;

use search::Budget;

use super::Done;
use super::nodes::{self, Asking, Coverage};
use super::output::{Output, Row, Shape};
use super::task::{Match, Task, Unsearched};
use crate::command::args::{Args, OwnedArgs};
use crate::command::error::CommandError;
use crate::command::query::LOCKED_STEP;
use crate::command::spec::Selected;
use crate::key::placement::{Placement, ShardId};
use crate::ordered::OrderedMap;
use crate::resp::reply::ReplyWriter;
use crate::series::options::{Request, Wanted};
use crate::series::range::{MAX_EMPTY_VALUES, Range, Reader};
use crate::shard::context::{Caller, ShardContext};
use crate::shard::{DbIndex, Shard};
use crate::value::series::Series;

/// Most series that one round reads from the tier. Their chunks stay in memory until this core has read them.
const COLD_BATCH: usize = 16;
/// The same without a tier.
const HOT_BATCH: usize = 256;
/// About the nanoseconds that a series takes without its samples.
pub(super) const ROW_WORK: usize = 500;

/// What the caller has to do for a selection.
pub(crate) enum Next {
    /// Advance it again, after other work.
    Again,
    /// The same after a short pause.
    Pause,
    /// Run these, and put them back.
    Tasks(Vec<Task>),
    /// Send this command to the primaries, with `asks_all` also to those without slots.
    Ask {
        words: OwnedArgs,
        asks_all: bool,
    },
    Reply(Vec<u8>),
}

#[derive(Debug)]
struct Reading {
    series: Series,
    reader: Reader,
}

#[derive(Debug, Default)]
struct Collecting {
    unsearched: Vec<Unsearched>,
    /// Matches that need a shard again.
    awaiting: Vec<Match>,
    /// Those that don't.
    complete: Vec<Match>,
    reading: Option<Box<Reading>>,
    /// Number of values for empty buckets so far.
    empty_values: usize,
    /// In a cluster, the slots of this node at the start.
    slots: Option<Arc<search::Slots>>,
}

#[derive(Debug)]
enum Stage {
    Collecting(Collecting),
    Asking(Asking),
    Replying,
    Failed(CommandError),
}

/// A running query.
#[derive(Debug)]
pub struct Selection {
    request: Arc<Request>,
    stage: Stage,
    output: Output,
    /// Number of times that it has given tasks to the shards.
    rounds: usize,
}

impl Selection {
    pub(crate) fn new(
        selected: Selected,
        shard: &Shard,
        db: DbIndex,
        caller: Caller,
    ) -> Box<Selection> {
        let slots = shard.indexes.slots.clone();
        let stage = if !selected.is_for_node
            && slots.as_ref().is_some_and(|slots| !slots.are_all_stable())
        {
            Stage::Asking(Asking::new(shard))
        } else {
            let partitions = shard.owned_slots().placement().partitioning().all();
            Stage::Collecting(Collecting {
                unsearched: partitions
                    .map(|partition| Unsearched { partition, from: 0 })
                    .collect(),
                slots,
                ..Collecting::default()
            })
        };
        let shape = if selected.is_for_node {
            Shape::ForNode
        } else {
            Shape::Entries
        };
        Box::new(Selection {
            request: Arc::new(selected.request),
            stage,
            output: Output::new(shape, db, caller),
            rounds: 0,
        })
    }

    /// As [`Selection::new`], for a query that can't ask other nodes.
    pub(crate) fn in_transaction(
        selected: Selected,
        shard: &Shard,
        db: DbIndex,
        caller: Caller,
    ) -> Done<Box<Selection>> {
        let selection = Selection::new(selected, shard, db, caller);
        match selection.stage {
            Stage::Asking(_) => Err(CommandError::new(
                "CROSSSLOT A query of several nodes can't be a part of a transaction or a script",
            )),
            _ => Ok(selection),
        }
    }

    /// TS.RANGE or TS.REVRANGE.
    pub(crate) fn of_key(key: &[u8], range: Range, db: DbIndex, caller: Caller) -> Box<Selection> {
        Box::new(Selection {
            request: Arc::new(Request::new(Default::default(), Wanted::Range(range))),
            stage: Stage::Collecting(Collecting {
                awaiting: vec![Match::Named(key.into())],
                ..Collecting::default()
            }),
            output: Output::new(Shape::Samples, db, caller),
            rounds: 0,
        })
    }

    /// True if its tasks are worth waking the shards.
    pub(crate) fn is_long(&self) -> bool {
        self.rounds > 1
    }

    /// True if it has waited too long for other nodes.
    pub(crate) fn is_late(&self, now: Duration) -> bool {
        matches!(&self.stage, Stage::Asking(asking) if asking.deadline < now)
    }

    /// Takes a task back that has run.
    pub(crate) fn put_task(&mut self, task: Task) {
        if let Err(error) = task.outcome {
            self.stage = Stage::Failed(error);
        }
        if let Stage::Collecting(collecting) = &mut self.stage {
            collecting.unsearched.extend(task.unsearched);
            for found in task.matches {
                match found.awaited() {
                    Some(_) => collecting.awaiting.push(found),
                    None => collecting.complete.push(found),
                }
            }
        }
    }

    /// Takes the joined replies to [`Next::Ask`].
    pub(crate) fn take_replies_of_nodes(&mut self, reply: &[u8], shard: &Shard) {
        if let Stage::Asking(asking) = &mut self.stage
            && let Err(error) = asking.take_replies(reply, shard)
        {
            self.stage = Stage::Failed(error);
        }
    }

    /// Works until the budget is spent, or it needs its caller. `shard` is that of its own core.
    pub(crate) fn advance(
        &mut self,
        shard: &mut Shard,
        args: &Args<'_>,
        budget: &mut Budget,
    ) -> Next {
        while !budget.is_spent() {
            match self.step(shard, args, budget) {
                Ok(None) => {}
                Ok(Some(next)) => return next,
                Err(error) => {
                    let mut reply = Vec::new();
                    ReplyWriter::new(&mut reply, Default::default()).error(error.line());
                    return Next::Reply(reply);
                }
            }
        }
        Next::Again
    }

    fn step(
        &mut self,
        shard: &mut Shard,
        args: &Args<'_>,
        budget: &mut Budget,
    ) -> Done<Option<Next>> {
        let Selection {
            request,
            stage,
            output,
            rounds,
        } = self;
        match stage {
            Stage::Failed(error) => return Err(error.clone()),
            Stage::Replying => {
                return Ok(output.step(request, shard, args, budget)?.map(Next::Reply));
            }
            Stage::Asking(asking) if asking.is_done() => *stage = Stage::Replying,
            Stage::Asking(asking) => return asking.step(request, args, output, budget),
            Stage::Collecting(collecting)
                if collecting.reading.is_some() || !collecting.complete.is_empty() =>
            {
                collecting.read_some(request, output, budget)?
            }
            Stage::Collecting(collecting)
                if collecting.awaiting.is_empty() && collecting.unsearched.is_empty() =>
            {
                let coverage =
                    Coverage::between(collecting.slots.as_deref(), shard.indexes.slots.as_deref());
                match output.shape {
                    Shape::ForNode => output.coverage = coverage,
                    Shape::Entries if coverage.has_moving_keys => return Err(nodes::SLOTS_MOVED),
                    Shape::Entries | Shape::Samples => {}
                }
                *stage = Stage::Replying;
            }
            Stage::Collecting(collecting) => {
                *rounds += 1;
                let batch = if shard.tier.is_some() {
                    COLD_BATCH
                } else {
                    HOT_BATCH
                };
                return Ok(Some(Next::Tasks(collecting.tasks(
                    request,
                    shard.owned_slots().placement(),
                    batch,
                ))));
            }
        }
        Ok(None)
    }
}

impl Collecting {
    fn read_some(&mut self, request: &Request, output: &mut Output, budget: &mut Budget) -> Done {
        if let (Some(reading), Wanted::Range(range)) = (&mut self.reading, &request.wanted) {
            if let Some(work) = reading.reader.step(range, &reading.series)? {
                budget.spend(work);
            } else {
                self.empty_values = MAX_EMPTY_VALUES - reading.reader.empty_room;
                output.add(Row {
                    settings: reading.series.settings().clone(),
                    table: std::mem::take(&mut reading.reader.table),
                });
                self.reading = None;
            }
            return Ok(());
        }
        budget.spend(ROW_WORK);
        match (self.complete.pop(), &request.wanted) {
            (Some(Match::Cloned(series)), Wanted::Range(range)) => {
                self.reading = Some(Box::new(Reading {
                    reader: Reader::new(range, &series, MAX_EMPTY_VALUES - self.empty_values),
                    series,
                }));
            }
            (Some(Match::Cloned(series)), _) => {
                output.add(Row::of_newest(series.settings().clone(), series.newest()))
            }
            (Some(Match::Listed { settings, newest }), _) => {
                output.add(Row::of_newest(settings, newest))
            }
            _ => unreachable!("other matches are not complete"),
        }
        Ok(())
    }

    /// Matches are read before further ones are searched, so that few wait at a time.
    fn tasks(&mut self, request: &Arc<Request>, placement: &Placement, batch: usize) -> Vec<Task> {
        let mut tasks = OrderedMap::<ShardId, Task>::new();
        let new = |shard| Task {
            shard,
            request: request.clone(),
            unsearched: Vec::new(),
            matches: Vec::new(),
            outcome: Ok(()),
        };
        if self.awaiting.is_empty() {
            for unsearched in self.unsearched.drain(..) {
                let shard = placement.holder(unsearched.partition);
                tasks
                    .entry(shard)
                    .or_insert_with(|| new(shard))
                    .unsearched
                    .push(unsearched);
            }
        }
        for found in self
            .awaiting
            .split_off(self.awaiting.len().saturating_sub(batch))
        {
            let shard = placement.of_key(found.awaited().expect("it awaits a key"));
            tasks
                .entry(shard)
                .or_insert_with(|| new(shard))
                .matches
                .push(found);
        }
        tasks.into_values().collect()
    }
}

/// Runs a whole query on a shard that holds all partitions, for a transaction or a script.
pub(crate) fn run_at_once(
    selected: Selected,
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Done {
    let db = context.db();
    let caller = context.caller();
    let mut selection = Selection::in_transaction(selected, context.shard(), db, caller)?;
    loop {
        match selection.advance(context.shard(), args, &mut Budget::new(LOCKED_STEP)) {
            Next::Again => {}
            Next::Pause | Next::Ask { .. } => unreachable!("a transaction asks no other nodes"),
            Next::Tasks(tasks) => {
                for mut task in tasks {
                    task.run(context, LOCKED_STEP);
                    selection.put_task(task);
                }
            }
            Next::Reply(whole) => {
                reply.raw(&whole);
                return Ok(());
            }
        }
    }
}
