//! GET, STRLEN and GETDEL.

use super::stored::reply_with_key;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, Arity, Command, Docs, Run};
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::Type;

pub(super) const GET: Command = Command {
    head: Head::read("get", Needs::Value, Route::ByKey),
    arity: Arity::Exactly(2),
    flags: Flags::READONLY.union(Flags::FAST),
    acl: Acl::STRING,
    keys: &[KeySpec::at(1, KeyFlags::RO_ACCESS)],
    tips: &[],
    docs: Docs::new("string", "1.0.0", "O(1)", "Returns the string at a key")
        .arguments(&[Argument::key()]),
    run: Run::OneShard(get),
    subcommands: &[],
};

#[inline]
fn get(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    reply_with_key(context, args.at(1), reply)?;
    Ok(())
}

pub(super) const STRLEN: Command = Command {
    head: Head::read("strlen", Needs::Outline, Route::ByKey),
    arity: Arity::Exactly(2),
    keys: &[KeySpec::at(1, KeyFlags::RO)],
    docs: Docs::new(
        "string",
        "2.2.0",
        "O(1)",
        "Returns the length of the string at a key, in bytes",
    )
    .arguments(&[Argument::key()]),
    run: Run::OneShard(strlen),
    ..GET
};

fn strlen(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    reply.count(context.read_len(args.at(1), Type::String)?);
    Ok(())
}

pub(super) const GETDEL: Command = Command {
    head: Head::write("getdel", Needs::Value, Route::ByKey).effect(WriteEffect::deletion(None)),
    arity: Arity::Exactly(2),
    flags: Flags::WRITE.union(Flags::FAST),
    acl: Acl::STRING,
    keys: &[KeySpec::at(1, KeyFlags::RW_ACCESS_DELETE)],
    tips: &[],
    docs: Docs::new(
        "string",
        "6.2.0",
        "O(1)",
        "Returns the string at a key and deletes the key",
    )
    .arguments(&[Argument::key()]),
    run: Run::OneShard(getdel),
    subcommands: &[],
};

fn getdel(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let key = args.at(1);
    reply_with_key(context, key, reply)?;
    if context.delete(key, Event::DEL) {
        context.log().instead(&[b"DEL", key]);
    }
    Ok(())
}
