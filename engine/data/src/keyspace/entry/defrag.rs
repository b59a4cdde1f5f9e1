//! Moves an entry and the box of its value; see [`crate::defrag`].

use std::mem::ManuallyDrop;

use super::EntryMut;
use super::body::fits_word;
use crate::defrag::Mover;
use crate::keyspace::slabs::{self, Slabs};

impl EntryMut<'_> {
    /// Moves the entry and the box of its value, but not the allocations that the value owns.
    pub(in crate::keyspace) fn defrag(&mut self, slabs: &Slabs, mover: &mut Mover<'_>) {
        self.defrag_box(mover);
        let entry = self.entry();
        let no_slabs = Slabs::default();
        let mut destination = slabs;
        // SAFETY: an entry is the start of its block, and the header records where that is from.
        let is_sparse = unsafe {
            if entry.header().is_in_slab() {
                let is_left_over = slabs::is_left_over(entry.0);
                if is_left_over {
                    destination = &no_slabs;
                }
                let is_sparse = is_left_over || slabs::is_sparse(entry.0);
                mover.blocks.count(is_sparse);
                is_sparse
            } else {
                mover.should_move(entry.0.as_ptr())
            }
        };
        if is_sparse {
            let copy = entry.repack(entry.expiry(), entry.mark(), entry.body(), destination);
            // The copy owns the box of the value from now on.
            self.exchange(copy).free_shell();
        }
    }

    /// # Safety
    /// The entry's kind is boxed and its value is of type `T`.
    pub(super) unsafe fn move_box<T>(&mut self, mover: &mut Mover<'_>) {
        if fits_word::<T>() {
            return;
        }
        let at = self.entry().value_at();
        // SAFETY: the entry owns the box. `ManuallyDrop` keeps it alive until the entry has its address again.
        let mut value = ManuallyDrop::new(unsafe { self.entry().reboxed::<T>() });
        mover.boxed(&mut value);
        let address = Box::into_raw(ManuallyDrop::into_inner(value)).expose_provenance() as u64;
        // SAFETY: an address has eight bytes.
        unsafe { self.writer(at) }.bytes(&address.to_le_bytes());
    }
}
