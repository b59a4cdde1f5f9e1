//! The users of memory other than data, each with its budget. Fields of INFO, entries of MEMORY STATS
//! and metrics follow from this table. `docs/latency-and-limits.md` says what happens at each limit.

use super::Report;
use crate::sessions::budgets::Buffer;
use config::Settings;
use config::resources::available_memory;

/// Approximate bytes for a tracked key with one reader.
const TRACKED_KEY: u64 = 128;

/// A user of memory.
pub(crate) struct Budget {
    pub(crate) name: &'static str,
    /// Bytes in use.
    pub(crate) used: fn(&Report) -> u64,
    /// Bytes at which the producers wait or fail; 0 if the configuration sets no limit.
    pub(crate) limit: fn(&Report) -> u64,
}

/// All budgets.
pub(crate) const BUDGETS: &[Budget] = &[
    Budget {
        name: "input",
        used: |it| it.sum.gauges.input_bytes,
        limit: |it| Buffer::Input.budget(&it.settings),
    },
    Budget {
        name: "replies",
        used: |it| it.sum.gauges.reply_bytes,
        limit: |it| Buffer::Replies.budget(&it.settings),
    },
    Budget {
        name: "transactions",
        used: |it| it.sum.gauges.transaction_bytes,
        limit: |it| Buffer::Transactions.budget(&it.settings),
    },
    Budget {
        name: "subscribers",
        used: |it| it.sum.gauges.push_bytes,
        limit: |it| Buffer::Pushes.budget(&it.settings),
    },
    Budget {
        name: "forwarding",
        used: |it| it.sum.gauges.link_bytes,
        limit: |it| it.sum.gauges.links.max(1) * cluster::forwarding::MAX_LINK_BYTES as u64,
    },
    Budget {
        name: "aof",
        used: |it| it.process.append_only.pressure.waiting(),
        limit: |it| it.process.append_only.pressure.ceiling(),
    },
    Budget {
        name: "replication",
        used: |it| {
            it.process
                .replication
                .primary()
                .backlog()
                .map_or(0, |backlog| backlog.len())
        },
        limit: |it| match replica_limit(it) {
            0 => 0,
            limit => limit.max(it.settings.replication.backlog_size),
        },
    },
    Budget {
        name: "snapshot",
        used: |it| it.process.saves.memory().total(),
        limit: |it| {
            it.settings
                .snapshot
                .snapshot_memory_limit
                .of(it.settings.memory.maxmemory.bytes())
        },
    },
    Budget {
        name: "loading",
        used: |it| it.process.loading.memory() as u64,
        limit: |it| it.process.loading.budget() as u64,
    },
    Budget {
        name: "slot_moves",
        used: |it| it.sum.gauges.move_bytes,
        limit: replica_limit,
    },
    Budget {
        name: "tier",
        used: |it| it.sum.gauges.tier_bytes,
        limit: |it| {
            u64::from(it.process.threads.cores) * engine::shard::tiering::QUEUE_BYTES as u64
        },
    },
    Budget {
        name: "eval_scripts",
        used: |it| it.process.scripts.evictable_bytes() as u64,
        limit: |_| crate::scripting::cache::MAX_EVICTABLE_BYTES as u64,
    },
    Budget {
        name: "loaded_scripts",
        used: |it| it.process.scripts.loaded_bytes(),
        limit: |it| crate::scripting::cache::loaded_budget(&it.settings),
    },
    Budget {
        name: "search_cursors",
        used: |it| it.process.search.cursors.bytes() as u64,
        limit: |it| engine::search::Cursors::budget(it.settings.memory.maxmemory.bytes()) as u64,
    },
    Budget {
        name: "lua",
        used: |it| it.sum.gauges.lua_bytes,
        limit: |it| u64::from(it.process.threads.cores) * lua::MAX_MACHINE_BYTES as u64,
    },
    Budget {
        name: "tracking",
        used: |it| it.sum.gauges.tracked_keys * TRACKED_KEY,
        limit: |it| {
            it.settings
                .memory
                .tracking_table_max_keys
                .saturating_mul(TRACKED_KEY)
        },
    },
];

fn replica_limit(report: &Report) -> u64 {
    report
        .settings
        .memory
        .client_output_buffer_limit
        .replica
        .hard
}

/// Bytes that a container needs for the data, the allocator's waste, and the budgets at which
/// producers wait; 0 without `maxmemory`.
pub(crate) fn container_minimum(settings: &Settings, cores: u16) -> u64 {
    match settings.memory.maxmemory.bytes() {
        0 => 0,
        memory => memory.saturating_add(memory / 4 + (32 << 20) + u64::from(cores) * (4 << 20)),
    }
}

/// Logs a warning if the container or machine has less than [`container_minimum`].
pub(crate) fn warn_of_low_limit(settings: &Settings, cores: u16) {
    let (needed, available) = (container_minimum(settings, cores), available_memory());
    if needed > available {
        tracing::warn!(
            "maxmemory and the buffers of {cores} shards may take {} MiB, but the container or machine has {} MiB. Lower maxmemory or shards",
            needed >> 20,
            available >> 20
        );
    }
}
