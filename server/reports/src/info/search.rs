//! `# Search`: the sums of all search indexes.

use super::{Report, Text};

pub(super) fn write(report: &Report, text: &mut Text) {
    let gauges = &report.sum.gauges;
    text.line("search_number_of_indexes", gauges.indexes)
        .gauge("redis_search_number_of_indexes");
    text.line("search_used_memory_indexes", gauges.index_bytes)
        .gauge("redis_search_used_memory_indexes_bytes");
    text.line("search_documents", gauges.indexed_documents)
        .gauge("darter_search_documents");
    text.line("search_errors_indexing_failures", gauges.indexing_failures)
        .gauge("darter_search_indexing_failures");
    text.line("search_unscanned_keys", gauges.unscanned_keys)
        .gauge("darter_search_unscanned_keys");
    text.line("search_unlinked_vectors", gauges.unlinked_vectors)
        .gauge("darter_search_unlinked_vectors");
    text.line("search_restored_vectors", gauges.restored_vectors);
    text.line("search_global_idle_user", *report.search_cursors)
        .gauge("darter_search_cursors");
}
