//! Cluster mode: the work of the cores for the thread of the crate `bus`, and the redirection of clients.
//!
//! ```text
//!   other nodes <──> bus thread <──> Exchange <──> core 0 ── views, messages, replies ──> all cores ──> gate
//!                        │              ^            └─ duties: changes of role, pauses, deletions
//!                   nodes.conf          └── CLUSTER commands and PUBLISH of any core
//! ```
//!
//! The bus has a thread of its own, so a slow command or disk delays no PONG. Cores never wait for it.
//!
//! Invariants:
//! - All cores take a new view at the same position of the global order, before the duties and replies that come with it.
//! - Duties run one after the other, in the order of the state machine's actions.

pub(crate) mod blocked_readers;
pub(crate) mod core_state;
mod definitions;
mod duties;
pub(crate) mod gates;
mod local_server;
mod lost_slots;
pub(crate) mod open_slots;
mod orders;
pub(crate) mod slot_keys;
pub(crate) mod source;
pub(crate) mod transfer;

use crate::core::modules::Module;

/// Handles the messages of the bus thread, and turns on open slots, in cluster mode.
pub(crate) const MODULE: Module = Module {
    start: core_state::start_cluster,
    periodic: definitions::report,
    before_clients: core_state::run_cluster,
    has_work: |core| core.cluster.as_ref().is_some_and(|it| it.has_work()),
    deadline: |core| core.cluster.as_ref()?.next_deletion(&core.context),
    activate: core_state::copy_view,
    is_needed: |core| core.cluster.as_ref().is_some_and(|it| it.has_work()),
    ..Module::IDLE
};
