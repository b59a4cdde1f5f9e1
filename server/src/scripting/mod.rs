//! Lua scripts and functions.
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

mod api;
pub mod busy;
pub mod cache;
pub mod call_context;
pub(crate) mod client_state;
mod context_ptr;
pub(crate) mod core_state;
pub(crate) mod cross_shard;
pub mod declared;
pub(crate) mod gates;
mod heap;
mod interpreter;
pub mod learned_keys;
mod libraries;
pub mod library;
pub mod library_change;
pub(crate) mod library_changes;
mod loading;
mod lua_ref;
mod machine;
mod names;
mod permissions;
pub mod pool;
pub mod random;
pub mod restrictions;
pub mod running;
pub mod script;
mod stack;
mod standard;
mod to_lua;
mod to_reply;
pub(crate) mod trace_report;
pub mod traces;

pub(crate) use heap::LIMIT as MAX_LUA_BYTES;

use crate::core::modules::Module;

/// Resumes scripts that wait for a time slice or for other shards.
pub(crate) const MODULE: Module = Module {
    periodic: |core| core.scripting.pool.borrow_mut().release_unused(),
    before_clients: |core| {
        cross_shard::resume_scripts(core);
        core.take_finished();
    },
    has_work: |core| core.scripting.has_waiting_script(&core.context),
    ..Module::IDLE
};
