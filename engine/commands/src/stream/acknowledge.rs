//! XACK: removes entries from a group's pending ones.

use super::id_argument::{check, id};
use super::pieces;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::command::traits::Traits;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::stream::Stream;

pub(super) const XACK: Command = Command {
    head: Head::write("xack", Needs::Stream(pieces::none), Route::ByKey)
        .effect(WriteEffect::keeps_key_in_place(Some(|args, _| {
            check(args.skip(3).iter())
        })))
        .with(Traits::UNBLOCKS_NOBODY),
    arity: Arity::AtLeast(4),
    flags: Flags::WRITE.union(Flags::FAST),
    acl: Acl::STREAM,
    keys: &[KeySpec::at(1, KeyFlags::RW.union(KeyFlags::UPDATE))],
    tips: &[],
    docs: Docs::new(
        "stream",
        "5.0.0",
        "O(1) for each entry",
        "Acknowledges entries, which removes them from a consumer group's pending entries",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("group", ArgumentKind::String),
        Argument::new("id", ArgumentKind::String).multiple(),
    ]),
    run: Run::OneShard(xack),
    subcommands: &[],
};

fn xack(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let Some(mut guard) = context.edit::<Stream>(args.at(1))? else {
        // Counts a keyspace miss, as Redis does for this lookup.
        context.look(args.at(1));
        reply.integer(0);
        return Ok(());
    };
    if guard.group(args.at(2)).is_none() {
        reply.integer(0);
        return Ok(());
    }
    check(args.skip(3).iter())?;
    let ids = args.skip(3).iter().filter_map(|word| id(word).ok());
    guard.keep_pending(args.at(2), ids);
    let mut acknowledged = 0;
    if let Some(group) = guard.group_mut(args.at(2)) {
        for word in args.skip(3).iter() {
            acknowledged += usize::from(group.acknowledge(id(word)?).is_some());
        }
    }
    if acknowledged > 0 {
        guard.counts(acknowledged);
        guard.note(None);
    } else {
        guard.leave();
    }
    reply.count(acknowledged);
    Ok(())
}
