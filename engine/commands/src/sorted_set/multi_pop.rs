//! ZMPOP: pops members with the lowest or highest scores from the first non-empty sorted set.

use super::pop::{End, PopLog, choose, offer, take, write_popped};
use engine::command::args::Args;
use engine::command::common_arguments::COUNT;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::payload::Payload;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run, Steps};
use engine::command::traits::Traits;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;

/// Index of `numkeys`.
const COUNT_AT: usize = 1;

pub(super) const WHERE: Argument = Argument::new(
    "where",
    ArgumentKind::OneOf(&[Argument::word("min", "MIN"), Argument::word("max", "MAX")]),
);

pub(super) const ZMPOP: Command = Command {
    head: Head::write("zmpop", Needs::Value, Route::ByKey).effect(WriteEffect::in_place(Some(|args, _| MultiPop::parse(args, COUNT_AT).map(drop)))).with(Traits::TAKES_FIRST_KEY),
    arity: Arity::AtLeast(4),
    flags: Flags::WRITE.union(Flags::MOVABLE_KEYS),
    keys: &[KeySpec::counted(
        COUNT_AT,
        KeyFlags::RW_ACCESS_DELETE,
    )],
    docs: Docs::new(
        "sorted-set",
        "7.0.0",
        "O(K)+O(M*log(N)) for K keys, where the first non-empty set has N members and M of them are removed",
        "Removes and returns the lowest- or highest-scored members of the first non-empty sorted set",
    )
    .arguments(&[
        Argument::new("numkeys", ArgumentKind::Integer),
        Argument::key().multiple(),
        WHERE,
        COUNT,
    ]),
    run: Run::ReadThenWrite(&Steps {
        gather,
        decide,
        apply,
    }),
    ..super::remove::ZREM
};

/// Arguments of ZMPOP and BZMPOP from `numkeys` on.
pub(crate) type MultiPop = crate::counts::MultiPop<End>;

impl MultiPop {
    /// Parses `numkeys key .. MIN|MAX [COUNT n]`, with `numkeys` at index `at`.
    pub(crate) fn parse(args: &Args<'_>, at: usize) -> Result<MultiPop, CommandError> {
        MultiPop::parse_with(args, at, |at| End::parse(args, at))
    }
}

fn gather(context: &mut ShardContext<'_>, args: &Args<'_>, key: usize) -> Payload {
    match MultiPop::parse(args, COUNT_AT) {
        Ok(pop) => offer(context, args.at(key), pop.end, pop.count),
        Err(error) => Payload::Refused(error),
    }
}

fn decide(
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    MultiPop::parse(args, COUNT_AT)?;
    match choose(payloads)? {
        Some((index, draft)) => write_popped(reply, args.at(COUNT_AT + 1 + index), draft),
        None => reply.null_array(),
    }
    Ok(())
}

fn apply(context: &mut ShardContext<'_>, args: &Args<'_>, key: usize, payload: Payload) {
    if let Ok(pop) = MultiPop::parse(args, COUNT_AT) {
        take(context, args.at(key), pop.end, payload, PopLog::Counted);
    }
}
