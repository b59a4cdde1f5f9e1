//! ZRANK and ZREVRANK: return the index of a member.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::collection::Collection;
use engine::value::sorted_set::SortedSet;

const ARGUMENTS: &[Argument] = &[
    Argument::key(),
    Argument::new("member", ArgumentKind::String),
    Argument::word("withscore", "WITHSCORE").optional(),
];
const HISTORY: &[(&str, &str)] = &[("7.2.0", "Takes the option `WITHSCORE`.")];

const fn docs(summary: &'static str) -> Docs {
    Docs::new("sorted-set", "2.0.0", "O(log(N)) for N members", summary)
        .arguments(ARGUMENTS)
        .history(HISTORY)
}

pub(super) const ZRANK: Command = Command {
    head: Head::read("zrank", Needs::Value, Route::ByKey),
    arity: Arity::AtLeast(3),
    docs: docs("Returns a member's index in a sorted set, counted from the lowest score"),
    run: Run::OneShard(zrank),
    ..super::score::ZSCORE
};

pub(super) const ZREVRANK: Command = Command {
    head: Head::read("zrevrank", Needs::Value, Route::ByKey),
    docs: docs("Returns a member's index in a sorted set, counted from the highest score"),
    run: Run::OneShard(zrevrank),
    ..ZRANK
};

fn zrank(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    rank(context, args, reply, "zrank", |rank, _| rank)
}

fn zrevrank(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    rank(context, args, reply, "zrevrank", |rank, len| len - 1 - rank)
}

/// `place` converts an ascending rank and the number of members into the index to return.
fn rank(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
    name: &'static str,
    place: fn(usize, usize) -> usize,
) -> Result<(), CommandError> {
    let with_score = match args.len() {
        3 => false,
        4 if args.is(3, "withscore") => true,
        4 => return Err(CommandError::SYNTAX),
        _ => return Err(CommandError::arity(name)),
    };
    let set = context.read_as::<SortedSet>(args.at(1))?;
    let found = set.and_then(|set| {
        let (rank, score) = set.rank(args.at(2))?;
        Some((place(rank, set.len()), score))
    });
    match found {
        Some((rank, score)) if with_score => {
            reply.array(2);
            reply.count(rank);
            reply.double(score);
        }
        Some((rank, _)) => reply.count(rank),
        None if with_score => reply.null_array(),
        None => reply.null(),
    }
    Ok(())
}
