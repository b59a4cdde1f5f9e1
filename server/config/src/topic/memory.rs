//! Limits of memory and clients' buffers, and eviction.

use super::{NATURAL, POSITIVE, WIDE_NATURAL};
use crate::memory_size;
use crate::resources::available_memory;
use crate::value::{Kind, MemoryShare, Reason, Value, ValueLine, choice, single};
use data::keyspace::protection::Protection;

choice! {
    /// Choice of the keys that are evicted when memory is full.
    pub enum EvictionPolicy {
        /// The least recently used among keys with an expiry.
        VolatileLru = "volatile-lru",
        /// The least frequently used among keys with an expiry.
        VolatileLfu = "volatile-lfu",
        /// A random one among keys with an expiry.
        VolatileRandom = "volatile-random",
        /// The key that expires first.
        VolatileTtl = "volatile-ttl",
        /// The least recently written among keys with an expiry.
        VolatileLrm = "volatile-lrm",
        /// The least recently used of all keys.
        AllkeysLru = "allkeys-lru",
        /// The least frequently used of all keys.
        AllkeysLfu = "allkeys-lfu",
        /// A random one of all keys.
        AllkeysRandom = "allkeys-random",
        /// The least recently written of all keys.
        AllkeysLrm = "allkeys-lrm",
        /// Of all keys, the one that is likely to get the fewest hits for its size, as learned from the hits so far.
        AllkeysAdaptive = "allkeys-adaptive",
        /// None: commands that need more memory are refused.
        Noeviction = "noeviction",
    }
}

impl EvictionPolicy {
    /// True if the choice depends on the use of each key.
    pub fn looks_at_use(self) -> bool {
        matches!(
            self,
            Self::AllkeysLru | Self::VolatileLru | Self::AllkeysAdaptive
        ) || self.counts_frequency()
            || self.ignores_reads()
    }

    /// True if only writes count as uses.
    pub fn ignores_reads(self) -> bool {
        matches!(self, Self::AllkeysLrm | Self::VolatileLrm)
    }

    /// True if the number of uses matters, not the time of the last one.
    pub fn counts_frequency(self) -> bool {
        matches!(self, Self::AllkeysLfu | Self::VolatileLfu)
    }
}

choice! {
    /// Adjustment of the kernel's out-of-memory score of the process.
    pub enum OomScoreAdj {
        /// No adjustment.
        No = "no",
        /// The given values are added to the score.
        Relative = "yes" | "relative",
        /// The given values replace the score.
        Absolute = "absolute",
    }
}

topic! {
    /// Limits of memory and clients' buffers, and eviction.
    pub struct Memory in memory {
        /// Largest amount of memory for keys, values, their tables and search indexes, in bytes or as a percentage of the
        /// container's limit (without one, of the machine's memory); 0 disables the limit.
        maxmemory: MemoryLimit = MemoryLimit::default(), "maxmemory", Kind::MemoryOrPercent, [SAME_IN_SHARD];
        /// Choice of the keys that are evicted when memory is full.
        maxmemory_policy: EvictionPolicy = EvictionPolicy::Noeviction, "maxmemory-policy",
            Kind::Choice(EvictionPolicy::WORDS), [SAME_EVERYWHERE];
        /// Databases and key prefixes that are never evicted, such as `db:1 prefix:bull:`. In a prefix, `%` and two hexadecimal
        /// digits stand for any byte.
        protect: Protection = Protection::default(), "maxmemory-protect", Kind::Special("db:number prefix:text .."), [LIST | DARTER | SAME_EVERYWHERE];
        /// Compresses the least used values in memory when `maxmemory` is nearly reached, before any key is evicted.
        compression: bool = false, "maxmemory-compression", Kind::Switch, [DARTER];
        /// Suspends eviction and active expiry while a tool imports data. A change of the role turns it off.
        import_mode: bool = false, "import-mode", Kind::Switch, [OWN];
        /// The source of an unfinished `darter import`. The tool sets it, and continues only an import from that source.
        import_from: Option<crate::value::Text> = None, "import-from", Kind::Text, [DARTER | LOCAL];
        /// Number of keys sampled for each eviction.
        maxmemory_samples: u32 = 5, "maxmemory-samples", POSITIVE;
        /// Effort for eviction, from 0 to 100.
        maxmemory_eviction_tenacity: u8 = 10, "maxmemory-eviction-tenacity", Kind::Integer(0, 100),
            ignored "keys are evicted in short steps between commands until there is enough memory";
        /// Largest amount of memory for the buffers of all clients together, in bytes or as a percentage of maxmemory; 0
        /// disables the limit.
        maxmemory_clients: MemoryShare = MemoryShare::Bytes(0), "maxmemory-clients", Kind::MemoryOrPercent;
        /// Limits of unsent output by class of client (normal, replica, pubsub): a client is disconnected at once above the
        /// hard limit, and after some seconds above the soft limit.
        client_output_buffer_limit: OutputBufferLimits = OutputBufferLimits::default(), "client-output-buffer-limit",
            Kind::Special("class hard soft seconds .."), [MULTI];
        /// Largest size in bytes of a client's unprocessed input.
        client_query_buffer_limit: u64 = 1 << 30, "client-query-buffer-limit", Kind::Memory(1 << 20, i64::MAX as i128);
        /// Largest size in bytes of one argument.
        proto_max_bulk_len: u64 = 512 << 20, "proto-max-bulk-len", Kind::Memory(1 << 20, i64::MAX as i128), [SAME_EVERYWHERE];
        /// Factor that slows down the use counter of keys.
        lfu_log_factor: u32 = 10, "lfu-log-factor", NATURAL;
        /// Time in minutes after which the use counter of an unused key decreases.
        lfu_decay_time: u32 = 1, "lfu-decay-time", NATURAL;
        /// Largest number of keys tracked for client-side caching.
        tracking_table_max_keys: u64 = 1_000_000, "tracking-table-max-keys", WIDE_NATURAL;
        /// Adjustment of the kernel's out-of-memory score of the process: none, relative to its current value, or absolute.
        oom_score_adj: OomScoreAdj = OomScoreAdj::No, "oom-score-adj", Kind::Choice(OomScoreAdj::WORDS);
        /// Out-of-memory scores of a primary, a replica and a saving process. The last one has no effect, as the server saves
        /// in threads.
        oom_score_adj_values: OomScores = OomScores([0, 200, 800]), "oom-score-adj-values",
            Kind::Special("primary replica saver"), [MULTI];
    }
}

/// Value of `maxmemory`. CONFIG GET shows bytes, because monitoring tools parse a number. CONFIG REWRITE keeps a percentage, so that
/// the next start follows a changed limit of the container.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MemoryLimit {
    bytes: u64,
    /// Percentage from which `bytes` was computed.
    percent: Option<u8>,
}

impl MemoryLimit {
    /// The limit in bytes; 0 means no limit.
    pub fn bytes(self) -> u64 {
        self.bytes
    }

    /// The percentage of the available memory, if the limit was given as one.
    pub fn percent(self) -> Option<u8> {
        self.percent
    }
}

impl Value for MemoryLimit {
    fn assign(&mut self, words: &[&[u8]], kind: &Kind) -> Result<(), Reason> {
        let word = single(words)?;
        let mut share = MemoryShare::Bytes(0);
        match memory_size::parse(word) {
            // Tools write back what CONFIG GET has shown, which must not drop the percentage.
            Some(bytes) if bytes == self.bytes => return Ok(()),
            Some(bytes) => share = MemoryShare::Bytes(bytes),
            None if word.ends_with(b"%") => share.assign(words, kind)?,
            None => return Err("argument must be a memory value".into()),
        }
        (self.bytes, self.percent) = match share {
            MemoryShare::Bytes(bytes) => (bytes, None),
            MemoryShare::Percent(percent) => (share.of(available_memory()), Some(percent)),
        };
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        self.bytes.show()
    }

    fn lines(&self, default: &Self, _kind: &Kind) -> Vec<ValueLine> {
        let text = match self.percent {
            Some(percent) => format!("{percent}%"),
            None => memory_size::format(self.bytes),
        };
        vec![ValueLine {
            text: text.into_bytes(),
            needed: self != default,
        }]
    }
}

/// Limits of unsent output above which a client is disconnected.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct OutputBufferLimit {
    /// Bytes above which it is disconnected at once; 0 disables the limit.
    pub hard: u64,
    /// Bytes above which it is disconnected after `soft_seconds`; 0 disables the limit.
    pub soft: u64,
    /// Time in seconds above the soft limit.
    pub soft_seconds: u32,
}

/// Limits for each class of client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OutputBufferLimits {
    /// Clients that are neither replicas nor subscribers.
    pub normal: OutputBufferLimit,
    /// Replicas.
    pub replica: OutputBufferLimit,
    /// Clients that subscribe to channels.
    pub pubsub: OutputBufferLimit,
}

impl Default for OutputBufferLimits {
    fn default() -> Self {
        let limit = |hard, soft, soft_seconds| OutputBufferLimit {
            hard,
            soft,
            soft_seconds,
        };
        Self {
            normal: limit(0, 0, 0),
            replica: limit(256 << 20, 64 << 20, 60),
            pubsub: limit(32 << 20, 8 << 20, 60),
        }
    }
}

impl OutputBufferLimits {
    fn class(&mut self, name: &[u8]) -> Option<&mut OutputBufferLimit> {
        match name.to_ascii_lowercase().as_slice() {
            b"normal" => Some(&mut self.normal),
            b"replica" | b"slave" => Some(&mut self.replica),
            b"pubsub" => Some(&mut self.pubsub),
            _ => None,
        }
    }
}

impl OutputBufferLimit {
    fn read(hard: &[u8], soft: &[u8], seconds: &[u8]) -> Option<Self> {
        let soft_seconds = std::str::from_utf8(seconds)
            .ok()?
            .parse::<i32>()
            .ok()?
            .try_into()
            .ok()?;
        Some(Self {
            hard: memory_size::parse(hard)?,
            soft: memory_size::parse(soft)?,
            soft_seconds,
        })
    }
}

impl Value for OutputBufferLimits {
    /// Classes that are not named keep their limits.
    fn assign(&mut self, words: &[&[u8]], _kind: &Kind) -> Result<(), Reason> {
        let mut limits = *self;
        for four in words.chunks(4) {
            let [class, hard, soft, seconds] = four else {
                return Err("Wrong number of arguments in buffer limit configuration.".into());
            };
            let slot = limits
                .class(class)
                .ok_or("Invalid client class specified in buffer limit configuration.")?;
            *slot = OutputBufferLimit::read(hard, soft, seconds).ok_or(
                "Error in hard, soft or soft_seconds setting in buffer limit configuration.",
            )?;
        }
        *self = limits;
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        [
            ("normal", self.normal),
            ("slave", self.replica),
            ("pubsub", self.pubsub),
        ]
        .map(|(class, limit)| {
            format!(
                "{class} {} {} {}",
                limit.hard, limit.soft, limit.soft_seconds
            )
        })
        .join(" ")
        .into_bytes()
    }

    fn lines(&self, default: &Self, _kind: &Kind) -> Vec<ValueLine> {
        let line = |(class, limit, default): (&str, OutputBufferLimit, OutputBufferLimit)| {
            let (hard, soft) = (
                memory_size::format(limit.hard),
                memory_size::format(limit.soft),
            );
            let text = format!("{class} {hard} {soft} {}", limit.soft_seconds).into_bytes();
            ValueLine {
                text,
                needed: limit != default,
            }
        };
        [
            ("normal", self.normal, default.normal),
            ("replica", self.replica, default.replica),
            ("pubsub", self.pubsub, default.pubsub),
        ]
        .map(line)
        .into()
    }
}

/// Out-of-memory scores of a primary, a replica and a saving process, from -2000 to 2000.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OomScores(pub [i32; 3]);

impl Value for OomScores {
    fn assign(&mut self, words: &[&[u8]], _kind: &Kind) -> Result<(), Reason> {
        let words: [&[u8]; 3] = words.try_into().map_err(|_| "wrong number of arguments")?;
        let mut scores = [0; 3];
        for (score, word) in scores.iter_mut().zip(words) {
            *score = std::str::from_utf8(word)
                .ok()
                .and_then(|word| word.parse().ok())
                .filter(|score| (-2000..=2000).contains(score))
                .ok_or("Invalid oom-score-adj-values, elements must be between -2000 and 2000.")?;
        }
        self.0 = scores;
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        self.0.map(|score| score.to_string()).join(" ").into_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::example::{changed, read};
    use crate::rewrite::{self, Extras};
    use crate::{Settings, toml_rewrite};

    #[test]
    fn a_percentage_is_shown_in_bytes_and_rewritten_as_a_percentage() {
        let rewritten = |settings: &Settings| {
            String::from_utf8(rewrite::text(b"", settings, &Extras::default())).expect("UTF-8")
        };
        let settings = read(b"maxmemory 75%");
        let bytes = (available_memory() * 3 / 4).to_string();
        assert_eq!(settings.memory.maxmemory.show(), bytes.as_bytes());

        let settings = changed(&settings, &["maxmemory", &bytes]);
        assert!(rewritten(&settings).contains("\nmaxmemory 75%\n"));
        let toml = toml_rewrite::text(b"", &settings, &Extras::default()).expect("TOML");
        assert_eq!(read(toml.as_bytes()).memory, settings.memory);

        let settings = changed(&settings, &["maxmemory", "1mb"]);
        assert!(rewritten(&settings).contains("\nmaxmemory 1mb\n"));
        let settings = changed(&settings, &["maxmemory", "0%"]);
        assert_eq!(settings.memory, Memory::default());
    }

    #[test]
    fn a_wrong_percentage_leaves_the_limit_unchanged() {
        let before = read(b"maxmemory 50%").memory.maxmemory;
        for word in ["101%", "-1%", "7.5%", "%", "1gb%", "5%%"] {
            let mut limit = before;
            let result = limit.assign(&[word.as_bytes()], &Kind::MemoryOrPercent);
            assert!(result.is_err() && limit == before, "{word}");
        }
    }
}
