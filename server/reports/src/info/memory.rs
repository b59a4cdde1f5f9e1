//! `# Memory`.

use super::account::Account;
use super::budgets::{Budget, container_minimum};
use super::families::{Family, Kind};
use super::ratio::{human, part};
use super::{Report, Text};
use config::value::Value;
use engine::resp::fixed_point::FixedPoint;

/// Memory of the server's features, in bytes unless it is a number.
pub struct MemoryFigures {
    /// Keys and values.
    pub data: u64,
    /// Memory that does not count towards `maxmemory`.
    pub uncounted: u64,
    /// The part of `maxmemory` that stays unused because of fragmentation.
    pub withheld: u64,
    /// Number of compressed values.
    pub compressed_keys: usize,
    /// Number of their dictionaries.
    pub dictionaries: usize,
    /// The part of the replication stream that is kept.
    pub stream: u64,
    /// Percentage of processor time that defragmentation may take now.
    pub defrag_effort: u8,
    /// Number of cached scripts.
    pub scripts: usize,
    /// Sources of the scripts.
    pub script_bytes: usize,
    /// Number of function libraries.
    pub libraries: usize,
    /// Number of their functions.
    pub functions: usize,
    /// Sources of the libraries.
    pub library_bytes: usize,
    /// All budgets.
    pub budgets: Vec<Budget>,
}

pub(super) fn write(report: &Report, text: &mut Text) {
    let (usage, figures) = (&report.usage, &*report.memory);
    text.bytes("used_memory", usage.used)
        .gauge("redis_memory_used_bytes");
    text.bytes("used_memory_rss", usage.rss)
        .gauge("redis_memory_used_rss_bytes");
    text.bytes("used_memory_peak", usage.peak)
        .gauge("redis_memory_used_peak_bytes");
    text.line(
        "used_memory_peak_perc",
        format_args!("{}%", FixedPoint::new(usage.peak_percent(), 2)),
    );
    text.line("used_memory_overhead", usage.overhead())
        .gauge("redis_memory_used_overhead_bytes");
    text.line("used_memory_startup", usage.start)
        .gauge("redis_memory_used_startup_bytes");
    text.line("used_memory_dataset", usage.dataset())
        .gauge("redis_memory_used_dataset_bytes");
    text.line(
        "used_memory_dataset_perc",
        format_args!("{}%", FixedPoint::new(usage.dataset_percent(), 2)),
    );
    text.line("used_memory_data", figures.data)
        .gauge("darter_memory_used_data_bytes");
    text.line("allocator_allocated", usage.figures.allocated)
        .gauge("redis_allocator_allocated_bytes");
    text.line("allocator_active", usage.figures.active)
        .gauge("redis_allocator_active_bytes");
    text.line("allocator_resident", usage.figures.resident)
        .gauge("redis_allocator_resident_bytes");
    text.bytes("total_system_memory", usage.machine as usize)
        .gauge("redis_total_system_memory_bytes");
    scripts(report, text);
    let memory = &report.settings.memory;
    text.bytes("maxmemory", memory.maxmemory.bytes() as usize)
        .gauge("redis_memory_max_bytes");
    text.line(
        "maxmemory_policy",
        String::from_utf8_lossy(&memory.maxmemory_policy.show()),
    );
    ratios(report, text);
    let (kept, excess) = (figures.stream, report.storage.replication.excess());
    text.line("mem_not_counted_for_evict", figures.uncounted)
        .gauge("redis_mem_not_counted_for_eviction_bytes");
    text.line("mem_replication_backlog", kept - excess.min(kept))
        .gauge("redis_mem_replication_backlog_bytes");
    text.line("mem_total_replication_buffers", kept)
        .gauge("redis_mem_total_replication_buffers_bytes");
    text.line("mem_clients_slaves", excess)
        .gauge("redis_mem_clients_slaves");
    text.line("mem_clients_normal", usage.clients)
        .gauge("redis_mem_clients_normal");
    let gauges = &report.sum.gauges;
    text.line("mem_clients_normal_shared", gauges.shared_reply_bytes);
    text.line("mem_clients_normal_unshared", gauges.unshared_reply_bytes);
    // MEMORY STATS has these three, too, and says why they are 0.
    text.line("mem_replica_full_sync_buffer", 0);
    text.line("mem_overhead_db_hashtable_rehashing", 0);
    text.line("allocator_muzzy", 0);
    text.line("mem_cluster_links", report.usage.bus)
        .gauge("redis_mem_cluster_links_bytes");
    let waiting = report.storage.append_only.pressure.waiting();
    text.line("mem_aof_buffer", waiting)
        .gauge("redis_mem_aof_buffer_bytes");
    text.line("mem_allocator", runtime::allocator::name());
    text.line("active_defrag_running", figures.defrag_effort)
        .gauge("redis_active_defrag_running");
    text.line("lazyfree_pending_objects", report.sum.gauges.retired)
        .gauge("redis_lazyfree_pending_objects");
    text.line("lazyfreed_objects", report.sum.shard.lazy_freed)
        .gauge("redis_lazyfreed_objects");
    protection(report, text);
    compression(report, text);
    budgets(report, text);
}

fn protection(report: &Report, text: &mut Text) {
    let gauges = &report.sum.gauges;
    text.line("protected_keys", gauges.protected_keys)
        .gauge("darter_protected_keys");
    text.line("protected_bytes", gauges.protected_bytes)
        .gauge("darter_protected_bytes");
    text.line(
        "protected_count_in_progress",
        gauges.counting_protected.min(1),
    )
    .gauge("darter_protected_count_in_progress");
}

fn compression(report: &Report, text: &mut Text) {
    let counts = &report.sum.shard;
    text.line("compressed_keys", report.memory.compressed_keys)
        .gauge("darter_compressed_keys");
    text.line("compressed_reads", counts.compressed_reads)
        .counter("darter_compressed_reads_total");
    text.line("compression_input_bytes", counts.compression_input)
        .counter("darter_compression_input_bytes_total");
    text.line("compression_output_bytes", counts.compression_output)
        .counter("darter_compression_output_bytes_total");
    text.line("compression_dictionaries", report.memory.dictionaries)
        .gauge("darter_compression_dictionaries");
}

fn budgets(report: &Report, text: &mut Text) {
    const USED: Family<'_> = Family::new(
        Kind::Gauge,
        "darter_memory_budget_used_bytes",
        "Memory other than data, by its user.",
    );
    const LIMIT: Family<'_> = Family::new(
        Kind::Gauge,
        "darter_memory_budget_limit_bytes",
        "Limit of a user of memory; 0 for none.",
    );
    for Budget { name, used, limit } in &report.memory.budgets {
        text.line(&["mem_budget_", name].concat(), used);
        text.line(&["mem_budget_", name, "_limit"].concat(), limit);
        text.sample(USED, &[("budget", name)], used);
        text.sample(LIMIT, &[("budget", name)], limit);
    }
    text.line("mem_core_buffers", report.usage.core_buffers);
    text.line("mem_databases", report.sum.gauges.database_bytes);
    text.line("mem_allocator_caches", report.usage.figures.cached);
    text.line("mem_unexplained", Account::of(report).unexplained)
        .gauge("darter_memory_unexplained_bytes");
    let percent = report.settings.memory.maxmemory.percent();
    text.line("maxmemory_percent", percent.unwrap_or(0));
    text.line("maxmemory_withheld", report.memory.withheld)
        .gauge("darter_memory_withheld_bytes");
    let memory = &report.settings.memory;
    if let Some(source) = memory.import_from.as_ref().filter(|_| memory.import_mode) {
        text.line(
            "import_from",
            source.to_string().replace(char::is_control, "?").as_str(),
        );
    }
    let minimum = container_minimum(&report.settings, report.threads.cores);
    text.line("mem_container_minimum", minimum)
        .gauge("darter_memory_container_minimum_bytes");
}

/// Writes the memory of scripts. A Lua machine that runs both scripts and functions counts for functions.
fn scripts(report: &Report, text: &mut Text) {
    let lua = report.sum.gauges.script_machine_bytes as usize;
    let functions = report.sum.gauges.function_machine_bytes as usize;
    let figures = &*report.memory;
    let (scripts, sources) = (figures.script_bytes, figures.library_bytes);
    text.line("used_memory_lua", lua)
        .gauge("redis_memory_used_lua_bytes");
    text.line("used_memory_vm_eval", lua)
        .gauge("redis_memory_used_vm_eval_bytes");
    text.line("used_memory_lua_human", human(lua as u64));
    text.line("used_memory_scripts_eval", scripts)
        .gauge("redis_memory_used_scripts_eval_bytes");
    text.line("number_of_cached_scripts", figures.scripts)
        .gauge("redis_number_of_cached_scripts");
    text.line("number_of_functions", figures.functions)
        .gauge("redis_number_of_functions");
    text.line("number_of_libraries", figures.libraries)
        .gauge("redis_number_of_libraries");
    text.line("used_memory_vm_functions", functions)
        .gauge("redis_memory_used_vm_functions_bytes");
    text.bytes("used_memory_vm_total", lua + functions);
    text.line("used_memory_functions", sources)
        .gauge("redis_memory_used_functions_bytes");
    text.bytes("used_memory_scripts", scripts + sources)
        .gauge("redis_memory_used_scripts_bytes");
}

/// Writes ratios that split the difference between allocated and resident memory: unused parts of pages, unused pages of the
/// allocator, and memory outside the allocator.
fn ratios(report: &Report, text: &mut Text) {
    let usage = &report.usage;
    let figures = usage.figures;
    let stages = [
        ("allocator_frag", figures.active, figures.allocated),
        ("allocator_rss", figures.resident, figures.active),
        ("rss_overhead", usage.rss, figures.resident),
        ("mem_fragmentation", usage.rss, usage.used),
    ];
    for (name, more, less) in stages {
        // redis_exporter has no metric for this stage.
        let prefix = if name == "rss_overhead" {
            "darter"
        } else {
            "redis"
        };
        let ratio = FixedPoint::new(part(more, less), 2);
        text.line(&[name, "_ratio"].concat(), ratio)
            .gauge(format_args!("{prefix}_{name}_ratio"));
        text.line(&[name, "_bytes"].concat(), more as i64 - less as i64)
            .gauge(format_args!("{prefix}_{name}_bytes"));
    }
}
