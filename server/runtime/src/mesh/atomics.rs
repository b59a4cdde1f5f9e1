//! Synchronization primitives of the mesh: those of the standard library, or loom's, which tries all interleavings.

#[cfg(loom)]
pub(super) use loom::{
    cell::UnsafeCell,
    sync::Arc,
    sync::atomic::{AtomicU32, AtomicU64, AtomicUsize, Ordering, fence},
};
#[cfg(not(loom))]
pub(super) use std::sync::{
    Arc,
    atomic::{AtomicU32, AtomicU64, AtomicUsize, Ordering, fence},
};

use std::ops::Deref;

/// A cell that two cores access in turns. It has loom's interface, so that loom can check that accesses never overlap.
#[cfg(not(loom))]
#[derive(Debug)]
pub(super) struct UnsafeCell<T>(std::cell::UnsafeCell<T>);

#[cfg(not(loom))]
impl<T> UnsafeCell<T> {
    pub(super) fn new(value: T) -> Self {
        Self(std::cell::UnsafeCell::new(value))
    }

    /// Passes a pointer to the contents for writing. The caller must ensure exclusive access before it dereferences the
    /// pointer.
    #[inline]
    pub(super) fn with_mut<R>(&self, access: impl FnOnce(*mut T) -> R) -> R {
        access(self.0.get())
    }
}

/// A value in cache lines of its own: two, because processors fetch lines in pairs.
#[derive(Debug, Default)]
#[repr(align(128))]
pub(super) struct Padded<T>(T);

impl<T> Padded<T> {
    pub(super) fn new(value: T) -> Self {
        Self(value)
    }
}

impl<T> Deref for Padded<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

/// Back-off while waiting for another core: first spins, then yields the processor, as the other core is probably not running.
#[derive(Default)]
pub(super) struct Timeout {
    rounds: u32,
}

impl Timeout {
    /// Number of spins, about a microsecond.
    #[cfg(not(loom))]
    const ROUNDS: u32 = 64;

    #[cfg(not(loom))]
    pub(super) fn wait(&mut self) {
        if self.rounds < Self::ROUNDS {
            self.rounds += 1;
            std::hint::spin_loop();
        } else {
            crate::thread::yield_now();
        }
    }

    #[cfg(loom)]
    pub(super) fn wait(&mut self) {
        self.rounds += 1;
        loom::thread::yield_now();
    }
}
