//! ZUNION, ZINTER, ZDIFF, their storing variants, and ZINTERCARD.

use super::combination::{Grammar, Operation};
use super::reply::write_members;
use super::source::{Source, lend_source, store};
use crate::lending::give_back;
use crate::odd_numbers::has_odd_number;
use crate::stored_result::log_result;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::payload::Payload;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run, Steps};
use engine::command::syntax::Check;
use engine::command::traits::{Release, Requires};
use engine::effect::event::Event;
use engine::packed::text::Text;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::sorted_set::Draft;

/// Index of the destination key.
const TARGET: usize = 1;

const READ_KEYS: &[KeySpec] = &[KeySpec::counted(1, KeyFlags::RO_ACCESS)];
const STORE_KEYS: &[KeySpec] = &[
    KeySpec::at(TARGET, KeyFlags::OW_UPDATE),
    KeySpec::counted(2, KeyFlags::RO_ACCESS),
];

const UNION_COST: &str = "O(N)+O(M*log(M)) for N members of all sets and M of the result";
const INTERSECTION_COST: &str =
    "O(N*K)+O(M*log(M)) at worst for N members of the smallest of K sets and M of the result";
const DIFFERENCE_COST: &str =
    "O(L+(N-K)log(N)) at worst for L members of all sets, N of the first set and K of the result";

const NUMKEYS: Argument = Argument::new("numkeys", ArgumentKind::Integer);
const WEIGHTS: Argument = Argument::new("weight", ArgumentKind::Integer)
    .token("WEIGHTS")
    .optional()
    .multiple();
const AGGREGATE: Argument = Argument::new(
    "aggregate",
    ArgumentKind::OneOf(&[
        Argument::word("sum", "SUM"),
        Argument::word("min", "MIN"),
        Argument::word("max", "MAX"),
        Argument::word("count", "COUNT").since("8.8.0"),
    ]),
)
.token("AGGREGATE")
.optional();
const WITHSCORES: Argument = Argument::word("withscores", "WITHSCORES").optional();
const DESTINATION: Argument = Argument::new("destination", ArgumentKind::Key(0));
const SOURCES: Argument = Argument::new("key", ArgumentKind::Key(1)).multiple();

const fn reading(head: Head, docs: Docs, steps: &'static Steps) -> Command {
    Command {
        head,
        arity: Arity::AtLeast(3),
        flags: Flags::READONLY.union(Flags::MOVABLE_KEYS),
        keys: READ_KEYS,
        docs,
        run: Run::ReadThenWrite(steps),
        ..super::score::ZSCORE
    }
}

const fn storing(head: Head, docs: Docs, steps: &'static Steps) -> Command {
    Command {
        head,
        arity: Arity::AtLeast(4),
        flags: Flags::WRITE
            .union(Flags::DENYOOM)
            .union(Flags::MOVABLE_KEYS),
        keys: STORE_KEYS,
        docs,
        run: Run::ReadThenWrite(steps),
        ..super::add::ZADD
    }
}

pub(super) const ZUNION: Command = reading(
    Head::read("zunion", Needs::Value, Route::ByKey),
    Docs::new(
        "sorted-set",
        "6.2.0",
        UNION_COST,
        "Returns the union of several sorted sets",
    )
    .arguments(&[
        NUMKEYS,
        Argument::key().multiple(),
        WEIGHTS,
        AGGREGATE,
        WITHSCORES,
    ]),
    &Steps {
        gather: lend_source,
        decide: |args, payloads, reply| answer(Operation::Union, "zunion", args, payloads, reply),
        apply: give_back,
    },
);

pub(super) const ZINTER: Command = reading(
    Head::read("zinter", Needs::Value, Route::ByKey),
    Docs::new(
        "sorted-set",
        "6.2.0",
        INTERSECTION_COST,
        "Returns the intersection of several sorted sets",
    )
    .arguments(&[
        NUMKEYS,
        Argument::key().multiple(),
        WEIGHTS,
        AGGREGATE,
        WITHSCORES,
    ]),
    &Steps {
        gather: lend_source,
        decide: |args, payloads, reply| {
            answer(Operation::Intersection, "zinter", args, payloads, reply)
        },
        apply: give_back,
    },
);

pub(super) const ZDIFF: Command = reading(
    Head::read("zdiff", Needs::Value, Route::ByKey),
    Docs::new(
        "sorted-set",
        "6.2.0",
        DIFFERENCE_COST,
        "Returns the difference between the first sorted set and all others",
    )
    .arguments(&[NUMKEYS, Argument::key().multiple(), WITHSCORES]),
    &Steps {
        gather: lend_source,
        decide: |args, payloads, reply| {
            answer(Operation::Difference, "zdiff", args, payloads, reply)
        },
        apply: give_back,
    },
);

pub(super) const ZINTERCARD: Command = reading(
    Head::read("zintercard", Needs::Value, Route::ByKey),
    Docs::new(
        "sorted-set",
        "7.0.0",
        "O(N*K) at worst with N members of the smallest of K sets",
        "Counts the members in the intersection of several sorted sets",
    )
    .arguments(&[
        NUMKEYS,
        Argument::key().multiple(),
        Argument::new("limit", ArgumentKind::Integer)
            .token("LIMIT")
            .optional(),
    ]),
    &Steps {
        gather: lend_source,
        decide: intersection_count,
        apply: give_back,
    },
);

pub(super) const ZUNIONSTORE: Command = storing(
    Head::write("zunionstore", Needs::Value, Route::ByKey)
        .effect(WriteEffect::by_copy(Some(|args, _| {
            check_store(Operation::Union, "zunionstore", args)
        })))
        .requires(Requires::ForOptions(release_of_options)),
    Docs::new(
        "sorted-set",
        "2.0.0",
        UNION_COST,
        "Stores the union of several sorted sets at a key",
    )
    .arguments(&[DESTINATION, NUMKEYS, SOURCES, WEIGHTS, AGGREGATE]),
    &Steps {
        gather: lend_sources,
        decide: |args, payloads, reply| {
            decide_store(Operation::Union, "zunionstore", args, payloads, reply)
        },
        apply: |context, args, key, payload| apply(context, args, key, payload, "zunionstore"),
    },
);

pub(super) const ZINTERSTORE: Command = storing(
    Head::write("zinterstore", Needs::Value, Route::ByKey)
        .effect(WriteEffect::by_copy(Some(CHECK_INTERSECTION)))
        .requires(Requires::ForOptions(release_of_options)),
    Docs::new(
        "sorted-set",
        "2.0.0",
        INTERSECTION_COST,
        "Stores the intersection of several sorted sets at a key",
    )
    .arguments(&[DESTINATION, NUMKEYS, SOURCES, WEIGHTS, AGGREGATE]),
    &Steps {
        gather: lend_sources,
        decide: |args, payloads, reply| {
            decide_store(
                Operation::Intersection,
                "zinterstore",
                args,
                payloads,
                reply,
            )
        },
        apply: |context, args, key, payload| apply(context, args, key, payload, "zinterstore"),
    },
);

pub(super) const ZDIFFSTORE: Command = storing(
    Head::write("zdiffstore", Needs::Value, Route::ByKey).effect(WriteEffect::by_copy(Some(
        |args, _| check_store(Operation::Difference, "zdiffstore", args),
    ))),
    Docs::new(
        "sorted-set",
        "6.2.0",
        DIFFERENCE_COST,
        "Stores the difference between the first sorted set and all others at a key",
    )
    .arguments(&[DESTINATION, NUMKEYS, SOURCES]),
    &Steps {
        gather: lend_sources,
        decide: |args, payloads, reply| {
            decide_store(Operation::Difference, "zdiffstore", args, payloads, reply)
        },
        apply: |context, args, key, payload| apply(context, args, key, payload, "zdiffstore"),
    },
);

/// Gather step of a storing command: skips the destination, whose old value is not needed.
fn lend_sources(context: &mut ShardContext<'_>, args: &Args<'_>, key: usize) -> Payload {
    if key == TARGET {
        Payload::Nothing
    } else {
        lend_source(context, args, key)
    }
}

fn answer(
    operation: Operation,
    name: &'static str,
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let grammar = Grammar {
        operation,
        name,
        count_at: 1,
        only_counts: false,
    };
    let keys = grammar.keys(args)?;
    let sources = Source::all(args, grammar.first_key(), payloads)?;
    let combination = grammar.parse(args, keys)?;
    let mut draft = combination.run(operation, &sources);
    draft.sort();
    let members = draft
        .iter()
        .map(|(score, member)| (Text::Bytes(member), score));
    write_members(reply, members, combination.with_scores);
    Ok(())
}

fn intersection_count(
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let grammar = Grammar {
        operation: Operation::Intersection,
        name: "zintercard",
        count_at: 1,
        only_counts: true,
    };
    let keys = grammar.keys(args)?;
    let sources = Source::all(args, grammar.first_key(), payloads)?;
    let combination = grammar.parse(args, keys)?;
    reply.count(combination.count_intersection(&sources));
    Ok(())
}

/// Computes the result and puts it into the last payload of the destination's key. If the destination is also a source, that
/// payload comes after the one that gives its lent value back.
fn decide_store(
    operation: Operation,
    name: &'static str,
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let grammar = Grammar {
        operation,
        name,
        count_at: 2,
        only_counts: false,
    };
    let keys = grammar.keys(args)?;
    let sources = Source::all(args, grammar.first_key(), &payloads[1..])?;
    let combination = grammar.parse(args, keys)?;
    let draft = combination.run(operation, &sources);
    reply.count(draft.len());
    let is_target = |source: &usize| args.at(grammar.first_key() + source) == args.at(TARGET);
    let named: Vec<usize> = (0..keys).filter(is_target).collect();
    let Some(last) = named.last() else {
        payloads[0] = Payload::custom(draft);
        return Ok(());
    };
    // The first payload of the key returns the lent value, then the last one replaces it.
    let first = payloads[named[0] + 1].take();
    payloads[0] = first;
    named
        .iter()
        .for_each(|source| drop(payloads[source + 1].take()));
    payloads[last + 1] = Payload::custom(draft);
    Ok(())
}

fn apply(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    key: usize,
    payload: Payload,
    event: &'static str,
) {
    match payload {
        Payload::Custom(_) => {
            let draft: Draft = payload.into_custom().expect("the decision is a draft");
            let counts = |at| args.is(at - 1, "aggregate") && args.is(at, "count");
            let logs_result = context.log().is_read
                && ((5..args.len()).any(counts) || has_odd_number(args))
                && (!draft.is_empty() || context.exists(args.at(key)));
            store(context, args.at(key), draft, Event::sorted_set(event));
            if logs_result {
                log_result(context, args.at(key));
            }
        }
        payload => give_back(context, args, key, payload),
    }
}

fn check_store(
    operation: Operation,
    name: &'static str,
    args: &Args<'_>,
) -> Result<(), CommandError> {
    let grammar = Grammar {
        operation,
        name,
        count_at: 2,
        only_counts: false,
    };
    grammar.parse(args, grammar.keys(args)?).map(drop)
}

const CHECK_INTERSECTION: Check =
    |args, _| check_store(Operation::Intersection, "zinterstore", args);

fn release_of_options(args: &Args<'_>) -> Option<Release> {
    let counts = |at| args.is(at, "aggregate") && args.is(at + 1, "count");
    (4..args.len()).any(counts).then_some(Release::Redis8_8)
}
