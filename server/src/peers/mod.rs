//! The cores' side of outgoing connections. The crate `peers` has the rest.

pub(crate) mod links;

use crate::core::modules::Module;
use crate::core::output::Output;
use peers::migrate::IdleLinks;
use std::sync::atomic::AtomicUsize;

/// The state of links to and from other servers that all cores share.
#[derive(Default)]
pub(crate) struct SharedLinks {
    /// Open connections to the target servers of MIGRATE.
    pub(crate) idle: IdleLinks,
    /// Number of links by which other servers forward commands to this one.
    pub(crate) incoming: AtomicUsize,
    /// Number of links by which this server forwards commands.
    pub(crate) outgoing: AtomicUsize,
}

/// Gives up addresses that do not answer.
pub(crate) const MODULE: Module = Module {
    periodic: |core| {
        let heard_until = core.context.clock.heard_until;
        let close = |conn| core.context.act(Output::Close(conn));
        core.peers.table.skip_slow_addresses(heard_until, close);
    },
    ..Module::IDLE
};
