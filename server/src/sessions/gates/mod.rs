//! Gates: the checks that decide whether a command may run now. [`GATES`] lists all of them in their order.
//!
//! ```text
//!   command ──> gate ──> gate ──> .. ──> runs, or is queued by MULTI
//!                │        │
//!                └────────┴──> error reply, wait, or end of the connection
//! ```
//!
//! A gate is a constant in the `gates.rs` of the module whose state it depends on. EXEC passes the gates once, for all commands
//! of its transaction; see [`Candidate`].
//!
//! Invariant: a gate that is not in the current [`GateSet`] admits all commands. So a command without any active gate costs a
//! single test.

mod candidate;
pub(crate) mod flags;
mod memory;
mod pause;
mod permission;
mod protected;
mod set;
#[cfg(test)]
mod tests;
mod transaction;

use super::core_state::CoreSessions;
use super::gate_set::GateSet;
use super::{Connection, Hold};
use crate::aof::gates::LOG_FAILED;
use crate::cluster::gates::{CLUSTER, serves_plainly};
use crate::core::ServerCore;
use crate::core::hanging::gates::HANGING_CORE;
use crate::core::process::Process;
use crate::forwarding::gates::{PLAIN, revise};
use crate::forwarding::owner::LINK;
use crate::log::gates::{DURING_SLOW_SCRIPT, SLOW_DISK};
use crate::migration::gates::WRITE_BLOCK;
use crate::monitoring::audit::Attempt;
use crate::monitoring::gates::MONITOR;
use crate::pubsub::gates::{EARLIER_MESSAGES, FULL_QUEUE, SUBSCRIBER};
use crate::replication::lifecycle::gates::RESTARTED_PRIMARY;
use crate::replication::members::gates::REPLICAS_BEFORE_REPLY;
use crate::replication::primary::gates::{FROM_REPLICA, TOO_FEW_REPLICAS};
use crate::replication::replica::gates::{READ_ONLY, REDIRECT, STALE_DATA};
use crate::scripting::gates as scripts;
use crate::scripting::gates::{SLOW_SCRIPT, ScriptCall};
use crate::snapshot::gates::{LOADING, SNAPSHOT_FAILED};
use crate::tier::gates::ROOM_IN_MEMORY;
use acl::check::Refusal;
pub(crate) use candidate::Candidate;
use config::Settings;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::spec::Run;
use engine::command::table::{CommandId, table};
use engine::order::prepared::Prepared;

/// All gates, in the order in which a command passes them. Clients see this order: the first gate that refuses a command
/// decides the error.
static GATES: [&Gate; 30] = [
    &FROM_REPLICA,
    &LINK,
    &transaction::NO_MULTI,
    &permission::PERMISSION,
    &SUBSCRIBER,
    &protected::PROTECTED,
    &PLAIN,
    &CLUSTER,
    &REDIRECT,
    &READ_ONLY,
    &STALE_DATA,
    &LOADING,
    &SNAPSHOT_FAILED,
    &LOG_FAILED,
    &TOO_FEW_REPLICAS,
    &DURING_SLOW_SCRIPT,
    &SLOW_SCRIPT,
    &HANGING_CORE,
    &MONITOR,
    &memory::MEMORY,
    &pause::PAUSE,
    &SLOW_DISK,
    &ROOM_IN_MEMORY,
    &WRITE_BLOCK,
    &RESTARTED_PRIMARY,
    &REPLICAS_BEFORE_REPLY,
    &FULL_QUEUE,
    &crate::search::gates::CONGESTED_INDEX,
    &crate::search::gates::DEFINITION,
    &EARLIER_MESSAGES,
];

/// The gates that stay active in the usual state of a restricted user, a cluster node, a replica and a cache.
const OF_USER: GateSet = GateSet(1 << 3);
const OF_CLUSTER: GateSet = GateSet(1 << 7);
const OF_REPLICA: GateSet = GateSet(1 << 9);
const OF_CACHE: GateSet = GateSet(1 << 19);

/// Gates that a blocked command passes again when the role of the server has changed.
const GATES_OF_ROLE: [&Gate; 2] = [&READ_ONLY, &STALE_DATA];

/// A check before commands run.
pub(crate) struct Gate {
    /// State in which the gate is active. In any other state it admits all commands.
    pub(crate) when: When,
    /// Checks a command while the gate is active.
    pub(crate) check: fn(&mut Candidate<'_>) -> Result<(), Stop>,
}

/// State in which a gate is active.
pub(crate) enum When {
    /// State of the client. Code that changes it calls [`Connection::update_gates`].
    Client(fn(&Connection) -> bool),
    /// State of this core. It changes between ticks, or by an administrative command.
    Core(fn(&ServerCore) -> bool),
    /// State of the whole server, which other threads may change at any time.
    Server(fn(&Process, &Settings) -> bool),
    /// The command has this flag.
    Command(Flags),
}

/// Reason why a command does not run now.
pub(crate) enum Stop {
    /// The command is refused with this error.
    Error(CommandError),
    /// The command belongs to another node of the cluster, or to none. EXEC gets the error unchanged, as clients follow it.
    Redirect(CommandError),
    /// The command waits until the hold ends.
    Hold(Hold),
    /// The connection is being closed. There is no reply.
    Closing,
    /// The gate has dealt with the command. This is its reply, if any.
    Answered(&'static [u8]),
    /// Another server runs the command. Its reply gets the next place of the pipeline.
    Forwarded,
    /// The later gates don't apply, and the command runs.
    Admitted,
}

impl From<CommandError> for Stop {
    fn from(error: CommandError) -> Self {
        Stop::Error(error)
    }
}

/// Flags of commands that a gate checks in any state.
pub(super) const ALWAYS_CHECKED: Flags = {
    let (mut flags, mut at) = (Flags::empty(), 0);
    while at < GATES.len() {
        if let When::Command(flag) = GATES[at].when {
            flags = flags.union(flag);
        }
        at += 1;
    }
    flags
};

/// Checks a command that a script is about to call. These are the gates in scripts, in their order. They are called directly,
/// not from a table, so that the compiler can inline them: scripts call many commands.
pub(crate) fn pass_script_gates(call: &ScriptCall<'_, '_>) -> Result<(), Box<Refusal>> {
    scripts::callable(call)?;
    scripts::without_block(call)?;
    scripts::fresh_data(call)?;
    scripts::permission(call)?;
    scripts::write_permission(call)?;
    scripts::primary(call)?;
    scripts::durable(call)?;
    scripts::memory(call)?;
    scripts::local_keys(call)
}

impl GateSet {
    /// True if each gate of the set admits most commands after a quick look.
    #[inline]
    pub(super) fn are_usual(self) -> bool {
        (OF_USER | OF_CLUSTER | OF_REPLICA | OF_CACHE).has(self)
    }

    #[inline]
    fn has(self, gates: GateSet) -> bool {
        self | gates == self
    }
}

impl CoreSessions {
    /// Notes that the state of this core may have changed, and with it the active gates.
    #[inline]
    pub(crate) fn forget_gates(&mut self) {
        self.gates = GateSet::UNKNOWN;
    }
}

impl ServerCore {
    /// Checks whether a command of `connection` may run now, or may be queued by MULTI.
    #[inline(always)]
    pub(super) fn pass_gates(
        &mut self,
        connection: &mut Connection,
        prepared: &Prepared,
        args: &Args<'_>,
    ) -> Result<(), Stop> {
        let active = self.active_gates(connection);
        if !self.monitoring.audits && self.passes_plainly(active, connection, prepared, args) {
            return Ok(());
        }
        self.check_gates(connection, prepared.command.id, args)
    }

    /// The gates that the state of the client and of this core activates.
    #[inline(always)]
    pub(super) fn active_gates(&mut self, connection: &Connection) -> GateSet {
        debug_assert!(
            self.knows_gates(connection),
            "the active gates follow from the state of client and core"
        );
        if self.sessions.gates == GateSet::UNKNOWN {
            self.sessions.gates = GateSet::of_core(self);
        }
        self.sessions.gates | connection.gates
    }

    /// The gates that need a look at each command of a run with `len` bytes. Only its `first` command can have words apart from these.
    #[inline(always)]
    pub(super) fn gates_of_run(
        &mut self,
        connection: &Connection,
        first: &Args<'_>,
        len: usize,
    ) -> GateSet {
        let active = self.active_gates(connection);
        let has_room = || {
            len as u64 <= engine::shard::eviction::SMALL_VALUE
                && memory::has_room_for(&self.context, first)
        };
        match active.has(OF_CACHE) && has_room() {
            true => GateSet(active.0 & !OF_CACHE.0),
            false => active,
        }
    }

    /// True if a quick look shows that the `active` gates would admit a command.
    #[inline(always)]
    pub(super) fn passes_plainly(
        &self,
        active: GateSet,
        connection: &mut Connection,
        prepared: &Prepared,
        args: &Args<'_>,
    ) -> bool {
        !prepared.command.row.flags.intersects(ALWAYS_CHECKED)
            && (active.is_empty() || self.passes_usual_gates(active, connection, prepared, args))
    }

    #[inline(never)]
    fn passes_usual_gates(
        &self,
        active: GateSet,
        connection: &mut Connection,
        prepared: &Prepared,
        args: &Args<'_>,
    ) -> bool {
        let row = prepared.command.row;
        // The flags of EXEC and of scripts depend on their commands.
        let only_reads = matches!(row.run, Run::OneShard(_) | Run::PerKey { .. })
            && !row.flags.intersects(flags::WRITES | Flags::DENYOOM);
        let is_queued = connection.transaction.is_open();
        active.are_usual()
            && (only_reads || !active.has(OF_REPLICA))
            && (only_reads && !is_queued
                || !active.has(OF_CACHE)
                || memory::has_room_for(&self.context, args))
            && (!active.has(OF_USER) || permission::admits(connection, prepared.command.id, args))
            && (!active.has(OF_CLUSTER)
                || !is_queued
                    && serves_plainly(
                        self,
                        connection,
                        prepared.command.id,
                        args,
                        prepared.key.map(|key| key.slot),
                    ))
    }

    #[inline(never)]
    fn check_gates(
        &mut self,
        connection: &mut Connection,
        command: CommandId,
        args: &Args<'_>,
    ) -> Result<(), Stop> {
        let databases = self.context.settings.general.databases;
        let attempt = self
            .monitoring
            .audits
            .then(|| Attempt::new(connection, command, args, databases))
            .flatten();
        let of_command = GateSet::of_command(table().row(command).flags);
        let active = self.sessions.gates | connection.gates | of_command;
        let mut candidate = Candidate {
            core: self,
            connection,
            command,
            args,
        };
        let mut gates = active.into_iter();
        let mut decision = gates.try_for_each(|gate| (gate.check)(&mut candidate));
        if candidate.connection.forwarding.takes_part() {
            decision = revise(&mut candidate, decision);
        }
        if let Some(attempt) = attempt {
            attempt.follow(&mut self.context, connection, &decision);
        }
        decision
    }

    /// Checks again whether a blocked command suits the role of the server.
    pub(super) fn check_role_again(
        &mut self,
        connection: &mut Connection,
        command: CommandId,
        args: &Args<'_>,
    ) -> Result<(), Stop> {
        let (process, settings) = (self.context.process.clone(), self.context.settings.clone());
        let is_active =
            |gate: &&&Gate| matches!(gate.when, When::Server(is_so) if is_so(&process, &settings));
        let mut candidate = Candidate {
            core: self,
            connection,
            command,
            args,
        };
        let mut gates = GATES_OF_ROLE.iter().filter(is_active);
        gates.try_for_each(|gate| (gate.check)(&mut candidate))
    }

    /// True if no active gate is missing in the stored sets, except for changes by other threads.
    fn knows_gates(&self, connection: &Connection) -> bool {
        let stored = self.sessions.gates;
        connection.gates == GateSet::of_client(connection)
            && (stored == GateSet::UNKNOWN || stored | GateSet::of_core_alone(self) == stored)
    }
}

impl Connection {
    /// Determines the active gates again, after a change of the client's state.
    pub(crate) fn update_gates(&mut self) {
        self.gates = GateSet::of_client(self);
    }
}
