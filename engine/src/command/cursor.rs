//! The cursors that clients get from SCAN, HSCAN, SSCAN and ZSCAN.
//!
//! Many clients keep a cursor in a double, and Lua prints that with 14 digits. So a cursor has at
//! most 46 bits. Tables count positions in steps of 2^16, and a cursor omits these zeros.
//!
//! ```text
//!                            14 bits    32 bits
//!   SCAN                   │ slot     │ hash              │
//!   SCAN on plain-port     │ slot     │ hash    │ process │
//!   others                 │ 0        │ hash              │
//!   others on plain-port   │ process  │ hash              │
//! ```
//!
//! Hashes differ between processes. On `plain-port` the data may have moved since the last call, so
//! a cursor of another process begins its slot or collection again. On the main port that would
//! never end for a client that spreads its reads over replicas.

use crate::key::slot::Slot;
use crate::shard::context::ShardContext;

const OMITTED_BITS: u32 = 16;
const HASH_BITS: u32 = 32;

/// All cursors are less than this.
pub const LIMIT: u64 = (Slot::COUNT as u64) << HASH_BITS;
const _: () = assert!(LIMIT <= 10_u64.pow(14));

/// The cursor for a position in a table or a database.
pub fn of_position(position: u64) -> u64 {
    debug_assert!(position.trailing_zeros() >= OMITTED_BITS);
    position >> OMITTED_BITS
}

/// The position of a cursor. It is past the end if the cursor is too large.
pub fn position(cursor: u64) -> u64 {
    cursor.min(LIMIT) << OMITTED_BITS
}

/// The cursor of SCAN at the start of a slot.
pub fn start_of(slot: u16) -> u64 {
    u64::from(slot) << HASH_BITS
}

/// The slot in which SCAN continues.
pub fn slot(cursor: u64) -> Option<Slot> {
    u16::try_from(cursor >> HASH_BITS).ok().and_then(Slot::new)
}

/// Converts between the positions in a collection and the cursors of one caller.
#[derive(Clone, Copy)]
pub struct ElementCursors {
    process: Option<u64>,
}

impl ElementCursors {
    /// The cursors of the caller of a command.
    pub fn of(context: &ShardContext<'_>) -> Self {
        let process = || crate::table::hash::hash(b"", context.seed()) % (LIMIT >> HASH_BITS);
        ElementCursors {
            process: context.caller().is_of_plain_port().then(process),
        }
    }

    /// The position for a cursor. A cursor from another process restarts the scan.
    pub fn position(self, cursor: u64) -> u64 {
        match self.process {
            None => position(cursor),
            Some(process) if cursor >> HASH_BITS == process => position(cursor % (1 << HASH_BITS)),
            Some(_) => 0,
        }
    }

    /// The cursor for a position.
    pub fn cursor(self, position: u64) -> u64 {
        match position {
            0 => 0,
            _ => self.process.unwrap_or(0) << HASH_BITS | of_position(position),
        }
    }
}
