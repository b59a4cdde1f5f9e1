//! HSET, HMSET and HSETNX. A field that is overwritten loses its expiry.

use super::rules::set_field;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::command::syntax::key_and_pairs;
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::hash::{Hash, NewExpiry};

const FIELD: Argument = Argument::new("field", ArgumentKind::String);
const VALUE: Argument = Argument::new("value", ArgumentKind::String);
const PAIRS: &[Argument] = &[
    Argument::key(),
    Argument::new("data", ArgumentKind::Block(&[FIELD, VALUE])).multiple(),
];
const EVENT: Event = Event::hash("hset");

pub(super) const HSET: Command = Command {
    head: Head::write("hset", Needs::Value, Route::ByKey)
        .effect(WriteEffect::keeps_key_in_place(Some(key_and_pairs))),
    arity: Arity::AtLeast(4),
    flags: Flags::WRITE.union(Flags::DENYOOM).union(Flags::FAST),
    acl: Acl::HASH,
    keys: &[KeySpec::at(1, KeyFlags::RW.union(KeyFlags::UPDATE))],
    tips: &[],
    docs: Docs::new(
        "hash",
        "2.0.0",
        "O(N) for N fields",
        "Sets fields of a hash and returns how many are new",
    )
    .arguments(PAIRS)
    .history(&[("4.0.0", "Takes several fields.")]),
    run: Run::OneShard(|context, args, reply| {
        let new = set_pairs(context, args)?;
        reply.count(new);
        Ok(())
    }),
    subcommands: &[],
};

pub(super) const HMSET: Command = Command {
    head: Head::write("hmset", Needs::Value, Route::ByKey)
        .effect(WriteEffect::keeps_key_in_place(Some(key_and_pairs))),
    docs: Docs::new(
        "hash",
        "2.0.0",
        "O(N) for N fields",
        "Sets several fields of a hash",
    )
    .arguments(PAIRS)
    .deprecated("4.0.0", "`HSET` with multiple field-value pairs"),
    run: Run::OneShard(|context, args, reply| {
        set_pairs(context, args)?;
        reply.ok();
        Ok(())
    }),
    ..HSET
};

pub(super) const HSETNX: Command = Command {
    head: Head::write("hsetnx", Needs::Value, Route::ByKey)
        .effect(WriteEffect::keeps_key_in_place(None)),
    arity: Arity::Exactly(4),
    keys: &[KeySpec::at(1, KeyFlags::RW.union(KeyFlags::INSERT))],
    docs: Docs::new(
        "hash",
        "2.0.0",
        "O(1)",
        "Sets a field of a hash only if it does not exist",
    )
    .arguments(&[Argument::key(), FIELD, VALUE]),
    run: Run::OneShard(hsetnx),
    ..HSET
};

/// Sets all pairs. Returns the number of new fields.
#[inline]
pub(crate) fn set_pairs(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
) -> Result<usize, CommandError> {
    if !args.len().is_multiple_of(2) {
        let name = String::from_utf8_lossy(args.at(0)).to_ascii_lowercase();
        return Err(CommandError::arity(name));
    }
    let mut hash = context.edit_or_create_fields::<Hash>(
        args.at(1),
        (2..args.len()).step_by(2).map(|at| args.at(at)),
    )?;
    hash.keep_fields(args.skip(2).iter().step_by(2));
    let (fields, mut rules) = hash.with_hash_rules();
    fields.expect(args.len() / 2 - 1, &rules);
    let new = fields.set_all(args.skip(2).pairs(), NewExpiry::Clear, &mut rules);
    hash.counts(args.len() / 2 - 1);
    hash.commit_fields(EVENT, || args.skip(2).iter().step_by(2));
    Ok(new)
}

fn hsetnx(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let mut hash = context.edit_or_create_fields::<Hash>(args.at(1), [args.at(2)])?;
    let is_new = hash.get(args.at(2), hash.due_by()).is_none();
    if is_new {
        hash.keep_fields([args.at(2)]);
        set_field(&mut hash, args.at(2), args.at(3), NewExpiry::Clear);
        hash.commit_fields(EVENT, || [args.at(2)]);
    } else {
        hash.leave();
    }
    reply.integer(is_new.into());
    Ok(())
}
