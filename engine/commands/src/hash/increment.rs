//! HINCRBY. The field keeps its expiry.

use super::rules::set_field;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::number::integer;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::hash::{Hash, NewExpiry};

pub(super) const HINCRBY: Command = Command {
    head: Head::write("hincrby", Needs::Value, Route::ByKey)
        .effect(WriteEffect::keeps_key_in_place(None)),
    arity: Arity::Exactly(4),
    keys: &[KeySpec::at(1, KeyFlags::RW_ACCESS_UPDATE)],
    docs: Docs::new(
        "hash",
        "2.0.0",
        "O(1)",
        "Adds a number to the integer in a hash field, or to 0 if the field does not exist",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("field", ArgumentKind::String),
        Argument::new("increment", ArgumentKind::Integer),
    ]),
    run: Run::OneShard(hincrby),
    ..super::set::HSET
};

const NOT_AN_INTEGER: CommandError = CommandError::new("ERR hash value is not an integer");
const OVERFLOW: CommandError = CommandError::new("ERR increment or decrement would overflow");

fn hincrby(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let (name, by) = (args.at(2), integer(args.at(3))?);
    let mut hash = context.edit_or_create_fields::<Hash>(args.at(1), [name])?;
    let old = match hash.get(name, hash.due_by()) {
        Some(value) => value.as_int().ok_or(NOT_AN_INTEGER)?,
        None => 0,
    };
    let new = old.checked_add(by).ok_or(OVERFLOW)?;
    let mut text = itoa::Buffer::new();
    hash.keep_fields([name]);
    set_field(
        &mut hash,
        name,
        text.format(new).as_bytes(),
        NewExpiry::Keep,
    );
    hash.commit_fields(Event::hash("hincrby"), || [name]);
    reply.integer(new);
    Ok(())
}
