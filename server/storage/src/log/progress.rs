//! Progress of the log: the position up to which cores have reported writes, and the position below which writes are durable.
//!
//! Invariant: with `appendfsync always` a core reports its writes before any reply or message about them leaves, and a reply
//! leaves only after all shards have recorded the command's writes (see `ShardLog::is_awaited` of the engine). So every write
//! that a client knows of is at [`Reach::shipped`] or below.

use engine::order::{LogPosition, ShardId};
use engine::own_line::OwnLine;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Progress of the log, shared by all cores and the writer thread.
#[derive(Debug, Default)]
pub struct Progress {
    reach: OwnLine<Mutex<Reach>>,
    /// By core: the log position for which its oldest held output waits. None if it holds none.
    awaited: Box<[OwnLine<Mutex<Option<LogPosition>>>]>,
    /// Set while the writer thread delays a sync because no core waits for a position below this one. The first core that does
    /// must notify it.
    offered: Mutex<Option<LogPosition>>,
    /// Value of [`Progress::commit_delay`] in nanoseconds; 0 means None.
    commit_delay: AtomicU64,
}

/// Positions up to which the log is reported and durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reach {
    /// Highest position that a core has reported. Other cores may still report writes at the same position.
    pub shipped: Option<LogPosition>,
    /// All writes below this position are durable.
    pub safe: LogPosition,
}

impl Reach {
    /// True if all reported writes are durable.
    #[inline]
    pub fn is_safe(self) -> bool {
        self.holds(self.shipped)
    }

    /// True if all writes up to and including position `shipped` are durable. None stands for an empty log.
    #[inline]
    pub fn holds(self, shipped: Option<LogPosition>) -> bool {
        shipped.is_none_or(|shipped| shipped < self.safe)
    }
}

impl Progress {
    /// Creates the progress of a log that `cores` cores write.
    pub(crate) fn new(cores: u16) -> Self {
        Progress {
            reach: OwnLine::default(),
            awaited: (0..cores).map(|_| OwnLine::default()).collect(),
            offered: Mutex::default(),
            commit_delay: AtomicU64::new(0),
        }
    }

    #[inline]
    fn change(&self, change: impl FnOnce(&mut Reach)) {
        change(&mut self.reach.lock());
    }

    /// Returns the current positions.
    #[inline]
    pub fn reach(&self) -> Reach {
        *self.reach.lock()
    }

    /// Records that a core has reported writes, the highest of them at position `last`.
    #[inline]
    pub fn note_shipped(&self, last: LogPosition) {
        self.change(|reach| reach.shipped = reach.shipped.max(Some(last)));
    }

    /// Records that all writes below this position are durable.
    pub(crate) fn note_safe(&self, below: LogPosition) {
        self.change(|reach| reach.safe = reach.safe.max(below));
    }

    /// Group commit: how long the next sync waits for the clients that the last one released. None if it does not wait for
    /// them.
    pub fn commit_delay(&self) -> Option<Duration> {
        let nanos = self.commit_delay.load(Ordering::Relaxed);
        (nanos > 0).then(|| Duration::from_nanos(nanos))
    }

    /// Sets [`Progress::commit_delay`]. The writer thread must call this before it releases the clients.
    pub(crate) fn set_commit_delay(&self, commit_delay: Option<Duration>) {
        let nanos = commit_delay.map_or(0, |commit_delay| commit_delay.as_nanos() as u64);
        self.commit_delay.store(nanos, Ordering::Relaxed);
    }

    /// Treats all reported writes as durable. Called when the file is closed, as no reply may wait for it any longer.
    pub(crate) fn forget_unsafe(&self) {
        self.change(|reach| {
            reach.safe = reach
                .shipped
                .map_or(reach.safe, |shipped| reach.safe.max(shipped.past()));
        });
    }

    /// Sets the log position for which the oldest held output of `core` waits. The core must read the progress once more before
    /// it sleeps. Returns true if the core has to notify the writer thread, which delays its sync until a core needs it.
    #[must_use]
    #[inline]
    pub fn await_disk(&self, core: ShardId, place: Option<LogPosition>) -> bool {
        *self.awaited[core.index()].lock() = place;
        // Read after the position was stored above. So either the writer thread sees the position, or this core sees that it
        // has to notify the thread.
        let mut offered = self.offered.lock();
        let is_wanted = place.is_some_and(|place| Some(place) < *offered);
        if is_wanted {
            *offered = None;
        }
        is_wanted
    }

    /// True if a core waits for a position below this one. Until [`Progress::end_offer`], the next core that begins to wait for
    /// one is told to notify the writer thread.
    pub(crate) fn is_awaited(&self, below: LogPosition) -> bool {
        *self.offered.lock() = Some(below);
        self.waiting(below).next().is_some()
    }

    /// Ends the request of [`Progress::is_awaited`]: no core has to notify the writer thread any more.
    pub(crate) fn end_offer(&self) {
        *self.offered.lock() = None;
    }

    /// Cores with held output that can leave when all writes below this position are durable. Must be called after
    /// [`Progress::note_safe`]: a core that begins to wait too late for this list reads the new position by itself.
    pub(crate) fn waiting(&self, below: LogPosition) -> impl Iterator<Item = ShardId> {
        let cores = self.awaited.iter().zip((0..).map(ShardId));
        let waits = move |awaited: &Mutex<Option<LogPosition>>| {
            awaited.lock().is_some_and(|place| place < below)
        };
        cores
            .filter(move |(awaited, _)| waits(awaited))
            .map(|(_, core)| core)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::order::Stamp;

    fn place(stamp: u64) -> LogPosition {
        LogPosition::after_all_local(Stamp(stamp))
    }

    #[test]
    fn shipped_writes_are_safe_when_the_disk_reaches_them() {
        let progress = Progress::new(2);
        assert!(progress.reach().is_safe());
        progress.note_shipped(place(7));
        progress.note_shipped(place(5));
        assert_eq!(progress.reach().shipped, Some(place(7)));
        progress.note_safe(place(7));
        assert!(!progress.reach().is_safe(), "it is durable below that");
        assert!(progress.reach().holds(Some(place(6))));
        progress.note_safe(place(8));
        assert!(progress.reach().is_safe());
        progress.note_shipped(place(9));
        progress.forget_unsafe();
        assert!(progress.reach().is_safe());
    }

    #[test]
    fn cores_wait_until_the_disk_is_as_far() {
        let progress = Progress::new(3);
        assert!(!progress.await_disk(ShardId(0), Some(place(5))));
        assert!(!progress.await_disk(ShardId(2), Some(place(7))));
        let waiting = |below| progress.waiting(place(below)).collect::<Vec<_>>();
        assert_eq!(waiting(5), []);
        assert_eq!(waiting(6), [ShardId(0)]);
        assert_eq!(waiting(8), [ShardId(0), ShardId(2)]);
        assert!(!progress.await_disk(ShardId(0), None));
        assert_eq!(waiting(8), [ShardId(2)]);
    }

    #[test]
    fn the_first_who_waits_for_what_is_offered_says_so() {
        let progress = Progress::new(2);
        assert!(!progress.is_awaited(place(5)));
        assert!(!progress.await_disk(ShardId(0), Some(place(5))));
        assert!(progress.await_disk(ShardId(1), Some(place(4))));
        assert!(!progress.await_disk(ShardId(1), Some(place(4))), "once");
        assert!(progress.is_awaited(place(5)));
        progress.end_offer();
        assert!(!progress.await_disk(ShardId(0), Some(place(3))));
    }
}
