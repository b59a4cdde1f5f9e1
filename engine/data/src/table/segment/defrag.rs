//! Moves the buckets and the items of a segment; see [`crate::defrag`].

use super::Segment;
use crate::defrag::{LARGEST_SHARED, Mover};
use crate::table::hash::HashSeed;
use crate::table::item::{Item, copy};

impl<I: Item> Segment<I> {
    /// Moves the buckets if `from` is a position in the first of them, so once in a scan.
    pub(crate) fn defrag(&mut self, from: u64, seed: HashSeed, mover: &mut Mover<'_>) {
        let is_first = self.shape.bytes() > 0 && self.home(from) == 0;
        // SAFETY: a segment with bytes points to the start of its allocation.
        if is_first && unsafe { mover.should_move(self.memory.as_ptr()) } {
            self.reshape(self.shape, seed);
        }
    }

    /// Offers the sparse items of a bucket to `see`. Those for which it returns true are replaced by copies.
    pub(crate) fn defrag_items(
        &mut self,
        bucket: usize,
        mover: &mut Mover<'_>,
        see: &mut dyn FnMut(I::Ref<'_>) -> bool,
    ) where
        I: Clone,
    {
        for cell in self.used_mut(bucket) {
            // SAFETY: a cell in use owns a live item, which is the start of an allocation. The cell is overwritten before the
            // item is freed.
            unsafe {
                let item = I::view(*cell);
                if mover.should_move(cell.memory().as_ptr())
                    && I::allocated(&item) <= LARGEST_SHARED
                    && see(item)
                {
                    let moved = copy::<I>(*cell).into_cell();
                    drop(I::from_cell(std::mem::replace(cell, moved)));
                }
            }
        }
    }
}
