//! Appends the merged log and other bytes to the replication stream. `feed.rs` has the invariants.

use super::Fed;
use crate::core::ServerCore;
use crate::log::excerpt::Excerpt;
use engine::effect::readers::Reader;
use engine::order::ShardId;
use persistence::log::{Batch, Partial};
use replication::primary::LogStatus;
use std::ops::Range;

impl ServerCore {
    /// Appends `bytes` to the replication stream: to the backlog, and to the output for all replicas. Does nothing without a
    /// backlog.
    pub(crate) fn feed(&mut self, bytes: &[u8], status: LogStatus) -> Option<Fed> {
        if bytes.is_empty() || !self.process.replication.is_active() {
            return None;
        }
        let state = &self.process.replication;
        let mut primary = state.primary();
        if primary.backlog().is_none() || state.has_ended() {
            return None;
        }
        let mut history = state.history();
        let start = history.offset();
        history.advance(bytes.len());
        drop(history);
        let trail = primary.push(bytes, status);
        state.note_excess(&primary);
        let cores = 0..self.process.cores;
        let has_replica = |core: &u16| primary.replicas().iter().any(|it| it.link.core == *core);
        let cores: Vec<ShardId> = cores.filter(has_replica).map(ShardId).collect();
        drop(primary);
        for core in cores {
            state.announce(core);
            self.process.wake(core);
        }
        self.count_stream_bytes(bytes.len());
        Some(Fed { start, trail })
    }

    /// Appends a merged batch of the log to the replication stream. On a replica it only handles the marks, as the stream there
    /// consists of the primary's bytes. Returns the parts of the stream that the batch contains, for the file that stores it.
    pub(crate) fn feed_log(&mut self, batch: &Batch) -> Option<Excerpt> {
        let is_stream = !self.replication.is_following();
        let len = if is_stream { batch.bytes.len() } else { 0 };
        let place = |at: usize| at.min(len);
        let (mut from, mut excerpt) = (0, None);
        for (mark, at) in &batch.marks {
            self.feed_part(batch, from..place(*at), &mut excerpt);
            from = place(*at);
            if self.awaits_mark(*mark) {
                self.reach_mark();
            }
        }
        self.feed_part(batch, from..len, &mut excerpt);
        self.grant_offsets(batch.below);
        excerpt
    }

    /// Appends a part of a batch, without writes that only the append-only file gets. Writes that only replicas get are fed
    /// separately, as [`LogStatus::Unlogged`].
    fn feed_part(&mut self, batch: &Batch, part: Range<usize>, excerpt: &mut Option<Excerpt>) {
        let mut from = part.start;
        let is_within = |of_one: &&Partial| {
            part.start <= of_one.bytes.start && of_one.bytes.end <= part.end && of_one.changes_data
        };
        for Partial { bytes, reader, .. } in batch.partial.iter().filter(is_within) {
            self.feed_shared(&batch.bytes, from..bytes.start, excerpt);
            if *reader == Reader::Replicas {
                self.feed(&batch.bytes[bytes.clone()], LogStatus::Unlogged);
            }
            from = bytes.end;
        }
        self.feed_shared(&batch.bytes, from..part.end, excerpt);
    }

    /// Appends bytes that the append-only file also gets, if it is on.
    fn feed_shared(&mut self, bytes: &[u8], part: Range<usize>, excerpt: &mut Option<Excerpt>) {
        let status = match self.process.append_only.takes_log() {
            true => LogStatus::Logged,
            false => LogStatus::Unlogged,
        };
        let fed = self.feed(&bytes[part.clone()], status);
        if let Some(Fed {
            start,
            trail: Some(trail),
        }) = fed
        {
            let begun = excerpt.take().filter(|begun| begun.is_of(trail));
            let excerpt = excerpt.insert(begun.unwrap_or_else(|| Excerpt::new(trail, start)));
            excerpt.push(part);
        }
    }
}
