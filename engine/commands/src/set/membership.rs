//! SISMEMBER, SMISMEMBER, SCARD and SMEMBERS.

use crate::element::reply_element;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::packed::element::Element;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::table::ahead::prefetching_in;
use engine::value::Type;
use engine::value::collection::Collection;
use engine::value::set::Set;

const MEMBER: Argument = Argument::new("member", ArgumentKind::String);

pub(super) const SISMEMBER: Command = Command {
    head: Head::read("sismember", Needs::Value, Route::ByKey),
    arity: Arity::Exactly(3),
    flags: Flags::READONLY.union(Flags::FAST),
    acl: Acl::SET,
    keys: &[KeySpec::at(1, KeyFlags::RO)],
    tips: &[],
    docs: Docs::new("set", "1.0.0", "O(1)", "Checks whether a set has a member")
        .arguments(&[Argument::key(), MEMBER]),
    run: Run::OneShard(has_one),
    subcommands: &[],
};

pub(super) const SMISMEMBER: Command = Command {
    head: Head::read("smismember", Needs::Value, Route::ByKey),
    arity: Arity::AtLeast(3),
    keys: &[KeySpec::at(1, KeyFlags::RO_ACCESS)],
    docs: Docs::new(
        "set",
        "6.2.0",
        "O(N) for N members",
        "Checks which of the given members a set has",
    )
    .arguments(&[Argument::key(), MEMBER.multiple()]),
    run: Run::OneShard(has_each),
    ..SISMEMBER
};

pub(super) const SCARD: Command = Command {
    head: Head::read("scard", Needs::Outline, Route::ByKey),
    arity: Arity::Exactly(2),
    docs: Docs::new(
        "set",
        "1.0.0",
        "O(1)",
        "Returns the number of members of a set",
    )
    .arguments(&[Argument::key()]),
    run: Run::OneShard(count),
    ..SISMEMBER
};

pub(super) const SMEMBERS: Command = Command {
    head: Head::read("smembers", Needs::Value, Route::ByKey),
    arity: Arity::Exactly(2),
    flags: Flags::READONLY,
    acl: Acl::SET,
    keys: &[KeySpec::at(1, KeyFlags::RO_ACCESS)],
    tips: &["nondeterministic_output_order"],
    docs: Docs::new(
        "set",
        "1.0.0",
        "O(N) for N members",
        "Returns the members of a set",
    )
    .arguments(&[Argument::key()]),
    run: Run::OneShard(list),
    subcommands: &[],
};

fn has_one(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let set = context.read_as::<Set>(args.at(1))?;
    reply.count(set.is_some_and(|set| set.contains(args.at(2))).into());
    Ok(())
}

fn has_each(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let set = context.read_as::<Set>(args.at(1))?;
    let members = args.skip(2);
    reply.array(members.len());
    let mut lookup = set.map(|set| set.lookup(members.len()));
    for member in prefetching_in(set, members.iter()).map(Element::Bytes) {
        reply.count(
            lookup
                .as_mut()
                .is_some_and(|contains| contains(member))
                .into(),
        );
    }
    Ok(())
}

fn count(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    reply.count(context.read_len(args.at(1), Type::Set)?);
    Ok(())
}

fn list(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let Some(set) = context.read_as::<Set>(args.at(1))? else {
        reply.set(0);
        return Ok(());
    };
    reply.set(set.len());
    set.iter().for_each(|member| reply_element(reply, member));
    Ok(())
}
