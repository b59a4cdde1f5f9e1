//! Shared parts of SINTER, SUNION, SDIFF and their storing variants: the shards lend their sets, one core combines them, and
//! each set returns to its key. The shard of the destination stores the result.

use crate::element::reply_element;
use crate::lending::{give_back, lend, lent};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::Head;
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::payload::Payload;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run, Steps};
use engine::effect::event::Event;
use engine::packed::element::Element;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::shard::parcel::Parcel;
use engine::value::Value;
use engine::value::collection::Variant;
use engine::value::set::{PackedMembers, Set};

const ALL_KEYS: &[KeySpec] = &[KeySpec::range(1, -1, 1, KeyFlags::RO_ACCESS)];
/// Source keys of a storing command: all but the destination.
pub(super) const SOURCES: KeySpec = KeySpec::range(2, -1, 1, KeyFlags::RO_ACCESS);
const TARGET_AND_SOURCES: &[KeySpec] = &[KeySpec::at(1, KeyFlags::OW_UPDATE), SOURCES];

const SETS: &[Argument] = &[Argument::key().multiple()];
const DESTINATION_AND_SETS: &[Argument] = &[
    Argument::new("destination", ArgumentKind::Key(0)),
    Argument::new("key", ArgumentKind::Key(1)).multiple(),
];

/// Command row for a variant that replies with the combined members.
pub(super) const fn answering(head: Head, docs: Docs, steps: &'static Steps) -> Command {
    Command {
        head,
        arity: Arity::AtLeast(2),
        keys: ALL_KEYS,
        docs: docs.arguments(SETS),
        run: Run::ReadThenWrite(steps),
        ..super::membership::SMEMBERS
    }
}

/// Command row for a variant that stores the result at its first key.
pub(super) const fn storing(head: Head, docs: Docs, steps: &'static Steps) -> Command {
    Command {
        head,
        arity: Arity::AtLeast(3),
        flags: Flags::WRITE.union(Flags::DENYOOM),
        keys: TARGET_AND_SOURCES,
        docs: docs.arguments(DESTINATION_AND_SETS),
        run: Run::ReadThenWrite(steps),
        ..super::update::SADD
    }
}

/// Gather step: lends the set at a key.
pub(super) fn gather(context: &mut ShardContext<'_>, args: &Args<'_>, key: usize) -> Payload {
    lend(context, args.at(key), |value| Set::of(value).is_some())
}

/// Gather step of a storing command: skips the destination, whose old value is not needed.
pub(super) fn gather_sources(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    key: usize,
) -> Payload {
    if key == 1 {
        Payload::Nothing
    } else {
        gather(context, args, key)
    }
}

/// Sets lent for the arguments from index `first` on, `None` for a missing key. Errors: WRONGTYPE.
pub(super) fn lent_sets<'c>(
    args: &Args<'_>,
    first: usize,
    payloads: &'c [Payload],
) -> Result<Vec<Option<&'c Set>>, CommandError> {
    let values = lent(args, first, payloads)?;
    Ok(values
        .into_iter()
        .map(|value| value.and_then(Set::of))
        .collect())
}

/// Replies with the members.
pub(super) fn answer(reply: &mut ReplyWriter<'_>, members: &[Element<'_>]) {
    reply.set(members.len());
    for member in members {
        reply_element(reply, *member);
    }
}

/// Replies with the number of members and puts the result into the payload of the destination.
pub(super) fn store(
    args: &Args<'_>,
    payloads: &mut [Payload],
    members: PackedMembers,
    is_intset: bool,
    reply: &mut ReplyWriter<'_>,
) {
    reply.count(members.len());
    let decision = if members.is_empty() {
        Payload::Present
    } else {
        Payload::custom(NewSet { members, is_intset })
    };
    let destination = args.at(1);
    // If the destination is also a source, its lent value is given back first and the result replaces it afterwards.
    let source = (1..payloads.len())
        .find(|index| args.at(index + 1) == destination)
        .unwrap_or(0);
    payloads[0] = payloads[source].take();
    payloads[source] = decision;
}

/// Apply step: stores the result that [`store`] passed on, or gives a lent set back.
pub(super) fn apply(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    key: usize,
    payload: Payload,
    event: Event,
) {
    match payload {
        Payload::Custom(_) => {
            let NewSet { members, is_intset } =
                payload.into_custom().expect("the decision is a set");
            let set = Set::of_result(
                &members,
                is_intset,
                &context.limits().values,
                context.seed(),
            );
            let value = Value::Set(Box::new(set));
            context.install(args.at(key), Parcel::new(value, None), event);
        }
        Payload::Present => {
            context.delete(args.at(key), Event::DEL);
        }
        other => give_back(context, args, key, other),
    }
}

/// The arguments of [`Set::of_result`], on their way to the destination.
struct NewSet {
    members: PackedMembers,
    is_intset: bool,
}
