//! Layout of the journal. All numbers are words of 8 bytes, little endian.
//!
//! ```text
//!   0      "DARTERJ1" │ number of lanes │ number of segments
//!   64     selector: the valid checkpoint (1 or 2), or 0
//!   128    checkpoint 1    CRC of the increment's name │ its size │ position (2) │ database + 1, or 0 │ CRC of these
//!   192    checkpoint 2
//!   256    128 bytes for each lane       end │ horizon │ time of the last entry that it lacks, or 0
//!          32 bytes for each segment     lane << 48 + its number there + 1 │ highest horizon before │ first record
//!          segments of 64 KiB, from the next multiple of 64 KiB
//! ```
//!
//! A lane is a sequence of bytes, stored in segments that it takes from a common pool. `end` and `first record` are offsets in
//! that sequence. It consists of records, which may span segments:
//!
//! ```text
//!   record   CRC │ number of entries │ number of bytes │ entries │ bytes of their commands
//!   entry    timestamp │ kind << 56 + rest of the position │ number of its part │ length << 32 + database
//!   kind     0 to 7: unit (readers + 4 if it is the command itself), 8: alone, 9: message, 10: mark
//! ```
//!
//! The CRC-32 of a record also covers its lane and offset, so the earlier content of a segment is never taken for it.

use engine::effect::readers::Readers;
use engine::effect::stream::{Entry, Part};
use engine::order::LogPosition;
use engine::shard::DbIndex;

/// First word of the file. Its last character is the version of the format.
pub(super) const MAGIC: u64 = u64::from_le_bytes(*b"DARTERJ1");
/// Stands for the time of a gap in stored journals that lack that time.
pub(super) const GAP_WITHOUT_TIME: u64 = 1;
/// Size of a segment in bytes.
pub(super) const SEGMENT: usize = 64 << 10;
/// Size in bytes of the three words that begin a record.
pub(super) const RECORD_HEAD: usize = 24;
/// Size of an entry in bytes.
pub(super) const ENTRY: usize = 32;

/// Positions of the parts of a journal, in bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Layout {
    pub lanes: u16,
    pub segments: u32,
}

impl Layout {
    pub(super) const MAGIC: usize = 0;
    pub(super) const COUNTS: usize = 8;
    pub(super) const SELECTOR: usize = 64;
    /// Size of the part that does not depend on the counts.
    pub(super) const FIXED: usize = 256;

    pub(super) fn to_words(self) -> [u64; 2] {
        [self.lanes.into(), self.segments.into()]
    }

    pub(super) fn from_words([lanes, segments]: [u64; 2]) -> Option<Layout> {
        Some(Layout {
            lanes: lanes.try_into().ok()?,
            segments: segments.try_into().ok()?,
        })
    }

    pub(super) fn checkpoint(slot: u64) -> usize {
        64 + 64 * slot as usize
    }

    pub(super) fn end(lane: u16) -> usize {
        Layout::FIXED + 128 * usize::from(lane)
    }

    pub(super) fn horizon(lane: u16) -> usize {
        Layout::end(lane) + 8
    }

    pub(super) fn gap(lane: u16) -> usize {
        Layout::end(lane) + 16
    }

    pub(super) fn label(self, segment: u32) -> usize {
        Layout::end(self.lanes) + 32 * segment as usize
    }

    pub(super) fn segment(self, segment: u32) -> usize {
        self.label(self.segments).next_multiple_of(SEGMENT) + SEGMENT * segment as usize
    }

    pub(super) fn size(self) -> usize {
        self.segment(self.segments)
    }
}

/// First word of the label of a lane's segment with this number.
pub(super) fn segment_id(lane: u16, number: u64) -> u64 {
    u64::from(lane) << 48 | (number + 1)
}

/// A point at which the append-only file and the log agree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// CRC-32 of the increment's name.
    pub(super) increment: u32,
    /// Size of the increment in bytes.
    pub(super) size: u64,
    /// The listed files up to this point contain exactly the writes below this position.
    pub(super) below: LogPosition,
    /// Database that is selected at this point.
    pub(super) selected: Option<DbIndex>,
}

impl Checkpoint {
    /// The point after `size` bytes of the increment `name`, where the merged log has reached `below`.
    pub fn new(name: &str, size: u64, below: LogPosition, selected: Option<DbIndex>) -> Self {
        Checkpoint {
            increment: crc32fast::hash(name.as_bytes()),
            size,
            below,
            selected,
        }
    }

    pub(super) fn is_in(&self, name: &str) -> bool {
        self.increment == crc32fast::hash(name.as_bytes())
    }

    pub(super) fn to_words(self) -> [u64; 6] {
        let [stamp, rest] = self.below.to_words();
        let selected = self.selected.map_or(0, |db| u64::from(db.0) + 1);
        let mut words = [self.increment.into(), self.size, stamp, rest, selected, 0];
        words[5] = crc32fast::hash(words.map(u64::to_le_bytes).as_flattened()).into();
        words
    }

    pub(super) fn from_words(words: [u64; 6]) -> Option<Checkpoint> {
        let [increment, size, stamp, rest, selected, _] = words;
        let checkpoint = Checkpoint {
            increment: increment as u32,
            size,
            below: LogPosition::from_words([stamp, rest]),
            selected: selected.checked_sub(1).map(|db| DbIndex(db as u32)),
        };
        (checkpoint.to_words() == words).then_some(checkpoint)
    }
}

/// The `N` words from byte `at` on. None if `bytes` ends before.
pub(super) fn words<const N: usize>(bytes: &[u8], at: usize) -> Option<[u64; N]> {
    let (words, _) = bytes.get(at..)?.as_chunks();
    Some(words.first_chunk::<N>()?.map(u64::from_le_bytes))
}

/// The CRC of a record at `offset` of a lane. `parts` are its bytes after the first word.
#[inline]
pub(super) fn record_crc<'a>(
    lane: u16,
    offset: u64,
    parts: impl IntoIterator<Item = &'a [u8]>,
) -> u64 {
    let seed = offset as u32 ^ u32::from(lane).reverse_bits();
    let mut crc = crc32fast::Hasher::new_with_initial(seed);
    parts.into_iter().for_each(|part| crc.update(part));
    crc.finalize().into()
}

#[inline]
pub(super) fn encode_entry(entry: &Entry) -> [[u8; 8]; 4] {
    let (kind, number) = match entry.part {
        Part::Unit {
            command,
            is_own,
            readers,
        } => (readers.bits() + 4 * u8::from(is_own), command.into()),
        Part::Alone(number) => (8, number),
        Part::Message(number) => (9, number),
        Part::Mark(number) => (10, number),
    };
    let [stamp, rest] = entry.place.to_words();
    let sizes = u64::from(entry.len) << 32 | u64::from(entry.db.0);
    [stamp, u64::from(kind) << 56 | rest, number, sizes].map(u64::to_le_bytes)
}

pub(super) fn decode_entry([stamp, rest, number, sizes]: [u64; 4]) -> Option<Entry> {
    let part = match (rest >> 56) as u8 {
        kind @ 0..8 => Part::Unit {
            command: number.try_into().ok()?,
            is_own: kind >= 4,
            readers: Readers::from_bits(kind),
        },
        8 => Part::Alone(number),
        9 => Part::Message(number),
        10 => Part::Mark(number),
        _ => return None,
    };
    Some(Entry {
        place: LogPosition::from_words([stamp, rest]),
        part,
        db: DbIndex(sizes as u32),
        len: (sizes >> 32) as u32,
    })
}
