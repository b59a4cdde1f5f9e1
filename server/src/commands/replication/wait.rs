//! WAIT: waits until replicas have acknowledged the client's writes.

use crate::commands::call::{Answered, Call, Done, Handler};
use crate::replication::primary::wait::{count_acknowledged, wait_for_replicas};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Known, Route};
use engine::command::number::integer;
use engine::command::row::row;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::command::traits::Traits;
use engine::resp::reply::ReplyWriter;
use engine::time::SteadyMillis;
use runtime::clock::timeout_start;
use runtime::waiting::Waiting;

/// WAIT replicas milliseconds
pub(super) const WAIT: Command = Command {
    acl: Acl::CONNECTION.union(Acl::BLOCKING),
    tips: &["request_policy:all_shards", "response_policy:agg_min"],
    ..row(
        Head::server("wait", Route::Wait)
            .with(Traits::PRIVATE)
            .known_as(Known::Wait),
        &Handler(wait),
        Arity::Exactly(3),
        Flags::empty(),
        Docs::new(
            "generic",
            "3.0.0",
            "O(1)",
            "Waits until enough replicas have acknowledged the client's writes",
        )
        .arguments(&[
            Argument::new("numreplicas", ArgumentKind::Integer),
            Argument::new("timeout", ArgumentKind::Integer),
        ]),
    )
};

const ON_REPLICA: CommandError = CommandError::new(
    "ERR WAIT cannot be used with replica instances. Please also note that since Redis 4.0 if a replica is configured to be \
     writable (which is not the default) writes to replicas are just local and are not propagated.",
);

fn wait(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let wanted = integer(args.at(1))
        .map_err(|_| CommandError::new("ERR value is not an integer or out of range"))?;
    let deadline = deadline(timeout_start(), args.at(2))?;
    if call.core.context.process.replication.following.is_replica() {
        return Err(ON_REPLICA);
    }
    let (core, connection) = (&mut *call.core, &mut *call.connection);
    let wanted = usize::try_from(wanted).unwrap_or(0);
    let count = match call.waiting {
        Waiting::Client(_) => wait_for_replicas(core, connection, wanted, deadline),
        // Within a transaction or script the command can't wait and returns the current number. Writes of the same transaction
        // are not acknowledged by then.
        _ => Some(
            connection
                .replication
                .written()
                .map_or(0, |written| count_acknowledged(&core.context, written)),
        ),
    };
    Ok(match count {
        Some(count) => {
            reply.integer(count as i64);
            Answered::Now
        }
        None => Answered::InTurn,
    })
}

/// Converts the timeout to a deadline. None means no limit.
fn deadline(now: SteadyMillis, word: &[u8]) -> Result<Option<SteadyMillis>, CommandError> {
    let millis = integer(word)
        .map_err(|_| CommandError::new("ERR timeout is not an integer or out of range"))?;
    match millis {
        ..0 => Err(CommandError::new("ERR timeout is negative")),
        0 => Ok(None),
        _ => match now.0.checked_add(millis) {
            Some(deadline) => Ok(Some(SteadyMillis(deadline))),
            None => Err(CommandError::new("ERR timeout is out of range")),
        },
    }
}
