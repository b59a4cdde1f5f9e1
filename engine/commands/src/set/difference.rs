//! SDIFF and SDIFFSTORE: the difference between the first set and all others.

use super::combine::{answer, answering, apply, gather, gather_sources, lent_sets, store, storing};
use crate::lending::give_back;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::payload::Payload;
use engine::command::spec::{Command, Docs, Steps};
use engine::effect::event::Event;
use engine::packed::element::Element;
use engine::resp::reply::ReplyWriter;
use engine::value::set::{Set, difference};

const COST: &str = "O(N) for N members of all sets";

pub(super) const SDIFF: Command = answering(
    Head::read("sdiff", Needs::Value, Route::ByKey),
    Docs::new(
        "set",
        "1.0.0",
        COST,
        "Returns the difference between the first set and all others",
    ),
    &Steps {
        gather,
        decide: answer_with_difference,
        apply: give_back,
    },
);

pub(super) const SDIFFSTORE: Command = storing(
    Head::write("sdiffstore", Needs::Value, Route::ByKey).effect(WriteEffect::by_copy(None)),
    Docs::new(
        "set",
        "1.0.0",
        COST,
        "Stores the difference between the first set and all others at a key",
    ),
    &Steps {
        gather: gather_sources,
        decide: store_difference,
        apply: |context, args, key, payload| {
            apply(context, args, key, payload, Event::set("sdiffstore"))
        },
    },
);

fn answer_with_difference(
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let sets = lent_sets(args, 1, payloads)?;
    answer(reply, &of_lent(&sets));
    Ok(())
}

fn store_difference(
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let sets = lent_sets(args, 2, &payloads[1..])?;
    let members = of_lent(&sets).into_iter().collect();
    store(args, payloads, members, true, reply);
    Ok(())
}

fn of_lent<'c>(sets: &[Option<&'c Set>]) -> Vec<Element<'c>> {
    let [Some(first), others @ ..] = sets else {
        return Vec::new();
    };
    let others: Vec<&Set> = others.iter().flatten().copied().collect();
    difference(first, &others)
}
