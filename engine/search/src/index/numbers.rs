//! The values of a numeric field, or the scores of a geo field. Narrow ranges use the sorted values, and wide
//! ones scan the column. All numbers are [`ordered_bits`](crate::expression::ordered_bits).

use data::defrag::Mover;
use data::ids::Column;
use data::table::size_class::size_class;

use super::sorted::{Numbered, Sorted};

const NONE: u64 = 0;
/// The numbers are in [`Numbers::arrays`].
const ARRAY: u64 = 1;

/// The numbers from `min` to `max`, with both.
#[derive(Clone, Copy)]
pub(crate) struct Interval {
    pub min: u64,
    pub max: u64,
}

#[derive(Default)]
pub(crate) struct Numbers {
    column: Column<u64>,
    arrays: Column<Box<[u64]>>,
    array_bytes: usize,
    pub by_value: Sorted<Numbered>,
}

impl Numbers {
    #[inline]
    pub(crate) fn get(&self, id: u32) -> &[u64] {
        match self.column.get(id) {
            None | Some(&NONE) => &[],
            Some(&ARRAY) => &self.arrays[id],
            Some(only) => std::slice::from_ref(only),
        }
    }

    pub(super) fn set(&mut self, id: u32, numbers: &[u64]) {
        if self.get(id) == numbers {
            return;
        }
        if let [number] = *self.get(id) {
            self.by_value.remove(Numbered { number, id });
        }
        let array = self.arrays.remove(id);
        self.array_bytes -= size_class(size_of_val(&*array));
        for number in array {
            self.by_value.remove(Numbered { number, id });
        }
        for &number in numbers {
            debug_assert!(number > ARRAY);
            self.by_value.insert(Numbered { number, id });
        }
        match numbers {
            [] => _ = self.column.remove(id),
            [only] => *self.column.at(id) = *only,
            _ => {
                self.array_bytes += size_class(size_of_val(numbers));
                *self.arrays.at(id) = numbers.into();
                *self.column.at(id) = ARRAY;
            }
        }
    }

    /// The numbers in an interval with their documents.
    pub(crate) fn within(&self, Interval { min, max }: Interval) -> impl Iterator<Item = Numbered> {
        let entries = self.by_value.from(Numbered { number: min, id: 0 });
        entries.take_while(move |entry| entry.number <= max)
    }

    /// Skips some documents that have no number in the interval.
    #[inline]
    pub(crate) fn skip_outside(&self, from: u32, Interval { min, max }: Interval) -> Option<u32> {
        let width = max.checked_sub(min)?;
        self.column.skip_unwanted(from, |number| {
            (number.wrapping_sub(min) <= width) | (*number == ARRAY)
        })
    }

    pub(super) fn bytes(&self) -> usize {
        self.by_value.bytes() + self.column.bytes() + self.arrays.bytes() + self.array_bytes
    }

    pub(super) fn release_some(&mut self, count: usize) -> bool {
        self.column.release_some(count * 16)
            && self.by_value.release_some(count)
            && self.arrays.release_some(count)
    }

    /// See [`Column::defrag`].
    pub(super) fn defrag(&mut self, step: u32, mover: &mut Mover<'_>) -> bool {
        self.column.defrag(step, mover, |_, _| ())
            | self
                .arrays
                .defrag(step, mover, |array, mover| mover.slice(array))
            | self.by_value.defrag(step, mover)
    }
}
