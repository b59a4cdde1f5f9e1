//! SRANDMEMBER: returns random members, distinct for a positive count, with repetitions for a negative one.

use crate::element::reply_element;
use engine::command::args::Args;
use engine::command::bounded_number::symmetric;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::random::Random;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::collection::Collection;
use engine::value::set::Set;

pub(super) const SRANDMEMBER: Command = Command {
    head: Head::read("srandmember", Needs::Value, Route::ByKey),
    arity: Arity::AtLeast(2),
    tips: &["nondeterministic_output"],
    docs: Docs::new(
        "set",
        "1.0.0",
        "O(1), with a count O(N) for N members returned",
        "Returns random members of a set",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("count", ArgumentKind::Integer)
            .optional()
            .since("2.6.0"),
    ])
    .history(&[("2.6.0", "Takes a count.")]),
    run: Run::OneShard(choose),
    ..super::membership::SMEMBERS
};

fn choose(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let count = match args.len() {
        2 => None,
        3 => Some(symmetric(args.at(2))?),
        _ => return Err(CommandError::SYNTAX),
    };
    // `set` borrows the context, so the draws use a separate generator, seeded from the shard's.
    let mut random = Random::new(context.random().next_u64());
    let set = context.read_as::<Set>(args.at(1))?;
    match (set, count) {
        (None, None) => reply.null(),
        (None, Some(_)) | (_, Some(0)) => reply.array(0),
        (Some(set), None) => match set.random(&mut random) {
            Some(member) => reply_element(reply, member),
            None => reply.null(),
        },
        (Some(set), Some(count)) => choose_some(set, count, &mut random, reply),
    }
    Ok(())
}

/// Number of repeated members that are drawn between two checks of the reply's length.
const AT_ONCE: usize = 4096;

/// Replies with `count` distinct members, or with `-count` independently drawn ones if `count` is negative.
fn choose_some(set: &Set, count: i64, random: &mut Random, reply: &mut ReplyWriter<'_>) {
    let number = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX);
    if count < 0 {
        reply.array(number);
        let mut left = number;
        while left > 0 && !reply.is_full() {
            let some = left.min(AT_ONCE);
            set.sample_with_repeats(some, random, &mut |member| reply_element(reply, member));
            left -= some;
        }
    } else if number >= set.len() {
        reply.array(set.len());
        set.iter().for_each(|member| reply_element(reply, member));
    } else {
        reply.array(number);
        for member in set.sample(number, random) {
            reply_element(reply, member);
        }
    }
}
