//! The layout of a FLOAT32 vector in a FLAT index: first the upper halves of all numbers, then the lower ones.
//!
//! A scan is as fast as memory delivers the vectors. The upper halves are a BFLOAT16 vector, which is
//! enough to show for nearly all documents that they are too far away. So a scan reads half as much,
//! and stays exact.

use data::nearest::Scalar;

use crate::schema::Metric;

/// The share of a number that its lower half can be (2^-7), with a margin for the rounding of long sums.
const ERROR: f64 = 0.0085;
/// Squared lengths for which no sum overflows, or loses its precision near zero.
const USUAL_SQUARES: std::ops::Range<f64> = 1e-20..1e30;

pub(super) fn split(vector: &[u8]) -> Box<[u8]> {
    let numbers = vector.as_chunks::<4>().0.iter();
    let halves = numbers
        .clone()
        .map(|it| [it[2], it[3]])
        .chain(numbers.map(|it| [it[0], it[1]]));
    Vec::from_iter(halves).into_flattened().into()
}

pub(super) fn join(halves: &[u8]) -> Vec<u8> {
    let (upper, lower) = halves.as_chunks::<2>().0.split_at(halves.len() / 4);
    let bits = |half: &[u8; 2]| u32::from(u16::from_le_bytes(*half));
    let numbers = upper
        .iter()
        .zip(lower)
        .map(|it| (bits(it.0) << 16 | bits(it.1)).to_le_bytes());
    Vec::from_iter(numbers).into_flattened()
}

#[inline]
pub(super) fn upper(halves: &[u8]) -> &[u8] {
    &halves[..halves.len() / 2]
}

/// A number that the distance of two split vectors is not below. Each comes with its squared length.
#[inline]
pub(super) fn least_distance(
    metric: Metric,
    (one, square): (&[u8], f64),
    (other, other_square): (&[u8], f64),
) -> f32 {
    if !USUAL_SQUARES.contains(&square) || !USUAL_SQUARES.contains(&other_square) {
        return f32::NEG_INFINITY;
    }
    let (one, other, lengths) = (upper(one), upper(other), (square * other_square).sqrt());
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
