//! The destination database of MOVE and COPY.

use engine::command::bounded_number::int32;
use engine::command::error::CommandError;
use engine::limits::Limits;
use engine::shard::DbIndex;

/// Parses a database number. Errors: not a 32-bit integer, or no such database.
pub(super) fn target_db(word: &[u8], limits: &Limits) -> Result<DbIndex, CommandError> {
    u32::try_from(int32(word)?)
        .ok()
        .filter(|db| *db < limits.databases)
        .map(DbIndex)
        .ok_or(CommandError::DB_OUT_OF_RANGE)
}
