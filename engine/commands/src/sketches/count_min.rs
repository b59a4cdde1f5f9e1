//! The commands on one count-min sketch.

use super::bounds::{Allowance, TOO_LARGE, reserve, want_items};
use super::row::{
    CMS, INCREMENTS, ITEM, KEY, READS, READS_FAST, WRITES, WRITES_FAST, dimension, docs, double,
    field, integer, read, read_cells, write, write_cells, wrong_arity,
};
use engine::command::args::Args;
use engine::command::error::{CommandError, CommandResult};
use engine::command::spec::{Arity, Command};
use engine::command::value_use::KeyUse;
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::Contents;
use engine::value::piece::Wants;
use engine::value::sketches::{CountMin, Grid};
use engine::value::string::float::parse_float;
use engine::value::string::parse_int;

pub(super) const NO_SKETCH: CommandError = CommandError::new("CMS: key does not exist");

pub(super) const INITBYDIM: Command = CMS.row(
    write(
        "cms.initbydim",
        Some(|args, _| by_dimensions(args).map(drop)),
    ),
    Arity::Exactly(4),
    WRITES_FAST,
    |context, args, reply| create(by_dimensions(args), context, args, reply),
    docs(
        "O(1)",
        "Creates a count-min sketch with given dimensions",
        &[KEY, integer("width"), integer("depth")],
    ),
);

pub(super) const INITBYPROB: Command = CMS.row(
    write("cms.initbyprob", Some(|args, _| by_error(args).map(drop))),
    Arity::Exactly(4),
    WRITES_FAST,
    |context, args, reply| create(by_error(args), context, args, reply),
    docs(
        "O(1)",
        "Creates a count-min sketch for a tolerated error",
        &[KEY, double("error"), double("probability")],
    ),
);

pub(super) const INCRBY: Command = CMS.row(
    write_cells(
        "cms.incrby",
        want_counters::<2>,
        Some(|args, _| increments(args).map(drop)),
    ),
    Arity::AtLeast(4),
    WRITES,
    add,
    docs(
        "O(N D) for N items and the depth D",
        "Adds to the counts of items in a count-min sketch",
        &[KEY, INCREMENTS],
    ),
);

pub(super) const QUERY: Command = CMS.row(
    read_cells("cms.query", want_counters::<1>),
    Arity::AtLeast(3),
    READS,
    query,
    docs(
        "O(N D) for N items and the depth D",
        "Estimates the counts of items in a count-min sketch",
        &[KEY, ITEM.multiple()],
    ),
);

pub(super) const INFO: Command = CMS.row(
    read("cms.info"),
    Arity::Exactly(2),
    READS_FAST,
    info,
    docs("O(1)", "Describes a count-min sketch", &[KEY]),
);

fn by_dimensions(args: &Args<'_>) -> CommandResult<Grid> {
    Ok(Grid {
        width: dimension(args.at(2), "CMS: invalid width")?,
        depth: dimension(args.at(3), "CMS: invalid depth")?,
    })
}

fn by_error(args: &Args<'_>) -> CommandResult<Grid> {
    let share = |at| parse_float(args.at(at)).filter(|share| *share > 0.0 && *share < 1.0);
    let error = share(2).ok_or(CommandError::new("CMS: invalid overestimation value"))?;
    let probability = share(3).ok_or(CommandError::new("CMS: invalid prob value"))?;
    Ok(Grid {
        width: (2.0 / error).ceil() as u32,
        depth: (-probability.log2()).ceil() as u32,
    })
}

fn create(
    grid: CommandResult<Grid>,
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let key = args.at(1);
    if context.exists(key) {
        return Err(CommandError::new("CMS: key already exists"));
    }
    let grid = grid?;
    let sketch = CountMin::new(grid).ok_or(TOO_LARGE)?;
    reserve(context, key, Contents::CountMin(sketch), "cms.init")?;
    // A reader of the log might round a logarithm differently.
    let [width, depth] = [grid.width, grid.depth].map(|size| size.to_string());
    context
        .log()
        .instead(&[b"CMS.INITBYDIM", key, width.as_bytes(), depth.as_bytes()]);
    reply.ok();
    Ok(())
}

fn increments(args: &Args<'_>) -> CommandResult<Vec<u64>> {
    if !args.len().is_multiple_of(2) {
        return Err(wrong_arity(args));
    }
    let mut increments = Vec::with_capacity(args.len() / 2);
    for (_, word) in args.skip(2).pairs() {
        match parse_int(word) {
            Some(increment @ 0..) => increments.push(increment as u64),
            Some(_) => return Err(CommandError::new("CMS: Number cannot be negative")),
            None => return Err(CommandError::new("CMS: Cannot parse number")),
        }
    }
    Ok(increments)
}

fn want_counters<const STEP: usize>(
    value: &Contents,
    key: &KeyUse<'_>,
    wants: &mut Wants,
) -> CommandResult {
    if let Contents::CountMin(sketch) = value {
        want_items(
            sketch,
            key.args,
            STEP,
            |sketch, item| sketch.grid().work(item),
            |sketch, item| _ = sketch.count(item),
            wants,
        );
    }
    Ok(())
}

fn add(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let mut allowance = Allowance::of(context, args);
    let mut sketch = context.edit::<CountMin>(args.at(1))?.ok_or(NO_SKETCH)?;
    let increments = increments(args)?;
    let pairs = args.skip(2).pairs();
    for (item, _) in pairs.clone() {
        allowance.spend(sketch.grid().work(item))?;
    }
    reply.array(pairs.len());
    for ((item, _), increment) in pairs.zip(increments) {
        match sketch.add(item, increment) {
            u32::MAX => reply.error("CMS: INCRBY overflow"),
            count => reply.integer(count.into()),
        }
    }
    sketch.commit(Event::module("cms.incrby"));
    Ok(())
}

fn query(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let allowance = Allowance::of(context, args);
    let sketch = context.read_as::<CountMin>(args.at(1))?.ok_or(NO_SKETCH)?;
    allowance.spend_on_items(args, &|item| sketch.grid().work(item))?;
    reply.array(args.len() - 2);
    for item in args.skip(2).iter() {
        reply.integer(sketch.count(item).into());
    }
    Ok(())
}

fn info(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let sketch = context.read_as::<CountMin>(args.at(1))?.ok_or(NO_SKETCH)?;
    reply.map(3);
    field(reply, "width", sketch.grid().width.into());
    field(reply, "depth", sketch.grid().depth.into());
    field(reply, "count", sketch.total);
    Ok(())
}
