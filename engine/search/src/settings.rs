//! Parameters and fixed limits.

use crate::Scorer;

/// Deepest nesting in a query or an expression.
pub(crate) const MAX_DEPTH: usize = 128;
/// Most words, tags and other clauses in a query, or operands in an expression.
pub(crate) const MAX_CLAUSES: usize = 32_768;
/// Most memory for the rows of a query in one place, in bytes.
pub(crate) const MAX_QUERY_BYTES: usize = 256 << 20;

/// The `search-*` parameters.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Settings {
    /// Dialect of a query that names none.
    pub dialect: u8,
    /// Scorer of a query that names none.
    pub scorer: Scorer,
    /// Longest duration of a query without TIMEOUT, in milliseconds; 0 for no limit.
    pub timeout_ms: u64,
    /// True if a query that times out returns what it has found.
    pub returns_partial: bool,
    /// Highest offset and count in the LIMIT of FT.SEARCH.
    pub max_search_results: usize,
    /// The same for FT.AGGREGATE.
    pub max_aggregate_results: usize,
    /// Fewest characters in a prefix, suffix or infix.
    pub min_prefix: usize,
    /// Longest time between the reads of a cursor, in milliseconds.
    pub cursor_idle_ms: u64,
    /// Most memory of all cursors, in bytes. A query over time series may keep as much of deleted samples.
    pub cursor_bytes: usize,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            dialect: 1,
            scorer: Scorer::Bm25Std,
            timeout_ms: 10_000,
            returns_partial: false,
            max_search_results: 1_000_000,
            max_aggregate_results: 1 << 31,
            min_prefix: 2,
            cursor_idle_ms: 300_000,
            cursor_bytes: crate::Cursors::budget(0),
        }
    }
}
