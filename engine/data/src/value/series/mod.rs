//! Time series: an ordered map of full chunks, and the open chunk that takes new samples.
//!
//! Invariants:
//! - No chunk is empty. The open one is the newest, and is missing only if there are no samples.
//! - There is a place for an open bucket for each rule.
//! - A method that returns an error has changed nothing.

mod closed;
mod edit;

use std::io;
use std::sync::Arc;

use series::chunk::Chunk;
use series::cursor::{Chunks, Cursor, StoredChunk};
use series::rule::{OpenBucket, Rule};
use series::settings::{Labels, Settings, Tuning};
use series::{Done, Sample, Span};

use super::paged::PagedType;
use crate::defrag::Mover;
use crate::shared_map::SharedMap;
use crate::table::size_class::size_class;
use closed::Closed;
pub use closed::ColdChunk;
pub use edit::Compacted;

/// Bytes of the counters in an `Arc`.
const ARC_BYTES: usize = 2 * size_of::<usize>();

/// The value of a key of the type `TSDB-TYPE`.
#[derive(Clone, Debug, Default)]
pub struct Series {
    settings: Arc<Settings>,
    /// By the times of their first samples.
    closed: SharedMap<Arc<Closed>>,
    open: Option<Arc<Chunk>>,
    buckets: Box<[Option<OpenBucket>]>,
    closed_samples: u64,
    closed_bytes: usize,
    may_have_pieces: bool,
}

impl Series {
    /// A series without samples and rules.
    pub fn new(key: &[u8], tuning: Tuning, labels: Labels) -> Series {
        let mut series = Series::default();
        series.set_key(key);
        series.alter(tuning, Some(labels));
        series
    }

    /// Its properties. A change replaces the `Arc` if anybody else holds it.
    #[inline]
    pub fn settings(&self) -> &Arc<Settings> {
        &self.settings
    }

    /// The open bucket of each rule.
    #[inline]
    pub fn buckets(&self) -> &[Option<OpenBucket>] {
        &self.buckets
    }

    /// The newest sample.
    #[inline]
    pub fn newest(&self) -> Option<Sample> {
        Some(self.open.as_ref()?.head.last)
    }

    /// The oldest time that the retention allows.
    #[inline]
    pub fn retention_start(&self) -> u64 {
        match (self.settings.tuning.retention, self.newest()) {
            (retention @ 1.., Some(newest)) => newest.time.saturating_sub(retention),
            _ => 0,
        }
    }

    /// The chunks that overlap a span.
    pub fn chunks(&self, span: Span) -> impl Iterator<Item = &dyn StoredChunk> {
        let all = std::iter::successors(self.chunk_from(span.from), |chunk| {
            self.chunk_from(chunk.head().last.time + 1)
        });
        all.take_while(move |chunk| !chunk.head().span().within(span).is_empty())
    }

    /// Number of samples, with those that have left the retention but not their chunk.
    pub fn stored_samples(&self) -> u64 {
        self.closed_samples + self.open.as_ref().map_or(0, |open| open.head.count.into())
    }

    /// Number of samples within the retention.
    pub fn retained_samples(&self) -> Done<u64> {
        let outdated = Span::ALL.before(self.retention_start());
        let mut count = self.stored_samples();
        for chunk in self.chunks(outdated) {
            count -= match outdated.covers(chunk.head().span()) {
                true => chunk.head().count.into(),
                false => Cursor::default().samples(chunk, outdated)?.len() as u64,
            };
        }
        Ok(count)
    }

    /// Changes its properties. Invariant: the form stays if there are samples.
    pub fn alter(&mut self, tuning: Tuning, labels: Option<Labels>) {
        let settings = Arc::make_mut(&mut self.settings);
        settings.tuning = tuning;
        if let Some(labels) = labels {
            settings.labels = labels;
        }
    }

    /// Tells the series its key. A rule for that key ends.
    pub fn set_key(&mut self, key: &[u8]) {
        if *self.settings.key != *key {
            self.forget(key);
            Arc::make_mut(&mut self.settings).key = key.into();
        }
    }

    /// Makes it the target of a rule.
    pub fn set_source(&mut self, source: &[u8]) {
        Arc::make_mut(&mut self.settings)
            .relations
            .get_or_insert_default()
            .source = Some(source.into());
    }

    /// Adds a rule. Invariant: no other rule has its target.
    pub fn add_rule(&mut self, rule: Rule, bucket: Option<OpenBucket>) {
        let relations = &mut Arc::make_mut(&mut self.settings).relations;
        let rules = &mut relations.get_or_insert_default().rules;
        // Spare room would not count for the size of the series.
        rules.reserve_exact(1);
        rules.push(rule);
        self.buckets = [&self.buckets[..], &[bucket]].concat().into();
    }

    /// Removes a key as its source and as the target of a rule.
    pub fn forget(&mut self, key: &[u8]) {
        let rule = self.settings.rule_for(key);
        if let Some(relations) = &mut Arc::make_mut(&mut self.settings).relations {
            relations.source.take_if(|source| **source == *key);
            if let Some(at) = rule {
                relations.rules.remove(at);
                relations.rules.shrink_to_fit();
                self.buckets = [&self.buckets[..at], &self.buckets[at + 1..]]
                    .concat()
                    .into();
            }
        }
    }

    /// Removes its source and all rules.
    pub fn forget_all(&mut self) {
        if self.settings.relations.is_some() {
            Arc::make_mut(&mut self.settings).relations = None;
            self.buckets = Box::default();
        }
    }

    /// Follows the RENAME of its source or of a target.
    pub fn follow_rename(&mut self, old: &[u8], new: &[u8]) {
        self.forget(new);
        if let Some(relations) = &mut Arc::make_mut(&mut self.settings).relations {
            let keys = relations
                .rules
                .iter_mut()
                .map(|rule| &mut rule.target)
                .chain(&mut relations.source);
            keys.filter(|key| ***key == *old)
                .for_each(|key| *key = new.into());
        }
    }

    /// The sample that the open bucket would give a target.
    pub fn latest_for(&self, target: &[u8]) -> Option<Sample> {
        let at = self.settings.rule_for(target)?;
        self.settings.rules()[at].result(self.buckets[at].as_ref()?)
    }
}

impl Chunks for Series {
    fn chunk_from(&self, time: u64) -> Option<&dyn StoredChunk> {
        let open = self
            .open
            .as_deref()
            .filter(|open| open.head.last.time >= time)?;
        let around = self
            .closed
            .floor(time)
            .filter(|slot| slot.value.head().last.time >= time);
        Some(match around.or_else(|| self.closed.ceiling(time)) {
            Some(slot) => &*slot.value,
            None => open,
        })
    }

    fn chunk_until(&self, time: u64) -> Option<&dyn StoredChunk> {
        match self.open.as_deref()? {
            open if open.head.first.time <= time => Some(open),
            _ => Some(&*self.closed.floor(time)?.value),
        }
    }

    fn retained(&self) -> Span {
        match self.chunk_from(0).zip(self.newest()) {
            Some((oldest, newest)) => Span {
                from: oldest.head().first.time.max(self.retention_start()),
                to: newest.time,
            },
            None => Span::EMPTY,
        }
    }
}

impl PagedType for Series {
    fn parts(&self) -> usize {
        self.closed.len() + 1
    }

    fn heap_bytes(&self) -> usize {
        let open = self.open.as_ref().map_or(0, |open| {
            size_class(size_of::<Chunk>() + ARC_BYTES) + open.data.len()
        });
        self.settings.bytes()
            + self.closed.node_bytes()
            + self.closed_bytes
            + open
            + size_of_val(&*self.buckets)
    }

    fn release_parts(&mut self, count: usize) -> bool {
        self.closed.release_some(count)
    }

    fn move_parts(&mut self, cursor: u64, mover: &mut Mover<'_>) -> u64 {
        if let Some(key) = self.closed.ceiling(cursor).map(|slot| slot.key)
            && let Some(slot) = self.closed.floor_mut(key)
        {
            Closed::defrag(slot.value, mover);
            return key + 1;
        }
        if let Some(open) = &mut self.open {
            let empty = Chunk {
                head: open.head,
                data: Box::default(),
            };
            mover.counted(open, empty, |open, mover| mover.slice(&mut open.data));
        }
        0
    }

    /// Leaves out the open buckets, which an import can't read, and the borders of chunks.
    fn describe(&self, show: &mut dyn FnMut(&[u8])) -> io::Result<()> {
        const BATCH_BYTES: usize = 4096;
        let settings = &self.settings;
        show(
            format!(
                "{:?} {:?} {:?}",
                settings.tuning,
                settings.source(),
                settings.rules()
            )
            .as_bytes(),
        );
        show(&settings.labels.packed);
        let mut batch = Vec::new();
        self.inspect(&mut |sample| {
            batch.extend([sample.time.to_le_bytes(), sample.value.to_le_bytes()].as_flattened());
            if batch.len() == BATCH_BYTES {
                show(&std::mem::take(&mut batch));
            }
        })?;
        show(&batch);
        Ok(())
    }
}
