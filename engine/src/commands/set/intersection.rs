//! SINTER, SINTERCARD and SINTERSTORE: the intersection of several sets.

use super::combine::{
    SOURCES, answer, answering, apply, gather, gather_sources, lent_sets, store, storing,
};
use crate::command::args::Args;
use crate::command::error::CommandError;
use crate::command::flags::Flags;
use crate::command::head::{Head, Needs, Route, WriteEffect};
use crate::command::keys::{KeyFlags, KeySpec};
use crate::command::payload::Payload;
use crate::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run, Steps};
use crate::commands::lending::give_back;
use crate::effect::event::Event;
use crate::packed::element::Element;
use crate::resp::reply::ReplyWriter;
use crate::value::collection::Collection;
use crate::value::set::{PackedMembers, Set, intersection};
use crate::value::string::parse_int;

const COST: &str = "O(N*M) for N members of the smallest of M sets";

pub(super) const SINTER: Command = answering(
    Head::read("sinter", Needs::Value, Route::ByKey),
    Docs::new(
        "set",
        "1.0.0",
        COST,
        "Returns the intersection of several sets",
    ),
    &Steps {
        gather,
        decide: answer_with_intersection,
        apply: give_back,
    },
);

pub(super) const SINTERSTORE: Command = Command {
    keys: &[
        KeySpec::at(1, KeyFlags::RW.union(KeyFlags::UPDATE)),
        SOURCES,
    ],
    ..storing(
        Head::write("sinterstore", Needs::Value, Route::ByKey).effect(WriteEffect::by_copy(None)),
        Docs::new(
            "set",
            "1.0.0",
            COST,
            "Stores the intersection of several sets at a key",
        ),
        &Steps {
            gather: gather_sources,
            decide: store_intersection,
            apply: |context, args, key, payload| {
                apply(context, args, key, payload, Event::set("sinterstore"))
            },
        },
    )
};

pub(super) const SINTERCARD: Command = Command {
    head: Head::read("sintercard", Needs::Value, Route::ByKey),
    arity: Arity::AtLeast(3),
    flags: Flags::READONLY.union(Flags::MOVABLE_KEYS),
    keys: &[KeySpec::counted(1, KeyFlags::RO_ACCESS)],
    docs: Docs::new(
        "set",
        "7.0.0",
        COST,
        "Counts the members in the intersection of several sets",
    )
    .arguments(&[
        Argument::new("numkeys", ArgumentKind::Integer),
        Argument::key().multiple(),
        Argument::new("limit", ArgumentKind::Integer)
            .token("LIMIT")
            .optional(),
    ]),
    run: Run::ReadThenWrite(&Steps {
        gather,
        decide: count_intersection,
        apply: give_back,
    }),
    ..super::membership::SISMEMBER
};

fn answer_with_intersection(
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let sets = lent_sets(args, 1, payloads)?;
    answer(reply, &of_lent(sets).collect::<Vec<_>>());
    Ok(())
}

fn store_intersection(
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let sets = lent_sets(args, 2, &payloads[1..])?;
    let smallest = sets.iter().flatten().min_by_key(|set| set.len());
    let is_intset = smallest.is_some_and(|set| set.is_intset());
    let members: PackedMembers = of_lent(sets).collect();
    store(args, payloads, members, is_intset, reply);
    Ok(())
}

fn count_intersection(
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let limit = limit_of_count(args)?;
    let sets = lent_sets(args, 2, payloads)?;
    reply.count(of_lent(sets).take(limit).count());
    Ok(())
}

/// Parses SINTERCARD's arguments and returns its `LIMIT`, `usize::MAX` for 0 or none. Errors: also a wrong number of keys.
fn limit_of_count(args: &Args<'_>) -> Result<usize, CommandError> {
    let keys = parse_int(args.at(1))
        .and_then(|keys| usize::try_from(keys).ok())
        .filter(|keys| *keys > 0)
        .ok_or(CommandError::new("ERR numkeys should be greater than 0"))?;
    if keys > args.len() - 2 {
        return Err(CommandError::new(
            "ERR Number of keys can't be greater than number of args",
        ));
    }
    let mut limit = 0;
    for at in (2 + keys..args.len()).step_by(2) {
        let value = args.get(at + 1).filter(|_| args.is(at, "limit"));
        limit = parse_int(value.ok_or(CommandError::SYNTAX)?)
            .and_then(|limit| usize::try_from(limit).ok())
            .ok_or(CommandError::new("ERR LIMIT can't be negative"))?;
    }
    Ok(if limit == 0 { usize::MAX } else { limit })
}

/// Members of the intersection. Empty if any key is missing.
fn of_lent<'c>(sets: Vec<Option<&'c Set>>) -> impl Iterator<Item = Element<'c>> {
    let all: Option<Vec<&Set>> = sets.into_iter().collect();
    intersection(all.unwrap_or_default())
}
