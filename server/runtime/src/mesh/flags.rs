//! Flags of flushing cores. Together with the clock they are all the synchronization that one order among cores needs.
//!
//! Invariants:
//! - A core's counter is odd exactly while the core flushes; only that core writes it.
//! - A sender raises its flag, then executes a full barrier, then reads the clock for the stamp. A receiver reads the clock,
//!   then executes a full barrier, then checks the flags. So at least one of two cores sees the other: a receiver that finds
//!   the flag down has read its clock before the sender reads the stamp, which is therefore later than the receiver's time.
//! - Every store is a Release and every load an Acquire: a core that sees the end of a flush sees what it published.

use super::atomics::{AtomicU32, Ordering, Padded, Timeout, fence};
use engine::order::ShardId;

/// A counter for each core, in cache lines of its own.
///
/// A plain flag would not do: a receiver could miss that a core lowered it and raised it again, and would wait for the second
/// flush, too.
#[derive(Debug)]
pub(crate) struct Flags {
    flushes: Box<[Padded<AtomicU32>]>,
}

impl Flags {
    /// Flags for `cores` cores, none of which is flushing.
    pub(crate) fn new(cores: u16) -> Self {
        Self {
            flushes: (0..cores).map(|_| Padded::new(AtomicU32::new(0))).collect(),
        }
    }

    /// Marks `me` as flushing until [`Flags::lower`], for all cores that read the clock from now on.
    pub(super) fn raise(&self, me: ShardId) {
        let flag = &self.flushes[me.index()];
        let count = flag.load(Ordering::Relaxed);
        debug_assert_eq!(count & 1, 0, "a flush began within a flush");
        flag.store(count.wrapping_add(1), Ordering::Release);
        fence(Ordering::SeqCst);
    }

    /// Marks the flush of `me` as published.
    pub(super) fn lower(&self, me: ShardId) {
        let flag = &self.flushes[me.index()];
        flag.store(
            flag.load(Ordering::Relaxed).wrapping_add(1),
            Ordering::Release,
        );
    }

    /// Waits for every flush of another core that may have read its stamp before the caller last read the clock.
    pub(super) fn wait_for_others(&self, me: ShardId) {
        fence(Ordering::SeqCst);
        for (other, flag) in self.flushes.iter().enumerate() {
            if other == me.index() {
                continue;
            }
            let seen = flag.load(Ordering::Acquire);
            let mut timeout = Timeout::default();
            while seen & 1 == 1 && flag.load(Ordering::Acquire) == seen {
                timeout.wait();
            }
        }
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;
    use std::sync::atomic::AtomicBool;

    #[test]
    fn only_flushes_of_other_cores_are_waited_for() {
        let flags = Flags::new(3);
        flags.raise(ShardId(1));
        flags.wait_for_others(ShardId(1));
        let done = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let waiting = scope.spawn(|| {
                flags.wait_for_others(ShardId(0));
                assert!(done.load(Ordering::Relaxed));
            });
            std::thread::sleep(std::time::Duration::from_millis(20));
            done.store(true, Ordering::Relaxed);
            flags.lower(ShardId(1));
            waiting.join().unwrap();
        });
        flags.wait_for_others(ShardId(2));
    }
}
