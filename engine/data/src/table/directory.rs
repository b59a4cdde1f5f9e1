//! Directory of segments for a slot with many keys: extendible hashing over the leading bits of the hash.
//!
//! A segment of depth d holds the hashes that share its first d bits. It owns 2^(depth - d) adjacent positions of the
//! directory and is stored at the first of them. The others hold empty segments of the same depth, from which lookups
//! compute the first position.
//!
//! Invariant: `deepest` is the number of segments that have the depth of the directory.

use super::hash::HashSeed;
use super::item::Item;
use super::segment::Segment;
use super::shape::Shape;

/// Sibling segments are merged when they hold fewer items than this in total.
const MERGE_BELOW: u32 = 230;
/// Minimum average number of items per position for a directory that doubles beyond [`SMALL`] positions. The limit only
/// matters if many hashes share a long prefix; their segment then grows instead of being split.
const SPARSEST: usize = 64;
/// Number of positions that a directory may have regardless of its number of items.
const SMALL: usize = 256;
/// Target number of items per segment in a directory that is created for a known number of items.
const FILLED: usize = 400;

pub(crate) struct Directory<I: Item> {
    positions: Vec<Segment<I>>,
    depth: u8,
    deepest: u32,
    len: usize,
    /// Memory of all segments in bytes.
    segment_bytes: usize,
    /// No segment has more cells than this. It falls only when the directory changes its depth.
    most_cells: usize,
}

impl<I: Item + Clone> Clone for Directory<I> {
    fn clone(&self) -> Directory<I> {
        Directory {
            positions: self.positions.clone(),
            ..*self
        }
    }
}

impl<I: Item> Directory<I> {
    /// Creates a directory of one segment. The caller splits it next.
    pub(crate) fn new(segment: Segment<I>) -> Directory<I> {
        debug_assert_eq!(segment.depth(), 0);
        Directory {
            len: segment.len() as usize,
            segment_bytes: segment.shape().bytes(),
            most_cells: segment.cells(),
            positions: vec![segment],
            depth: 0,
            deepest: 1,
        }
    }

    /// Creates a directory of segments that `count` items mostly fill.
    pub(crate) fn for_count(count: usize) -> Directory<I> {
        let depth = (count / FILLED).next_power_of_two().ilog2() as u8;
        let each = (count >> depth) as u32;
        let shape = Shape::for_count(each + each / 8);
        let positions: Vec<_> = (0..1usize << depth)
            .map(|_| Segment::with_shape(shape, depth))
            .collect();
        Directory {
            deepest: positions.len() as u32,
            segment_bytes: positions.len() * shape.bytes(),
            most_cells: positions[0].cells(),
            positions,
            depth,
            len: 0,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Updates the number of items. The table calls it after each insertion and removal.
    pub(crate) fn set_len(&mut self, len: usize) {
        self.len = len;
    }

    /// First position of the segment that holds this hash.
    #[inline(always)]
    fn position(&self, hash: u64) -> usize {
        // Two shifts, because with depth 0 a single shift would be by 64 bits, which overflows.
        let position = (hash >> 1 >> (63 - self.depth)) as usize;
        let depth = self.positions[position].depth();
        debug_assert!(depth <= self.depth, "a segment has a position of its own");
        position >> (self.depth - depth) << (self.depth - depth)
    }

    #[inline(always)]
    pub(crate) fn segment(&self, hash: u64) -> &Segment<I> {
        &self.positions[self.position(hash)]
    }

    #[inline(always)]
    pub(crate) fn segment_mut(&mut self, hash: u64) -> &mut Segment<I> {
        let position = self.position(hash);
        &mut self.positions[position]
    }

    /// All positions. Those that hold no segment of their own contain an empty segment.
    pub(crate) fn positions(&self) -> &[Segment<I>] {
        &self.positions
    }

    /// An upper bound of the cells of one segment.
    pub(crate) fn most_cells(&self) -> usize {
        self.most_cells
    }

    fn recount_cells(&mut self) {
        self.most_cells = self.positions.iter().map(Segment::cells).max().unwrap_or(0);
    }

    /// Removes the last segment that has items. After the first call, lookups are invalid.
    pub(crate) fn pop_segment(&mut self) -> Option<Segment<I>> {
        loop {
            let segment = self.positions.pop()?;
            if segment.len() > 0 {
                self.len -= segment.len() as usize;
                return Some(segment);
            }
        }
    }

    /// Splits or enlarges the segment of this hash until it has room for another item.
    pub(crate) fn make_room(&mut self, hash: u64, seed: HashSeed) {
        while self.segment(hash).is_full() {
            let segment = self.segment(hash);
            if segment.shape().is_large() && self.can_split(segment.depth()) {
                self.split(hash, seed);
            } else {
                self.reshape(hash, segment.shape().next(), seed);
            }
        }
    }

    fn reshape(&mut self, hash: u64, shape: Shape, seed: HashSeed) {
        self.segment_bytes =
            self.segment_bytes + shape.bytes() - self.segment(hash).shape().bytes();
        self.segment_mut(hash).reshape(shape, seed);
        self.most_cells = self.most_cells.max(self.segment(hash).cells());
    }

    fn can_split(&self, depth: u8) -> bool {
        let doubled = self.positions.len() * 2;
        depth < self.depth || doubled <= SMALL.max(self.len / SPARSEST)
    }

    fn split(&mut self, hash: u64, seed: HashSeed) {
        if self.segment(hash).depth() == self.depth {
            self.double();
        }
        let first = self.position(hash);
        let depth = self.positions[first].depth();
        debug_assert!(depth < self.depth, "there is a position for each half");
        let half = 1 << (self.depth - depth - 1);
        let whole = std::mem::replace(&mut self.positions[first], Segment::empty(depth));
        self.segment_bytes -= whole.shape().bytes();
        let [lower, upper] = whole.split(seed);
        self.most_cells = self.most_cells.max(lower.cells()).max(upper.cells());
        self.segment_bytes += lower.shape().bytes() + upper.shape().bytes();
        self.set_depths(first, 2 * half, depth + 1);
        self.positions[first] = lower;
        self.positions[first + half] = upper;
        if depth + 1 == self.depth {
            self.deepest += 2;
        }
    }

    fn double(&mut self) {
        let old = std::mem::take(&mut self.positions);
        self.positions.reserve_exact(old.len() * 2);
        for segment in old {
            let depth = segment.depth();
            self.positions.push(segment);
            self.positions.push(Segment::empty(depth));
        }
        self.depth += 1;
        self.deepest = 0;
        self.recount_cells();
    }

    fn set_depths(&mut self, first: usize, count: usize, depth: u8) {
        for segment in &mut self.positions[first..first + count] {
            segment.set_depth(depth);
        }
    }

    /// Shrinks or merges the segment of this hash if it has become too large for its items. Called after a removal.
    pub(crate) fn shrink(&mut self, hash: u64, seed: HashSeed) {
        let segment = self.segment(hash);
        if let Some(shape) = segment.shape().smaller_for(segment.len()) {
            self.reshape(hash, shape, seed);
            self.merge(hash, seed);
        }
    }

    fn merge(&mut self, hash: u64, seed: HashSeed) {
        let position = self.position(hash);
        let depth = self.positions[position].depth();
        if depth == 0 {
            return;
        }
        let width = 1 << (self.depth - depth);
        let sibling = position ^ width;
        let other = &self.positions[sibling];
        if other.depth() != depth || other.len() + self.positions[position].len() >= MERGE_BELOW {
            return;
        }
        let first = position.min(sibling);
        let [lower, upper] = [first, first + width]
            .map(|at| std::mem::replace(&mut self.positions[at], Segment::empty(depth)));
        self.set_depths(first, 2 * width, depth - 1);
        self.segment_bytes -= lower.shape().bytes() + upper.shape().bytes();
        self.positions[first] = Segment::merge(lower, upper, seed);
        self.most_cells = self.most_cells.max(self.positions[first].cells());
        self.segment_bytes += self.positions[first].shape().bytes();
        if depth == self.depth {
            self.deepest -= 2;
            if self.deepest == 0 {
                self.halve();
            }
        }
    }

    /// Halves the directory by dropping every second position. None of them holds a segment of its own.
    fn halve(&mut self) {
        assert!(
            self.positions
                .iter()
                .skip(1)
                .step_by(2)
                .all(|odd| odd.len() == 0),
            "odd positions hold no segment"
        );
        self.depth -= 1;
        self.positions = std::mem::take(&mut self.positions)
            .into_iter()
            .step_by(2)
            .collect();
        let deepest = self
            .positions
            .iter()
            .filter(|segment| segment.depth() == self.depth);
        self.deepest = deepest.count() as u32;
        self.recount_cells();
    }

    /// Removes the only segment, or returns None if there are several.
    pub(crate) fn take_single(&mut self) -> Option<Segment<I>> {
        if self.depth > 0 {
            return None;
        }
        assert_eq!(self.positions.len(), 1, "no segment is lost");
        self.positions.pop()
    }

    pub(crate) fn table_bytes(&self) -> usize {
        size_of::<Directory<I>>()
            + self.positions.capacity() * size_of::<Segment<I>>()
            + self.segment_bytes
    }

    #[cfg(test)]
    pub(crate) fn check(&self) {
        let mut at = 0;
        let mut len = 0;
        let mut deepest = 0;
        while at < self.positions.len() {
            let segment = &self.positions[at];
            let width = 1 << (self.depth - segment.depth());
            assert_eq!(at % width, 0);
            assert!(segment.cells() <= self.most_cells);
            for other in &self.positions[at + 1..at + width] {
                assert_eq!((other.len(), other.depth()), (0, segment.depth()));
            }
            len += segment.len() as usize;
            deepest += u32::from(segment.depth() == self.depth);
            at += width;
        }
        assert_eq!((len, deepest), (self.len, self.deepest));
        let bytes = self.positions.iter().map(|segment| segment.shape().bytes());
        assert_eq!(bytes.sum::<usize>(), self.segment_bytes);
    }
}
