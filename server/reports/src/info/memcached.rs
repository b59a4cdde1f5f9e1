//! `# Memcached`: the figures of memcached's `stats` that no other section has.

use super::Report;
use super::text::Text;

pub(super) fn write(report: &Report, text: &mut Text) {
    let counts = &report.sum.shard;
    text.line("memcached_delete_hits", counts.delete_hits);
    text.line("memcached_delete_misses", counts.delete_misses);
    text.line("memcached_incr_hits", counts.incr_hits);
    text.line("memcached_incr_misses", counts.incr_misses);
    text.line("memcached_decr_hits", counts.decr_hits);
    text.line("memcached_decr_misses", counts.decr_misses);
    text.line("memcached_touch_hits", counts.touch_hits);
    text.line("memcached_touch_misses", counts.touch_misses);
    text.line("memcached_cas_hits", counts.cas_hits);
    text.line("memcached_cas_misses", counts.cas_misses);
    text.line("memcached_cas_badval", counts.cas_badval);
    text.line("memcached_cmd_set", counts.cmd_set);
    text.line("memcached_total_items", counts.total_items);
    text.line("item_size_max", report.settings.network.memcached_item_max);
}
