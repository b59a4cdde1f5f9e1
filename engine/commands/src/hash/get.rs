//! HGET, HMGET, HSTRLEN, HEXISTS and HLEN.

use crate::element::reply_field;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::table::ahead::prefetching_in;
use engine::value::Type;
use engine::value::hash::Hash;

const FIELD: Argument = Argument::new("field", ArgumentKind::String);
const KEY_AND_FIELD: &[Argument] = &[Argument::key(), FIELD];

pub(super) const HGET: Command = Command {
    head: Head::read("hget", Needs::Value, Route::ByKey),
    arity: Arity::Exactly(3),
    flags: Flags::READONLY.union(Flags::FAST),
    acl: Acl::HASH,
    keys: &[KeySpec::at(1, KeyFlags::RO_ACCESS)],
    tips: &[],
    docs: Docs::new(
        "hash",
        "2.0.0",
        "O(1)",
        "Returns the value of a field of a hash",
    )
    .arguments(KEY_AND_FIELD),
    run: Run::OneShard(hget),
    subcommands: &[],
};

pub(super) const HMGET: Command = Command {
    head: Head::read("hmget", Needs::Value, Route::ByKey),
    arity: Arity::AtLeast(3),
    docs: Docs::new(
        "hash",
        "2.0.0",
        "O(N) for N fields",
        "Returns the values of several fields of a hash",
    )
    .arguments(&[Argument::key(), FIELD.multiple()]),
    run: Run::OneShard(hmget),
    ..HGET
};

pub(super) const HLEN: Command = Command {
    head: Head::read("hlen", Needs::Outline, Route::ByKey),
    arity: Arity::Exactly(2),
    keys: &[KeySpec::at(1, KeyFlags::RO)],
    docs: Docs::new("hash", "2.0.0", "O(1)", "Counts the fields of a hash")
        .arguments(&[Argument::key()]),
    run: Run::OneShard(hlen),
    ..HGET
};

pub(super) const HSTRLEN: Command = Command {
    head: Head::read("hstrlen", Needs::Value, Route::ByKey),
    keys: &[KeySpec::at(1, KeyFlags::RO)],
    docs: Docs::new(
        "hash",
        "3.2.0",
        "O(1)",
        "Returns the length of a field's value",
    )
    .arguments(KEY_AND_FIELD),
    run: Run::OneShard(hstrlen),
    ..HGET
};

pub(super) const HEXISTS: Command = Command {
    head: Head::read("hexists", Needs::Value, Route::ByKey),
    keys: &[KeySpec::at(1, KeyFlags::RO)],
    docs: Docs::new("hash", "2.0.0", "O(1)", "Checks whether a hash has a field")
        .arguments(KEY_AND_FIELD),
    run: Run::OneShard(hexists),
    ..HGET
};

fn hget(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let now = context.due_by();
    let hash = context.read_as::<Hash>(args.at(1))?;
    reply_field(reply, hash.and_then(|hash| hash.get(args.at(2), now)));
    Ok(())
}

fn hmget(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let now = context.due_by();
    let hash = context.read_as::<Hash>(args.at(1))?;
    reply.array(args.len() - 2);
    let mut lookup = hash.map(|hash| hash.lookup(args.len() - 2, now));
    for name in prefetching_in(hash, args.skip(2).iter()) {
        let field = lookup.as_mut().and_then(|get| get(name));
        reply_field(reply, field.map(|(value, _)| value));
    }
    Ok(())
}

fn hlen(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    reply.count(context.read_len(args.at(1), Type::Hash)?);
    Ok(())
}

fn hstrlen(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let now = context.due_by();
    let hash = context.read_as::<Hash>(args.at(1))?;
    let value = hash.and_then(|hash| hash.get(args.at(2), now));
    reply.count(value.map_or(0, |value| value.len()));
    Ok(())
}

fn hexists(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let now = context.due_by();
    let hash = context.read_as::<Hash>(args.at(1))?;
    let found = hash.is_some_and(|hash| hash.get(args.at(2), now).is_some());
    reply.integer(found.into());
    Ok(())
}
