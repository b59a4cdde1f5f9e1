//! Huge pages for a large heap. With pages of 4 KiB, each lookup among millions of keys also misses the processor's cache of
//! addresses, several times.
//!
//! Left to itself, the kernel would back the first byte of a range with 2 MiB, and would later fill the gaps that the allocator has
//! returned. So the server asks for a huge page only where all small pages are resident already (`MADV_COLLAPSE`). The
//! allocator would not know that a missing one has come back, and would never return it again.

use crate::clock::Instant;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const SETTINGS: &str = "/sys/kernel/mm/transparent_hugepage";
/// Size of a huge page in bytes. Kernels with larger small pages have far larger ones, which would take too long to fill.
const HUGE_PAGE: usize = 2 << 20;
const SMALL_PAGE: usize = 4 << 10;
/// A request that takes less has found a huge page in place.
const SHORTEST_COPY: Duration = Duration::from_micros(50);
/// The pause after a copy, as a multiple of the copy's time. With shorter pauses, many requests would wait for a copy.
const PAUSE_FACTOR: u32 = 20;
/// Limit of that pause. A copy may only seem long, because the thread had to wait for a processor.
const LONGEST_PAUSE: Duration = Duration::from_millis(100);
/// The number of this advice since Linux 6.1. Not all C libraries name it.
const MADV_COLLAPSE: libc::c_int = 25;

/// Keeps the kernel from choosing huge pages for this process by itself.
///
/// # Errors
/// The kernel has no such pages, or refuses the call.
pub fn set_disabled(is_disabled: bool) -> io::Result<()> {
    // SAFETY: PR_SET_THP_DISABLE only reads its second argument and accesses no memory.
    match unsafe {
        libc::prctl(
            libc::PR_SET_THP_DISABLE,
            libc::c_ulong::from(is_disabled),
            0_usize,
            0_usize,
            0_usize,
        )
    } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

/// Turns the full ranges of the heap into huge pages. `is_disabled` tells whether [`set_disabled`] is in force. It takes
/// seconds for each new GiB, so a core must not call it. It ends early once `is_cancelled` is set.
///
/// # Errors
/// This machine has no huge pages to offer, or its files about them can't be read.
pub fn collapse_full_ranges(is_disabled: bool, is_cancelled: &AtomicBool) -> io::Result<()> {
    simulated!(|_| Ok(()));
    check_support()?;
    let page_map = File::open("/proc/self/pagemap")?;
    for mapping in std::fs::read_to_string("/proc/self/maps")?
        .lines()
        .filter_map(anonymous_mapping)
    {
        let pages = mapping.start.div_ceil(HUGE_PAGE)..mapping.end / HUGE_PAGE;
        for start in pages
            .map(|page| page * HUGE_PAGE)
            .filter(|start| is_full(&page_map, *start))
        {
            if is_cancelled.load(Ordering::Relaxed) {
                return Ok(());
            }
            let began = Instant::now();
            if is_disabled {
                set_disabled(false)?;
            }
            let result = collapse(start, HUGE_PAGE);
            if is_disabled {
                set_disabled(true)?;
            }
            // The machine's free memory is in too small pieces for now. Any other refusal concerns only this range.
            if result.is_err_and(|error| error.kind() == io::ErrorKind::OutOfMemory) {
                return Ok(());
            }
            // During the copy, cores may have waited for the range or for a new page.
            let took = began.elapsed();
            if took >= SHORTEST_COPY {
                crate::thread::sleep((took * PAUSE_FACTOR).min(LONGEST_PAUSE));
            }
        }
    }
    Ok(())
}

fn check_support() -> io::Result<()> {
    let read = |name| std::fs::read_to_string(format!("{SETTINGS}/{name}"));
    if read("enabled")?.contains("[never]") {
        return Err(io::Error::other(format!("{SETTINGS}/enabled says never")));
    }
    if read("hpage_pmd_size")?.trim().parse() != Ok(HUGE_PAGE)
        || rustix::param::page_size() != SMALL_PAGE
    {
        return Err(io::Error::other("their size is not 2 MiB"));
    }
    collapse(0, 0).map_err(|_| io::Error::other("they need Linux 6.1"))
}

fn collapse(start: usize, len: usize) -> io::Result<()> {
    // SAFETY: this advice changes no contents, and fails for addresses that are not mapped.
    match unsafe { libc::madvise(std::ptr::without_provenance_mut(start), len, MADV_COLLAPSE) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

/// True if all of the huge page at `start` is resident. `mincore` would tell that, too, but systemd's usual filter of
/// system calls forbids it.
fn is_full(page_map: &File, start: usize) -> bool {
    const PRESENT: u64 = 1 << 63;
    let mut entries = [[0; size_of::<u64>()]; HUGE_PAGE / SMALL_PAGE];
    let offset = start / SMALL_PAGE * size_of::<u64>();
    page_map
        .read_exact_at(entries.as_flattened_mut(), offset as u64)
        .is_ok()
        && entries
            .iter()
            .all(|entry| u64::from_ne_bytes(*entry) & PRESENT != 0)
}

/// The addresses in a line of proc_pid_maps(5), if they are private memory without a file.
fn anonymous_mapping(line: &str) -> Option<Range<usize>> {
    let words: Vec<&str> = line.split_ascii_whitespace().collect();
    let [addresses, "rw-p", _, _, "0", ..] = words[..] else {
        return None;
    };
    let (start, end) = addresses.split_once('-')?;
    Some(usize::from_str_radix(start, 16).ok()?..usize::from_str_radix(end, 16).ok()?)
}
