//! ZREM.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Removes, Route, Undo, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::sorted_set::SortedSet;

pub(super) const ZREM: Command = Command {
    head: Head::write("zrem", Needs::Value, Route::ByKey).effect(WriteEffect {
        undo: Undo::InPlace,
        removes: Removes::OnePerArgument,
        check: None,
    }),
    arity: Arity::AtLeast(3),
    flags: Flags::WRITE.union(Flags::FAST),
    acl: Acl::SORTEDSET,
    keys: &[KeySpec::at(1, KeyFlags::RW.union(KeyFlags::DELETE))],
    tips: &[],
    docs: Docs::new(
        "sorted-set",
        "1.2.0",
        "O(log(N)) for each member given, where the set has N members",
        "Removes members from a sorted set",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("member", ArgumentKind::String).multiple(),
    ])
    .history(&[("2.4.0", "Takes several members.")]),
    run: Run::OneShard(zrem),
    subcommands: &[],
};

fn zrem(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let Some(mut guard) = context.edit::<SortedSet>(args.at(1))? else {
        reply.count(0);
        return Ok(());
    };
    let members = args.skip(2);
    guard.keep_scores(members.iter());
    let removed = members
        .iter()
        .filter(|member| guard.remove(member).is_some())
        .count();
    reply.count(removed);
    if removed == 0 {
        guard.leave();
    } else {
        guard.counts(removed);
        guard.commit(Event::sorted_set("zrem"));
    }
    Ok(())
}
