//! Every outgoing connection of the server.
//!
//! | User | Connection |
//! |---|---|
//! | the link of a replica to its primary, those of a Sentinel and of `plain-port` | `links`: driven by the core's sockets, never blocks |
//! | MIGRATE, `darter backup`, questions to Sentinels at the start | `blocking`: for threads that may wait |

pub(crate) mod blocking;
mod encrypted;
pub(crate) mod links;
pub(crate) mod resolve;

use crate::core::modules::Module;

/// Gives up addresses that do not answer.
pub(crate) const MODULE: Module = Module {
    periodic: |core| core.peers.skip_slow_addresses(&mut core.context),
    ..Module::IDLE
};
