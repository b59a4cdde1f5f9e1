//! SUNION and SUNIONSTORE: the union of several sets.

use super::combine::{answer, answering, apply, gather, gather_sources, lent_sets, store, storing};
use crate::lending::give_back;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::payload::Payload;
use engine::command::spec::{Command, Docs, Steps};
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::value::set::union;

pub(super) const COST: &str = "O(N) for N members of all sets";

pub(super) const SUNION: Command = answering(
    Head::read("sunion", Needs::Value, Route::ByKey),
    Docs::new("set", "1.0.0", COST, "Returns the union of several sets"),
    &Steps {
        gather,
        decide: answer_with_union,
        apply: give_back,
    },
);

pub(super) const SUNIONSTORE: Command = storing(
    Head::write("sunionstore", Needs::Value, Route::ByKey).effect(WriteEffect::by_copy(None)),
    Docs::new(
        "set",
        "1.0.0",
        COST,
        "Stores the union of several sets at a key",
    ),
    &Steps {
        gather: gather_sources,
        decide: store_union,
        apply: |context, args, key, payload| {
            apply(context, args, key, payload, Event::set("sunionstore"))
        },
    },
);

fn answer_with_union(
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let sets: Vec<_> = lent_sets(args, 1, payloads)?
        .into_iter()
        .flatten()
        .collect();
    answer(reply, &union(&sets));
    Ok(())
}

fn store_union(
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let sets = lent_sets(args, 2, &payloads[1..])?;
    let sets: Vec<_> = sets.into_iter().flatten().collect();
    let members = union(&sets).into_iter().collect();
    store(args, payloads, members, true, reply);
    Ok(())
}
