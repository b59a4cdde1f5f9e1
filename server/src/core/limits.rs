//! The part of the configuration that the engine's commands use.

use config::Settings;
use config::topic::advanced::{DuplicatePolicy, SeriesEncoding};
use config::topic::memory::EvictionPolicy;
use config::topic::scripting::Scripting;
use engine::limits::{AccessPolicy, BloomDefaults, Compress, CuckooSettings, Limits};
use engine::series::chunk::Form;
use engine::series::settings::{self, Tuning};
use engine::shard::eviction::{Among, Policy};
use engine::value::stream::producers::Retention;
use std::sync::LazyLock;

/// Read once, as each core would otherwise open files for each CONFIG SET.
static AVAILABLE_MEMORY: LazyLock<u64> = LazyLock::new(config::resources::available_memory);

/// Extracts the limits that commands use from the configuration.
pub(crate) fn limits(settings: &Settings) -> Limits {
    let policy = settings.eviction_policy();
    let sizes = &settings.advanced;
    let replica = &settings.replication;
    let is_spared = replica.replicaof.is_some() && replica.ignore_maxmemory;
    Limits {
        databases: settings.general.databases,
        max_bulk: settings.memory.proto_max_bulk_len,
        access: if policy.counts_frequency() {
            AccessPolicy::Frequency
        } else if policy == EvictionPolicy::AllkeysAdaptive {
            AccessPolicy::Adaptive
        } else if policy.ignores_reads() {
            AccessPolicy::Modification
        } else {
            AccessPolicy::Recency
        },
        lfu_log_factor: settings.memory.lfu_log_factor,
        lfu_decay_minutes: settings.memory.lfu_decay_time,
        is_importing: settings.memory.import_mode,
        slow_word_bytes: settings.slow_log.entry_max_string_len as usize,
        script_undo_bytes: settings.scripting.undo_memory_limit,
        undoes_all_scripts: settings.scripting.undo_always || settings.scripting.time_limit > 0,
        script_copy_bytes: script_copy_bytes(&settings.scripting),
        lazy_expire: settings.lazy_free.expire,
        lazy_eviction: settings.lazy_free.eviction,
        lazy_server_del: settings.lazy_free.server_del,
        lazy_user_flush: settings.lazy_free.user_flush,
        answers_as_redis_7: !config::identity::reports_redis_8(),
        bloom: BloomDefaults {
            error_rate: sizes.bf_error_rate.0,
            capacity: sizes.bf_initial_size,
            expansion: sizes.bf_expansion_factor,
        },
        cuckoo: CuckooSettings {
            capacity: sizes.cf_initial_size,
            bucket_size: sizes.cf_bucket_size,
            iterations: sizes.cf_max_iterations,
            expansion: sizes.cf_expansion_factor,
            most_tables: sizes.cf_max_expansions,
        },
        series: series(settings),
        search: search(settings),
        step: settings.search.step as usize,
        shared_integers: settings.memory.maxmemory.bytes() == 0 || !policy.looks_at_use(),
        max_memory: match is_spared {
            true => 0,
            false => settings.memory.maxmemory.bytes(),
        },
        eviction: match settings.memory.import_mode {
            true => Policy::Never,
            false => eviction(policy),
        },
        max_memory_samples: settings.memory.maxmemory_samples,
        compress: compress(settings, is_spared),
        available_memory: *AVAILABLE_MEMORY,
        notify: settings.events.notify_keyspace_events.mask(),
        values: data::limits::Limits {
            list_max_listpack_size: sizes.list_max_listpack_size,
            list_packed_threshold: 0,
            hash_max_listpack_entries: sizes.hash_max_listpack_entries,
            hash_max_listpack_value: sizes.hash_max_listpack_value,
            set_max_intset_entries: sizes.set_max_intset_entries,
            set_max_listpack_entries: sizes.set_max_listpack_entries,
            set_max_listpack_value: sizes.set_max_listpack_value,
            zset_max_listpack_entries: sizes.zset_max_listpack_entries,
            zset_max_listpack_value: sizes.zset_max_listpack_value,
            hll_sparse_max_bytes: sizes.hll_sparse_max_bytes,
            stream_node_max_bytes: sizes.stream_node_max_bytes,
            stream_node_max_entries: sizes.stream_node_max_entries,
            stream_idmp: Retention {
                seconds: sizes.stream_idmp_duration,
                ids: sizes.stream_idmp_maxsize,
            },
        },
        rdb_version: settings.snapshot.rdb_version,
        rdb_compression: settings.snapshot.rdbcompression.is_on,
        skips_checksums: false,
        turnover_clock: 0,
    }
}

/// Compression begins below the limit, so that no write is refused while it catches up. A replica compresses, too, or it would need
/// several times the memory of its primary.
fn compress(settings: &Settings, ignores_maxmemory: bool) -> Compress {
    match settings.memory.maxmemory.bytes() {
        _ if settings.testing.compress_always => Compress::Always,
        limit @ 1.. if settings.memory.compression => Compress::Above(limit - limit / 16),
        limit @ 1.. if ignores_maxmemory => Compress::IfBegun(limit - limit / 16),
        _ => Compress::Never,
    }
}

fn series(settings: &Settings) -> Tuning {
    let given = &settings.advanced;
    Tuning {
        retention: given.ts_retention,
        ignored_time: given.ts_ignored_time,
        ignored_value: given.ts_ignored_value.0,
        chunk_size: given.ts_chunk_size.next_multiple_of(8),
        form: match given.ts_encoding {
            SeriesEncoding::Compressed => Form::Compressed,
            SeriesEncoding::Uncompressed => Form::Plain,
        },
        policy: Some(match given.ts_duplicate_policy {
            DuplicatePolicy::Block => settings::Policy::Block,
            DuplicatePolicy::Last => settings::Policy::Last,
            DuplicatePolicy::First => settings::Policy::First,
            DuplicatePolicy::Min => settings::Policy::Min,
            DuplicatePolicy::Max => settings::Policy::Max,
            DuplicatePolicy::Sum => settings::Policy::Sum,
        }),
    }
}

fn search(settings: &Settings) -> engine::search::Settings {
    engine::search::Settings {
        dialect: settings.search.dialect as u8,
        scorer: engine::search::Scorer::named(settings.search.scorer.as_bytes())
            .expect("the parameter was checked"),
        timeout_ms: settings.search.timeout,
        returns_partial: settings.search.on_timeout == config::topic::search::OnTimeout::Return,
        max_search_results: settings
            .search
            .max_search_results
            .try_into()
            .unwrap_or(usize::MAX),
        max_aggregate_results: settings
            .search
            .max_aggregate_results
            .try_into()
            .unwrap_or(usize::MAX),
        min_prefix: settings.search.min_prefix as usize,
        cursor_idle_ms: settings.search.cursor_max_idle.into(),
        cursor_bytes: engine::search::Cursors::budget(settings.memory.maxmemory.bytes()),
    }
}

fn eviction(policy: EvictionPolicy) -> Policy {
    match policy {
        EvictionPolicy::VolatileLru | EvictionPolicy::VolatileLrm => {
            Policy::Recency(Among::Volatile)
        }
        EvictionPolicy::VolatileLfu => Policy::Frequency(Among::Volatile),
        EvictionPolicy::VolatileRandom => Policy::Random(Among::Volatile),
        EvictionPolicy::VolatileTtl => Policy::SoonestExpiry,
        EvictionPolicy::AllkeysLru | EvictionPolicy::AllkeysLrm => Policy::Recency(Among::All),
        EvictionPolicy::AllkeysLfu => Policy::Frequency(Among::All),
        EvictionPolicy::AllkeysRandom => Policy::Random(Among::All),
        EvictionPolicy::AllkeysAdaptive => Policy::Adaptive,
        EvictionPolicy::Noeviction => Policy::Never,
    }
}

/// A time limit is meant to prevent stalls. So by itself it allows only copies that take some tens of milliseconds.
fn script_copy_bytes(scripting: &Scripting) -> usize {
    if scripting.undo_always {
        usize::MAX
    } else if scripting.time_limit > 0 {
        4 << 20
    } else {
        0
    }
}
