//! BITCOUNT.

use super::bit_range::{Edges, RangeUnit, clip};
use data::vector::Vectors;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route};
use engine::command::number::integer;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use std::ops::Range;

pub(super) const BITCOUNT: Command = Command {
    head: Head::read("bitcount", Needs::Value, Route::ByKey),
    arity: Arity::AtLeast(2),
    flags: Flags::READONLY,
    docs: Docs::new(
        "bitmap",
        "2.6.0",
        "O(N)",
        "Counts the bits that are set in a string or in part of it",
    )
    .history(&[(
        "7.0.0",
        "The range can count bits (`BIT`) instead of bytes.",
    )])
    .arguments(&[
        Argument::key(),
        Argument::new(
            "range",
            ArgumentKind::Block(&[
                Argument::new("start", ArgumentKind::Integer),
                Argument::new("end", ArgumentKind::Integer).optional(),
                RangeUnit::ARGUMENT,
            ]),
        )
        .optional(),
    ]),
    run: Run::OneShard(bitcount),
    ..super::bit::GETBIT
};

fn bitcount(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    // Redis 7.2 looks at the key before it parses the range.
    if !context.limits().answers_as_redis_7 {
        range(args, 0)?;
        args.get(4).map(RangeUnit::parse).transpose()?;
    }
    let Some(string) = context.read_string(args.at(1))? else {
        reply.integer(0);
        return Ok(());
    };
    let bits = range(args, string.len())?;
    reply.count(string.with_bytes(|bytes| count_within(bytes, &bits)));
    Ok(())
}

fn range(args: &Args<'_>, len: usize) -> Result<Range<usize>, CommandError> {
    if args.len() == 2 {
        return Ok(0..len * 8);
    }
    if args.len() > 5 {
        return Err(CommandError::SYNTAX);
    }
    let (start, end) = (integer(args.at(2))?, args.get(3).map_or(Ok(-1), integer)?);
    if start < 0 && end < 0 && start > end {
        return Ok(0..0);
    }
    let unit = args.get(4).map_or(Ok(RangeUnit::Byte), RangeUnit::parse)?;
    Ok(clip(start, end, unit, len))
}

fn count_within(bytes: &[u8], bits: &Range<usize>) -> usize {
    if bits.is_empty() {
        return 0;
    }
    let edges = Edges::cut(bytes, bits, false);
    (edges.first.count_ones() + edges.last.map_or(0, u8::count_ones)) as usize
        + Vectors::best().count_ones(edges.middle)
}
