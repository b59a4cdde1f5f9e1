//! One core's part of the journal.

use std::sync::Arc;

use engine::effect::stream::Entry;
use engine::order::{LogPosition, Stamp};
use engine::resp::spliced::Spliced;

use super::Journal;
use super::format::{ENTRY, Layout, RECORD_HEAD, SEGMENT, encode_entry, record_crc, segment_id};
use super::pool::Filled;

/// Capacity in bytes that a lane keeps for the entries of a record.
const HEAD_KEPT: usize = 64 << 10;

/// The journal has no room for a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Full;

/// Writer of a lane.
#[derive(Debug)]
pub struct Lane {
    journal: Arc<Journal>,
    number: u16,
    /// Number of bytes written so far.
    end: u64,
    /// The segment that contains `end`, if one was begun, and those that are reserved for the current record.
    segments: Vec<u32>,
    /// Highest horizon among all entries so far.
    highest: Stamp,
    /// Reused buffer for the part of a record that precedes its commands.
    head: Vec<[u8; 8]>,
}

impl Lane {
    /// Begins the lane `number` of `journal`. A lane is begun at most once.
    ///
    /// # Panics
    /// If the journal has no such lane.
    pub fn new(journal: Arc<Journal>, number: u16) -> Lane {
        assert!(number < journal.layout.lanes, "each core has a lane");
        Lane {
            journal,
            number,
            end: 0,
            segments: Vec::new(),
            highest: Stamp(0),
            head: Vec::new(),
        }
    }

    /// True if the journal is no longer in use.
    #[inline]
    pub fn is_closed(&self) -> bool {
        self.journal.is_closed()
    }

    /// Appends entries, whose commands are at the end of `stream`. A start finds all of them or none. `horizon` is the highest among their
    /// positions.
    ///
    /// # Errors
    /// There are too few free segments, or the file system has failed.
    pub fn append(
        &mut self,
        entries: &[Entry],
        stream: &Spliced,
        horizon: Stamp,
    ) -> Result<(), Full> {
        let size: usize = entries.iter().map(|entry| entry.len as usize).sum();
        let commands = stream.len() - size..stream.len();
        let len = RECORD_HEAD + ENTRY * entries.len() + size;
        let (start, within) = (self.end, self.end as usize % SEGMENT);
        let before = self.highest;
        if within + len > SEGMENT * self.segments.len() {
            self.reserve((within + len).div_ceil(SEGMENT))?;
            self.label(start + len as u64, before.max(horizon));
        }
        self.highest = before.max(horizon);
        let mut head = std::mem::take(&mut self.head);
        head.extend([0, entries.len() as u64, size as u64].map(u64::to_le_bytes));
        head.reserve(4 * entries.len());
        for entry in entries {
            head.extend_from_slice(&encode_entry(entry));
        }
        head[0] = record_crc(
            self.number,
            start,
            std::iter::once(head[1..].as_flattened()).chain(stream.slices(commands.clone())),
        )
        .to_le_bytes();
        self.copy(within, head.as_flattened());
        let mut at = within + len - size;
        for slice in stream.slices(commands) {
            self.copy(at, slice);
            at += slice.len();
        }
        head.clear();
        head.shrink_to(HEAD_KEPT / 8);
        self.head = head;
        self.end += len as u64;
        self.journal.store(Layout::end(self.number), &[self.end]);
        if within + len >= SEGMENT {
            self.retire(start / SEGMENT as u64, (within + len) / SEGMENT);
        }
        match self.journal.has_failed() {
            true => Err(Full),
            false => Ok(()),
        }
    }

    /// Stores a time before which all cores have journaled all their messages. A start restores the writes up to the latest such
    /// time among the lanes.
    #[inline]
    pub fn set_horizon(&self, horizon: Stamp) {
        let at = Layout::horizon(self.number);
        self.journal.store(at, &[horizon.0]);
    }

    /// Stores the position of the last entry of this core that the lane lacks.
    pub fn set_gap(&self, last: LogPosition) {
        let at = Layout::gap(self.number);
        self.journal.store(at, &[last.stamp().0]);
    }

    /// Takes free segments until there are `count`.
    fn reserve(&mut self, count: usize) -> Result<(), Full> {
        let mut pool = self.journal.pool();
        let missing = count - self.segments.len();
        pool.take(self.number, missing, &mut self.segments)
    }

    /// Labels the segments that were reserved for a record, which ends at `end` and raises the highest horizon to `highest`.
    fn label(&self, end: u64, highest: Stamp) {
        let numbers = self.end / SEGMENT as u64..;
        for (number, segment) in numbers.zip(&self.segments) {
            let (before, first) = match (number * SEGMENT as u64).checked_sub(self.end) {
                None => continue,
                Some(0) => (self.highest, self.end),
                Some(_) => (highest, end),
            };
            let label = [segment_id(self.number, number), before.0, first];
            let at = self.journal.layout.label(*segment);
            self.journal.store(at, &label);
        }
    }

    /// Copies `bytes` to the position `at`, counted from the start of the first reserved segment.
    #[inline]
    fn copy(&self, mut at: usize, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let (piece, rest) = bytes.split_at(bytes.len().min(SEGMENT - at % SEGMENT));
            let segment = self.journal.layout.segment(self.segments[at / SEGMENT]);
            // SAFETY: the piece ends within a segment that this lane has taken from the pool, so no other thread uses it.
            unsafe { self.journal.mapping.write(segment + at % SEGMENT, piece) };
            (at, bytes) = (at + piece.len(), rest);
        }
    }

    /// Passes the first `count` segments, which are full, to the pool. `first` is the number of the first one in the lane.
    fn retire(&mut self, first: u64, count: usize) {
        let full = (first..).zip(self.segments.drain(..count));
        let full = full.map(|(number, segment)| Filled {
            horizon: self.highest,
            number,
            segment,
            lane: self.number,
        });
        self.journal.pool().retire(full);
    }
}
