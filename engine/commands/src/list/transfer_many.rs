//! LMOVEM and BLMOVEM: move several elements from one list to another.
//!
//! The source's shard copies the elements into new nodes and into the reply, in steps if they are many. Both lists then change at
//! once, at a cost for each node. Only the entry for the log takes each element again.
//! A move is logged as a pop and pushes, which servers before Redis 8.10 know, too.

use super::blocking_transfer::{BLMOVE, TIMEOUT};
use super::direction::{ENDS, popped, popping, pushed, pushing};
use super::pieces;
use super::pop::finish_pop;
use super::transfer::{DESTINATION, Ends, LMOVE, NAMES, Outcome, SOURCE};
use crate::counts::NO_COUNT;
use engine::command::args::{Args, OwnedArgs};
use engine::command::bounded_number::non_negative;
use engine::command::error::{CommandError, CommandResult};
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::payload::Payload;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run, Steps};
use engine::command::task::{Budget, DataAccess, Next, Pace, Step, Task, append_reply};
use engine::command::timeout::seconds;
use engine::command::waits::{BlockingKind, Waits, same_words};
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::shard::context::ShardContext;
use engine::shard::guard::Guard;
use engine::value::Type;
use engine::value::collection::{Collection, Variant};
use engine::value::list::{End, List, NodeCursor, NodeLimit};

/// Index of LMOVEM's options.
const AFTER_ENDS: usize = 5;
/// Index of BLMOVEM's options.
const AFTER_TIMEOUT: usize = 6;

/// Bytes of elements after which a logged push ends and another begins. Replicas limit the size of a command.
const LOGGED_PUSH_BYTES: usize = 1 << 20;

/// About the nanoseconds for copying an element, without its bytes.
const ELEMENT_WORK: usize = 40;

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
    })))
    .paced(pace),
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
        awaited_type: Type::List,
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
        timer: |_| None,
        group: |_| None,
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
}

/// The moved elements, in the order that they will have in the destination.
#[derive(Default)]
struct Batch {
    elements: List,
    /// Sum of their lengths.
    bytes: usize,
}

/// Copies the elements of a move. The source is locked meanwhile.
struct Copying {
    cursor: NodeCursor,
    /// Number of elements that are yet to be copied.
    missing: usize,
    batch: Batch,
    /// The encoded reply so far, which is the same in RESP2 and RESP3.
    reply: Vec<u8>,
}

impl Copying {
    fn new(request: Move, source: &List, count: usize) -> Copying {
        let Ends { from, to } = request.ends;
        let is_last_popped_leftmost = match request.order {
            Order::OneByOne => to == End::Front,
            Order::Bulk => from == End::Back,
        };
        let cursor = if is_last_popped_leftmost {
            NodeCursor::new(source, from.opposite(), source.len() - count)
        } else {
            NodeCursor::new(source, from, 0)
        };
        let mut reply = Vec::new();
        ReplyWriter::new(&mut reply, Protocol::Resp2).array(count);
        Copying {
            cursor,
            missing: count,
            batch: Batch::default(),
            reply,
        }
    }

    fn copy_some(&mut self, source: &List, limit: NodeLimit, budget: &mut Budget) {
        let reply = &mut ReplyWriter::new(&mut self.reply, Protocol::Resp2);
        while self.missing > 0 && !budget.is_spent() {
            self.missing -= self.cursor.visit_node(source, self.missing, |element| {
                element.with_bytes(|bytes| {
                    reply.bulk(bytes);
                    self.batch.elements.make_room(bytes.len(), 1, limit);
                    self.batch.elements.push(End::Back, bytes, limit);
                    self.batch.bytes += bytes.len();
                    budget.spend_on_memory(2 * bytes.len());
                });
                budget.spend(ELEMENT_WORK);
            });
        }
    }
}

impl Task for Copying {
    fn advance(&mut self, _: &mut Step<'_>, _: &mut Budget) -> CommandResult<Next> {
        Ok(if self.missing == 0 {
            Next::Done
        } else {
            Next::Visit
        })
    }

    fn visit(
        &mut self,
        context: &mut ShardContext<'_>,
        args: &Args<'_>,
        budget: &mut Budget,
    ) -> CommandResult {
        let limit = NodeLimit::of(&context.limits().values);
        let source = context
            .peek(args.at(SOURCE))
            .and_then(|entry| List::of(entry.value()));
        match source {
            Some(source) => self.copy_some(source, limit, budget),
            // The source has expired before the destination was locked, so nothing moves.
            None => {
                self.missing = 0;
                self.batch = Batch::default();
            }
        }
        Ok(())
    }
}

/// A move takes locks if it may need more than one step.
fn pace(context: &mut ShardContext<'_>, args: &Args<'_>, _: DataAccess) -> CommandResult<Pace> {
    let request = Move::parse(args, AFTER_ENDS)?;
    let db = context.db();
    let work = if context.owned_slots().holds(args.at(SOURCE)) {
        let source = context.shard().hot_value_as::<List>(db, args.at(SOURCE));
        source.map_or(0, |source| {
            let element_bytes = source.mean_element_bytes();
            request.count_from(source).unwrap_or(0) * (ELEMENT_WORK + 2 * element_bytes)
        })
    } else {
        request.max_count.saturating_mul(ELEMENT_WORK)
    };
    Ok(if work > context.limits().step {
        Pace::UnderLocks
    } else {
        Pace::AtOnce
    })
}

/// Gather step: a [`Copying`] for a source that has enough elements.
fn gather(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    key: usize,
    options_at: usize,
) -> Payload {
    let Ok(request) = Move::parse(args, options_at) else {
        return Payload::Nothing;
    };
    let limit = NodeLimit::of(&context.limits().values);
    let budget = &mut Budget::new(context.limits().step);
    let Some(entry) = context.peek(args.at(key)) else {
        return Payload::Nothing;
    };
    let Some(list) = List::of(entry.value()) else {
        return Payload::WrongType;
    };
    match request.count_from(list) {
        Some(count) if key == SOURCE => {
            let mut copying = Copying::new(request, list, count);
            copying.copy_some(list, limit, budget);
            Payload::Task(Box::new(copying))
        }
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
        (Payload::WrongType, _) | (Payload::Task(_), Payload::WrongType) => {
            Err(CommandError::WRONG_TYPE)
        }
        (Payload::Refused(error), _) => Err(error),
        (mut task @ Payload::Task(_), _) => {
            let copied: &mut Copying = task.as_custom_mut().expect("it gathers no other task");
            if copied.batch.elements.is_empty() {
                return Ok(Outcome::NothingThere);
            }
            append_reply(reply.buffer(), std::mem::take(&mut copied.reply));
            *source = Payload::Present;
            *destination = Payload::custom(std::mem::take(&mut copied.batch));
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
        Payload::Custom(_) => {
            let batch: Batch = payload.into_custom().expect("the decision is a batch");
            let to = request.ends.to;
            if source == destination {
                return rotate(context, source, batch, request.ends);
            }
            if let Ok(mut list) = context.edit_or_create::<List>(destination) {
                log_push(&mut list, to, &batch.elements);
                push(&mut list, to, batch);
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

fn push(list: &mut Guard<'_, List>, to: End, batch: Batch) {
    let limit = NodeLimit::of(list.limits());
    let count = batch.elements.len();
    list.keep_for_push(to, count);
    list.make_room(batch.bytes, count, limit);
    list.attach(to, batch.elements, limit);
    list.counts(count);
}

/// Moves elements within one list. The key and its expiry stay, even if all elements move.
fn rotate(context: &mut ShardContext<'_>, key: &[u8], batch: Batch, ends: Ends) {
    let Ok(Some(mut list)) = context.edit::<List>(key) else {
        return;
    };
    let elements = &batch.elements;
    let count = elements.len();
    if count < list.len() {
        log_pop(&mut list, ends.from, count);
        log_push(&mut list, ends.to, elements);
    } else {
        // If the pop came first, a replica would delete the key and lose its expiry.
        log_push(&mut list, ends.to, elements);
        log_pop(&mut list, ends.to.opposite(), count);
    }
    let limit = NodeLimit::of(list.limits());
    list.drop_at_end(ends.from, count);
    push(&mut list, ends.to, batch);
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

fn log_push(list: &mut Guard<'_, List>, to: End, elements: &List) {
    if !list.log().is_read {
        return;
    }
    // The command that is being filled, and the bytes that it can still take.
    let mut open: Option<(OwnedArgs, usize)> = None;
    let mut add = |bytes: &[u8]| {
        if let Some((words, room)) = &mut open
            && let Some(left) = room.checked_sub(bytes.len() + "$0\r\n\r\n".len())
        {
            words.push(bytes);
            *room = left;
            return;
        }
        let words = [pushing(to), list.key(), bytes].into_iter().collect();
        // A fixed limit would repeat a very long key for each element.
        let room = LOGGED_PUSH_BYTES.max(list.key().len());
        if let Some((full, _)) = open.replace((words, room.saturating_sub(bytes.len()))) {
            list.log().instead_owned(full);
        }
    };
    elements.visit(to.opposite(), 0, usize::MAX, |element| {
        element.with_bytes(&mut add)
    });
    if let Some((words, _)) = open {
        list.log().instead_owned(words);
    }
}
