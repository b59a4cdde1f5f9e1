//! The vectors of a vector set, in the form that Redis stores: normalized, and then quantized.

use crate::nearest::{Scalar, differing_bits};

/// The way in which numbers are stored. The values are those of RDB files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Quantization {
    /// As `f32`.
    None = 0,
    /// As `i8`, where 127 is the largest magnitude.
    #[default]
    Bytes = 1,
    /// As their signs, in words of 64 bits.
    Bits = 2,
}

/// A stored vector, or that of a query.
#[derive(Clone, Debug, Default)]
pub struct Vector {
    /// Its quantized numbers.
    pub bytes: Box<[u8]>,
    /// Its length before it was normalized.
    pub norm: f32,
    /// The largest magnitude afterwards.
    pub range: f32,
}

/// What all vectors of a set have in common.
#[derive(Clone, Debug, Default)]
pub struct Form {
    /// Number of stored numbers.
    pub dimensions: usize,
    /// The way in which they are stored.
    pub quantization: Quantization,
    /// After REDUCE, a row of `f32` for each of the dimensions. Otherwise it is empty.
    pub projection: Box<[u8]>,
}

fn bytes_of(numbers: impl Iterator<Item = f32>) -> Box<[u8]> {
    numbers.flat_map(f32::to_le_bytes).collect()
}

impl Form {
    /// Lets vectors of `inputs` numbers be projected, by the same Hadamard matrix as in Redis 8.8.
    pub fn reduce_from(&mut self, inputs: usize) {
        let size = 1.0 / (inputs as f32).sqrt();
        let row = |row: usize| {
            (0..inputs).map(move |column| {
                if (row & column).count_ones().is_multiple_of(2) {
                    size
                } else {
                    -size
                }
            })
        };
        self.projection = bytes_of((0..self.dimensions).flat_map(row));
    }

    /// Number of dimensions before the projection; 0 without one.
    pub fn inputs(&self) -> usize {
        self.projection.len() / 4 / self.dimensions.max(1)
    }

    /// Size of a stored vector in bytes.
    pub fn size(&self) -> usize {
        match self.quantization {
            Quantization::None => 4 * self.dimensions,
            Quantization::Bytes => self.dimensions,
            Quantization::Bits => self.dimensions.div_ceil(64) * 8,
        }
    }

    /// Makes a vector. None unless there are as many numbers as dimensions, before or after the projection.
    pub fn vector(&self, mut numbers: Vec<f32>) -> Option<Vector> {
        if !numbers.is_empty() && numbers.len() == self.inputs() {
            let input = bytes_of(numbers.drain(..));
            numbers.extend(
                self.projection
                    .chunks(input.len())
                    .map(|row| Scalar::Float32.product(row, &input) as f32),
            );
        }
        let norm = Some(numbers.iter().map(|it| it * it).sum::<f32>().sqrt())
            .filter(|it| *it > 0.0)
            .unwrap_or(1.0);
        numbers.iter_mut().for_each(|it| *it /= norm);
        let range = numbers
            .iter()
            .fold(0.0, |largest, it| it.abs().max(largest));
        let signs = |run: &[f32]| {
            run.iter()
                .rev()
                .fold(0, |word: u64, it| word << 1 | u64::from(*it > 0.0))
                .to_le_bytes()
        };
        let bytes = match self.quantization {
            Quantization::None => bytes_of(numbers.iter().copied()),
            Quantization::Bytes => numbers
                .iter()
                .map(|it| (it * (127.0 / range)).round() as i8 as u8)
                .collect(),
            Quantization::Bits => numbers.chunks(64).flat_map(signs).collect(),
        };
        (numbers.len() == self.dimensions).then_some(Vector { bytes, norm, range })
    }

    /// The numbers for which a vector stands.
    pub fn numbers(&self, Vector { bytes, norm, range }: &Vector) -> Vec<f32> {
        match self.quantization {
            Quantization::None => bytes
                .as_chunks()
                .0
                .iter()
                .map(|it| f32::from_le_bytes(*it) * norm)
                .collect(),
            Quantization::Bytes => bytes
                .iter()
                .map(|it| f32::from(*it as i8) * range / 127.0 * norm)
                .collect(),
            Quantization::Bits => (0..self.dimensions)
                .map(|at| f32::from(bytes[at / 8] >> (at % 8) & 1) * 2.0 - 1.0)
                .collect(),
        }
    }

    /// One minus the cosine, from 0 to 2.
    #[inline]
    pub fn distance(&self, one: &Vector, other: &Vector) -> f32 {
        let cosine = match self.quantization {
            Quantization::None => Scalar::Float32.product(&one.bytes, &other.bytes) as f32,
            Quantization::Bytes => {
                Scalar::Int8.product(&one.bytes, &other.bytes) as f32
                    * ((one.range / 127.0) * (other.range / 127.0))
            }
            Quantization::Bits => {
                return differing_bits(&one.bytes, &other.bytes) as f32 * 2.0
                    / self.dimensions as f32;
            }
        };
        (1.0 - cosine).clamp(0.0, 2.0)
    }
}
