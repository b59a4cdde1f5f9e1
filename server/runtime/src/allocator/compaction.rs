//! Support for active defragmentation: tells which blocks lie in partly used slabs, and makes new blocks fill the oldest slab.

use std::ffi::c_void;
use std::marker::PhantomData;

use engine::defrag::Pages;
use tikv_jemalloc_ctl::raw;
use tikv_jemalloc_sys as jemalloc;

use super::CACHE;

/// Answer of jemalloc's `experimental.utilization.query`. A slab is a run of pages with blocks of one size; a bin is all slabs of
/// that size in an arena.
#[repr(C)]
#[derive(Default)]
struct Utilization {
    /// Address of the slab that the next block of this size comes from; 0 for a large block.
    next_slab: usize,
    free: usize,
    blocks: usize,
    slab_bytes: usize,
    free_in_bin: usize,
    blocks_in_bin: usize,
}

/// A bin is left alone if at most one of this many blocks is free.
const DENSE: usize = 32;

/// While this exists, the thread's cache of blocks is bypassed: it would hand out the blocks that were just given up.
pub struct Compaction {
    query: [usize; 3],
    /// The cache belongs to the thread.
    thread: PhantomData<*const ()>,
}

impl Compaction {
    /// Begins to bypass the cache of this thread. None if jemalloc lacks the support.
    pub fn begin() -> Option<Compaction> {
        let mut query = [0; 3];
        raw::name_to_mib(b"experimental.utilization.query\0", &mut query).ok()?;
        CACHE.set(jemalloc::MALLOCX_TCACHE_NONE);
        let thread = PhantomData;
        Some(Compaction { query, thread })
    }
}

impl Drop for Compaction {
    fn drop(&mut self) {
        CACHE.set(0);
    }
}

impl Pages for Compaction {
    unsafe fn is_sparse(&mut self, mut block: *const u8) -> bool {
        let (mut slab, mut len) = (Utilization::default(), size_of::<Utilization>());
        // SAFETY: the query takes the address of a live block, and writes a pointer and five sizes.
        let status = unsafe {
            jemalloc::mallctlbymib(
                self.query.as_ptr(),
                self.query.len(),
                (&raw mut slab).cast::<c_void>(),
                &raw mut len,
                (&raw mut block).cast::<c_void>(),
                size_of::<*const u8>(),
            )
        };
        let is_being_filled = block.addr().wrapping_sub(slab.next_slab) < slab.slab_bytes;
        let is_dense = slab.free_in_bin * DENSE <= slab.blocks_in_bin;
        status == 0 && slab.blocks > 1 && slab.free > 0 && !is_being_filled && !is_dense
    }
}
