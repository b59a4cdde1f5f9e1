//! Scripts and functions on the cores. Lua itself is in the crate `lua`.
//!
//! ```text
//!   EVAL, FCALL ──> finds the script or library ──> Lua machine of this core ──> reply
//!                                                     │  redis.call
//!                                                     └─> runs on this shard, or on another one while the script is suspended
//! ```
//!
//! Each script runs as a coroutine on a stack of its own, so it can yield its core in the middle of a call or a loop. The
//! engine decides which keys it may access (`engine::order::program`). Each core has a pool of Lua machines, which grows when a
//! script starts while others are suspended. The cache of scripts and the libraries are shared by all cores.

pub mod busy;
pub mod cache;
pub(crate) mod client_state;
pub(crate) mod core_state;
pub(crate) mod cross_shard;
pub mod declared;
pub(crate) mod gates;
mod host;
pub mod learned_keys;
pub(crate) mod library_changes;
mod permissions;
pub mod pool;
pub mod restrictions;
pub(crate) mod trace_report;
pub mod traces;

pub(crate) use storage::functions as library_change; // MOVED

use crate::core::modules::Module;

/// Resumes scripts that wait for a time slice or for other shards.
pub(crate) const MODULE: Module = Module {
    periodic: |core| core.scripting.pool.borrow_mut().release_unused(),
    before_clients: |core| {
        cross_shard::resume_scripts(core);
        core.take_finished();
    },
    has_work: |core| core.scripting.has_waiting_script(&core.context),
    // SCRIPT FLUSH does not reach a parked core.
    park: |core, _| core.scripting.pool.borrow_mut().forget_machines(),
    reassigned: |core| {
        if core.context.engine.placement().shards() == 1 {
            core.scripting.pool.borrow_mut().forget_learned_keys();
        }
    },
    ..Module::IDLE
};
