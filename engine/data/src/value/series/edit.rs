//! Changes of the samples of a series, and what follows for its rules.

use std::sync::Arc;

use series::aggregate::Aggregator;
use series::chunk::{Chunk, pack};
use series::cursor::{Chunks, Cursor, StoredChunk};
use series::rule::Output;
use series::settings::Policy;
use series::{Done, Name, Sample, Span};

use super::{Closed, Series};
use crate::memory::Allocated;

/// A write that the caller has to pass to the target of a rule.
#[derive(Debug)]
pub struct Compacted {
    /// The target's key.
    pub target: Name,
    /// The write.
    pub output: Output,
}

fn decoded(chunk: &dyn StoredChunk) -> Done<Vec<Sample>> {
    let mut samples = Vec::with_capacity(chunk.head().count as usize + 1);
    chunk.head().decode(chunk.data()?, &mut samples);
    Ok(samples)
}

impl Series {
    /// Adds a chunk that overlaps no other.
    pub fn insert_chunk(&mut self, chunk: Chunk) {
        let full = match self.is_newest(chunk.head.first.time) {
            true => self.open.replace(Arc::new(chunk)).map(Arc::unwrap_or_clone),
            false => Some(chunk),
        };
        if let Some(chunk) = full {
            let closed = Arc::new(Closed::new(chunk));
            self.closed_bytes += closed.allocated();
            self.closed_samples += u64::from(closed.head().count);
            self.closed.insert(closed.head().first.time, closed);
        }
    }

    /// Removes the chunk that begins at this time. If it is the open one, the caller has to provide another.
    fn remove_chunk(&mut self, first_time: u64) {
        match self.closed.remove(first_time) {
            Some(closed) => {
                self.closed_bytes -= closed.allocated();
                self.closed_samples -= u64::from(closed.head().count);
            }
            None => self.open = None,
        }
    }

    fn replace_chunk(&mut self, first_time: u64, samples: &[Sample]) {
        self.remove_chunk(first_time);
        let mut chunks = Vec::new();
        pack(
            samples,
            self.settings.tuning.form,
            self.settings.tuning.chunk_size as usize,
            &mut chunks,
        );
        chunks
            .into_iter()
            .for_each(|chunk| self.insert_chunk(chunk));
    }

    /// True if no sample is as late as `time`.
    #[inline]
    pub fn is_newest(&self, time: u64) -> bool {
        self.newest().is_none_or(|newest| newest.time < time)
    }

    /// False if a sample of this time would only join the open bucket of each rule.
    #[inline]
    pub fn may_write_targets(&self, time: u64) -> bool {
        self.buckets.iter().any(|bucket| {
            !self.is_newest(time) || bucket.as_ref().is_some_and(|bucket| bucket.span.to < time)
        }) || self.awaits_number()
    }

    /// True if a `twa` rule has to draw a line across the NaNs at the end.
    #[inline]
    fn awaits_number(&self) -> bool {
        self.newest().is_some_and(|newest| newest.value.is_nan())
            && self
                .settings
                .rules()
                .iter()
                .any(|rule| rule.aggregator == Aggregator::Twa)
    }

    /// Completes the buckets that have waited for the number `next`. Returns the number before it.
    #[cold]
    fn bridge(&self, next: Sample, compacted: &mut Vec<Compacted>) -> Done<Option<Sample>> {
        let mut cursor = Cursor::default();
        let Some(last) = cursor.last_number_in(self, self.retained())? else {
            return Ok(None);
        };
        for (rule, bucket) in self.settings.rules().iter().zip(&self.buckets) {
            if let Some(open) = bucket
                && rule.grid.bucket(last.time).from >= self.retention_start()
                && let Some(output) = rule.bridge(open, last, next, self, &mut cursor)?
            {
                compacted.push(Compacted {
                    target: rule.target.clone(),
                    output,
                });
            }
        }
        Ok(Some(last))
    }

    fn append(&mut self, sample: Sample) {
        let tuning = &self.settings.tuning;
        if let Some(open) = &mut self.open
            && Arc::make_mut(open).push(sample, tuning.chunk_size as usize)
        {
            return;
        }
        self.insert_chunk(Chunk::new(sample, tuning.form));
        self.trim();
    }

    /// Removes the chunks before the retention. To be called whenever a chunk may have been added.
    fn trim(&mut self) {
        while let Some(oldest) = self.closed.ceiling(0)
            && oldest.value.head().last.time < self.retention_start()
        {
            self.remove_chunk(oldest.key);
        }
    }

    /// Stores a sample without regard to the rules. A late one rewrites its chunk.
    fn store(&mut self, sample: Sample, policy: Policy) -> Done {
        if self.is_newest(sample.time) {
            self.append(sample);
            return Ok(());
        }
        let chunk = self
            .chunk_until(sample.time)
            .or_else(|| self.chunk_from(0))
            .expect("there is a later sample");
        let max_bytes = self.settings.tuning.chunk_size as usize;
        if let Some(spliced) =
            Chunk::spliced(chunk.head(), chunk.data()?, sample, policy, max_bytes)
        {
            self.remove_chunk(spliced.head.first.time);
            self.insert_chunk(spliced);
            return Ok(());
        }
        let mut samples = decoded(chunk)?;
        match samples.binary_search_by_key(&sample.time, |other| other.time) {
            Ok(at) => samples[at].value = policy.resolve(samples[at].value, sample.value)?,
            Err(at) => samples.insert(at, sample),
        }
        self.replace_chunk(chunk.head().first.time, &samples);
        self.trim();
        Ok(())
    }

    /// A copy without the samples of a span.
    fn without(&self, span: Span) -> Done<Series> {
        let mut rest = self.clone();
        for chunk in self.chunks(span) {
            let mut kept = if span.covers(chunk.head().span()) {
                Vec::new()
            } else {
                decoded(chunk)?
            };
            kept.retain(|sample| !span.covers(Span::at(sample.time)));
            rest.replace_chunk(chunk.head().first.time, &kept);
        }
        if rest.open.is_none()
            && let Some(newest) = rest.closed.floor(u64::MAX)
        {
            rest.open = Some(Arc::new(Chunk {
                head: *newest.value.head(),
                data: newest.value.data()?.into(),
            }));
            rest.remove_chunk(newest.key);
        }
        Ok(rest)
    }

    /// Becomes `changed`, which has other samples within a span, and lets the rules compute those buckets again.
    fn revise(&mut self, mut changed: Series, span: Span) -> Done<Vec<Compacted>> {
        let mut buckets = std::mem::take(&mut changed.buckets);
        let mut cursor = Cursor::default();
        let mut compacted = Vec::new();
        for (rule, bucket) in self.settings.rules().iter().zip(&mut buckets) {
            for output in rule.revise(bucket, span, &changed, &mut cursor)? {
                compacted.push(Compacted {
                    target: rule.target.clone(),
                    output,
                });
            }
        }
        *self = Series { buckets, ..changed };
        Ok(compacted)
    }

    /// Adds a sample, or combines it with the one of its time.
    pub fn add(&mut self, sample: Sample, policy: Policy) -> Done<Vec<Compacted>> {
        if !self.buckets.is_empty() && !self.is_newest(sample.time) {
            let mut changed = self.clone();
            changed.store(sample, policy)?;
            return self.revise(changed, Span::at(sample.time));
        }
        let mut compacted = Vec::new();
        let previous = if self.awaits_number() && !sample.value.is_nan() {
            self.bridge(sample, &mut compacted)?
        } else {
            self.newest()
        };
        self.store(sample, policy)?;
        for (rule, bucket) in self.settings.rules().iter().zip(&mut self.buckets) {
            if let Some(output) = rule.append(bucket, previous, sample) {
                compacted.push(Compacted {
                    target: rule.target.clone(),
                    output,
                });
            }
        }
        Ok(compacted)
    }

    /// Deletes the samples of a span.
    pub fn delete(&mut self, span: Span) -> Done<Vec<Compacted>> {
        match self.newest().map(|newest| span.before(newest.time + 1)) {
            Some(span) if !span.is_empty() => self.revise(self.without(span)?, span),
            _ => Ok(Vec::new()),
        }
    }

    /// Takes a write of its source's rule.
    pub fn take_output(&mut self, output: Output) -> Done {
        match output {
            Output::Closed(sample) | Output::Revised(sample) => self.store(sample, Policy::Last),
            Output::Removed(span) => self.without(span).map(|rest| *self = rest),
        }
    }

    /// A copy that ends with the open bucket of its source's rule, for a read with LATEST.
    pub fn with_latest(&self, latest: Option<Sample>) -> Series {
        let mut copy = self.clone();
        if let Some(sample) = latest.filter(|sample| self.is_newest(sample.time)) {
            // The retention must not begin later because of it.
            if self.settings.tuning.retention > 0 {
                Arc::make_mut(&mut copy.settings).tuning.retention =
                    sample.time - self.retention_start();
            }
            copy.append(sample);
        }
        copy
    }
}
