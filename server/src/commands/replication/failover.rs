//! FAILOVER: hands the role of the primary over to a replica.

use super::FLAGS;
use crate::commands::call::{Answered, Call, Done, Handler};
use crate::replication::failover::{abort_failover_for, begin_failover};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Route};
use engine::command::row::row;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::command::traits::Traits;
use engine::resp::reply::ReplyWriter;
use replication::arguments::failover::{Request, read};
use runtime::clock::timeout_start;

/// `FAILOVER [TO host port [FORCE]] [ABORT] [TIMEOUT milliseconds]`
pub(super) const FAILOVER: Command = row(
    Head::server("failover", Route::Refused).with(Traits::AWAITS_LOCKS),
    &Handler(failover),
    Arity::AtLeast(1),
    FLAGS.union(Flags::STALE),
    Docs::new(
        "server",
        "6.2.0",
        "O(1)",
        "Promotes a replica to primary once the replica has received all writes",
    )
    .arguments(&[
        Argument::new(
            "target",
            ArgumentKind::Block(&[
                Argument::new("host", ArgumentKind::String),
                Argument::new("port", ArgumentKind::Integer),
                Argument::word("force", "FORCE").optional(),
            ]),
        )
        .token("TO")
        .optional(),
        Argument::word("abort", "ABORT").optional(),
        Argument::new("milliseconds", ArgumentKind::Integer)
            .token("TIMEOUT")
            .optional(),
    ]),
);

fn failover(call: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    if call.core.context.settings.cluster.enabled {
        return Err(CommandError::new(
            "ERR FAILOVER not allowed in cluster mode. Use CLUSTER FAILOVER command instead.",
        ));
    }
    match read(args, timeout_start())? {
        Request::Begin(order) => begin_failover(&mut call.core.context, order, call.waiting),
        Request::Abort => abort_failover_for(&mut call.core.context, call.waiting),
    }
    Ok(Answered::Later)
}
