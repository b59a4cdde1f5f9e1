//! The state of HOTKEYS. The process has the options and times of a search, and each core follows it with counts of its own.

use crate::info::cpu::CpuTime;
use engine::key::slot::Slot;
use engine::time::{SteadyMillis, UnixMillis};

/// Options of HOTKEYS START.
#[derive(Clone, Debug, Default)]
pub struct SearchOptions {
    pub(crate) cpu: bool,
    pub(crate) net: bool,
    /// Number of keys to report.
    pub(crate) count: usize,
    /// Time after which the search stops.
    pub seconds: Option<u64>,
    /// One of this many commands is sampled.
    pub ratio: u64,
    /// The selected slots in ascending order; empty for all.
    pub slots: Vec<Slot>,
}

/// Readings of the clocks.
#[derive(Clone, Copy, Debug)]
pub struct Clocks {
    pub(crate) unix: UnixMillis,
    /// The monotonic clock.
    pub steady: SteadyMillis,
    pub(crate) cpu: CpuTime,
}

impl Clocks {
    /// Adds the processor time to the times of a tick.
    pub fn at(unix: UnixMillis, steady: SteadyMillis) -> Self {
        Clocks {
            unix,
            steady,
            cpu: CpuTime::of_process(),
        }
    }
}

/// A running or stopped search.
#[derive(Clone, Debug)]
pub struct Search {
    /// The options of HOTKEYS START.
    pub options: SearchOptions,
    /// Its start.
    pub began: Clocks,
    /// Its end; None while it runs.
    pub stopped: Option<Clocks>,
}

/// The last search of the process.
#[derive(Debug, Default)]
pub struct Searches {
    revision: u64,
    last: Option<Search>,
}

impl Searches {
    /// Number of times that the last search was replaced.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The last search, unless it was reset.
    pub fn last(&self) -> Option<&Search> {
        self.last.as_ref()
    }

    /// The last search, unless it has stopped.
    pub fn running(&mut self) -> Option<&mut Search> {
        self.last.as_mut().filter(|search| search.stopped.is_none())
    }

    /// Replaces the last search. Returns false, without a change, if that is still running.
    pub fn replace(&mut self, search: Option<Search>) -> bool {
        let is_free = self.running().is_none();
        if is_free {
            (self.revision, self.last) = (self.revision + 1, search);
        }
        is_free
    }
}
