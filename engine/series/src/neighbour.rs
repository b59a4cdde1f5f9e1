//! Finds the nearest number on one side of a bucket, for `twa` and for `last` with EMPTY. Any number of NaNs and of samples that
//! a filter removes may lie between, so the search reads a chunk in each step, and remembers what it has passed.

use std::task::Poll;

use crate::cursor::{Chunks, Cursor};
use crate::range::{Direction, Range};
use crate::{Done, Sample, Span};

#[derive(Debug)]
pub(crate) struct NeighbourSearch {
    direction: Direction,
    /// A search that reaches one of these times ends with `found`.
    known: Span,
    found: Option<Sample>,
    /// The times that the unfinished search has read in vain.
    passed: Option<Span>,
}

impl NeighbourSearch {
    pub(crate) fn new(direction: Direction) -> NeighbourSearch {
        NeighbourSearch {
            direction,
            known: Span::EMPTY,
            found: None,
            passed: None,
        }
    }

    /// Notes the first number of a span in the order of the search, which spares reading its chunk again.
    pub(crate) fn note(&mut self, span: Span, first: Option<Sample>) {
        self.found = first;
        self.known = match (first, self.direction) {
            (None, _) => span,
            (Some(first), Direction::Forward) => Span {
                to: first.time,
                ..span
            },
            (Some(first), Direction::Reverse) => Span {
                from: first.time,
                ..span
            },
        };
    }

    /// The nearest number beyond `bucket` that passes the filters. Outside the range only the nearest number counts, and none with
    /// FILTER_BY_TS. Invariant: after `Pending` or an error, the next call is for the same bucket.
    pub(crate) fn find(
        &mut self,
        bucket: Span,
        range: &Range,
        chunks: &dyn Chunks,
        cursor: &mut Cursor,
    ) -> Done<Poll<Option<Sample>>> {
        let direction = self.direction;
        let mut span = direction.beyond(chunks.retained(), bucket);
        if !range.times.is_empty() {
            span = span.within(range.span);
        }
        let mut unread = self
            .passed
            .map_or(span, |passed| direction.beyond(span, passed));
        let mut found = None;
        if !span.within(self.known).is_empty() {
            unread = direction.short_of(unread, self.known);
            found = self.found;
        }
        unread = range.narrowed(unread);
        let ends_search = |sample: &Sample| {
            !sample.value.is_nan()
                && (range.admits(sample) || !range.span.covers(Span::at(sample.time)))
        };
        if !unread.is_empty()
            && let Some(nearest) = direction.first_in(cursor, chunks, unread)?
        {
            found = Some(nearest).filter(ends_search);
            if found.is_none()
                && let Some(chunk) = direction.next_chunk(chunks, unread)
            {
                let samples = cursor.samples(chunk, unread)?;
                found = direction.take(&mut samples.iter().copied().filter(ends_search));
                if found.is_none() {
                    self.passed = Some(chunk.head().span());
                    return Ok(Poll::Pending);
                }
            }
        }
        self.passed = None;
        self.note(span, found);
        Ok(Poll::Ready(found.filter(|sample| range.admits(sample))))
    }
}
