//! Running totals of memory. `maxmemory` needs the size of a value after each write, so no size may take a walk through the
//! value's parts.
//!
//! Invariant: the size of a part changes only while it is borrowed mutably.

use std::ops::{Deref, DerefMut, Index, IndexMut};

/// A part of the data that knows its memory.
pub trait Allocated {
    /// Heap memory in bytes, in constant time.
    fn allocated(&self) -> usize;
}

impl Allocated for () {
    fn allocated(&self) -> usize {
        0
    }
}

/// A part that is borrowed for changes. Its container's total gets the new size when the borrow ends.
pub struct Changing<'a, T: Allocated> {
    part: &'a mut T,
    total: &'a mut usize,
}

impl<'a, T: Allocated> Changing<'a, T> {
    /// Invariant: `total` includes the size of `part`.
    #[inline]
    pub(crate) fn new(part: &'a mut T, total: &'a mut usize) -> Self {
        *total -= part.allocated();
        Changing { part, total }
    }
}

impl<T: Allocated> Deref for Changing<'_, T> {
    type Target = T;

    #[inline]
    fn deref(&self) -> &T {
        self.part
    }
}

impl<T: Allocated> DerefMut for Changing<'_, T> {
    #[inline]
    fn deref_mut(&mut self) -> &mut T {
        self.part
    }
}

impl<T: Allocated> Drop for Changing<'_, T> {
    #[inline]
    fn drop(&mut self) {
        *self.total += self.part.allocated();
    }
}

/// A slice that knows the memory of all its parts. Repeated changes of one part cost only a comparison.
#[derive(Debug)]
pub struct Summed<T> {
    parts: Box<[T]>,
    /// Index of the part that was last borrowed for changes, or [`ALL`].
    changed: usize,
    /// Memory of the other parts in bytes.
    unchanged_bytes: usize,
}

/// Stands for an index after the whole slice was borrowed for changes.
const ALL: usize = usize::MAX;

impl<T: Allocated> Summed<T> {
    #[cold]
    fn turn_to(&mut self, index: usize) {
        self.unchanged_bytes = self.allocated() - self.parts[index].allocated();
        self.changed = index;
    }

    /// Inserts a part before `index`.
    pub fn insert(&mut self, index: usize, part: T) {
        self.unchanged_bytes = self.allocated();
        self.changed = index;
        let mut parts = std::mem::take(&mut self.parts).into_vec();
        parts.reserve_exact(1);
        parts.insert(index, part);
        self.parts = parts.into();
    }

    /// Removes the part at `index`, and returns it.
    pub fn remove(&mut self, index: usize) -> T {
        let bytes = self.allocated() - self.parts[index].allocated();
        let mut parts = std::mem::take(&mut self.parts).into_vec();
        let removed = parts.remove(index);
        self.unchanged_bytes = bytes - parts.first().map_or(0, T::allocated);
        self.changed = 0;
        self.parts = parts.into();
        removed
    }
}

impl<T: Allocated> Allocated for Summed<T> {
    #[inline]
    fn allocated(&self) -> usize {
        match self.parts.get(self.changed) {
            Some(changed) => self.unchanged_bytes + changed.allocated(),
            None => self.parts.iter().map(T::allocated).sum(),
        }
    }
}

impl<T> Default for Summed<T> {
    fn default() -> Self {
        Summed {
            parts: Box::default(),
            changed: ALL,
            unchanged_bytes: 0,
        }
    }
}

impl<T: Allocated> FromIterator<T> for Summed<T> {
    fn from_iter<I: IntoIterator<Item = T>>(parts: I) -> Self {
        let parts: Box<[T]> = parts.into_iter().collect();
        Summed {
            unchanged_bytes: parts.iter().skip(1).map(T::allocated).sum(),
            changed: 0,
            parts,
        }
    }
}

/// A copy of a part may have less spare capacity, so the sizes are added again.
impl<T: Allocated + Clone> Clone for Summed<T> {
    fn clone(&self) -> Self {
        self.parts.iter().cloned().collect()
    }
}

impl<T> Deref for Summed<T> {
    type Target = [T];

    #[inline]
    fn deref(&self) -> &[T] {
        &self.parts
    }
}

impl<T> DerefMut for Summed<T> {
    fn deref_mut(&mut self) -> &mut [T] {
        self.changed = ALL;
        &mut self.parts
    }
}

impl<'a, T> IntoIterator for &'a mut Summed<T> {
    type Item = &'a mut T;
    type IntoIter = std::slice::IterMut<'a, T>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter_mut()
    }
}

impl<T> Index<usize> for Summed<T> {
    type Output = T;

    #[inline]
    fn index(&self, index: usize) -> &T {
        &self.parts[index]
    }
}

impl<T: Allocated> IndexMut<usize> for Summed<T> {
    #[inline]
    fn index_mut(&mut self, index: usize) -> &mut T {
        if index != self.changed {
            self.turn_to(index);
        }
        &mut self.parts[index]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;

    struct Part(usize);

    impl Allocated for Part {
        fn allocated(&self) -> usize {
            self.0
        }
    }

    #[test]
    fn the_sum_follows_all_changes() {
        let mut random = Random::new(1);
        let mut parts: Summed<Part> = (1..=4).map(Part).collect();
        for _ in 0..1000 {
            assert_eq!(
                parts.allocated(),
                parts.iter().map(|part| part.0).sum::<usize>()
            );
            match random.below(5) as usize {
                4 => parts.iter_mut().for_each(|part| part.0 += 1),
                index => parts[index].0 = random.below(100) as usize,
            }
        }
    }
}
