//! Scalable Bloom filters: a chain of filters, of which the last one takes new items. When it is full, it gets a larger
//! successor with half its error rate.
//!
//! Sizes, hashes and bits are those of RedisBloom, because additions are replicated as commands and bitmaps in snapshots.

mod chunks;
mod filter;

pub use chunks::ChunkError;
pub use filter::{Filter, Shape};

use super::piece::Wants;
use filter::{Bit, Hashes};
use sketches::{Pages, Sketch};

/// Maximum number of bytes that one command allocates for bitmaps.
const MOST_BYTES: usize = 8 << 30;
/// Number of bits that are read together.
const BITS_AT_ONCE: usize = 8;
/// A lookup reads this many bits one by one, as most absent items lack one of them.
const SINGLE_BITS: usize = 2;
/// A filter of up to this many bytes is likely in the processor's cache, so a lookup reads all its bits one by one.
const MAX_CACHED_BYTES: usize = 2 << 20;
/// RedisBloom's options for hashes of 64 bits and for sizes that are not rounded to powers of two. Only its first versions
/// created other filters.
const SCALING: u64 = 5;
/// The same for a chain that never grows.
const NON_SCALING: u64 = SCALING | 8;

/// The numbers that describe a chain as a whole.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Number of added items.
    pub items: u64,
    /// RedisBloom's option bits.
    pub options: u64,
    /// Capacity of a filter, relative to its predecessor.
    pub expansion: u32,
}

impl Summary {
    /// True if the options are supported.
    pub fn is_supported(&self) -> bool {
        [SCALING, NON_SCALING].contains(&self.options)
    }

    /// True if a full filter gets a successor.
    pub fn scales(&self) -> bool {
        self.options == SCALING
    }
}

/// Reason why an item was not added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddError {
    /// The chain is full and does not scale.
    Full,
    /// The next filter can't be created.
    TooLarge,
}

/// The value of a key with a Bloom filter.
#[derive(Clone, Debug, Default)]
pub struct Bloom {
    summary: Summary,
    /// Empty only in the default value, which no key keeps.
    filters: Box<[Filter]>,
    /// The bitmaps, one after the other.
    cells: Pages<u8>,
}

const _: () = assert!(
    size_of::<Bloom>() <= 80,
    "all paged types have the size of the largest"
);

/// The state from which [`Bloom::rewind`] takes back additions.
#[derive(Debug)]
pub struct Mark {
    items: u64,
    /// Number of filters, and the last of them.
    filters: usize,
    last: Filter,
    /// Cells of that filter, by index.
    bytes: Vec<(usize, u8)>,
}

impl Mark {
    /// Heap memory in bytes.
    pub fn allocated(&self) -> usize {
        size_of::<Mark>() + size_of_val(self.bytes.as_slice())
    }
}

/// The shape of a new filter. None if it is too large.
fn new_shape(capacity: u64, error: f64) -> Option<Shape> {
    Some(Shape::new(capacity, error)).filter(|shape| shape.bytes() <= MOST_BYTES)
}

impl Bloom {
    /// An empty chain. None if its first filter is too large.
    pub fn new(capacity: u64, error: f64, expansion: u32, scales: bool) -> Option<Bloom> {
        // The halved rates of all filters add up to the requested one.
        let (options, error) = if scales {
            (SCALING, error / 2.0)
        } else {
            (NON_SCALING, error)
        };
        let summary = Summary {
            items: 0,
            options,
            expansion,
        };
        Bloom::from_shapes(summary, &[new_shape(capacity, error)?])
    }

    /// A chain with blank bitmaps. None if it has no filter, an impossible filter, or options that are not supported.
    pub fn from_shapes(summary: Summary, shapes: &[Shape]) -> Option<Bloom> {
        let mut bloom = Bloom {
            summary,
            ..Bloom::default()
        };
        bloom.filters = shapes
            .iter()
            .map(|shape| bloom.add_bitmap(*shape))
            .collect::<Option<_>>()?;
        (summary.is_supported() && !shapes.is_empty()).then_some(bloom)
    }

    /// Appends the cells for a further filter. None if it is impossible.
    fn add_bitmap(&mut self, shape: Shape) -> Option<Filter> {
        if !shape.is_valid() {
            return None;
        }
        let start = self.cells.len();
        self.cells.resize(start + shape.bytes());
        Some(Filter { shape, start })
    }

    /// The numbers of the whole chain.
    pub fn summary(&self) -> Summary {
        self.summary
    }

    /// The filters, the oldest first.
    pub fn filters(&self) -> &[Filter] {
        &self.filters
    }

    /// False if the item was certainly never added.
    pub fn contains(&self, item: &[u8]) -> bool {
        self.any_has(&self.filters, Hashes::of(item))
    }

    fn any_has(&self, filters: &[Filter], item: Hashes) -> bool {
        let is_set = |bit: Bit| self.cells.run(bit.cell)[0] & bit.mask != 0;
        filters.iter().rev().any(|filter| {
            let mut bits = filter.places(item);
            // In a cold filter, each needless bit would cost a read from the disk.
            if filter.shape.bytes() <= MAX_CACHED_BYTES || !self.is_hot() {
                return bits.all(is_set);
            }
            bits.by_ref().take(SINGLE_BITS).all(is_set)
                && self.next_unset(&mut bits, &mut Default::default()) == 0
        })
    }

    /// Reads batches of `bits` until a batch has unset bits. Returns a mask of their places in `batch`, or 0 at the end.
    #[inline]
    fn next_unset(
        &self,
        bits: &mut impl ExactSizeIterator<Item = Bit>,
        batch: &mut [Bit; BITS_AT_ONCE],
    ) -> u32 {
        let mut unset = 0;
        while unset == 0 && bits.len() > 0 {
            // An empty mask in a cell that is read anyway fills a short batch.
            let mut filler = Bit::default();
            for slot in &mut *batch {
                *slot = bits.next().unwrap_or(filler);
                filler.cell = slot.cell;
            }
            let cells = self.cells.gather(batch.map(|bit| bit.cell));
            for (at, (cell, bit)) in cells.into_iter().zip(&*batch).enumerate() {
                // A branch on the bit would be mispredicted half of the time.
                unset |= u32::from(bit.mask & !cell != 0) << at;
            }
        }
        unset
    }

    /// Adds an item. Returns false if it seems to be there already. All bitmaps together may grow to `max_len` bytes.
    pub fn add(&mut self, item: &[u8], max_len: usize) -> Result<bool, AddError> {
        let item = Hashes::of(item);
        let (&last, older) = self.filters.split_last().ok_or(AddError::Full)?;
        let mut batch = Default::default();
        let mut bits = last.places(item);
        let mut unset = self.next_unset(&mut bits, &mut batch);
        if unset == 0 || self.any_has(older, item) {
            return Ok(false);
        }
        if last.shape.items >= last.shape.capacity {
            bits = self.add_successor(last.shape, max_len)?.places(item);
            unset = self.next_unset(&mut bits, &mut batch);
        }
        while unset != 0 {
            let bit = batch[unset.trailing_zeros() as usize];
            self.cells.run_mut(bit.cell)[0] |= bit.mask;
            unset &= unset - 1;
            if unset == 0 {
                unset = self.next_unset(&mut bits, &mut batch);
            }
        }
        self.filters[self.filters.len() - 1].shape.items += 1;
        self.summary.items = self.summary.items.saturating_add(1);
        Ok(true)
    }

    #[cold]
    fn add_successor(&mut self, full: Shape, max_len: usize) -> Result<Filter, AddError> {
        if !self.summary.scales() {
            return Err(AddError::Full);
        }
        let capacity = full.capacity.saturating_mul(self.summary.expansion.into());
        let next = new_shape(capacity, full.error / 2.0)
            .filter(|shape| self.cells.len() + shape.bytes() <= max_len)
            .and_then(|shape| self.add_bitmap(shape))
            .ok_or(AddError::TooLarge)?;
        self.filters = [&self.filters[..], &[next]].concat().into();
        Ok(next)
    }

    /// True if no block is cold.
    pub fn is_hot(&self) -> bool {
        self.cells.cold_blocks() == 0
    }

    /// Saves all that adding these items can change. Invariant: it is hot.
    pub fn mark<'i>(&self, items: impl Iterator<Item = &'i [u8]>) -> Option<Box<Mark>> {
        let last = *self.filters.last()?;
        let places = items.flat_map(|item| last.places(Hashes::of(item)));
        Some(Box::new(Mark {
            items: self.summary.items,
            filters: self.filters.len(),
            last,
            bytes: places
                .map(|bit| (bit.cell, self.cells.run(bit.cell)[0]))
                .collect(),
        }))
    }

    /// Takes back the additions for which the mark was made. Invariant: all later ones have been taken back.
    pub fn rewind(&mut self, mark: &Mark) {
        self.summary.items = mark.items;
        self.filters = [&self.filters[..mark.filters - 1], &[mark.last]]
            .concat()
            .into();
        self.cells.resize(mark.last.bitmap().end);
        for &(at, byte) in &mark.bytes {
            self.cells.write(at, &[byte]);
        }
    }

    /// Names the pieces in which an addition sets bits.
    pub fn want_bits(&self, item: &[u8], wants: &mut Wants) {
        if let Some(last) = self.filters.last() {
            for bit in last.places(Hashes::of(item)) {
                wants.need_cells(&self.cells, bit.cell..bit.cell + 1);
            }
        }
    }
}

impl Sketch for Bloom {
    fn cells(&self) -> &Pages<u8> {
        &self.cells
    }

    fn cells_mut(&mut self) -> &mut Pages<u8> {
        &mut self.cells
    }

    fn show(&self, show: &mut dyn FnMut(&[u8])) -> std::io::Result<()> {
        show(&self.header());
        self.cells.show(show)
    }

    fn reserved_bytes(&self) -> usize {
        size_of_val(&*self.filters) + self.cells.reserved_bytes()
    }
}
