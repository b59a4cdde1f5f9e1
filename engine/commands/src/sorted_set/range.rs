//! ZRANGE and the deprecated commands that it replaces.

use super::range_query::{Grammar, Order, RangeQuery};
use super::reply::write_members;
use engine::command::args::Args;
use engine::command::common_arguments::LIMIT;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::sorted_set::SortedSet;

const COMPLEXITY: &str = "O(log(N)+M) with N members, M of them returned";
const WITHSCORES: Argument = Argument::word("withscores", "WITHSCORES").optional();
pub(super) const SORT_BY: Argument = Argument::new(
    "sortby",
    ArgumentKind::OneOf(&[
        Argument::word("byscore", "BYSCORE"),
        Argument::word("bylex", "BYLEX"),
    ]),
)
.optional();

/// Common parts of the command rows in this file.
const fn row(head: Head, docs: Docs, run: Run) -> Command {
    Command {
        head,
        arity: Arity::AtLeast(4),
        flags: Flags::READONLY,
        docs,
        run,
        ..super::score::ZSCORE
    }
}

pub(super) const ZRANGE: Command = row(
    Head::read("zrange", Needs::Value, Route::ByKey),
    Docs::new(
        "sorted-set",
        "1.2.0",
        COMPLEXITY,
        "Returns the members of a sorted set within a range of indexes, scores or names",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("start", ArgumentKind::String),
        Argument::new("stop", ArgumentKind::String),
        SORT_BY.since("6.2.0"),
        Argument::word("rev", "REV").optional().since("6.2.0"),
        LIMIT.since("6.2.0"),
        WITHSCORES,
    ])
    .history(&[(
        "6.2.0",
        "Takes the options `REV`, `BYSCORE`, `BYLEX` and `LIMIT`.",
    )]),
    Run::OneShard(zrange),
);

pub(super) const ZREVRANGE: Command = row(
    Head::read("zrevrange", Needs::Value, Route::ByKey),
    Docs::new(
        "sorted-set",
        "1.2.0",
        COMPLEXITY,
        "Returns the members of a sorted set within a range of indexes, highest score first",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("start", ArgumentKind::Integer),
        Argument::new("stop", ArgumentKind::Integer),
        WITHSCORES,
    ])
    .deprecated("6.2.0", "`ZRANGE` with the `REV` argument"),
    Run::OneShard(zrevrange),
);

pub(super) const ZRANGEBYSCORE: Command = row(
    Head::read("zrangebyscore", Needs::Value, Route::ByKey),
    Docs::new(
        "sorted-set",
        "1.0.5",
        COMPLEXITY,
        "Returns the members of a sorted set within a range of scores",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("min", ArgumentKind::Double),
        Argument::new("max", ArgumentKind::Double),
        WITHSCORES.since("2.0.0"),
        LIMIT,
    ])
    .history(&[("2.0.0", "Takes the option `WITHSCORES`.")])
    .deprecated("6.2.0", "`ZRANGE` with the `BYSCORE` argument"),
    Run::OneShard(zrangebyscore),
);

pub(super) const ZREVRANGEBYSCORE: Command = row(
    Head::read("zrevrangebyscore", Needs::Value, Route::ByKey),
    Docs::new(
        "sorted-set",
        "2.2.0",
        COMPLEXITY,
        "Returns the members of a sorted set within a range of scores, highest score first",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("max", ArgumentKind::Double),
        Argument::new("min", ArgumentKind::Double),
        WITHSCORES,
        LIMIT,
    ])
    .history(&[(
        "2.1.6",
        "`(` before `min` or `max` excludes it from the range.",
    )])
    .deprecated("6.2.0", "`ZRANGE` with the `REV` and `BYSCORE` arguments"),
    Run::OneShard(zrevrangebyscore),
);

pub(super) const ZRANGEBYLEX: Command = row(
    Head::read("zrangebylex", Needs::Value, Route::ByKey),
    Docs::new(
        "sorted-set",
        "2.8.9",
        COMPLEXITY,
        "Returns the members of a sorted set within a lexicographical range",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("min", ArgumentKind::String),
        Argument::new("max", ArgumentKind::String),
        LIMIT,
    ])
    .deprecated("6.2.0", "`ZRANGE` with the `BYLEX` argument"),
    Run::OneShard(zrangebylex),
);

pub(super) const ZREVRANGEBYLEX: Command = row(
    Head::read("zrevrangebylex", Needs::Value, Route::ByKey),
    Docs::new(
        "sorted-set",
        "2.8.9",
        COMPLEXITY,
        "Returns the members of a sorted set within a lexicographical range, in reverse order",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("max", ArgumentKind::String),
        Argument::new("min", ArgumentKind::String),
        LIMIT,
    ])
    .deprecated("6.2.0", "`ZRANGE` with the `REV` and `BYLEX` arguments"),
    Run::OneShard(zrevrangebylex),
);

fn zrange(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    range(context, args, reply, None, None)
}

fn zrevrange(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    range(context, args, reply, Some(Order::Rank), Some(true))
}

fn zrangebyscore(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    range(context, args, reply, Some(Order::Score), Some(false))
}

fn zrevrangebyscore(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    range(context, args, reply, Some(Order::Score), Some(true))
}

fn zrangebylex(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    range(context, args, reply, Some(Order::Lex), Some(false))
}

fn zrevrangebylex(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    range(context, args, reply, Some(Order::Lex), Some(true))
}

fn range(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
    order: Option<Order>,
    is_reverse: Option<bool>,
) -> Result<(), CommandError> {
    let grammar = Grammar {
        ends: 2,
        order,
        is_reverse,
        may_show_scores: true,
    };
    let query = RangeQuery::parse(args, grammar)?;
    match context.read_as::<SortedSet>(args.at(1))? {
        Some(set) => write_members(reply, query.walk(set), query.with_scores),
        None => reply.array(0),
    }
    Ok(())
}
