//! Flags of flushing cores. Together with the clock they are all the synchronization that one order among cores needs.
//!
//! Invariants:
//! - A core's counter is odd exactly while the core flushes; only that core writes it.
//! - A sender raises its flag, then executes a full barrier, then reads the clock for the stamp. A receiver reads the clock,
//!   then executes a full barrier, then checks the flags. So at least one of two cores sees the other: a receiver that finds
//!   the flag down has read its clock before the sender reads the stamp, which is therefore later than the receiver's time.
//! - A receiver looks only at its **recent senders**, so an idle core costs it nothing. A sender joins them between raising
//!   its flag and reading the clock, with another barrier. So the same holds for a receiver that does not find it there.
//! - A receiver that forgets its senders looks at them once more, after a barrier. So a sender either finds itself forgotten
//!   and joins again, or its flush is waited for.
//! - Every store is a Release and every load an Acquire: a core that sees the end of a flush sees what it published.

use super::atomics::{AtomicU32, AtomicU64, Ordering, Padded, Timeout, fence};
use engine::order::{CoreSet, ShardId};

/// A counter for each core, in cache lines of its own.
///
/// A plain flag would not do: a receiver could miss that a core lowered it and raised it again, and would wait for the second
/// flush, too.
#[derive(Debug)]
pub(crate) struct Flags {
    flushes: Box<[Padded<AtomicU32>]>,
    /// By receiver: its recent senders, one bit each. They seldom change, so they may share cache lines.
    senders: Box<[Box<[AtomicU64]>]>,
}

impl Flags {
    /// Flags for `cores` cores, none of which is flushing.
    pub(crate) fn new(cores: u16) -> Self {
        Self {
            flushes: (0..cores).map(|_| Padded::new(AtomicU32::new(0))).collect(),
            senders: (0..cores)
                .map(|_| (0..cores.div_ceil(64)).map(|_| AtomicU64::new(0)).collect())
                .collect(),
        }
    }

    /// Marks `me` as flushing until [`Flags::lower`], for all `receivers` that read the clock from now on.
    pub(super) fn raise(&self, me: ShardId, receivers: &CoreSet) {
        let flag = &self.flushes[me.index()];
        let count = flag.load(Ordering::Relaxed);
        debug_assert_eq!(count & 1, 0, "a flush began within a flush");
        flag.store(count.wrapping_add(1), Ordering::Release);
        fence(Ordering::SeqCst);
        for receiver in receivers.iter() {
            let (word, bit) = (
                &self.senders[receiver.index()][me.index() / 64],
                1 << (me.0 % 64),
            );
            if word.load(Ordering::Acquire) & bit == 0 {
                word.fetch_or(bit, Ordering::AcqRel);
                fence(Ordering::SeqCst);
            }
        }
    }

    /// Marks the flush of `me` as published.
    pub(super) fn lower(&self, me: ShardId) {
        let flag = &self.flushes[me.index()];
        flag.store(
            flag.load(Ordering::Relaxed).wrapping_add(1),
            Ordering::Release,
        );
    }

    /// The cores that may have sent something to `me`, or may have read a stamp for that before the
    /// caller last read the clock.
    #[inline]
    pub(super) fn senders_to(&self, me: ShardId) -> impl Iterator<Item = ShardId> {
        fence(Ordering::SeqCst);
        CoreSet::members(
            self.senders[me.index()]
                .iter()
                .map(|word| word.load(Ordering::Acquire)),
        )
    }

    /// Forgets the senders to `me`, and returns them for a last look.
    pub(super) fn forget_senders_to(&self, me: ShardId) -> CoreSet {
        let words = self.senders[me.index()].iter();
        let senders = CoreSet::members(words.map(|word| word.swap(0, Ordering::AcqRel))).collect();
        fence(Ordering::SeqCst);
        senders
    }

    /// Waits until `sender` has ended the flush that it may be in.
    #[inline]
    pub(super) fn wait_for(&self, sender: ShardId) {
        let flag = &self.flushes[sender.index()];
        let seen = flag.load(Ordering::Acquire);
        let mut timeout = Timeout::default();
        while seen & 1 == 1 && flag.load(Ordering::Acquire) == seen {
            timeout.wait();
        }
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;
    use std::sync::atomic::AtomicBool;

    #[test]
    fn only_receivers_wait_for_a_flush() {
        let flags = Flags::new(3);
        flags.raise(ShardId(1), &ShardId::first(1).collect());
        assert_eq!(flags.senders_to(ShardId(2)).count(), 0);
        let done = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let waiting = scope.spawn(|| {
                flags
                    .senders_to(ShardId(0))
                    .for_each(|sender| flags.wait_for(sender));
                assert!(done.load(Ordering::Relaxed));
            });
            std::thread::sleep(std::time::Duration::from_millis(20));
            done.store(true, Ordering::Relaxed);
            flags.lower(ShardId(1));
            waiting.join().unwrap();
        });
    }
}
