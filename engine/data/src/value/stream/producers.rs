//! The ids that producers have given their recent messages, by which XADD recognizes a repetition. They are called tokens here,
//! to tell them from the ids of entries.
//!
//! Invariants:
//! - A producer has at least one record. Its queue and its index hold the same records.
//! - `oldest` has the first record of each producer.
//! - A record expires by the time in its entry's id. It is hidden from then on, and later additions remove it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::Stream;
use super::id::StreamId;
use crate::table::size_class::tree_bytes;
use crate::time::UnixMillis;

/// Maximum number of expired records that one addition removes.
const SWEPT: usize = 16;

/// Memory of a producer without its records: the first node of its index, and its shortest queue, which has room for 4.
const PRODUCER_BYTES: usize = tree_bytes::<Record>(1) + 4 * size_of::<Record>();

type Name = Arc<[u8]>;
/// A token, and the entry that was added for it.
type Record = (Name, StreamId);

/// Limits of the tokens that a stream keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// Lifetime of a token.
    pub seconds: u32,
    /// Maximum number of tokens of each producer.
    pub ids: u32,
}

impl Retention {
    /// The greatest values. The least are 1.
    pub const MAX: Retention = Retention {
        seconds: 86_400,
        ids: 10_000,
    };

    fn covers(self, id: StreamId, now: UnixMillis) -> bool {
        id.ms.saturating_add(u64::from(self.seconds) * 1000) > now.0.max(0) as u64
    }
}

impl Default for Retention {
    fn default() -> Self {
        Retention {
            seconds: 100,
            ids: 100,
        }
    }
}

/// Totals over the life of a stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Tokens that were recorded.
    pub added: u64,
    /// Repetitions that were recognized.
    pub duplicates: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Producer {
    /// In the order of arrival.
    queue: VecDeque<Record>,
    index: BTreeMap<Name, StreamId>,
}

/// The producers of a stream, with their tokens.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Producers {
    /// Limits of the tokens.
    pub retention: Retention,
    /// Counters for XINFO.
    pub totals: Totals,
    by_name: BTreeMap<Name, Producer>,
    oldest: BTreeSet<(StreamId, Name)>,
    /// Estimate of the records' memory.
    bytes: usize,
}

/// A change of a stream's producers, with all that [`Stream::revert`] needs.
#[derive(Debug)]
pub enum Change {
    /// These producers were replaced.
    Replaced(Option<Arc<Producers>>),
    /// These totals were raised.
    Counted(Totals),
    /// A producer got a record at this position.
    Inserted(Name, usize),
    /// A producer lost the record at this position.
    Removed(Name, usize, Record),
}

impl Producers {
    /// Creates the state of a stream without tokens.
    pub fn new(retention: Retention, totals: Totals) -> Producers {
        Producers {
            retention,
            totals,
            ..Producers::default()
        }
    }

    /// Returns the entry that was added for a token, unless the token has expired.
    pub fn find(&self, producer: &[u8], token: &[u8], now: UnixMillis) -> Option<StreamId> {
        let id = *self.by_name.get(producer)?.index.get(token)?;
        self.retention.covers(id, now).then_some(id)
    }

    /// Iterates over the producers by name, each with its records from the oldest on, expired ones included.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&[u8], &VecDeque<Record>)> {
        self.by_name
            .iter()
            .map(|(name, producer)| (&**name, &producer.queue))
    }

    /// Numbers of producers and of tokens, without expired ones.
    pub fn tracked(&self, now: UnixMillis) -> (usize, usize) {
        self.iter().fold((0, 0), |(producers, tokens), (_, queue)| {
            match queue
                .iter()
                .position(|(_, id)| self.retention.covers(*id, now))
            {
                Some(expired) => (producers + 1, tokens + queue.len() - expired),
                None => (producers, tokens),
            }
        })
    }

    /// Adds a record. It displaces one with the same token, or else the oldest of a producer that has reached the limit.
    pub fn push(
        &mut self,
        producer: &[u8],
        token: &[u8],
        id: StreamId,
        note: &mut dyn FnMut(Change),
    ) {
        let (name, mut len, displaced) = match self.by_name.get_key_value(producer) {
            None => (producer.into(), 0, None),
            Some((name, Producer { queue, index })) => {
                let displaced = match index.contains_key(token) {
                    true => queue.iter().position(|(other, _)| **other == *token),
                    false => (queue.len() >= self.retention.ids as usize).then_some(0),
                };
                (name.clone(), queue.len(), displaced)
            }
        };
        if let Some(at) = displaced {
            note(self.remove(name.clone(), at));
            len -= 1;
        }
        note(self.insert(name, len, (token.into(), id)));
    }

    fn sweep(&mut self, now: UnixMillis, note: &mut dyn FnMut(Change)) {
        for _ in 0..SWEPT {
            match self.oldest.first() {
                Some((id, name)) if !self.retention.covers(*id, now) => {
                    note(self.remove(name.clone(), 0))
                }
                _ => break,
            }
        }
    }

    fn insert(&mut self, name: Name, at: usize, record: Record) -> Change {
        self.bytes += size(&record);
        self.edit(&name, |producer| {
            producer.index.insert(record.0.clone(), record.1);
            producer.queue.insert(at, record);
        });
        Change::Inserted(name, at)
    }

    fn remove(&mut self, name: Name, at: usize) -> Change {
        let record = self.edit(&name, |producer| {
            let record = producer
                .queue
                .remove(at)
                .expect("the position is in the queue");
            producer.index.remove(&record.0);
            record
        });
        self.bytes -= size(&record);
        Change::Removed(name, at, record)
    }

    /// Changes the records of a producer, which is created or removed as needed.
    fn edit<T>(&mut self, name: &Name, work: impl FnOnce(&mut Producer) -> T) -> T {
        let producer = self.by_name.entry(name.clone()).or_default();
        if let Some((_, id)) = producer.queue.front() {
            self.oldest.remove(&(*id, name.clone()));
        }
        let result = work(producer);
        match producer.queue.front() {
            Some((_, id)) => drop(self.oldest.insert((*id, name.clone()))),
            None => drop(self.by_name.remove(name)),
        }
        result
    }

    /// Estimate of the memory in bytes.
    pub fn allocated(&self) -> usize {
        let len = self.by_name.len();
        let trees = tree_bytes::<(Name, Producer)>(len) + tree_bytes::<(StreamId, Name)>(len);
        size_of::<Self>() + trees + len * PRODUCER_BYTES + self.bytes
    }
}

/// Memory of a record in queue and index, with their spare room.
fn size(record: &Record) -> usize {
    4 * size_of::<Record>() + record.0.len()
}

impl Stream {
    /// Returns the producers; `None` if the stream has never had a token or limits of its own.
    pub fn producers(&self) -> Option<&Producers> {
        self.producers.as_deref()
    }

    /// Replaces all producers and their limits.
    pub fn set_producers(&mut self, producers: Producers) -> Change {
        Change::Replaced(self.producers.replace(Arc::new(producers)))
    }

    /// Records that the entry `id` was added for a producer's token. A stream without limits gets `retention`.
    pub fn record_token(
        &mut self,
        (producer, token): (&[u8], &[u8]),
        id: StreamId,
        retention: Retention,
        now: UnixMillis,
        note: &mut dyn FnMut(Change),
    ) {
        let producers = Arc::make_mut(self.producers.get_or_insert_with(|| {
            note(Change::Replaced(None));
            Arc::new(Producers::new(retention, Totals::default()))
        }));
        note(Change::Counted(producers.totals));
        producers.totals.added = producers.totals.added.saturating_add(1);
        producers.sweep(now, note);
        producers.push(producer, token, id, note);
    }

    /// Counts a repetition that was recognized.
    pub fn count_duplicate(&mut self, note: &mut dyn FnMut(Change)) {
        if let Some(producers) = self.producers.as_mut().map(Arc::make_mut) {
            note(Change::Counted(producers.totals));
            producers.totals.duplicates = producers.totals.duplicates.saturating_add(1);
        }
    }

    /// Reverses a change. Invariant: all later ones have been reversed.
    pub fn revert(&mut self, change: Change) {
        match (change, self.producers.as_mut().map(Arc::make_mut)) {
            (Change::Replaced(former), _) => self.producers = former,
            (Change::Counted(totals), Some(producers)) => producers.totals = totals,
            (Change::Inserted(name, at), Some(producers)) => drop(producers.remove(name, at)),
            (Change::Removed(name, at, record), Some(producers)) => {
                drop(producers.insert(name, at, record))
            }
            (change, None) => unreachable!("{change:?} was made to producers"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_producer_with_one_token_counts_its_spare_room() {
        let mut producers = Producers::default();
        for name in 0..100_u8 {
            producers.push(&[name], b"t", StreamId::new(1, 0), &mut drop);
        }
        assert!(producers.allocated() > 100 * 700);
    }

    #[test]
    fn additions_free_the_expired_tokens_of_other_producers() {
        let mut stream = Stream::default();
        let mut add = |producer: u8, ms: u64| {
            let (id, now) = (StreamId::new(ms, 0), UnixMillis(ms as i64));
            stream.record_token(
                (&[producer], b"t"),
                id,
                Retention::default(),
                now,
                &mut drop,
            );
            stream.producers().map(|producers| producers.iter().len())
        };
        for producer in 1..=20 {
            assert_eq!(add(producer, 5), Some(producer.into()));
        }
        assert_eq!(add(0, 100_004), Some(21));
        assert_eq!(add(0, 100_005), Some(21 - SWEPT));
        assert_eq!(add(0, 100_006), Some(1));
    }
}
