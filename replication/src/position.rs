//! Replication ID and offset of a snapshot's data, as its header records them.
//!
//! ```text
//!   repl-stream-db: database selected in the stream   repl-id: replication ID   repl-offset: length of the stream so far
//!   darter-origin: with `replicas-before-reply`, the group and term of the data
//!   darter-data-version: in a Sentinel's group or a cluster, the version of the data
//! ```

use crate::members::Origin;
use crate::members::stored::Note;
use crate::primary::ResyncRequest;
use crate::version::{Counter, adapter};
use crate::{ReplicationId, ReplicationOffset};
use engine::shard::DbIndex;
use std::sync::Arc;

/// A point in a replication history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    /// Replication ID.
    pub id: ReplicationId,
    /// Replication offset.
    pub offset: ReplicationOffset,
    /// Database that the stream has selected at this offset.
    pub db: DbIndex,
    /// Origin of the data of a member.
    pub origin: Option<Arc<Origin>>,
}

impl Position {
    /// Fields for the header of a snapshot.
    pub fn aux(self) -> impl Iterator<Item = (&'static str, String)> {
        let origin = self.origin.map(|it| ("darter-origin", it.to_string()));
        let fields = [
            ("repl-stream-db", self.db.0.to_string()),
            ("repl-id", self.id.to_string()),
            ("repl-offset", self.offset.to_string()),
        ];
        fields.into_iter().chain(origin)
    }

    /// The same position as a member's note. None if it has no origin.
    pub fn to_note(&self) -> Option<Note> {
        Some(Note {
            origin: self.origin.clone()?,
            offset: self.offset,
            history: Some((self.id, self.db)),
            is_of_primary: false,
        })
    }
}

/// Fields read from a snapshot's header so far.
#[derive(Clone, Debug, Default)]
pub struct Read {
    id: Option<ReplicationId>,
    offset: Option<u64>,
    db: Option<u32>,
    origin: Option<Arc<Origin>>,
    counter: Option<Counter>,
}

impl Read {
    /// Reads a field of the header. Unknown fields are ignored; a malformed value counts as missing.
    pub fn take(&mut self, name: &[u8], text: &str) {
        match name {
            b"repl-stream-db" => self.db = text.parse().ok(),
            b"repl-id" => self.id = ReplicationId::parse(text.as_bytes()),
            b"repl-offset" => self.offset = text.parse().ok(),
            b"darter-origin" => self.origin = text.parse().ok().map(Arc::new),
            _ if name == Counter::AUX_FIELD.as_bytes() => self.counter = Counter::parse(text),
            _ => {}
        }
    }

    /// The position; None if the ID or the offset is missing.
    pub fn position(&self) -> Option<Position> {
        Some(Position {
            id: self.id?,
            offset: ReplicationOffset(self.offset?),
            db: self.db(),
            origin: self.origin.clone(),
        })
    }

    /// The version of the snapshot's data. `announced` is the position that a primary has named for the snapshot of a full sync.
    pub fn counter(&self, announced: Option<ResyncRequest>, has_keys: bool) -> Counter {
        let stored = self
            .id
            .zip(self.offset)
            .map(|(history, offset)| ResyncRequest {
                history,
                offset: ReplicationOffset(offset),
            });
        adapter::of_snapshot(self.counter, announced.or(stored), has_keys)
    }

    /// The counter in the header, if the snapshot's writer has kept one.
    pub fn stored_counter(&self) -> Option<Counter> {
        self.counter
    }

    /// The selected database; database 0 if the field is missing.
    pub fn db(&self) -> DbIndex {
        DbIndex(self.db.unwrap_or(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_written_position_is_read() {
        let position = Position {
            id: ReplicationId::from_random([7; 20]),
            offset: ReplicationOffset(4711),
            db: DbIndex(3),
            origin: None,
        };
        let mut read = Read::default();
        for (name, text) in position.clone().aux() {
            assert_eq!(read.position(), None);
            read.take(name.as_bytes(), &text);
        }
        assert_eq!(read.position(), Some(position));
        read.take(b"repl-offset", "-1");
        assert_eq!(read.position(), None);
        assert_eq!(read.db(), DbIndex(3));
    }
}
