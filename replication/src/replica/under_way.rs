//! Limit on commands and transactions of the stream that are submitted to shards, but have not run yet.
//!
//! Invariant: at most about `MOST_KIB` plus one unit wait, even if a core is busy for long. A unit is a command or a
//! transaction.

use engine::command::table::CommandId;

/// Maximum number of submitted units.
const MOST_UNITS: u64 = 8192;
/// Maximum total size of submitted units in KiB. Units smaller than 1 KiB count as 0.
const MOST_KIB: u64 = 16 << 10;

/// Command and size of a unit. Its bits are the place of the request, which the engine returns with the reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tag {
    /// Number of the command in the table.
    pub command: u16,
    kib: u16,
}

impl Tag {
    /// A tag for a unit of `bytes` bytes.
    #[inline]
    pub fn new(command: CommandId, bytes: usize) -> Self {
        Tag {
            command: command.index() as u16,
            kib: u16::try_from(bytes >> 10).unwrap_or(u16::MAX),
        }
    }

    /// The tag as the place of a request.
    #[inline]
    pub fn to_bits(self) -> u32 {
        u32::from(self.kib) << 16 | u32::from(self.command)
    }

    /// The tag that [`Tag::to_bits`] has encoded.
    #[inline]
    pub fn from_bits(bits: u32) -> Self {
        Tag {
            command: bits as u16,
            kib: (bits >> 16) as u16,
        }
    }
}

/// Number and total size of the submitted units.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UnderWay {
    units: u64,
    kib: u64,
}

impl UnderWay {
    /// True if all submitted units have run.
    pub fn is_empty(self) -> bool {
        self.units == 0
    }

    /// True if no more units may be submitted.
    #[inline]
    pub fn is_full(self) -> bool {
        self.units >= MOST_UNITS || self.kib >= MOST_KIB
    }

    /// Total size of the units in bytes, without short ones.
    pub fn bytes(self) -> u64 {
        self.kib << 10
    }

    /// Counts a unit that is submitted.
    #[inline]
    pub fn begin(&mut self, tag: Tag) {
        self.units += 1;
        self.kib += u64::from(tag.kib);
    }

    /// Ends a unit that has run.
    #[inline]
    pub fn end(&mut self, tag: Tag) {
        self.units = self.units.saturating_sub(1);
        self.kib = self.kib.saturating_sub(tag.kib.into());
    }

    /// Ends commands that are too short to have a size.
    pub fn end_short(&mut self, count: u64) {
        self.units = self.units.saturating_sub(count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::command::table::table;

    #[test]
    fn few_large_units_are_as_many_as_many_small_ones() {
        engine::command::table::install(&data_commands::rows());
        let set = table().top(b"set").expect("SET is a command");
        let large = Tag::from_bits(Tag::new(set, 1 << 20).to_bits());
        assert_eq!(usize::from(large.command), set.index());
        let mut under_way = UnderWay::default();
        (0..15).for_each(|_| under_way.begin(large));
        assert!(!under_way.is_full());
        under_way.begin(large);
        assert!(under_way.is_full());
        under_way.end(large);
        assert!(!under_way.is_full());
        (0..15).for_each(|_| under_way.end(large));
        assert!(under_way.is_empty());
        let small = Tag::new(set, 100);
        (0..MOST_UNITS).for_each(|_| under_way.begin(small));
        assert!(under_way.is_full());
    }
}
