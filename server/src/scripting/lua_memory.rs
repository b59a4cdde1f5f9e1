//! Counts the memory of Lua machines, which is no data: as in Redis, it causes no eviction.

use std::cell::Cell;
use std::ptr::NonNull;
use std::rc::Rc;

use super::heap::Heap;

/// One machine's part in the total of its pool. The default counts nothing.
#[derive(Default)]
pub(super) struct LuaMemory {
    source: Option<(NonNull<Heap>, Rc<Cell<usize>>)>,
    counted: usize,
}

impl LuaMemory {
    /// Counts the memory of `heap` in `total`, until this is dropped.
    ///
    /// # Safety
    /// [`LuaMemory::count`] is called only while the heap exists.
    pub(super) unsafe fn new(heap: NonNull<Heap>, total: &Rc<Cell<usize>>) -> LuaMemory {
        LuaMemory {
            source: Some((heap, total.clone())),
            counted: 0,
        }
    }

    /// Updates the total.
    pub(super) fn count(&mut self) {
        if let Some((heap, _)) = &self.source {
            // SAFETY: promised by the caller of `new`. Lua borrows the heap only within one allocation.
            self.set(unsafe { heap.as_ref() }.footprint());
        }
    }

    fn set(&mut self, bytes: usize) {
        if let Some((_, total)) = &self.source {
            total.set(total.get() - std::mem::replace(&mut self.counted, bytes) + bytes);
        }
    }
}

impl Drop for LuaMemory {
    fn drop(&mut self) {
        self.set(0);
    }
}
