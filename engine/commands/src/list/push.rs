//! LPUSH, RPUSH, LPUSHX and RPUSHX.

use super::direction::pushed;
use super::pieces;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Handler, Run};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::shard::guard::Guard;
use engine::value::collection::Collection;
use engine::value::list::{End, List, NodeLimit};

const ARGUMENTS: &[Argument] = &[
    Argument::key(),
    Argument::new("element", ArgumentKind::String).multiple(),
];

const EFFECT: WriteEffect = WriteEffect::keeps_key_in_place(None);

const fn row(head: Head, docs: Docs, handler: Handler) -> Command {
    Command {
        head,
        arity: Arity::AtLeast(3),
        flags: Flags::WRITE.union(Flags::DENYOOM).union(Flags::FAST),
        docs: docs.arguments(ARGUMENTS),
        run: Run::OneShard(handler),
        ..super::insert::LINSERT
    }
}

const COMPLEXITY: &str = "O(1) for each element";

pub(super) const LPUSH: Command = row(
    Head::write("lpush", Needs::List(pieces::none), Route::ByKey).effect(EFFECT),
    Docs::new(
        "list",
        "1.0.0",
        COMPLEXITY,
        "Adds elements to the front of a list, or creates the list",
    )
    .history(&[("2.4.0", "Takes any number of elements.")]),
    |context, args, reply| push(context, args, reply, End::Front),
);

pub(super) const RPUSH: Command = row(
    Head::write("rpush", Needs::List(pieces::none), Route::ByKey).effect(EFFECT),
    Docs::new(
        "list",
        "1.0.0",
        COMPLEXITY,
        "Adds elements to the end of a list, or creates the list",
    )
    .history(&[("2.4.0", "Takes any number of elements.")]),
    |context, args, reply| push(context, args, reply, End::Back),
);

pub(super) const LPUSHX: Command = row(
    Head::write("lpushx", Needs::List(pieces::none), Route::ByKey).effect(EFFECT),
    Docs::new(
        "list",
        "2.2.0",
        COMPLEXITY,
        "Adds elements to the front of a list only if it exists",
    )
    .history(&[("4.0.0", "Takes any number of elements.")]),
    |context, args, reply| push_if_there(context, args, reply, End::Front),
);

pub(super) const RPUSHX: Command = row(
    Head::write("rpushx", Needs::List(pieces::none), Route::ByKey).effect(EFFECT),
    Docs::new(
        "list",
        "2.2.0",
        COMPLEXITY,
        "Adds elements to the end of a list only if it exists",
    )
    .history(&[("4.0.0", "Takes any number of elements.")]),
    |context, args, reply| push_if_there(context, args, reply, End::Back),
);

fn push(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
    end: End,
) -> Result<(), CommandError> {
    let list = context.edit_or_create(args.at(1))?;
    push_all(list, args, reply, end);
    Ok(())
}

fn push_if_there(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
    end: End,
) -> Result<(), CommandError> {
    match context.edit(args.at(1))? {
        Some(list) => push_all(list, args, reply, end),
        None => reply.integer(0),
    }
    Ok(())
}

fn push_all(mut list: Guard<'_, List>, args: &Args<'_>, reply: &mut ReplyWriter<'_>, end: End) {
    let limit = NodeLimit::of(list.limits());
    let elements = args.skip(2);
    let bytes = elements.iter().map(<[u8]>::len).sum();
    list.keep_for_push(end, elements.len());
    list.make_room(bytes, elements.len(), limit);
    for element in elements.iter() {
        list.push(end, element, limit);
    }
    reply.count(list.len());
    list.counts(elements.len());
    list.commit(pushed(end));
}
