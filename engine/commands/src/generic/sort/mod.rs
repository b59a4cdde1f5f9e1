//! SORT and SORT_RO: sort the elements of a list, a set or a sorted set, and return them or the values of keys that they
//! name.
//!
//! ```text
//!   gather    copies the elements; without sorting, only the range that LIMIT selects
//!   next      first looks up the weights to sort by (BY), then the values to return (GET) for the selected range
//!   decide    sorts, unless GET already required it; writes the reply, or passes on the list to store
//! ```

mod options;
mod order;
mod pattern;
mod source;

use crate::list::pieces;
use engine::command::args::{Args, OwnedArgs};
use engine::command::common_arguments::{LIMIT, ORDER};
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{Begin, Find, KeyFlags, KeySpec, OptionWord};
use engine::command::look::{Found, WIDTH};
use engine::command::payload::Payload;
use engine::command::spec::{
    Argument, ArgumentKind, Arity, Command, Docs, Following, Reach, Run, Steps,
};
use engine::command::traits::Traits;
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::{ShardContext, Ttl};
use engine::value::NewValue;
use engine::value::collection::Variant;
use engine::value::list::{End, List, NodeLimit};
use options::{Options, Storing};
use order::arrange;
use pattern::Pattern;

const SOURCE: usize = 1;

pub(super) const SORT: Command = Command {
    head: Head::write("sort", Needs::List(pieces::all_of_source), Route::ByKey)
        .effect(WriteEffect::by_copy(Some(|args, _| {
            Options::parse(args, Storing::Allowed).map(drop)
        })))
        .with(Traits::SORT_OPTIONS),
    arity: Arity::AtLeast(2),
    flags: Flags::WRITE
        .union(Flags::DENYOOM)
        .union(Flags::MOVABLE_KEYS),
    acl: ACL,
    keys: &[SOURCE_KEY, FOLLOWED_KEYS, TARGET_KEY],
    tips: &[],
    docs: Docs::new(
        "generic",
        "1.0.0",
        COMPLEXITY,
        "Sorts the elements of a list, a set or a sorted set, and can store the result",
    )
    .arguments(&[
        Argument::key(),
        BY,
        LIMIT,
        GET,
        ORDER,
        ALPHA,
        Argument::new("destination", ArgumentKind::Key(2))
            .token("STORE")
            .optional(),
    ]),
    run: Run::Follow(&Following {
        steps: Steps {
            gather: |context, args, key| gather(context, args, key, Storing::Allowed),
            decide: |args, payloads, reply| decide(args, payloads, reply, Storing::Allowed),
            apply,
        },
        reach: |args| reach(args, Storing::Allowed),
        next: |args, payloads| next(args, payloads, Storing::Allowed),
    }),
    subcommands: &[],
};

pub(super) const SORT_RO: Command = Command {
    head: Head::read("sort_ro", Needs::List(pieces::all), Route::ByKey).with(Traits::SORT_OPTIONS),
    arity: Arity::AtLeast(2),
    flags: Flags::READONLY.union(Flags::MOVABLE_KEYS),
    acl: ACL,
    keys: &[SOURCE_KEY, FOLLOWED_KEYS],
    tips: &[],
    docs: Docs::new(
        "generic",
        "7.0.0",
        COMPLEXITY,
        "Sorts the elements of a list, a set or a sorted set",
    )
    .arguments(&[Argument::key(), BY, LIMIT, GET, ORDER, ALPHA]),
    run: Run::Follow(&Following {
        steps: Steps {
            gather: |context, args, key| gather(context, args, key, Storing::Refused),
            decide: |args, payloads, reply| decide(args, payloads, reply, Storing::Refused),
            apply,
        },
        reach: |args| reach(args, Storing::Refused),
        next: |args, payloads| next(args, payloads, Storing::Refused),
    }),
    subcommands: &[],
};

const ACL: Acl = Acl::SET
    .union(Acl::SORTEDSET)
    .union(Acl::LIST)
    .union(Acl::DANGEROUS);
const COMPLEXITY: &str = "O(N log N) for N elements, O(N) without sorting";

const SOURCE_KEY: KeySpec = KeySpec::at(SOURCE, KeyFlags::RO_ACCESS);
const FOLLOWED_KEYS: KeySpec = KeySpec {
    flags: KeyFlags::RO_ACCESS,
    begin: Begin::Unknown,
    find: Find::Unknown,
    notes: "For the optional BY/GET keyword. It is marked 'unknown' because the key names derive from the content of the key we sort",
};
const TARGET_KEY: KeySpec = KeySpec {
    flags: KeyFlags::OW_UPDATE,
    begin: Begin::Option(&OptionWord {
        word: "STORE",
        first: 2,
        others: &[("LIMIT", 2), ("GET", 1), ("BY", 1)],
    }),
    find: Find::Unknown,
    notes: "For the optional STORE keyword. It is marked 'unknown' because the keyword can appear anywhere in the argument array",
};

const BY: Argument = Argument::new("by-pattern", ArgumentKind::KeyPattern(1))
    .display_text("pattern")
    .token("BY")
    .optional();
const GET: Argument = Argument::new("get-pattern", ArgumentKind::KeyPattern(1))
    .display_text("pattern")
    .token("GET")
    .optional()
    .multiple()
    .multiple_token();
const ALPHA: Argument = Argument::word("sorting", "ALPHA").optional();

/// Refuses a list of words that their 32-bit offsets can't address.
fn check_size(bytes: usize) -> Result<(), CommandError> {
    let error =
        CommandError::new("ERR SORT can't handle more than 4 GiB of elements, keys or values");
    u32::try_from(bytes).map(drop).or(Err(error))
}

fn bytes_of(words: &OwnedArgs) -> usize {
    words.as_args().iter().map(<[u8]>::len).sum()
}

fn gather(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    key: usize,
    storing: Storing,
) -> Payload {
    match Options::parse(args, storing) {
        Ok(options) if key == SOURCE => match source::elements(context, args.at(key), &options) {
            Ok(elements) => check_size(bytes_of(&elements))
                .map_or_else(Payload::Refused, |()| Payload::Words(elements)),
            Err(error) => Payload::Refused(error),
        },
        // The old value of the destination is not needed. Errors in the options are reported by the decision.
        _ => Payload::Nothing,
    }
}

fn reach(args: &Args<'_>, storing: Storing) -> Reach {
    Options::parse(args, storing).map_or(Reach::Nowhere, |options| options.reach())
}

/// Keys for the next round of lookups. The first round is that of `BY`; its weights sort the elements, and the second round
/// follows `GET` for the selected range.
fn next(args: &Args<'_>, payloads: &mut [Payload], storing: Storing) -> OwnedArgs {
    try_next(args, payloads, storing).unwrap_or_else(|error| {
        payloads[0] = Payload::Refused(error);
        OwnedArgs::new()
    })
}

fn try_next(
    args: &Args<'_>,
    payloads: &mut [Payload],
    storing: Storing,
) -> Result<OwnedArgs, CommandError> {
    let nothing = Ok(OwnedArgs::new());
    if let Some(Payload::Found(found)) = payloads.last() {
        check_size(bytes_of(found.values()))?;
    }
    let (Ok(options), Some(Payload::Words(elements))) =
        (Options::parse(args, storing), payloads.first())
    else {
        return nothing;
    };
    let rounds = payloads.len() - options.keys();
    let by = options.followed_order();
    if let (Some(pattern), 0) = (by, rounds) {
        return lookups(elements, &[pattern]);
    }
    if rounds > usize::from(by.is_some()) {
        return nothing;
    }
    if by.is_some() || options.sorts() {
        let weights = match (by, payloads.last()) {
            (Some(_), Some(Payload::Found(found))) => Some(found),
            _ => None,
        };
        payloads[0] = Payload::Words(arrange(&options, elements, weights)?);
    }
    match &payloads[0] {
        Payload::Words(elements) => lookups(elements, options.gets()),
        _ => nothing,
    }
}

fn lookups(elements: &OwnedArgs, patterns: &[Pattern<'_>]) -> Result<OwnedArgs, CommandError> {
    let (bytes, elements) = (bytes_of(elements), elements.as_args());
    let count = elements.len() * patterns.len();
    let sizes: usize = patterns.iter().map(Pattern::size).sum();
    let bytes = bytes * patterns.len() + sizes * elements.len();
    check_size(bytes)?;
    let mut words = OwnedArgs::with_capacity(count * WIDTH, bytes);
    let mut name = Vec::new();
    for element in elements.iter() {
        for pattern in patterns {
            if let Pattern::Key(followed) = pattern {
                followed.name(element, &mut name);
                words.push(&name);
                words.push(followed.field);
            }
        }
    }
    Ok(words)
}

fn decide(
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
    storing: Storing,
) -> Result<(), CommandError> {
    let (first, found) = (payloads[0].take(), payloads[payloads.len() - 1].take());
    let options = Options::parse(args, storing)?;
    let mut elements = match first {
        Payload::Words(elements) => elements,
        Payload::Refused(error) => return Err(error),
        _ => OwnedArgs::new(),
    };
    if options.sorts() && options.reach() == Reach::Nowhere {
        elements = arrange(&options, &elements, None)?;
    }
    let found = match found {
        Payload::Found(found) => found,
        _ => Found::default(),
    };
    let length = elements.as_args().len() * options.gets().len().max(1);
    if options.store.is_none() {
        reply.array(length);
        each_value(&options, &elements, &found, |value| match value {
            Some(value) => reply.bulk(value),
            None => reply.null(),
        });
        return Ok(());
    }
    let mut values = OwnedArgs::new();
    each_value(&options, &elements, &found, |value| {
        values.push(value.unwrap_or_default())
    });
    check_size(bytes_of(&values))?;
    payloads[1] = if length > 0 {
        Payload::Words(values)
    } else {
        Payload::Present
    };
    reply.count(length);
    Ok(())
}

fn each_value(
    options: &Options<'_>,
    elements: &OwnedArgs,
    found: &Found,
    mut take: impl FnMut(Option<&[u8]>),
) {
    let mut number = 0;
    for element in elements.as_args().iter() {
        if options.gets().is_empty() {
            take(Some(element));
        }
        for pattern in options.gets() {
            match pattern {
                Pattern::Element => take(Some(element)),
                Pattern::Nothing => take(None),
                Pattern::Key(_) => {
                    take(found.get(number));
                    number += 1;
                }
            }
        }
    }
}

fn apply(context: &mut ShardContext<'_>, args: &Args<'_>, key: usize, payload: Payload) {
    match payload {
        Payload::Words(values) => {
            let count = values.as_args().len();
            let list = Box::new(list_of(
                &values.as_args(),
                NodeLimit::of(&context.limits().values),
            ));
            let value = NewValue::Owned(list.into_value());
            context.put(args.at(key), value, Ttl::Clear, Event::list("sortstore"));
            context.counts(count);
        }
        Payload::Present => {
            context.delete(args.at(key), Event::DEL);
        }
        _ => {}
    }
}

fn list_of(values: &Args<'_>, limit: NodeLimit) -> List {
    let mut list = List::default();
    list.make_room(values.iter().map(<[u8]>::len).sum(), values.len(), limit);
    for value in values.iter() {
        list.push(End::Back, value, limit);
    }
    list
}

#[cfg(test)]
mod tests;
