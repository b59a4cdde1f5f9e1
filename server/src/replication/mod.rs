//! Replication on the running server: drives the state machines of the crate `replication` with sockets, files and timers.
//!
//! ```text
//!   log, merged by core 0 ── feed ──> backlog ──> each core sends its replicas the next bytes ──> sockets
//!   heartbeats of core 0  ──┘
//! ```

pub(crate) mod agreement;
pub(crate) mod client_state;
pub(crate) mod core_state;
pub mod failover;
pub(crate) mod lifecycle;
pub mod members;
pub(crate) mod named_primary;
pub mod pause_writes;
pub mod primary;
pub(crate) mod refusals;
pub mod replica;
pub(crate) mod successor;

use crate::core::modules::Module;

/// Follows the primary, and feeds the replicas.
pub(crate) const MODULE: Module = Module {
    start: |core| core.replication.start_role(&mut core.context),
    background: |core| core.replication.check_full_sync(&mut core.context),
    periodic: |core| {
        primary::heartbeat::run_replica_tasks(core);
        agreement::run_tasks(core);
    },
    after_clients: |core| {
        lifecycle::begin_if_loaded(core);
        replica::link::follow_primary(core);
        replica::drain_old_primary::finish_takeovers(core);
    },
    before_flush: |core| {
        members::notes::note_changes(core);
        primary::delivery::supply_replicas(core);
        if core.replication.has_replicas() {
            // Their stream comes from the backlog, not by messages.
            core.log.journaling.learn_from_all(&core.context);
        }
    },
    has_work: |core| core.replication.has_full_replica,
    deadline: |core| {
        let noting = core.replication.noting.deadline();
        noting
            .into_iter()
            .chain(core.replication.probes.deadline())
            .min()
    },
    client_closed: |core, client| {
        agreement::forget(&core.context, client);
        core.replication.replica_gone(&mut core.context, client);
    },
    ..Module::IDLE
};
