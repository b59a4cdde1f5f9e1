//! Pointer to an item in six bytes, as a table stores it.

use std::ptr::{self, NonNull};

/// Address of an item's allocation.
///
/// Invariant: a cell inside a table owns a live item. Where a cell is copied, one of the two copies is overwritten or
/// forgotten.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(transparent)]
pub struct Cell([u8; 6]);

impl Cell {
    /// Content of unused cells.
    pub(super) const UNUSED: Cell = Cell([0; 6]);

    /// Stores the address of an allocation and exposes its provenance.
    #[inline]
    pub fn of(memory: NonNull<u8>) -> Cell {
        Cell(short_address(memory.as_ptr()))
    }

    #[inline]
    fn address(self) -> usize {
        let [a, b, c, d, e, f] = self.0;
        u64::from_le_bytes([a, b, c, d, e, f, 0, 0]) as usize
    }

    /// Returns the address that was passed to [`Cell::of`].
    ///
    /// # Safety
    /// The cell was made by [`Cell::of`].
    #[inline]
    pub unsafe fn memory(self) -> NonNull<u8> {
        debug_assert!(self != Cell::UNUSED, "an unused cell has no item");
        // SAFETY: by the caller's promise the address is the one of a `NonNull`.
        unsafe { NonNull::new_unchecked(ptr::with_exposed_provenance_mut(self.address())) }
    }

    /// Prefetches the first 56 bytes of the item. Small items are not aligned to cache lines, so most have their key or value
    /// in two of them.
    #[inline]
    pub(super) fn prefetch_start(self) {
        self.prefetch();
        prefetch(ptr::with_exposed_provenance(self.address() + 55));
    }

    /// Prefetches the first cache line of the item.
    #[inline]
    pub(super) fn prefetch(self) {
        prefetch(ptr::with_exposed_provenance(self.address()));
    }
}

/// The six bytes of an address that are in use, with the lowest first. Exposes the pointer's provenance.
#[inline]
pub(crate) fn short_address<T>(pointer: *const T) -> [u8; 6] {
    let [low @ .., 0, 0] = (pointer.expose_provenance() as u64).to_le_bytes() else {
        panic!("user space addresses have 48 bits");
    };
    low
}

/// Prefetches a cache line for reading.
#[inline]
pub fn prefetch(memory: *const u8) {
    #[cfg(target_arch = "x86_64")]
    {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
        // SAFETY: a prefetch reads nothing that the program sees and cannot fault.
        unsafe { _mm_prefetch::<_MM_HINT_T0>(memory.cast()) };
    }
    #[cfg(all(target_arch = "aarch64", not(miri)))]
    // SAFETY: as above.
    unsafe {
        std::arch::asm!("prfm pldl1keep, [{}]", in(reg) memory, options(nostack, preserves_flags, readonly));
    }
    let _ = memory;
}

/// Prefetches the cache lines of some bytes.
#[inline]
pub fn prefetch_bytes(bytes: &[u8]) {
    bytes.chunks(64).for_each(|line| prefetch(line.as_ptr()));
}

/// Prefetches all cache lines of a value, so that their misses overlap.
#[inline]
pub fn prefetch_whole<T>(value: &T) {
    // A loop over single lines would take three times the instructions.
    const TOGETHER: usize = 8;
    let line =
        |number: usize| prefetch(ptr::from_ref(value).cast::<u8>().wrapping_add(64 * number));
    let lines = size_of::<T>().div_ceil(64);
    for group in 0..lines / TOGETHER {
        (0..TOGETHER).for_each(|number| line(group * TOGETHER + number));
    }
    (lines - lines % TOGETHER..lines).for_each(line);
}

/// Prefetches a cache line for writing, which also removes it from the caches of other cores.
#[inline]
pub fn prefetch_to_write(memory: *const u8) {
    #[cfg(all(target_arch = "x86_64", not(miri)))]
    // SAFETY: a prefetch has no visible effect and cannot fault. Processors without this instruction treat it as a
    // no-op.
    unsafe {
        std::arch::asm!("prefetchw [{}]", in(reg) memory, options(nostack, preserves_flags, readonly));
    }
    #[cfg(all(target_arch = "aarch64", not(miri)))]
    // SAFETY: a prefetch has no visible effect and cannot fault.
    unsafe {
        std::arch::asm!("prfm pstl1keep, [{}]", in(reg) memory, options(nostack, preserves_flags, readonly));
    }
    let _ = memory;
}
