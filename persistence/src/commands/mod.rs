//! Commands whose arguments or replies have the format of snapshots. They run on shards like those of the engine; the server
//! registers both.

mod dump;
mod restore;

use engine::command::spec::Command;

/// Rows of these commands.
pub const ROWS: &[&Command] = &[&dump::DUMP, &restore::RESTORE, &restore::RESTORE_ASKING];

#[cfg(test)]
mod tests;
