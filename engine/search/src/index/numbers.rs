//! The values of a numeric field, or the scores of a geo field. Narrow ranges use a B-tree, and wide
//! ones scan the column. All numbers are [`ordered_bits`](crate::expression::ordered_bits).

use std::collections::BTreeMap;

use data::ids::Column;

use super::ordered::Ordered;

const NONE: u64 = 0;
/// The numbers are in [`Numbers::arrays`].
const ARRAY: u64 = 1;
/// The memory of an array besides its numbers.
const ARRAY_BYTES: usize = 48;

#[derive(Default)]
pub(crate) struct Numbers {
    column: Column<u64>,
    arrays: BTreeMap<u32, Box<[u64]>>,
    array_bytes: usize,
    pub by_value: Ordered,
}

impl Numbers {
    #[inline]
    pub(crate) fn get(&self, id: u32) -> &[u64] {
        match self.column.get(id) {
            None | Some(&NONE) => &[],
            Some(&ARRAY) => &self.arrays[&id],
            Some(only) => std::slice::from_ref(only),
        }
    }

    pub(super) fn set(&mut self, id: u32, numbers: &[u64]) {
        if self.get(id) == numbers {
            return;
        }
        match self.column.take(id) {
            NONE => {}
            ARRAY => self
                .arrays
                .remove(&id)
                .inspect(|old| self.array_bytes -= ARRAY_BYTES + size_of_val(&**old))
                .iter()
                .flatten()
                .for_each(|old| self.by_value.remove(*old, id)),
            old => self.by_value.remove(old, id),
        }
        numbers
            .iter()
            .for_each(|new| self.by_value.insert(*new, id));
        *self.column.at(id) = match numbers {
            [] => NONE,
            [only] => *only,
            _ => {
                self.array_bytes += ARRAY_BYTES + size_of_val(numbers);
                self.arrays.insert(id, numbers.into());
                ARRAY
            }
        };
    }

    /// Skips some documents that have no number from `min` to `max`.
    #[inline]
    pub(crate) fn skip_outside(&self, from: u32, (min, max): (u64, u64)) -> Option<u32> {
        let width = max.checked_sub(min)?;
        self.column
            .skip_unwanted(from, |it| (it.wrapping_sub(min) <= width) | (*it == ARRAY))
    }

    pub(super) fn bytes(&self) -> usize {
        self.by_value.bytes() + self.column.bytes() + self.array_bytes
    }

    pub(super) fn release_some(&mut self, count: usize) -> bool {
        self.column.release_some(count * 16)
            && self.by_value.release_some(count)
            && (0..count).any(|_| self.arrays.pop_last().is_none())
    }
}
