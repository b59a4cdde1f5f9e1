//! HINCRBYFLOAT. The field keeps its expiry.

use super::increment::HINCRBY;
use super::rules::set_field;
use super::set_expire::log_expiry;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::long_double::LongDouble;
use engine::command::spec::{Argument, ArgumentKind, Command, Docs, Run};
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::hash::{Hash, NewExpiry};

pub(super) const HINCRBYFLOAT: Command = Command {
    head: Head::write("hincrbyfloat", Needs::Value, Route::ByKey).effect(WriteEffect::keeps_key_in_place(None)),
    docs: Docs::new(
        "hash",
        "2.6.0",
        "O(1)",
        "Adds a number to the floating-point number in a hash field, or to 0 if the field does not exist",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("field", ArgumentKind::String),
        Argument::new("increment", ArgumentKind::Double),
    ]),
    run: Run::OneShard(hincrbyfloat),
    ..HINCRBY
};

const NOT_A_FLOAT: CommandError = CommandError::new("ERR hash value is not a float");
const NOT_FINITE: CommandError = CommandError::new("ERR value is NaN or Infinity");
const LOST: CommandError = CommandError::new("ERR increment would produce NaN or Infinity");

fn hincrbyfloat(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let (key, name) = (args.at(1), args.at(2));
    let by = LongDouble::parse(args.at(3)).ok_or(CommandError::NOT_A_FLOAT)?;
    // Refuses infinity: `checked_add` fails for it even with zero.
    LongDouble::ZERO.checked_add(by).ok_or(NOT_FINITE)?;
    let mut hash = context.edit_or_create_fields::<Hash>(key, [name])?;
    let (old, expiry) = match hash.get_timed(name, hash.due_by()) {
        Some((value, expiry)) => {
            let old = value.with_bytes(LongDouble::parse).ok_or(NOT_A_FLOAT)?;
            (old, expiry)
        }
        None => (LongDouble::ZERO, None),
    };
    let sum = old.checked_add(by).ok_or(LOST)?;
    let text = sum.text();
    hash.keep_fields([name]);
    set_field(&mut hash, name, text.as_bytes(), NewExpiry::Keep);
    // Logs the result, as another machine's arithmetic may round differently.
    hash.log().instead(&[b"HSET", key, name, text.as_bytes()]);
    if let Some(at) = expiry {
        log_expiry(hash.log(), key, at, &[name]);
    }
    hash.commit_fields(Event::hash("hincrbyfloat"), || [name]);
    reply.bulk(text.as_bytes());
    Ok(())
}
