//! LPOP and RPOP.

use super::direction::popped;
use super::pieces;
use crate::element::reply_element;
use engine::command::args::Args;
use engine::command::bounded_number::non_negative;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Removes, Route, Undo, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Handler, Run};
use engine::command::syntax::key_and_count;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::shard::guard::{Guard, Survival};
use engine::value::collection::Collection;
use engine::value::list::{End, List, NodeLimit};

const KEYS: &[KeySpec] = &[KeySpec::at(1, KeyFlags::RW_ACCESS_DELETE)];
const ARGUMENTS: &[Argument] = &[
    Argument::key(),
    Argument::new("count", ArgumentKind::Integer)
        .optional()
        .since("6.2.0"),
];

const EFFECT: WriteEffect = WriteEffect {
    undo: Undo::InPlace,
    removes: Removes::OneWithoutCount,
    check: Some(key_and_count),
};

const fn row(head: Head, summary: &'static str, handler: Handler) -> Command {
    Command {
        head,
        arity: Arity::AtLeast(2),
        flags: Flags::WRITE.union(Flags::FAST),
        keys: KEYS,
        docs: Docs::new("list", "1.0.0", "O(N) for N elements returned", summary)
            .arguments(ARGUMENTS)
            .history(&[("6.2.0", "Takes `count`.")]),
        run: Run::OneShard(handler),
        ..super::remove::LREM
    }
}

pub(super) const LPOP: Command = row(
    Head::write("lpop", Needs::List(pieces::pop_front), Route::ByKey).effect(EFFECT),
    "Removes and returns the first elements of a list",
    |context, args, reply| pop(context, args, reply, "lpop", End::Front),
);

pub(super) const RPOP: Command = row(
    Head::write("rpop", Needs::List(pieces::pop_back), Route::ByKey).effect(EFFECT),
    "Removes and returns the last elements of a list",
    |context, args, reply| pop(context, args, reply, "rpop", End::Back),
);

fn pop(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
    name: &str,
    end: End,
) -> Result<(), CommandError> {
    if args.len() > 3 {
        return Err(CommandError::arity(name));
    }
    let count = args.get(2).map(non_negative).transpose()?;
    let list = context.edit::<List>(args.at(1))?;
    match (list, count) {
        (None, None) => reply.null(),
        (None, Some(_)) => reply.null_array(),
        (Some(list), Some(0)) => {
            reply.array(0);
            list.leave();
        }
        (Some(list), None) => {
            list.peek(end, |element| reply_element(reply, element))
                .unwrap_or_else(|| reply.null());
            finish_pop(list, end, 1);
        }
        (Some(list), Some(count)) => {
            let count = usize::try_from(count).map_or(list.len(), |count| count.min(list.len()));
            reply_front(reply, &list, end, count);
            finish_pop(list, end, count);
        }
    }
    Ok(())
}

/// Writes an array of the `count` elements nearest to an end.
pub(super) fn reply_front(reply: &mut ReplyWriter<'_>, list: &List, end: End, count: usize) {
    reply.array(count);
    list.visit(end, 0, count, |element| reply_element(reply, element));
}

/// Removes `count` elements from an end and commits the change.
pub(crate) fn finish_pop(mut list: Guard<'_, List>, end: End, count: usize) -> Survival {
    let limit = NodeLimit::of(list.limits());
    list.drop_at_end(end, count);
    list.settle(limit);
    list.counts(count);
    list.commit(popped(end))
}
