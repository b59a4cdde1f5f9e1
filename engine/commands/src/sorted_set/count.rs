//! ZCOUNT and ZLEXCOUNT: count the members in a range.

use super::bounds::{lex_range, score_range};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::sorted_set::SortedSet;

pub(super) const KEY_AND_SCORES: &[Argument] = &[
    Argument::key(),
    Argument::new("min", ArgumentKind::Double),
    Argument::new("max", ArgumentKind::Double),
];

pub(super) const KEY_AND_NAMES: &[Argument] = &[
    Argument::key(),
    Argument::new("min", ArgumentKind::String),
    Argument::new("max", ArgumentKind::String),
];

pub(super) const ZCOUNT: Command = Command {
    head: Head::read("zcount", Needs::Value, Route::ByKey),
    arity: Arity::Exactly(4),
    docs: Docs::new(
        "sorted-set",
        "2.0.0",
        "O(log(N)) for N members",
        "Counts the members of a sorted set within a range of scores",
    )
    .arguments(KEY_AND_SCORES),
    run: Run::OneShard(zcount),
    ..super::score::ZSCORE
};

pub(super) const ZLEXCOUNT: Command = Command {
    head: Head::read("zlexcount", Needs::Value, Route::ByKey),
    docs: Docs::new(
        "sorted-set",
        "2.8.9",
        "O(log(N)) for N members",
        "Counts the members of a sorted set within a lexicographical range",
    )
    .arguments(KEY_AND_NAMES),
    run: Run::OneShard(zlexcount),
    ..ZCOUNT
};

fn zcount(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let range = score_range(args.at(2), args.at(3))?;
    let set = context.read_as::<SortedSet>(args.at(1))?;
    reply.count(set.map_or(0, |set| set.ranks_by_score(&range).len()));
    Ok(())
}

fn zlexcount(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let range = lex_range(args.at(2), args.at(3))?;
    let set = context.read_as::<SortedSet>(args.at(1))?;
    reply.count(set.map_or(0, |set| set.ranks_by_lex(&range).len()));
    Ok(())
}
