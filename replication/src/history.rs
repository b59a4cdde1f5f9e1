//! The replication history of a server's data: its ID, its offset, and the former history that it continues.
//!
//! ```text
//!   former ID ────────────────┐ 4711            a replica may continue if it is at most at 4711 of the former
//!   current ID                └──────> offset   history, or anywhere in the current one
//! ```
//!
//! Invariants:
//! - The data is the result of the current history up to `offset`.
//! - Up to the end of the former history, both histories are the same.

use crate::id::ReplicationId;
use crate::offset::ReplicationOffset;

/// The former history, and the offset at which the current one branched off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Former {
    /// Its replication ID.
    pub id: ReplicationId,
    /// Offset up to which both histories are the same.
    pub end: ReplicationOffset,
}

impl Former {
    /// The end of a snapshot that has stored no position.
    pub const NONE: Former = Former {
        id: ReplicationId::NONE,
        end: ReplicationOffset(0),
    };
}

/// Answer to a replica that requests a partial resync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resync {
    /// The replica continues from this offset, under the current ID.
    Partial(ReplicationOffset),
    /// The replica needs a snapshot: its history is unknown here, or its offset is ahead of ours.
    Full,
}

/// Replication ID and offset of a server's data, and the former history that it continues.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct History {
    id: ReplicationId,
    offset: ReplicationOffset,
    former: Option<Former>,
}

impl History {
    /// A new history at offset 0.
    pub fn new(id: ReplicationId) -> Self {
        History {
            id,
            offset: ReplicationOffset::default(),
            former: None,
        }
    }

    /// Current replication ID.
    pub fn id(&self) -> ReplicationId {
        self.id
    }

    /// Offset of the end of the stream.
    pub fn offset(&self) -> ReplicationOffset {
        self.offset
    }

    /// The former history, if its replicas may continue here.
    pub fn former(&self) -> Option<Former> {
        self.former
    }

    /// Adds `bytes` bytes to the offset.
    pub fn advance(&mut self, bytes: usize) {
        self.offset += bytes;
    }

    /// Starts a history of this server's own under a new ID, at the same offset, as after a promotion. Replicas of both
    /// histories may continue here.
    pub fn branch(&mut self, id: ReplicationId) {
        self.former = Some(Former {
            id: self.id,
            end: self.offset,
        });
        self.id = id;
    }

    /// Takes over the history of a primary after a full resync. The old histories are forgotten.
    pub fn replace(&mut self, id: ReplicationId, offset: ReplicationOffset) {
        *self = History {
            id,
            offset,
            former: None,
        };
    }

    /// Handles a new ID that the primary sent with +CONTINUE: the old one becomes the former history.
    pub fn renamed(&mut self, id: ReplicationId) {
        if id != self.id {
            self.branch(id);
        }
    }

    /// Restores the history that a snapshot file recorded. Replicas of that history may continue, while this server starts one
    /// of its own.
    pub fn restore(&mut self, id: ReplicationId, offset: ReplicationOffset) {
        self.former = Some(Former { id, end: offset });
        self.offset = offset;
    }

    /// Assigns a new ID to data that no other server has. No replica can continue from an earlier offset.
    pub fn begin_anew(&mut self, id: ReplicationId) {
        self.id = id;
        self.former = None;
    }

    /// True if `id` at `offset` lies within the former history.
    pub fn is_former(&self, id: &ReplicationId, offset: ReplicationOffset) -> bool {
        let is_meant = |former: Former| *id == former.id && offset <= former.end;
        self.former.is_some_and(is_meant)
    }

    /// Decides on a partial resync for a replica with the data of `id` at `offset`. The backlog or the log must also hold the
    /// missing bytes, which the caller checks.
    pub fn resync(&self, id: &ReplicationId, offset: ReplicationOffset) -> Resync {
        let is_known = *id == self.id && offset <= self.offset || self.is_former(id, offset);
        match is_known {
            true => Resync::Partial(offset),
            false => Resync::Full,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(byte: u8) -> ReplicationId {
        ReplicationId::from_random([byte; 20])
    }

    fn at(offset: u64) -> ReplicationOffset {
        ReplicationOffset(offset)
    }

    #[test]
    fn a_replica_continues_from_its_offset() {
        let mut history = History::new(id(1));
        history.advance(10);
        assert_eq!(history.resync(&id(1), at(4)), Resync::Partial(at(4)));
        assert_eq!(history.resync(&id(1), at(10)), Resync::Partial(at(10)));
        assert_eq!(history.resync(&id(1), at(11)), Resync::Full);
        assert_eq!(history.resync(&id(2), at(4)), Resync::Full);
    }

    #[test]
    fn after_a_branch_only_the_shared_part_of_the_former_history_counts() {
        let mut history = History::new(id(1));
        history.advance(10);
        history.branch(id(2));
        history.advance(5);
        assert_eq!(history.resync(&id(1), at(10)), Resync::Partial(at(10)));
        assert_eq!(history.resync(&id(1), at(11)), Resync::Full);
        assert_eq!(history.resync(&id(2), at(15)), Resync::Partial(at(15)));
        history.replace(id(3), at(2));
        assert_eq!(history.resync(&id(1), at(1)), Resync::Full);
        assert_eq!(history.resync(&id(3), at(2)), Resync::Partial(at(2)));
    }

    #[test]
    fn a_primary_that_keeps_its_id_makes_no_branch() {
        let mut history = History::new(id(1));
        history.advance(3);
        history.renamed(id(1));
        assert_eq!(history.former(), None);
        history.renamed(id(2));
        assert_eq!(
            history.former(),
            Some(Former {
                id: id(1),
                end: at(3)
            })
        );
    }

    #[test]
    fn replicas_continue_after_a_restart_from_a_snapshot() {
        let mut history = History::new(id(9));
        history.restore(id(1), at(100));
        history.advance(7);
        assert_eq!(history.resync(&id(1), at(100)), Resync::Partial(at(100)));
        assert_eq!(history.resync(&id(1), at(101)), Resync::Full);
        assert_eq!(history.resync(&id(9), at(107)), Resync::Partial(at(107)));
    }
}
