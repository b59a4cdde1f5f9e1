//! Periodic work of a core: expires keys, frees memory in time slices, closes idle clients, and ends pauses.

mod on_core;

use engine::time::SteadyMillis;
use runtime::allocator::Retention;

/// Schedule and state of the periodic work.
#[derive(Default)]
pub struct Cron {
    next_expiry: SteadyMillis,
    next_clients: SteadyMillis,
    next_eviction: SteadyMillis,
    /// Time for which the core keeps freed memory.
    pub(super) retention: Retention,
    /// Time at which this core last woke the others to evict keys, as its own shard had none left.
    asked_others: SteadyMillis,
    more: bool,
    /// True after DEBUG PAUSE-CRON, until it is undone.
    pub paused: bool,
    /// True if a snapshot or the loading of a file has more work at once.
    files: bool,
    /// True if memory use exceeds `maxmemory` and this shard has keys to evict.
    over_limit: bool,
}

impl Cron {
    /// True if the last time slice ended before the work was done.
    pub fn has_more(&self) -> bool {
        self.more || self.over_limit || self.files
    }
}
