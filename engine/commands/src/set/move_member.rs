//! SMOVE: moves a member from one set to another.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::payload::Payload;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run, Steps};
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::collection::Variant;
use engine::value::set::Set;

const SOURCE: usize = 1;
const DESTINATION: usize = 2;
const MEMBER: usize = 3;

pub(super) const SMOVE: Command = Command {
    head: Head::write("smove", Needs::Value, Route::ByKey).effect(WriteEffect::in_place(None)),
    arity: Arity::Exactly(4),
    keys: &[
        KeySpec::at(SOURCE, KeyFlags::RW_ACCESS_DELETE),
        KeySpec::at(DESTINATION, KeyFlags::RW.union(KeyFlags::INSERT)),
    ],
    docs: Docs::new(
        "set",
        "1.0.0",
        "O(1)",
        "Moves a member from one set to another",
    )
    .arguments(&[
        Argument::new("source", ArgumentKind::Key(0)),
        Argument::new("destination", ArgumentKind::Key(1)),
        Argument::new("member", ArgumentKind::String),
    ]),
    run: Run::ReadThenWrite(&Steps {
        gather,
        decide,
        apply,
    }),
    ..super::update::SREM
};

/// Returns [`Payload::Present`] for a set that contains the member, and empty bytes for one that does not.
fn gather(context: &mut ShardContext<'_>, args: &Args<'_>, key: usize) -> Payload {
    let Some(entry) = context.peek(args.at(key)) else {
        return Payload::Nothing;
    };
    match Set::of(entry.value()) {
        None => Payload::WrongType,
        Some(set) if set.contains(args.at(MEMBER)) => Payload::Present,
        Some(_) => Payload::Bytes(Vec::new()),
    }
}

fn decide(
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let [source, destination] = payloads else {
        unreachable!("two keys were gathered")
    };
    let (from, to) = (source.take(), destination.take());
    let has_member = match (from, to) {
        (Payload::Nothing, _) => false,
        (Payload::WrongType, _) | (_, Payload::WrongType) => return Err(CommandError::WRONG_TYPE),
        (from, _) => matches!(from, Payload::Present),
    };
    if has_member && args.at(SOURCE) != args.at(DESTINATION) {
        (*source, *destination) = (Payload::Present, Payload::Present);
    }
    reply.count(has_member.into());
    Ok(())
}

fn apply(context: &mut ShardContext<'_>, args: &Args<'_>, key: usize, payload: Payload) {
    if !matches!(payload, Payload::Present) {
        return;
    }
    let member = args.at(MEMBER);
    if key == SOURCE {
        if let Ok(Some(mut guard)) = context.edit::<Set>(args.at(key)) {
            guard.keep_members([member]);
            guard.remove(member);
            guard.commit(Event::set("srem"));
        }
    } else if let Ok(mut guard) = context.edit_or_create::<Set>(args.at(key)) {
        guard.keep_members([member]);
        let seed = guard.seed();
        let (set, limits, _) = guard.parts();
        if set.add(member, limits, seed) {
            guard.commit(Event::set("sadd"));
        } else {
            guard.leave();
        }
    }
}
