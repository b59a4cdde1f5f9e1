//! The limit of address space, `ulimit -v`. It counts reserved addresses, not the memory behind them. Reserving generously is
//! free without such a limit, so each part that does so asks this module.

use rustix::fs::{Mode, OFlags};
use rustix::process::{Resource, getrlimit};

/// Buffers that are reserved for bursts take at most one part in this many of the limit, for each kind.
const SHARE_OF_BUFFERS: u64 = 32;

/// Bytes of memory that make at most one mapping, even if half of all pages are freed at random.
const BYTES_PER_MAPPING: u64 = 16 << 10;

/// The limit in bytes, if there is one. `ulimit -d` counts nearly the same mappings.
pub fn limit() -> Option<u64> {
    let limits = [Resource::As, Resource::Data].map(|resource| getrlimit(resource).current);
    limits.into_iter().flatten().min()
}

/// Bytes that the process may reserve for one kind of buffers.
pub fn room_for_buffers() -> u64 {
    limit().map_or(u64::MAX, |limit| limit / SHARE_OF_BUFFERS)
}

/// True if there is a limit, and the process may have enough mappings to unmap each gap in that much memory. Beyond
/// `vm.max_map_count` no mapping could be made at all. Allocates nothing, as it is called before the allocator is ready.
pub(crate) fn should_unmap_gaps() -> bool {
    limit().is_some_and(|limit| max_mappings() >= Some(limit / BYTES_PER_MAPPING))
}

fn max_mappings() -> Option<u64> {
    let flags = OFlags::RDONLY | OFlags::CLOEXEC;
    let file = rustix::fs::open(c"/proc/sys/vm/max_map_count", flags, Mode::empty()).ok()?;
    let mut text = [0; 24];
    let len = rustix::io::read(file, &mut text).ok()?;
    str::from_utf8(&text[..len]).ok()?.trim().parse().ok()
}

/// Keeps the allocators from reserving more than they use, if there is a limit. To be called before any thread starts.
pub fn economize() {
    if limit().is_none() {
        return;
    }
    super::allocator::grow_in_small_steps();
    // glibc would reserve 64 MiB for each thread that calls it, as each does at its start.
    #[cfg(target_env = "gnu")]
    // SAFETY: the call only sets a number, and no other thread uses the allocator.
    unsafe {
        libc::mallopt(libc::M_ARENA_MAX, 1);
    }
}
