//! APPEND, and the length limit that all commands check before a string grows.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::effect::event::Event;
use engine::limits::Limits;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::{ShardContext, Ttl};
use engine::value::NewValue;

pub(super) const APPEND: Command = Command {
    head: Head::write("append", Needs::Value, Route::ByKey)
        .effect(WriteEffect::keeps_key_in_place(None)),
    arity: Arity::Exactly(3),
    flags: Flags::WRITE.union(Flags::DENYOOM).union(Flags::FAST),
    acl: Acl::STRING,
    keys: &[KeySpec::at(1, KeyFlags::RW.union(KeyFlags::INSERT))],
    tips: &[],
    docs: Docs::new(
        "string",
        "2.0.0",
        "O(1) amortized, as the buffer grows in proportion to its size",
        "Appends to the string at a key, or creates the key",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("value", ArgumentKind::String),
    ]),
    run: Run::OneShard(append),
    subcommands: &[],
};

const EVENT: Event = Event::string("append");

fn append(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let (key, tail) = (args.at(1), args.at(2));
    let limits = *context.limits();
    if let Some(mut string) = context.edit_string(key)? {
        let end = string.get().len();
        check_length(&limits, end as u64, tail.len() as u64)?;
        string.part_mut(end..end + tail.len()).copy_from_slice(tail);
        reply.count(end + tail.len());
        string.commit(EVENT);
        return Ok(());
    }
    context.put(key, NewValue::from_bytes(tail), Ttl::Clear, EVENT);
    reply.count(tail.len());
    Ok(())
}

/// Checks that a string of `len` bytes may grow by `more`. Errors: the sum exceeds `proto-max-bulk-len`.
pub(super) fn check_length(limits: &Limits, len: u64, more: u64) -> Result<(), CommandError> {
    match len.checked_add(more) {
        Some(total) if total <= limits.max_bulk => Ok(()),
        _ => Err(CommandError::STRING_TOO_LONG),
    }
}
