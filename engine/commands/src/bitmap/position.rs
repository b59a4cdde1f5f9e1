//! BITPOS.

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

pub(super) const BITPOS: Command = Command {
    head: Head::read("bitpos", Needs::Value, Route::ByKey),
    arity: Arity::AtLeast(3),
    flags: Flags::READONLY,
    docs: Docs::new(
        "bitmap",
        "2.8.7",
        "O(N)",
        "Finds the first set or clear bit in a string or in part of it",
    )
    .history(&[(
        "7.0.0",
        "The range can count bits (`BIT`) instead of bytes.",
    )])
    .arguments(&[
        Argument::key(),
        Argument::new("bit", ArgumentKind::Integer),
        Argument::new(
            "range",
            ArgumentKind::Block(&[Argument::new("start", ArgumentKind::Integer), END]),
        )
        .optional(),
    ]),
    run: Run::OneShard(bitpos),
    ..super::bit::GETBIT
};

const END: Argument = Argument::new(
    "end-unit-block",
    ArgumentKind::Block(&[
        Argument::new("end", ArgumentKind::Integer),
        RangeUnit::ARGUMENT,
    ]),
)
.optional();

fn bitpos(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let wanted = match integer(args.at(2))? {
        0 => false,
        1 => true,
        _ => return Err(CommandError::new("ERR The bit argument must be 1 or 0.")),
    };
    // Redis 7.2 looks at the key before it parses the range.
    if !context.limits().answers_as_redis_7 {
        range(args, 0)?;
    }
    let Some(string) = context.read_string(args.at(1))? else {
        reply.integer(if wanted { -1 } else { 0 });
        return Ok(());
    };
    let bits = range(args, string.len())?;
    let found = string.with_bytes(|bytes| find(bytes, &bits, wanted));
    // Without an end argument, the string counts as followed by infinitely many zeros.
    let is_open = args.len() < 5 && !bits.is_empty() && !wanted;
    reply.integer(match found {
        Some(at) => at as i64,
        None if is_open => bits.end as i64,
        None => -1,
    });
    Ok(())
}

fn range(args: &Args<'_>, len: usize) -> Result<Range<usize>, CommandError> {
    if args.len() == 3 {
        return Ok(0..len * 8);
    }
    if args.len() > 6 {
        return Err(CommandError::SYNTAX);
    }
    let start = integer(args.at(3))?;
    let unit = args.get(5).map_or(Ok(RangeUnit::Byte), RangeUnit::parse)?;
    let end = args.get(4).map_or(Ok(-1), integer)?;
    Ok(clip(start, end, unit, len))
}

/// Position of the first bit within `bits` that equals `wanted`.
fn find(bytes: &[u8], bits: &Range<usize>, wanted: bool) -> Option<usize> {
    if bits.is_empty() {
        return None;
    }
    let edges = Edges::cut(bytes, bits, !wanted);
    let first = bits.start / 8 * 8;
    let in_byte = |byte: u8| (if wanted { byte } else { !byte }).leading_zeros() as usize;
    if in_byte(edges.first) < 8 {
        return Some(first + in_byte(edges.first));
    }
    if let Some(at) = find_in_bytes(edges.middle, wanted) {
        return Some(first + 8 + at);
    }
    edges
        .last
        .map(in_byte)
        .filter(|at| *at < 8)
        .map(|at| first + 8 + edges.middle.len() * 8 + at)
}

/// Position of the first such bit in whole bytes.
fn find_in_bytes(bytes: &[u8], wanted: bool) -> Option<usize> {
    let unwanted = if wanted { 0 } else { u8::MAX };
    let at = Vectors::best().first_other_than(bytes, unwanted)?;
    Some(at * 8 + (bytes[at] ^ unwanted).leading_zeros() as usize)
}
