//! Sizes that a segment of a table can have.

use std::num::NonZeroU8;

/// Number of cells in a full bucket, which is one cache line long.
pub(crate) const BUCKET_CELLS: usize = 9;

/// Cells of the smallest shapes, which have one short bucket without a header. They are as many as fit into 0, 8, 16,
/// .. 64 bytes.
const SHORT_CELLS: [u32; 9] = [0, 1, 2, 3, 4, 5, 6, 8, 9];
const COUNT: usize = 72;
const BUCKETS: [u32; COUNT] = bucket_counts();
/// Shape with 64 buckets, which take 4 KiB. Segments of this size are split instead of enlarged.
const LARGEST: u8 = 23;
const _: () = assert!(BUCKETS[LARGEST as usize] == 64);
const _: () = assert!(SHORT_CELLS[SHORT_CELLS.len() - 1] as usize == BUCKET_CELLS);

/// Size of a segment: an index into the sizes. It is stored plus one, so that `Option` can use zero as its niche.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Shape(NonZeroU8);

impl Shape {
    /// Shape of a segment that has no memory.
    pub(crate) const EMPTY: Shape = Shape::at(0);

    const fn at(index: u8) -> Shape {
        match NonZeroU8::new(index + 1) {
            Some(stored) => Shape(stored),
            None => panic!("shapes are few"),
        }
    }

    #[inline]
    fn index(self) -> usize {
        (self.0.get() - 1) as usize
    }

    /// Returns the smallest shape that holds `count` entries.
    pub(crate) fn for_count(count: u32) -> Shape {
        let mut shape = Shape::EMPTY;
        while shape.limit() < count {
            shape = shape.next();
        }
        shape
    }

    /// Returns the next larger shape. Beyond the smallest ones, it is larger by 20 to 33 %.
    pub(crate) fn next(self) -> Shape {
        Shape::at(self.0.get())
    }

    /// Returns the next smaller shape if `count` entries would leave room in it. The margin prevents repeated growing
    /// and shrinking.
    pub(crate) fn smaller_for(self, count: u32) -> Option<Shape> {
        let index = self.index() as u8;
        if count == 0 {
            return (index > 0).then_some(Shape::EMPTY);
        }
        let roomy = index >= 2 && count <= Shape::at(index - 2).limit();
        roomy.then(|| Shape::at(index - 1))
    }

    /// True if a full segment of this shape should be split instead of enlarged.
    pub(crate) fn is_large(self) -> bool {
        self.index() >= LARGEST as usize
    }

    /// Number of cells in the single short bucket, or None if the shape has full buckets.
    #[inline]
    pub(crate) fn short_cells(self) -> Option<usize> {
        SHORT_CELLS.get(self.index()).map(|&cells| cells as usize)
    }

    /// Number of home buckets.
    #[inline]
    pub(crate) fn buckets(self) -> u32 {
        BUCKETS[self.index()]
    }

    /// Maximum number of entries: all cells of a short bucket, or about 7/8 of the cells of full buckets. A segment of few
    /// buckets may be filled to 15/16, as no search in it can be long.
    #[inline]
    pub(crate) fn limit(self) -> u32 {
        let cells = self.buckets() * BUCKET_CELLS as u32;
        match SHORT_CELLS.get(self.index()) {
            Some(&cells) => cells,
            None => (cells * 15 / 16).min(cells * 7 / 8 + 4),
        }
    }

    /// Memory in bytes.
    #[inline]
    pub(crate) fn bytes(self) -> usize {
        match self.short_cells() {
            Some(cells) => (cells * 7).next_multiple_of(8),
            None => self.buckets() as usize * 64,
        }
    }
}

/// Number of buckets of each shape: 1 for short ones, then 2 to 6 and three sizes for each doubling: 8, 10, 12, 16, ..
/// All are size classes of allocators. Smaller steps would save little memory and move entries more often.
const fn bucket_counts() -> [u32; COUNT] {
    let mut counts = [1; COUNT];
    let mut index = SHORT_CELLS.len();
    let mut buckets: u32 = 2;
    while index < COUNT {
        counts[index] = buckets;
        let quarter = if buckets < 8 {
            1
        } else {
            1 << (buckets.ilog2() - 2)
        };
        let sixth = buckets == 6 * quarter;
        buckets += if sixth { 2 * quarter } else { quarter };
        index += 1;
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_grow_in_small_steps() {
        assert_eq!(Shape::at(LARGEST).buckets(), 64);
        let mut shape = Shape::EMPTY;
        while !shape.is_large() {
            let next = shape.next();
            assert!(next.limit() > shape.limit());
            assert!(next.limit() <= shape.limit() * 3 / 2 + 6, "{shape:?}");
            assert_eq!(
                super::super::size_class::size_class(next.bytes()),
                next.bytes()
            );
            shape = next;
        }
    }

    #[test]
    fn a_smaller_shape_leaves_room_for_another_entry() {
        let mut shape = Shape::for_count(500);
        let mut count = 500;
        while count > 0 {
            count -= 1;
            if let Some(smaller) = shape.smaller_for(count) {
                assert!(smaller.limit() > count || count == 0);
                shape = smaller;
            }
        }
        assert_eq!(shape, Shape::EMPTY);
    }
}
