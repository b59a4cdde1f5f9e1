//! LMOVE and RPOPLPUSH: move an element from one list to another.
//!
//! The source's shard returns a copy of the element. If the element may move, the source removes it and the destination adds
//! the copy. Nothing is changed before that decision, so there is nothing to roll back.
//!
//! BLMOVE and BRPOPLPUSH use the same functions, which therefore ignore arguments after the ones they know.

use super::direction::{ENDS, end, popped, pushed};
use super::pieces;
use super::pop::finish_pop;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::payload::Payload;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run, Steps};
use engine::command::syntax::Check;
use engine::effect::log_form::ShardLog;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::collection::Variant;
use engine::value::list::{End, List, NodeLimit};

pub(super) const SOURCE: usize = 1;
pub(super) const DESTINATION: usize = 2;
pub(crate) const KEYS: &[KeySpec] = &[
    KeySpec::at(SOURCE, KeyFlags::RW_ACCESS_DELETE),
    KeySpec::at(DESTINATION, KeyFlags::RW.union(KeyFlags::INSERT)),
];
pub(super) const NAMES: [Argument; 2] = [
    Argument::new("source", ArgumentKind::Key(0)),
    Argument::new("destination", ArgumentKind::Key(1)),
];

pub(super) const LMOVE: Command = Command {
    head: Head::write("lmove", Needs::List(pieces::end_of_source), Route::ByKey)
        .effect(WriteEffect::in_place(Some(CHECK))),
    arity: Arity::Exactly(5),
    flags: Flags::WRITE.union(Flags::DENYOOM),
    acl: Acl::LIST,
    keys: KEYS,
    tips: &[],
    docs: Docs::new(
        "list",
        "6.2.0",
        "O(1)",
        "Moves an element from one list to another and returns it",
    )
    .arguments(&[
        NAMES[0],
        NAMES[1],
        Argument::new("wherefrom", ENDS),
        Argument::new("whereto", ENDS),
    ]),
    run: Run::ReadThenWrite(&BY_WORDS),
    subcommands: &[],
};

pub(super) const RPOPLPUSH: Command = Command {
    head: Head::write(
        "rpoplpush",
        Needs::List(pieces::last_of_source),
        Route::ByKey,
    )
    .effect(WriteEffect::in_place(None)),
    arity: Arity::Exactly(3),
    docs: Docs::new(
        "list",
        "1.2.0",
        "O(1)",
        "Moves the last element of a list to the front of another and returns it",
    )
    .arguments(&NAMES)
    .deprecated("6.2.0", "`LMOVE` with the `RIGHT` and `LEFT` arguments"),
    run: Run::ReadThenWrite(&BACK_TO_FRONT),
    ..LMOVE
};

pub(crate) const BY_WORDS: Steps = Steps {
    gather: |context, args, key| gather(context, args, key, Ends::by_words(args)),
    decide: |args, payloads, reply| decide_now(args, payloads, reply, Ends::by_words(args)),
    apply: |context, args, key, payload| apply(context, args, key, payload, Ends::by_words(args)),
};

pub(crate) const BACK_TO_FRONT: Steps = Steps {
    gather: |context, args, key| gather(context, args, key, Ok(Ends::BACK_TO_FRONT)),
    decide: |args, payloads, reply| decide_now(args, payloads, reply, Ok(Ends::BACK_TO_FRONT)),
    apply: |context, args, key, payload| {
        apply(context, args, key, payload, Ok(Ends::BACK_TO_FRONT))
    },
};

/// End of the source to pop from, and end of the destination to push to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ends {
    pub(super) from: End,
    pub(super) to: End,
}

impl Ends {
    /// Ends used by RPOPLPUSH and BRPOPLPUSH.
    pub(crate) const BACK_TO_FRONT: Ends = Ends {
        from: End::Back,
        to: End::Front,
    };

    /// Ends given by the two arguments after the keys of LMOVE and BLMOVE.
    pub(crate) fn by_words(args: &Args<'_>) -> Result<Ends, CommandError> {
        Ok(Ends {
            from: end(args.at(3))?,
            to: end(args.at(4))?,
        })
    }
}

/// Result of a command that pops an element from one of its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// An element was found, and the reply is written.
    Found,
    /// All keys are empty. No reply is written yet.
    NothingThere,
}

/// Gather step: [`Payload::Bytes`] with the element for the source, [`Payload::Present`] for an existing destination.
pub(crate) fn gather(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    key: usize,
    ends: Result<Ends, CommandError>,
) -> Payload {
    let Ok(ends) = ends else {
        return Payload::Nothing;
    };
    match context.peek(args.at(key)).map(|entry| entry.value()) {
        None => Payload::Nothing,
        Some(value) => match List::of(value) {
            None => Payload::WrongType,
            Some(_) if key == DESTINATION => Payload::Present,
            Some(list) => list
                .peek(ends.from, |element| Payload::Bytes(element.to_vec()))
                .unwrap_or(Payload::Nothing),
        },
    }
}

fn decide_now(
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
    ends: Result<Ends, CommandError>,
) -> Result<(), CommandError> {
    if decide(args, payloads, reply, ends)? == Outcome::NothingThere {
        reply.null();
    }
    Ok(())
}

/// Replies with the element and passes it to the destination, if there is one.
pub(crate) fn decide(
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
    ends: Result<Ends, CommandError>,
) -> Result<Outcome, CommandError> {
    let [source, destination] = payloads else {
        unreachable!("two keys were gathered")
    };
    let gathered = (source.take(), destination.take());
    ends?;
    match gathered {
        (Payload::WrongType, _) => Err(CommandError::WRONG_TYPE),
        (Payload::Bytes(_), Payload::WrongType) => Err(CommandError::WRONG_TYPE),
        (Payload::Bytes(element), _) => {
            reply.bulk(&element);
            if args.at(SOURCE) != args.at(DESTINATION) {
                *source = Payload::Present;
            }
            *destination = Payload::Bytes(element);
            Ok(Outcome::Found)
        }
        _ => Ok(Outcome::NothingThere),
    }
}

/// Apply step: removes the element from the source or adds it to the destination.
pub(crate) fn apply(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    key: usize,
    payload: Payload,
    ends: Result<Ends, CommandError>,
) {
    let Ok(Ends { from, to }) = ends else {
        return;
    };
    let (source, destination) = (args.at(SOURCE), args.at(DESTINATION));
    let owned_slots = context.shard().owned_slots();
    let is_all_here = owned_slots.holds(source) && owned_slots.holds(destination);
    match payload {
        // The call for the destination makes both changes, because the push event must precede the pop event.
        Payload::Present if is_all_here => {}
        // Both shards log the same command; the log keeps it once.
        Payload::Present => {
            log_without_timeout(context.log(), args);
            take(context, source, from);
            // The push event of the other shard comes first.
            context.shard().rank_notices(u32::MAX);
        }
        Payload::Bytes(element) if is_all_here => {
            log_without_timeout(context.log(), args);
            if source == destination {
                rotate(context, source, &element, from, to);
            } else {
                add(context, destination, &element, to);
                take(context, source, from);
            }
        }
        Payload::Bytes(element) => {
            log_without_timeout(context.log(), args);
            add(context, args.at(key), &element, to);
        }
        _ => {}
    }
}

/// Logs a blocking command as its non-blocking variant.
fn log_without_timeout(log: &mut ShardLog, args: &Args<'_>) {
    let (source, destination) = (args.at(SOURCE), args.at(DESTINATION));
    match (args.get(3), args.get(4)) {
        (Some(from), Some(to)) => log.instead(&[b"LMOVE", source, destination, from, to]),
        _ => log.instead(&[b"RPOPLPUSH", source, destination]),
    }
}

fn take(context: &mut ShardContext<'_>, key: &[u8], from: End) {
    let Ok(Some(list)) = context.edit(key) else {
        return;
    };
    finish_pop(list, from, 1);
    // The push already counts as the one change of this command.
    context.counts(0);
}

fn add(context: &mut ShardContext<'_>, key: &[u8], element: &[u8], to: End) {
    if let Ok(mut list) = context.edit_or_create::<List>(key) {
        let limit = NodeLimit::of(list.limits());
        list.keep_for_push(to, 1);
        list.make_room(element.len(), 1, limit);
        list.push(to, element, limit);
        list.commit(pushed(to));
    }
}

/// Moves an element within one list. The list is never empty in between, so the key and its expiry stay.
fn rotate(context: &mut ShardContext<'_>, key: &[u8], element: &[u8], from: End, to: End) {
    let Ok(Some(mut list)) = context.edit::<List>(key) else {
        return;
    };
    let limit = NodeLimit::of(list.limits());
    list.drop_at_end(from, 1);
    list.keep_for_push(to, 1);
    list.make_room(element.len(), 1, limit);
    list.push(to, element, limit);
    list.settle(limit);
    list.commit(pushed(to));
    context.also(key, popped(from));
}

pub(super) const CHECK: Check = |args, _| Ends::by_words(args).map(drop);
