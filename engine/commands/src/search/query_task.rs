//! A query of an index as a task: the client's core reads the index, and the shards load the rows.

use std::any::Any;
use std::time::Duration;

use search::{Access, Patience, Query, Scene};

use engine::command::args::Args;
use engine::command::error::CommandResult;
use engine::command::task::{Budget, DataAccess, Next, Occasion, Question, Step, Subtask, Task};
use engine::key::placement::{Placement, ShardId};
use engine::resp::elements::bulk;
use engine::shard::Shard;
use engine::shard::context::ShardContext;
use engine::shard::indexes::Disk;

/// The name of a query's index is among this many first words.
const INDEX_WITHIN: usize = 4;
/// An outdated query begins again at most this many times.
const MAX_RESTARTS: usize = 3;

/// Parses a query on a shard, which has the definitions of the indexes.
type Parse = fn(&mut ShardContext<'_>, &Args<'_>) -> CommandResult<Box<Query>>;

struct QueryTask {
    parse: Parse,
    /// None until it is parsed.
    query: Option<Box<Query>>,
    restarts: usize,
    /// The start of a query that is planned again. Its timeout limits the number of plans.
    began: Option<Duration>,
}

struct ShardRead {
    shard: ShardId,
    work: Box<search::ShardWork>,
}

pub(super) fn begin(
    parse: Parse,
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    access: DataAccess,
) -> CommandResult<Box<dyn Task>> {
    let shard = context.shard();
    // A transaction that replaces an index leaves a moment without it, which only a shard with keys can wait out.
    let knows_index = || {
        let catalog = shard.catalog();
        let mut words = args.iter().take(INDEX_WITHIN);
        words.any(|word| catalog.find(word).is_some())
    };
    let parses_here =
        access == DataAccess::Direct || shard.first_partition().is_none() && knows_index();
    let query = parses_here.then(|| parse(context, args)).transpose()?;
    Ok(Box::new(QueryTask {
        parse,
        query,
        restarts: 0,
        began: None,
    }))
}

impl Task for QueryTask {
    fn advance(&mut self, step: &mut Step<'_>, budget: &mut Budget) -> CommandResult<Next> {
        let Some(mut query) = self.query.take() else {
            return Ok(Next::Visit);
        };
        let now = step.context.now();
        step.context.shard().indexes.were_read = true;
        let shard = &*step.context.shard();
        let is_locked = step.occasion == Occasion::Locked;
        let scene = Scene {
            access: Access {
                settled: &|| {
                    if is_locked {
                        u64::MAX
                    } else {
                        shard.settled(step.finished_until)
                    }
                },
                patience: match step.occasion {
                    Occasion::Submission => Patience::None,
                    Occasion::Scheduled => Patience::Brief,
                    Occasion::Locked => Patience::Transaction,
                },
            },
            now,
            steady: (shard.host.clock)(),
            time: shard.indexes.tick.0,
            stamp: shard.indexes.next_stamp(),
            cluster: shard.host.slots.as_ref().map(|_| &*shard.indexes.registry),
        };
        let next = match query.advance(&scene, budget) {
            // For example, its alias has got another index, or SWAPDB has replaced the contents.
            search::Next::Finish
                if query.is_outdated() && !is_locked && self.restarts < MAX_RESTARTS =>
            {
                self.restarts += 1;
                return Ok(Next::Visit);
            }
            search::Next::Finish => {
                query.finish(
                    &shard.indexes.common.cursors,
                    (shard.host.clock)(),
                    step.out,
                );
                // Its garbage has to go before further queries add theirs.
                step.context.shard().indexes.look_for_garbage();
                return Ok(Next::Done);
            }
            search::Next::Again => Next::Again,
            search::Next::Pause => Next::Pause,
            search::Next::ShardWork(work) => {
                Next::Subtasks(divide(work, shard.owned_slots().placement()))
            }
            search::Next::Ask { .. }
                if !is_locked
                    && !query.is_late(scene.steady)
                    && query.needs_new_plan(&shard.catalog(), step.args.at(1)) =>
            {
                self.began = Some(*query.began_mut());
                return Ok(Next::Visit);
            }
            search::Next::Ask { question, asks_all } => {
                let head = [b"_FT.PART", &question[..]];
                let words = head.into_iter().chain(step.args.iter()).collect();
                Next::Ask(Question { words, asks_all })
            }
        };
        self.query = Some(query);
        Ok(next)
    }

    fn visit(
        &mut self,
        context: &mut ShardContext<'_>,
        args: &Args<'_>,
        _: &mut Budget,
    ) -> CommandResult {
        let query = self.query.insert((self.parse)(context, args)?);
        if let Some(began) = self.began {
            *query.began_mut() = began;
        }
        Ok(())
    }

    fn take_back(&mut self, subtask: Box<dyn Subtask>) {
        let read =
            Box::<dyn Any>::downcast::<ShardRead>(subtask).expect("it has no other subtasks");
        let query = self.query.as_mut().expect("the query has sent the subtask");
        query.put_task(*read.work);
    }

    fn take_answers(&mut self, answers: &[&[u8]], shard: &Shard) -> CommandResult {
        let query = self.query.as_mut().expect("the query has asked");
        let answers = Vec::from_iter(answers.iter().copied().filter_map(bulk));
        let slots = shard.host.slots.as_ref();
        Ok(query.take_answers(&answers, slots.map_or(0, |slots| slots.in_cluster))?)
    }

    fn may_ask_again(&self, shard: &Shard) -> bool {
        let query = self.query.as_ref();
        query.is_some_and(|query| !query.is_late((shard.host.clock)()))
    }

    fn is_overdue(&self, shard: &Shard) -> bool {
        let query = self.query.as_ref();
        query.is_some_and(|query| query.is_asking() && query.is_late((shard.host.clock)()))
    }

    fn is_brief(&self) -> bool {
        self.query.as_ref().is_none_or(|query| !query.is_long())
    }
}

/// Divides work among the shards that hold its keys now.
fn divide(work: Box<search::ShardWork>, placement: &Placement) -> Vec<Box<dyn Subtask>> {
    let mut subtasks: Vec<Box<dyn Subtask>> = Vec::new();
    let mut add = |shard, work| {
        let shard = ShardId(shard);
        subtasks.push(Box::new(ShardRead { shard, work }));
    };
    if placement.shards() == 1 {
        add(0, work);
    } else {
        let holder = |partition| placement.holder(partition).0;
        work.divide(placement.partitioning(), &holder, &mut add);
    }
    subtasks
}

impl Subtask for ShardRead {
    fn shard(&self) -> ShardId {
        self.shard
    }

    fn run(&mut self, context: &mut ShardContext<'_>, occasion: Occasion, budget: &mut Budget) {
        let disk = match occasion {
            Occasion::Submission | Occasion::Scheduled => Disk::Later,
            Occasion::Locked => Disk::Blocks,
        };
        let now = context.now();
        context
            .shard()
            .read_for_query(&mut self.work, now, disk, budget);
    }
}
