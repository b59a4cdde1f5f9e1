//! Compressed listpacks, which are the inner nodes of long lists and streams. These types decide which of their nodes are inner ones.
//!
//! The allocator would round one block up by a tenth on average. So the compressed bytes fill a block of a smaller size class
//! exactly, and a small second block has the rest:
//!
//! ```text
//! main   the first bytes of the frames, see codec.rs
//! rest   id 8 | bytes of the filter 2 | filter, see filter.rs | the last bytes of the frames | unused
//! ```
//!
//! Invariants:
//! - The contents never change. A node that is about to change takes their expansion.
//! - Only clones share an id.
//! - The size follows from the listpack alone.

mod codec;
mod filter;
mod hex;
mod parts;
mod recent;
#[cfg(test)]
pub(super) mod tests;

use std::fmt;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use super::ValueRef;
use crate::defrag::Mover;
use crate::memory::Allocated;
use crate::packed::element::Wanted;
use crate::packed::listpack::Listpack;
use crate::table::size_class::size_class;
use crate::thin::ThinBytes;

/// Sizes in bytes of the listpacks that are compressed. A smaller one gains too little, and a larger one delays its readers.
const SIZES: RangeInclusive<usize> = 512..=u16::MAX as usize;
/// Bytes before the filter.
const HEADER: usize = 10;

/// The id of the next compressed listpack. An address could not identify it, as addresses are used again.
static NEXT_ID: AtomicU64 = AtomicU64::new(0);

/// A listpack in less memory.
pub(super) struct Compressed {
    main: ThinBytes,
    rest: ThinBytes,
    /// Bytes of the frames in `rest`.
    last_bytes: u16,
    /// Bytes of the listpack.
    size: u16,
}

impl Compressed {
    /// Compresses a node of a list, with a filter for searches. Returns None if that saves too little.
    pub(super) fn of_list(pack: &Listpack) -> Option<Compressed> {
        let frames = frames_of(pack)?;
        Compressed::new(pack, &filter::of(pack), &frames)
    }

    /// Compresses a node of a stream. Returns None if that saves too little.
    pub(super) fn of_stream(pack: &Listpack) -> Option<Compressed> {
        Compressed::new(pack, &[], &frames_of(pack)?)
    }

    fn new(pack: &Listpack, filter: &[u8], frames: &[u8]) -> Option<Compressed> {
        let size = pack.bytes().len();
        let (main, last) = frames.split_at(size_class_within(frames.len()));
        let allocated = main.len() + size_class(HEADER + filter.len() + last.len());
        // Less than an eighth is not worth the time of each later expansion.
        if allocated > size / 8 * 7 {
            return None;
        }
        let id = NEXT_ID.fetch_add(1, Relaxed).to_le_bytes();
        let filter_bytes = (filter.len() as u16).to_le_bytes();
        Some(Compressed {
            main: ThinBytes::new(main, 0),
            rest: ThinBytes::new(&[&id[..], &filter_bytes, filter, last].concat(), 0),
            last_bytes: last.len() as u16,
            size: size as u16,
        })
    }

    /// Bytes of the listpack.
    #[inline]
    pub(super) fn size(&self) -> usize {
        usize::from(self.size)
    }

    fn id(&self) -> u64 {
        u64::from_le_bytes(*self.rest.first_chunk().expect("it has a header"))
    }

    /// The filter, and the last bytes of the frames.
    fn filter_and_last(&self) -> (&[u8], &[u8]) {
        let filter_bytes = u16::from_le_bytes([self.rest[HEADER - 2], self.rest[HEADER - 1]]);
        let (filter, last) = self.rest[HEADER..].split_at(usize::from(filter_bytes));
        (filter, &last[..usize::from(self.last_bytes)])
    }

    /// True if a search can pass this node without expanding it.
    pub(super) fn is_known_to_lack(&self, wanted: &Wanted<'_>) -> bool {
        // The filter would hash a long text once for each node.
        wanted.bytes().len() > self.size() || filter::lacks(self.filter_and_last().0, wanted)
    }

    /// The listpack for a command that reads a part of it. The thread keeps it for a while, as the next command may read on.
    pub(super) fn read(&self) -> Rc<Listpack> {
        recent::find(self.id()).unwrap_or_else(|| {
            let pack = Rc::new(self.decode());
            recent::keep(self.id(), pack.clone());
            pack
        })
    }

    /// The listpack for a change, or for a pass over many nodes, which would displace those that the thread keeps.
    pub(super) fn expand(&self) -> Listpack {
        recent::find(self.id()).map_or_else(|| self.decode(), Rc::unwrap_or_clone)
    }

    fn decode(&self) -> Listpack {
        let frames = [&self.main[..], self.filter_and_last().1].concat();
        let pack = codec::expand(&frames, self.size());
        assert_eq!(pack.bytes().len(), self.size(), "a node comes back whole");
        pack
    }

    /// Moves the bytes; see [`crate::defrag`].
    pub(super) fn defrag(&mut self, mover: &mut Mover<'_>) {
        self.main.defrag(mover);
        self.rest.defrag(mover);
    }
}

fn frames_of(pack: &Listpack) -> Option<Vec<u8>> {
    codec::compress(Some(pack).filter(|pack| SIZES.contains(&pack.bytes().len()))?)
}

/// The largest size class that is not above `bytes`, which are at least eight.
fn size_class_within(bytes: usize) -> usize {
    let spacing = (1 << bytes.ilog2() >> 2).max(8);
    bytes / spacing * spacing
}

impl ValueRef<'_> {
    /// True if the value may be many times as large as its memory when it is encoded.
    pub fn may_have_compressed_nodes(&self) -> bool {
        match self {
            ValueRef::List(list) => list.may_have_compressed_nodes(),
            ValueRef::Stream(stream) => stream.may_have_compressed_nodes(),
            _ => false,
        }
    }
}

impl Clone for Compressed {
    fn clone(&self) -> Compressed {
        Compressed {
            main: ThinBytes::new(&self.main, 0),
            rest: ThinBytes::new(&self.rest, 0),
            ..*self
        }
    }
}

impl Allocated for Compressed {
    #[inline]
    fn allocated(&self) -> usize {
        self.main.len() + self.rest.len()
    }
}

impl fmt::Debug for Compressed {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.decode().fmt(formatter)
    }
}
