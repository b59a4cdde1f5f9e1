//! LINSERT: inserts an element before or after another one.

use super::pieces;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::collection::Collection;
use engine::value::list::{List, NodeLimit, Side};

pub(super) const LINSERT: Command = Command {
    head: Head::write("linsert", Needs::List(pieces::up_to_pivot), Route::ByKey).effect(
        WriteEffect::keeps_key_in_place(Some(|args, _| side(args).map(drop))),
    ),
    arity: Arity::Exactly(5),
    flags: Flags::WRITE.union(Flags::DENYOOM),
    acl: Acl::LIST,
    keys: &[KeySpec::at(1, KeyFlags::RW.union(KeyFlags::INSERT))],
    tips: &[],
    docs: Docs::new(
        "list",
        "2.2.0",
        "O(N) for N elements before the pivot",
        "Inserts an element before or after another one in a list",
    )
    .arguments(&[
        Argument::key(),
        Argument::new(
            "where",
            ArgumentKind::OneOf(&[
                Argument::word("before", "BEFORE"),
                Argument::word("after", "AFTER"),
            ]),
        ),
        Argument::new("pivot", ArgumentKind::String),
        Argument::new("element", ArgumentKind::String),
    ]),
    run: Run::OneShard(insert),
    subcommands: &[],
};

fn insert(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let side = side(args)?;
    let (pivot, element) = (args.at(3), args.at(4));
    let Some(mut list) = context.edit::<List>(args.at(1))? else {
        reply.integer(0);
        return Ok(());
    };
    let limit = NodeLimit::of(list.limits());
    list.keep_nodes(|chain| chain.for_insert(pivot));
    list.make_room(element.len(), 1, limit);
    if list.insert(side, pivot, element, limit) {
        reply.count(list.len());
        list.commit(Event::list("linsert"));
    } else {
        reply.integer(-1);
        list.leave();
    }
    Ok(())
}

fn side(args: &Args<'_>) -> Result<Side, CommandError> {
    if args.is(2, "BEFORE") {
        Ok(Side::Before)
    } else if args.is(2, "AFTER") {
        Ok(Side::After)
    } else {
        Err(CommandError::SYNTAX)
    }
}
