//! Database numbers in client requests.

use engine::command::error::CommandError;
use engine::command::number::integer;
use engine::shard::DbIndex;

/// Parses a database number, which must be less than `databases`.
pub(crate) fn database_number(word: &[u8], databases: u32) -> Result<DbIndex, CommandError> {
    let number = integer(word)?;
    let index = u32::try_from(number)
        .ok()
        .filter(|index| *index < databases);
    index.map(DbIndex).ok_or(CommandError::DB_OUT_OF_RANGE)
}
