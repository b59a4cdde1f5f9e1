//! LMOVEM and BLMOVEM: move several elements from one list to another.
//!
//! The source's shard returns the elements, encoded as the reply and so in the order that they will have in the destination.
//! A move is logged as a pop and pushes, which servers before Redis 8.10 know, too.

use super::blocking_transfer::{BLMOVE, TIMEOUT};
use super::direction::{ENDS, popped, popping, pushed, pushing};
use super::pieces;
use super::pop::finish_pop;
use super::pop_many::NO_COUNT;
use super::transfer::{DESTINATION, Ends, LMOVE, NAMES, Outcome, SOURCE};
use crate::element::reply_element;
use engine::command::args::{Args, OwnedArgs};
use engine::command::bounded_number::non_negative;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::payload::Payload;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run, Steps};
use engine::command::timeout::seconds;
use engine::command::waits::{BlockingKind, Waits, same_words};
use engine::resp::elements::{array_elements, bulk};
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::shard::context::ShardContext;
use engine::shard::guard::Guard;
use engine::value::collection::{Collection, Variant};
use engine::value::list::{End, List, NodeLimit};

/// Index of LMOVEM's options.
const AFTER_ENDS: usize = 5;
/// Index of BLMOVEM's options.
const AFTER_TIMEOUT: usize = 6;

/// Bytes of elements after which a logged push ends and another begins. Replicas limit the size of a command.
const LOGGED_PUSH_BYTES: usize = 1 << 20;

const COST: &str = "O(N) for N elements moved";
const FROM: Argument = Argument::new("wherefrom", ENDS);
const TO: Argument = Argument::new("whereto", ENDS);
const HOW_MANY: Argument = Argument::new(
    "how-many",
    ArgumentKind::Block(&[
        Argument::new(
            "selector",
            ArgumentKind::OneOf(&[
                Argument::new("count", ArgumentKind::Integer).token("COUNT"),
                Argument::new("exactly", ArgumentKind::Integer).token("EXACTLY"),
            ]),
        ),
        Argument::new(
            "ordering",
            ArgumentKind::OneOf(&[Argument::word("obo", "OBO"), Argument::word("bulk", "BULK")]),
        ),
    ]),
)
.optional();

pub(super) const LMOVEM: Command = Command {
    head: Head::write(
        "lmovem",
        Needs::List(pieces::moved::<AFTER_ENDS>),
        Route::ByKey,
    )
    .effect(WriteEffect::in_place(Some(|args, _| {
        Move::parse(args, AFTER_ENDS).map(drop)
    }))),
    arity: Arity::AtLeast(AFTER_ENDS),
    docs: Docs::new(
        "list",
        "8.10.0",
        COST,
        "Moves several elements from one list to another and returns them",
    )
    .arguments(&[NAMES[0], NAMES[1], FROM, TO, HOW_MANY]),
    run: Run::ReadThenWrite(&Steps {
        gather: |context, args, key| gather(context, args, key, AFTER_ENDS),
        decide: |args, payloads, reply| {
            if decide(args, payloads, reply, AFTER_ENDS)? == Outcome::NothingThere {
                reply.null_array();
            }
            Ok(())
        },
        apply: |context, args, _, payload| apply(context, args, payload, AFTER_ENDS),
    }),
    ..LMOVE
};

pub(super) const BLMOVEM: Command = Command {
    head: Head::write(
        "blmovem",
        Needs::List(pieces::moved::<AFTER_TIMEOUT>),
        Route::ByKey,
    )
    .effect(WriteEffect::in_place(None)),
    arity: Arity::AtLeast(AFTER_TIMEOUT),
    docs: Docs::new(
        "list",
        "8.10.0",
        COST,
        "Moves several elements from one list to another and returns them, or waits for them",
    )
    .arguments(&[NAMES[0], NAMES[1], FROM, TO, TIMEOUT, HOW_MANY]),
    run: Run::Blocking(&Waits {
        steps: Steps {
            gather: |context, args, key| gather(context, args, key, AFTER_TIMEOUT),
            decide: |args, payloads, reply| decide(args, payloads, reply, AFTER_TIMEOUT).map(drop),
            apply: |context, args, _, payload| apply(context, args, payload, AFTER_TIMEOUT),
        },
        kind: BlockingKind::Move,
        timeout: |args| {
            Move::parse(args, AFTER_TIMEOUT)?;
            seconds(args.at(AFTER_ENDS))
        },
        ready: |args, _, value, _| {
            value.and_then(List::of).is_some_and(|list| {
                Move::parse(args, AFTER_TIMEOUT)
                    .is_ok_and(|request| request.count_from(list).is_some())
            })
        },
        is_timed: |_| false,
        nothing: |reply| reply.null_array(),
        words: same_words,
    }),
    ..BLMOVE
};

/// Order of the moved elements in the destination.
#[derive(Clone, Copy)]
enum Order {
    /// `OBO`: they are pushed in the order in which they were popped.
    OneByOne,
    /// `BULK`: they keep the order that they had in the source.
    Bulk,
}

/// Parsed arguments.
#[derive(Clone, Copy)]
pub(super) struct Move {
    pub(super) ends: Ends,
    /// Nothing moves from a source with fewer elements.
    min_count: usize,
    max_count: usize,
    order: Order,
}

impl Move {
    /// Parses the ends, and `[COUNT|EXACTLY n OBO|BULK]` at the index `options_at`.
    pub(super) fn parse(args: &Args<'_>, options_at: usize) -> Result<Move, CommandError> {
        let mut request = Move {
            ends: Ends::by_words(args)?,
            min_count: 1,
            max_count: 1,
            order: Order::Bulk,
        };
        let options = args.skip(options_at);
        if options.is_empty() {
            return Ok(request);
        }
        let is_exact = options.is(0, "EXACTLY");
        if options.len() != 3 || !(is_exact || options.is(0, "COUNT")) {
            return Err(CommandError::SYNTAX);
        }
        let Ok(count @ 1..) = non_negative(options.at(1)) else {
            return Err(NO_COUNT);
        };
        request.max_count = count as usize;
        if is_exact {
            request.min_count = request.max_count;
        }
        if options.is(2, "OBO") {
            request.order = Order::OneByOne;
        } else if !options.is(2, "BULK") {
            return Err(CommandError::SYNTAX);
        }
        Ok(request)
    }

    /// The number of elements that leave `source`. `None` if it has too few.
    pub(super) fn count_from(&self, source: &List) -> Option<usize> {
        (source.len() >= self.min_count).then(|| source.len().min(self.max_count))
    }

    /// The reply for a move of `count` elements, which is the same in both protocols.
    fn encode(&self, source: &List, count: usize) -> Vec<u8> {
        let mut elements: Vec<_> = source.iter(self.ends.from).take(count).collect();
        let is_last_popped_leftmost = match self.order {
            Order::OneByOne => self.ends.to == End::Front,
            Order::Bulk => self.ends.from == End::Back,
        };
        if is_last_popped_leftmost {
            elements.reverse();
        }
        let mut encoded = Vec::new();
        let mut reply = ReplyWriter::new(&mut encoded, Protocol::Resp2);
        reply.array(count);
        for element in elements {
            reply_element(&mut reply, element);
        }
        encoded
    }
}

/// Gather step: [`Payload::Bytes`] with the reply for a source that has enough elements.
fn gather(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    key: usize,
    options_at: usize,
) -> Payload {
    let Ok(request) = Move::parse(args, options_at) else {
        return Payload::Nothing;
    };
    let Some(entry) = context.peek(args.at(key)) else {
        return Payload::Nothing;
    };
    let Some(list) = List::of(entry.value()) else {
        return Payload::WrongType;
    };
    match request.count_from(list) {
        Some(count) if key == SOURCE => Payload::Bytes(request.encode(list, count)),
        _ => Payload::Nothing,
    }
}

/// Replies with the elements, if there are enough, and passes them to the destination.
fn decide(
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
    options_at: usize,
) -> Result<Outcome, CommandError> {
    Move::parse(args, options_at)?;
    let [source, destination] = payloads else {
        unreachable!("two keys were gathered")
    };
    match (source.take(), destination.take()) {
        (Payload::WrongType, _) | (Payload::Bytes(_), Payload::WrongType) => {
            Err(CommandError::WRONG_TYPE)
        }
        (Payload::Bytes(encoded), _) => {
            reply.raw(&encoded);
            *source = Payload::Present;
            *destination = Payload::Bytes(encoded);
            Ok(Outcome::Found)
        }
        _ => Ok(Outcome::NothingThere),
    }
}

/// Apply step. The push event precedes the pop event, as for LMOVE. So if one shard has both keys, the call for the
/// destination makes both changes.
fn apply(context: &mut ShardContext<'_>, args: &Args<'_>, payload: Payload, options_at: usize) {
    let Ok(request) = Move::parse(args, options_at) else {
        return;
    };
    let source = args.at(SOURCE);
    let destination = args.at(DESTINATION);
    match payload {
        Payload::Present if !context.owned_slots().holds(destination) => {
            take(context, source, request);
            context.shard().rank_notices(u32::MAX);
        }
        Payload::Bytes(encoded) => {
            let to = request.ends.to;
            let mut elements: Vec<_> = array_elements(&encoded)
                .into_iter()
                .filter_map(bulk)
                .collect();
            if to == End::Front {
                elements.reverse();
            }
            if source == destination {
                return rotate(context, source, &elements, request.ends);
            }
            if let Ok(mut list) = context.edit_or_create::<List>(destination) {
                log_push(&mut list, to, &elements);
                push(&mut list, to, &elements);
                list.commit(pushed(to));
            }
            if context.owned_slots().holds(source) {
                take(context, source, request);
            }
        }
        _ => {}
    }
}

fn take(context: &mut ShardContext<'_>, key: &[u8], request: Move) {
    if let Ok(Some(mut list)) = context.edit::<List>(key)
        && let Some(count) = request.count_from(&list)
    {
        log_pop(&mut list, request.ends.from, count);
        finish_pop(list, request.ends.from, count);
    }
}

fn push(list: &mut Guard<'_, List>, to: End, elements: &[&[u8]]) {
    let limit = NodeLimit::of(list.limits());
    let bytes = elements.iter().map(|element| element.len()).sum();
    list.keep_for_push(to, elements.len());
    list.make_room(bytes, elements.len(), limit);
    for element in elements {
        list.push(to, element, limit);
    }
    list.counts(elements.len());
}

/// Moves elements within one list. The key and its expiry stay, even if all elements move.
fn rotate(context: &mut ShardContext<'_>, key: &[u8], elements: &[&[u8]], ends: Ends) {
    let Ok(Some(mut list)) = context.edit::<List>(key) else {
        return;
    };
    let count = elements.len();
    if count < list.len() {
        log_pop(&mut list, ends.from, count);
        log_push(&mut list, ends.to, elements);
    } else {
        // If the pop came first, a replica would delete the key and lose its expiry.
        let end_with_old_elements = match ends.to {
            End::Front => End::Back,
            End::Back => End::Front,
        };
        log_push(&mut list, ends.to, elements);
        log_pop(&mut list, end_with_old_elements, count);
    }
    let limit = NodeLimit::of(list.limits());
    list.keep_for_drop(ends.from, count);
    list.drop_some(ends.from, count);
    push(&mut list, ends.to, elements);
    list.settle(limit);
    list.commit(pushed(ends.to));
    context.also(key, popped(ends.from));
}

fn log_pop(list: &mut Guard<'_, List>, from: End, count: usize) {
    let key = list.key();
    let mut digits = itoa::Buffer::new();
    list.log()
        .instead(&[popping(from), key, digits.format(count).as_bytes()]);
}

fn log_push(list: &mut Guard<'_, List>, to: End, elements: &[&[u8]]) {
    if !list.log().is_read {
        return;
    }
    let mut rest = elements.iter();
    while let Some(first) = rest.next() {
        let mut words: OwnedArgs = [pushing(to), list.key(), *first].into_iter().collect();
        // A fixed limit would repeat a very long key for each element.
        let mut room = LOGGED_PUSH_BYTES
            .max(list.key().len())
            .saturating_sub(first.len());
        while let Some(next) = rest.as_slice().first()
            && let Some(left) = room.checked_sub(next.len() + "$0\r\n\r\n".len())
        {
            words.push(next);
            room = left;
            rest.next();
        }
        list.log().instead_owned(words);
    }
}
