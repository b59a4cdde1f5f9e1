//! A FLAT index keeps the upper and the lower halves of its FLOAT32 numbers apart.
//!
//! A scan is as fast as memory delivers the vectors. The upper halves are a BFLOAT16 vector, which is
//! enough to show for nearly all documents that they are too far away. So a scan reads half as much,
//! and stays exact.
//!
//! The nearest 10 of 50,000 vectors with 384 numbers take 3.1 ms of an AMD EPYC this way, and 5.3 ms with whole numbers.

use std::ops::Range;

use data::defrag::Mover;
use data::ids::Column;
use data::nearest::Scalar;
use data::table::size_class::size_class;

use crate::schema::Metric;

/// The share of a number that its lower half can be (2^-7), with a margin for the rounding of long sums.
const ERROR: f64 = 0.0085;
/// Squared lengths for which no sum overflows, or loses its precision near zero.
const USUAL_SQUARES: Range<f64> = 1e-20..1e30;

/// Number of ids whose upper halves share an allocation.
const PAGE: u32 = u16::BITS;

/// The half of each number that begins at this byte.
fn half(vector: &[u8], start: usize) -> Box<[u8]> {
    let numbers = vector.as_chunks::<4>().0.iter();
    Vec::from_iter(numbers.map(|number| [number[start], number[start + 1]]))
        .into_flattened()
        .into()
}

pub(super) fn upper(vector: &[u8]) -> Box<[u8]> {
    half(vector, 2)
}

pub(super) fn lower(vector: &[u8]) -> Box<[u8]> {
    half(vector, 0)
}

pub(super) fn join(upper: &[u8], lower: &[u8]) -> Vec<u8> {
    let bits = |half: &[u8; 2]| u32::from(u16::from_le_bytes(*half));
    let pairs = upper.as_chunks().0.iter().zip(lower.as_chunks().0);
    Vec::from_iter(pairs.map(|(high, low)| (bits(high) << 16 | bits(low)).to_le_bytes()))
        .into_flattened()
}

/// The upper halves of vectors with one length, in the order of their ids.
#[derive(Default)]
pub(super) struct Uppers {
    pages: Column<Page>,
    /// Bytes of the allocations in `pages`.
    allocated: usize,
}

#[derive(Clone, Default, PartialEq)]
struct Page {
    /// A bit for each id that has a vector.
    ids: u16,
    bytes: Box<[u8]>,
}

impl Page {
    /// The bytes of an id, which are none if it has no vector.
    #[inline]
    fn place(&self, id: u32, len: usize) -> Range<usize> {
        let bit = 1 << (id % PAGE);
        let start = (self.ids & (bit - 1)).count_ones() as usize * len;
        start..start + len * usize::from(self.ids & bit != 0)
    }
}

impl Uppers {
    #[inline]
    pub(super) fn get(&self, id: u32, len: usize) -> &[u8] {
        let page = &self.pages[id / PAGE];
        &page.bytes[page.place(id, len)]
    }

    /// `upper` has `len` bytes, or none.
    pub(super) fn set(&mut self, id: u32, len: usize, upper: &[u8]) {
        let old = self.pages.remove(id / PAGE);
        let Range { start, end } = old.place(id, len);
        let bit = 1 << (id % PAGE);
        let new = Page {
            ids: if upper.is_empty() {
                old.ids & !bit
            } else {
                old.ids | bit
            },
            bytes: [&old.bytes[..start], upper, &old.bytes[end..]]
                .concat()
                .into(),
        };
        self.allocated = self.allocated + size_class(new.bytes.len()) - size_class(old.bytes.len());
        if new.ids != 0 {
            *self.pages.at(id / PAGE) = new;
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.allocated + self.pages.bytes()
    }

    /// See [`Column::defrag`].
    pub(super) fn defrag(&mut self, step: u32, mover: &mut Mover<'_>) -> bool {
        self.pages
            .defrag(step, mover, |page, mover| mover.slice(&mut page.bytes))
    }

    pub(super) fn release_some(&mut self, count: usize) -> bool {
        self.pages.release_some(count)
    }
}

/// A number that the distance of two vectors is not below, from their upper halves and their squared lengths.
#[inline]
pub(super) fn least_distance(
    metric: Metric,
    one: &[u8],
    square: f64,
    other: &[u8],
    other_square: f64,
) -> f32 {
    if !USUAL_SQUARES.contains(&square) || !USUAL_SQUARES.contains(&other_square) {
        return f32::NEG_INFINITY;
    }
    let lengths = (square * other_square).sqrt();
    let highest_product = || Scalar::BFloat16.product(one, other) + 2.0 * ERROR * lengths;
    (match metric {
        Metric::InnerProduct => 1.0 - highest_product(),
        Metric::Cosine => 1.0 - highest_product() / lengths,
        Metric::Euclidean => {
            let error = ERROR * (square.sqrt() + other_square.sqrt());
            (Scalar::BFloat16.squared_distance(one, other).sqrt() - error)
                .max(0.0)
                .powi(2)
        }
    }) as f32
}
