//! A map in sorted chunks: a B-tree with two levels.
//!
//! A change moves the entries of one chunk. Only when a chunk is split or emptied does it move the list of chunks, which has less than
//! a megabyte for a million entries.

use std::borrow::Borrow;
use std::fmt;
use std::iter::{Flatten, Map};
use std::ops::{Bound, Index, RangeBounds};

/// Largest number of entries in a chunk.
const CHUNK_ENTRIES: usize = 64;

/// A map in the order of its keys. Its methods do what those of `BTreeMap` do.
#[derive(Clone)]
pub struct OrderedMap<K, V> {
    /// No chunk is empty, and the keys ascend through all chunks.
    chunks: Vec<Vec<(K, V)>>,
    len: usize,
}

// Unlike an `impl Iterator`, these types end their borrow of the map with their last use.
pub(super) type View<'a, K, V, T> = Map<Iter<'a, K, V>, fn((&'a K, &'a V)) -> &'a T>;
type ViewMut<'a, K, V, T> =
    Map<Flatten<std::slice::IterMut<'a, Vec<(K, V)>>>, fn(&'a mut (K, V)) -> T>;

/// The place of an entry. The end of the map is the start of a chunk after the last.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    chunk: usize,
    offset: usize,
}

#[expect(missing_docs, reason = "see the methods of BTreeMap")]
impl<K, V> OrderedMap<K, V> {
    pub const fn new() -> Self {
        OrderedMap {
            chunks: Vec::new(),
            len: 0,
        }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub fn clear(&mut self) {
        *self = Self::new();
    }

    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.search(key).is_ok()
    }

    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let (_, value) = self.at(self.search(key).ok()?);
        Some(value)
    }

    pub fn get_key_value(&self, key: &K) -> Option<(&K, &V)>
    where
        K: Ord,
    {
        Some(self.at(self.search(key).ok()?))
    }

    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        Some(self.value_at(self.search(key).ok()?))
    }

    pub fn insert(&mut self, key: K, value: V) -> Option<V>
    where
        K: Ord,
    {
        match self.search(&key) {
            Ok(place) => return Some(std::mem::replace(self.value_at(place), value)),
            Err(place) => self.insert_at(place, key, value),
        };
        None
    }

    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        Entry { map: self, key }
    }

    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let (_, value) = self.remove_at(self.search(key).ok()?);
        Some(value)
    }

    pub fn first_key_value(&self) -> Option<(&K, &V)> {
        self.iter().next()
    }

    pub fn pop_first(&mut self) -> Option<(K, V)> {
        (self.len > 0).then(|| self.remove_at(Place::default()))
    }

    pub fn retain(&mut self, mut keeps: impl FnMut(&K, &mut V) -> bool) {
        let mut place = Place::default();
        while self.remove_next(&mut place, &mut keeps).is_some() {}
    }

    /// As `BTreeMap::extract_if` for the whole map.
    pub fn extract_if(
        &mut self,
        mut leaves: impl FnMut(&K, &mut V) -> bool,
    ) -> impl Iterator<Item = (K, V)> {
        let mut place = Place::default();
        std::iter::from_fn(move || {
            self.remove_next(&mut place, &mut |key, value| !leaves(key, value))
        })
    }

    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter {
            map: self,
            front: Place::default(),
            back: Place::start_of(self.chunks.len()),
        }
    }

    pub fn range<Q: Ord + ?Sized>(&self, range: impl RangeBounds<Q>) -> Iter<'_, K, V>
    where
        K: Borrow<Q>,
    {
        let before = |key| self.search(key).unwrap_or_else(|next| next);
        let behind = |key| {
            self.search(key)
                .map_or_else(|next| next, |found| self.after(found))
        };
        let mut entries = self.iter();
        match range.start_bound() {
            Bound::Included(key) => entries.front = before(key),
            Bound::Excluded(key) => entries.front = behind(key),
            Bound::Unbounded => {}
        }
        match range.end_bound() {
            Bound::Included(key) => entries.back = behind(key),
            Bound::Excluded(key) => entries.back = before(key),
            Bound::Unbounded => {}
        }
        entries
    }

    pub fn keys(&self) -> View<'_, K, V, K> {
        self.iter().map(|(key, _)| key)
    }

    pub fn values(&self) -> View<'_, K, V, V> {
        self.iter().map(|(_, value)| value)
    }

    pub fn iter_mut(&mut self) -> ViewMut<'_, K, V, (&K, &mut V)> {
        self.chunks
            .iter_mut()
            .flatten()
            .map(|(key, value)| (&*key, value))
    }

    pub fn values_mut(&mut self) -> ViewMut<'_, K, V, &mut V> {
        self.chunks.iter_mut().flatten().map(|(_, value)| value)
    }

    pub fn into_values(self) -> impl Iterator<Item = V> {
        self.into_iter().map(|(_, value)| value)
    }

    /// The place of `key`, or as an error the place of the next greater key.
    #[inline(never)]
    fn search<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Place, Place>
    where
        K: Borrow<Q>,
    {
        let compare = |(present, _): &(K, V)| present.borrow().cmp(key);
        let chunk = self
            .chunks
            .partition_point(|entries| compare(&entries[entries.len() - 1]).is_lt());
        let entries = self.chunks.get(chunk).ok_or(Place::start_of(chunk))?;
        match entries.binary_search_by(compare) {
            Ok(offset) => Ok(Place { chunk, offset }),
            Err(offset) => Err(Place { chunk, offset }),
        }
    }

    fn at(&self, place: Place) -> (&K, &V) {
        let (key, value) = &self.chunks[place.chunk][place.offset];
        (key, value)
    }

    fn value_at(&mut self, place: Place) -> &mut V {
        let (_, value) = &mut self.chunks[place.chunk][place.offset];
        value
    }

    fn after(&self, place: Place) -> Place {
        let offset = place.offset + 1;
        match offset < self.chunks[place.chunk].len() {
            true => Place { offset, ..place },
            false => Place::start_of(place.chunk + 1),
        }
    }

    #[inline(never)]
    fn insert_at(&mut self, mut place: Place, key: K, value: V) -> &mut V {
        if self.chunks.is_empty() {
            self.chunks.push(Vec::new());
        } else if place.chunk == self.chunks.len() {
            place.chunk -= 1;
            place.offset = self.chunks[place.chunk].len();
        }
        if self.chunks[place.chunk].len() == CHUNK_ENTRIES {
            let half = CHUNK_ENTRIES / 2;
            let upper = self.chunks[place.chunk].split_off(half);
            self.chunks.insert(place.chunk + 1, upper);
            if place.offset > half {
                place.chunk += 1;
                place.offset -= half;
            }
        }
        self.chunks[place.chunk].insert(place.offset, (key, value));
        self.len += 1;
        self.value_at(place)
    }

    /// Advances `place` to the next entry that is not kept, and removes that entry.
    fn remove_next(
        &mut self,
        place: &mut Place,
        keeps: &mut dyn FnMut(&K, &mut V) -> bool,
    ) -> Option<(K, V)> {
        loop {
            let Some((key, value)) = self.chunks.get_mut(place.chunk)?.get_mut(place.offset) else {
                *place = Place::start_of(place.chunk + 1);
                continue;
            };
            if !keeps(key, value) {
                return Some(self.remove_at(*place));
            }
            place.offset += 1;
        }
    }

    #[inline(never)]
    fn remove_at(&mut self, place: Place) -> (K, V) {
        let entries = &mut self.chunks[place.chunk];
        let entry = entries.remove(place.offset);
        if entries.is_empty() {
            self.chunks.remove(place.chunk);
        } else if entries.len() < entries.capacity() / 4 {
            // Chunks are never merged, so a few survivors would keep the memory of full chunks.
            entries.shrink_to(entries.len() * 2);
        }
        self.len -= 1;
        entry
    }
}

impl Place {
    fn start_of(chunk: usize) -> Place {
        Place { chunk, offset: 0 }
    }
}

/// A key that may have to be added to a map.
pub struct Entry<'a, K, V> {
    map: &'a mut OrderedMap<K, V>,
    key: K,
}

impl<'a, K: Ord, V> Entry<'a, K, V> {
    /// Changes the key's value, if it has one.
    pub fn and_modify(self, change: impl FnOnce(&mut V)) -> Self {
        if let Some(value) = self.map.get_mut(&self.key) {
            change(value);
        }
        self
    }

    /// The key's value, which `create` gives it if it has none.
    pub fn or_insert_with(self, create: impl FnOnce() -> V) -> &'a mut V {
        match self.map.search(&self.key) {
            Ok(place) => self.map.value_at(place),
            Err(place) => self.map.insert_at(place, self.key, create()),
        }
    }

    /// The key's value, which becomes `value` if it has none.
    pub fn or_insert(self, value: V) -> &'a mut V {
        self.or_insert_with(|| value)
    }

    /// The key's value, which becomes the default if it has none.
    pub fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }
}

/// Entries of a map in the order of their keys.
pub struct Iter<'a, K, V> {
    map: &'a OrderedMap<K, V>,
    front: Place,
    /// The place after the last entry that is left.
    back: Place,
}

impl<K, V> Clone for Iter<'_, K, V> {
    fn clone(&self) -> Self {
        Iter { ..*self }
    }
}

impl<'a, K, V> Iterator for Iter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        if self.front >= self.back {
            return None;
        }
        let entry = self.map.at(self.front);
        self.front = self.map.after(self.front);
        Some(entry)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let back = self.back.max(self.front);
        let mut left = back.offset;
        for entries in &self.map.chunks[self.front.chunk..back.chunk] {
            left += entries.len();
        }
        left -= self.front.offset;
        (left, Some(left))
    }
}

impl<K, V> ExactSizeIterator for Iter<'_, K, V> {}

impl<K, V> DoubleEndedIterator for Iter<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        if self.front >= self.back {
            return None;
        }
        if self.back.offset == 0 {
            self.back.chunk -= 1;
            self.back.offset = self.map.chunks[self.back.chunk].len();
        }
        self.back.offset -= 1;
        Some(self.map.at(self.back))
    }
}

impl<'a, K, V> IntoIterator for &'a OrderedMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<'a, K, V> IntoIterator for &'a mut OrderedMap<K, V> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = ViewMut<'a, K, V, Self::Item>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter_mut()
    }
}

impl<K, V> IntoIterator for OrderedMap<K, V> {
    type Item = (K, V);
    type IntoIter = std::vec::IntoIter<(K, V)>;

    fn into_iter(mut self) -> Self::IntoIter {
        let mut entries = Vec::with_capacity(self.len);
        for chunk in &mut self.chunks {
            entries.append(chunk);
        }
        entries.into_iter()
    }
}

impl<K: Ord, V> Extend<(K, V)> for OrderedMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for OrderedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::new();
        map.extend(entries);
        map
    }
}

impl<K: Ord, V, const N: usize> From<[(K, V); N]> for OrderedMap<K, V> {
    fn from(entries: [(K, V); N]) -> Self {
        Self::from_iter(entries)
    }
}

impl<K: Borrow<Q>, Q: Ord + ?Sized, V> Index<&Q> for OrderedMap<K, V> {
    type Output = V;

    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("the key is in the map")
    }
}

impl<K, V> Default for OrderedMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

/// Equal maps may be cut into different chunks.
impl<K: PartialEq, V: PartialEq> PartialEq for OrderedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.iter().eq(other)
    }
}

impl<K: Eq, V: Eq> Eq for OrderedMap<K, V> {}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for OrderedMap<K, V> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_map().entries(self).finish()
    }
}
