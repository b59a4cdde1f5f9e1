//! ARSET and ARMSET: write at given indexes.

use super::arguments::{INDEX, VALUE, check_indexes, docs, parse_index, want_indexes};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Run};
use engine::command::value_use::KeyUse;
use engine::effect::event::Event;
use engine::packed::element::Element;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::array::Array;
use engine::value::piece::Wants;

pub(super) const ARSET: Command = Command {
    head: Head::write("arset", Needs::Array(want_set), Route::ByKey).effect(
        WriteEffect::keeps_key_by_copy(Some(|args, _| first_index(args).map(drop))),
    ),
    arity: Arity::AtLeast(4),
    flags: Flags::WRITE.union(Flags::DENYOOM).union(Flags::FAST),
    keys: &[KeySpec::at(1, KeyFlags::RW.union(KeyFlags::UPDATE))],
    docs: docs(
        "O(N) for N values",
        "Sets consecutive elements of an array and returns how many are new",
    )
    .arguments(&[Argument::key(), INDEX, VALUE.multiple()]),
    run: Run::OneShard(arset),
    ..super::get::ARGET
};

pub(super) const ARMSET: Command = Command {
    head: Head::write("armset", Needs::Array(want_indexes::<2>), Route::ByKey).effect(
        WriteEffect::keeps_key_by_copy(Some(|args, _| check_pairs(args))),
    ),
    arity: Arity::AtLeast(4),
    docs: docs(
        "O(N) for N values",
        "Sets elements of an array at any indexes and returns how many are new",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("data", ArgumentKind::Block(&[INDEX, VALUE])).multiple(),
    ]),
    run: Run::OneShard(armset),
    ..ARSET
};

fn first_index(args: &Args<'_>) -> Result<u64, CommandError> {
    let first = parse_index(args.at(2))?;
    match first.checked_add(args.len() as u64 - 3) {
        Some(_) => Ok(first),
        None => Err(CommandError::new("ERR array index overflow")),
    }
}

fn check_pairs(args: &Args<'_>) -> Result<(), CommandError> {
    if !args.len().is_multiple_of(2) {
        return Err(CommandError::arity("armset"));
    }
    check_indexes(args, 2)
}

pub(super) fn set_from(array: &mut Array, first: u64, values: &Args<'_>) {
    array.set_run(first, &mut values.iter().map(Element::from));
}

fn want_set(array: &Array, key: &KeyUse<'_>, wants: &mut Wants) -> Result<(), CommandError> {
    let first = first_index(key.args)?;
    array.want_range(first, first + (key.args.len() as u64 - 4), wants);
    Ok(())
}

fn arset(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let first = first_index(args)?;
    let mut array = context.edit_or_create::<Array>(args.at(1))?;
    let before = array.count();
    set_from(&mut array, first, &args.skip(3));
    reply.count(array.count() - before);
    array.counts(args.len() - 3);
    array.commit(Event::array("arset"));
    Ok(())
}

fn armset(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    check_pairs(args)?;
    let mut array = context.edit_or_create::<Array>(args.at(1))?;
    let before = array.count();
    for (index, value) in args.skip(2).pairs() {
        array.set(parse_index(index)?, value.into());
    }
    reply.count(array.count() - before);
    array.counts(args.len() / 2 - 1);
    array.commit(Event::array("armset"));
    Ok(())
}
