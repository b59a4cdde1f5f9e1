//! Active defragmentation: copies allocations out of sparsely used pages, so that the allocator can return these pages.
//!
//! Each type moves its own allocations in a method `defrag`. A type of unbounded size works in steps: it takes a cursor and
//! returns the next one, 0 at the start and at the end. It may change between two steps; then some allocations are missed or
//! seen twice.
//!
//! Invariant: no contents change, and a value that a snapshot saves in pieces stays in place.

use std::collections::VecDeque;
use std::mem::ManuallyDrop;
use std::ptr;
use std::sync::Arc;

/// Size in bytes above which an allocation has pages of its own, so that moving it gains nothing.
pub(crate) const LARGEST_SHARED: usize = 16 << 10;

/// Knowledge of the allocator about its pages.
pub trait Pages {
    /// True if a new allocation of the same size would be in a better place than `block`.
    ///
    /// # Safety
    /// `block` is the start of a live allocation of the global allocator.
    unsafe fn is_sparse(&mut self, block: *const u8) -> bool;
}

/// Number of allocations or keys that were moved, and of those that stayed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Moved.
    pub hits: u64,
    /// Examined and left in place.
    pub misses: u64,
}

impl Tally {
    /// Counts one.
    pub fn count(&mut self, is_hit: bool) {
        self.hits += u64::from(is_hit);
        self.misses += u64::from(!is_hit);
    }

    /// Number of all that were examined.
    pub fn total(self) -> u64 {
        self.hits + self.misses
    }
}

/// Moves allocations that the allocator reports as sparse.
pub struct Mover<'p> {
    pages: &'p mut dyn Pages,
    /// Allocations so far.
    pub blocks: Tally,
    /// Keys so far. A key is a hit if any of its allocations was moved.
    pub keys: Tally,
}

impl<'p> Mover<'p> {
    /// A mover that has not examined anything yet.
    pub fn new(pages: &'p mut dyn Pages) -> Self {
        Mover {
            pages,
            blocks: Tally::default(),
            keys: Tally::default(),
        }
    }

    /// True if the caller shall move this allocation.
    ///
    /// # Safety
    /// As for [`Pages::is_sparse`].
    pub(crate) unsafe fn should_move(&mut self, block: *const u8) -> bool {
        // SAFETY: the caller guarantees it.
        let is_sparse = unsafe { self.pages.is_sparse(block) };
        self.blocks.count(is_sparse);
        is_sparse
    }

    /// Moves the buffer of a vector if it is sparse. The capacity stays.
    pub fn vec<T>(&mut self, vec: &mut Vec<T>) {
        // SAFETY: a vector with room for some bytes points to the start of its allocation.
        if vec.capacity() * size_of::<T>() > 0 && unsafe { self.should_move(vec.as_ptr().cast()) } {
            let mut moved = Vec::with_capacity(vec.capacity());
            moved.append(vec);
            *vec = moved;
        }
    }

    /// Like [`Mover::vec`], for a boxed slice.
    pub fn slice<T>(&mut self, slice: &mut Box<[T]>) {
        let mut vec = std::mem::take(slice).into_vec();
        self.vec(&mut vec);
        *slice = vec.into();
    }

    /// Calls `inner` with the contents of an `Arc`, unless they are shared. An `Arc` does not reveal the start of its allocation,
    /// so that moves whenever `inner` has moved something. `empty` takes the place of the contents in the old one.
    pub(crate) fn counted<T>(
        &mut self,
        arc: &mut Arc<T>,
        empty: T,
        inner: impl FnOnce(&mut T, &mut Self),
    ) {
        let Some(contents) = Arc::get_mut(arc) else {
            return;
        };
        let hits = self.blocks.hits;
        inner(contents, self);
        if self.blocks.hits > hits {
            *arc = Arc::new(std::mem::replace(contents, empty));
        }
    }

    /// Like [`Mover::vec`], for a ring that is small enough to share its pages.
    pub(crate) fn ring<T>(&mut self, ring: &mut VecDeque<T>) {
        if ring.capacity() * size_of::<T>() <= LARGEST_SHARED {
            let mut vec = Vec::from(std::mem::take(ring));
            self.vec(&mut vec);
            *ring = vec.into();
        }
    }

    /// Moves the allocation of a box if it is sparse, but not the allocations that its contents own.
    pub fn boxed<T>(&mut self, boxed: &mut Box<T>) {
        // SAFETY: a box of some bytes points to the start of its allocation.
        if size_of::<T>() == 0 || !unsafe { self.should_move(ptr::from_ref::<T>(boxed).cast()) } {
            return;
        }
        let room = Box::new_uninit();
        // SAFETY: the contents get a second owner here. Nothing can panic before the first one is freed without dropping them.
        let moved = Box::write(room, unsafe { ptr::read::<T>(&**boxed) });
        let old = Box::into_raw(std::mem::replace(boxed, moved));
        // SAFETY: `ManuallyDrop<T>` has the layout of `T`.
        drop(unsafe { Box::from_raw(old.cast::<ManuallyDrop<T>>()) });
    }
}
