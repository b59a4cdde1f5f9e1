//! A query over time series, as a state machine on its client's core.
//!
//! ```text
//!   shards search their indexes, and clone ──> this core reads the clones ──┬──> permissions, groups ──> the reply, in parts
//!                     ^───────────── until all partitions are done ─────────┘
//! ```
//!
//! In a cluster every primary runs the first half, and the asking node the second.
//!
//! Invariant: all series of a node are read as they were at [one position](super::read_view).

use std::any::Any;
use std::sync::Arc;
use std::task::Poll;

use super::nodes::{self, Asking, Coverage};
use super::output::{Output, Row, Shape};
use super::read_view::ReadView;
use super::shard_search::{Match, ShardSearch, Unsearched};
use engine::command::error::{CommandError, CommandResult};
use engine::command::task::{Budget, Next, Occasion, Step, Subtask, Task};
use engine::key::node_slots::NodeSlots;
use engine::key::placement::{Placement, ShardId};
use engine::ordered::OrderedMap;
use engine::series::cursor::NOT_READ;
use engine::series::options::{Request, Wanted};
use engine::series::range::{MAX_EMPTY_VALUES, Range, Reader};
use engine::shard::context::{Caller, ShardContext};
use engine::shard::{DbIndex, Shard};
use engine::value::piece::Piece;
use engine::value::series::Series;

/// Most series that one round reads from the tier. Their first chunks stay in memory until this core has read them.
const COLD_BATCH: usize = 16;
/// The same without a tier.
const HOT_BATCH: usize = 256;
/// About the nanoseconds that a series takes without its samples.
pub(super) const ROW_WORK: usize = 500;

/// A query begins at most this many times.
const MAX_ATTEMPTS: usize = 4;

const REPLACED: CommandError =
    CommandError::new("TRYAGAIN Too many series were deleted or replaced during the query");

/// A parsed query.
pub(super) struct Selected {
    pub request: Request,
    /// True if another node of the cluster asks, which then makes the reply.
    pub is_for_node: bool,
}

#[derive(Debug)]
struct Reading {
    series: Series,
    reader: Reader,
    /// The cold piece without which the reader can't go on.
    awaited: Option<Arc<Piece>>,
}

impl Reading {
    /// Reads the piece that the reader has missed, and the next ones if that can happen in the background.
    #[cold]
    fn fetch(&mut self, range: &Range, shard: &mut Shard, occasion: Occasion) -> CommandResult {
        let pieces = self.series.pieces_ahead(range, &mut self.reader);
        match pieces.first() {
            Some(first) if occasion == Occasion::Locked => {
                shard.load_piece_blocking(&self.series.settings().key, first)?
            }
            first => {
                self.awaited = first.cloned();
                shard.fetch_piece_copies(&pieces);
            }
        }
        Ok(())
    }
}

#[derive(Debug, Default)]
struct Collecting {
    /// None before the first subtasks.
    view: Option<Arc<ReadView>>,
    /// See [`ShardSearch::waits_for_disk`].
    waits_for_disk: bool,
    unsearched: Vec<Unsearched>,
    /// Matches that need a shard again.
    awaiting: Vec<Match>,
    /// Those that don't.
    complete: Vec<Match>,
    reading: Option<Box<Reading>>,
    /// Number of values for empty buckets so far.
    empty_values: usize,
    /// In a cluster, the slots of this node at the start.
    slots: Option<Arc<NodeSlots>>,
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
pub(super) struct Selection {
    request: Arc<Request>,
    stage: Stage,
    output: Output,
    /// Number of times that it has given tasks to the shards.
    rounds: usize,
    /// Number of times that it has begun.
    attempts: usize,
}

impl Selection {
    pub(super) fn new(selected: Selected, context: &mut ShardContext<'_>) -> Box<Selection> {
        let shard = context.shard();
        let slots = &shard.host.slots;
        let stage = if !selected.is_for_node
            && slots.as_ref().is_some_and(|slots| !slots.are_all_stable())
        {
            Stage::Asking(Asking::new(shard))
        } else {
            Stage::Collecting(Collecting::of_all_partitions(shard))
        };
        let shape = if selected.is_for_node {
            Shape::ForNode
        } else {
            Shape::Entries
        };
        Box::new(Selection {
            request: Arc::new(selected.request),
            stage,
            output: Output::new(shape, context.db(), context.caller()),
            rounds: 0,
            attempts: 1,
        })
    }

    /// TS.RANGE or TS.REVRANGE.
    pub(super) fn of_key(key: &[u8], range: Range, db: DbIndex, caller: Caller) -> Box<Selection> {
        Box::new(Selection {
            request: Arc::new(Request::new(Default::default(), Wanted::Range(range))),
            stage: Stage::Collecting(Collecting {
                awaiting: vec![Match::Named(key.into())],
                ..Collecting::default()
            }),
            output: Output::new(Shape::Samples, db, caller),
            rounds: 0,
            attempts: 1,
        })
    }

    /// Takes the matches that were examined early, or begins again if the view is lost.
    fn follow_view(&mut self, context: &mut ShardContext<'_>) -> CommandResult {
        let Stage::Collecting(collecting) = &mut self.stage else {
            return Ok(());
        };
        let Some(view) = collecting.view.clone() else {
            return Ok(());
        };
        let state = &mut *view.state();
        if !state.is_lost {
            collecting.add(std::mem::take(&mut state.matches));
        } else if self.attempts < MAX_ATTEMPTS {
            self.attempts += 1;
            *collecting = Collecting::of_all_partitions(context.shard());
            self.output = Output::new(self.output.shape, context.db(), context.caller());
        } else {
            return Err(REPLACED);
        }
        Ok(())
    }

    /// Does a small piece of work. Returns None if more can follow at once.
    fn work(&mut self, step: &mut Step<'_>, budget: &mut Budget) -> CommandResult<Option<Next>> {
        let db = step.context.db();
        let due_by = step.context.due_by();
        let shard = step.context.shard();
        let args = &step.args;
        let Selection {
            request,
            stage,
            output,
            rounds,
            ..
        } = self;
        match stage {
            Stage::Failed(error) => return Err(error.clone()),
            Stage::Replying => {
                let reply = output.step(request, shard, args, budget)?;
                return Ok(reply.map(|reply| step.reply(reply)));
            }
            Stage::Asking(asking) if asking.is_done() => *stage = Stage::Replying,
            Stage::Asking(asking) => return asking.step(request, args, output, budget),
            Stage::Collecting(collecting)
                if collecting.reading.is_some() || !collecting.complete.is_empty() =>
            {
                if collecting.poll_disk(shard)?.is_pending() {
                    return Ok(Some(Next::Pause));
                }
                collecting.read_some(request, output, shard, step.occasion, budget)?
            }
            Stage::Collecting(collecting)
                if collecting.awaiting.is_empty() && collecting.unsearched.is_empty() =>
            {
                let coverage =
                    Coverage::between(collecting.slots.as_deref(), shard.host.slots.as_deref());
                match output.shape {
                    Shape::ForNode => output.coverage = coverage,
                    Shape::Entries if coverage.has_moving_keys => return Err(nodes::SLOTS_MOVED),
                    Shape::Entries | Shape::Samples => {}
                }
                *stage = Stage::Replying;
            }
            Stage::Collecting(collecting) => {
                if std::mem::take(&mut collecting.waits_for_disk) {
                    return Ok(Some(Next::Pause));
                }
                let view = collecting
                    .view
                    .get_or_insert_with(|| ReadView::new(request.clone(), db, due_by))
                    .clone();
                *rounds += 1;
                let batch = if shard.tier.is_some() {
                    COLD_BATCH
                } else {
                    HOT_BATCH
                };
                return Ok(Some(Next::Subtasks(collecting.subtasks(
                    &view,
                    shard.owned_slots().placement(),
                    batch,
                ))));
            }
        }
        Ok(None)
    }
}

impl Task for Selection {
    fn advance(&mut self, step: &mut Step<'_>, budget: &mut Budget) -> CommandResult<Next> {
        self.follow_view(&mut step.context)?;
        while !budget.is_spent() {
            if let Some(next) = self.work(step, budget)? {
                return Ok(next);
            }
        }
        Ok(Next::Again)
    }

    fn take_back(&mut self, subtask: Box<dyn Subtask>) {
        let search =
            Box::<dyn Any>::downcast::<ShardSearch>(subtask).expect("it has no other subtasks");
        if let Err(error) = search.outcome {
            self.stage = Stage::Failed(error);
        }
        if let Stage::Collecting(collecting) = &mut self.stage {
            collecting.unsearched.extend(search.unsearched);
            collecting.waits_for_disk |= search.waits_for_disk;
            collecting.add(search.matches);
        }
    }

    fn take_answers(&mut self, answers: &[&[u8]], shard: &Shard) -> CommandResult {
        match &mut self.stage {
            Stage::Asking(asking) => asking.take_answers(answers, shard),
            _ => unreachable!("no other stage asks"),
        }
    }

    fn is_overdue(&self, shard: &Shard) -> bool {
        matches!(&self.stage, Stage::Asking(asking) if asking.deadline < (shard.host.clock)())
    }

    fn is_brief(&self) -> bool {
        self.rounds <= 1
    }
}

impl Collecting {
    fn of_all_partitions(shard: &Shard) -> Collecting {
        let partitions = shard.owned_slots().placement().partitioning().all();
        Collecting {
            unsearched: partitions
                .map(|partition| Unsearched {
                    partition,
                    search: None,
                })
                .collect(),
            slots: shard.host.slots.clone(),
            ..Collecting::default()
        }
    }

    fn add(&mut self, matches: Vec<Match>) {
        for found in matches {
            match found.awaited() {
                Some(_) => self.awaiting.push(found),
                None => self.complete.push(found),
            }
        }
    }

    /// Tells whether the current series waits for a piece.
    fn poll_disk(&mut self, shard: &mut Shard) -> Poll<CommandResult> {
        if let Some(reading) = &mut self.reading
            && let Some(piece) = &reading.awaited
        {
            std::task::ready!(shard.poll_piece_copy(piece))?;
            reading.awaited = None;
        }
        Poll::Ready(Ok(()))
    }

    fn read_some(
        &mut self,
        request: &Request,
        output: &mut Output,
        shard: &mut Shard,
        occasion: Occasion,
        budget: &mut Budget,
    ) -> CommandResult {
        if let (Some(reading), Wanted::Range(range)) = (&mut self.reading, &request.wanted) {
            let stepped = reading.reader.step(range, &reading.series);
            if stepped == Err(NOT_READ) {
                return reading.fetch(range, shard, occasion);
            }
            if let Some(work) = stepped? {
                budget.spend(work);
                output.check_room(&reading.reader.table)?;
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
        let next = self.complete.pop();
        if let (Some(Match::Cloned(series)), Some(view)) = (&next, &self.view) {
            view.state().release(&series.settings().key);
        }
        match (next, &request.wanted) {
            (Some(Match::Cloned(series)), Wanted::Range(range)) => {
                let mut reader = Reader::new(range, &series, MAX_EMPTY_VALUES - self.empty_values);
                reader.cold_reads().defers = true;
                self.reading = Some(Box::new(Reading {
                    series,
                    reader,
                    awaited: None,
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
    fn subtasks(
        &mut self,
        view: &Arc<ReadView>,
        placement: &Placement,
        batch: usize,
    ) -> Vec<Box<dyn Subtask>> {
        let mut tasks = OrderedMap::<ShardId, ShardSearch>::new();
        let new = |shard| ShardSearch {
            shard,
            view: view.clone(),
            waits_for_disk: false,
            unsearched: Vec::new(),
            matches: Vec::new(),
            outcome: Ok(()),
        };
        if self.awaiting.is_empty() {
            let holder = |unsearched: &Unsearched| placement.holder(unsearched.partition);
            let mut rest = std::mem::take(&mut self.unsearched);
            if placement.shards() == 1 {
                return vec![Box::new(ShardSearch {
                    unsearched: rest,
                    ..new(ShardId(0))
                })];
            }
            rest.sort_by_key(holder);
            while let Some(shard) = rest.last().map(holder) {
                let first = rest.partition_point(|unsearched| holder(unsearched) < shard);
                tasks.insert(
                    shard,
                    ShardSearch {
                        unsearched: rest.split_off(first),
                        ..new(shard)
                    },
                );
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
        tasks
            .into_values()
            .map(|task| Box::new(task) as _)
            .collect()
    }
}
