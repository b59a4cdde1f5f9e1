//! XRANGE and XREVRANGE: return the entries between two ids.

use super::entry_reply::write_entries;
use super::id_argument::{end, start};
use super::pieces;
use engine::command::args::Args;
use engine::command::common_arguments::COUNT;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::number::integer;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::stream::Stream;

const START: Argument = Argument::new("start", ArgumentKind::String);
const END: Argument = Argument::new("end", ArgumentKind::String);
const OPEN_INTERVALS: &[(&str, &str)] =
    &[("6.2.0", "`(` before an id excludes it from the range.")];

pub(super) const XRANGE: Command = Command {
    head: Head::read("xrange", Needs::Stream(pieces::in_range), Route::ByKey),
    arity: Arity::AtLeast(4),
    flags: Flags::READONLY,
    acl: Acl::STREAM,
    keys: &[KeySpec::at(1, KeyFlags::RO_ACCESS)],
    tips: &[],
    docs: Docs::new(
        "stream",
        "5.0.0",
        "O(N) for N entries returned",
        "Returns the entries of a stream within a range of ids",
    )
    .arguments(&[Argument::key(), START, END, COUNT])
    .history(OPEN_INTERVALS),
    run: Run::OneShard(xrange),
    subcommands: &[],
};

pub(super) const XREVRANGE: Command = Command {
    head: Head::read(
        "xrevrange",
        Needs::Stream(pieces::in_reverse_range),
        Route::ByKey,
    ),
    docs: Docs::new(
        "stream",
        "5.0.0",
        "O(N) for N entries returned",
        "Returns the entries of a stream within a range of ids, in reverse order",
    )
    .arguments(&[Argument::key(), END, START, COUNT])
    .history(OPEN_INTERVALS),
    run: Run::OneShard(xrevrange),
    ..XRANGE
};

fn xrange(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let (start, end) = (start(args.at(2))?, end(args.at(3))?);
    between(context, args, reply, |stream, most, reply| {
        write_entries(stream.range(start, end), most, reply);
    })
}

fn xrevrange(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let (start, end) = (start(args.at(3))?, end(args.at(2))?);
    between(context, args, reply, |stream, most, reply| {
        write_entries(stream.range_back(start, end), most, reply);
    })
}

/// Common part of both commands: parses `COUNT`, and answers a missing key or a count of 0.
fn between(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
    write: impl FnOnce(&Stream, usize, &mut ReplyWriter<'_>),
) -> Result<(), CommandError> {
    let most = count(args)?;
    match (context.read_as::<Stream>(args.at(1))?, most) {
        (None, _) => reply.array(0),
        (Some(_), 0) => reply.null_array(),
        (Some(stream), most) => write(stream, most, reply),
    }
    Ok(())
}

/// Parses `COUNT`. A negative number counts as 0.
pub(super) fn count(args: &Args<'_>) -> Result<usize, CommandError> {
    let mut most = usize::MAX;
    let mut at = 4;
    while at < args.len() {
        if !args.is(at, "COUNT") || at + 1 == args.len() {
            return Err(CommandError::SYNTAX);
        }
        most = integer(args.at(at + 1))?.max(0) as usize;
        at += 2;
    }
    Ok(most)
}
