//! INCR, DECR, INCRBY and DECRBY: integer counters.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::number::integer;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Handler, Run};
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::{ShardContext, Ttl};
use engine::value::NewValue;

const KEYS: &[KeySpec] = &[KeySpec::at(1, KeyFlags::RW_ACCESS_UPDATE)];

const fn counter(head: Head, arity: usize, docs: Docs, handler: Handler) -> Command {
    Command {
        head,
        arity: Arity::Exactly(arity),
        keys: KEYS,
        docs,
        run: Run::OneShard(handler),
        ..super::append::APPEND
    }
}

pub(super) const INCR: Command = counter(
    Head::write("incr", Needs::Value, Route::ByKey).effect(WriteEffect::keeps_key_in_place(None)),
    2,
    Docs::new(
        "string",
        "1.0.0",
        "O(1)",
        "Adds 1 to the integer at a key, or to 0 if the key does not exist",
    )
    .arguments(&[Argument::key()]),
    |context, args, reply| add(context, args.at(1), 1, reply),
);

pub(super) const DECR: Command = counter(
    Head::write("decr", Needs::Value, Route::ByKey).effect(WriteEffect::keeps_key_in_place(None)),
    2,
    Docs::new(
        "string",
        "1.0.0",
        "O(1)",
        "Subtracts 1 from the integer at a key, or from 0 if the key does not exist",
    )
    .arguments(&[Argument::key()]),
    |context, args, reply| add(context, args.at(1), -1, reply),
);

pub(super) const INCRBY: Command = counter(
    Head::write("incrby", Needs::Value, Route::ByKey).effect(WriteEffect::keeps_key_in_place(None)),
    3,
    Docs::new(
        "string",
        "1.0.0",
        "O(1)",
        "Adds a number to the integer at a key, or to 0 if the key does not exist",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("increment", ArgumentKind::Integer),
    ]),
    |context, args, reply| add(context, args.at(1), integer(args.at(2))?, reply),
);

pub(super) const DECRBY: Command = counter(
    Head::write("decrby", Needs::Value, Route::ByKey).effect(WriteEffect::keeps_key_in_place(None)),
    3,
    Docs::new(
        "string",
        "1.0.0",
        "O(1)",
        "Subtracts a number from the integer at a key, or from 0 if the key does not exist",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("decrement", ArgumentKind::Integer),
    ]),
    decrby,
);

fn decrby(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let by = integer(args.at(2))?
        .checked_neg()
        .ok_or(CommandError::new("ERR decrement would overflow"))?;
    add(context, args.at(1), by, reply)
}

fn add(
    context: &mut ShardContext<'_>,
    key: &[u8],
    by: i64,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    if let Some(string) = context.edit_string(key)? {
        let old = string.get().as_int().ok_or(CommandError::NOT_AN_INTEGER)?;
        let new = old.checked_add(by).ok_or(CommandError::new(
            "ERR increment or decrement would overflow",
        ))?;
        string.commit_int(new, Event::INCRBY);
        reply.integer(new);
        return Ok(());
    }
    context.put(key, NewValue::Int(by), Ttl::Clear, Event::INCRBY);
    reply.integer(by);
    Ok(())
}
