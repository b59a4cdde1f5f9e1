//! Encodings of small values, and background tasks.

use super::{NATURAL, SIZE, WIDE_NATURAL};
use crate::value::{Kind, Reason, Value, choice, single};

choice! {
    /// The handling of a new sample if its time series already has one with that timestamp.
    pub enum DuplicatePolicy {
        /// It is refused.
        Block = "block",
        /// It replaces the old value.
        Last = "last",
        /// The old value stays.
        First = "first",
        /// The lesser value stays.
        Min = "min",
        /// The greater value stays.
        Max = "max",
        /// The values are added.
        Sum = "sum",
    }
}

choice! {
    /// The form in which a time series stores its samples.
    pub enum SeriesEncoding {
        /// As differences.
        Compressed = "compressed",
        /// In 16 bytes each.
        Uncompressed = "uncompressed",
    }
}

topic! {
    /// Encodings of small values, and background tasks.
    pub struct Advanced in advanced {
        /// Largest number of fields in a hash with compact encoding.
        hash_max_listpack_entries: u64 = 512, "hash-max-listpack-entries" / "hash-max-ziplist-entries", WIDE_NATURAL;
        /// Largest size in bytes of a field or value in a hash with compact encoding.
        hash_max_listpack_value: u64 = 64, "hash-max-listpack-value" / "hash-max-ziplist-value", SIZE;
        /// Largest node of a list: number of elements, or its size if negative, from -1 (4 KiB) to -5 (64 KiB).
        list_max_listpack_size: i32 = -2, "list-max-listpack-size" / "list-max-ziplist-size",
            Kind::Integer(i32::MIN as i128, i32::MAX as i128);
        /// In Redis, the number of nodes at each end of a list that stay uncompressed.
        list_compress_depth: u32 = 0, "list-compress-depth", NATURAL, ignored "the inner nodes of long lists are always compressed";
        /// Largest number of members in a set of integers with compact encoding.
        set_max_intset_entries: u64 = 512, "set-max-intset-entries", WIDE_NATURAL;
        /// Largest number of members in any other set with compact encoding.
        set_max_listpack_entries: u64 = 128, "set-max-listpack-entries", WIDE_NATURAL;
        /// Largest size in bytes of a member in such a set.
        set_max_listpack_value: u64 = 64, "set-max-listpack-value", WIDE_NATURAL;
        /// Largest number of members in a sorted set with compact encoding.
        zset_max_listpack_entries: u64 = 128, "zset-max-listpack-entries" / "zset-max-ziplist-entries", WIDE_NATURAL;
        /// Largest size in bytes of a member in such a sorted set.
        zset_max_listpack_value: u64 = 64, "zset-max-listpack-value" / "zset-max-ziplist-value", SIZE;
        /// Largest size in bytes of a HyperLogLog in sparse encoding.
        hll_sparse_max_bytes: u64 = 3000, "hll-sparse-max-bytes", SIZE, [SAME_EVERYWHERE];
        /// Largest size in bytes of a stream node.
        stream_node_max_bytes: u64 = 4096, "stream-node-max-bytes", SIZE;
        /// Largest number of entries in a stream node.
        stream_node_max_entries: i64 = 100, "stream-node-max-entries", WIDE_NATURAL;
        /// Time in seconds for which XADD recognizes a repeated `IDMP` id, unless XCFGSET sets another for the stream.
        stream_idmp_duration: u32 = 100, "stream-idmp-duration", Kind::Integer(1, 86_400), [OWN | SAME_EVERYWHERE];
        /// Number of such ids that a stream keeps for each producer, unless XCFGSET sets another.
        stream_idmp_maxsize: u32 = 100, "stream-idmp-maxsize", Kind::Integer(1, 10_000), [OWN | SAME_EVERYWHERE];
        /// Error rate of a Bloom filter whose command names none.
        bf_error_rate: Probability = Probability(0.01), "bf-error-rate", Kind::Special("number between 0 and 1"), [OWN | SAME_EVERYWHERE];
        /// Capacity of a Bloom filter whose command names none.
        bf_initial_size: i64 = 100, "bf-initial-size", Kind::Integer(1, 1 << 30), [OWN | SAME_EVERYWHERE];
        /// Expansion of a Bloom filter whose command names none; 0 for one that does not grow.
        bf_expansion_factor: i64 = 2, "bf-expansion-factor", Kind::Integer(0, 1 << 15), [OWN | SAME_EVERYWHERE];
        /// Capacity of a cuckoo filter whose command names none. It is raised to two buckets.
        cf_initial_size: i64 = 1024, "cf-initial-size", Kind::Integer(1, 1 << 30), [OWN | SAME_EVERYWHERE];
        /// Bucket size of a cuckoo filter whose command names none.
        cf_bucket_size: u8 = 2, "cf-bucket-size", Kind::Integer(1, 255), [OWN | SAME_EVERYWHERE];
        /// Most items that an insertion displaces, for a cuckoo filter whose command names no number.
        cf_max_iterations: u16 = 20, "cf-max-iterations", Kind::Integer(1, 65_535), [OWN | SAME_EVERYWHERE];
        /// Expansion of a cuckoo filter whose command names none; 0 for one that does not grow.
        cf_expansion_factor: u16 = 1, "cf-expansion-factor", Kind::Integer(0, 1 << 15), [OWN | SAME_EVERYWHERE];
        /// Number of tables from which on a cuckoo filter refuses items.
        cf_max_expansions: u32 = 32, "cf-max-expansions", Kind::Integer(1, 65_536), [OWN | SAME_EVERYWHERE];
        /// Retention in milliseconds of a new time series whose command names none; 0 keeps all samples.
        ts_retention: u64 = 0, "ts-retention-policy", WIDE_NATURAL, [OWN | SAME_EVERYWHERE];
        /// Duplicate policy of such a series.
        ts_duplicate_policy: DuplicatePolicy = DuplicatePolicy::Block, "ts-duplicate-policy", Kind::Choice(DuplicatePolicy::WORDS), [OWN | SAME_EVERYWHERE];
        /// Encoding of such a series.
        ts_encoding: SeriesEncoding = SeriesEncoding::Compressed, "ts-encoding", Kind::Choice(SeriesEncoding::WORDS), [OWN | SAME_EVERYWHERE];
        /// Chunk size in bytes of such a series. It is rounded up to a multiple of 8.
        ts_chunk_size: u32 = 4096, "ts-chunk-size-bytes", Kind::Integer(48, 1 << 20), [OWN | SAME_EVERYWHERE];
        /// The first argument of IGNORE for such a series, in milliseconds.
        ts_ignored_time: u64 = 0, "ts-ignore-max-time-diff", WIDE_NATURAL, [OWN | SAME_EVERYWHERE];
        /// The second argument of IGNORE for such a series.
        ts_ignored_value: Difference = Difference(0.0), "ts-ignore-max-val-diff", Kind::Special("number from 0 on"), [OWN | SAME_EVERYWHERE];
        /// Rules that each new time series gets. Only an empty value is accepted.
        ts_compaction_policy: NoRules = NoRules, "ts-compaction-policy", Kind::Special("empty"), [OWN | ONLY_DEFAULT], ignored "rules are created by TS.CREATERULE";
        /// Threads for queries over the time series of a cluster.
        ts_threads: u8 = 3, "ts-num-threads", Kind::Integer(1, 16), [OWN], ignored "a query runs on the core of its client";
        /// Uses idle time to resize hash tables.
        activerehashing: bool = true, "activerehashing", Kind::Switch, ignored "hash tables are resized in small steps while they are used";
        /// Frequency of background tasks per second, from 1 to 500.
        hz: u32 = 10, "hz", NATURAL,
            ignored "background tasks run when they are needed";
        /// Increases the frequency of background tasks with the number of clients.
        dynamic_hz: bool = true, "dynamic-hz", Kind::Switch,
            ignored "background tasks run when they are needed";
        /// Effort for deleting expired keys in the background, from 1 to 10.
        active_expire_effort: u8 = 1, "active-expire-effort", Kind::Integer(1, 10),
            ignored "all expired keys are deleted in time, in short steps between commands";
        /// Lets the memory allocator return memory in a background thread.
        jemalloc_bg_thread: bool = true, "jemalloc-bg-thread", Kind::Switch,
            ignored "each core returns its unused memory itself";
    }
}

/// A number between 0 and 1, and neither of them.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Probability(pub f64);

impl Value for Probability {
    fn assign(&mut self, words: &[&[u8]], _: &Kind) -> Result<(), Reason> {
        self.0 = float(single(words)?)
            .filter(|it| *it > 0.0 && *it < 1.0)
            .ok_or("argument must be between 0 and 1 exclusive")?;
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        self.0.to_string().into()
    }
}

fn float(word: &[u8]) -> Option<f64> {
    str::from_utf8(word).ok()?.parse().ok()
}

/// A number from 0 on.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Difference(pub f64);

impl Value for Difference {
    fn assign(&mut self, words: &[&[u8]], _: &Kind) -> Result<(), Reason> {
        self.0 = float(single(words)?)
            .filter(|number| *number >= 0.0)
            .ok_or("argument must be a number from 0 on")?;
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        self.0.to_string().into()
    }
}

/// An empty compaction policy. Ignoring another one would lose the series that it is meant to create.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct NoRules;

impl Value for NoRules {
    fn assign(&mut self, words: &[&[u8]], _: &Kind) -> Result<(), Reason> {
        match single(words)? {
            [] => Ok(()),
            _ => Err("this server creates no rules by itself: use TS.CREATERULE".into()),
        }
    }

    fn show(&self) -> Vec<u8> {
        Vec::new()
    }
}
