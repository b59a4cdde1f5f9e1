//! Configuration parameters that commands read. The server copies them to every shard whenever one changes.

use crate::effect::notice::EventMask;

/// Meaning of the 24 access bits of an entry. `maxmemory-policy` selects it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum AccessPolicy {
    /// Time of the last access in seconds, for LRU policies.
    #[default]
    Recency,
    /// Logarithmic access counter that decays by the minute, for LFU policies.
    Frequency,
    /// Time of the last write in seconds, for LRM policies.
    Modification,
    /// Number of uses and the turnover clock at the last one, for `allkeys-adaptive`.
    Adaptive,
}

impl AccessPolicy {
    /// True if the bits have a counter for OBJECT FREQ, and no time for OBJECT IDLETIME.
    pub fn counts_uses(self) -> bool {
        matches!(self, AccessPolicy::Frequency | AccessPolicy::Adaptive)
    }
}

/// The keys that may be evicted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Among {
    /// All keys.
    All,
    /// Keys with an expiry.
    Volatile,
}

/// `maxmemory-policy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Policy {
    /// No key is evicted; writes that need memory are refused.
    #[default]
    Never,
    /// The least recently used or written key; see [`AccessPolicy`].
    Recency(Among),
    /// The least frequently used key.
    Frequency(Among),
    /// A random key.
    Random(Among),
    /// The key that expires first.
    SoonestExpiry,
    /// The key that is likely to get the fewest hits for its bytes.
    Adaptive,
}

impl Policy {
    pub(crate) fn among(self) -> Among {
        match self {
            Policy::Never | Policy::SoonestExpiry => Among::Volatile,
            Policy::Adaptive => Among::All,
            Policy::Recency(among) | Policy::Frequency(among) | Policy::Random(among) => among,
        }
    }
}

/// The condition for compressing values in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compress {
    /// Compression is off.
    Never,
    /// The data of all shards exceeds this many bytes.
    Above(u64),
    /// The same, but only if the server has compressed before. For a replica on which compression is off: its primary may still
    /// hold several times `maxmemory`, and has no reason to evict.
    IfBegun(u64),
    /// For tests: as soon as possible, whatever it gains.
    Always,
}

/// Values of the parameters; see the Redis parameters of the same names.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Limits {
    /// `databases`: number of databases.
    pub databases: u32,
    /// `proto-max-bulk-len`: maximum length of a string in bytes.
    pub max_bulk: u64,
    /// Meaning of an entry's access bits; follows from `maxmemory-policy`.
    pub access: AccessPolicy,
    /// `lfu-log-factor`: the higher it is, the more accesses are needed to increment an LFU counter.
    pub lfu_log_factor: u32,
    /// `lfu-decay-time` in minutes; 0 disables the decay.
    pub lfu_decay_minutes: u32,
    /// `import-mode`: keys expire only when a command meets them.
    pub is_importing: bool,
    /// `slowlog-entry-max-string-len`: the bytes that are kept of each word of a slow command.
    pub slow_word_bytes: usize,
    /// `script-undo-memory-limit` in bytes.
    pub script_undo_bytes: usize,
    /// `script-undo-always`, or a `script-time-limit`.
    pub undoes_all_scripts: bool,
    /// Size up to which a large value is copied to keep a script undoable.
    pub script_copy_bytes: usize,
    /// `lazyfree-lazy-expire`: a deletion by expiry is logged as UNLINK instead of DEL.
    pub lazy_expire: bool,
    /// `lazyfree-lazy-eviction`: a deletion by eviction is logged as UNLINK instead of DEL.
    pub lazy_eviction: bool,
    /// `lazyfree-lazy-server-del`: the deletion of a key as a side effect of another command is logged as UNLINK
    /// instead of DEL.
    pub lazy_server_del: bool,
    /// `lazyfree-lazy-user-flush`: FLUSHALL and FLUSHDB without a mode free memory in the background.
    pub lazy_user_flush: bool,
    /// True with `redis-version 7.2.4`: commands that Redis 8 has changed answer as before.
    pub answers_as_redis_7: bool,
    /// The `bf-*` parameters.
    pub bloom: BloomDefaults,
    /// Properties of a new time series whose command names none.
    pub series: crate::series::settings::Tuning,
    /// The `cf-*` parameters.
    pub cuckoo: CuckooSettings,
    /// The `search-*` parameters.
    pub search: search::Settings,
    /// The [budget](crate::budget::Budget) for one step of any long work: `search-step`.
    pub step: usize,
    /// True if OBJECT REFCOUNT reports small integers as shared. False if `maxmemory` is set with a policy that tracks
    /// the accesses of each key.
    pub shared_integers: bool,
    /// Keyspace events that are published; from `notify-keyspace-events`.
    pub notify: EventMask,
    /// `maxmemory` in bytes; 0 for no limit.
    pub max_memory: u64,
    /// `maxmemory-policy`: selects the keys that are evicted when `maxmemory` is reached.
    pub eviction: Policy,
    /// `maxmemory-samples`: number of random keys that are compared for each eviction.
    pub max_memory_samples: u32,
    /// Follows from `maxmemory-compression`.
    pub compress: Compress,
    /// Bytes that the control group or the machine gives the process.
    pub available_memory: u64,
    /// Size limits of the compact encodings of values.
    pub values: data::limits::Limits,
    /// `rdb-version`: version of the snapshot format that DUMP writes, unless a value needs a later one.
    pub rdb_version: u16,
    /// `rdbcompression`: true if long strings in snapshots and DUMP payloads are compressed.
    pub rdb_compression: bool,
    /// DEBUG SET-SKIP-CHECKSUM-VALIDATION: RESTORE accepts payloads with a wrong checksum. A configuration change keeps
    /// the value.
    pub skips_checksums: bool,
    /// The time for [`AccessPolicy::Adaptive`]. It is no parameter: the shard updates it in each tick.
    pub turnover_clock: u16,
}

/// Properties of a new Bloom filter whose command names none.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct BloomDefaults {
    /// Share of false positives.
    pub error_rate: f64,
    /// Number of items.
    pub capacity: i64,
    /// Factor by which a full filter grows; 0 if it does not.
    pub expansion: i64,
}

/// Properties of a new cuckoo filter whose command names none, and the limit for all filters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CuckooSettings {
    /// Number of items.
    pub capacity: i64,
    /// Slots of a bucket.
    pub bucket_size: u8,
    /// Most fingerprints that an insertion displaces.
    pub iterations: u16,
    /// Size of a new table in relation to the one before it; 0 if the filter does not grow.
    pub expansion: u16,
    /// Number of tables from which on a filter refuses items.
    pub most_tables: u32,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            databases: 16,
            max_bulk: 512 << 20,
            access: AccessPolicy::Recency,
            lfu_log_factor: 10,
            lfu_decay_minutes: 1,
            is_importing: false,
            slow_word_bytes: 128,
            script_undo_bytes: 1 << 30,
            undoes_all_scripts: false,
            script_copy_bytes: 0,
            lazy_expire: false,
            lazy_eviction: false,
            lazy_server_del: false,
            lazy_user_flush: false,
            answers_as_redis_7: false,
            series: Default::default(),
            bloom: BloomDefaults {
                error_rate: 0.01,
                capacity: 100,
                expansion: 2,
            },
            cuckoo: CuckooSettings {
                capacity: 1024,
                bucket_size: 2,
                iterations: 20,
                expansion: 1,
                most_tables: 32,
            },
            search: search::Settings::default(),
            step: 50_000,
            shared_integers: true,
            notify: EventMask::default(),
            max_memory: 0,
            eviction: Policy::Never,
            max_memory_samples: 5,
            compress: Compress::Never,
            available_memory: u64::MAX,
            values: data::limits::Limits::default(),
            rdb_version: 10,
            rdb_compression: true,
            skips_checksums: false,
            turnover_clock: 0,
        }
    }
}
