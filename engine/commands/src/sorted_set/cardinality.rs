//! ZCARD.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, Arity, Command, Docs, Run};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::Type;

pub(super) const ZCARD: Command = Command {
    head: Head::read("zcard", Needs::Outline, Route::ByKey),
    arity: Arity::Exactly(2),
    keys: &[KeySpec::at(1, KeyFlags::RO)],
    docs: Docs::new(
        "sorted-set",
        "1.2.0",
        "O(1)",
        "Returns the number of members of a sorted set",
    )
    .arguments(&[Argument::key()]),
    run: Run::OneShard(zcard),
    ..super::score::ZSCORE
};

fn zcard(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    reply.count(context.read_len(args.at(1), Type::SortedSet)?);
    Ok(())
}
