//! `# Memory`.

use super::ratio::{human, part};
use super::{Report, Text};
use crate::config::value::Value;

pub(super) fn write(report: &Report, text: &mut Text) {
    let usage = &report.usage;
    text.bytes("used_memory", usage.used());
    text.bytes("used_memory_rss", usage.rss);
    text.bytes("used_memory_peak", usage.peak);
    text.line(
        "used_memory_peak_perc",
        format_args!("{:.2}%", usage.peak_percent()),
    );
    text.line("used_memory_overhead", usage.overhead());
    text.line("used_memory_startup", usage.start);
    text.line("used_memory_dataset", usage.dataset());
    text.line(
        "used_memory_dataset_perc",
        format_args!("{:.2}%", usage.dataset_percent()),
    );
    text.line("allocator_allocated", usage.figures.allocated);
    text.line("allocator_active", usage.figures.active);
    text.line("allocator_resident", usage.figures.resident);
    text.bytes("total_system_memory", usage.machine as usize);
    scripts(report, text);
    let memory = &report.settings.memory;
    text.bytes("maxmemory", memory.maxmemory as usize);
    text.line(
        "maxmemory_policy",
        String::from_utf8_lossy(&memory.maxmemory_policy.show()),
    );
    ratios(report, text);
    let excess = report.process.replication.excess();
    let primary = report.process.replication.primary();
    let kept = primary.backlog().map_or(0, |backlog| backlog.len());
    drop(primary);
    text.line(
        "mem_not_counted_for_evict",
        report.process.not_counted_for_eviction(),
    );
    text.line("mem_replication_backlog", kept - excess.min(kept));
    text.line("mem_total_replication_buffers", kept);
    text.line("mem_clients_slaves", excess);
    text.line("mem_clients_normal", usage.clients);
    text.line("mem_cluster_links", report.usage.bus);
    let waiting = report.process.append_only.pressure.waiting();
    text.line("mem_aof_buffer", waiting);
    text.line("mem_allocator", runtime::allocator::name());
    text.line("active_defrag_running", report.process.defrag.effort());
    text.line("lazyfree_pending_objects", report.sum.gauges.retired);
    text.line("lazyfreed_objects", report.sum.shard.lazy_freed);
}

/// Writes the memory of scripts. Scripts and functions share Lua machines, so all of Lua's memory is reported for scripts.
fn scripts(report: &Report, text: &mut Text) {
    let lua = report.sum.gauges.lua_bytes as usize;
    let (cached, scripts) = report.process.scripts.size();
    let (libraries, functions) = report.process.libraries.size();
    let sources = report.process.libraries.bytes();
    text.line("used_memory_lua", lua);
    text.line("used_memory_vm_eval", lua);
    text.line("used_memory_lua_human", human(lua as u64));
    text.line("used_memory_scripts_eval", scripts);
    text.line("number_of_cached_scripts", cached);
    text.line("number_of_functions", functions);
    text.line("number_of_libraries", libraries);
    text.line("used_memory_vm_functions", 0);
    text.bytes("used_memory_vm_total", lua);
    text.line("used_memory_functions", sources);
    text.bytes("used_memory_scripts", scripts + sources);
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
        ("mem_fragmentation", usage.rss, usage.used()),
    ];
    for (name, more, less) in stages {
        text.line(
            &format!("{name}_ratio"),
            format_args!("{:.2}", part(more, less)),
        );
        text.line(&format!("{name}_bytes"), more as i64 - less as i64);
    }
}
