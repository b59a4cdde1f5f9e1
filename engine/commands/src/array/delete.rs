//! ARDEL and ARDELRANGE. The other elements keep their indexes.

use super::arguments::{END, INDEX, START, Span, check_indexes, docs, want_indexes};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Removes, Route, Undo, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Run};
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::array::Array;

pub(super) const ARDEL: Command = Command {
    head: Head::write("ardel", Needs::Array(want_indexes::<1>), Route::ByKey).effect(WriteEffect {
        undo: Undo::Copy,
        removes: Removes::OnePerArgument,
        check: Some(|args, _| check_indexes(args, 1)),
    }),
    arity: Arity::AtLeast(3),
    flags: Flags::WRITE.union(Flags::FAST),
    keys: &[KeySpec::at(1, KeyFlags::RW.union(KeyFlags::DELETE))],
    docs: docs(
        "O(N) for N indexes",
        "Deletes elements of an array and returns their number",
    )
    .arguments(&[Argument::key(), INDEX.multiple()]),
    run: Run::OneShard(ardel),
    ..super::set::ARSET
};

pub(super) const ARDELRANGE: Command = Command {
    head: Head::write("ardelrange", Needs::Array(want_indexes::<1>), Route::ByKey)
        .effect(WriteEffect::by_copy(Some(|args, _| check_ranges(args)))),
    arity: Arity::AtLeast(4),
    flags: Flags::WRITE,
    docs: docs(
        "O(N) for N ranges and deleted elements",
        "Deletes the elements in ranges of an array and returns their number",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("range", ArgumentKind::Block(&[START, END])).multiple(),
    ]),
    run: Run::OneShard(ardelrange),
    ..ARDEL
};

fn check_ranges(args: &Args<'_>) -> Result<(), CommandError> {
    if !args.len().is_multiple_of(2) {
        return Err(CommandError::arity("ardelrange"));
    }
    check_indexes(args, 1)
}

fn ardel(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    check_indexes(args, 1)?;
    reply.count(delete(context, args, 1, Event::array("ardel"))?);
    Ok(())
}

fn ardelrange(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    check_ranges(args)?;
    reply.count(delete(context, args, 2, Event::array("ardelrange"))?);
    Ok(())
}

/// Returns the number of deleted elements. Invariant: the arguments were checked.
fn delete(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    words_per_range: usize,
    event: Event,
) -> Result<usize, CommandError> {
    let Some(mut array) = context.edit::<Array>(args.at(1))? else {
        return Ok(0);
    };
    let before = array.count();
    for at in (2..args.len()).step_by(words_per_range) {
        let span = Span::parse(args.at(at), args.at(at + words_per_range - 1))?.ascending();
        array.remove(span.start, span.end);
    }
    let deleted = before - array.count();
    if deleted == 0 {
        array.leave();
    } else {
        array.counts(deleted);
        array.commit(event);
    }
    Ok(deleted)
}
