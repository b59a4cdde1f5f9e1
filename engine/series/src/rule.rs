//! Compaction rules. A rule sums the samples of its source's newest bucket, and writes the result to its target when a sample opens the next
//! bucket. After a late sample or a deletion it computes the buckets again from the source.

use crate::aggregate::{Aggregator, Grid, Totals};
use crate::cursor::{Chunks, Cursor, Detail};
use crate::{Done, Name, Sample, Span};

/// Most rules of one series.
pub const MAX_RULES: usize = 1024;

/// What TS.CREATERULE defines.
#[derive(Clone, Debug)]
pub struct Rule {
    /// The key that gets the buckets.
    pub target: Name,
    /// The function of a bucket.
    pub aggregator: Aggregator,
    /// The buckets.
    pub grid: Grid,
}

/// The bucket that a rule has not written yet.
#[derive(Clone, Copy, Debug)]
pub struct OpenBucket {
    /// Its times.
    pub span: Span,
    /// Its samples since the rule was created. For `twa` they are extended to its start.
    pub totals: Totals,
}

/// A write to the target of a rule.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Output {
    /// A bucket is complete.
    Closed(Sample),
    /// An earlier bucket has changed.
    Revised(Sample),
    /// The buckets that begin in this span have no samples any more.
    Removed(Span),
}

impl Rule {
    /// The sample that a bucket gives so far.
    pub fn result(&self, bucket: &OpenBucket) -> Option<Sample> {
        (bucket.totals.counted_by(self.aggregator) > 0).then(|| Sample {
            time: bucket.span.from,
            value: bucket.totals.value(self.aggregator),
        })
    }

    fn close(&self, mut bucket: OpenBucket, next: Option<Sample>) -> Option<Sample> {
        if self.aggregator == Aggregator::Twa {
            bucket.totals.extend_forward(next, bucket.span.to + 1);
        }
        self.result(&bucket)
    }

    /// For `twa`: completes the bucket of the number `last` if a NaN has closed it. `next` is the following number.
    pub fn bridge(
        &self,
        open: &OpenBucket,
        last: Sample,
        next: Sample,
        source: &dyn Chunks,
        cursor: &mut Cursor,
    ) -> Done<Option<Output>> {
        if self.aggregator != Aggregator::Twa || last.time >= open.span.from {
            return Ok(None);
        }
        let bucket = self.sum(self.grid.bucket(last.time), source, cursor)?;
        Ok(self.close(bucket, Some(next)).map(Output::Revised))
    }

    /// Takes the newest sample of the source. If it is a number, `twa` needs the `previous` number.
    pub fn append(
        &self,
        open: &mut Option<OpenBucket>,
        previous: Option<Sample>,
        sample: Sample,
    ) -> Option<Output> {
        if let Some(bucket) = open
            && sample.time <= bucket.span.to
        {
            let is_first = bucket.totals.count == 0;
            bucket.totals.add(sample);
            if is_first && self.aggregator == Aggregator::Twa {
                let start = bucket.span.from;
                let before = previous.filter(|previous| previous.time < start);
                bucket.totals.extend_back(before, start);
            }
            return None;
        }
        let mut next = OpenBucket {
            span: self.grid.bucket(sample.time),
            totals: Totals::default(),
        };
        next.totals.add(sample);
        if self.aggregator == Aggregator::Twa && open.is_some() {
            next.totals.extend_back(previous, next.span.from);
        }
        self.close(open.replace(next)?, Some(sample))
            .map(Output::Closed)
    }

    fn sum(&self, span: Span, source: &dyn Chunks, cursor: &mut Cursor) -> Done<OpenBucket> {
        let detail = if self.aggregator.needs_samples() {
            Detail::Samples
        } else {
            Detail::Summaries
        };
        let mut totals = Totals::default();
        let mut unread = span.within(source.retained());
        while !unread.is_empty() {
            unread = cursor.fold_chunk(source, unread, detail, &mut totals)?;
        }
        if self.aggregator == Aggregator::Twa && totals.count > 0 {
            totals.extend_back(
                cursor.last_number_in(source, source.retained().before(span.from))?,
                span.from,
            );
        }
        Ok(OpenBucket { span, totals })
    }

    /// Takes a change of the source: one sample was set, or all of a span were deleted.
    pub fn revise(
        &self,
        open: &mut Option<OpenBucket>,
        changed: Span,
        source: &dyn Chunks,
        cursor: &mut Cursor,
    ) -> Done<Vec<Output>> {
        let first = self.grid.bucket(changed.from);
        let last = self.grid.bucket(changed.to);
        let newest = cursor
            .last_in(source, Span::ALL)?
            .map(|sample| self.grid.bucket(sample.time));
        let mut outputs = Vec::new();
        if newest.is_none_or(|newest| newest.from <= last.from) {
            *open = newest
                .map(|span| self.sum(span, source, cursor))
                .transpose()?;
        }
        // If the end is deleted, an earlier bucket is open again, and leaves the target.
        let emptied = match newest {
            Some(newest) if newest.from >= last.from => Span::ALL.after(first.to).before(last.from),
            _ => Span {
                from: newest.unwrap_or(first).from,
                to: last.to,
            },
        };
        if !emptied.is_empty() {
            outputs.push(Output::Removed(emptied));
        }
        for span in [Some(first), Some(last).filter(|last| *last != first)]
            .into_iter()
            .flatten()
        {
            if newest.is_some_and(|newest| span.from < newest.from) {
                let bucket = self.sum(span, source, cursor)?;
                let next = if self.aggregator == Aggregator::Twa && bucket.totals.count > 0 {
                    cursor.first_number_in(source, Span::ALL.after(span.to))?
                } else {
                    None
                };
                outputs.push(
                    self.close(bucket, next)
                        .map_or(Output::Removed(Span::at(span.from)), Output::Revised),
                );
            }
        }
        Ok(outputs)
    }
}
