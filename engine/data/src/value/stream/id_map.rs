//! Map in the order of stream ids, optimized for appending at the end and removing at the front. Other changes are
//! possible, too.
//!
//! ```text
//! chunks   [ floor | (id, value) (id, value) .. ] [ floor | .. ] ..     up to 64 pairs each, one allocation a chunk
//! ```
//!
//! Appending fills each chunk completely, so a pair takes little more than its own size. A lookup is a binary search
//! over the floors and another one within a chunk.
//!
//! Invariants:
//! - No chunk is empty. Ids increase within and across chunks.
//! - A chunk's floor is at most its first id and greater than every id in the chunks before it.

use crate::defrag::Mover;
use crate::memory::{Allocated, Changing};
use std::collections::VecDeque;
use std::fmt;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use super::id::StreamId;

/// Number of pairs in a full chunk.
const FULL: usize = 64;

#[derive(Clone, Debug)]
struct Chunk<V> {
    floor: StreamId,
    pairs: Pairs<V>,
}

/// The pairs of a chunk. Shared ones are copied at their first change.
#[derive(Clone)]
enum Pairs<V> {
    Own(Vec<(StreamId, V)>),
    Shared(Arc<Vec<(StreamId, V)>>),
}

impl<V: Clone> Pairs<V> {
    /// Keeps the capacity, which is part of the map's size.
    #[cold]
    fn unshare(&mut self) {
        let mut own = Vec::with_capacity(self.capacity());
        own.extend_from_slice(self.as_slice());
        *self = Pairs::Own(own);
    }
}

impl<V: fmt::Debug> fmt::Debug for Pairs<V> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_list().entries(self.iter()).finish()
    }
}

impl<V> Deref for Pairs<V> {
    type Target = Vec<(StreamId, V)>;

    #[inline]
    fn deref(&self) -> &Self::Target {
        match self {
            Pairs::Own(pairs) => pairs,
            Pairs::Shared(pairs) => pairs,
        }
    }
}

impl<V: Clone> DerefMut for Pairs<V> {
    #[inline]
    fn deref_mut(&mut self) -> &mut Self::Target {
        if matches!(self, Pairs::Shared(_)) {
            self.unshare();
        }
        match self {
            Pairs::Own(pairs) => pairs,
            Pairs::Shared(_) => unreachable!("they were just copied"),
        }
    }
}

/// Map in the order of stream ids.
#[derive(Debug)]
pub struct IdMap<V> {
    chunks: VecDeque<Chunk<V>>,
    len: usize,
    /// Memory that the values own, in bytes.
    value_bytes: usize,
}

/// Position of a pair. It is valid until the map changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PairIndex {
    chunk: usize,
    index: usize,
}

impl<V> Default for IdMap<V> {
    fn default() -> Self {
        IdMap {
            chunks: VecDeque::new(),
            len: 0,
            value_bytes: 0,
        }
    }
}

/// A copy of a value may have less spare capacity, so the sizes are added again.
impl<V: Allocated + Clone> Clone for IdMap<V> {
    fn clone(&self) -> Self {
        let chunks = self.chunks.clone();
        let pairs = chunks.iter().flat_map(|chunk| chunk.pairs.iter());
        IdMap {
            value_bytes: pairs.map(|(_, value)| value.allocated()).sum(),
            chunks,
            len: self.len,
        }
    }
}

impl<V: Allocated + Clone> IdMap<V> {
    /// Lets clones share the present chunks instead of copying them.
    pub(super) fn share(&mut self)
    where
        V: Copy,
    {
        for chunk in &mut self.chunks {
            if let Pairs::Own(pairs) = &mut chunk.pairs {
                chunk.pairs = Pairs::Shared(Arc::new(std::mem::take(pairs)));
            }
        }
    }

    /// Number of pairs.
    #[inline]
    pub fn len(&self) -> usize {
        self.len
    }

    /// True if the map is empty.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the only chunk that can contain `id`.
    #[inline]
    fn chunk_of(&self, id: StreamId) -> Option<usize> {
        let last = self.chunks.len().checked_sub(1)?;
        if self.chunks[last].floor <= id {
            return Some(last);
        }
        self.chunks
            .partition_point(|chunk| chunk.floor <= id)
            .checked_sub(1)
    }

    #[inline]
    fn find(&self, id: StreamId) -> Option<PairIndex> {
        let chunk = self.chunk_of(id)?;
        let index = search(&self.chunks[chunk].pairs, id).ok()?;
        Some(PairIndex { chunk, index })
    }

    /// Returns the pair at `place`.
    #[inline]
    pub fn at(&self, place: PairIndex) -> (StreamId, &V) {
        let (id, value) = &self.chunks[place.chunk].pairs[place.index];
        (*id, value)
    }

    /// Returns the value at `place` for changes.
    #[inline]
    pub fn at_mut(&mut self, place: PairIndex) -> Changing<'_, V> {
        let (_, value) = &mut self.chunks[place.chunk].pairs[place.index];
        Changing::new(value, &mut self.value_bytes)
    }

    /// Returns the value of `id`.
    #[inline]
    pub fn get(&self, id: StreamId) -> Option<&V> {
        self.find(id).map(|place| self.at(place).1)
    }

    /// Returns the value of `id` for changes, if values own no memory.
    #[inline]
    pub fn get_mut(&mut self, id: StreamId) -> Option<&mut V>
    where
        V: Copy,
    {
        let place = self.find(id)?;
        Some(&mut self.chunks[place.chunk].pairs[place.index].1)
    }

    /// Position of the first pair.
    pub fn first(&self) -> Option<PairIndex> {
        (self.len > 0).then_some(PairIndex { chunk: 0, index: 0 })
    }

    /// Position of the last pair.
    #[inline]
    pub fn last(&self) -> Option<PairIndex> {
        let chunk = self.chunks.len().checked_sub(1)?;
        let index = self.chunks[chunk].pairs.len() - 1;
        Some(PairIndex { chunk, index })
    }

    /// Position of the first pair with an id of at least `id`.
    pub fn at_or_after(&self, id: StreamId) -> Option<PairIndex> {
        let Some(chunk) = self.chunk_of(id) else {
            return self.first();
        };
        let index = search(&self.chunks[chunk].pairs, id).unwrap_or_else(|index| index);
        if index < self.chunks[chunk].pairs.len() {
            return Some(PairIndex { chunk, index });
        }
        (chunk + 1 < self.chunks.len()).then_some(PairIndex {
            chunk: chunk + 1,
            index: 0,
        })
    }

    /// Position of the last pair with an id of at most `id`.
    pub fn at_or_before(&self, id: StreamId) -> Option<PairIndex> {
        let chunk = self.chunk_of(id)?;
        match search(&self.chunks[chunk].pairs, id) {
            Ok(index) => Some(PairIndex { chunk, index }),
            Err(0) => chunk.checked_sub(1).map(|chunk| PairIndex {
                chunk,
                index: self.chunks[chunk].pairs.len() - 1,
            }),
            Err(index) => Some(PairIndex {
                chunk,
                index: index - 1,
            }),
        }
    }

    /// Position after `place`.
    #[inline]
    pub fn next(&self, place: PairIndex) -> Option<PairIndex> {
        if place.index + 1 < self.chunks[place.chunk].pairs.len() {
            return Some(PairIndex {
                index: place.index + 1,
                ..place
            });
        }
        (place.chunk + 1 < self.chunks.len()).then_some(PairIndex {
            chunk: place.chunk + 1,
            index: 0,
        })
    }

    /// Position before `place`.
    #[inline]
    pub fn previous(&self, place: PairIndex) -> Option<PairIndex> {
        if let Some(index) = place.index.checked_sub(1) {
            return Some(PairIndex { index, ..place });
        }
        let chunk = place.chunk.checked_sub(1)?;
        Some(PairIndex {
            chunk,
            index: self.chunks[chunk].pairs.len() - 1,
        })
    }

    /// Iterates over all pairs.
    pub fn iter(&self) -> impl Iterator<Item = (StreamId, &V)> {
        self.iter_at(self.first())
    }

    /// Iterates over the pairs with ids of at least `id`.
    pub fn iter_from(&self, id: StreamId) -> impl Iterator<Item = (StreamId, &V)> {
        self.iter_at(self.at_or_after(id))
    }

    /// Iterates over the pairs from `place` on, for changes of their values. The caller updates the total
    /// of their memory, which is returned, too.
    pub(super) fn iter_mut_at(
        &mut self,
        place: PairIndex,
    ) -> (impl Iterator<Item = (StreamId, &mut V)>, &mut usize) {
        let pairs = self
            .chunks
            .range_mut(place.chunk..)
            .flat_map(|chunk| chunk.pairs.iter_mut());
        let pairs = pairs.skip(place.index).map(|(id, value)| (*id, value));
        (pairs, &mut self.value_bytes)
    }

    fn iter_at(&self, first: Option<PairIndex>) -> impl Iterator<Item = (StreamId, &V)> {
        std::iter::successors(first, |place| self.next(*place)).map(|place| self.at(place))
    }

    /// Inserts a pair. Returns the previous value of `id`.
    #[inline]
    pub fn insert(&mut self, id: StreamId, value: V) -> Option<V> {
        self.value_bytes += value.allocated();
        let Some(last) = self.chunks.back_mut() else {
            self.push_chunk(id, value);
            return None;
        };
        let is_behind_all = last.pairs.last().is_none_or(|(other, _)| *other < id);
        if !is_behind_all {
            let replaced = self.insert_within(id, value);
            return replaced.inspect(|replaced| self.value_bytes -= replaced.allocated());
        }
        if last.pairs.len() < FULL {
            last.pairs.push((id, value));
            self.len += 1;
        } else {
            self.push_chunk(id, value);
        }
        None
    }

    fn push_chunk(&mut self, id: StreamId, value: V) {
        // Most maps have one chunk, and the deque would begin with room for four.
        self.chunks
            .reserve_exact(usize::from(self.chunks.is_empty()));
        self.chunks.push_back(Chunk {
            floor: id,
            pairs: Pairs::Own(vec![(id, value)]),
        });
        self.len += 1;
    }

    fn insert_within(&mut self, id: StreamId, value: V) -> Option<V> {
        let mut chunk = self.chunk_of(id).unwrap_or(0);
        if self.chunks[chunk].pairs.len() == FULL {
            self.split(chunk);
            chunk = self.chunk_of(id).unwrap_or(0);
        }
        let Chunk { floor, pairs } = &mut self.chunks[chunk];
        match search(pairs, id) {
            Ok(index) => Some(std::mem::replace(&mut pairs[index].1, value)),
            Err(index) => {
                *floor = id.min(*floor);
                pairs.insert(index, (id, value));
                self.len += 1;
                None
            }
        }
    }

    fn split(&mut self, chunk: usize) {
        let pairs = Pairs::Own(self.chunks[chunk].pairs.split_off(FULL / 2));
        let floor = pairs[0].0;
        self.chunks.insert(chunk + 1, Chunk { floor, pairs });
    }

    /// Removes the pair of `id` and returns its value.
    #[inline]
    pub fn remove(&mut self, id: StreamId) -> Option<V> {
        self.find(id).map(|place| self.remove_at(place).1)
    }

    /// Removes the pair at `place` and returns it.
    pub fn remove_at(&mut self, place: PairIndex) -> (StreamId, V) {
        let pairs = &mut self.chunks[place.chunk].pairs;
        let pair = pairs.remove(place.index);
        let left = pairs.len();
        self.len -= 1;
        self.value_bytes -= pair.1.allocated();
        if left == 0 {
            self.chunks.remove(place.chunk);
        } else if left < FULL / 4 {
            self.merge(place.chunk);
        }
        pair
    }

    /// Merges a chunk that has become small with the next or the previous one, if the result fills at most half a
    /// chunk.
    fn merge(&mut self, chunk: usize) {
        let fits = |other: usize| {
            other < self.chunks.len()
                && self.chunks[chunk].pairs.len() + self.chunks[other].pairs.len() <= FULL / 2
        };
        let first = if fits(chunk + 1) {
            chunk
        } else if chunk > 0 && fits(chunk - 1) {
            chunk - 1
        } else {
            return;
        };
        if let Some(mut second) = self.chunks.remove(first + 1) {
            self.chunks[first].pairs.append(&mut second.pairs);
        }
    }

    /// Removes about `count` pairs from the end. Returns true when the map is empty.
    pub fn release_some(&mut self, count: usize) -> bool {
        for _ in 0..count.div_ceil(FULL).max(1) {
            match self.chunks.pop_back() {
                Some(chunk) => {
                    self.len -= chunk.pairs.len();
                    self.value_bytes -= chunk
                        .pairs
                        .iter()
                        .map(|(_, value)| value.allocated())
                        .sum::<usize>();
                }
                None => break,
            }
        }
        self.chunks.is_empty()
    }

    /// Heap memory in bytes of the map and its values. Chunks before the last count with the capacity of a full one.
    #[inline]
    pub fn allocated(&self) -> usize {
        let pairs = self.chunks.back().map_or(0, |last| {
            (self.chunks.len() - 1) * FULL + last.pairs.capacity()
        });
        self.chunks.capacity() * size_of::<Chunk<V>>()
            + pairs * size_of::<(StreamId, V)>()
            + self.value_bytes
    }

    /// Bytes of the place for a chunk. A map keeps at least one when it becomes empty.
    pub(super) const CHUNK_BYTES: usize = size_of::<Chunk<V>>();

    /// Takes a step of defragmentation; see [`crate::defrag`].
    /// The cursor is the index of a chunk, for whose values `each` is called.
    pub(super) fn defrag(
        &mut self,
        cursor: u64,
        mover: &mut Mover<'_>,
        each: impl Fn(&mut V, &mut Mover<'_>),
    ) -> u64 {
        if cursor == 0 {
            mover.ring(&mut self.chunks);
        }
        let Some(chunk) = self.chunks.get_mut(cursor as usize) else {
            return 0;
        };
        mover.vec(&mut chunk.pairs);
        chunk
            .pairs
            .iter_mut()
            .for_each(|(_, value)| each(value, mover));
        cursor + 1
    }
}

#[inline]
fn search<V>(pairs: &[(StreamId, V)], id: StreamId) -> Result<usize, usize> {
    match pairs.last() {
        Some((last, _)) if *last < id => Err(pairs.len()),
        _ => pairs.binary_search_by(|(other, _)| other.cmp(&id)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    impl Allocated for u16 {
        fn allocated(&self) -> usize {
            usize::from(*self)
        }
    }

    impl<V> IdMap<V> {
        fn check(&self) {
            let mut above = None;
            for chunk in &self.chunks {
                assert!(!chunk.pairs.is_empty() && chunk.pairs.len() <= FULL);
                assert!(above.is_none_or(|above| above < chunk.floor));
                assert!(chunk.floor <= chunk.pairs[0].0);
                assert!(chunk.pairs.windows(2).all(|pair| pair[0].0 < pair[1].0));
                above = chunk.pairs.last().map(|pair| pair.0);
            }
            let pairs: usize = self.chunks.iter().map(|chunk| chunk.pairs.len()).sum();
            assert_eq!(pairs, self.len);
        }
    }

    fn id(number: u16) -> StreamId {
        StreamId::new(u64::from(number / 7), u64::from(number % 7))
    }

    #[test]
    fn appending_fills_chunks() {
        let mut map = IdMap::default();
        for number in 0..1000 {
            assert_eq!(map.insert(id(number), ()), None);
        }
        map.check();
        assert_eq!(map.chunks.len(), 1000_usize.div_ceil(FULL));
        assert!(map.allocated() <= 1024 * 16 + 32 * size_of::<Chunk<()>>());
        while !map.release_some(100) {
            map.check();
        }
        assert!(map.is_empty());
    }

    #[test]
    fn a_change_copies_only_its_chunk_of_a_shared_map() {
        let mut map = IdMap::default();
        for number in 0..1000 {
            map.insert(id(number), number);
        }
        map.share();
        let copy = map.clone();
        assert_eq!(map.remove(id(500)), Some(500));
        assert!(copy.iter().map(|(_, number)| *number).eq(0..1000));
        let chunks = map.chunks.iter().zip(&copy.chunks);
        let copied = chunks.filter(|(one, other)| one.pairs.as_ptr() != other.pairs.as_ptr());
        assert_eq!(copied.count(), 1);
    }

    proptest! {
        #[test]
        fn id_map_behaves_like_btreemap(steps in prop::collection::vec((0..5_u8, 0..1500_u16), 1..3000)) {
            let (mut map, mut model, mut top) = (IdMap::default(), BTreeMap::new(), 0);
            for (step, number) in steps {
                match step {
                    0 | 1 => {
                        top += 1;
                        prop_assert_eq!(map.insert(id(top), number), model.insert(id(top), number));
                    }
                    2 => prop_assert_eq!(map.insert(id(number), number), model.insert(id(number), number)),
                    3 => prop_assert_eq!(map.remove(id(number)), model.remove(&id(number))),
                    _ => {
                        let first = map.first().map(|place| map.remove_at(place));
                        prop_assert_eq!(first, model.pop_first());
                    }
                }
                let probe = id(number);
                prop_assert_eq!(map.get(probe), model.get(&probe));
                let pair = |place| map.at(place);
                prop_assert_eq!(map.at_or_after(probe).map(pair), model.range(probe..).next().map(|(k, v)| (*k, v)));
                prop_assert_eq!(map.at_or_before(probe).map(pair), model.range(..=probe).next_back().map(|(k, v)| (*k, v)));
            }
            map.check();
            prop_assert_eq!(map.len(), model.len());
            prop_assert_eq!(map.value_bytes, model.values().map(u16::allocated).sum::<usize>());
            prop_assert!(map.iter().eq(model.iter().map(|(k, v)| (*k, v))));
            let back = std::iter::successors(map.last(), |place| map.previous(*place)).map(|place| map.at(place));
            prop_assert!(back.eq(model.iter().rev().map(|(k, v)| (*k, v))));
        }
    }
}
