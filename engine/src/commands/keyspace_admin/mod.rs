//! Commands for whole databases, and commands that inspect how keys are stored.
//!
//! The engine implements only some subcommands of MEMORY and DEBUG: [`MEMORY_ROWS`] and [`DEBUG_ROWS`]. The server adds its own
//! ones and builds the containers.

mod database_size;
mod debug_digest;
mod debug_flags;
mod debug_listpack;
mod debug_object;
mod debug_populate;
mod debug_switches;
mod debug_trim_slots;
mod digest;
mod flush;
mod memory_usage;
mod swap_db;

use crate::command::spec::Command;

pub(super) const FAMILY: &[&Command] = &[
    &database_size::DBSIZE,
    &flush::FLUSHDB,
    &flush::FLUSHALL,
    &swap_db::SWAPDB,
];

/// Subcommands of MEMORY that the engine implements.
pub const MEMORY_ROWS: &[&Command] = &[&memory_usage::USAGE];

/// Subcommands of DEBUG that the engine implements.
pub const DEBUG_ROWS: &[&Command] = &[
    &debug_object::OBJECT,
    &debug_listpack::LISTPACK,
    &debug_digest::DIGEST,
    &debug_digest::DIGEST_VALUE,
    &debug_populate::POPULATE,
    &debug_switches::SET_ACTIVE_EXPIRE,
    &debug_switches::STRINGMATCH_LEN,
    &debug_trim_slots::TRIM_SLOTS,
];
