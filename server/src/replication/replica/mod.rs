//! The server as a replica: core 0 holds the link to the primary, all cores serve readers.
//!
//! ```text
//!   socket ──> link (core 0) ──> snapshot ──> a thread ──> file ──> all cores
//!                            └─> stream ────> commands and transactions ──> shards, in the order of the primary
//! ```
//!
//! Invariants:
//! - The role follows from the current value of `replicaof`: changing that parameter changes the role.
//! - Commands that the offset includes were sent to their shards with a lower timestamp than any request that is sent after
//!   reading the offset.

pub mod apply;
mod as_client;
mod diskless_load;
pub(crate) mod drain_old_primary;
pub(crate) mod gates;
pub(crate) mod link;
pub(super) mod load;
pub(crate) mod role;

use crate::core::context::CoreContext;

/// Host and port of the primary, as a field of the log.
pub(crate) fn primary_address(context: &CoreContext) -> Option<String> {
    let primary = context.settings.replication.replicaof.as_ref();
    primary.map(peers::login::shown)
}
