//! Finds samples by their time. It decodes a chunk only if its head can't answer, and keeps the last decoded one.

use std::any::Any;

use crate::aggregate::{Summary, Totals};
use crate::chunk::Head;
use crate::{Done, Error, Sample, Span};

/// The error of a step that has to be repeated when the chunk of [`ColdReads::missed`] has arrived. No client gets it.
pub const NOT_READ: Error = Error("ERR TSDB: a chunk is still on the disk");

/// A cursor's access to chunks on a disk.
#[derive(Debug, Default)]
pub struct ColdReads {
    /// The few chunks that the cursor holds in memory, in a form that their store chooses.
    pub copies: Option<Box<dyn Any + Send>>,
    /// True if a chunk on the disk gives [`NOT_READ`], instead of blocking the thread.
    pub defers: bool,
    /// The first time of the last chunk that gave this error.
    pub missed: u64,
}

/// A chunk of a series, whose data may be on a disk.
pub trait StoredChunk {
    /// Its head.
    fn head(&self) -> &Head;
    /// Its summary, if it has a usable one.
    fn summary(&self) -> Option<&Summary>;
    /// Its data. Errors: the disk did not return it.
    fn data(&self) -> Done<&[u8]>;
    /// Appends its samples. Unlike [`StoredChunk::data`], this leaves a chunk on its disk.
    fn decode(&self, _cold: &mut ColdReads, samples: &mut Vec<Sample>) -> Done {
        self.head().decode(self.data()?, samples);
        Ok(())
    }
}

impl StoredChunk for crate::chunk::Chunk {
    fn head(&self) -> &Head {
        &self.head
    }

    fn summary(&self) -> Option<&Summary> {
        None
    }

    fn data(&self) -> Done<&[u8]> {
        Ok(&self.data)
    }
}

/// The chunks of a series. Their spans don't overlap.
pub trait Chunks {
    /// The first chunk that ends at `time` or later.
    fn chunk_from(&self, time: u64) -> Option<&dyn StoredChunk>;
    /// The last chunk that begins at `time` or earlier.
    fn chunk_until(&self, time: u64) -> Option<&dyn StoredChunk>;
    /// The times from the start of the retention, or from the oldest sample if that is later, to the newest sample.
    fn retained(&self) -> Span;
}

/// About the nanoseconds that a sample takes to decode.
const SAMPLE_WORK: usize = 10;
/// The same for finding a chunk.
const LOOKUP_WORK: usize = 100;

/// Number of the samples before `time`. For a small number, a linear search is faster than a binary one.
fn count_before(samples: &[Sample], time: u64) -> usize {
    const FEW: usize = 32;
    let is_before = |sample: &Sample| sample.time < time;
    if samples.last().is_none_or(is_before) {
        samples.len()
    } else if samples.get(FEW).is_some_and(is_before) {
        samples.partition_point(is_before)
    } else {
        samples
            .iter()
            .take_while(|sample| is_before(sample))
            .count()
    }
}

/// Invariant: it is used with one series, which does not change meanwhile.
#[derive(Debug, Default)]
pub struct Cursor {
    decoded: Vec<Sample>,
    pub(crate) cold: ColdReads,
    /// The index after the last result that has ended within its chunk. The next bucket usually begins there.
    resume: usize,
    /// About the nanoseconds that it has worked since its owner has reset this.
    pub work: usize,
}

impl Cursor {
    /// The samples of a chunk within a span.
    pub fn samples(&mut self, chunk: &dyn StoredChunk, span: Span) -> Done<&[Sample]> {
        self.work += LOOKUP_WORK;
        if self
            .decoded
            .first()
            .is_none_or(|first| first.time != chunk.head().first.time)
        {
            self.decoded.clear();
            self.resume = 0;
            chunk.decode(&mut self.cold, &mut self.decoded)?;
            self.work += self.decoded.len() * SAMPLE_WORK;
        }
        if self.decoded[..self.resume]
            .last()
            .is_some_and(|passed| passed.time >= span.from)
        {
            self.resume = 0;
        }
        let start = self.resume + count_before(&self.decoded[self.resume..], span.from);
        let end = start + count_before(&self.decoded[start..], span.to.saturating_add(1));
        if end < self.decoded.len() {
            self.resume = end;
        }
        Ok(&self.decoded[start..end])
    }

    /// The oldest sample in a span.
    pub fn first_in(&mut self, chunks: &dyn Chunks, span: Span) -> Done<Option<Sample>> {
        Ok(
            match chunks
                .chunk_from(span.from)
                .filter(|chunk| !span.within(chunk.head().span()).is_empty())
            {
                Some(chunk) if chunk.head().first.time >= span.from => Some(chunk.head().first),
                Some(chunk) => self.samples(chunk, span)?.first().copied(),
                None => None,
            },
        )
    }

    /// The newest sample in a span.
    pub fn last_in(&mut self, chunks: &dyn Chunks, span: Span) -> Done<Option<Sample>> {
        Ok(
            match chunks
                .chunk_until(span.to)
                .filter(|chunk| !span.within(chunk.head().span()).is_empty())
            {
                Some(chunk) if chunk.head().last.time <= span.to => Some(chunk.head().last),
                Some(chunk) => self.samples(chunk, span)?.last().copied(),
                None => None,
            },
        )
    }

    /// The oldest sample in a span that is not NaN.
    pub(crate) fn first_number_in(
        &mut self,
        chunks: &dyn Chunks,
        mut span: Span,
    ) -> Done<Option<Sample>> {
        loop {
            match self.first_in(chunks, span)? {
                Some(sample) if sample.value.is_nan() => span = span.after(sample.time),
                found => return Ok(found),
            }
        }
    }

    /// The newest sample in a span that is not NaN.
    pub fn last_number_in(&mut self, chunks: &dyn Chunks, mut span: Span) -> Done<Option<Sample>> {
        loop {
            match self.last_in(chunks, span)? {
                Some(sample) if sample.value.is_nan() => span = span.before(sample.time),
                found => return Ok(found),
            }
        }
    }

    /// Adds the samples that the first chunk of a span has in it. Returns the rest of the span.
    pub(crate) fn fold_chunk(
        &mut self,
        chunks: &dyn Chunks,
        span: Span,
        detail: Detail<'_>,
        totals: &mut Totals,
    ) -> Done<Span> {
        self.work += LOOKUP_WORK;
        let Some(chunk) = chunks
            .chunk_from(span.from)
            .filter(|chunk| chunk.head().first.time <= span.to)
        else {
            return Ok(Span::EMPTY);
        };
        match (detail, chunk.summary()) {
            (Detail::Summaries, Some(summary)) if span.covers(chunk.head().span()) => {
                totals.add_chunk(chunk.head(), summary)
            }
            (Detail::Summaries | Detail::Samples, _) => totals.add_all(self.samples(chunk, span)?),
            (Detail::Only(admits), _) => self
                .samples(chunk, span)?
                .iter()
                .filter(|sample| admits(sample))
                .for_each(|sample| totals.add(*sample)),
        }
        Ok(span.after(chunk.head().last.time))
    }
}

/// What an aggregation needs of a chunk.
#[derive(Clone, Copy)]
pub(crate) enum Detail<'a> {
    Summaries,
    Samples,
    Only(&'a dyn Fn(&Sample) -> bool),
}
