//! Commands whose arguments or replies have the format of snapshots. They run on shards like those of the engine; the server
//! registers both.

mod dump;
mod restore;

use engine::command::spec::Command;
use engine::command::syntax::Syntax;

/// Rows of these commands.
pub const ROWS: &[&Command] = &[&dump::DUMP, &restore::RESTORE, &restore::RESTORE_ASKING];

/// Checks of their arguments.
pub const SYNTAX: &[Syntax] = &[restore::SYNTAX];

#[cfg(test)]
mod tests;
