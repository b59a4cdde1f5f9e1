//! A core's state of MIGRATE.

use super::moving::Moves;
use peers::migrate::write_blocks::WriteBlocks;

/// State of MIGRATE on one core.
#[derive(Default)]
pub(crate) struct CoreMigration {
    /// Keys that can't be written while they are sent to another server.
    pub(super) blocks: WriteBlocks,
    /// Running MIGRATEs of this core's clients that wait for an event.
    pub(super) moves: Moves,
}
