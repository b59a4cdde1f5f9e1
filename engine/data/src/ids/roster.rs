//! Values that can be found by a dense id, by their names in order, and at random.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use super::Column;
use crate::table::past::PastReads;
use crate::table::size_class::{size_class, tree_bytes};

#[derive(Clone, Debug)]
struct Entry<T> {
    name: Arc<[u8]>,
    /// The place of its id in [`Roster::ids`].
    place: u32,
    value: T,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Roster<T> {
    entries: Column<Option<Entry<T>>>,
    by_name: BTreeMap<Arc<[u8]>, u32>,
    /// The ids in use, and then the free ones.
    ids: Column<u32>,
    bytes: usize,
    /// Mean memory of an entry in bytes at the start of the point-in-time read.
    mean_bytes: usize,
}

impl<T: Clone> Roster<T> {
    pub(crate) fn len(&self) -> usize {
        self.by_name.len()
    }

    /// Memory in bytes, without what the values own.
    pub(crate) fn allocated(&self) -> usize {
        let by_name = tree_bytes::<(Arc<[u8]>, u32)>(self.len());
        self.bytes + self.entries.bytes() + self.ids.bytes() + by_name
    }

    pub(crate) fn find(&self, name: &[u8]) -> Option<u32> {
        self.by_name.get(name).copied()
    }

    /// The id at a place below the length. The order is arbitrary.
    pub(crate) fn nth(&self, place: usize) -> u32 {
        self.ids[place as u32]
    }

    /// The ids in the order of their names.
    pub(crate) fn from(&self, start: Bound<&[u8]>) -> impl Iterator<Item = u32> + use<'_, T> {
        self.by_name
            .range::<[u8], _>((start, Bound::Unbounded))
            .map(|it| *it.1)
    }

    /// Name and value, if the id is in use.
    #[inline]
    pub(crate) fn get(&self, id: u32) -> Option<(&[u8], &T)> {
        self.entries
            .get(id)?
            .as_ref()
            .map(|it| (&*it.name, &it.value))
    }

    pub(crate) fn get_mut(&mut self, id: u32) -> Option<&mut T> {
        Some(&mut self.entries.at(id).as_mut()?.value)
    }

    /// Adds a name that is not there yet.
    pub(crate) fn add(&mut self, name: &[u8], value: T) -> u32 {
        let (place, name) = (self.len() as u32, Arc::<[u8]>::from(name));
        let id = self.ids.get(place).copied().unwrap_or(place);
        *self.ids.at(place) = id;
        self.bytes += name_bytes(&name);
        assert!(
            self.by_name.insert(name.clone(), id).is_none(),
            "names are unique"
        );
        *self.entries.at(id) = Some(Entry { name, place, value });
        id
    }

    pub(crate) fn remove(&mut self, name: &[u8]) -> Option<(u32, T)> {
        let id = self.by_name.remove(name)?;
        let (entry, last) = (self.entries.take(id)?, self.len() as u32);
        let moved = std::mem::replace(self.ids.at(last), id);
        *self.ids.at(entry.place) = moved;
        if let Some(other) = self.entries.at(moved) {
            other.place = entry.place;
        }
        self.bytes -= name_bytes(name);
        Some((id, entry.value))
    }

    /// Visits some values from the id `cursor` on. Returns the next cursor, or 0 at the end.
    pub(crate) fn change_some(&mut self, cursor: u64, mut change: impl FnMut(&mut T)) -> u64 {
        let end = self.entries.end().min(cursor as u32 + 64);
        (cursor as u32..end).for_each(|id| _ = self.get_mut(id).map(&mut change));
        if end < self.entries.end() {
            end.into()
        } else {
            0
        }
    }

    /// Frees up to `count` entries of a roster that is being dropped. Returns true if none is left.
    pub(crate) fn release_some(&mut self, count: usize) -> bool {
        self.entries.release_some(count) && (0..count).any(|_| self.by_name.pop_last().is_none())
    }

    /// Starts a point-in-time read of entries that take `bytes` together with all that they own.
    pub(crate) fn begin_past_read_of(&mut self, bytes: usize) {
        // The columns also have the places of removed entries.
        let owned = bytes.saturating_sub(self.entries.bytes() + self.ids.bytes());
        self.mean_bytes = size_of::<Entry<T>>() + owned / self.len().max(1);
        self.begin_past_read();
    }

    /// The next entry of the point-in-time read.
    pub(crate) fn read_past(&mut self) -> Option<(u32, Arc<[u8]>, T)> {
        std::iter::from_fn(|| self.entries.read_past())
            .find_map(|(id, entry)| entry.map(|it| (id, it.name, it.value)))
    }
}

fn name_bytes(name: &[u8]) -> usize {
    size_class(2 * size_of::<usize>() + name.len())
}

impl<T: Clone> PastReads for Roster<T> {
    fn begin_past_read(&mut self) {
        self.entries.begin_past_read();
    }

    fn past_read_left(&self) -> Option<usize> {
        self.entries.past_read_left()
    }

    fn past_bytes(&self) -> usize {
        self.entries.saved_len() * self.mean_bytes
    }

    fn end_past_read(&mut self) {
        self.entries.end_past_read();
    }
}
