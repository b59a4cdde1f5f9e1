//! SINTERCARD, SUNIONCARD and SDIFFCARD: count the members of a combination of sets.

use foldhash::HashSet;

use super::combine::{gather, lent_sets};
use super::{intersection, union};
use crate::lending::give_back;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::payload::Payload;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run, Steps};
use engine::hyperloglog;
use engine::packed::element::Element;
use engine::resp::reply::ReplyWriter;
use engine::value::collection::Collection;
use engine::value::set::{Set, difference};
use engine::value::string::parse_int;

/// Number of members that `APPROX` still counts exactly, as a table of them is hardly larger than a HyperLogLog.
const EXACT_MEMBERS: usize = 1024;
/// Number of members after which `APPROX` compares its estimate with `LIMIT` again. An estimate reads as many registers.
const MEMBERS_PER_ESTIMATE: usize = 16_384;
/// Number of sets in which SDIFFCARD looks each member up. With more sets, a pass over their members may cost far less.
const MAX_ASKED_SETS: usize = 8;

const NUMKEYS: Argument = Argument::new("numkeys", ArgumentKind::Integer);
const KEYS: Argument = Argument::key().multiple();
const APPROX: Argument = Argument::word("approx", "APPROX").optional();
const LIMIT: Argument = Argument::new("limit", ArgumentKind::Integer)
    .token("LIMIT")
    .optional();

pub(super) const SINTERCARD: Command = Command {
    head: Head::read("sintercard", Needs::Value, Route::ByKey),
    arity: Arity::AtLeast(3),
    flags: Flags::READONLY.union(Flags::MOVABLE_KEYS),
    keys: &[KeySpec::counted(1, KeyFlags::RO_ACCESS)],
    docs: Docs::new(
        "set",
        "7.0.0",
        intersection::COST,
        "Counts the members in the intersection of several sets",
    )
    .arguments(&[NUMKEYS, KEYS, LIMIT]),
    run: Run::ReadThenWrite(&Steps {
        gather,
        decide: count_intersection,
        apply: give_back,
    }),
    ..super::membership::SISMEMBER
};

pub(super) const SUNIONCARD: Command = Command {
    head: Head::read("sunioncard", Needs::Value, Route::ByKey),
    docs: Docs::new(
        "set",
        "8.10.0",
        union::COST,
        "Counts the members in the union of several sets",
    )
    .arguments(&[NUMKEYS, KEYS, APPROX, LIMIT]),
    run: Run::ReadThenWrite(&Steps {
        gather,
        decide: count_union,
        apply: give_back,
    }),
    ..SINTERCARD
};

pub(super) const SDIFFCARD: Command = Command {
    head: Head::read("sdiffcard", Needs::Value, Route::ByKey),
    docs: Docs::new(
        "set",
        "8.10.0",
        union::COST,
        "Counts the members of the first set that are in no other",
    )
    .arguments(&[NUMKEYS, KEYS, LIMIT]),
    run: Run::ReadThenWrite(&Steps {
        gather,
        decide: count_difference,
        apply: give_back,
    }),
    ..SINTERCARD
};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Precision {
    Exact,
    Approximate,
}

/// The arguments after the keys.
struct Options {
    /// `usize::MAX` for `LIMIT 0`, or without the option.
    limit: usize,
    precision: Precision,
}

impl Options {
    /// `allowed` is the least precision that the command offers. Errors: also a wrong number of keys.
    fn parse(args: &Args<'_>, allowed: Precision) -> Result<Options, CommandError> {
        let keys = parse_int(args.at(1))
            .and_then(|keys| usize::try_from(keys).ok())
            .filter(|keys| *keys > 0)
            .ok_or(CommandError::new("ERR numkeys should be greater than 0"))?;
        if keys > args.len() - 2 {
            return Err(CommandError::new(
                "ERR Number of keys can't be greater than number of args",
            ));
        }
        let mut options = Options {
            limit: usize::MAX,
            precision: Precision::Exact,
        };
        let mut at = 2 + keys;
        while at < args.len() {
            if allowed == Precision::Approximate && args.is(at, "approx") {
                options.precision = Precision::Approximate;
                at += 1;
                continue;
            }
            let value = args.get(at + 1).filter(|_| args.is(at, "limit"));
            options.limit = match parse_int(value.ok_or(CommandError::SYNTAX)?) {
                Some(0) => usize::MAX,
                Some(limit @ 1..) => limit as usize,
                _ => return Err(CommandError::new("ERR LIMIT can't be negative")),
            };
            at += 2;
        }
        Ok(options)
    }
}

fn count_intersection(
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let limit = Options::parse(args, Precision::Exact)?.limit;
    let sets = lent_sets(args, 2, payloads)?;
    reply.count(intersection::of_lent(sets).take(limit).count());
    Ok(())
}

/// Adds the members that the largest set lacks to its length, so that this set is neither passed nor copied.
fn count_union(
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let Options { limit, precision } = Options::parse(args, Precision::Approximate)?;
    let mut sets = without_repetitions(&lent_sets(args, 2, payloads)?);
    let Some(largest_at) = (0..sets.len()).max_by_key(|at| sets[*at].len()) else {
        reply.count(0);
        return Ok(());
    };
    let largest = sets.swap_remove(largest_at);
    let candidates: usize = sets.iter().map(|set| set.len()).sum();
    let wanted = candidates.min(limit.saturating_sub(largest.len()));
    let mut is_in_largest = largest.lookup(wanted);
    let mut further = sets
        .into_iter()
        .flat_map(Set::iter)
        .filter(|member| !is_in_largest(*member));
    let count = if precision == Precision::Approximate && wanted > EXACT_MEMBERS {
        estimate_distinct(&mut further, wanted)?
    } else {
        let mut seen = HashSet::default();
        further
            .filter(|member| seen.insert(member.normalized()))
            .take(wanted)
            .count()
    };
    reply.count(limit.min(largest.len() + count));
    Ok(())
}

/// Estimates the number of different members, up to `limit`, in constant memory.
fn estimate_distinct(
    members: &mut dyn Iterator<Item = Element<'_>>,
    limit: usize,
) -> Result<usize, CommandError> {
    let mut sketch = hyperloglog::empty();
    hyperloglog::make_dense(&mut sketch)?;
    for (member, count) in members.zip(1_usize..) {
        member.with_bytes(|bytes| hyperloglog::add(&mut sketch, bytes, 0))?;
        if count.is_multiple_of(MEMBERS_PER_ESTIMATE)
            && hyperloglog::estimate(&sketch)? >= limit as u64
        {
            return Ok(limit);
        }
    }
    Ok(limit.min(hyperloglog::estimate(&sketch)? as usize))
}

fn count_difference(
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let limit = Options::parse(args, Precision::Exact)?.limit;
    let sets = lent_sets(args, 2, payloads)?;
    let [Some(first), others @ ..] = sets.as_slice() else {
        reply.count(0);
        return Ok(());
    };
    let others = without_repetitions(others);
    let most_removed: usize = others.iter().map(|set| set.len()).sum();
    let count = if others.is_empty() || first.len().saturating_sub(most_removed) >= limit {
        first.len()
    } else if others.len() <= MAX_ASKED_SETS {
        let mut lookups: Vec<_> = others.iter().map(|set| set.lookup(first.len())).collect();
        first
            .iter()
            .filter(|member| !lookups.iter_mut().any(|contains| contains(*member)))
            .take(limit)
            .count()
    } else {
        difference(first, &others).len()
    };
    reply.count(count.min(limit));
    Ok(())
}

/// The sets that exist. A large set appears once however often its key is named, as each mention would cost a pass.
fn without_repetitions<'c>(sets: &[Option<&'c Set>]) -> Vec<&'c Set> {
    let mut addresses = HashSet::default();
    let existing = sets.iter().flatten().copied();
    existing
        .filter(|set| addresses.insert(std::ptr::from_ref(*set).addr()))
        .collect()
}
