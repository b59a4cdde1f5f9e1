//! PFCOUNT: estimates the number of distinct elements in one HyperLogLog, or in the union of several.

use crate::lending::gather_string;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::payload::Payload;
use engine::command::spec::{Argument, Arity, Command, Docs, Run, Steps};
use engine::hyperloglog::{self, Registers};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;

pub(super) const PFCOUNT: Command = Command {
    head: Head::read("pfcount", Needs::Value, Route::ByKey),
    arity: Arity::AtLeast(2),
    flags: Flags::READONLY.union(Flags::MAY_REPLICATE),
    acl: Acl::HYPERLOGLOG,
    keys: &[
        KeySpec::range(1, -1, 1, KeyFlags::RW.union(KeyFlags::ACCESS)).note(
            "RW because it may change the internal representation of the key, and propagate to replicas",
        ),
    ],
    tips: &[],
    docs: Docs::new(
        "hyperloglog",
        "2.8.9",
        "O(N) for N keys",
        "Estimates the number of distinct elements in HyperLogLogs",
    )
    .arguments(&[Argument::key().multiple()]),
    run: Run::ReadThenWrite(&Steps {
        gather,
        decide,
        apply,
    }),
    subcommands: &[],
};

fn gather(context: &mut ShardContext<'_>, args: &Args<'_>, key: usize) -> Payload {
    let gathered = if args.len() == 2 {
        count_one(context, args.at(key)).map(Payload::Count)
    } else {
        gather_sketch(context, args.at(key))
    };
    gathered.unwrap_or_else(Payload::Refused)
}

/// Reads the HyperLogLog at `key`, if it exists. Errors: another kind of value.
pub(super) fn gather_sketch(
    context: &mut ShardContext<'_>,
    key: &[u8],
) -> Result<Payload, CommandError> {
    match gather_string(context, key) {
        Payload::WrongType => Err(CommandError::WRONG_TYPE),
        payload => {
            payload.bytes().map(hyperloglog::encoding).transpose()?;
            Ok(payload)
        }
    }
}

/// Estimate for a single key. It is computed on the key's shard and cached in the value's header.
fn count_one(context: &mut ShardContext<'_>, key: &[u8]) -> Result<u64, CommandError> {
    let Some(string) = context.read_string(key)? else {
        return Ok(0);
    };
    let known = string.with_bytes(|bytes| {
        hyperloglog::encoding(bytes)?;
        Ok::<_, CommandError>(match hyperloglog::remembered(bytes) {
            Some(count) => (count, true),
            None => (hyperloglog::estimate(bytes)?, false),
        })
    });
    let (count, is_remembered) = known?;
    if !is_remembered && let Some(mut string) = context.edit_string(key)? {
        hyperloglog::remember(string.bytes_mut(), count);
        string.commit_without_event();
    }
    Ok(count)
}

fn decide(
    _: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    if let [Payload::Count(count)] = payloads {
        reply.integer(*count as i64);
        return Ok(());
    }
    let mut registers = Registers::default();
    for payload in payloads {
        match payload.take() {
            Payload::Bytes(sketch) => _ = registers.merge(&sketch)?,
            Payload::Shared(sketch) => _ = registers.merge(&sketch)?,
            Payload::Refused(error) => return Err(error),
            _ => {}
        }
    }
    reply.integer(registers.estimate() as i64);
    Ok(())
}

fn apply(_: &mut ShardContext<'_>, _: &Args<'_>, _: usize, _: Payload) {}
