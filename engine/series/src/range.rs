//! Reads a range of one series, a chunk in each step.
//!
//! A bucket is always summed from its oldest sample on, so a reversed range has the same values.

use std::task::Poll;

use crate::aggregate::{Aggregator, Grid, Totals, interpolated};
use crate::cursor::{Chunks, ColdReads, Cursor, Detail, StoredChunk};
use crate::neighbour::NeighbourSearch;
use crate::{Done, Error, MAX_TIME, Sample, Span};

/// Most values for empty buckets in one reply. No data bounds their number.
pub const MAX_EMPTY_VALUES: usize = 4 << 20;
const TOO_MANY_EMPTY: Error = Error(
    "ERR TSDB: EMPTY would report more than 4194304 values: choose a longer bucketDuration, a shorter range, or COUNT",
);
/// Number of empty buckets in a step.
const GAP_STEP: usize = 256;

/// The order of a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// The oldest sample comes first.
    Forward,
    /// The newest sample comes first.
    Reverse,
}

impl Direction {
    fn start_of(self, span: Span) -> u64 {
        if self == Direction::Forward {
            span.from
        } else {
            span.to
        }
    }

    /// The part of `span` that comes after `passed` in this order.
    pub(crate) fn beyond(self, span: Span, passed: Span) -> Span {
        if self == Direction::Forward {
            span.after(passed.to)
        } else {
            span.before(passed.from)
        }
    }

    /// The part of `span` that comes before `next` in this order.
    pub(crate) fn short_of(self, span: Span, next: Span) -> Span {
        if self == Direction::Forward {
            span.before(next.from)
        } else {
            span.after(next.to)
        }
    }

    pub(crate) fn take<T>(self, ascending: &mut impl DoubleEndedIterator<Item = T>) -> Option<T> {
        match self {
            Direction::Forward => ascending.next(),
            Direction::Reverse => ascending.next_back(),
        }
    }

    pub(crate) fn first_in(
        self,
        cursor: &mut Cursor,
        chunks: &dyn Chunks,
        span: Span,
    ) -> Done<Option<Sample>> {
        match self {
            Direction::Forward => cursor.first_in(chunks, span),
            Direction::Reverse => cursor.last_in(chunks, span),
        }
    }

    pub(crate) fn next_chunk(self, chunks: &dyn Chunks, span: Span) -> Option<&dyn StoredChunk> {
        let chunk = if self == Direction::Forward {
            chunks.chunk_from(span.from)
        } else {
            chunks.chunk_until(span.to)
        };
        chunk.filter(|chunk| !span.within(chunk.head().span()).is_empty())
    }
}

/// The option AGGREGATION, with those that belong to it.
#[derive(Clone, Debug)]
pub struct Aggregation {
    /// One for each value of a bucket.
    pub aggregators: Vec<Aggregator>,
    /// The buckets.
    pub grid: Grid,
    /// Time from the start of a bucket to its reported timestamp.
    pub reported_offset: u64,
    /// True with EMPTY.
    pub reports_empty: bool,
}

/// The sides of a bucket on whose nearest numbers its values depend.
#[derive(Clone, Copy, PartialEq)]
enum Sides {
    None,
    Before,
    Both,
}

impl Aggregation {
    fn needed_sides(&self, totals: &Totals) -> Sides {
        let is_filled = self.reports_empty && totals.count == 0;
        if (is_filled || totals.count > 0) && self.aggregators.contains(&Aggregator::Twa) {
            Sides::Both
        } else if is_filled && self.aggregators.contains(&Aggregator::Last) {
            Sides::Before
        } else {
            Sides::None
        }
    }
}

/// What TS.RANGE asks of a series.
#[derive(Clone, Debug)]
pub struct Range {
    /// The times of the samples.
    pub span: Span,
    /// The order of the reply.
    pub direction: Direction,
    /// FILTER_BY_TS, in ascending order; empty without it.
    pub times: Vec<u64>,
    /// FILTER_BY_VALUE.
    pub values: Option<std::ops::RangeInclusive<f64>>,
    /// Most samples or buckets.
    pub count: usize,
    /// AGGREGATION.
    pub aggregation: Option<Aggregation>,
}

impl Range {
    /// The aggregators; none for raw samples.
    pub fn aggregators(&self) -> &[Aggregator] {
        self.aggregation
            .as_ref()
            .map_or(&[], |aggregation| &aggregation.aggregators)
    }

    fn has_filter(&self) -> bool {
        self.values.is_some() || !self.times.is_empty()
    }

    pub(crate) fn admits(&self, sample: &Sample) -> bool {
        self.values
            .as_ref()
            .is_none_or(|values| values.contains(&sample.value))
            && (self.times.is_empty() || self.times.binary_search(&sample.time).is_ok())
    }

    fn needs_samples(&self) -> bool {
        self.has_filter()
            || self
                .aggregators()
                .iter()
                .any(|aggregator| aggregator.needs_samples())
    }

    fn span_in(&self, chunks: &dyn Chunks) -> Span {
        self.narrowed(self.span.within(chunks.retained()))
    }

    /// With FILTER_BY_TS, the part of a span from its first listed time to its last. So chunks between such times are skipped.
    pub(crate) fn narrowed(&self, span: Span) -> Span {
        if self.times.is_empty() {
            return span;
        }
        let later = &self.times[self.times.partition_point(|time| *time < span.from)..];
        let listed = &later[..later.partition_point(|time| *time <= span.to)];
        listed
            .first()
            .zip(listed.last())
            .map_or(Span::EMPTY, |(&from, &to)| Span { from, to })
    }

    /// The least number of samples or buckets that a reply gains from a whole chunk.
    fn sure_results(&self, chunk: &dyn StoredChunk) -> usize {
        let head = chunk.head();
        match &self.aggregation {
            _ if self.has_filter() => 0,
            None => head.count as usize,
            Some(_)
                if chunk.summary().is_none()
                    || self.aggregators().contains(&Aggregator::CountNan) =>
            {
                0
            }
            Some(aggregation) => {
                usize::from(aggregation.grid.bucket(head.first.time).to < head.last.time)
            }
        }
    }

    /// True if a [`Reader`] may pass more than so many samples and empty buckets. Looks at no more than that.
    pub fn may_exceed(&self, chunks: &dyn Chunks, limit: usize) -> bool {
        let span = self.span_in(chunks);
        let with_empty = self
            .aggregation
            .as_ref()
            .filter(|aggregation| aggregation.reports_empty);
        let mut passed = with_empty.map_or(0, |aggregation| {
            (span.to.saturating_sub(span.from) / aggregation.grid.duration) as usize
        });
        // The search for the next number outside the range may have to pass many NaNs.
        let borders_on_nan = || {
            let before = chunks.chunk_until(span.from.saturating_sub(1));
            let after = chunks.chunk_from(span.to + 1);
            before.is_some_and(|chunk| chunk.head().first.value.is_nan())
                || after.is_some_and(|chunk| chunk.head().last.value.is_nan())
        };
        passed > limit
            || (with_empty.is_some() || self.aggregators().contains(&Aggregator::Twa))
                && borders_on_nan()
            || self.passed_chunks(chunks).any(|chunk| {
                passed += chunk.head().count as usize;
                passed > limit
            })
    }

    fn passed_chunks<'a>(
        &'a self,
        chunks: &'a dyn Chunks,
    ) -> impl Iterator<Item = &'a dyn StoredChunk> {
        let span = self.span_in(chunks);
        let direction = self.direction;
        let mut wanted = self.count;
        std::iter::successors(direction.next_chunk(chunks, span), move |passed| {
            if span.covers(passed.head().span()) {
                wanted = wanted.saturating_sub(self.sure_results(*passed));
            }
            direction
                .next_chunk(
                    chunks,
                    self.narrowed(direction.beyond(span, passed.head().span())),
                )
                .filter(|_| wanted > 0)
        })
    }

    /// The chunks that a [`Reader`] may decode.
    pub fn decoded_chunks<'a>(
        &'a self,
        chunks: &'a dyn Chunks,
    ) -> impl Iterator<Item = &'a dyn StoredChunk> {
        let span = self.span_in(chunks);
        self.passed_chunks(chunks).filter(move |chunk| {
            let own = chunk.head().span();
            let is_in_one_bucket = self.aggregation.as_ref().is_some_and(|aggregation| {
                aggregation.grid.bucket(own.from).within(span).covers(own)
            });
            !is_in_one_bucket || chunk.summary().is_none() || self.needs_samples()
        })
    }
}

/// Samples or buckets of a reply.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Table {
    /// Their timestamps.
    pub times: Vec<u64>,
    /// Equally many values for each timestamp.
    pub values: Vec<f64>,
}

impl Table {
    /// Adds a timestamp with one value.
    pub fn push(&mut self, sample: Sample) {
        self.times.push(sample.time);
        self.values.push(sample.value);
    }
}

#[derive(Clone, Copy, Debug)]
struct Bucket {
    span: Span,
    /// The times that the totals still lack.
    unread: Span,
    totals: Totals,
}

/// The nearest numbers around some buckets that pass the filters.
#[derive(Clone, Copy, Debug, Default)]
struct Neighbours {
    before: Option<Sample>,
    after: Option<Sample>,
}

/// The progress through a range.
#[derive(Debug)]
pub struct Reader {
    cursor: Cursor,
    /// The times for which no bucket has been begun.
    unread: Span,
    /// The times beyond the last reported bucket.
    unreported: Span,
    bucket: Option<Bucket>,
    before: NeighbourSearch,
    after: NeighbourSearch,
    /// Number of values for empty buckets that it may still report.
    pub empty_room: usize,
    /// The result so far.
    pub table: Table,
}

impl Reader {
    /// Begins to read. Invariant: all steps get the same range and chunks.
    pub fn new(range: &Range, chunks: &dyn Chunks, empty_room: usize) -> Reader {
        let span = range.span_in(chunks);
        Reader {
            cursor: Cursor::default(),
            unread: span,
            unreported: span,
            bucket: None,
            before: NeighbourSearch::new(Direction::Reverse),
            after: NeighbourSearch::new(Direction::Forward),
            empty_room,
            table: Table::default(),
        }
    }

    /// Its access to chunks on a disk.
    pub fn cold_reads(&mut self) -> &mut ColdReads {
        &mut self.cursor.cold
    }

    /// The ranges that are left to read, in their order: the rest of the current bucket, and all beyond it.
    pub fn rest(&self, range: &Range) -> [Range; 2] {
        let of_bucket = Range {
            span: self.bucket.map_or(Span::EMPTY, |bucket| bucket.unread),
            direction: Direction::Forward,
            ..range.clone()
        };
        let beyond = Range {
            span: self.unread,
            count: range.count.saturating_sub(self.table.times.len()),
            ..range.clone()
        };
        [of_bucket, beyond]
    }

    /// Takes a step, and returns about its nanoseconds. None at the end. After [`crate::cursor::NOT_READ`] it can be repeated.
    pub fn step(&mut self, range: &Range, chunks: &dyn Chunks) -> Done<Option<usize>> {
        self.unread = range.narrowed(self.unread);
        let has_more = match &range.aggregation {
            _ if self.table.times.len() >= range.count => false,
            Some(aggregation) => self.aggregate_some(range, aggregation, chunks)?,
            None => self.copy_chunk(range, chunks)?,
        };
        Ok(has_more.then(|| std::mem::take(&mut self.cursor.work)))
    }

    fn copy_chunk(&mut self, range: &Range, chunks: &dyn Chunks) -> Done<bool> {
        let Some(chunk) = range.direction.next_chunk(chunks, self.unread) else {
            return Ok(false);
        };
        let mut samples = self.cursor.samples(chunk, self.unread)?.iter();
        while self.table.times.len() < range.count
            && let Some(sample) = range.direction.take(&mut samples)
        {
            if range.admits(sample) {
                self.table.push(*sample);
            }
        }
        self.unread = range.direction.beyond(self.unread, chunk.head().span());
        Ok(true)
    }

    fn begin_bucket(&mut self, direction: Direction, grid: Grid, chunks: &dyn Chunks) -> Done {
        if let Some(sample) = direction.first_in(&mut self.cursor, chunks, self.unread)? {
            let span = grid.bucket(sample.time);
            self.bucket = Some(Bucket {
                span,
                unread: span.within(self.unread),
                totals: Totals::default(),
            });
            self.unread = direction.beyond(self.unread, span);
        } else {
            self.unread = Span::EMPTY;
        }
        Ok(())
    }

    fn aggregate_some(
        &mut self,
        range: &Range,
        aggregation: &Aggregation,
        chunks: &dyn Chunks,
    ) -> Done<bool> {
        let Aggregation {
            aggregators,
            reports_empty,
            ..
        } = aggregation;
        if self.bucket.is_none() {
            self.begin_bucket(range.direction, aggregation.grid, chunks)?;
        }
        let Some(bucket) = &mut self.bucket else {
            let has_gap = *reports_empty && !self.unreported.is_empty();
            if has_gap {
                self.report_gap(self.unreported, range, aggregation, chunks)?;
            }
            return Ok(has_gap);
        };
        bucket.unread = range.narrowed(bucket.unread);
        if !bucket.unread.is_empty() {
            let admits = |sample: &Sample| range.admits(sample);
            let detail = if range.has_filter() {
                Detail::Only(&admits)
            } else if range.needs_samples() {
                Detail::Samples
            } else {
                Detail::Summaries
            };
            bucket.unread =
                self.cursor
                    .fold_chunk(chunks, bucket.unread, detail, &mut bucket.totals)?;
            return Ok(true);
        }
        let Bucket { span, totals, .. } = *bucket;
        let is_counted = |aggregator: &Aggregator| totals.counted_by(*aggregator) > 0;
        if aggregators.iter().any(is_counted) || *reports_empty && is_counted(&Aggregator::CountAll)
        {
            let gap = range.direction.short_of(self.unreported, span);
            let read = span.within(range.span);
            let is_forward = range.direction == Direction::Forward;
            if *reports_empty && !gap.is_empty() {
                if totals.count > 0 && is_forward {
                    self.after.note(read, Some(totals.first));
                } else if totals.count > 0 {
                    self.before.note(read, Some(totals.last));
                }
                self.report_gap(gap, range, aggregation, chunks)?;
                return Ok(true);
            }
            let Poll::Ready(neighbours) =
                self.around(read, aggregation.needed_sides(&totals), range, chunks)?
            else {
                return Ok(true);
            };
            self.report(span, &totals, neighbours, range, aggregation);
            if totals.count > 0 && is_forward {
                self.before.note(read, Some(totals.last));
            } else if totals.count > 0 {
                self.after.note(read, Some(totals.first));
            }
        }
        self.bucket = None;
        Ok(true)
    }

    #[inline]
    fn around(
        &mut self,
        span: Span,
        sides: Sides,
        range: &Range,
        chunks: &dyn Chunks,
    ) -> Done<Poll<Neighbours>> {
        let mut found = Neighbours::default();
        if sides != Sides::None {
            let Poll::Ready(before) = self.before.find(span, range, chunks, &mut self.cursor)?
            else {
                return Ok(Poll::Pending);
            };
            found.before = before;
        }
        if sides == Sides::Both {
            let after = self.after.find(span, range, chunks, &mut self.cursor)?;
            return Ok(after.map(|after| Neighbours { after, ..found }));
        }
        Ok(Poll::Ready(found))
    }

    #[inline]
    fn report(
        &mut self,
        bucket: Span,
        totals: &Totals,
        neighbours: Neighbours,
        range: &Range,
        aggregation: &Aggregation,
    ) {
        self.table
            .times
            .push((bucket.from + aggregation.reported_offset).min(MAX_TIME));
        self.unreported = range.direction.beyond(self.unreported, bucket);
        self.cursor.work += 30 * aggregation.aggregators.len();
        let start = bucket.from.max(range.span.from);
        let end = (bucket.to + 1).min(range.span.to);
        for aggregator in &aggregation.aggregators {
            self.table
                .values
                .push(match (aggregator, neighbours.before, neighbours.after) {
                    (Aggregator::Twa, before, after) if totals.count > 0 => {
                        let mut totals = *totals;
                        totals.extend_back(before, start);
                        totals.extend_forward(after, end);
                        totals.value(Aggregator::Twa)
                    }
                    (Aggregator::Twa, Some(before), Some(after)) => {
                        let at = |time| interpolated(before, after, time).value;
                        (at(start) + at(end)) / 2.0
                    }
                    (Aggregator::Last, Some(before), _) if totals.count == 0 => before.value,
                    _ => totals.value(*aggregator),
                });
        }
    }

    /// True if the buckets of a gap are reported. Except with `twa`, that needs samples on both sides, which may be outside the range.
    fn is_reported(&mut self, gap: Span, range: &Range, chunks: &dyn Chunks) -> Done<Poll<bool>> {
        let is_inner = self.bucket.is_some() && !self.table.times.is_empty();
        // No gap is beyond the newest sample, but the retention may begin before the oldest.
        let follows_sample = || {
            let earlier = chunks.retained().before(gap.from);
            let chunk = Direction::Reverse.next_chunk(chunks, earlier);
            chunk.is_some_and(|chunk| chunk.head().first.time >= earlier.from)
        };
        if is_inner
            || range.aggregators().contains(&Aggregator::Twa)
            || !range.has_filter() && follows_sample()
        {
            return Ok(Poll::Ready(true));
        }
        let neighbours = self.around(gap, Sides::Both, range, chunks)?;
        Ok(neighbours.map(|found| found.before.is_some() && found.after.is_some()))
    }

    /// Takes a step in reporting the buckets of a span without samples.
    fn report_gap(
        &mut self,
        gap: Span,
        range: &Range,
        aggregation: &Aggregation,
        chunks: &dyn Chunks,
    ) -> Done {
        match self.is_reported(gap, range, chunks)? {
            Poll::Pending => return Ok(()),
            Poll::Ready(false) => {
                self.unreported = range.direction.beyond(self.unreported, gap);
                return Ok(());
            }
            Poll::Ready(true) => {}
        }
        let Aggregation {
            grid, aggregators, ..
        } = aggregation;
        let buckets =
            (grid.bucket(gap.to).from - grid.bucket(gap.from).from).div_ceil(grid.duration) + 1;
        let buckets = (buckets as usize).min(range.count - self.table.times.len());
        if buckets > self.empty_room / aggregators.len() {
            return Err(TOO_MANY_EMPTY);
        }
        let totals = Totals::default();
        if let Poll::Ready(neighbours) =
            self.around(gap, aggregation.needed_sides(&totals), range, chunks)?
        {
            for _ in 0..buckets.min(GAP_STEP) {
                let bucket = grid.bucket(range.direction.start_of(self.unreported));
                self.report(bucket, &totals, neighbours, range, aggregation);
                self.empty_room -= aggregators.len();
            }
        }
        Ok(())
    }
}
