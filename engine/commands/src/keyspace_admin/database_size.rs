//! DBSIZE: returns the number of keys in the database. Expired keys count until they are deleted.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Merge, Needs, Route};
use engine::command::spec::{Arity, Command, Docs, Join, Run, anything};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;

pub(super) const DBSIZE: Command = Command {
    head: Head::read("dbsize", Needs::KeyNames, Route::Everywhere(Merge::Sum)),
    arity: Arity::Exactly(1),
    flags: Flags::READONLY.union(Flags::FAST),
    acl: Acl::KEYSPACE,
    keys: &[],
    tips: &["request_policy:all_shards", "response_policy:agg_sum"],
    docs: Docs::new("server", "1.0.0", "O(1)", "Counts the keys in the database"),
    run: Run::EveryShard {
        validate: anything,
        part: size,
        join: Join::Sum,
    },
    subcommands: &[],
};

fn size(
    context: &mut ShardContext<'_>,
    _: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    reply.count(context.hidden().visible_len(context.database()));
    Ok(())
}
