//! LMPOP: pops elements from the first non-empty list.
//!
//! The shard of each key returns the elements it could pop, already encoded as a reply. The decision picks the first key that
//! has some, and only there the elements are removed.

use super::direction::{ENDS, end, popping};
use super::pieces;
use super::pop::{finish_pop, reply_front};
use super::transfer::Outcome;
use crate::counts::MultiPop;
use engine::command::args::Args;
use engine::command::common_arguments::COUNT;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::payload::Payload;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run, Steps};
use engine::command::traits::Traits;
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::shard::context::ShardContext;
use engine::value::collection::{Collection, Variant};
use engine::value::list::{End, List};

pub(super) const LMPOP: Command = Command {
    head: Head::write("lmpop", Needs::List(pieces::pop_many::<1>), Route::ByKey)
        .effect(WriteEffect::in_place(Some(|args, _| {
            PopMany::parse(args, 1).map(drop)
        })))
        .with(Traits::TAKES_FIRST_KEY),
    arity: Arity::AtLeast(4),
    flags: Flags::WRITE.union(Flags::MOVABLE_KEYS),
    keys: &[KeySpec::counted(1, KeyFlags::RW_ACCESS_DELETE)],
    docs: Docs::new(
        "list",
        "7.0.0",
        "O(N+M) for N keys and M elements returned",
        "Removes and returns elements of the first non-empty list",
    )
    .arguments(&[
        Argument::new("numkeys", ArgumentKind::Integer),
        Argument::key().multiple(),
        Argument::new("where", ENDS),
        COUNT,
    ]),
    run: Run::ReadThenWrite(&Steps {
        gather: |context, args, key| gather(context, args, key, PopMany::parse(args, 1)),
        decide: |args, payloads, reply| {
            let outcome = decide(args, payloads, reply, PopMany::parse(args, 1))?;
            if outcome == Outcome::NothingThere {
                reply.null_array();
            }
            Ok(())
        },
        apply: |context, args, key, payload| {
            apply(context, args, key, payload, PopMany::parse(args, 1))
        },
    }),
    ..super::remove::LREM
};

/// Arguments of LMPOP and BLMPOP from `numkeys` on.
pub(crate) type PopMany = MultiPop<End>;

impl PopMany {
    /// Parses `numkeys key .. LEFT|RIGHT [COUNT n]`, with `numkeys` at index `at`.
    pub(crate) fn parse(args: &Args<'_>, at: usize) -> Result<PopMany, CommandError> {
        MultiPop::parse_with(args, at, |at| end(args.at(at)))
    }
}

/// Gather step: [`Payload::Bytes`] with the encoded elements, [`Payload::WrongType`], or nothing.
pub(crate) fn gather(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    key: usize,
    request: Result<PopMany, CommandError>,
) -> Payload {
    let Ok(PopMany { end, count, .. }) = request else {
        return Payload::Nothing;
    };
    match context.peek(args.at(key)).map(|entry| entry.value()) {
        None => Payload::Nothing,
        Some(value) => match List::of(value) {
            None => Payload::WrongType,
            Some(list) => {
                let mut elements = Vec::new();
                // An array of bulk strings is the same in both protocols.
                let mut reply = ReplyWriter::new(&mut elements, Protocol::Resp2);
                reply_front(&mut reply, list, end, count.min(list.len()));
                Payload::Bytes(elements)
            }
        },
    }
}

/// Replies with the elements of the first key that has some, and marks that key for [`apply`].
pub(crate) fn decide(
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
    request: Result<PopMany, CommandError>,
) -> Result<Outcome, CommandError> {
    let mut gathered: Vec<Payload> = payloads.iter_mut().map(Payload::take).collect();
    let request = request?;
    for (number, payload) in gathered.iter_mut().enumerate() {
        match payload.take() {
            Payload::WrongType => return Err(CommandError::WRONG_TYPE),
            Payload::Bytes(elements) => {
                reply.array(2);
                reply.bulk(args.at(request.first_key + number));
                reply.raw(&elements);
                payloads[number] = Payload::Present;
                return Ok(Outcome::Found);
            }
            _ => {}
        }
    }
    Ok(Outcome::NothingThere)
}

/// Removes the elements from the chosen list, and logs a plain LPOP or RPOP.
pub(crate) fn apply(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    key: usize,
    payload: Payload,
    request: Result<PopMany, CommandError>,
) {
    let (Ok(PopMany { end, count, .. }), Payload::Present) = (request, payload) else {
        return;
    };
    if let Ok(Some(mut list)) = context.edit::<List>(args.at(key)) {
        let count = count.min(list.len());
        let mut digits = itoa::Buffer::new();
        let digits = digits.format(count).as_bytes();
        list.log().instead(&[popping(end), args.at(key), digits]);
        finish_pop(list, end, count);
    }
}
