//! The cores' side of outgoing connections. The crate `peers` has the rest.

pub(crate) mod links;

use crate::core::modules::Module;
use crate::core::output::Output;

/// Gives up addresses that do not answer.
pub(crate) const MODULE: Module = Module {
    periodic: |core| {
        let now = core.context.steady;
        let close = |conn| core.context.act(Output::Close(conn));
        core.peers.table.skip_slow_addresses(now, close);
    },
    ..Module::IDLE
};
