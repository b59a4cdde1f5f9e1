//! Commands for whole databases, and commands that inspect how keys are stored.
//!
//! Only some subcommands of MEMORY and DEBUG run on shards. The table adds them to the containers of the server.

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

use engine::command::head::{Head, Route};
use engine::command::row::container;
use engine::command::spec::{Command, Docs};

pub(super) const FAMILY: &[&Command] = &[
    &database_size::DBSIZE,
    &flush::FLUSHDB,
    &flush::FLUSHALL,
    &swap_db::SWAPDB,
    &container(Head::server("memory", Route::Local), DOCS, MEMORY_ROWS),
    &container(Head::server("debug", Route::Local), DOCS, DEBUG_ROWS),
];

const DOCS: Docs = Docs::new(
    "server",
    "1.0.0",
    "Depends on the subcommand",
    "Inspects keys",
);

const MEMORY_ROWS: &[&Command] = &[&memory_usage::USAGE];

const DEBUG_ROWS: &[&Command] = &[
    &debug_object::OBJECT,
    &debug_listpack::LISTPACK,
    &debug_digest::DIGEST,
    &debug_digest::DIGEST_VALUE,
    &debug_populate::POPULATE,
    &debug_switches::SET_ACTIVE_EXPIRE,
    &debug_switches::STRINGMATCH_LEN,
    &debug_trim_slots::TRIM_SLOTS,
];
