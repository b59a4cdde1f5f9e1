//! XLEN.

use crate::command::args::Args;
use crate::command::error::CommandError;
use crate::command::flags::Flags;
use crate::command::head::{Head, Needs, Route};
use crate::command::keys::{KeyFlags, KeySpec};
use crate::command::spec::{Argument, Arity, Command, Docs, Run};
use crate::resp::reply::ReplyWriter;
use crate::shard::context::ShardContext;
use crate::value::Type;

pub(super) const XLEN: Command = Command {
    head: Head::read("xlen", Needs::Outline, Route::ByKey),
    arity: Arity::Exactly(2),
    flags: Flags::READONLY.union(Flags::FAST),
    keys: &[KeySpec::at(1, KeyFlags::RO)],
    docs: Docs::new(
        "stream",
        "5.0.0",
        "O(1)",
        "Returns the number of entries of a stream",
    )
    .arguments(&[Argument::key()]),
    run: Run::OneShard(xlen),
    ..super::range::XRANGE
};

fn xlen(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    reply.count(context.read_len(args.at(1), Type::Stream)?);
    Ok(())
}
