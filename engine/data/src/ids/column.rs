//! A value for each id. The column grows in pages, so no write has to copy all of it.
//!
//! A page that is mostly vacant keeps only its values and their places. So memory returns as ids are
//! removed, although the other ids keep their numbers.
//!
//! ```text
//!   dense    values  a - - b - - - c
//!   sparse   values  a b c             places  0 3 7
//! ```

use std::collections::BTreeMap;

use crate::defrag::Mover;
use crate::table::size_class::buffer_bytes;

/// Number of ids in a page.
const PAGE: usize = 1024;
/// Number of ids that one step of defragmentation visits.
const DEFRAG_IDS: u32 = 32;

/// A value whose default stands for none.
pub trait Vacancy {
    /// True for the default.
    fn is_vacant(&self) -> bool;
}

impl<T: Default + PartialEq> Vacancy for T {
    fn is_vacant(&self) -> bool {
        *self == T::default()
    }
}

/// Values by id. An id that was never written has no value, or the default one.
#[derive(Debug, Default)]
pub struct Column<T> {
    pages: Vec<Page<T>>,
    /// Sum of the memory of the pages.
    page_bytes: usize,
    past: Option<Box<Past<T>>>,
}

#[derive(Clone, Debug, Default)]
struct Page<T> {
    values: Vec<T>,
    /// The place of each value, in ascending order. Empty in a dense page.
    places: Vec<u16>,
    /// Number of removals since the vacant places were last counted.
    removals: usize,
}

impl<T> Page<T> {
    /// A page becomes sparse when at most one of this many places has a value. Small values gain little
    /// from that, and are read in the tightest loops.
    const SPARSENESS: usize = if size_of::<T>() <= 8 { 4 } else { 2 };

    #[inline(always)]
    fn index_of(&self, place: usize) -> Option<usize> {
        if self.places.is_empty() {
            Some(place)
        } else {
            search(&self.places, place).ok()
        }
    }

    /// A place above all that have values.
    fn end(&self) -> usize {
        let last = self.places.last();
        last.map_or(self.values.len(), |last| usize::from(*last) + 1)
    }

    fn bytes(&self) -> usize {
        buffer_bytes(&self.values) + buffer_bytes(&self.places)
    }
}

#[cold]
fn search(places: &[u16], place: usize) -> Result<usize, usize> {
    places.binary_search(&(place as u16))
}

impl<T: Default> Page<T> {
    /// Gives the default to a place that has no value.
    fn add(&mut self, place: usize) {
        let len = self.values.len();
        let end = self.end().max(place + 1);
        // The margin above the limit for sparse pages keeps a page from changing its form back and forth.
        if (len + 8) * Self::SPARSENESS > end * 3 / 2 {
            self.make_dense();
            let room = end.next_power_of_two();
            self.values.reserve_exact(room - self.values.len());
            return self.values.resize_with(end, T::default);
        }
        if self.places.is_empty() {
            self.places.extend(0..len as u16);
        }
        if len == self.values.capacity() {
            self.values.reserve_exact(len / 4 + 1);
        }
        let index = search(&self.places, place).expect_err("the place has no value");
        self.places.insert(index, place as u16);
        self.values.insert(index, T::default());
    }

    fn make_dense(&mut self) {
        if !self.places.is_empty() {
            let sparse = std::mem::take(self);
            self.values.reserve_exact(sparse.end());
            for (place, value) in sparse.places.into_iter().zip(sparse.values) {
                self.values.resize_with(place.into(), T::default);
                self.values.push(value);
            }
        }
    }

    fn drop_vacant(&mut self)
    where
        T: Vacancy,
    {
        self.removals = 0;
        let len = self
            .values
            .iter()
            .filter(|value| !value.is_vacant())
            .count();
        if self.places.is_empty() && len * Self::SPARSENESS > self.values.len() {
            return;
        }
        let old = std::mem::take(self);
        self.values.reserve_exact(len);
        self.places.reserve_exact(len);
        for (index, value) in old.values.into_iter().enumerate() {
            if !value.is_vacant() {
                let place = old.places.get(index).copied();
                self.places.push(place.unwrap_or(index as u16));
                self.values.push(value);
            }
        }
    }
}

/// A point-in-time read in the order of the ids.
#[derive(Debug)]
struct Past<T> {
    unread: std::ops::Range<u32>,
    /// The former values of unread ids that have changed.
    saved: BTreeMap<u32, T>,
}

impl<T: Clone> Clone for Column<T> {
    fn clone(&self) -> Self {
        let pages = self.pages.clone();
        Column {
            page_bytes: pages.iter().map(Page::bytes).sum(),
            pages,
            past: None,
        }
    }
}

impl<T> Column<T> {
    /// The value of `id`.
    #[inline(always)]
    pub fn get(&self, id: u32) -> Option<&T> {
        let page = self.pages.get(id as usize / PAGE)?;
        page.values.get(page.index_of(id as usize % PAGE)?)
    }

    fn change_page(&mut self, number: usize, change: impl FnOnce(&mut Page<T>)) {
        let page = &mut self.pages[number];
        self.page_bytes -= page.bytes();
        change(page);
        self.page_bytes += page.bytes();
        while let Some(empty) = self.pages.pop_if(|last| last.values.is_empty()) {
            self.page_bytes -= empty.bytes();
        }
        if self.pages.len() * 4 < self.pages.capacity() {
            self.pages.shrink_to_fit();
        }
    }
}

impl<T: Clone + Default> Column<T> {
    /// The value of `id` for a change. It is created if necessary.
    #[inline]
    pub fn at(&mut self, id: u32) -> &mut T {
        if self.get(id).is_none() {
            self.add(id);
        }
        let page = &mut self.pages[id as usize / PAGE];
        let index = page.index_of(id as usize % PAGE).expect("it has a value");
        let value = &mut page.values[index];
        if let Some(past) = self.past.as_mut().filter(|past| past.unread.contains(&id)) {
            past.saved.entry(id).or_insert_with(|| value.clone());
        }
        value
    }

    #[inline(never)]
    fn add(&mut self, id: u32) {
        let number = id as usize / PAGE;
        if number >= self.pages.len() {
            let room = (number + 1).next_power_of_two();
            self.pages.reserve_exact(room - self.pages.len());
            self.pages.resize_with(number + 1, Page::default);
        }
        self.change_page(number, |page| page.add(id as usize % PAGE));
    }

    /// Takes the value of `id`, and leaves the default.
    pub fn take(&mut self, id: u32) -> T {
        match self.get(id) {
            Some(_) => std::mem::take(self.at(id)),
            None => T::default(),
        }
    }

    /// As [`Column::take`], but returns memory. Other ids whose values are vacant may have none afterwards.
    pub fn remove(&mut self, id: u32) -> T
    where
        T: Vacancy,
    {
        let value = self.take(id);
        if !value.is_vacant() {
            let number = id as usize / PAGE;
            let page = &mut self.pages[number];
            page.removals += 1;
            if page.removals * 8 > page.values.len() {
                self.change_page(number, Page::drop_vacant);
            }
        }
        value
    }

    /// Memory in bytes, without what the values own.
    pub fn bytes(&self) -> usize {
        self.page_bytes + buffer_bytes(&self.pages)
    }

    /// An id above all that have values.
    #[inline]
    pub fn end(&self) -> u32 {
        let last = self.pages.last();
        last.map_or(0, |last| (self.pages.len() - 1) * PAGE + last.end()) as u32
    }

    /// The first id from `from` on whose value `is_wanted`. It searches only one page, and then
    /// returns the first id of the next.
    #[inline]
    pub fn skip_unwanted(&self, from: u32, is_wanted: impl Fn(&T) -> bool) -> Option<u32> {
        let page = self.pages.get(from as usize / PAGE)?;
        let place = from as usize % PAGE;
        let is_dense = page.places.is_empty();
        let first = if is_dense {
            place
        } else {
            search(&page.places, place).unwrap_or_else(|next| next)
        };
        let values = page.values.get(first..).unwrap_or_default();
        let found = match values.iter().position(is_wanted) {
            None => PAGE,
            Some(skipped) if is_dense => first + skipped,
            Some(skipped) => page.places[first + skipped].into(),
        };
        Some(from + (found - place) as u32)
    }

    /// Frees up to `count` values with the highest ids. Returns true if none is left.
    pub fn release_some(&mut self, count: usize) -> bool {
        if let Some(last) = self.pages.len().checked_sub(1) {
            self.change_page(last, |page| {
                let len = page.values.len().saturating_sub(count);
                page.values.truncate(len);
                page.places.truncate(len);
            });
        }
        self.pages.is_empty()
    }

    /// Takes the step of [defragmentation](crate::defrag) with this number, which passes some values to
    /// `inner`. Returns false if the column has fewer steps.
    pub fn defrag(
        &mut self,
        step: u32,
        mover: &mut Mover<'_>,
        mut inner: impl FnMut(&mut T, &mut Mover<'_>),
    ) -> bool {
        let first = step.saturating_mul(DEFRAG_IDS);
        if first >= self.end() {
            return false;
        }
        let page = &mut self.pages[first as usize / PAGE];
        let skipped = first as usize % PAGE;
        if skipped == 0 {
            mover.vec(&mut page.values);
            mover.vec(&mut page.places);
        }
        for value in page
            .values
            .iter_mut()
            .skip(skipped)
            .take(DEFRAG_IDS as usize)
        {
            inner(value, mover);
        }
        true
    }

    /// Starts a read of the present values, which later changes don't affect.
    pub(crate) fn begin_past_read(&mut self) {
        self.past = Some(Box::new(Past {
            unread: 0..self.end(),
            saved: BTreeMap::new(),
        }));
    }

    /// The next id of that read, with its value.
    pub(crate) fn read_past(&mut self) -> Option<(u32, T)> {
        let past = self.past.as_mut()?;
        let id = past.unread.next()?;
        let saved = past.saved.remove(&id);
        Some((
            id,
            saved.or_else(|| self.get(id).cloned()).unwrap_or_default(),
        ))
    }

    /// Number of former values that the read keeps.
    pub(crate) fn saved_len(&self) -> usize {
        self.past.as_ref().map_or(0, |past| past.saved.len())
    }

    /// Number of ids that the read has not reached.
    pub(crate) fn past_read_left(&self) -> Option<usize> {
        self.past.as_ref().map(|past| past.unread.len())
    }

    pub(crate) fn end_past_read(&mut self) {
        self.past = None;
    }
}

impl<T> std::ops::Index<u32> for Column<T> {
    type Output = T;

    #[inline(always)]
    fn index(&self, id: u32) -> &T {
        self.get(id).expect("the id has a value")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;

    #[test]
    #[cfg_attr(miri, ignore)]
    fn values_are_those_of_a_map_and_memory_follows_their_number() {
        let mut column = Column::<u128>::default();
        let mut model = BTreeMap::new();
        let mut random = Random::new(1);
        for percent in [100, 1, 60, 30, 90, 0] {
            for turn in 1..60_000 {
                let id = random.below(3000) as u32;
                if random.below(100) < percent {
                    *column.at(id) = turn;
                    model.insert(id, turn);
                } else {
                    assert_eq!(column.remove(id), model.remove(&id).unwrap_or(0));
                }
                let page_end = (id + 1).next_multiple_of(PAGE as u32);
                let expected = model.range(id..page_end).next().map(|(id, _)| *id);
                let found = column.skip_unwanted(id, |value| *value > 0);
                assert_eq!(found.filter(|id| *id < page_end), expected);
            }
            assert!(model.iter().all(|(id, value)| column[*id] == *value));
            assert!(column.bytes() <= model.len() * 40, "{percent} %");
        }
    }
}
