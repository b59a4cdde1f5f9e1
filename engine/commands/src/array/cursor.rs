//! ARINSERT, ARRING, ARSEEK, ARNEXT and ARLASTITEMS: the commands that use the cursor of an array.

use std::ops::Range;

use super::arguments::{INDEX, Span, VALUE, docs, parse_cursor, reply_index};
use super::get::{ARGET, ARSCAN, reply_with_gaps};
use super::set::{ARSET, set_from};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::number::integer;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Run};
use engine::command::value_use::KeyUse;
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::array::{Array, MAX_INDEX};
use engine::value::piece::Wants;

pub(super) const ARINSERT: Command = Command {
    head: Head::write("arinsert", Needs::Array(want_inserted), Route::ByKey)
        .effect(WriteEffect::keeps_key_by_copy(None)),
    arity: Arity::AtLeast(3),
    docs: docs(
        "O(N) for N values",
        "Writes values at the cursor of an array and returns the last index",
    )
    .arguments(&[Argument::key(), VALUE.multiple()]),
    run: Run::OneShard(arinsert),
    ..ARSET
};

pub(super) const ARRING: Command = Command {
    head: Head::write("arring", Needs::Array(want_ring), Route::ByKey).effect(
        WriteEffect::by_copy(Some(|args, _| ring_size(args).map(drop))),
    ),
    arity: Arity::AtLeast(4),
    flags: Flags::WRITE.union(Flags::DENYOOM),
    docs: docs(
        "O(N) for N values, plus O(M) for M elements if the size changes",
        "Writes values to an array as a ring of a given size and returns the last index",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("size", ArgumentKind::Integer),
        VALUE.multiple(),
    ]),
    run: Run::OneShard(arring),
    ..ARSET
};

pub(super) const ARSEEK: Command = Command {
    head: Head::write("arseek", Needs::Value, Route::ByKey).effect(WriteEffect::keeps_key_by_copy(
        Some(|args, _| parse_cursor(args.at(2)).map(drop)),
    )),
    arity: Arity::Exactly(3),
    flags: Flags::WRITE.union(Flags::FAST),
    docs: docs("O(1)", "Moves the cursor of an array").arguments(&[Argument::key(), INDEX]),
    run: Run::OneShard(arseek),
    ..ARSET
};

pub(super) const ARNEXT: Command = Command {
    head: Head::read("arnext", Needs::Value, Route::ByKey),
    arity: Arity::Exactly(2),
    docs: docs("O(1)", "Returns the cursor of an array").arguments(&[Argument::key()]),
    run: Run::OneShard(arnext),
    ..ARGET
};

pub(super) const ARLASTITEMS: Command = Command {
    head: Head::read("arlastitems", Needs::Array(want_last), Route::ByKey),
    arity: Arity::AtLeast(3),
    docs: docs(
        "O(N) for N returned elements",
        "Returns the elements before the cursor of an array",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("count", ArgumentKind::Integer),
        Argument::word("rev", "REV").optional(),
    ]),
    run: Run::OneShard(arlastitems),
    ..ARSCAN
};

fn want_inserted(array: &Array, key: &KeyUse<'_>, wants: &mut Wants) -> Result<(), CommandError> {
    if let Some(next) = array.cursor.checked_add(key.args.len() as u64 - 2) {
        array.want_range(array.cursor, next - 1, wants);
    }
    Ok(())
}

fn arinsert(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let values = args.skip(2);
    let mut array = context.edit_or_create::<Array>(args.at(1))?;
    let first = array.cursor;
    let next = first
        .checked_add(values.len() as u64)
        .ok_or(CommandError::new("ERR insert index overflow"))?;
    set_from(&mut array, first, &values);
    array.cursor = next;
    array.counts(values.len());
    array.commit(Event::array("arinsert"));
    reply_index(reply, next - 1);
    Ok(())
}

fn ring_size(args: &Args<'_>) -> Result<u64, CommandError> {
    match integer(args.at(2)) {
        Ok(..=0) => Err(CommandError::new("ERR size must be positive")),
        Ok(size) => Ok(size as u64),
        Err(_) => Err(CommandError::new("ERR invalid size")),
    }
}

fn want_ring(array: &Array, key: &KeyUse<'_>, wants: &mut Wants) -> Result<(), CommandError> {
    let size = ring_size(key.args)?;
    if !array.fits_ring(size) {
        array.want_range(0, MAX_INDEX, wants);
        return Ok(());
    }
    let first = array.cursor % size;
    let last = first + (key.args.len() as u64 - 4);
    array.want_range(first, last.min(size - 1), wants);
    if let Some(wrapped) = last.checked_sub(size) {
        array.want_range(0, wrapped, wants);
    }
    Ok(())
}

fn arring(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let size = ring_size(args)?;
    let mut array = context.edit_or_create::<Array>(args.at(1))?;
    let ring = &mut *array;
    ring.fit_ring(size);
    for value in args.skip(3).iter() {
        let index = ring.cursor % size;
        ring.set(index, value.into());
        ring.cursor = index + 1;
    }
    reply_index(reply, ring.cursor - 1);
    array.counts(args.len() - 3);
    array.commit(Event::array("arring"));
    Ok(())
}

fn arseek(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let cursor = parse_cursor(args.at(2))?;
    let array = context.edit::<Array>(args.at(1))?;
    reply.integer(array.is_some().into());
    if let Some(mut array) = array {
        array.cursor = cursor;
        array.commit(Event::array("arseek"));
    }
    Ok(())
}

fn arnext(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    match context
        .read_as::<Array>(args.at(1))?
        .map_or(0, |array| array.cursor)
    {
        index @ ..=MAX_INDEX => reply_index(reply, index),
        _ => reply.null(),
    }
    Ok(())
}

/// The `count` indexes before the cursor, the older range first.
fn last_runs(array: &Array, count: u64) -> [Range<u64>; 2] {
    let end = array.end();
    let after_newest = if array.cursor == 0 { end } else { array.cursor };
    [
        end - count.saturating_sub(after_newest)..end,
        after_newest.saturating_sub(count)..after_newest,
    ]
}

fn want_last(array: &Array, key: &KeyUse<'_>, wants: &mut Wants) -> Result<(), CommandError> {
    let count = integer(key.args.at(2))?.clamp(0, array.count() as i64);
    for run in last_runs(array, count as u64)
        .iter()
        .filter(|run| !run.is_empty())
    {
        array.want_range(run.start, run.end - 1, wants);
    }
    Ok(())
}

fn arlastitems(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let wanted = integer(args.at(2)).map_err(|_| CommandError::new("ERR invalid COUNT"))?;
    let is_newest_first = args.is(3, "rev");
    let array = match args.len() {
        _ if wanted <= 0 => None,
        4 if !is_newest_first => return Err(CommandError::SYNTAX),
        5.. => return Err(CommandError::arity("arlastitems")),
        _ => context.read_as::<Array>(args.at(1))?,
    };
    let Some(array) = array else {
        reply.array(0);
        return Ok(());
    };
    let count = (wanted as u64).min(array.count() as u64);
    let [older, newer] = last_runs(array, count);
    let runs = if is_newest_first {
        [newer, older]
    } else {
        [older, newer]
    };
    reply.array(count as usize);
    for run in runs.iter().filter(|run| !run.is_empty()) {
        let span = Span {
            start: run.end - 1,
            end: run.start,
        };
        reply_with_gaps(
            reply,
            array,
            if is_newest_first {
                span
            } else {
                span.ascending()
            },
        );
    }
    Ok(())
}
