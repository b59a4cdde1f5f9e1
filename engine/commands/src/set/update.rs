//! SADD and SREM.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Removes, Route, Undo, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::collection::Collection;
use engine::value::set::Set;

const FIRST_MEMBER: usize = 2;
const ARGUMENTS: &[Argument] = &[
    Argument::key(),
    Argument::new("member", ArgumentKind::String).multiple(),
];
const HISTORY: &[(&str, &str)] = &[("2.4.0", "Takes several members.")];

pub(super) const SADD: Command = Command {
    head: Head::write("sadd", Needs::Value, Route::ByKey)
        .effect(WriteEffect::keeps_key_in_place(None)),
    arity: Arity::AtLeast(3),
    flags: Flags::WRITE.union(Flags::DENYOOM).union(Flags::FAST),
    acl: Acl::SET,
    keys: &[KeySpec::at(1, KeyFlags::RW.union(KeyFlags::INSERT))],
    tips: &[],
    docs: Docs::new(
        "set",
        "1.0.0",
        "O(1) for each member",
        "Adds members to a set, or creates the set",
    )
    .arguments(ARGUMENTS)
    .history(HISTORY),
    run: Run::OneShard(add),
    subcommands: &[],
};

pub(super) const SREM: Command = Command {
    head: Head::write("srem", Needs::Value, Route::ByKey).effect(WriteEffect {
        undo: Undo::InPlace,
        removes: Removes::OnePerArgument,
        check: None,
    }),
    arity: Arity::AtLeast(3),
    flags: Flags::WRITE.union(Flags::FAST),
    acl: Acl::SET,
    keys: &[KeySpec::at(1, KeyFlags::RW.union(KeyFlags::DELETE))],
    tips: &[],
    docs: Docs::new(
        "set",
        "1.0.0",
        "O(N) for N members",
        "Removes members from a set",
    )
    .arguments(ARGUMENTS)
    .history(HISTORY),
    run: Run::OneShard(remove),
    subcommands: &[],
};

fn add(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let mut guard = context.edit_or_create::<Set>(args.at(1))?;
    guard.keep_members(args.skip(FIRST_MEMBER).iter());
    let seed = guard.seed();
    let (set, limits, _) = guard.parts();
    let members = args.skip(FIRST_MEMBER);
    let added = set.add_all(members.iter(), members.len(), limits, seed);
    if added == 0 {
        guard.leave();
    } else {
        guard.counts(added);
        guard.commit(Event::set("sadd"));
    }
    reply.count(added);
    Ok(())
}

fn remove(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let mut removed = 0;
    if let Some(mut guard) = context.edit::<Set>(args.at(1))? {
        guard.keep_members(args.skip(FIRST_MEMBER).iter());
        for index in FIRST_MEMBER..args.len() {
            removed += usize::from(guard.remove(args.at(index)));
            if guard.is_empty() {
                break;
            }
        }
        if removed == 0 {
            guard.leave();
        } else {
            guard.counts(removed);
            guard.commit(Event::set("srem"));
        }
    }
    reply.count(removed);
    Ok(())
}
