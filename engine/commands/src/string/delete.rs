//! DELEX and Valkey's DELIFEQ: delete a key if its string meets a condition. Both are logged as DEL.

use super::comparison::{Comparison, IFDEQ, IFDNE, IFEQ, IFNE};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::command::syntax::Check;
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;

const NO_STRING: CommandError =
    CommandError::new("ERR Key should be of string type if conditions are specified");
const NO_CONDITION: CommandError =
    CommandError::new("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");

pub(super) const DELEX: Command = Command {
    head: Head::write("delex", Needs::Value, Route::ByKey)
        .effect(WriteEffect::deletion(Some(CHECK)))
        .find_keys(find_keys),
    arity: Arity::AtLeast(2),
    keys: &[KeySpec::at(
        1,
        KeyFlags::RW
            .union(KeyFlags::DELETE)
            .union(KeyFlags::VARIABLE_FLAGS),
    )],
    docs: Docs::new(
        "string",
        "8.4.0",
        "O(N) for N bytes compared",
        "Deletes a key if its string or the digest of that meets a condition",
    )
    .arguments(&[
        Argument::key(),
        Argument::new(
            "condition",
            ArgumentKind::OneOf(&[IFEQ, IFNE, IFDEQ, IFDNE]),
        )
        .optional(),
    ]),
    run: Run::OneShard(delex),
    ..super::get::GETDEL
};

pub(super) const DELIFEQ: Command = Command {
    head: Head::write("delifeq", Needs::Value, Route::ByKey).effect(WriteEffect::deletion(None)),
    arity: Arity::Exactly(3),
    keys: &[KeySpec::at(1, KeyFlags::RM.union(KeyFlags::DELETE))],
    docs: Docs::new(
        "string",
        "9.0.0",
        "O(N) for N bytes compared",
        "Deletes a key if it holds a given string",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("value", ArgumentKind::String),
    ]),
    run: Run::OneShard(delifeq),
    ..DELEX
};

fn has_condition(args: &Args<'_>) -> Result<bool, CommandError> {
    match args.len() {
        2 => Ok(false),
        4 => Ok(true),
        _ => Err(CommandError::arity("delex")),
    }
}

fn delex(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let key = args.at(1);
    let mut is_met = true;
    if has_condition(args)?
        && let Some(string) = context.edit_string(key).map_err(|_| NO_STRING)?
    {
        let comparison = Comparison::at(args, 2).ok_or(NO_CONDITION)?;
        is_met = comparison.holds(Some(string.get()), args.at(3))?;
    }
    reply.integer((is_met && delete(context, key)).into());
    Ok(())
}

fn delifeq(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let key = args.at(1);
    let is_met = match context.edit_string(key)? {
        Some(string) => Comparison::Equal.holds(Some(string.get()), args.at(2))?,
        None => false,
    };
    reply.integer((is_met && delete(context, key)).into());
    Ok(())
}

/// Deletes a key, and logs that as DEL. Returns true if it existed.
pub(super) fn delete(context: &mut ShardContext<'_>, key: &[u8]) -> bool {
    let existed = context.delete(key, Event::DEL);
    if existed {
        context.log().instead(&[b"DEL", key]);
    }
    existed
}

const CHECK: Check = |args, _| match has_condition(args)? {
    true => Comparison::at(args, 2).map(drop).ok_or(NO_CONDITION),
    false => Ok(()),
};

fn find_keys(args: &Args<'_>) -> Option<Vec<(usize, KeyFlags)>> {
    let access = match args.len() {
        2 => KeyFlags::RM,
        _ => KeyFlags::RW,
    };
    Some(vec![(1, access | KeyFlags::DELETE)])
}
