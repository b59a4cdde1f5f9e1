//! Values on a disk.

use super::memory::EvictionPolicy;
use super::{POSITIVE, SIZE};
use crate::memory_size;
use crate::settings::Settings;
use crate::value::{Kind, MemoryShare, Reason, Text, Value, single};

topic! {
    /// Values on a disk.
    pub struct Tier in tier {
        /// Directory on an SSD to which rarely used values move when `maxmemory` is nearly reached.
        dir: Option<Text> = None, "tier-dir", Kind::Text, [IMMUTABLE | DARTER | LOCAL];
        /// Limit of the files in `tier-dir`, in bytes or as a percentage of `maxmemory`.
        max_size: TierSize = TierSize::Percent(1500), "tier-max-size", Kind::MemoryOrPercent, [DARTER];
        /// Most that one command may read into memory of a value that is cold in pieces: bytes, or a percentage of `maxmemory` but at least
        /// 16 MiB; with 0 a large read only logs a warning.
        max_load: MemoryShare = MemoryShare::Bytes(0), "tier-max-load", Kind::MemoryOrPercent, [DARTER];
        /// Values with fewer bytes stay in memory.
        min_value: u64 = 64, "tier-min-value", SIZE, [DARTER];
        /// Milliseconds after which a read or write in `tier-dir` counts as failed.
        read_timeout: u32 = 5000, "tier-read-timeout", POSITIVE, [DARTER];
        /// For tests: moves all values to `tier-dir` as soon as possible.
        always: bool = false, "tier-always", Kind::Switch, [DARTER];
    }
}

/// Value of `tier-max-size`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TierSize {
    /// A number of bytes.
    Bytes(u64),
    /// A percentage of `maxmemory`.
    Percent(u32),
}

impl Value for TierSize {
    fn assign(&mut self, words: &[&[u8]], _: &Kind) -> Result<(), Reason> {
        let word = single(words)?;
        let size = match word.strip_suffix(b"%") {
            Some(digits) => std::str::from_utf8(digits)
                .ok()
                .and_then(|digits| digits.parse().ok())
                .map(TierSize::Percent),
            None => memory_size::parse(word).map(TierSize::Bytes),
        };
        // A few bytes are a forgotten unit, for which a cache would evict all its cold keys.
        let size = size.filter(|size| match *size {
            TierSize::Bytes(bytes) => bytes >= 1_000_000,
            TierSize::Percent(percent) => percent > 0,
        });
        *self = size.ok_or(
            "argument must be a whole number of mb or gb, at least 1mb, or a percentage above 0",
        )?;
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        match self {
            TierSize::Bytes(bytes) => bytes.show(),
            TierSize::Percent(percent) => format!("{percent}%").into_bytes(),
        }
    }
}

impl TierSize {
    /// The limit in bytes; 0 if it is a share of an unlimited memory.
    pub fn bytes(self, max_memory: u64) -> u64 {
        /// Half of what the addresses in one shard's file can reach.
        const MOST: u64 = 8 << 40;
        MOST.min(match self {
            TierSize::Bytes(bytes) => bytes,
            TierSize::Percent(percent) => max_memory.saturating_mul(percent.into()) / 100,
        })
    }
}

impl Settings {
    /// `tier-max-size` in bytes, for reports.
    pub fn tier_max_bytes(&self) -> u64 {
        self.tier.max_size.bytes(self.memory.maxmemory.bytes())
    }

    /// The policy in force. A tier needs the time of each key's last use, which `allkeys-adaptive` does not record.
    pub fn eviction_policy(&self) -> EvictionPolicy {
        match self.memory.maxmemory_policy {
            EvictionPolicy::AllkeysAdaptive if self.tier.dir.is_some() => {
                EvictionPolicy::AllkeysLru
            }
            policy => policy,
        }
    }

    /// The parameter that does not suit those of the tier, and the reason.
    pub fn conflict_with_tier(&self) -> Option<(&'static str, &'static str)> {
        match (&self.tier.dir, self.tier.always) {
            (None, true) => Some(("tier-always", "tier-always needs tier-dir")),
            (Some(_), _) if self.memory.compression || self.testing.compress_always => Some((
                "maxmemory-compression",
                "maxmemory-compression can't be combined with tier-dir",
            )),
            (Some(_), false) if self.memory.maxmemory.bytes() == 0 => {
                Some(("maxmemory", "tier-dir needs maxmemory"))
            }
            _ => None,
        }
    }
}
