//! A value for each id. The column grows in pages, so no write has to copy all of it.

use std::collections::BTreeMap;

/// Number of ids in a page.
const PAGE: usize = 1024;

/// Values by id. An id that was never written has no value, or the default one.
#[derive(Debug, Default)]
pub struct Column<T> {
    pages: Vec<Vec<T>>,
    /// Sum of their lengths.
    places: usize,
    past: Option<Box<Past<T>>>,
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
        Column {
            pages: self.pages.clone(),
            places: self.places,
            past: None,
        }
    }
}

impl<T: Clone + Default> Column<T> {
    /// The value of `id`.
    #[inline]
    pub fn get(&self, id: u32) -> Option<&T> {
        self.pages.get(id as usize / PAGE)?.get(id as usize % PAGE)
    }

    /// The value of `id` for a change. It is created if necessary.
    #[inline]
    pub fn at(&mut self, id: u32) -> &mut T {
        let (page, place) = (id as usize / PAGE, id as usize % PAGE);
        if page >= self.pages.len() {
            self.pages.resize_with(page + 1, Vec::new);
        }
        let page = &mut self.pages[page];
        if place >= page.len() {
            self.places += place + 1 - page.len();
            page.reserve_exact((place + 1).next_power_of_two() - page.len());
            page.resize_with(place + 1, T::default);
        }
        if let Some(past) = self.past.as_mut().filter(|past| past.unread.contains(&id)) {
            past.saved.entry(id).or_insert_with(|| page[place].clone());
        }
        &mut page[place]
    }

    /// Takes the value of `id`, and leaves the default.
    pub fn take(&mut self, id: u32) -> T {
        match self.get(id) {
            Some(_) => std::mem::take(self.at(id)),
            None => T::default(),
        }
    }

    /// Bytes of all places, also of those whose values were taken.
    pub fn bytes(&self) -> usize {
        self.places * size_of::<T>()
    }

    /// An id above all that have values.
    #[inline]
    pub fn end(&self) -> u32 {
        self.pages
            .last()
            .map_or(0, |last| (self.pages.len() - 1) * PAGE + last.len()) as u32
    }

    /// The first id from `from` on whose value `is_wanted`. It searches only one page, and then
    /// returns the first id of the next.
    #[inline]
    pub fn skip_unwanted(&self, from: u32, is_wanted: impl Fn(&T) -> bool) -> Option<u32> {
        let (page, place) = (from as usize / PAGE, from as usize % PAGE);
        let values = self.pages.get(page)?.get(place..).unwrap_or_default();
        Some(from + values.iter().position(is_wanted).unwrap_or(PAGE - place) as u32)
    }

    /// Frees up to `count` values with the highest ids. Returns true if none is left.
    pub fn release_some(&mut self, count: usize) -> bool {
        if let Some(last) = self.pages.last_mut() {
            self.places -= last.len().min(count);
            last.truncate(last.len().saturating_sub(count));
        }
        self.pages.pop_if(|last| last.is_empty());
        self.pages.is_empty()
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

    #[inline]
    fn index(&self, id: u32) -> &T {
        &self.pages[id as usize / PAGE][id as usize % PAGE]
    }
}
