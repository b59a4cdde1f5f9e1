//! The global allocator: jemalloc with size classes of 8 bytes up to 64, and its statistics.
//!
//! The classes result from LG_QUANTUM=3, set in `.cargo/config.toml` when jemalloc is built. With it, plain allocations are
//! aligned to 8 bytes only, so larger alignments are requested explicitly.
//!
//! A freed block returns to the arena that it came from, but partitions change their cores. So:
//! - Blocks that share their pages with others come from one common arena, in which any core can fill the gaps. Each thread's
//!   cache takes and returns them in batches, and each size has its own lock.
//! - Blocks of whole pages leave no gaps, and would need a lock each. They come from the core's own arena (`use_own_arena`). So do
//!   the slabs with the small entries of a partition.

mod compaction;

pub use compaction::Compaction;

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::ffi::{CStr, CString, c_int, c_void};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicI64, AtomicPtr, Ordering};

use engine::keyspace::slabs;
use engine::table::size_class::{PAGE, size_class};
use parking_lot::Mutex;
use tikv_jemalloc_ctl::thread::ThreadLocal;
use tikv_jemalloc_ctl::{epoch, raw, stats, thread};
use tikv_jemalloc_sys as jemalloc;

/// Alignment of plain allocations: 1 << LG_QUANTUM.
const PLAIN_ALIGN: usize = 8;

/// Size in bytes up to which a block can't grow or shrink in place beyond its size class, as it shares its pages with others.
const MOST_COPIED: usize = 2 * PAGE;

/// Number of the arena that all threads share.
const COMMON_ARENA: u32 = 0;

/// Time for which unused pages are kept for reuse, in milliseconds.
const KEPT: isize = 250;

/// Options that jemalloc reads before main; `_RJEM_MALLOC_CONF` in the environment overrides them. One automatic arena, no
/// background threads, and unused pages returned after 250 ms. A shorter time would not be slower, but a second kept a tenth of
/// `maxmemory` more in memory while values of all sizes come and go. `cache_oblivious` is off: its extra page for each large
/// block would leave a gap after each slab of the keyspace. Only free runs of 64 MiB are returned at once: with
/// the default of 8 MiB, the pages of replaced large values would be returned and faulted in again all the time.
macro_rules! options {
    ($more:literal) => {
        concat!(
            "narenas:1,background_thread:false,dirty_decay_ms:250,muzzy_decay_ms:0,cache_oblivious:false,oversize_threshold:67108864,abort_conf:false",
            $more,
            "\0"
        )
        .as_ptr()
        .cast_mut()
    };
}

// SAFETY: the name and type jemalloc declares for its options: a pointer to a C string, which it only reads.
#[unsafe(export_name = "_rjem_malloc_conf")]
static OPTIONS: AtomicPtr<u8> = AtomicPtr::new(options!(""));

// SAFETY: the loader calls the functions of this section before main. Their number puts this one before jemalloc's own, and it
// allocates nothing.
#[unsafe(link_section = ".init_array.00200")]
#[used]
static CHOOSE_OPTIONS: extern "C" fn() = choose_options;

/// jemalloc keeps the addresses of returned pages. Under a limit of address space, the gaps that small values leave would then
/// keep large ones from being stored.
extern "C" fn choose_options() {
    if super::address_space::should_unmap_gaps() {
        OPTIONS.store(options!(",retain:false"), Ordering::Relaxed);
    }
}

#[global_allocator]
static ALLOCATOR: Jemalloc = Jemalloc;

/// jemalloc as Rust's allocator.
struct Jemalloc;

thread_local! {
    /// Flags for jemalloc: 0 uses this thread's cache of blocks, and `MALLOCX_TCACHE_NONE` bypasses it during a [`Compaction`].
    static CACHE: Cell<c_int> = const { Cell::new(0) };
/// Number of the arena for this thread's blocks of whole pages, if it is a core.
static OWN_ARENA: Cell<Option<u32>> = const { Cell::new(None) };
/// True while this thread counts in [`WITHOUT_RETENTION`].
static RETAINS_NOTHING: Cell<bool> = const { Cell::new(false) };
}

#[inline]
fn flags(layout: Layout) -> c_int {
    match layout.align() <= PLAIN_ALIGN {
        true => CACHE.get(),
        false => CACHE.get() | layout.align().trailing_zeros() as c_int,
    }
}

/// The flag that selects the arena for a new block; 0 for the common one.
#[inline]
fn arena_flag(size: usize) -> c_int {
    if size <= PAGE / 8 * 7 {
        0
    } else {
        arena_flag_of_large(size)
    }
}

#[inline(never)]
fn arena_flag_of_large(size: usize) -> c_int {
    // There are four size classes between two powers of two.
    let class = ((size - 1) | (size.next_power_of_two() / 8 - 1)) + 1;
    match OWN_ARENA.get() {
        Some(arena) if class.is_multiple_of(PAGE) => jemalloc::MALLOCX_ARENA(arena as usize),
        _ => 0,
    }
}

// SAFETY: jemalloc returns blocks of at least the requested size, aligned to at least 8 bytes or as the flags request. The same
// alignment is passed with a block until it is freed. Nothing here unwinds.
unsafe impl GlobalAlloc for Jemalloc {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let block = match flags(layout) | arena_flag(layout.size()) {
            // SAFETY: the caller passes a size above 0.
            0 => unsafe { jemalloc::malloc(layout.size()) },
            // SAFETY: as above.
            flags => unsafe { jemalloc::mallocx(layout.size(), flags) },
        };
        block.cast()
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        let block = match flags(layout) | arena_flag(layout.size()) {
            // SAFETY: the caller passes a size above 0.
            0 => unsafe { jemalloc::calloc(1, layout.size()) },
            // SAFETY: as above.
            flags => unsafe { jemalloc::mallocx(layout.size(), flags | jemalloc::MALLOCX_ZERO) },
        };
        block.cast()
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller passes a block of this allocator with the layout it was made for.
        unsafe { jemalloc::sdallocx(block.cast::<c_void>(), layout.size(), flags(layout)) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        if size.max(layout.size()) <= MOST_COPIED {
            // SAFETY: the caller's promises are those of this function.
            return unsafe { self.move_small(block, layout, size) };
        }
        let flags = flags(layout) | arena_flag(size);
        // SAFETY: the caller passes a block of this allocator and a size above 0.
        unsafe { jemalloc::rallocx(block.cast::<c_void>(), size, flags).cast() }
    }
}

impl Jemalloc {
    /// Resizes a small block by way of the thread's cache. `rallocx` would first look the block up, which takes longer than the copy.
    ///
    /// # Safety
    /// As for [`GlobalAlloc::realloc`].
    #[inline]
    unsafe fn move_small(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // jemalloc's classes are these or coarser ones, and it frees a block by any size of its class.
        if size_class(size) == size_class(layout.size()) {
            return block;
        }
        // SAFETY: the new size is small and above 0. Two blocks that are in use don't overlap, and both have the copied bytes.
        unsafe {
            let moved = self.alloc(Layout::from_size_align_unchecked(size, layout.align()));
            if !moved.is_null() {
                std::ptr::copy_nonoverlapping(block, moved, size.min(layout.size()));
                self.dealloc(block, layout);
            }
            moved
        }
    }
}

thread_local! {
    static COUNTERS: Option<(ThreadLocal<u64>, ThreadLocal<u64>)> =
        thread::allocatedp::read().ok().zip(thread::deallocatedp::read().ok());
    /// Bytes that count for this thread although another one has allocated them, or the reverse if negative.
    static ADOPTED: Cell<i64> = const { Cell::new(0) };
    /// Result of [`thread_allocated`] at the last call of [`take_growth`].
    static REPORTED: Cell<i64> = const { Cell::new(0) };
    /// This thread's part of [`UNUSED_IN_SLABS`].
    static PUBLISHED: Cell<i64> = const { Cell::new(0) };
}

/// Bytes in the slabs of the keyspace that hold no entry. jemalloc regards them as allocated.
static UNUSED_IN_SLABS: AtomicI64 = AtomicI64::new(0);

/// A thread updates [`UNUSED_IN_SLABS`] when its part has changed by this many bytes, so that cores rarely write to it.
const PUBLISH_STEP: u64 = 64 << 10;

/// This thread's share of the unused bytes in slabs. Publishes it if it has changed enough.
#[inline]
fn unused_in_slabs() -> i64 {
    let unused = slabs::thread_unused();
    if unused.abs_diff(PUBLISHED.get()) >= PUBLISH_STEP {
        UNUSED_IN_SLABS.fetch_add(unused - PUBLISHED.replace(unused), Ordering::Relaxed);
    }
    unused
}

/// All bytes that this thread has ever got from jemalloc, and all that it has returned.
#[inline]
pub fn thread_totals() -> (u64, u64) {
    // SAFETY: the pointers were read on this thread. On Linux jemalloc keeps the counters in the thread's static storage, which outlasts
    // all its destructors.
    let read = |(allocated, freed): (ThreadLocal<u64>, ThreadLocal<u64>)| unsafe {
        (allocated.get(), freed.get())
    };
    COUNTERS.with(|counters| counters.map_or((0, 0), read))
}

/// Bytes this thread has allocated minus those it has freed, including blocks of other threads. Exact, and as cheap as a few
/// loads. Negative on a thread that frees what others allocated. Of a slab of the keyspace, only the entries count.
#[inline]
pub fn thread_allocated() -> i64 {
    let (allocated, freed) = thread_totals();
    let own = allocated.wrapping_sub(freed) as i64;
    own - unused_in_slabs() + ADOPTED.get()
}

/// Bytes that this thread has allocated plus those that it has freed.
#[inline]
pub fn thread_turnover() -> u64 {
    let (allocated, freed) = thread_totals();
    // Deleted entries leave their slabs allocated.
    (allocated + freed).wrapping_add_signed(slabs::thread_unused())
}

/// Makes [`thread_allocated`] continue from `bytes`, for a thread that does the work of another. Returns the former value.
pub(super) fn replace_thread_allocated(bytes: i64) -> i64 {
    let former = thread_allocated();
    ADOPTED.set(ADOPTED.get() + bytes - former);
    former
}

/// The change of [`thread_allocated`] since this thread's last call, or since its start.
pub fn take_growth() -> i64 {
    let allocated = thread_allocated();
    allocated - REPORTED.replace(allocated)
}

/// The counts of a simulated thread, which shares a real one with others.
#[cfg(feature = "simulation")]
#[derive(Clone, Copy, Default)]
pub(crate) struct Account {
    allocated: i64,
    reported: i64,
}

/// Continues the counts of another simulated thread. Returns the former ones.
#[cfg(feature = "simulation")]
pub(crate) fn switch_account(account: Account) -> Account {
    Account {
        allocated: replace_thread_allocated(account.allocated),
        reported: REPORTED.replace(account.reported),
    }
}

/// Actual size of the block for a request of `size` bytes, which must be above 0.
pub fn block_size(size: usize) -> usize {
    // SAFETY: no requirement but a size above 0.
    unsafe { jemalloc::nallocx(size.max(1), 0) }
}

/// False if jemalloc was built with its default size classes. Cargo does not read `.cargo/config.toml` for `install --git`.
pub fn has_fine_size_classes() -> bool {
    block_size(24) == 24
}

/// Memory statistics of the allocator, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Figures {
    /// In allocated blocks.
    pub allocated: usize,
    /// In pages with at least one allocated block.
    pub active: usize,
    /// In pages of the allocator that occupy physical memory.
    pub resident: usize,
    /// In freed blocks that threads keep for reuse. They count as allocated.
    pub cached: usize,
}

/// Consistent statistics of one moment. Takes the allocator's locks: for reports, not for frequent calls.
pub fn figures() -> Figures {
    on_host!(|_, _| Figures::default());
    if epoch::advance().is_err() {
        return Figures::default();
    }
    let unused = usize::try_from(UNUSED_IN_SLABS.load(Ordering::Relaxed)).unwrap_or(0);
    Figures {
        allocated: stats::allocated::read().unwrap_or(0).saturating_sub(unused),
        active: stats::active::read().unwrap_or(0),
        resident: stats::resident::read().unwrap_or(0),
        // SAFETY: the figure is a `size_t`. 4096 means all arenas.
        cached: unsafe { raw::read(b"stats.arenas.4096.tcache_bytes\0") }.unwrap_or(0),
    }
}

/// Resident memory of the process in bytes; 0 without /proc.
pub fn rss() -> usize {
    resident().all
}

/// The part of [`rss`] that no file backs, so that the kernel can't drop it. It is 0 on a simulated machine.
pub fn anonymous_rss() -> usize {
    simulated!(|_| 0);
    resident().anonymous()
}

/// Bytes of resident memory.
#[derive(Default)]
pub struct Resident {
    /// As [`rss`].
    pub all: usize,
    of_files: usize,
}

impl Resident {
    /// As [`anonymous_rss`].
    pub fn anonymous(&self) -> usize {
        simulated!(|_| 0);
        self.all.saturating_sub(self.of_files)
    }
}

/// Reads the resident memory of the process.
pub fn resident() -> Resident {
    on_host!(|_, _| Resident::default());
    // The file stays open, as clients may take all descriptors.
    static STATM: LazyLock<Option<File>> = LazyLock::new(|| File::open("/proc/self/statm").ok());
    let mut text = [0; 128];
    let len = STATM
        .as_ref()
        .and_then(|file| file.read_at(&mut text, 0).ok())
        .unwrap_or(0);
    let field = |index| {
        let pages: usize = str::from_utf8(&text[..len])
            .ok()?
            .split(' ')
            .nth(index)?
            .parse()
            .ok()?;
        Some(pages * rustix::param::page_size())
    };
    Resident {
        all: field(1).unwrap_or(0),
        of_files: field(2).unwrap_or(0),
    }
}

/// jemalloc's own statistics as text, for MEMORY MALLOC-STATS.
pub fn report() -> Vec<u8> {
    let mut text = Vec::new();
    // The writer is a vector and cannot fail.
    let _ = tikv_jemalloc_ctl::stats_print::stats_print(&mut text, Default::default());
    text
}

/// Name and version of the allocator, for INFO.
pub fn name() -> String {
    let version = tikv_jemalloc_ctl::version::read().unwrap_or_default();
    format!("jemalloc-{}", version.split('-').next().unwrap_or_default())
}

/// Returns all unused pages to the kernel at once.
pub fn purge() {
    // 4096 means all arenas.
    run_command(c"arena.4096.purge");
}

/// Returns pages that this thread's arena has not used for its [`Retention`]. jemalloc itself does this only when the arena
/// is used, so an idle core would keep its freed memory.
pub fn return_unused() {
    OWN_DECAY.with(|decay| decay.map(ArenaCommand::run));
}

/// Empties this thread's cache of freed blocks, which keeps their pages in use.
pub fn flush_cache() {
    run_command(c"thread.tcache.flush");
}

/// Returns all unused pages of this thread's arena at once.
pub fn return_unused_now() {
    let arena = OWN_ARENA.get().unwrap_or(COMMON_ARENA);
    if let Ok(name) = CString::new(format!("arena.{arena}.purge")) {
        run_command(&name);
    }
}

/// Number of threads that have chosen [`Retention::None`]. The common arena keeps no pages while there are any.
static WITHOUT_RETENTION: Mutex<usize> = Mutex::new(0);

/// Time for which an arena keeps unused pages for reuse.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Retention {
    /// Pages are returned as soon as they are unused, also those of the common arena.
    None,
    /// As `None`, but only for the core's own arena. Other cores free the blocks of a parked core, and can't reuse their pages.
    Parked,
    /// A quarter of a second.
    #[default]
    Usual,
    /// Several seconds. The number of large blocks in use varies so much that the usual time returns pages which are needed
    /// again soon.
    Long,
}

/// Sets the retention of this thread's arena. This returns the pages that are unused now.
pub fn set_retention(retention: Retention) {
    let kept = match retention {
        Retention::None | Retention::Parked => 0,
        Retention::Usual => KEPT,
        Retention::Long => 20 * KEPT,
    };
    let Some(arena) = OWN_ARENA.get() else { return };
    set_decay(arena, kept);
    let retains_nothing = retention == Retention::None;
    if RETAINS_NOTHING.replace(retains_nothing) != retains_nothing {
        let mut threads = WITHOUT_RETENTION.lock();
        *threads = if retains_nothing {
            *threads + 1
        } else {
            *threads - 1
        };
        set_decay(COMMON_ARENA, if *threads > 0 { 0 } else { KEPT });
    }
}

fn set_decay(arena: u32, millis: isize) {
    let name = format!("arena.{arena}.dirty_decay_ms\0");
    // SAFETY: the option is an `ssize_t`. A failure only means that the delay stays as it was.
    let _ = unsafe { raw::write(name.as_bytes(), millis) };
}

/// As [`return_unused`], for the common arena.
pub fn return_unused_of_common_arena() {
    SHARED_DECAY.with(|decay| decay.map(ArenaCommand::run));
}

thread_local! {
    static OWN_DECAY: Option<ArenaCommand> =
        OWN_ARENA.get().and_then(|arena| ArenaCommand::find(arena, "decay"));
    static SHARED_DECAY: Option<ArenaCommand> = ArenaCommand::find(COMMON_ARENA, "decay");
}

/// A jemalloc command for one arena, with its name already resolved. Idle cores run it several times a second, and resolving
/// the name costs more than the command.
#[derive(Clone, Copy)]
struct ArenaCommand([usize; 3]);

impl ArenaCommand {
    fn find(arena: u32, command: &str) -> Option<ArenaCommand> {
        let name = CString::new(format!("arena.{arena}.{command}")).ok()?;
        let (mut path, mut len) = ([0; 3], 3);
        // SAFETY: `path` has room for `len` numbers.
        let status =
            unsafe { jemalloc::mallctlnametomib(name.as_ptr(), path.as_mut_ptr(), &raw mut len) };
        (status == 0 && len == 3).then_some(ArenaCommand(path))
    }

    fn run(self) {
        // SAFETY: the path was resolved by jemalloc. Nothing is read or written.
        unsafe {
            jemalloc::mallctlbymib(
                self.0.as_ptr(),
                self.0.len(),
                std::ptr::null_mut(),
                std::ptr::null_mut(),
                std::ptr::null_mut(),
                0,
            );
        }
    }
}

/// Runs a jemalloc command without arguments.
fn run_command(command: &CStr) {
    // SAFETY: nothing is read or written.
    unsafe {
        jemalloc::mallctl(
            command.as_ptr(),
            std::ptr::null_mut(),
            std::ptr::null_mut(),
            std::ptr::null_mut(),
            0,
        );
    }
}

/// Lets the common arena reserve addresses in steps of at most 4 MiB. Its steps would otherwise grow with it.
pub(super) fn grow_in_small_steps() {
    let name = format!("arena.{COMMON_ARENA}.retain_grow_limit\0");
    // SAFETY: the option is a `size_t`. After a failure the steps stay as they were.
    let _ = unsafe { raw::write(name.as_bytes(), 4_usize << 20) };
}

/// Gives this thread an arena for its blocks of whole pages. If there is no memory for one, it keeps the common arena.
pub(super) fn use_own_arena() {
    // An arena keeps the addresses of its freed pages, and no other arena can use them.
    if super::address_space::limit().is_some() {
        return;
    }
    // SAFETY: `arenas.create` returns an `unsigned`.
    OWN_ARENA.set(unsafe { raw::read::<u32>(b"arenas.create\0") }.ok());
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::keyspace::{Database, HashSeed, Key};
    use engine::table::size_class::block_bytes;
    use engine::value::NewValue;

    #[test]
    fn size_classes_are_eight_bytes_apart() {
        let classes = [(1, 8), (17, 24), (33, 40), (49, 56), (56, 56), (57, 64)];
        for (size, class) in classes {
            assert_eq!(
                block_size(size),
                class,
                "is JEMALLOC_SYS_WITH_LG_QUANTUM=3 in force?"
            );
        }
    }

    #[test]
    fn values_count_the_blocks_that_they_get() {
        for size in (1..20_000).chain((20_000..3_000_000).step_by(997)) {
            assert_eq!(block_bytes(size), block_size(size), "{size}");
        }
    }

    #[test]
    fn a_resized_block_keeps_its_bytes_and_has_the_size_of_a_new_one() {
        let sizes = [1, 8, 9, 24, 65, 80, 81, PAGE, MOST_COPIED, MOST_COPIED + 1];
        for (old, new) in sizes
            .into_iter()
            .flat_map(|old| sizes.map(|new| (old, new)))
        {
            let before = thread_allocated();
            let mut bytes = Vec::from_iter((0..old).map(|at| at as u8));
            bytes.truncate(new);
            bytes.reserve_exact(new - bytes.len());
            bytes.shrink_to(new);
            assert_eq!(
                thread_allocated() - before,
                block_size(new) as i64,
                "{old} to {new}"
            );
            assert!(
                bytes
                    .iter()
                    .copied()
                    .eq((0..old.min(new)).map(|at| at as u8))
            );
            drop(bytes);
            assert_eq!(thread_allocated(), before, "{old} to {new}");
        }
    }

    #[test]
    fn options_are_in_force() {
        assert!(!tikv_jemalloc_ctl::opt::background_thread::read().unwrap());
        // SAFETY: the types of these options in jemalloc's manual.
        let (arenas, decay) = unsafe {
            (
                raw::read::<u32>(b"opt.narenas\0").unwrap(),
                raw::read::<isize>(b"opt.dirty_decay_ms\0").unwrap(),
            )
        };
        assert_eq!((arenas, decay), (1, KEPT));
    }

    #[test]
    fn great_alignments_are_kept() {
        for align in [1, 8, 16, 64, 4096] {
            for size in [1, 24, 40, 56, 100, 5000] {
                let layout = Layout::from_size_align(size, align).unwrap();
                // SAFETY: a layout of more than 0 bytes; each block is resized and freed with the layout it has.
                unsafe {
                    let block = ALLOCATOR.alloc_zeroed(layout);
                    assert!(!block.is_null() && block.addr().is_multiple_of(align));
                    assert_eq!(*block, 0);
                    *block = 7;
                    let block = ALLOCATOR.realloc(block, layout, size * 3);
                    assert!(!block.is_null() && block.addr().is_multiple_of(align));
                    assert_eq!(*block, 7);
                    let layout = Layout::from_size_align(size * 3, align).unwrap();
                    ALLOCATOR.dealloc(block, layout);
                }
            }
        }
    }

    #[test]
    fn only_blocks_of_whole_pages_come_from_the_own_arena() {
        std::thread::spawn(|| {
            use_own_arena();
            for size in 1..20 * PAGE {
                assert_eq!(
                    arena_flag(size) != 0,
                    block_size(size).is_multiple_of(PAGE),
                    "{size}"
                );
            }
        })
        .join()
        .unwrap();
    }

    #[test]
    fn a_thread_counts_its_blocks() {
        std::thread::spawn(|| {
            use_own_arena();
            let before = thread_allocated();
            let block = vec![1u8; 100_000];
            let grown = thread_allocated() - before;
            assert_eq!(grown, block_size(100_000) as i64);
            drop(block);
            assert_eq!(thread_allocated(), before);
        })
        .join()
        .unwrap();
    }

    #[test]
    fn entries_count_with_their_exact_size() {
        let seed = HashSeed(1);
        let mut database = Database::new(seed);
        let mut store_all = |value: &[u8]| {
            for number in 0..100_000 {
                let key = format!("key:{number:012}");
                let value = NewValue::from_bytes(value);
                database.put(Key::new(key.as_bytes(), seed), value, None, 0);
            }
            thread_allocated()
        };
        let before = store_all(&[b'x'; 32]);
        let grown = store_all(&[b'x'; 33]) - before;
        // The first few thousand entries are not in slabs, and keep their size class.
        assert!((90_000..=100_000).contains(&grown), "{grown}");
        assert!(PUBLISHED.get().abs_diff(slabs::thread_unused()) < PUBLISH_STEP);
    }

    #[test]
    fn figures_are_plausible() {
        let block = vec![1u8; 32 << 20];
        let figures = figures();
        assert!(figures.allocated >= block.len());
        assert!(figures.active >= figures.allocated && figures.resident >= figures.active);
        assert!(rss() >= block.len());
        drop(block);
        purge();
        assert!(super::figures().allocated < figures.allocated);
    }
}
