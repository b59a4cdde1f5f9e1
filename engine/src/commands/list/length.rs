//! LLEN.

use crate::command::args::Args;
use crate::command::error::CommandError;
use crate::command::flags::Flags;
use crate::command::head::{Head, Needs, Route};
use crate::command::keys::{KeyFlags, KeySpec};
use crate::command::spec::{Argument, Arity, Command, Docs, Run};
use crate::resp::reply::ReplyWriter;
use crate::shard::context::ShardContext;
use crate::value::Type;

pub(super) const LLEN: Command = Command {
    head: Head::read("llen", Needs::Outline, Route::ByKey),
    arity: Arity::Exactly(2),
    flags: Flags::READONLY.union(Flags::FAST),
    keys: &[KeySpec::at(1, KeyFlags::RO)],
    docs: Docs::new(
        "list",
        "1.0.0",
        "O(1)",
        "Returns the number of elements of a list",
    )
    .arguments(&[Argument::key()]),
    run: Run::OneShard(length),
    ..super::index::LINDEX
};

fn length(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    reply.count(context.read_len(args.at(1), Type::List)?);
    Ok(())
}
