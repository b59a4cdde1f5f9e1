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

/// Answer of `experimental.utilization.batch_query`, which takes no lock.
#[repr(C)]
#[derive(Default)]
struct SlabUse {
    free: usize,
    blocks: usize,
    bytes: usize,
}

/// A bin is left alone if at most one of this many blocks is free.
const DENSE: usize = 32;

/// While this exists, the thread's cache of blocks is bypassed: it would hand out the blocks that were just given up.
pub struct Compaction {
    query: [usize; 3],
    slab_query: [usize; 3],
    /// Block sizes of the bins that have proved dense.
    dense: Vec<usize>,
    /// The cache belongs to the thread.
    thread: PhantomData<*const ()>,
}

impl Compaction {
    /// Begins to bypass the cache of this thread. None if jemalloc lacks the support.
    pub fn begin() -> Option<Compaction> {
        let mut query = [0; 3];
        raw::name_to_mib(b"experimental.utilization.query\0", &mut query).ok()?;
        let mut slab_query = [0; 3];
        raw::name_to_mib(b"experimental.utilization.batch_query\0", &mut slab_query).ok()?;
        CACHE.set(jemalloc::MALLOCX_TCACHE_NONE);
        let thread = PhantomData;
        Some(Compaction {
            query,
            slab_query,
            dense: Vec::new(),
            thread,
        })
    }
}

impl Drop for Compaction {
    fn drop(&mut self) {
        CACHE.set(0);
    }
}

/// Asks jemalloc about a block. After a failure the answer is all zeros.
///
/// # Safety
/// `block` is the start of a live allocation, and `T` has the layout of the query's answer.
unsafe fn ask<T: Default>(query: &[usize; 3], mut block: *const u8) -> T {
    let mut answer = T::default();
    let mut len = size_of::<T>();
    // SAFETY: the caller guarantees it.
    unsafe {
        jemalloc::mallctlbymib(
            query.as_ptr(),
            query.len(),
            (&raw mut answer).cast::<c_void>(),
            &raw mut len,
            (&raw mut block).cast::<c_void>(),
            size_of::<*const u8>(),
        );
    }
    answer
}

impl Pages for Compaction {
    unsafe fn is_sparse(&mut self, block: *const u8) -> bool {
        // SAFETY: the caller passes a live block.
        let slab: SlabUse = unsafe { ask(&self.slab_query, block) };
        // Most blocks end here. All cores share the lock that the next query takes.
        if slab.free == 0 || self.dense.contains(&(slab.bytes / slab.blocks)) {
            return false;
        }
        // SAFETY: as above.
        let bin: Utilization = unsafe { ask(&self.query, block) };
        if bin.free_in_bin * DENSE <= bin.blocks_in_bin {
            self.dense.push(slab.bytes / slab.blocks);
            return false;
        }
        let is_being_filled = block.addr().wrapping_sub(bin.next_slab) < bin.slab_bytes;
        !is_being_filled
    }
}
