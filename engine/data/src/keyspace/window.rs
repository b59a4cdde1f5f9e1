//! An array that stores only the stretch from its first used element to its last one. Each core has each database, but only a
//! range of its slots, and a small database uses few sizes and expiry times.

/// Elements at indices from `first` on. All others count as default values.
#[derive(Clone, Debug, Default)]
pub(super) struct Window<T> {
    first: usize,
    values: Vec<T>,
}

impl<T: Default> Window<T> {
    #[inline(always)]
    pub(super) fn get(&self, index: usize) -> Option<&T> {
        self.values.get(index.wrapping_sub(self.first))
    }

    #[inline(always)]
    pub(super) fn get_mut(&mut self, index: usize) -> Option<&mut T> {
        self.values.get_mut(index.wrapping_sub(self.first))
    }

    /// The element at `index`, which is stored from now on.
    #[inline(always)]
    pub(super) fn at(&mut self, index: usize) -> &mut T {
        match index.wrapping_sub(self.first) {
            place if place < self.values.len() => &mut self.values[place],
            _ => self.widen_to(index),
        }
    }

    #[cold]
    fn widen_to(&mut self, index: usize) -> &mut T {
        if self.values.is_empty() {
            self.first = index;
        }
        let (first, end) = (self.first.min(index), self.end().max(index + 1));
        self.values.reserve_exact(end - first - self.values.len());
        self.values.resize_with(end - first, T::default);
        self.values.rotate_right(self.first - first);
        self.first = first;
        &mut self.values[index - first]
    }

    /// The index after the last stored element.
    pub(super) fn end(&self) -> usize {
        self.first + self.values.len()
    }

    /// The stored elements.
    pub(super) fn values(&self) -> &[T] {
        &self.values
    }

    /// The same, with their indices.
    pub(super) fn numbered(&self) -> impl Iterator<Item = (usize, &T)> {
        (self.first..).zip(&self.values)
    }

    pub(super) fn numbered_mut(&mut self) -> impl Iterator<Item = (usize, &mut T)> {
        (self.first..).zip(&mut self.values)
    }

    pub(super) fn into_values(self) -> Vec<T> {
        self.values
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elements_keep_their_indices_while_it_widens_both_ways() {
        let mut window = Window::default();
        for index in [7, 9, 4, 8] {
            *window.at(index) = index;
        }
        assert_eq!(window.values(), [4, 0, 0, 7, 8, 9]);
        assert_eq!(
            [3, 4, 9, 10].map(|index| window.get(index)),
            [None, Some(&4), Some(&9), None]
        );
    }
}
