//! DUMP: returns a value in the format of snapshots.

use crate::rdb::format::Version;
use crate::rdb::payload;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, Arity, Command, Docs, Run};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;

pub(super) const DUMP: Command = Command {
    head: Head::read("dump", Needs::Everything, Route::ByKey),
    arity: Arity::Exactly(2),
    flags: Flags::READONLY,
    acl: Acl::KEYSPACE,
    keys: &[KeySpec::at(1, KeyFlags::RO_ACCESS)],
    tips: &["nondeterministic_output"],
    docs: Docs::new(
        "generic",
        "2.6.0",
        "O(N) with N bytes of the value",
        "Returns the value at a key in the format that RESTORE reads",
    )
    .arguments(&[Argument::key()]),
    run: Run::OneShard(dump),
    subcommands: &[],
};

fn dump(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let limits = *context.limits();
    match context.read(args.at(1)) {
        Some(entry) => {
            let version = Version(limits.rdb_version);
            reply.bulk(&payload::dump(
                entry.value(),
                version,
                limits.rdb_compression,
            ));
        }
        None => reply.null(),
    }
    Ok(())
}
