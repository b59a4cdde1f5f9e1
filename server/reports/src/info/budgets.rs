//! The users of memory other than data, each with its budget. Fields of INFO, entries of MEMORY STATS
//! and metrics follow from the server's list of them. `docs/limits.md` says what happens at each limit.

use config::Settings;
use config::resources::available_memory;

/// A user of memory.
pub struct Budget {
    /// Its part of the names of fields.
    pub name: &'static str,
    /// Bytes in use.
    pub used: u64,
    /// Bytes at which the producers wait or fail; 0 if the configuration sets no limit.
    pub limit: u64,
}

/// Bytes that a container needs for the data, the allocator's waste, and the budgets at which
/// producers wait; 0 without `maxmemory`.
pub fn container_minimum(settings: &Settings, cores: u16) -> u64 {
    match settings.memory.maxmemory.bytes() {
        0 => 0,
        memory => memory.saturating_add(memory / 4 + (32 << 20) + u64::from(cores) * (4 << 20)),
    }
}

/// Logs a warning if the container or machine has less than `mem_container_minimum`.
pub fn warn_of_low_limit(settings: &Settings, cores: u16) {
    let (needed, available) = (container_minimum(settings, cores), available_memory());
    if needed > available {
        tracing::warn!(
            "maxmemory and the buffers of {cores} cores may take {} MiB, but the container or machine has {} MiB. Lower maxmemory or cores",
            needed >> 20,
            available >> 20
        );
    }
}
