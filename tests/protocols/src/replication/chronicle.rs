//! Record of all histories that were written, independent of the servers: the bytes under each replication ID, and the
//! resulting data.
//!
//! ```text
//!   id 1  ──bytes──┬───────>         a position is an ID and an offset; before its start, a history equals its parent
//!   id 2           └──bytes──>
//! ```
//!
//! Invariant: each position has a single next byte and a single state of the data, whichever server reports it. States exist only
//! between units, so a claim within a transaction is detected.

use std::collections::{HashMap, HashSet};

use replication::history::Former;
use replication::{ReplicationId, ReplicationOffset};

use super::data::Data;
use super::failure::Failure;

/// A replication ID and an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StreamPosition {
    pub(super) id: ReplicationId,
    pub(super) offset: ReplicationOffset,
}

impl std::fmt::Display for StreamPosition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}..:{}", &self.id.as_str()[..6], self.offset)
    }
}

#[derive(Debug)]
struct Record {
    parent: Option<Former>,
    start: ReplicationOffset,
    bytes: Vec<u8>,
    states: HashMap<u64, Data>,
}

impl Record {
    /// True if `bytes` are the history's contents from byte `from` on.
    fn has(&self, from: usize, bytes: &[u8]) -> bool {
        self.bytes[from..].starts_with(bytes)
    }

    fn end(&self) -> ReplicationOffset {
        self.start + self.bytes.len()
    }
}

/// Record of all histories that the servers have written.
#[derive(Debug, Default)]
pub(super) struct Chronicle {
    record: HashMap<ReplicationId, Record>,
}

impl Chronicle {
    /// Starts a history at a position, as a branch of another one or with data of its own.
    pub(super) fn begin(&mut self, position: StreamPosition, parent: Option<Former>, data: Data) {
        let record = Record {
            parent,
            start: position.offset,
            bytes: Vec::new(),
            states: HashMap::from([(position.offset.0, data)]),
        };
        self.record.entry(position.id).or_insert(record);
    }

    /// The history to which a position belongs: `id` itself or an ancestor.
    fn home(&self, mut id: ReplicationId, offset: ReplicationOffset) -> Option<&Record> {
        loop {
            let record = self.record.get(&id)?;
            match record.parent {
                Some(parent) if offset < record.start => id = parent.id,
                _ => return Some(record),
            }
        }
    }

    /// Records that a primary wrote `bytes` at `position`, which resulted in `data`.
    pub(super) fn write(
        &mut self,
        position: StreamPosition,
        bytes: &[u8],
        data: Option<Data>,
    ) -> Result<(), Failure> {
        let Some(record) = self.record.get_mut(&position.id) else {
            return Err(Failure::BadStream(format!("nobody began {position}")));
        };
        let from = (position.offset - record.start) as usize;
        if position.offset < record.start || from > record.bytes.len() {
            return Err(Failure::BadStream(format!("{position} does not join on")));
        }
        let known = (record.bytes.len() - from).min(bytes.len());
        if record.bytes[from..from + known] != bytes[..known] {
            return Err(Failure::Diverged(format!("{position} is written twice")));
        }
        record.bytes.extend_from_slice(&bytes[known..]);
        if let Some(data) = data {
            let end = position.offset + bytes.len();
            record.states.entry(end.0).or_insert(data);
            return self.check(
                StreamPosition {
                    offset: end,
                    ..position
                },
                &data,
            );
        }
        Ok(())
    }

    /// Checks `bytes` that a replica passes on after receiving them at `position`.
    pub(super) fn compare(&self, position: StreamPosition, bytes: &[u8]) -> Result<(), Failure> {
        let (mut at, mut rest) = (position.offset, bytes);
        while !rest.is_empty() {
            // The next byte belongs to the history of the position after it.
            let Some(record) = self.home(position.id, at + 1) else {
                return Err(Failure::BadStream(format!("nobody began {position}")));
            };
            let from = (at - record.start) as usize;
            let limit = self.shared_until(position.id, record).min(record.end());
            let count = ((limit - at) as usize).min(rest.len());
            if count == 0 || at < record.start || !record.has(from, &rest[..count]) {
                let rest = String::from_utf8_lossy(rest);
                return Err(Failure::BadStream(format!(
                    "at {position} stands {rest:?}, from byte {at}"
                )));
            }
            at += count;
            rest = &rest[count..];
        }
        Ok(())
    }

    /// Offset up to which `id` equals its ancestor `of`.
    fn shared_until(&self, mut id: ReplicationId, of: &Record) -> ReplicationOffset {
        let mut until = ReplicationOffset(u64::MAX);
        while let Some(record) = self.record.get(&id) {
            if std::ptr::eq(record, of) {
                break;
            }
            until = until.min(record.start);
            match record.parent {
                Some(parent) => id = parent.id,
                None => break,
            }
        }
        until
    }

    /// Checks a server's claim that its data is that of `position`.
    pub(super) fn check(&self, position: StreamPosition, data: &Data) -> Result<(), Failure> {
        let record = self.home(position.id, position.offset);
        match record.and_then(|record| record.states.get(&position.offset.0)) {
            Some(known) if known == data => Ok(()),
            Some(known) => Err(Failure::Diverged(format!(
                "at {position} is {data:?}, where another has {known:?}"
            ))),
            None => Err(Failure::Diverged(format!(
                "{position} is claimed, which is no position between two units"
            ))),
        }
    }

    /// True if a server at `at` has everything that was written up to `position`.
    pub(super) fn has(&self, mut at: StreamPosition, position: StreamPosition) -> bool {
        loop {
            if at.id == position.id && position.offset <= at.offset {
                return true;
            }
            let Some(record) = self.record.get(&at.id) else {
                return false;
            };
            let Some(parent) = record.parent else {
                return false;
            };
            at.offset = at.offset.min(record.start);
            at.id = parent.id;
        }
    }
}
