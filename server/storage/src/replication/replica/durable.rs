//! The offset up to which the primary's stream is synced to this replica's append-only file. Acknowledgements report it as
//! FACK, and WAITAOF on the primary waits for it.
//!
//! The file has its own positions. So core 0 sets a mark: it asks itself for the log position above all units that it has
//! submitted, and remembers that with their offset. The offset is durable when the log is durable below the position.
//!
//! Invariant: marks ascend in both offset and position.

use crate::Storage;
use engine::order::LogPosition;
use replication::ReplicationOffset;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Largest number of marks. Beyond it the newest is moved, as happens if the file is never synced.
const MOST_MARKS: usize = 1024;

/// Urgency of the next mark.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Need {
    /// No mark is needed.
    #[default]
    None,
    /// The next periodic acknowledgement reports the result.
    Periodic,
    /// The primary has requested an acknowledgement, so one of its clients may be waiting.
    Requested,
}

/// Counts as a client in WAITAOF while it exists, so that the writer thread wakes the cores after a sync.
pub struct SyncWait(Arc<Storage>);

impl SyncWait {
    /// Begins to count as a waiting client.
    pub fn begin(storage: &Arc<Storage>) -> SyncWait {
        storage.append_only.waiting.fetch_add(1, Ordering::AcqRel);
        SyncWait(storage.clone())
    }
}

impl Drop for SyncWait {
    fn drop(&mut self) {
        self.0.append_only.waiting.fetch_sub(1, Ordering::AcqRel);
    }
}

/// All units up to `offset` are below the log position `below`.
struct Mark {
    offset: ReplicationOffset,
    below: LogPosition,
    /// Present if the primary waits for this mark.
    wait: Option<SyncWait>,
}

/// Progress of the stream in the append-only file, on one connection to the primary.
#[derive(Default)]
pub struct Durable {
    need: Need,
    marks: VecDeque<Mark>,
    offset: Option<ReplicationOffset>,
}

impl Durable {
    /// The durable offset. None if there is no file, or until the first mark is reached.
    #[inline]
    pub fn offset(&self) -> Option<ReplicationOffset> {
        self.offset
    }

    /// Notes a request of the primary for an acknowledgement.
    pub fn request(&mut self) {
        self.need = Need::Requested;
    }

    /// Notes a periodic acknowledgement.
    pub fn refresh(&mut self) {
        self.need = self.need.max(Need::Periodic);
    }

    /// True if there is neither a mark nor the need for one.
    #[inline]
    pub fn is_idle(&self) -> bool {
        self.need == Need::None && self.marks.is_empty()
    }

    /// Returns the need for a mark, and resets it.
    pub fn take_need(&mut self) -> Need {
        std::mem::take(&mut self.need)
    }

    /// Adds a mark.
    pub fn mark(
        &mut self,
        offset: ReplicationOffset,
        below: LogPosition,
        mut wait: Option<SyncWait>,
    ) {
        if self.marks.len() >= MOST_MARKS {
            wait = wait.or(self.marks.pop_back().and_then(|mark| mark.wait));
        }
        self.marks.push_back(Mark {
            offset,
            below,
            wait,
        });
    }

    /// Passes the marks up to `safe`, below which the log is durable. Returns true if the primary waits for one of them.
    pub fn advance(&mut self, safe: LogPosition) -> bool {
        let mut is_awaited = false;
        let reached = self.marks.partition_point(|mark| mark.below <= safe);
        for mark in self.marks.drain(..reached) {
            self.offset = Some(mark.offset);
            is_awaited |= mark.wait.is_some();
        }
        is_awaited
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::order::Stamp;

    fn place(stamp: u64) -> LogPosition {
        LogPosition::after_all_local(Stamp(stamp))
    }

    #[test]
    fn an_offset_is_durable_only_when_the_log_has_reached_its_mark() {
        let mut durable = Durable::default();
        for number in 1..=2 * MOST_MARKS as u64 {
            durable.mark(ReplicationOffset(number * 100), place(number * 10), None);
        }
        assert_eq!(durable.marks.len(), MOST_MARKS);
        durable.advance(place(9));
        assert_eq!(durable.offset(), None);
        durable.advance(place(29));
        assert_eq!(durable.offset(), Some(ReplicationOffset(200)));
        durable.advance(place(20 * MOST_MARKS as u64));
        assert_eq!(
            durable.offset(),
            Some(ReplicationOffset(200 * MOST_MARKS as u64))
        );
        assert!(durable.is_idle());
    }
}
