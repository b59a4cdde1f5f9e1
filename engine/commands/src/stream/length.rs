//! XLEN.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, Arity, Command, Docs, Run};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::Type;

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
