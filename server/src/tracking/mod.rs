//! Client-side caching (CLIENT TRACKING) across all cores.
//!
//! Each shard stores which clients have read which of its keys, and the prefixes that clients track
//! (`engine::shard::tracking`). When a write invalidates a key, the shard's core notifies the cores of those clients
//! ([`invalidation`]), which send the messages ([`delivery`]). With REDIRECT, the message is sent to the core of the target
//! client (`addresses.rs`).
//!
//! Invariants:
//! - An invalidation is sent after the replies to all requests that the client had sent when its core received the
//!   invalidation. The reply to an earlier read may have the old value and must not arrive after the message. The only
//!   exception is a blocked command: its reply is not waited for, unless that command caused the invalidation.
//!   After a blocked read the invalidations of its keys are repeated.
//! - An invalidation leaves the shard together with the writer's reply, or earlier.
//! - All shards know a client's prefix before the client gets the reply to CLIENT TRACKING.

pub(crate) mod addresses;
mod closed;
pub(crate) mod core_state;
pub mod delivery;
pub mod invalidation;
pub(crate) mod limit;
pub mod listeners;
pub(crate) mod moved;
mod overtaking;
pub mod redirect;
pub mod shared;
pub mod tracked;

use crate::core::modules::Module;

/// Sends invalidations, and limits the table of tracked keys.
pub(crate) const MODULE: Module = Module {
    publish: |core| {
        core.tracking.limit_tracking(&mut core.context);
        invalidation::notify_readers(&mut core.context, None);
        if core.context.engine.shard_ref().tracking.has_broadcast() {
            delivery::broadcast_invalid(core);
        }
    },
    periodic: |core| delivery::release_invalidations(&mut core.context),
    has_work: |core| core.tracking.share.has_more(),
    client_closed: |core, client| {
        addresses::unlist(&core.context, client);
        if client.tracked.is_some() {
            core.context
                .process
                .tracking
                .closed
                .write()
                .add(client.origin());
        }
        core.tracking.end_tracking(&mut core.context, client);
    },
    park: |core, _| {
        while core.context.engine.shard().tracking.free_some(usize::MAX) {}
        let shared = &core.context.process.tracking;
        shared.addresses.remove_reader(core.context.me());
    },
    reassigned: |core| core.tracking.share.publish(&core.context),
    ..Module::IDLE
};
