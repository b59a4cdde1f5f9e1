//! INCRBYFLOAT: arithmetic on floating-point numbers stored as strings.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::long_double::LongDouble;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::{ShardContext, Ttl};
use engine::value::NewValue;

pub(super) const INCRBYFLOAT: Command = Command {
    head: Head::write("incrbyfloat", Needs::Value, Route::ByKey)
        .effect(WriteEffect::keeps_key_by_copy(None)),
    arity: Arity::Exactly(3),
    keys: &[KeySpec::at(1, KeyFlags::RW_ACCESS_UPDATE)],
    docs: Docs::new(
        "string",
        "2.6.0",
        "O(1)",
        "Adds a number to the floating-point number at a key, or to 0 if the key does not exist",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("increment", ArgumentKind::Double),
    ]),
    run: Run::OneShard(incrbyfloat),
    ..super::append::APPEND
};

fn incrbyfloat(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let key = args.at(1);
    let old = match context.edit_string(key)? {
        Some(string) => string
            .get()
            .with_bytes(LongDouble::parse)
            .ok_or(CommandError::NOT_A_FLOAT)?,
        None => LongDouble::ZERO,
    };
    let by = LongDouble::parse(args.at(2)).ok_or(CommandError::NOT_A_FLOAT)?;
    let sum = old.checked_add(by).ok_or(CommandError::new(
        "ERR increment would produce NaN or Infinity",
    ))?;
    let text = sum.text();
    context.put(
        key,
        text_value(text.as_bytes()),
        Ttl::Keep,
        Event::INCRBYFLOAT,
    );
    // Logs the result, as another machine's arithmetic may round differently. The key keeps its expiry.
    context
        .log()
        .instead(&[b"SET", key, text.as_bytes(), b"KEEPTTL"]);
    reply.bulk(text.as_bytes());
    Ok(())
}

/// The new value in a text encoding. Like Redis, INCRBYFLOAT never stores an integer encoding, even for whole numbers.
pub(super) fn text_value(text: &[u8]) -> NewValue<'_> {
    if text.len() <= NewValue::EMBEDDED_MAX {
        NewValue::Embedded(text)
    } else {
        NewValue::Raw(text)
    }
}
