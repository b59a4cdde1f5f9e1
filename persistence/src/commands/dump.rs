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
use engine::value::collection::Variant;
use engine::value::series::Series;
use engine::value::{Contents, Value};

/// Bytes from which a payload is sent from its own allocation. A copy in the reply would double the memory that DUMP needs.
const SHARED_FROM: usize = 1 << 20;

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
    // As in Redis, a client gets a time series without its rules. MIGRATE and slot moves keep them.
    let is_for_client = context.caller().origin().is_some();
    match context.read(args.at(1)) {
        Some(entry) => {
            let unrelated = Series::of(entry.value())
                .filter(|_| is_for_client)
                .cloned()
                .map(|mut series| {
                    series.forget_all();
                    Value::from(Contents::Series(series))
                });
            let payload = payload::dump(
                unrelated.as_ref().map_or(entry.value(), Value::as_ref),
                Version(limits.rdb_version),
                limits.rdb_compression,
            );
            if payload.len() >= SHARED_FROM && is_for_client && context.may_share_reply() {
                context.shard().shared_reply = Some(payload.into());
            } else {
                reply.bulk(&payload);
            }
        }
        None => reply.null(),
    }
    Ok(())
}
