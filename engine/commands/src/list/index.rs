//! LINDEX and LSET: read or replace the element at an index.

use super::pieces;
use crate::element::reply_element;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::number::integer;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::collection::Collection;
use engine::value::list::{End, List, NodeLimit};

pub(super) const LINDEX: Command = Command {
    head: Head::read("lindex", Needs::List(pieces::at_index), Route::ByKey),
    arity: Arity::Exactly(3),
    flags: Flags::READONLY,
    acl: Acl::LIST,
    keys: &[KeySpec::at(1, KeyFlags::RO_ACCESS)],
    tips: &[],
    docs: Docs::new(
        "list",
        "1.0.0",
        "O(N) for N elements between the index and the nearer end of the list",
        "Returns the element at an index of a list",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("index", ArgumentKind::Integer),
    ]),
    run: Run::OneShard(look),
    subcommands: &[],
};

pub(super) const LSET: Command = Command {
    head: Head::write("lset", Needs::List(pieces::replaced), Route::ByKey)
        .effect(WriteEffect::keeps_key_in_place(None)),
    arity: Arity::Exactly(4),
    keys: &[KeySpec::at(1, KeyFlags::RW.union(KeyFlags::UPDATE))],
    docs: Docs::new(
        "list",
        "1.0.0",
        "O(N) for N elements between the index and the nearer end of the list",
        "Replaces the element at an index of a list",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("index", ArgumentKind::Integer),
        Argument::new("element", ArgumentKind::String),
    ]),
    run: Run::OneShard(set),
    ..super::insert::LINSERT
};

const OUT_OF_LIST: CommandError = CommandError::new("ERR index out of range");

/// End that the index is counted from, and the number of elements between that end and the element.
fn distance(index: i64) -> (End, usize) {
    if index >= 0 {
        (End::Front, usize::try_from(index).unwrap_or(usize::MAX))
    } else {
        let distance = index.unsigned_abs() - 1;
        (End::Back, usize::try_from(distance).unwrap_or(usize::MAX))
    }
}

/// The index counted from the front of a list of `len` elements.
pub(super) fn within(index: i64, len: usize) -> Result<usize, CommandError> {
    let index = match distance(index) {
        (End::Front, skip) => Some(skip),
        (End::Back, skip) => len.checked_sub(skip.saturating_add(1)),
    };
    index.filter(|index| *index < len).ok_or(OUT_OF_LIST)
}

fn look(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let Some(list) = context.read_as::<List>(args.at(1))? else {
        reply.null();
        return Ok(());
    };
    let (end, skip) = distance(integer(args.at(2))?);
    list.get(end, skip, |element| reply_element(reply, element))
        .unwrap_or_else(|| reply.null());
    Ok(())
}

fn set(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let (index, element) = (args.at(2), args.at(3));
    let list = context.edit::<List>(args.at(1))?;
    let mut list = list.ok_or(CommandError::NO_SUCH_KEY)?;
    let index = within(integer(index)?, list.len())?;
    let limit = NodeLimit::of(list.limits());
    list.keep_nodes(|chain| chain.for_set(index));
    list.make_room(element.len(), 1, limit);
    list.set(index, element, limit);
    list.settle(limit);
    list.commit(Event::list("lset"));
    reply.ok();
    Ok(())
}
