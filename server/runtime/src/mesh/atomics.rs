//! Synchronization primitives of the mesh: those of the standard library, or loom's, which tries all interleavings.

#[cfg(loom)]
pub(super) use loom::sync::{
    Mutex, MutexGuard,
    atomic::{AtomicBool, AtomicU64, Ordering, fence},
};
pub(super) use std::sync::Arc;
#[cfg(not(loom))]
pub(super) use std::sync::{
    Mutex, MutexGuard,
    atomic::{AtomicBool, AtomicU64, Ordering, fence},
};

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
            crate::thread::pause();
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
