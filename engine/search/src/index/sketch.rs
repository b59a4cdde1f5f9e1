//! A copy of a vector with one byte for each number, by which a walk through a graph finds its way.
//!
//! A walk mostly waits for memory, and so takes half the time on a quarter of the bytes. Its results are then ranked by their true
//! distances. Each sketch knows its rounding error, and declines a comparison that this could spoil.

use data::nearest::Scalar;

use crate::schema::{Algorithm, Metric, Shape};

/// Shorter vectors would gain little, and their rounding errors would not even out.
const MIN_DIMENSIONS: usize = 64;
/// A squared distance must be this many times the squared errors.
const MARGIN: f32 = 16.0;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Sketch {
    /// Empty if the vector has no sketch.
    pub bytes: Box<[u8]>,
    /// The value of the byte 1. For COSINE, the vector was brought to the length 1 first.
    unit: f32,
    /// Its squared length.
    square: f32,
    /// Its squared distance from the vector.
    error: f32,
}

impl Sketch {
    /// `square` is the product of `vector` with itself.
    pub(super) fn new(shape: &Shape, vector: &[u8], square: f64) -> Sketch {
        if shape.algorithm == Algorithm::Flat
            || shape.scalar != Scalar::Float32
            || shape.dimensions < MIN_DIMENSIONS
            || !(1e-20..1e20).contains(&square)
        {
            return Sketch::default();
        }
        let (numbers, _) = vector.as_chunks();
        // The bits of a float without its sign sort as its size does.
        let largest = f32::from_bits(
            numbers.iter().fold(0, |largest, number| {
                largest.max(u32::from_le_bytes(*number) << 1)
            }) >> 1,
        );
        let scale = 127.0 / largest;
        // Adding 1.5 * 2^23 rounds to an integer, and leaves that in the lowest bits.
        const ROUNDER: f32 = 12_582_912.0;
        let scaled = numbers
            .iter()
            .map(|number| f32::from_le_bytes(*number) * scale);
        let bytes: Box<[u8]> = scaled
            .clone()
            .map(|number| (number + ROUNDER).to_bits() as u8)
            .collect();
        let error: f32 = scaled
            .map(|number| (number + ROUNDER - ROUNDER - number).powi(2))
            .sum();
        let unit = match shape.metric {
            Metric::Cosine => 1.0 / (scale * square.sqrt() as f32),
            Metric::Euclidean | Metric::InnerProduct => 1.0 / scale,
        };
        let square = Scalar::Int8.product(&bytes, &bytes) as f32 * unit * unit;
        // Even an exact sketch has the rounding errors of the sums below.
        Sketch {
            bytes,
            unit,
            square,
            error: (error * unit * unit).max(square * 1e-6),
        }
    }

    /// About the squared Euclidean distance of the two vectors. None if they are too near for their sketches.
    #[inline]
    pub(super) fn squared_distance(&self, other: &Sketch) -> Option<f32> {
        if self.bytes.is_empty() || other.bytes.is_empty() {
            return None;
        }
        let product =
            Scalar::Int8.product(&self.bytes, &other.bytes) as f32 * (self.unit * other.unit);
        let errors = self.error + other.error;
        // Errors point in all directions, so their squares add to that of the distance.
        Some(self.square + other.square - 2.0 * product - errors)
            .filter(|distance| *distance > MARGIN * errors)
    }
}
