//! VSIM. A long search takes several [steps](engine::command::task), between which other commands run.

use std::collections::{BTreeSet, BinaryHeap};

use data::nearest::Near;
use data::table::hash::hash;
use engine::budget::Budget;
use engine::command::task::{DataAccess, Next, Pace, Step, Task};
use engine::keyspace::key::HashSeed;
use search::AttributeFilter;

use super::*;
use crate::long_reply::LongReply;
use engine::command::common_arguments::COUNT;
use engine::command::head::{Needs, Route};
use engine::resp::args::Args;
use engine::resp::reply::Protocol;
use engine::shard::context::ShardContext;
use engine::value::vector_set::{Node, Search, Vector, VectorSet};

/// A search with a larger EF or COUNT may pause.
const BRIEF_WIDTH: usize = 200;
/// Number of elements between two looks at the budget.
const BATCH: usize = 16;
/// A search for a vector with more bytes may pause, too.
const BRIEF_VECTOR: usize = 16 << 10;
/// This many results are sorted in one step.
const SORTED_AT_ONCE: usize = 2048;
/// About the nanoseconds of sorting a result, or of writing it without its bytes.
const RESULT_WORK: usize = 200;
/// A search that has kept all candidates begins again at most this many times because they have changed. Then it leaves those out.
const MAX_RESTARTS: u32 = 2;
/// The budget of a step after that many restarts, in which a search of a small set ends without a pause.
const LONG_STEP: usize = 1_500_000;

pub(super) const VSIM: Command = row(
    Head::read("vsim", Needs::Value, Route::ByKey).paced(pace),
    Arity::AtLeast(4),
    Flags::READONLY,
    similar,
    docs(
        "O(log N), or O(N) with TRUTH",
        "Finds the most similar elements of a vector set",
        &[
            Argument::key(),
            Argument::new(
                "target",
                ArgumentKind::OneOf(&[ELEMENT.token("ELE"), BLOB, VALUES]),
            ),
            Argument::word("withscores", "WITHSCORES").optional(),
            Argument::word("withattribs", "WITHATTRIBS").optional(),
            COUNT,
            Argument::new("epsilon", ArgumentKind::Double)
                .token("EPSILON")
                .optional(),
            Argument::new("ef", ArgumentKind::Integer)
                .token("EF")
                .optional(),
            Argument::new("filter", ArgumentKind::String)
                .token("FILTER")
                .optional(),
            Argument::new("filter-ef", ArgumentKind::Integer)
                .token("FILTER-EF")
                .optional(),
            Argument::word("truth", "TRUTH").optional(),
            Argument::word("nothread", "NOTHREAD").optional(),
        ],
    ),
);

#[derive(Default)]
struct Options {
    count: usize,
    width: usize,
    epsilon: Option<f64>,
    filter: Option<AttributeFilter>,
    /// About the nanoseconds that the filter takes without reading the attributes.
    filter_work: usize,
    filter_effort: Option<usize>,
    is_exact: bool,
    has_scores: bool,
    has_attributes: bool,
}

impl Options {
    fn parse<'a>(words: &mut impl Iterator<Item = &'a [u8]>) -> CommandResult<Options> {
        const SYNTAX: CommandError = CommandError::new("ERR syntax error in VSIM command");
        let mut this = Options {
            count: 10,
            width: 100,
            ..Options::default()
        };
        while let Some(option) = words.next() {
            let mut value = || words.next().ok_or(SYNTAX);
            match &option.to_ascii_uppercase()[..] {
                b"WITHSCORES" => this.has_scores = true,
                b"WITHATTRIBS" => this.has_attributes = true,
                b"TRUTH" => this.is_exact = true,
                // See `may_take_long`.
                b"NOTHREAD" => {}
                b"COUNT" => this.count = size(value()?, 1.., "COUNT")?,
                b"EF" => this.width = size(value()?, 1..=MAX_WIDTH, "EF")?,
                b"FILTER-EF" => this.filter_effort = Some(size(value()?, 0.., "FILTER-EF")?),
                b"EPSILON" => {
                    this.epsilon = Some(
                        parse_float(value()?)
                            .filter(|it| *it > 0.0)
                            .ok_or(CommandError::new("ERR invalid EPSILON"))?,
                    )
                }
                b"FILTER" => {
                    let text = value()?;
                    this.filter = Some(AttributeFilter::parse(text)?);
                    this.filter_work = 300 + 8 * text.len();
                }
                _ => return Err(SYNTAX),
            }
        }
        Ok(this)
    }

    fn accept(&self, attributes: &[u8], seed: HashSeed, budget: &mut Budget) -> bool {
        self.filter.as_ref().is_none_or(|filter| {
            budget.spend(self.filter_work + 8 * attributes.len());
            filter.accepts(attributes, seed)
        })
    }

    fn write_head(&self, count: usize, reply: &mut ReplyWriter<'_>) {
        match (self.has_scores, self.has_attributes) {
            (false, false) => reply.array(count),
            (true, true) if reply.protocol() == Protocol::Resp2 => reply.array(3 * count),
            _ => reply.map(count),
        }
    }

    fn write_result(&self, near: Near, node: Node<'_>, reply: &mut ReplyWriter<'_>) {
        reply.bulk(node.name);
        if self.has_scores && self.has_attributes && reply.protocol() == Protocol::Resp3 {
            reply.array(2);
        }
        if self.has_scores {
            reply.double(score(near.distance()));
        }
        if self.has_attributes {
            write_attributes(&node.element.attributes, reply);
        }
    }

    /// Most elements to visit. FILTER-EF counts only those whose links are followed.
    fn effort(&self, set: &VectorSet) -> usize {
        match self
            .filter
            .as_ref()
            .map(|_| self.filter_effort.unwrap_or(self.count.saturating_mul(100)))
        {
            None | Some(0) => usize::MAX,
            Some(followed) => followed.saturating_mul(set.graph().degree() / 2),
        }
    }
}

/// True if a VSIM should run in steps. An element with the name of an option only makes it take the other way.
fn may_take_long(args: &Args<'_>, vector_bytes: usize) -> bool {
    let is_wide = |at| {
        (args.is(at, "ef") || args.is(at, "count"))
            && args
                .get(at + 1)
                .is_some_and(|width| size(width, 0..=BRIEF_WIDTH, "").is_err())
    };
    let mut options = 4..args.len();
    (vector_bytes > BRIEF_VECTOR
        || options
            .clone()
            .any(|at| args.is(at, "filter") || args.is(at, "truth") || is_wide(at)))
        && !options.any(|at| args.is(at, "nothread"))
}

/// A search that has begun.
struct Running {
    target: Vector,
    options: Options,
    /// Number of the candidates to keep.
    width: usize,
    /// None once it has ended.
    search: Option<Search>,
    unsorted: BinaryHeap<Near>,
    /// The candidates that were not written yet, the nearest last.
    sorted: Vec<Near>,
    /// None before the reply is begun.
    writing: Option<Writing>,
    /// True if the set may have changed since the start.
    has_paused: bool,
}

struct Writing {
    /// The number of results that the reply's head announces, and the bytes of that head.
    announced: usize,
    head_len: usize,
    written: usize,
    /// True if a wider search would find no further candidates.
    has_all: bool,
    /// The hashes of the written names. An element that is added again may get the id of another candidate.
    names: BTreeSet<u64>,
}

impl Running {
    fn begin(set: &VectorSet, args: &Args<'_>, restarts: u32) -> CommandResult<Running> {
        let is_named = args.is(2, "ele");
        let words = &mut args.skip(if is_named { 4 } else { 2 }).iter();
        let target = match is_named {
            true => set
                .find(args.at(3))
                .ok_or(CommandError::new("ERR element not found in set"))?
                .element
                .vector
                .clone(),
            false => vector(set.form(), numbers(words)?)?,
        };
        let options = Options::parse(words)?;
        // The elements beyond COUNT replace those that go during a pause. A restart shows that they were too few.
        let width = options
            .width
            .max(options.count)
            .saturating_mul(2_usize.saturating_pow(restarts));
        let search = match options.is_exact {
            true => Search::exact(width),
            false => Search::in_graph(set, width, options.effort(set)),
        };
        Ok(Running {
            target,
            options,
            width,
            search: Some(search),
            unsorted: BinaryHeap::new(),
            sorted: Vec::new(),
            writing: None,
            has_paused: false,
        })
    }

    /// Finds and sorts the candidates, unless the budget ends first.
    fn find(&mut self, set: &VectorSet, seed: HashSeed, batch: usize, budget: &mut Budget) {
        while !budget.is_spent()
            && let Some(search) = &mut self.search
        {
            // A filter may take long for one element. A walk can't stop among the neighbours of an element.
            let is_single = self.options.filter.is_some() && matches!(search, Search::Exact { .. });
            let batch = if is_single { 1 } else { batch };
            budget.spend(batch.min(BATCH) * distance_work(set));
            let mut accepts = |attributes: &[u8]| self.options.accept(attributes, seed, budget);
            if let Some(found) = search.step(set, &self.target, batch, &mut accepts) {
                self.sorted.reserve_exact(found.len());
                self.unsorted = found;
                self.search = None;
            }
        }
        while !budget.is_spent() && !self.unsorted.is_empty() {
            if self.unsorted.len() > SORTED_AT_ONCE {
                budget.spend(RESULT_WORK);
                self.sorted.extend(self.unsorted.pop());
            } else {
                let mut nearest = std::mem::take(&mut self.unsorted).into_vec();
                nearest.sort_unstable();
                self.sorted.extend(nearest.iter().rev());
            }
        }
    }

    /// Works until the budget is spent. At the end it tells what it has written: the first COUNT elements that are still as they were found.
    fn step(
        &mut self,
        set: &VectorSet,
        seed: HashSeed,
        budget: &mut Budget,
        reply: &mut ReplyWriter<'_>,
    ) -> Option<Writing> {
        let may_pause = budget.left() < usize::MAX;
        self.find(
            set,
            seed,
            if may_pause { BATCH } else { usize::MAX },
            budget,
        );
        if budget.is_spent() {
            return None;
        }
        let Running {
            options, sorted, ..
        } = self;
        let too_far = sorted.partition_point(|near| {
            options
                .epsilon
                .is_some_and(|epsilon| f64::from(near.distance()) / 2.0 > epsilon)
        });
        let writing = self.writing.get_or_insert_with(|| {
            let announced = options.count.min(sorted.len() - too_far);
            let start = reply.position();
            options.write_head(announced, reply);
            Writing {
                announced,
                head_len: reply.position() - start,
                written: 0,
                has_all: sorted.len() - too_far < self.width,
                names: BTreeSet::new(),
            }
        });
        while writing.written < writing.announced && sorted.len() > too_far {
            if budget.is_spent() {
                return None;
            }
            budget.spend(RESULT_WORK + distance_work(set));
            let near = sorted
                .pop()
                .expect("it has more than those that are too far");
            let Some(node) = set.node(near.id()) else {
                continue;
            };
            let is_same = !self.has_paused
                || near
                    == Near::new(
                        set.form().distance(&self.target, &node.element.vector),
                        node.id,
                    )
                    && options.accept(&node.element.attributes, seed, budget);
            if is_same && (!may_pause || writing.names.insert(hash(node.name, seed))) {
                let start = reply.position();
                options.write_result(near, node, reply);
                budget.spend_on_memory(reply.position() - start);
                writing.written += 1;
            }
        }
        self.writing.take()
    }
}

fn distance_work(set: &VectorSet) -> usize {
    60 + set.form().size() / 8
}

fn similar(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let seed = context.seed();
    let Some(set) = context.read_as::<VectorSet>(args.at(1))? else {
        reply.array(0);
        return Ok(());
    };
    let mut running = Running::begin(set, args, 0)?;
    running.step(set, seed, &mut Budget::new(usize::MAX), reply);
    context.shard().heavy_work += WALK_WORK * running.options.width;
    Ok(())
}

fn pace(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    access: DataAccess,
) -> CommandResult<Pace> {
    let db = context.db();
    let mut vector_bytes = args.at(3).len().max(size_of::<f32>() * args.len());
    if access == DataAccess::Direct
        && let Some(set) = context.shard().hot_value_as::<VectorSet>(db, args.at(1))
    {
        vector_bytes = set.form().size();
    }
    if may_take_long(args, vector_bytes) {
        Ok(Pace::InSteps(Box::<Similar>::default()))
    } else {
        Ok(Pace::AtOnce)
    }
}

/// A VSIM, all of whose steps run on the shard of its key.
#[derive(Default)]
struct Similar {
    running: Option<Running>,
    /// Number of times that writes have made it begin again.
    restarts: u32,
    /// It is complete unless it is empty, or the search is running.
    reply: LongReply,
}

impl Task for Similar {
    fn advance(&mut self, step: &mut Step<'_>, budget: &mut Budget) -> CommandResult<Next> {
        // The server closes a connection whose reply is beyond its bound, so the rest is of no use.
        let has_room = self.reply.len() <= step.context.caller().bound.bytes();
        if self.reply.len() == 0 || self.running.is_some() && has_room {
            return Ok(Next::Visit);
        }
        let joined = self.reply.join(budget)?;
        Ok(joined.map_or(Next::Again, |reply| step.reply(reply)))
    }

    fn visit(
        &mut self,
        context: &mut ShardContext<'_>,
        args: &Args<'_>,
        budget: &mut Budget,
    ) -> CommandResult {
        if self.restarts >= MAX_RESTARTS {
            *budget = Budget::new(LONG_STEP);
        }
        let seed = context.seed();
        let protocol = context.caller().protocol;
        let set = match self.running {
            None => context.read_as::<VectorSet>(args.at(1))?,
            Some(_) => read_again(context, args)?,
        };
        // The key may have another set now.
        let paused = self.running.take().filter(|running| {
            set.is_some_and(|set| running.target.bytes.len() == set.form().size())
        });
        if paused.is_none() {
            self.reply = LongReply::default();
        }
        let reply = &mut ReplyWriter::new(self.reply.buffer(), protocol);
        let Some(set) = set else {
            reply.array(0);
            return Ok(());
        };
        let mut running = paused.map_or_else(|| Running::begin(set, args, self.restarts), Ok)?;
        match running.step(set, seed, budget, reply) {
            None => {
                running.has_paused = true;
                self.running = Some(running);
            }
            Some(writing) if writing.written == writing.announced => {
                context.shard().heavy_work += WALK_WORK * running.options.width
            }
            Some(writing) if writing.has_all && self.restarts >= MAX_RESTARTS => {
                let mut head = Vec::new();
                running
                    .options
                    .write_head(writing.written, &mut ReplyWriter::new(&mut head, protocol));
                self.reply.replace_head(writing.head_len, head);
            }
            Some(_) => {
                self.reply = LongReply::default();
                self.restarts += 1;
            }
        }
        Ok(())
    }
}
