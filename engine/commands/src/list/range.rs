//! LRANGE and LTRIM: return a range of elements, or remove all others.

use super::pieces;
use crate::element::reply_element;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::number::integer;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::collection::Collection;
use engine::value::list::{End, List, NodeLimit};

const ARGUMENTS: &[Argument] = &[
    Argument::key(),
    Argument::new("start", ArgumentKind::Integer),
    Argument::new("stop", ArgumentKind::Integer),
];

pub(super) const LRANGE: Command = Command {
    head: Head::read("lrange", Needs::List(pieces::in_range), Route::ByKey),
    arity: Arity::Exactly(4),
    docs: Docs::new(
        "list",
        "1.0.0",
        "O(S+N) for N elements returned, S elements away from the nearer end of the list",
        "Returns a range of elements of a list",
    )
    .arguments(ARGUMENTS),
    run: Run::OneShard(range),
    ..super::index::LINDEX
};

pub(super) const LTRIM: Command = Command {
    head: Head::write("ltrim", Needs::List(pieces::trimmed), Route::ByKey)
        .effect(WriteEffect::in_place(None)),
    arity: Arity::Exactly(4),
    docs: Docs::new(
        "list",
        "1.0.0",
        "O(N) for N elements removed",
        "Removes all elements outside a range from a list",
    )
    .arguments(ARGUMENTS),
    run: Run::OneShard(trim),
    ..super::remove::LREM
};

/// Inclusive range of indexes; negative ones count from the end.
#[derive(Clone, Copy)]
pub(super) struct Span {
    start: i64,
    stop: i64,
}

impl Span {
    pub(super) fn parse(args: &Args<'_>) -> Result<Span, CommandError> {
        Ok(Span {
            start: integer(args.at(2))?,
            stop: integer(args.at(3))?,
        })
    }

    /// Index of the first element and number of elements within a list of length `len`.
    pub(super) fn within(self, len: usize) -> (usize, usize) {
        let from_front = |index: i64| match index {
            0.. => index,
            _ => index.saturating_add(len as i64),
        };
        let start = from_front(self.start).max(0);
        let stop = from_front(self.stop).min(len as i64 - 1);
        if start > stop {
            (0, 0)
        } else {
            (start as usize, (stop - start + 1) as usize)
        }
    }
}

fn range(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let span = Span::parse(args)?;
    let Some(list) = context.read_as::<List>(args.at(1))? else {
        reply.array(0);
        return Ok(());
    };
    let (from, count) = span.within(list.len());
    reply.array(count);
    list.visit(End::Front, from, count, |element| {
        reply_element(reply, element)
    });
    Ok(())
}

fn trim(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let span = Span::parse(args)?;
    if let Some(mut list) = context.edit::<List>(args.at(1))? {
        let limit = NodeLimit::of(list.limits());
        let len = list.len();
        let (from, count) = span.within(len);
        list.drop_at_end(End::Back, len - from - count);
        list.drop_at_end(End::Front, from);
        list.settle(limit);
        list.counts(len - count);
        list.commit(Event::list("ltrim"));
    }
    reply.ok();
    Ok(())
}
