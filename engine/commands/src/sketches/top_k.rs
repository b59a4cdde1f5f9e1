//! The commands of top-k lists.

use super::bounds::{Allowance, TOO_LARGE, reserve, want_items};
use super::row::{
    INCREMENTS, ITEM, KEY, READS, READS_FAST, TOPK, WRITES, WRITES_FAST, dimension, docs, double,
    field, integer, read, read_cells, write, write_cells, wrong_arity,
};
use engine::command::args::Args;
use engine::command::error::{CommandError, CommandResult};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command};
use engine::command::syntax::key_and_pairs;
use engine::command::value_use::KeyUse;
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::Contents;
use engine::value::piece::Wants;
use engine::value::sketches::{Grid, TopK};
use engine::value::string::float::parse_float;
use engine::value::string::parse_int;

/// Most places that a client can ask for. An addition may search all of them.
const MOST_PLACES: usize = 1_000_000;
const MOST_INCREMENT: i64 = 100_000;

const NO_LIST: CommandError = CommandError::new("TopK: key does not exist");
const BAD_K: &str = "TopK: invalid k";
const BAD_DECAY: CommandError =
    CommandError::new("TopK: invalid decay value. must be '<= 1' & '> 0'");
/// RedisBloom's text has these blanks.
const BAD_INCREMENT: &str = "TopK: increment must be an integer greater or equal to 0                            and smaller or equal to 100,000";

pub(super) const RESERVE: Command = TOPK.row(
    write("topk.reserve", Some(|args, _| new_list(args).map(drop))),
    Arity::AtLeast(3),
    WRITES_FAST,
    create,
    docs(
        "O(1)",
        "Creates an empty top-k list",
        &[
            KEY,
            integer("topk"),
            Argument::new(
                "params",
                ArgumentKind::Block(&[integer("width"), integer("depth"), double("decay")]),
            )
            .optional(),
        ],
    ),
);

pub(super) const ADD: Command = TOPK.row(
    write_cells("topk.add", want_counters::<1>, None),
    Arity::AtLeast(3),
    WRITES,
    add,
    docs(
        "O(N (D + K)) for N items, the depth D and K places",
        "Counts items in a top-k list, and returns those that they expel",
        &[KEY, ITEM.multiple()],
    ),
);

pub(super) const INCRBY: Command = TOPK.row(
    write_cells("topk.incrby", want_counters::<2>, Some(key_and_pairs)),
    Arity::AtLeast(4),
    WRITES,
    add_increments,
    docs(
        "O(N (D + K)) for N items, the depth D and K places",
        "Adds to the counts of items in a top-k list, and returns those that they expel",
        &[KEY, INCREMENTS],
    ),
);

pub(super) const QUERY: Command = TOPK.row(
    read("topk.query"),
    Arity::AtLeast(3),
    READS,
    |context, args, reply| {
        ask(context, args, reply, |top, item, reply| {
            reply.boolean(top.contains(item))
        })
    },
    docs(
        "O(N K) for N items and K places",
        "Tests whether items are in a top-k list",
        &[KEY, ITEM.multiple()],
    ),
);

pub(super) const COUNT: Command = TOPK.row(
    read_cells("topk.count", want_counters::<1>),
    Arity::AtLeast(3),
    READS,
    |context, args, reply| {
        ask(context, args, reply, |top, item, reply| {
            reply.integer(top.count(item).into())
        })
    },
    docs(
        "O(N (D + K)) for N items, the depth D and K places",
        "Estimates the counts of items in a top-k list",
        &[KEY, ITEM.multiple()],
    ),
);

pub(super) const LIST: Command = TOPK.row(
    read("topk.list"),
    Arity::AtLeast(2),
    READS,
    list,
    docs(
        "O(K log K) for K places",
        "Returns the items of a top-k list, the most frequent first",
        &[KEY, Argument::word("withcount", "WITHCOUNT").optional()],
    ),
);

pub(super) const INFO: Command = TOPK.row(
    read("topk.info"),
    Arity::Exactly(2),
    READS_FAST,
    info,
    docs("O(1)", "Describes a top-k list", &[KEY]),
);

fn new_list(args: &Args<'_>) -> CommandResult<TopK> {
    if !matches!(args.len(), 3 | 6) {
        return Err(wrong_arity(args));
    }
    let k = dimension(args.at(2), BAD_K)?;
    let grid = Grid {
        width: dimension(args.get(3).unwrap_or(b"8"), "TopK: invalid width")?,
        depth: dimension(args.get(4).unwrap_or(b"7"), "TopK: invalid depth")?,
    };
    let decay = args
        .get(5)
        .map_or(Some(0.9), parse_float)
        .filter(|decay| *decay > 0.0 && *decay <= 1.0);
    TopK::new(k, grid, decay.ok_or(BAD_DECAY)?).ok_or(TOO_LARGE)
}

fn create(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    if context.exists(args.at(1)) {
        return Err(CommandError::new("TopK: key already exists"));
    }
    let top = new_list(args)?;
    if top.k() > MOST_PLACES && !context.caller().applies() {
        return Err(CommandError::new(BAD_K));
    }
    reserve(context, args.at(1), Contents::TopK(top), "topk.reserve")?;
    reply.ok();
    Ok(())
}

fn want_counters<const STEP: usize>(
    value: &Contents,
    key: &KeyUse<'_>,
    wants: &mut Wants,
) -> CommandResult {
    if let Contents::TopK(top) = value {
        want_items(
            top,
            key.args,
            STEP,
            TopK::work,
            |top, item| _ = top.count(item),
            wants,
        );
    }
    Ok(())
}

fn add_item(top: &mut TopK, item: &[u8], increment: u32, reply: &mut ReplyWriter<'_>) {
    match top.add(item, increment) {
        Some(expelled) => reply.bulk(&expelled),
        None => reply.null(),
    }
}

fn add(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let allowance = Allowance::of(context, args);
    let mut top = context.edit::<TopK>(args.at(1))?.ok_or(NO_LIST)?;
    allowance.spend_on_items(args, &|item| top.work(item))?;
    reply.array(args.len() - 2);
    for item in args.skip(2).iter() {
        add_item(&mut top, item, 1, reply);
    }
    top.commit(Event::module("topk.add"));
    Ok(())
}

/// As in RedisBloom, the items before a bad increment are added, and its error ends the reply.
fn add_increments(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    if !args.len().is_multiple_of(2) {
        return Err(wrong_arity(args));
    }
    let mut allowance = Allowance::of(context, args);
    let mut top = context.edit::<TopK>(args.at(1))?.ok_or(NO_LIST)?;
    let pairs = args.skip(2).pairs();
    let mut increments = Vec::with_capacity(pairs.len());
    for (item, word) in pairs.clone() {
        let Some(increment @ 0..=MOST_INCREMENT) = parse_int(word) else {
            break;
        };
        allowance.spend(top.work(item))?;
        increments.push(increment as u32);
    }
    let valid = increments.len();
    reply.array(pairs.len().min(valid + 1));
    for ((item, _), increment) in pairs.clone().zip(increments) {
        add_item(&mut top, item, increment, reply);
    }
    if valid < pairs.len() {
        reply.error(BAD_INCREMENT);
        if valid == 0 {
            return Ok(());
        }
        top.log()
            .instead(&Vec::from_iter(args.few(0, 2 + 2 * valid).iter()));
    }
    top.commit(Event::module("topk.incrby"));
    Ok(())
}

fn ask(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
    answer: fn(&TopK, &[u8], &mut ReplyWriter<'_>),
) -> CommandResult {
    let allowance = Allowance::of(context, args);
    let top = context.read_as::<TopK>(args.at(1))?.ok_or(NO_LIST)?;
    allowance.spend_on_items(args, &|item| top.work(item))?;
    reply.array(args.len() - 2);
    for item in args.skip(2).iter() {
        answer(top, item, reply);
    }
    Ok(())
}

fn list(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let has_counts = match args.len() {
        2 => false,
        3 if args.is(2, "withcount") => true,
        3 => return Err(CommandError::new("WITHCOUNT keyword expected")),
        _ => return Err(wrong_arity(args)),
    };
    let top = context.read_as::<TopK>(args.at(1))?.ok_or(NO_LIST)?;
    let leaders = top.ranking();
    reply.array(leaders.len() * if has_counts { 2 } else { 1 });
    for leader in leaders {
        reply.bulk(leader.name());
        if has_counts {
            reply.integer(leader.count.into());
        }
    }
    Ok(())
}

fn info(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let top = context.read_as::<TopK>(args.at(1))?.ok_or(NO_LIST)?;
    reply.map(4);
    field(reply, "k", top.k() as u64);
    field(reply, "width", top.grid().width.into());
    field(reply, "depth", top.grid().depth.into());
    reply.simple("decay");
    reply.double(top.decay());
    Ok(())
}
