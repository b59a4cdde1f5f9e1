//! Gate that refuses commands while a slow script runs, and the gates for commands that scripts call.

use super::host::RunContext;
use crate::replication::refusals::NO_WRITES;
use crate::sessions::gates::flags::WRITES;
use crate::sessions::gates::{Gate, Stop, When};
use crate::sessions::{Connection, Hold};
use acl::check::Refusal;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::listing::is_script;
use engine::command::spec::Command;
use engine::command::table::CommandId;
use engine::command::traits::Traits;
use engine::order::script::ScriptShard;
use lua::ScriptFlags;

/// Refuses most commands while a script runs that has exceeded `busy-reply-threshold`.
pub(crate) const SLOW_SCRIPT: Gate = Gate {
    when: When::Server(|process, _| process.scripting.busy.origin().is_some()),
    check: |candidate| match candidate.core.context.process.scripting.busy.error() {
        Some(busy) if !candidate.row().flags.contains(Flags::ALLOW_BUSY) => {
            match awaits_script(candidate.connection) {
                true => Err(Stop::Hold(Hold::Earlier)),
                false => Err(CommandError::new(busy).into()),
            }
        }
        _ => Ok(()),
    },
};

/// True if a script of the client's pipeline has not ended. It may be the slow one, which only other clients are told about.
fn awaits_script(client: &Connection) -> bool {
    client.pipeline.unanswered().any(is_script)
}

/// A command that a script is about to call.
pub(crate) struct ScriptCall<'a, 's> {
    pub(super) context: &'a RunContext,
    pub(super) shard: Option<&'a ScriptShard<'s>>,
    pub(super) command: CommandId,
    pub(super) row: &'static Command,
    pub(super) args: Args<'a>,
}

#[cold]
fn refuse(error: CommandError) -> Result<(), Box<Refusal>> {
    Err(Box::new(Refusal {
        error,
        denied: None,
    }))
}

/// Refuses commands that scripts can't call.
#[inline]
pub(crate) fn callable(call: &ScriptCall<'_, '_>) -> Result<(), Box<Refusal>> {
    match call.row.flags.contains(Flags::NOSCRIPT) && !call.context.calls_all {
        true => refuse(CommandError::new(
            "ERR This Redis command is not allowed from script",
        )),
        false => Ok(()),
    }
}

/// Refuses XREAD and XREADGROUP with the option BLOCK, as Redis 7.2 does. In Redis 8 they don't wait.
#[inline]
pub(crate) fn without_block(call: &ScriptCall<'_, '_>) -> Result<(), Box<Refusal>> {
    if !call.row.has(Traits::BLOCK_OPTION)
        || config::identity::reports_redis_8()
        || !has_block(&call.args)
    {
        return Ok(());
    }
    let name = String::from_utf8_lossy(call.args.at(0));
    refuse(CommandError::with(format!(
        "ERR {name} command is not allowed with BLOCK option from scripts"
    )))
}

/// True if XREAD or XREADGROUP has the option BLOCK. Options end at the word STREAMS.
fn has_block(args: &Args<'_>) -> bool {
    let mut at = 1;
    while at < args.len() && !args.is(at, "streams") {
        if args.is(at, "block") {
            return true;
        }
        at += match () {
            () if args.is(at, "group") => 3,
            () if args.is(at, "count") => 2,
            () => 1,
        };
    }
    false
}

/// Refuses reads of stale data.
#[inline]
pub(crate) fn fresh_data(call: &ScriptCall<'_, '_>) -> Result<(), Box<Refusal>> {
    let is_stale = call.context.restrictions.is_stale;
    match is_stale && !call.row.flags.contains(Flags::STALE) {
        true => refuse(CommandError::new(
            "ERR Can not execute the command on a stale replica",
        )),
        false => Ok(()),
    }
}

/// Refuses commands that the user of the script may not run.
#[inline]
pub(crate) fn permission(call: &ScriptCall<'_, '_>) -> Result<(), Box<Refusal>> {
    let permissions = &call.context.permissions;
    permissions.admit(call.context.db, call.command, &call.args)
}

/// Refuses writes of read-only scripts.
#[inline]
pub(crate) fn write_permission(call: &ScriptCall<'_, '_>) -> Result<(), Box<Refusal>> {
    match call.context.is_read_only && call.row.flags.intersects(WRITES) {
        true => refuse(CommandError::new(
            "ERR Write commands are not allowed from read-only scripts.",
        )),
        false => Ok(()),
    }
}

/// Refuses writes on a read-only replica.
#[inline]
pub(crate) fn primary(call: &ScriptCall<'_, '_>) -> Result<(), Box<Refusal>> {
    match call.writes() && call.context.restrictions.is_on_replica {
        true => refuse(CommandError::new(NO_WRITES)),
        false => Ok(()),
    }
}

/// Refuses the first write if it would not be durable, or if too few replicas would receive it. Later writes are allowed, so
/// that a script never stops halfway.
#[inline]
pub(crate) fn durable(call: &ScriptCall<'_, '_>) -> Result<(), Box<Refusal>> {
    match &call.context.restrictions.no_writes {
        Some(refusal) if call.is_first_write() => refuse(refusal.clone()),
        _ => Ok(()),
    }
}

/// Refuses the first write if it needs memory and there is none.
#[inline]
pub(crate) fn memory(call: &ScriptCall<'_, '_>) -> Result<(), Box<Refusal>> {
    let Some(error) = call.context.restrictions.out_of_memory else {
        return Ok(());
    };
    let is_refused = call.is_first_write()
        && call.row.flags.contains(Flags::DENYOOM)
        && !call.context.flags.contains(ScriptFlags::ALLOW_OOM);
    match is_refused {
        true => refuse(error.clone()),
        false => Ok(()),
    }
}

/// Refuses commands on keys that this node of a cluster does not serve.
#[inline]
pub(crate) fn local_keys(call: &ScriptCall<'_, '_>) -> Result<(), Box<Refusal>> {
    let Some(slots) = &call.context.restrictions.slots else {
        return Ok(());
    };
    let admitted = slots.admit(call.command, &call.args, call.shard);
    admitted.or_else(refuse)
}

impl ScriptCall<'_, '_> {
    pub(super) fn writes(&self) -> bool {
        self.row.flags.contains(Flags::WRITE)
    }

    fn is_first_write(&self) -> bool {
        self.writes() && !self.context.has_written
    }
}
