//! Memory for the entries of one partition of a database, in blocks of nearly their size.
//!
//! The global allocator has four sizes for each power of two, which wastes up to a fifth of an entry. **Small** blocks have the exact
//! size of their entry, and **medium** ones the next multiple of 16, or of a 32nd of the power of two below. A slab is one
//! aligned allocation that is cut into blocks of one size, so a block finds its slab by its address.
//!
//! ```text
//! | Slab | block | block | free block: offset of the next one | block | .. never used .. |
//! ```
//!
//! Invariants:
//! - Each slab has a block in use; it is freed with its last one.
//! - A slab is in the list of its size exactly if it has room.
//! - A `Slabs` and its blocks are used by one thread at a time: they all belong to one partition, or to its retired
//!   contents.

use std::alloc::{self, Layout};
use std::cell::Cell;
use std::ptr::NonNull;
use std::rc::Rc;

use crate::table::cell::prefetch;
use crate::table::size_class::size_class;

/// Size of the largest small block in bytes. More sizes would mean more partly used slabs.
const LARGEST_SMALL: usize = 128;
/// Least number of bytes by which medium sizes differ.
const MEDIUM_STEP: usize = 16;
/// Number of medium sizes between two powers of two, at most. With finer steps, values of varied lengths would fill few slabs.
const SIZES_PER_DOUBLING: usize = 32;
/// Size of the largest block in bytes. Larger ones would leave too much of a slab's end unused.
const LARGEST: usize = if cfg!(test) { 208 } else { 4096 };
/// Number of block sizes.
const CLASSES: usize = class_index(LARGEST) + 1;
/// Number of keys in a partition from which small entries go into slabs. With fewer, partly used slabs would waste more than they save.
const SMALL_FROM: usize = if cfg!(test) { 4 } else { 4096 };
/// Bytes of a partition's entries for each medium size that has slabs. So their partly used slabs waste at most a sixteenth.
const BYTES_PER_MEDIUM_SIZE: usize = if cfg!(test) { SLAB } else { 16 * SLAB };
/// Number of new keys after which a partition calls [`Slabs::adjust`].
pub(super) const ADJUSTED_EVERY: usize = if cfg!(test) { 4 } else { 256 };
/// Size and alignment of a slab in bytes. Tests use small ones, so that a few entries fill several.
const SLAB: usize = if cfg!(test) { 512 } else { 64 << 10 };
const LAYOUT: Layout = match Layout::from_size_align(SLAB, SLAB) {
    Ok(layout) => layout,
    Err(_) => panic!("the size of a slab is a power of two"),
};
const _: () = assert!(SLAB - 1 <= u16::MAX as usize && size_of::<Slab>() + 2 * LARGEST <= SLAB);
/// Number of requests that are refused before a small size gets its first slab. A rare size is not worth one.
const WAIT_FOR_FIRST: u16 = if cfg!(test) { 2 } else { 1024 };
/// The same after one of several slabs was freed, so that an entry that comes and goes does not allocate a slab each time.
const WAIT_AGAIN: u16 = if cfg!(test) { 1 } else { 16 };
/// Defragmentation leaves a slab alone if at most one of this many blocks is free.
const DENSE: u16 = 32;

thread_local! {
    static UNUSED: Cell<i64> = const { Cell::new(0) };
}

/// Bytes of slabs that are not in use, as far as this thread has changed them. The global allocator counts whole slabs, so the
/// memory in use is its figure less this one.
#[inline]
pub fn thread_unused() -> i64 {
    UNUSED.get()
}

#[inline]
fn add_unused(bytes: i64) {
    UNUSED.set(UNUSED.get() + bytes);
}

/// The slabs of one block size.
struct Class {
    /// First of the slabs with room. New blocks come from it.
    first: Cell<Option<NonNull<Slab>>>,
    slabs: Cell<u32>,
    /// Number of requests that are refused before another slab is allocated.
    wait: Cell<u16>,
}

/// The slabs of all sizes.
struct Classes {
    by_size: [Class; CLASSES],
    serves_small: Cell<bool>,
    /// Number of medium sizes that have slabs, and the most that may have them.
    medium_sizes: Cell<usize>,
    max_medium_sizes: Cell<usize>,
}

impl Classes {
    /// True if a size without slabs may get one.
    fn admit(&self, size: usize) -> bool {
        match size <= LARGEST_SMALL {
            true => self.serves_small.get(),
            false => {
                size < size_class(size) && self.medium_sizes.get() < self.max_medium_sizes.get()
            }
        }
    }
}

/// Size of the block for `len` bytes.
#[inline(always)]
pub(super) fn block_size(len: usize) -> usize {
    match len <= LARGEST_SMALL {
        true => len,
        false => len.next_multiple_of(1 << step_bits(len)),
    }
}

/// The binary logarithm of the step between the medium sizes around `len`.
#[inline(always)]
const fn step_bits(len: usize) -> u32 {
    (((len - 1) / SIZES_PER_DOUBLING) | MEDIUM_STEP).ilog2()
}

/// Number of requests that are refused before a size gets its first slab: those that would fill two slabs, or [`WAIT_FOR_FIRST`].
fn wait_for_first(size: usize) -> u16 {
    (2 * SLAB / size.max(1)).min(WAIT_FOR_FIRST.into()) as u16
}

#[inline(always)]
const fn class_index(size: usize) -> usize {
    match size <= LARGEST_SMALL {
        true => size,
        false => {
            let doublings = (step_bits(size) - MEDIUM_STEP.ilog2()) as usize;
            let steps = doublings * SIZES_PER_DOUBLING + (size >> step_bits(size));
            LARGEST_SMALL + steps - LARGEST_SMALL / MEDIUM_STEP
        }
    }
}

/// Header of a slab.
struct Slab {
    /// Shared, so that blocks may outlive their [`Slabs`].
    classes: Rc<Classes>,
    previous: Cell<Option<NonNull<Slab>>>,
    next: Cell<Option<NonNull<Slab>>>,
    /// Offset of the block that was freed last, or 0. Without one, the blocks in use are the first `used` ones.
    free: Cell<u16>,
    used: Cell<u16>,
    capacity: u16,
}

/// Source of blocks. The default refuses all requests.
#[derive(Default)]
pub(super) struct Slabs(Option<Rc<Classes>>);

// SAFETY: by the module's invariant, all that shares the `Rc` moves to another thread together.
unsafe impl Send for Slabs {}

impl Slabs {
    /// Bytes without the slabs themselves.
    pub(super) fn overhead(&self) -> usize {
        self.0.as_deref().map_or(0, size_of_val)
    }

    /// Serves the sizes that pay in a partition with this number of keys, and bytes of entries.
    pub(super) fn adjust(&mut self, keys: usize, bytes: usize) {
        if self.0.is_none() && keys < SMALL_FROM && (keys == 0 || bytes < BYTES_PER_MEDIUM_SIZE) {
            return;
        }
        let class = |_| Class {
            first: Cell::new(None),
            slabs: Cell::new(0),
            wait: Cell::new(WAIT_FOR_FIRST),
        };
        let classes = self.0.get_or_insert_with(|| {
            let by_size: [Class; CLASSES] = std::array::from_fn(class);
            for size in (MEDIUM_STEP..=LARGEST).step_by(MEDIUM_STEP).map(block_size) {
                by_size[class_index(size)].wait.set(wait_for_first(size));
            }
            Rc::new(Classes {
                by_size,
                serves_small: Cell::new(false),
                medium_sizes: Cell::new(0),
                max_medium_sizes: Cell::new(0),
            })
        });
        classes.serves_small.set(keys >= SMALL_FROM);
        classes.max_medium_sizes.set(bytes / BYTES_PER_MEDIUM_SIZE);
    }

    /// Returns an uninitialized block for `len` bytes without alignment, or None if the caller shall use the global allocator.
    #[inline]
    pub(super) fn allocate(&self, len: usize) -> Option<NonNull<u8>> {
        let size = block_size(len);
        assert!(size >= size_of::<u16>(), "a free block holds an offset");
        let classes = self.0.as_ref()?;
        let class = classes.by_size.get(class_index(size))?;
        let at = class.first.get().or_else(|| add_slab(classes, size))?;
        // SAFETY: a slab in a list is alive and has room. Its free blocks hold the offset of the next one.
        unsafe {
            let slab = at.as_ref();
            let used = slab.used.replace(slab.used.get() + 1);
            let block = match usize::from(slab.free.get()) {
                0 => at.byte_add(size_of::<Slab>() + usize::from(used) * size),
                offset => {
                    let block = at.byte_add(offset);
                    slab.free.set(block.cast::<u16>().read_unaligned());
                    block
                }
            };
            if used + 1 == slab.capacity {
                class.unlink(slab);
            }
            add_unused(-(size as i64));
            Some(block.cast())
        }
    }
}

/// Allocates a slab for a size that has none with room, unless the size has to wait.
#[inline(never)]
fn add_slab(classes: &Rc<Classes>, size: usize) -> Option<NonNull<Slab>> {
    let class = &classes.by_size[class_index(size)];
    if let Some(wait) = class.wait.get().checked_sub(1) {
        class.wait.set(wait);
        return None;
    }
    let is_first = class.slabs.get() == 0;
    if is_first && !classes.admit(size) {
        class.wait.set(wait_for_first(size));
        return None;
    }
    // SAFETY: the layout is not empty.
    let at = NonNull::new(unsafe { alloc::alloc(LAYOUT) })?.cast::<Slab>();
    let slab = Slab {
        classes: Rc::clone(classes),
        previous: Cell::new(None),
        next: Cell::new(None),
        free: Cell::new(0),
        used: Cell::new(0),
        capacity: ((SLAB - size_of::<Slab>()) / size) as u16,
    };
    // SAFETY: the allocation is new, and large and aligned enough for the header.
    unsafe {
        at.write(slab);
        class.push(at);
    }
    class.slabs.set(class.slabs.get() + 1);
    if is_first && size > LARGEST_SMALL {
        classes.medium_sizes.update(|sizes| sizes + 1);
    }
    add_unused(SLAB as i64);
    Some(at)
}

/// # Safety
/// `block` is in use and was returned by [`Slabs::allocate`].
#[inline]
unsafe fn slab_of(block: NonNull<u8>) -> NonNull<Slab> {
    // SAFETY: the block lies within a slab, which is aligned to its size.
    unsafe { block.sub(block.addr().get() % SLAB).cast() }
}

/// Prefetches what [`free`] needs for this block.
#[inline]
pub(super) fn prefetch_to_free(block: NonNull<u8>) {
    prefetch(block.as_ptr().wrapping_sub(block.addr().get() % SLAB));
}

/// Frees a block, and its slab if that was the last one in use.
///
/// # Safety
/// `block` was returned by [`Slabs::allocate`] for this length, and is not used again.
#[inline]
pub(super) unsafe fn free(block: NonNull<u8>, len: usize) {
    let size = block_size(len);
    add_unused(size as i64);
    // SAFETY: the block keeps its slab alive. It has room for an offset, and nothing else refers to it.
    unsafe {
        let at = slab_of(block);
        let slab = at.as_ref();
        let offset = (block.addr().get() % SLAB) as u16;
        let next = slab.free.replace(offset);
        block.cast::<u16>().write_unaligned(next);
        match slab.used.replace(slab.used.get() - 1) {
            1 => release(at, size),
            // At the front: the block is in the cache, and the fullest slabs are filled first.
            used if used == slab.capacity => slab.classes.by_size[class_index(size)].push(at),
            _ => {}
        }
    }
}

/// # Safety
/// `at` is a slab with blocks of this size, of which none is in use.
#[cold]
unsafe fn release(at: NonNull<Slab>, size: usize) {
    // SAFETY: the header is moved out once, and the slab is freed as it was allocated. As it has room, it is in the list.
    let slab = unsafe {
        let slab = at.read();
        slab.classes.by_size[class_index(size)].unlink(&slab);
        alloc::dealloc(at.as_ptr().cast(), LAYOUT);
        slab
    };
    let class = &slab.classes.by_size[class_index(size)];
    class.slabs.set(class.slabs.get() - 1);
    if class.slabs.get() == 0 && size > LARGEST_SMALL {
        slab.classes.medium_sizes.update(|sizes| sizes - 1);
    }
    class.wait.set(match class.slabs.get() {
        0 => wait_for_first(size),
        _ => WAIT_AGAIN,
    });
    add_unused(-(SLAB as i64));
}

/// True if a new block of the same size would be in a better place than `block`; see [`crate::defrag`].
///
/// # Safety
/// `block` is in use and was returned by [`Slabs::allocate`].
pub(super) unsafe fn is_sparse(block: NonNull<u8>) -> bool {
    // SAFETY: the block keeps its slab alive.
    let slab = unsafe { slab_of(block).as_ref() };
    let is_being_filled = slab.previous.get().is_none();
    slab.capacity - slab.used.get() > slab.capacity / DENSE && !is_being_filled
}

/// True if `block` is in the only slab with room, of which little is in use. The last few entries of a size that has gone out of use
/// would keep that slab for good, so they move to the global allocator.
///
/// # Safety
/// As for [`is_sparse`].
pub(super) unsafe fn is_left_over(block: NonNull<u8>) -> bool {
    // SAFETY: the block keeps its slab alive.
    let slab = unsafe { slab_of(block).as_ref() };
    slab.used.get() < slab.capacity / 2
        && slab.previous.get().is_none()
        && slab.next.get().is_none()
}

impl Class {
    /// # Safety
    /// `at` is a live slab of this class that is not in the list.
    unsafe fn push(&self, at: NonNull<Slab>) {
        let next = self.first.replace(Some(at));
        // SAFETY: this slab and those in the list are alive.
        unsafe {
            at.as_ref().previous.set(None);
            at.as_ref().next.set(next);
            if let Some(next) = next {
                next.as_ref().previous.set(Some(at));
            }
        }
    }

    /// # Safety
    /// `slab` is the header of a slab in the list.
    unsafe fn unlink(&self, slab: &Slab) {
        let (previous, next) = (slab.previous.get(), slab.next.get());
        // SAFETY: the slabs in the list are alive.
        unsafe {
            match previous {
                Some(previous) => previous.as_ref().next.set(next),
                None => self.first.set(next),
            }
            if let Some(next) = next {
                next.as_ref().previous.set(previous);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    /// Block that is filled with one byte, which is checked when it is dropped.
    struct Block(NonNull<u8>, usize, u8);

    impl Block {
        fn new(slabs: &Slabs, size: usize, byte: u8) -> Option<Block> {
            let block = slabs.allocate(size)?;
            // SAFETY: the block has this size.
            unsafe { block.write_bytes(byte, size) };
            Some(Block(block, size, byte))
        }
    }

    impl Drop for Block {
        fn drop(&mut self) {
            // SAFETY: the block has this size, is initialized, and is freed once.
            unsafe {
                let bytes = std::slice::from_raw_parts(self.0.as_ptr(), self.1);
                assert!(bytes.iter().all(|byte| *byte == self.2), "blocks overlap");
                free(self.0, self.1);
            }
        }
    }

    fn enabled() -> Slabs {
        let mut slabs = Slabs::default();
        slabs.adjust(SMALL_FROM, 2 * BYTES_PER_MEDIUM_SIZE);
        slabs
    }

    fn slabs_of(blocks: &[Block]) -> usize {
        let numbers = blocks.iter().map(|block| block.0.addr().get() / SLAB);
        numbers.collect::<BTreeSet<_>>().len()
    }

    proptest! {
        #![proptest_config(crate::cases::cases(100))]
        #[test]
        fn blocks_are_disjoint_and_the_rest_counts_as_unused(
            steps in proptest::collection::vec((0..10_usize, any::<u8>()), 0..400),
        ) {
            let (slabs, mut blocks) = (enabled(), Vec::new());
            for (step, byte) in steps {
                match [2, 53, 53, LARGEST_SMALL, 129, 144, LARGEST].get(step) {
                    Some(&size) => blocks.extend(Block::new(&slabs, size, byte)),
                    None if blocks.is_empty() => {}
                    None => drop(blocks.swap_remove(usize::from(byte) % blocks.len())),
                }
                let used: usize = blocks.iter().map(|block| block_size(block.1)).sum();
                prop_assert_eq!(thread_unused(), (slabs_of(&blocks) * SLAB - used) as i64);
            }
            drop(slabs);
            drop(blocks);
            prop_assert_eq!(thread_unused(), 0);
        }
    }

    #[test]
    fn each_size_has_a_class_of_its_own_and_wastes_little() {
        for len in 3..=8192 {
            let (size, smaller) = (block_size(len), block_size(len - 1));
            assert!(size >= len && size - len < MEDIUM_STEP.max(len / SIZES_PER_DOUBLING));
            assert_eq!(block_size(size), size);
            let steps = class_index(size) - class_index(smaller);
            assert_eq!(steps, usize::from(size != smaller), "{len}");
        }
    }

    #[test]
    fn only_small_and_frequent_sizes_get_slabs() {
        let (never, slabs) = (Slabs::default(), enabled());
        for _ in 0..2 {
            for _ in 0..WAIT_FOR_FIRST {
                assert!(Block::new(&slabs, 20, 0).is_none());
            }
            assert!(Block::new(&slabs, 20, 0).is_some());
        }
        for _ in 0..=WAIT_FOR_FIRST {
            assert!(Block::new(&slabs, LARGEST + 1, 0).is_none());
            assert!(Block::new(&never, 20, 0).is_none());
        }
    }

    #[test]
    fn the_size_of_a_partition_limits_its_medium_sizes() {
        let slabs = enabled();
        let block = |len| (0..=WAIT_FOR_FIRST).find_map(|_| Block::new(&slabs, len, 0));
        assert!(block(150).is_none(), "the global allocator has this size");
        let (first, second) = (block(130), block(170));
        assert!(first.is_some() && second.is_some() && block(200).is_none());
        drop(first);
        assert!(block(200).is_some());
    }

    #[test]
    fn moving_sparse_blocks_once_fills_the_slabs() {
        let (slabs, each) = (enabled(), (SLAB - size_of::<Slab>()) / 20);
        let all = (0..400).filter_map(|_| Block::new(&slabs, 20, 1));
        let mut blocks: Vec<Block> = all.collect();
        assert_eq!(slabs_of(&blocks), blocks.len().div_ceil(each));
        blocks = blocks.into_iter().step_by(5).collect();
        for block in &mut blocks {
            // SAFETY: the block is in use.
            if unsafe { is_sparse(block.0) } {
                *block = Block::new(&slabs, 20, 2).expect("the first slab has room");
            }
        }
        assert_eq!(slabs_of(&blocks), blocks.len().div_ceil(each));
    }
}
