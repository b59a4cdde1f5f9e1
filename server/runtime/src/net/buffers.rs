//! Receive buffers of a core's sockets, provided to the kernel in a ring.
//!
//! ```text
//! entries (page aligned, one mapping):  | 0: addr len bid tail | 1: addr len bid - | .. | most-1 |     16 bytes each
//! memory (another mapping):             | buffer 0 | buffer 1 | ..                | buffer most-1 |
//! ```
//!
//! The tail is a counter modulo 2^16 that is stored in the padding of entry 0 (see io_uring_register_buf_ring(3)).
//!
//! The kernel uses buffers in ring order, so it touches every buffer in the ring sooner or later. To keep an idle core small,
//! only some buffers are added at first. When they run out their number doubles, up to `most`. Memory touched by a burst is
//! returned to the kernel after a period in which not all buffers were needed.
//!
//! Invariant: a buffer is either in the ring, where the kernel may write to it, or out of it, where this core may use it.

use super::kernel::Kernel;
use super::uring::Ring;
use io_uring::types::BufRingEntry;
use rustix::mm::{Advice, MapFlags, ProtFlags};
use std::ffi::c_void;
use std::ptr::NonNull;
use std::sync::atomic::{AtomicU16, AtomicUsize, Ordering};

/// ID of the only buffer group of the ring.
pub(super) const GROUP: u16 = 0;

/// Number of buffers up to which a ring grows however few its connections are.
const ENOUGH_FOR_FEW: usize = 64;

/// Sum of [`Buffers::filled`] of all threads, in bytes.
static RESIDENT: AtomicUsize = AtomicUsize::new(0);

/// Resident bytes of the receive buffers of all threads.
pub fn resident_receive_buffers() -> usize {
    simulated!(|_| 0);
    RESIDENT.load(Ordering::Relaxed)
}

pub(super) struct Buffers {
    /// Ring shared with the kernel; None for epoll, which takes buffers from `free`.
    entries: Option<Mapping>,
    /// Free buffers for epoll.
    free: Vec<u16>,
    memory: Mapping,
    /// Size of a buffer in bytes.
    size: usize,
    /// Number of entries of the ring, a power of two.
    most: u16,
    /// Number of buffers ever added to the ring; their IDs are below this.
    known: u16,
    tail: u16,
    /// Number of buffers returned since the last release.
    used: u32,
    /// True if earlier use may have left memory behind the buffers.
    are_touched: bool,
    /// For each added buffer, the bytes of the pages that input has filled since the last release.
    filled: Vec<usize>,
}

impl Buffers {
    /// # Errors
    /// Out of memory, or the kernel refuses the registration.
    pub(super) fn new(
        kernel: &Kernel,
        size: usize,
        first: u16,
        most: u16,
    ) -> std::io::Result<Self> {
        let most = most.clamp(1, 1 << 14).next_power_of_two();
        let entries = match kernel {
            Kernel::Ring(ring) => Some(register(ring, most)?),
            _ => None,
        };
        let memory = Mapping::new(usize::from(most) * size)?;
        let mut buffers = Buffers {
            entries,
            free: Vec::new(),
            memory,
            size,
            most,
            known: 0,
            tail: 0,
            used: 0,
            are_touched: false,
            filled: Vec::new(),
        };
        buffers.add(first);
        buffers.publish();
        Ok(buffers)
    }

    /// First `len` bytes of buffer `id`, which the kernel has just filled.
    pub(super) fn bytes(&mut self, id: u16, len: usize) -> &mut [u8] {
        if id >= self.known {
            return &mut [];
        }
        // SAFETY: within the mapping, which was zeroed at first. The buffer stays out of
        // the ring until `give_back`, which needs `&mut self` and so ends this borrow.
        unsafe {
            let start = self.memory.start.as_ptr().add(usize::from(id) * self.size);
            std::slice::from_raw_parts_mut(start, len.min(self.size))
        }
    }

    /// Takes a free buffer for epoll to fill. Adds buffers if none is free.
    pub(super) fn take_or_grow(&mut self) -> Option<(u16, &mut [u8])> {
        if self.free.is_empty() {
            self.grow();
        }
        let id = self.free.pop()?;
        // SAFETY: within the mapping, which was zeroed at first. No other code uses the buffer until `put_back` or `give_back`,
        // which need `&mut self` and so end this borrow.
        let bytes = unsafe {
            let start = self.memory.start.as_ptr().add(usize::from(id) * self.size);
            std::slice::from_raw_parts_mut(start, self.size)
        };
        Some((id, bytes))
    }

    /// Returns an unused buffer of [`Buffers::take_or_grow`].
    pub(super) fn put_back(&mut self, id: u16) {
        debug_assert!(!self.free.contains(&id), "buffer {id} was returned twice");
        self.free.push(id);
    }

    /// Counts the pages that `len` bytes of input have made resident in buffer `id`.
    #[inline]
    pub(super) fn note_filled(&mut self, id: u16, len: usize) {
        if let Some(filled) = self.filled.get_mut(usize::from(id))
            && len > *filled
        {
            let bytes = len
                .next_multiple_of(rustix::param::page_size())
                .min(self.size);
            RESIDENT.fetch_add(bytes - std::mem::replace(filled, bytes), Ordering::Relaxed);
        }
    }

    fn forget_filled(&mut self) {
        let bytes = self.filled.iter_mut().map(std::mem::take).sum();
        RESIDENT.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// Returns a buffer to the ring. The kernel sees it after [`Buffers::publish`].
    pub(super) fn give_back(&mut self, id: u16) {
        debug_assert!(!self.free.contains(&id), "buffer {id} was returned twice");
        if id < self.known {
            self.place(id);
            self.used = self.used.saturating_add(1);
        }
    }

    /// Returns the memory behind the buffers to the kernel if fewer were used since the last call than exist. To be called some
    /// times a second, when no buffer is in use by this core.
    pub(super) fn release_unused(&mut self) {
        let used = std::mem::take(&mut self.used);
        self.are_touched |= used > 0;
        if !self.are_touched || used >= u32::from(self.known) {
            return;
        }
        self.are_touched = false;
        self.forget_filled();
        let len = usize::from(self.known) * self.size;
        // SAFETY: within the mapping, and private. This core has no reference into it, as borrows of `self` have ended. The
        // kernel writes to buffers only while this thread is in io_uring_enter(2), because the ring defers all work until then.
        let _ = unsafe {
            rustix::mm::madvise(
                self.memory.start.as_ptr().cast::<c_void>(),
                len,
                Advice::LinuxDontNeed,
            )
        };
    }

    /// Adds buffers unless there are enough for this many connections. Returns true if it has. One
    /// fast sender would otherwise fill any number of them.
    pub(super) fn grow_for(&mut self, connections: usize) -> bool {
        let wanted = (2 * connections).max(ENOUGH_FOR_FEW).min(self.most.into());
        let grows = usize::from(self.known) < wanted;
        if grows {
            self.grow();
        }
        grows
    }

    /// Doubles the number of buffers, up to `most`.
    fn grow(&mut self) {
        self.add(self.known.max(1));
    }

    /// Makes returned buffers visible to the kernel.
    pub(super) fn publish(&mut self) {
        let Some(entries) = &self.entries else { return };
        // SAFETY: the tail of entry 0 is in the mapping, aligned to 2, and accessed only through atomics. This core is its only
        // writer.
        let tail = unsafe {
            let tail = BufRingEntry::tail(entries.start.as_ptr().cast::<BufRingEntry>());
            AtomicU16::from_ptr(tail.cast_mut())
        };
        tail.store(self.tail, Ordering::Release);
    }

    fn add(&mut self, count: u16) {
        for _ in 0..count.min(self.most - self.known) {
            let id = self.known;
            self.known += 1;
            self.filled.push(0);
            self.place(id);
        }
    }

    fn place(&mut self, id: u16) {
        let Some(entries) = &self.entries else {
            return self.free.push(id);
        };
        let index = usize::from(self.tail & (self.most - 1));
        // SAFETY: both addresses are within their mappings. There are at most `most` buffers and none is in the ring twice, so
        // the kernel has already read the entry at the tail. Its tail field is not changed here.
        unsafe {
            let start = self.memory.start.as_ptr().add(usize::from(id) * self.size);
            let entry = &mut *entries.start.as_ptr().cast::<BufRingEntry>().add(index);
            entry.set_addr(start.expose_provenance() as u64);
            entry.set_len(self.size as u32);
            entry.set_bid(id);
        }
        self.tail = self.tail.wrapping_add(1);
    }

    /// Prevents unmapping, for a ring that did not return all buffers.
    pub(super) fn leak(&mut self) {
        if let Some(entries) = &mut self.entries {
            entries.len = 0;
        }
        self.memory.len = 0;
    }
}

impl Drop for Buffers {
    fn drop(&mut self) {
        self.forget_filled();
    }
}

/// Registers a ring of `most` buffers with the kernel and returns its memory.
fn register(ring: &Ring, most: u16) -> std::io::Result<Mapping> {
    let entries = Mapping::new(usize::from(most) * size_of::<BufRingEntry>())?;
    // SAFETY: page-aligned zeroed memory for `most` entries; `Net` keeps it mapped until the ring is gone.
    unsafe {
        ring.submitter().register_buf_ring_with_flags(
            entries.start.as_ptr().expose_provenance() as u64,
            most,
            GROUP,
            0,
        )?;
    }
    Ok(entries)
}

/// Private zeroed pages, allocated on first touch.
struct Mapping {
    start: NonNull<u8>,
    len: usize,
}

impl Mapping {
    fn new(len: usize) -> std::io::Result<Self> {
        let flags = MapFlags::PRIVATE | MapFlags::NORESERVE;
        let access = ProtFlags::READ | ProtFlags::WRITE;
        // SAFETY: a fresh mapping at an address the kernel chooses overlaps nothing.
        let start =
            unsafe { rustix::mm::mmap_anonymous(std::ptr::null_mut(), len, access, flags)? };
        let start = NonNull::new(start.cast::<u8>()).ok_or(std::io::ErrorKind::OutOfMemory)?;
        let mapping = Mapping { start, len };
        // A huge page would let the first byte occupy 2 MiB. Kernels without huge pages refuse the advice, which does no harm.
        // SAFETY: advice about our own mapping that does not change its contents.
        let _ = unsafe {
            rustix::mm::madvise(
                start.as_ptr().cast::<c_void>(),
                len,
                Advice::LinuxNoHugepage,
            )
        };
        Ok(mapping)
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        if self.len > 0 {
            // SAFETY: the whole mapping. No reference to it is left: borrows of `Buffers` have ended, and the kernel stopped
            // using it when the ring was closed.
            let _ = unsafe { rustix::mm::munmap(self.start.as_ptr().cast::<c_void>(), self.len) };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffers_grow_up_to_their_limit() {
        let ring = Kernel::Ring(Ring::new(8).unwrap());
        let mut buffers = Buffers::new(&ring, 4096, 4, 16).unwrap();
        assert_eq!((buffers.known, buffers.tail), (4, 4));
        buffers.grow();
        buffers.grow();
        buffers.grow();
        assert_eq!((buffers.known, buffers.tail), (16, 16));
        assert_eq!(buffers.bytes(15, 9999).len(), 4096);
        assert!(buffers.bytes(16, 1).is_empty());
        buffers.give_back(99);
        assert_eq!(buffers.tail, 16);
    }

    #[test]
    fn unused_memory_is_returned() {
        let ring = Kernel::Ring(Ring::new(8).unwrap());
        let mut buffers = Buffers::new(&ring, 4096, 4, 16).unwrap();
        let write = |buffers: &mut Buffers, id: u16| {
            // SAFETY: the test plays the kernel, and no borrow of the buffers exists.
            unsafe { *buffers.memory.start.as_ptr().add(usize::from(id) * 4096) = 7 };
            buffers.give_back(id);
        };
        (0..4).for_each(|id| write(&mut buffers, id));
        buffers.release_unused();
        assert_eq!(
            buffers.bytes(3, 1),
            [7],
            "a buffer that was used since the last call keeps its memory"
        );
        buffers.release_unused();
        assert_eq!(buffers.bytes(3, 1), [0]);
        write(&mut buffers, 2);
        buffers.release_unused();
        assert_eq!(buffers.bytes(2, 1), [0]);
    }
}
