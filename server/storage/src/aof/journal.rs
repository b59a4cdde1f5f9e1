//! The [journal](persistence::aof::journal) as all threads share it.
//!
//! Entries that don't get into the journal form a **gap**: there is no journal, or it has no room for them. Output then waits
//! until the writer thread has passed them to the kernel, which is slower but as safe.

use engine::order::{LogPosition, Stamp};
use engine::own_line::OwnLine;
use parking_lot::Mutex;
use persistence::aof::journal::Journal;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The current journal, and the entries that it lacks.
#[derive(Debug, Default)]
pub struct SharedJournal {
    state: OwnLine<Mutex<State>>,
    /// True while `State::gap` is set.
    has_gap: AtomicBool,
}

#[derive(Debug, Default)]
struct State {
    current: Option<Arc<Journal>>,
    /// Highest position among the entries that are neither in the journal nor in the file.
    gap: Option<LogPosition>,
    /// All writes below this position are in the file, or no file is to get them.
    written: LogPosition,
}

impl SharedJournal {
    /// The journal in which cores may begin their lanes.
    pub fn current(&self) -> Option<Arc<Journal>> {
        self.state.lock().current.clone()
    }

    /// Closes the current journal, and makes `next` the current one.
    pub(super) fn replace(&self, next: Option<Arc<Journal>>) {
        let former = std::mem::replace(&mut self.state.lock().current, next);
        former.iter().for_each(|journal| journal.close());
    }

    /// True while output waits for the writer thread.
    #[inline]
    pub fn has_gap(&self) -> bool {
        self.has_gap.load(Ordering::Acquire)
    }

    /// Records that entries up to the position `last` are not in the journal. They must not be shipped yet.
    pub fn note_gap(&self, last: Option<LogPosition>) {
        let mut state = self.state.lock();
        state.gap = state.gap.max(last);
        self.has_gap.store(state.gap.is_some(), Ordering::Release);
    }

    /// The position below which the file has all writes.
    #[inline]
    pub fn written(&self) -> LogPosition {
        self.state.lock().written
    }

    /// Advances [`SharedJournal::written`]. Returns true if cores may wait for that.
    #[must_use]
    pub(super) fn note_written(&self, below: LogPosition) -> bool {
        let mut state = self.state.lock();
        state.written = state.written.max(below);
        let had_gap = state.gap.is_some();
        if state.gap.take_if(|last| *last < below).is_some() {
            self.has_gap.store(false, Ordering::Release);
        }
        had_gap
    }

    /// Forgets the gap, as the file is closed and will not get its entries.
    pub(super) fn forget_gap(&self) {
        let last = self.state.lock().gap;
        let _ = self.note_written(last.map_or_else(LogPosition::default, LogPosition::past));
    }

    /// True if each recorded write before `horizon` is in the journal or in the file.
    #[inline]
    pub fn covers(&self, horizon: Stamp) -> bool {
        !self.has_gap() || LogPosition::after_all_local(horizon) <= self.written()
    }
}
