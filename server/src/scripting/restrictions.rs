//! State of the server that restricts a script. It is determined when the script begins, and applies until it ends.

use crate::core::context::CoreContext;
use crate::core::process::Process;
use crate::replication::refusals::{
    MASTERDOWN, is_read_only, is_stale, lacks_replicas, no_replicas,
};
use crate::snapshot::refusal::{CANNOT_SAVE, cannot_save};
use cluster::script_slots::ScriptSlots;
use config::Settings;
use engine::command::error::CommandError;
use engine::shard::Shard;
use engine::shard::caller::Caller;
use engine::shard::eviction::Room;
use lua::ScriptFlags;

/// The refusals of writes when an EXEC began. They apply to all its scripts, as it would otherwise run in part.
#[derive(Clone, Debug)]
pub struct ExecRefusals {
    pub(super) no_writes: Option<CommandError>,
    pub(super) out_of_memory: Option<&'static CommandError>,
}

impl ExecRefusals {
    pub(crate) fn now(context: &CoreContext, caller: Caller) -> Self {
        ExecRefusals {
            no_writes: refusal_of_writes(&context.process, &context.settings, caller),
            out_of_memory: lack_of_memory(&context.process, context.engine.shard_ref()),
        }
    }

    /// Drops the refusals that have ended, for example by the client's commands before the EXEC.
    pub(super) fn drop_ended(&mut self, context: &CoreContext, caller: Caller) {
        let now = ExecRefusals::now(context, caller);
        self.no_writes = self.no_writes.take().and(now.no_writes);
        self.out_of_memory = self.out_of_memory.and(now.out_of_memory);
    }
}

/// Error for writes that need memory, while the server has none.
pub(super) fn lack_of_memory(process: &Process, shard: &Shard) -> Option<&'static CommandError> {
    (shard.room() == Room::Exhausted && !process.storage.loading.is_under_way())
        .then(|| shard.out_of_memory())
}

/// The restrictions of one script; none by default.
#[derive(Clone, Debug, Default)]
pub struct Restrictions {
    /// True if writes are refused because this server is a replica.
    pub is_on_replica: bool,
    /// True if reads are refused because this replica's data is stale.
    pub is_stale: bool,
    /// Error for each write while writes are refused, for example after a failed snapshot.
    pub no_writes: Option<CommandError>,
    /// Error for writes that need memory, if the server had none.
    pub out_of_memory: Option<&'static CommandError>,
    /// Slots that the script may access, on a node of a cluster.
    pub(super) slots: Option<ScriptSlots>,
}

impl Restrictions {
    /// Determines the current restrictions, except for memory and slots.
    pub(super) fn now(process: &Process, settings: &Settings, caller: Caller) -> Restrictions {
        Restrictions {
            is_on_replica: is_read_only(process, settings),
            is_stale: is_stale(process, settings),
            no_writes: refusal_of_writes(process, settings, caller),
            out_of_memory: None,
            slots: None,
        }
    }

    /// Refuses a script whose declared flags don't suit the state of the server. Gates refuse most of these earlier; here it
    /// concerns EXEC, during which the state or the script may have changed. A script that declares no flags is refused at its
    /// first write. `reads_only` is true for commands such as EVAL_RO.
    pub(super) fn admit(&self, flags: ScriptFlags, reads_only: bool) -> Result<(), CommandError> {
        if self.slots.is_some() && flags.contains(ScriptFlags::NO_CLUSTER) {
            return Err(CommandError::new(
                "ERR Can not run script on cluster, 'no-cluster' flag is set.",
            ));
        }
        if self.is_stale && !flags.contains(ScriptFlags::ALLOW_STALE) {
            return Err(match flags.contains(ScriptFlags::SILENT) {
                true => MASTERDOWN,
                false => NOT_WHEN_STALE,
            });
        }
        if flags.intersects(ScriptFlags::SILENT | ScriptFlags::NO_WRITES) {
            return Ok(());
        }
        if self.is_on_replica {
            return Err(CommandError::new(
                "READONLY Can not run script with write flag on readonly replica",
            ));
        }
        if let Some(refusal) = &self.no_writes {
            return Err(refusal.clone());
        }
        if reads_only {
            return Err(CommandError::new(
                "ERR Can not execute a script with write flag using *_ro command.",
            ));
        }
        if let Some(error) = self.out_of_memory
            && !flags.contains(ScriptFlags::ALLOW_OOM)
        {
            return Err(error.clone());
        }
        Ok(())
    }
}

const NOT_WHEN_STALE: CommandError = CommandError::new(
    "MASTERDOWN Link with MASTER is down, replica-serve-stale-data is set to 'no' and 'allow-stale' flag is not set on the \
     script.",
);

/// Error for writes while they are refused: the last snapshot or log write failed, or too few replicas are connected.
fn refusal_of_writes(
    process: &Process,
    settings: &Settings,
    caller: Caller,
) -> Option<CommandError> {
    if cannot_save(process, settings) {
        return Some(CANNOT_SAVE);
    }
    let log = process.storage.append_only.refusal();
    // For `plain-port` the gate has decided about replicas.
    log.or_else(|| {
        (!caller.is_of_plain_port() && lacks_replicas(process, settings))
            .then(|| no_replicas(process))
    })
}
