//! ZSCORE and ZMSCORE.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::table::ahead::prefetching_in;
use engine::value::sorted_set::SortedSet;

pub(super) const ZSCORE: Command = Command {
    head: Head::read("zscore", Needs::Value, Route::ByKey),
    arity: Arity::Exactly(3),
    flags: Flags::READONLY.union(Flags::FAST),
    acl: Acl::SORTEDSET,
    keys: &[KeySpec::at(1, KeyFlags::RO_ACCESS)],
    tips: &[],
    docs: Docs::new(
        "sorted-set",
        "1.2.0",
        "O(1)",
        "Returns the score of a sorted set's member",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("member", ArgumentKind::String),
    ]),
    run: Run::OneShard(zscore),
    subcommands: &[],
};

pub(super) const ZMSCORE: Command = Command {
    head: Head::read("zmscore", Needs::Value, Route::ByKey),
    arity: Arity::AtLeast(3),
    docs: Docs::new(
        "sorted-set",
        "6.2.0",
        "O(N) for N members given",
        "Returns the scores of several members of a sorted set",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("member", ArgumentKind::String).multiple(),
    ]),
    run: Run::OneShard(zmscore),
    ..ZSCORE
};

fn zscore(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let set = context.read_as::<SortedSet>(args.at(1))?;
    write_score(reply, set.and_then(|set| set.score(args.at(2))));
    Ok(())
}

fn zmscore(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let set = context.read_as::<SortedSet>(args.at(1))?;
    let members = args.skip(2);
    reply.array(members.len());
    let mut lookup = set.map(|set| set.lookup(members.len()));
    for member in prefetching_in(set, members.iter()) {
        write_score(reply, lookup.as_mut().and_then(|score| score(member)));
    }
    Ok(())
}

fn write_score(reply: &mut ReplyWriter<'_>, score: Option<f64>) {
    match score {
        Some(score) => reply.double(score),
        None => reply.null(),
    }
}
