//! WAITAOF: waits until the client's writes are synced to append-only files, here and on replicas.

use crate::commands::call::{Answered, Call, Done, Handler};
use crate::log::copy_waits::{NO_FILE, Wanted, known_copies, wait_for_copies};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Route};
use engine::command::number::integer;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::command::timeout::millis;
use engine::command::traits::Traits;
use engine::resp::reply::ReplyWriter;
use runtime::waiting::Waiting;
use storage::aof::state::Phase;
use storage::replication::replica::following::ReplicationRole;

/// WAITAOF numlocal numreplicas timeout
pub(super) const WAITAOF: Command = Command {
    head: Head::server("waitaof", Route::Wait).with(Traits::PRIVATE),
    arity: Arity::Exactly(4),
    flags: Flags::empty(),
    acl: Acl::CONNECTION.union(Acl::BLOCKING),
    keys: &[],
    tips: &["request_policy:all_shards", "response_policy:agg_min"],
    docs: Docs::new(
        "generic",
        "7.2.0",
        "O(1)",
        "Waits until the client's writes are synced to append-only files",
    )
    .arguments(&[
        Argument::new("numlocal", ArgumentKind::Integer),
        Argument::new("numreplicas", ArgumentKind::Integer),
        Argument::new("timeout", ArgumentKind::Integer),
    ]),
    run: Run::Session(&Handler(wait_aof)),
    subcommands: &[],
};

const LOCAL_RANGE: CommandError =
    CommandError::new("ERR value is out of range, value must between 0 and 1");
const REPLICAS_RANGE: CommandError =
    CommandError::new("ERR value is out of range, must be positive");

const ON_REPLICA: CommandError = CommandError::new(
    "ERR WAITAOF cannot be used with replica instances. Please also note that writes to replicas are just local and are not \
     propagated.",
);

fn wait_aof(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let local = match integer(args.at(1))? {
        number @ 0..=1 => number == 1,
        _ => return Err(LOCAL_RANGE),
    };
    let replicas = integer(args.at(2)).ok();
    let replicas = replicas.and_then(|number| u64::try_from(number).ok());
    let replicas = replicas.ok_or(REPLICAS_RANGE)?;
    let timeout = millis(args.at(3))?;
    let (core, connection) = (&mut *call.core, &mut *call.connection);
    if core.context.process.replication.following.role() != ReplicationRole::Primary {
        return Err(ON_REPLICA);
    }
    if local && core.context.process.storage.append_only.phase() == Phase::Off {
        return Err(NO_FILE);
    }
    let wanted = Wanted { local, replicas };
    let found = match call.waiting {
        Waiting::Client(_) => wait_for_copies(core, connection, wanted, timeout),
        // Within a transaction or script the command returns the current numbers without waiting.
        _ => Some(known_copies(&core.context, connection)),
    };
    Ok(match found {
        Some(found) => {
            found.write(reply);
            Answered::Now
        }
        None => Answered::InTurn,
    })
}
