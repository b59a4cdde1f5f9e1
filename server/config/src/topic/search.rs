//! Search indexes.

use super::{NATURAL, POSITIVE, WIDE_NATURAL};
use crate::value::{Kind, Text, choice};
use engine::search::Scorer;

choice! {
    /// The reply of a query whose time is over.
    pub enum OnTimeout {
        /// What it has found so far.
        Return = "return",
        /// An error.
        Fail = "fail",
    }
}

const NO_THREADS: &str = "queries run on the cores";
const NO_GARBAGE: &str = "indexes have no garbage to collect";
const SCORER: Kind = Kind::Checked(|name| {
    Scorer::named(name)
        .map(drop)
        .ok_or("there is no such scorer".into())
});

topic! {
    /// Search indexes.
    pub struct Search in search {
        /// Dialect of a query without DIALECT.
        dialect: u32 = 1, "search-default-dialect", Kind::Integer(1, 4), [OWN];
        /// Scorer of a query without SCORER.
        scorer: Text = Text::from("BM25STD"), "search-default-scorer", SCORER, [OWN];
        /// Time limit in milliseconds of a query without TIMEOUT; 0 for none.
        timeout: u64 = 10_000, "search-timeout", WIDE_NATURAL, [OWN];
        /// Whether a query that reaches its time limit fails, or returns a part of its results.
        on_timeout: OnTimeout = OnTimeout::Fail, "search-on-timeout", Kind::Choice(OnTimeout::WORDS), [OWN];
        /// Highest offset and count in the LIMIT of FT.SEARCH; -1 for any.
        max_search_results: i64 = 1_000_000, "search-max-search-results", Kind::Integer(-1, 1 << 31), [OWN];
        /// Highest offset and count in the LIMIT of FT.AGGREGATE; -1 for any.
        max_aggregate_results: i64 = 1 << 31, "search-max-aggregate-results", Kind::Integer(-1, 1 << 31), [OWN];
        /// Fewest bytes that a prefix, suffix or infix needs to match anything.
        min_prefix: u32 = 2, "search-min-prefix", POSITIVE, [OWN];
        /// Time in milliseconds after which an unused cursor is deleted.
        cursor_max_idle: u32 = 300_000, "search-cursor-max-idle", POSITIVE, [OWN];
        /// Work after which a query, a long command such as ARSCAN, TS.RANGE or LMOVEM, or the building of an index lets other commands run, in about nanoseconds.
        step: u32 = 50_000, "search-step", POSITIVE, [DARTER];
        /// Most terms for which a prefix stands.
        max_expansions: u64 = 200, "search-max-prefix-expansions", WIDE_NATURAL, [OWN], ignored "a prefix always finds all its terms";
        /// Number of threads for queries.
        workers: u32 = 0, "search-workers", NATURAL, [OWN], ignored NO_THREADS;
        /// Number of threads for the links to other nodes.
        io_threads: u32 = 1, "search-io-threads", NATURAL, [OWN], ignored NO_THREADS;
        /// Seconds between two garbage collections.
        gc_interval: u64 = 30, "search-fork-gc-run-interval", WIDE_NATURAL, [OWN], ignored NO_GARBAGE;
        /// Number of deleted documents from which garbage is collected.
        gc_threshold: u64 = 100, "search-fork-gc-clean-threshold", WIDE_NATURAL, [OWN], ignored NO_GARBAGE;
    }
}

/// The names of FT.CONFIG, with their parameters.
pub const OLD_NAMES: [(&str, &str); 13] = [
    ("DEFAULT_DIALECT", "search-default-dialect"),
    ("DEFAULT_SCORER", "search-default-scorer"),
    ("TIMEOUT", "search-timeout"),
    ("ON_TIMEOUT", "search-on-timeout"),
    ("MAXSEARCHRESULTS", "search-max-search-results"),
    ("MAXAGGREGATERESULTS", "search-max-aggregate-results"),
    ("MINPREFIX", "search-min-prefix"),
    ("CURSOR_MAX_IDLE", "search-cursor-max-idle"),
    ("MAXEXPANSIONS", "search-max-prefix-expansions"),
    ("MAXPREFIXEXPANSIONS", "search-max-prefix-expansions"),
    ("WORKERS", "search-workers"),
    ("FORK_GC_RUN_INTERVAL", "search-fork-gc-run-interval"),
    ("FORK_GC_CLEAN_THRESHOLD", "search-fork-gc-clean-threshold"),
];

/// The parameter for one of [`OLD_NAMES`].
pub fn parameter_of(old: &[u8]) -> Option<&'static str> {
    Some(
        OLD_NAMES
            .iter()
            .find(|it| it.0.as_bytes().eq_ignore_ascii_case(old))?
            .1,
    )
}
