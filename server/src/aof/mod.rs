//! The append-only file of a running server: start, loading, appending and rewriting.
//!
//! ```text
//!   log of all cores, merged by core 0 ──> writer thread ──> file
//!   each core <── log position below which writes are durable ── writer thread
//! ```
//!
//! While the file is off, the shards record no writes for it.

pub(crate) mod gates;
pub(crate) mod rebase;
pub(crate) mod reload;
pub mod rewrite;

use crate::core::modules::Module;

/// Starts rewrites, and follows the setting `appendonly`.
pub(crate) const MODULE: Module = Module {
    background: |core| rewrite::run_log_tasks(&mut core.context),
    periodic: |core| {
        rewrite::rewrite_grown_log(&mut core.context);
        rewrite::begin_due_rewrite(&mut core.context);
    },
    ..Module::IDLE
};
