//! ZPOPMIN and ZPOPMAX: remove and return the members with the lowest or highest scores. Also the steps that ZMPOP and the
//! blocking variants share.

use super::reply::write_members;
use crate::element::reply_text;
use engine::command::args::Args;
use engine::command::bounded_number::non_negative;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Removes, Route, Undo, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::payload::Payload;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::command::syntax::key_and_count;
use engine::effect::event::Event;
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::shard::context::ShardContext;
use engine::value::collection::{Collection, Variant};
use engine::value::sorted_set::{Draft, SortedSet, Walk};
use std::ops::Range;

const KEYS: &[KeySpec] = &[KeySpec::at(1, KeyFlags::RW_ACCESS_DELETE)];
const ARGUMENTS: &[Argument] = &[
    Argument::key(),
    Argument::new("count", ArgumentKind::Integer).optional(),
];

const EFFECT: WriteEffect = WriteEffect {
    undo: Undo::InPlace,
    removes: Removes::OneWithoutCount,
    check: Some(key_and_count),
};

/// Common parts of both command rows.
const fn row(head: Head, summary: &'static str, run: Run) -> Command {
    Command {
        head,
        arity: Arity::AtLeast(2),
        keys: KEYS,
        docs: Docs::new(
            "sorted-set",
            "5.0.0",
            "O(log(N)*M) with N members, M of them removed",
            summary,
        )
        .arguments(ARGUMENTS),
        run,
        ..super::remove::ZREM
    }
}

pub(super) const ZPOPMIN: Command = row(
    Head::write("zpopmin", Needs::Value, Route::ByKey).effect(EFFECT),
    "Removes and returns the lowest-scored members of a sorted set",
    Run::OneShard(zpopmin),
);

pub(super) const ZPOPMAX: Command = row(
    Head::write("zpopmax", Needs::Value, Route::ByKey).effect(EFFECT),
    "Removes and returns the highest-scored members of a sorted set",
    Run::OneShard(zpopmax),
);

/// End of a sorted set from which members are popped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// The lowest scores.
    Min,
    /// The highest scores.
    Max,
}

impl End {
    /// Parses the argument at index `at`: `MIN` or `MAX`.
    pub(crate) fn parse(args: &Args<'_>, at: usize) -> Result<End, CommandError> {
        match () {
            () if args.is(at, "min") => Ok(End::Min),
            () if args.is(at, "max") => Ok(End::Max),
            () => Err(CommandError::SYNTAX),
        }
    }

    /// Up to `count` members, beginning at this end.
    fn walk(self, set: &SortedSet, count: usize) -> Walk<'_> {
        let ranks = self.ranks(set.len(), count);
        match self {
            End::Min => set.walk(ranks),
            End::Max => set.walk_back(ranks),
        }
    }

    fn ranks(self, len: usize, count: usize) -> Range<usize> {
        let count = count.min(len);
        match self {
            End::Min => 0..count,
            End::Max => len - count..len,
        }
    }

    fn event(self) -> Event {
        Event::sorted_set(match self {
            End::Min => "zpopmin",
            End::Max => "zpopmax",
        })
    }

    /// Name of the command that pops from this end, for log entries.
    fn command(self) -> &'static [u8] {
        match self {
            End::Min => b"ZPOPMIN",
            End::Max => b"ZPOPMAX",
        }
    }
}

fn zpopmin(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    pop(context, args, reply, End::Min)
}

fn zpopmax(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    pop(context, args, reply, End::Max)
}

fn pop(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
    end: End,
) -> Result<(), CommandError> {
    let (count, nested) = match args.len() {
        2 => (1, false),
        3 => {
            let count = usize::try_from(non_negative(args.at(2))?).unwrap_or(usize::MAX);
            (count, reply.protocol() == Protocol::Resp3)
        }
        _ => return Err(CommandError::SYNTAX),
    };
    let guard = context.edit::<SortedSet>(args.at(1))?;
    let Some(mut guard) = guard.filter(|_| count > 0) else {
        reply.array(0);
        return Ok(());
    };
    if nested {
        write_members(reply, end.walk(&guard, count), true);
    } else {
        let members = end.walk(&guard, count);
        reply.array(members.len() * 2);
        for (member, score) in members {
            reply_text(reply, member);
            reply.double(score);
        }
    }
    let ranks = end.ranks(guard.len(), count);
    guard.counts(ranks.len());
    guard.drop_ranks(ranks);
    guard.commit(end.event());
    Ok(())
}

/// Gather step of a command that pops from one of several keys: returns up to `count` members from `end` as
/// a [`Draft`]. They stay in the set until [`take`] removes them.
pub(crate) fn offer(context: &mut ShardContext<'_>, key: &[u8], end: End, count: usize) -> Payload {
    let Some(entry) = context.peek(key) else {
        return Payload::Nothing;
    };
    match SortedSet::of(entry.value()) {
        None => Payload::WrongType,
        Some(set) => {
            let members = end.walk(set, count);
            let mut draft = Draft::with_capacity(members.len());
            members.for_each(|(member, score)| {
                member.with_bytes(|bytes| draft.push(score, bytes));
            });
            Payload::custom(draft)
        }
    }
}

/// Picks the first key that offers members and clears the payloads of all others. Errors: a key before it has another type.
pub(crate) fn choose(payloads: &mut [Payload]) -> Result<Option<(usize, &Draft)>, CommandError> {
    let first = payloads
        .iter()
        .position(|payload| matches!(payload, Payload::Custom(_) | Payload::WrongType));
    for (index, payload) in payloads.iter_mut().enumerate() {
        if Some(index) != first {
            payload.take();
        }
    }
    match first.map(|index| (index, payloads[index].as_custom())) {
        Some((index, Some(draft))) => Ok(Some((index, draft))),
        Some(_) => Err(CommandError::WRONG_TYPE),
        None => Ok(None),
    }
}

/// Log entry for members that ZMPOP or a blocking variant popped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PopLog {
    /// `ZPOPMIN key`
    One,
    /// `ZPOPMIN key count`
    Counted,
}

/// Apply step: removes the members that [`offer`] returned.
pub(crate) fn take(
    context: &mut ShardContext<'_>,
    key: &[u8],
    end: End,
    payload: Payload,
    log: PopLog,
) {
    let Some(draft) = payload.into_custom::<Draft>() else {
        return;
    };
    let Ok(Some(mut guard)) = context.edit::<SortedSet>(key) else {
        return;
    };
    let ranks = end.ranks(guard.len(), draft.len());
    guard.counts(ranks.len());
    guard.drop_ranks(ranks);
    let mut count = itoa::Buffer::new();
    let count = count.format(draft.len()).as_bytes();
    match log {
        PopLog::One => guard.log().instead(&[end.command(), key]),
        PopLog::Counted => guard.log().instead(&[end.command(), key, count]),
    }
    guard.commit(end.event());
}

/// Replies with the key and its members, `[key, [[member, score], ..]]` in both protocols.
pub(crate) fn write_popped(reply: &mut ReplyWriter<'_>, key: &[u8], draft: &Draft) {
    reply.array(2);
    reply.bulk(key);
    reply.array(draft.len());
    for (score, member) in draft.iter() {
        reply.array(2);
        reply.bulk(member);
        reply.double(score);
    }
}
