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
use engine::value::string::parse_int;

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
#[derive(Clone, Copy, Debug)]
pub(crate) struct MultiPop {
    /// End from which members are popped.
    pub(crate) end: End,
    /// Maximum number of members.
    pub(crate) count: usize,
}

impl MultiPop {
    /// Parses the arguments from `numkeys`, at index `at`. Reports errors in the same order as Redis.
    pub(crate) fn parse(args: &Args<'_>, at: usize) -> Result<MultiPop, CommandError> {
        let positive = |word, error| {
            let number = parse_int(word).and_then(|number| usize::try_from(number).ok());
            number.filter(|number| *number > 0).ok_or(error)
        };
        let keys = positive(
            args.at(at),
            CommandError::new("ERR numkeys should be greater than 0"),
        )?;
        let end_at = keys.saturating_add(at + 1);
        let end = End::parse(args, end_at)?;
        let count = match args.len() - end_at - 1 {
            0 => 1,
            2.. if args.is(end_at + 1, "count") => positive(
                args.at(end_at + 2),
                CommandError::new("ERR count should be greater than 0"),
            )?,
            _ => return Err(CommandError::SYNTAX),
        };
        if args.len() > end_at + 3 {
            return Err(CommandError::SYNTAX);
        }
        Ok(MultiPop { end, count })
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
