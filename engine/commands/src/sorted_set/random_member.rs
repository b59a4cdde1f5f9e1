//! ZRANDMEMBER.

use super::reply::write_members;
use crate::counts::RandomCount;
use crate::element::reply_text;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::packed::text::Text;
use engine::random::Random;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::collection::Collection;
use engine::value::sorted_set::SortedSet;
use std::collections::HashSet;

pub(super) const ZRANDMEMBER: Command = Command {
    head: Head::read("zrandmember", Needs::Value, Route::ByKey),
    arity: Arity::AtLeast(2),
    flags: Flags::READONLY,
    tips: &["nondeterministic_output"],
    docs: Docs::new(
        "sorted-set",
        "6.2.0",
        "O(N) with N members returned",
        "Returns random members of a sorted set",
    )
    .arguments(&[
        Argument::key(),
        Argument::new(
            "options",
            ArgumentKind::Block(&[
                Argument::new("count", ArgumentKind::Integer),
                Argument::word("withscores", "WITHSCORES").optional(),
            ]),
        )
        .optional(),
    ]),
    run: Run::OneShard(zrandmember),
    ..super::score::ZSCORE
};

fn zrandmember(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let choice = RandomCount::parse(args, "withscores")?;
    // `set` borrows the context, so the draws use a separate generator, seeded from the shard's.
    let mut random = Random::new(context.random().next_u64());
    let set = context.read_as::<SortedSet>(args.at(1))?;
    match (set, choice) {
        (None, None) => reply.null(),
        (None, Some(_)) => reply.array(0),
        (Some(set), None) => {
            let (member, _) = any_of(set, &mut random);
            reply_text(reply, member);
        }
        (Some(set), Some(choice)) if choice.count < 0 => {
            let draws = 0..choice.count.unsigned_abs() as usize;
            write_members(
                reply,
                draws.map(|_| any_of(set, &mut random)),
                choice.with_values,
            );
        }
        (Some(set), Some(choice)) => write_distinct(set, &choice, &mut random, reply),
    }
    Ok(())
}

fn any_of<'s>(set: &'s SortedSet, random: &mut Random) -> (Text<'s>, f64) {
    let rank = random.below(set.len() as u64) as usize;
    set.select(rank).expect("a rank below the length")
}

fn write_distinct(
    set: &SortedSet,
    choice: &RandomCount,
    random: &mut Random,
    reply: &mut ReplyWriter<'_>,
) {
    let count = usize::try_from(choice.count).unwrap_or(usize::MAX);
    if count >= set.len() {
        return write_members(reply, set.iter(), choice.with_values);
    }
    let chosen = if set.is_indexed() && count < set.len() / 3 {
        by_rank(set, count, random)
    } else {
        by_walk(set, count, random)
    };
    write_members(reply, chosen.into_iter(), choice.with_values);
}

/// For a small part of a large set: draws ranks until `count` distinct ones are found.
fn by_rank<'s>(set: &'s SortedSet, count: usize, random: &mut Random) -> Vec<(Text<'s>, f64)> {
    let mut ranks = HashSet::with_capacity(count);
    let mut chosen = Vec::with_capacity(count);
    while chosen.len() < count {
        let rank = random.below(set.len() as u64) as usize;
        if ranks.insert(rank) {
            chosen.extend(set.select(rank));
        }
    }
    chosen
}

/// For a large part of the set: one pass that chooses each member with probability `wanted / left` (selection sampling).
fn by_walk<'s>(set: &'s SortedSet, count: usize, random: &mut Random) -> Vec<(Text<'s>, f64)> {
    let (mut left, mut wanted) = (set.len() as u64, count as u64);
    let chosen = set.iter().filter(|_| {
        let is_chosen = random.below(left) < wanted;
        left -= 1;
        wanted -= u64::from(is_chosen);
        is_chosen
    });
    chosen.collect()
}
