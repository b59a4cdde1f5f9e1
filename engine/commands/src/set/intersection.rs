//! SINTER and SINTERSTORE: the intersection of several sets.

use super::combine::{
    SOURCES, answer, answering, apply, gather, gather_sources, lent_sets, store, storing,
};
use crate::lending::give_back;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::payload::Payload;
use engine::command::spec::{Command, Docs, Steps};
use engine::effect::event::Event;
use engine::packed::element::Element;
use engine::resp::reply::ReplyWriter;
use engine::value::collection::Collection;
use engine::value::set::{PackedMembers, Set, intersection};

pub(super) const COST: &str = "O(N*M) for N members of the smallest of M sets";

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

/// Members of the intersection. Empty if any key is missing.
pub(super) fn of_lent<'c>(sets: Vec<Option<&'c Set>>) -> impl Iterator<Item = Element<'c>> {
    let all: Option<Vec<&Set>> = sets.into_iter().collect();
    intersection(all.unwrap_or_default())
}
