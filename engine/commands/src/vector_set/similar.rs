//! VSIM. A long search takes several [steps](engine::command::task), between which other commands run.

use data::nearest::Near;
use engine::budget::Budget;
use engine::command::task::{DataAccess, Next, Pace, Step, Task};
use engine::keyspace::key::HashSeed;
use search::AttributeFilter;

use super::*;
use engine::command::common_arguments::COUNT;
use engine::command::head::{Needs, Route};
use engine::resp::args::Args;
use engine::resp::reply::Protocol;
use engine::shard::context::ShardContext;
use engine::value::collection::*;
use engine::value::vector_set::{Search, Vector, VectorSet};

/// A search with a larger EF or COUNT may pause.
const BRIEF_WIDTH: usize = 200;
/// Number of elements between two looks at the budget.
const BATCH: usize = 16;
/// Number of times that a search begins again because its results have changed. Then it runs without a pause.
const MAX_RESTARTS: usize = 2;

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
                b"FILTER" => this.filter = Some(AttributeFilter::parse(value()?)?),
                _ => return Err(SYNTAX),
            }
        }
        Ok(this)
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
fn may_take_long(args: &Args<'_>) -> bool {
    let is_wide = |at| {
        (args.is(at, "ef") || args.is(at, "count"))
            && args
                .get(at + 1)
                .is_some_and(|width| size(width, 0..=BRIEF_WIDTH, "").is_err())
    };
    let mut options = 4..args.len();
    options
        .clone()
        .any(|at| args.is(at, "filter") || args.is(at, "truth") || is_wide(at))
        && !options.any(|at| args.is(at, "nothread"))
}

/// A search that has begun.
struct Running {
    target: Vector,
    options: Options,
    search: Search,
}

impl Running {
    fn begin(set: &VectorSet, args: &Args<'_>) -> CommandResult<Running> {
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
        // The elements beyond COUNT replace those that go during a pause.
        let width = options.width.max(options.count);
        let search = match options.is_exact {
            true => Search::exact(width),
            false => Search::in_graph(set, width, options.effort(set)),
        };
        Ok(Running {
            target,
            options,
            search,
        })
    }

    /// Returns the nearest elements, unless the budget ends first.
    fn step(&mut self, set: &VectorSet, seed: HashSeed, budget: &mut Budget) -> Option<Vec<Near>> {
        let batch = if budget.left() == usize::MAX {
            usize::MAX
        } else {
            BATCH
        };
        while !budget.is_spent() {
            budget.spend(BATCH * (60 + set.form().size() / 8));
            let mut accepts = |attributes: &[u8]| {
                self.options.filter.as_ref().is_none_or(|filter| {
                    budget.spend(300 + 8 * attributes.len());
                    filter.accepts(attributes, seed)
                })
            };
            if let found @ Some(_) = self.search.step(set, &self.target, batch, &mut accepts) {
                return found;
            }
        }
        None
    }

    /// The first COUNT elements that are still as they were found. None if too few are.
    fn confirm(&self, found: Vec<Near>, set: &VectorSet, seed: HashSeed) -> Option<Vec<Near>> {
        let is_same = |near: &Near| {
            set.node(near.id()).is_some_and(|node| {
                *near
                    == Near::new(
                        set.form().distance(&self.target, &node.element.vector),
                        node.id,
                    )
                    && self
                        .options
                        .filter
                        .as_ref()
                        .is_none_or(|filter| filter.accepts(&node.element.attributes, seed))
            })
        };
        let count = found.len().min(self.options.count);
        Some(Vec::from_iter(
            found.into_iter().filter(is_same).take(count),
        ))
        .filter(|same| same.len() == count)
    }
}

fn similar(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    Similar::default().search(context, args, &mut Budget::new(usize::MAX), reply)
}

fn pace(_: &mut ShardContext<'_>, args: &Args<'_>, _: DataAccess) -> CommandResult<Pace> {
    if may_take_long(args) {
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
    restarts: usize,
    /// Empty until the last step.
    reply: Vec<u8>,
}

impl Task for Similar {
    fn advance(&mut self, step: &mut Step<'_>, _: &mut Budget) -> CommandResult<Next> {
        if self.reply.is_empty() {
            return Ok(Next::Visit);
        }
        Ok(step.reply(std::mem::take(&mut self.reply)))
    }

    fn visit(
        &mut self,
        context: &mut ShardContext<'_>,
        args: &Args<'_>,
        budget: &mut Budget,
    ) -> CommandResult {
        if self.restarts == MAX_RESTARTS {
            *budget = Budget::new(usize::MAX);
        }
        let caller = context.caller();
        let mut bytes = Vec::new();
        let reply = &mut ReplyWriter::bounded(&mut bytes, caller.protocol, caller.bound);
        self.search(context, args, budget, reply)?;
        self.reply = bytes;
        Ok(())
    }
}

impl Similar {
    /// Writes no reply if it needs a further step.
    fn search(
        &mut self,
        context: &mut ShardContext<'_>,
        args: &Args<'_>,
        budget: &mut Budget,
        reply: &mut ReplyWriter<'_>,
    ) -> CommandResult {
        let seed = context.seed();
        let paused = self.running.take();
        let found_set = match paused {
            None => context.read_as::<VectorSet>(args.at(1))?,
            // Only the first step counts as a hit.
            Some(_) => context
                .peek(args.at(1))
                .map(|entry| VectorSet::of(entry.value()).ok_or(CommandError::WRONG_TYPE))
                .transpose()?,
        };
        let Some(set) = found_set else {
            reply.array(0);
            return Ok(());
        };
        // The key may have another set now.
        let paused = paused.filter(|running| running.target.bytes.len() == set.form().size());
        let has_paused = paused.is_some();
        let mut running = paused.map_or_else(|| Running::begin(set, args), Ok)?;

        let Some(found) = running.step(set, seed, budget) else {
            self.running = Some(running);
            return Ok(());
        };
        let confirmed = if has_paused {
            running.confirm(found, set, seed)
        } else {
            Some(found)
        };
        match confirmed {
            Some(found) => {
                write_found(found, set, &running.options, reply);
                context.shard().heavy_work += WALK_WORK * running.options.width;
            }
            None => self.restarts += 1,
        }
        Ok(())
    }
}

fn write_found(
    mut found: Vec<Near>,
    set: &VectorSet,
    options: &Options,
    reply: &mut ReplyWriter<'_>,
) {
    found.truncate(options.count);
    found.retain(|it| {
        options
            .epsilon
            .is_none_or(|epsilon| f64::from(it.distance()) / 2.0 <= epsilon)
    });
    let extras = usize::from(options.has_scores) + usize::from(options.has_attributes);
    let is_map = extras > 0 && reply.protocol() == Protocol::Resp3;
    if is_map {
        reply.map(found.len())
    } else {
        reply.array(found.len() * (1 + extras))
    }
    for (near, node) in found.iter().filter_map(|it| Some((it, set.node(it.id())?))) {
        reply.bulk(node.name);
        if is_map && extras == 2 {
            reply.array(2);
        }
        if options.has_scores {
            reply.double(score(near.distance()));
        }
        if options.has_attributes {
            write_attributes(&node.element.attributes, reply);
        }
    }
}
