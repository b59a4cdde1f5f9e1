//! Appends to the replication stream, on core 0: merged batches of the log, and messages of the primary itself such as PING.
//!
//! Invariants:
//! - Every addition ends between two units of the log, so a heartbeat never stands inside a transaction.
//! - The offset of the replication history counts all bytes that are appended while there is a backlog, and no others.

use super::hand_off;
use crate::core::context::CoreContext;
use crate::replication::core_state::CoreReplication;
use engine::effect::readers::Reader;
use engine::order::{CoreSet, ShardId};
use engine::resp::spliced::{Piece, Spliced};
use persistence::log::{Batch, Partial};
use replication::ReplicationOffset;
use replication::excerpt::Excerpt;
use replication::primary::LogStatus;
use replication::trail::TrailNumber;
use std::ops::Range;

/// Heartbeat that a primary sends to its replicas.
pub(crate) const PING: &[u8] = b"*1\r\n$4\r\nPING\r\n";

/// Request to all replicas to report their offset.
pub(crate) const GET_ACK: &[u8] = b"*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n";

/// Position of bytes that were appended to the replication stream.
pub(crate) struct Fed {
    start: ReplicationOffset,
    /// Generation of the trail, the index of the stream in log files. None if no file stores these bytes.
    trail: Option<TrailNumber>,
}

impl CoreReplication {
    /// Appends `bytes` to the replication stream: to the backlog, and to the output for all replicas. Does nothing without a
    /// backlog.
    pub(crate) fn feed(
        &mut self,
        context: &mut CoreContext,
        bytes: &[u8],
        status: LogStatus,
    ) -> Option<Fed> {
        self.feed_pieces(
            context,
            std::iter::once(Piece::Plain(bytes)),
            bytes.len(),
            status,
        )
    }

    /// As [`CoreReplication::feed`], for pieces with `len` bytes in all.
    fn feed_pieces<'a>(
        &mut self,
        context: &mut CoreContext,
        pieces: impl Iterator<Item = Piece<'a>>,
        len: usize,
        status: LogStatus,
    ) -> Option<Fed> {
        if len == 0 || !context.process.replication.is_active() {
            return None;
        }
        let state = &context.process.replication;
        let mut primary = state.primary();
        if primary.backlog().is_none() || state.has_ended() {
            return None;
        }
        let mut history = state.history();
        let start = history.offset();
        history.advance(len);
        drop(history);
        let trail = primary.push_pieces(pieces, status);
        state.note_excess(&primary);
        let cores: CoreSet = primary
            .replicas()
            .iter()
            .map(|it| ShardId(it.link.core))
            .collect();
        drop(primary);
        for core in cores.iter() {
            self.hand_off.fed_cores.insert(core);
        }
        hand_off::wake(context, &cores);
        self.count_stream_bytes(len);
        Some(Fed { start, trail })
    }

    /// Appends a merged batch of the log to the replication stream. On a replica it only handles the marks, as the stream there
    /// consists of the primary's bytes. Returns the parts of the stream that the batch contains, for the file that stores it.
    pub(crate) fn feed_log(&mut self, context: &mut CoreContext, batch: &Batch) -> Option<Excerpt> {
        let is_stream = !self.is_following();
        let len = if is_stream { batch.bytes.len() } else { 0 };
        let place = |at: usize| at.min(len);
        let (mut from, mut excerpt) = (0, None);
        for (mark, at) in &batch.marks {
            self.feed_part(context, batch, from..place(*at), &mut excerpt);
            from = place(*at);
            if self.awaits_mark(*mark) {
                self.reach_mark(context);
            }
        }
        self.feed_part(context, batch, from..len, &mut excerpt);
        self.grant_offsets(context, batch.below);
        excerpt
    }

    /// Appends a part of a batch, without writes that only the append-only file gets. Writes that only replicas get are fed
    /// separately, as [`LogStatus::Unlogged`].
    fn feed_part(
        &mut self,
        context: &mut CoreContext,
        batch: &Batch,
        part: Range<usize>,
        excerpt: &mut Option<Excerpt>,
    ) {
        let mut from = part.start;
        let is_within = |of_one: &&Partial| {
            part.start <= of_one.bytes.start && of_one.bytes.end <= part.end && of_one.changes_data
        };
        for Partial { bytes, reader, .. } in batch.partial.iter().filter(is_within) {
            self.feed_shared(context, &batch.bytes, from..bytes.start, excerpt);
            if *reader == Reader::Replicas {
                self.feed_pieces(
                    context,
                    batch.bytes.pieces(bytes.clone()),
                    bytes.len(),
                    LogStatus::Unlogged,
                );
            }
            from = bytes.end;
        }
        self.feed_shared(context, &batch.bytes, from..part.end, excerpt);
    }

    /// Appends bytes that the append-only file also gets, if it is on.
    fn feed_shared(
        &mut self,
        context: &mut CoreContext,
        bytes: &Spliced,
        part: Range<usize>,
        excerpt: &mut Option<Excerpt>,
    ) {
        let status = match context.process.storage.append_only.takes_log() {
            true => LogStatus::Logged,
            false => LogStatus::Unlogged,
        };
        let fed = self.feed_pieces(context, bytes.pieces(part.clone()), part.len(), status);
        if let Some(Fed {
            start,
            trail: Some(trail),
        }) = fed
        {
            let begun = excerpt.take().filter(|begun| begun.trail() == trail);
            let excerpt = excerpt.insert(begun.unwrap_or_else(|| Excerpt::new(trail, start)));
            excerpt.push(part);
        }
    }
}
