//! Scalable Bloom filters: a chain of filters, of which the last one takes new items. When it is full, it gets a larger
//! successor with half its error rate.
//!
//! Sizes, hashes and bits are those of RedisBloom, because additions are replicated as commands and bitmaps in snapshots.

mod chunks;
mod filter;
mod past;

pub use chunks::ChunkError;
pub use filter::{Filter, Shape};
pub use past::Piece;

use super::collection::Collection;
use crate::defrag::Mover;
use crate::table::past::PastReads;
use crate::table::size_class::size_class;
use crate::value::Encoding;
use filter::Hashes;
use past::Past;

/// Maximum number of bytes that one command allocates for bitmaps.
const MOST_BYTES: usize = 8 << 30;
/// Number of bytes that count as one element when the cost of copying or saving is estimated.
const ELEMENT_BYTES: usize = 512;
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
#[derive(Debug, Default)]
pub struct Bloom {
    summary: Summary,
    /// Empty only in the default value, which no key keeps.
    filters: Vec<Filter>,
    past: Option<Box<Past>>,
}

/// What [`Bloom::rewind`] needs to take back additions.
#[derive(Debug)]
pub struct Mark {
    items: u64,
    filters: usize,
    /// Number of items in the last of these filters.
    last_items: u64,
    /// Bytes of that filter, by index.
    bytes: Vec<(usize, u8)>,
}

impl Mark {
    /// Heap memory in bytes.
    pub fn allocated(&self) -> usize {
        size_of_val(self.bytes.as_slice())
    }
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
        let first = Filter::zeroed(Shape::new(capacity, error))?;
        Bloom::from_filters(
            Summary {
                items: 0,
                options,
                expansion,
            },
            vec![first],
        )
    }

    /// A stored chain. None if it has no filter, or options that are not supported.
    pub fn from_filters(summary: Summary, mut filters: Vec<Filter>) -> Option<Bloom> {
        filters.shrink_to_fit();
        (summary.is_supported() && !filters.is_empty()).then_some(Bloom {
            summary,
            filters,
            past: None,
        })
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
        self.has(Hashes::of(item))
    }

    fn has(&self, item: Hashes) -> bool {
        self.filters
            .iter()
            .rev()
            .any(|filter| filter.contains(item))
    }

    /// Adds an item. Returns false if it seems to be there already.
    pub fn add(&mut self, item: &[u8]) -> Result<bool, AddError> {
        let item = Hashes::of(item);
        if self.has(item) {
            return Ok(false);
        }
        let filter = self.filter_with_room()?;
        for (at, mask) in filter.shape.places(item) {
            *filter.byte_mut(at) |= mask;
        }
        filter.shape.items += 1;
        self.summary.items = self.summary.items.saturating_add(1);
        Ok(true)
    }

    fn filter_with_room(&mut self) -> Result<&mut Filter, AddError> {
        let last = self.filters.last().ok_or(AddError::Full)?.shape;
        if last.items >= last.capacity {
            if !self.summary.scales() {
                return Err(AddError::Full);
            }
            let capacity = last.capacity.saturating_mul(self.summary.expansion.into());
            let next =
                Filter::zeroed(Shape::new(capacity, last.error / 2.0)).ok_or(AddError::TooLarge)?;
            self.filters.reserve_exact(1);
            self.filters.push(next);
        }
        self.filters.last_mut().ok_or(AddError::Full)
    }

    /// Saves what adding these items can change.
    pub fn mark<'i>(&self, items: impl Iterator<Item = &'i [u8]>) -> Option<Mark> {
        let last = self.filters.last()?;
        let places = items.flat_map(|item| last.shape.places(Hashes::of(item)));
        Some(Mark {
            items: self.summary.items,
            filters: self.filters.len(),
            last_items: last.shape.items,
            bytes: places.map(|(at, _)| (at, last.bitmap()[at])).collect(),
        })
    }

    /// Takes back the additions for which the mark was made. Invariant: all later ones have been taken back.
    pub fn rewind(&mut self, mark: &Mark) {
        self.summary.items = mark.items;
        self.filters.truncate(mark.filters);
        self.filters.shrink_to_fit();
        let last = &mut self.filters[mark.filters - 1];
        last.shape.items = mark.last_items;
        for (at, byte) in &mark.bytes {
            *last.byte_mut(*at) = *byte;
        }
    }
}

impl Clone for Bloom {
    fn clone(&self) -> Self {
        Bloom {
            summary: self.summary,
            filters: self.filters.clone(),
            past: None,
        }
    }
}

impl Collection for Bloom {
    fn len(&self) -> usize {
        self.filters
            .iter()
            .map(|filter| filter.shape.bytes().div_ceil(ELEMENT_BYTES))
            .sum()
    }

    fn encoding(&self) -> Encoding {
        Encoding::Raw
    }

    fn allocated(&self) -> usize {
        let bitmaps: usize = self
            .filters
            .iter()
            .map(|filter| filter.bitmap.allocated())
            .sum();
        size_class(size_of::<Self>()) + size_class(size_of_val(self.filters.as_slice())) + bitmaps
    }

    fn release_some(&mut self, _: usize) -> bool {
        self.filters.pop();
        self.filters.is_empty()
    }

    fn defrag(&mut self, _: u64, mover: &mut Mover<'_>) -> u64 {
        mover.vec(&mut self.filters);
        for filter in &mut self.filters {
            filter.bitmap.defrag(mover);
        }
        0
    }

    fn past_reads(&self) -> Option<&dyn PastReads> {
        Some(self)
    }

    fn past_reads_mut(&mut self) -> Option<&mut dyn PastReads> {
        Some(self)
    }
}
