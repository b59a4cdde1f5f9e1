//! Products and distances of vectors, which are stored as clients send them: numbers in little-endian
//! order. The loops follow the rules of [`crate::vector`].

use fearless_simd::prelude::*;
use fearless_simd::{Level, dispatch, f32x16, u8x64, u32x16};

/// 2^112, the factor between the exponents of 16-bit and 32-bit floats.
const HALF_SCALE: f32 = f32::from_bits(239 << 23);

/// The type of a vector's numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scalar {
    /// IEEE 754 with 32 bits.
    Float32,
    /// IEEE 754 with 64 bits.
    Float64,
    /// The upper half of a 32-bit float.
    BFloat16,
    /// IEEE 754 with 16 bits.
    Float16,
    /// From -128 to 127.
    Int8,
    /// From 0 to 255.
    UInt8,
}

impl Scalar {
    /// Size of a number in bytes.
    #[inline]
    pub fn size(self) -> usize {
        match self {
            Scalar::Float64 => 8,
            Scalar::Float32 => 4,
            Scalar::BFloat16 | Scalar::Float16 => 2,
            Scalar::Int8 | Scalar::UInt8 => 1,
        }
    }

    /// Appends the nearest number of this type.
    pub fn push(self, number: f64, vector: &mut Vec<u8>) {
        let rounded = |bits: u32, cut: u32| {
            (bits.wrapping_add((1 << (cut - 1)) - 1 + (bits >> cut & 1)) >> cut) as u16
        };
        let single = number as f32;
        match self {
            Scalar::Float64 => vector.extend(number.to_le_bytes()),
            Scalar::Float32 => vector.extend(single.to_le_bytes()),
            Scalar::BFloat16 => vector.extend(rounded(single.to_bits(), 16).to_le_bytes()),
            Scalar::Float16 => {
                let size = rounded((single.abs().min(65504.0) / HALF_SCALE).to_bits(), 13);
                vector.extend((size | u16::from(single < 0.0) << 15).to_le_bytes());
            }
            Scalar::Int8 => vector.push(number.round() as i8 as u8),
            Scalar::UInt8 => vector.push(number.round() as u8),
        }
    }

    /// The inner product of two vectors with the same length.
    pub fn product(self, one: &[u8], other: &[u8]) -> f64 {
        self.sum::<false>(one, other)
    }

    /// The square of their Euclidean distance.
    pub fn squared_distance(self, one: &[u8], other: &[u8]) -> f64 {
        self.sum::<true>(one, other)
    }

    fn sum<const SUBTRACTS: bool>(self, one: &[u8], other: &[u8]) -> f64 {
        let level = Level::new();
        match self {
            Scalar::Float32 => {
                dispatch!(level, simd => singles::<_, SUBTRACTS>(simd, one, other)).into()
            }
            Scalar::Float64 => {
                dispatch!(level, _ => floats::<_, 8, SUBTRACTS>(one, other, f64::from_le_bytes))
            }
            Scalar::BFloat16 => {
                dispatch!(level, simd => bfloats::<_, SUBTRACTS>(simd, one, other)).into()
            }
            Scalar::Float16 => {
                dispatch!(level, _ => floats::<_, 2, SUBTRACTS>(one, other, of_half)).into()
            }
            Scalar::Int8 => dispatch!(level, _ => bytes::<true, SUBTRACTS>(one, other)),
            Scalar::UInt8 => dispatch!(level, _ => bytes::<false, SUBTRACTS>(one, other)),
        }
    }
}

/// The Hamming distance of two vectors whose length is a multiple of 8 bytes.
pub fn differing_bits(one: &[u8], other: &[u8]) -> u32 {
    dispatch!(Level::new(), _ => count_differing(one, other))
}

#[inline(always)]
fn count_differing(one: &[u8], other: &[u8]) -> u32 {
    let mut count = 0;
    for (one, other) in one.as_chunks().0.iter().zip(other.as_chunks().0) {
        count += (u64::from_le_bytes(*one) ^ u64::from_le_bytes(*other)).count_ones();
    }
    count
}

#[inline(always)]
fn of_bfloat(bytes: [u8; 2]) -> f32 {
    f32::from_bits(u32::from(u16::from_le_bytes(bytes)) << 16)
}

#[inline(always)]
fn of_half(bytes: [u8; 2]) -> f32 {
    let bits = u32::from(u16::from_le_bytes(bytes));
    f32::from_bits((bits & 0x8000) << 16 | (bits & 0x7fff) << 13) * HALF_SCALE
}

#[inline(always)]
fn singles<S: Simd, const SUBTRACTS: bool>(simd: S, one: &[u8], other: &[u8]) -> f32 {
    let ((lines, rest), (other_lines, other_rest)) =
        (one.as_chunks::<128>(), other.as_chunks::<128>());
    // With two sums, an addition need not wait for the previous one.
    let mut sums = [f32x16::splat(simd, 0.0); 2];
    for (one, other) in lines.iter().zip(other_lines) {
        for (half, sum) in sums.iter_mut().enumerate() {
            let one: f32x16<S> = u8x64::from_slice(simd, &one[half * 64..][..64]).bitcast();
            let other: f32x16<S> = u8x64::from_slice(simd, &other[half * 64..][..64]).bitcast();
            *sum = if SUBTRACTS {
                (one - other).mul_add(one - other, *sum)
            } else {
                one.mul_add(other, *sum)
            };
        }
    }
    let mut sum = (sums[0] + sums[1]).reduce_sum();
    for (one, other) in rest.as_chunks().0.iter().zip(other_rest.as_chunks().0) {
        sum += term::<_, SUBTRACTS>(f32::from_le_bytes(*one), f32::from_le_bytes(*other));
    }
    sum
}

/// Each lane of 32 bits has two numbers, which a shift and a mask turn into floats.
#[inline(always)]
fn bfloats<S: Simd, const SUBTRACTS: bool>(simd: S, one: &[u8], other: &[u8]) -> f32 {
    let ((lines, rest), (other_lines, other_rest)) =
        (one.as_chunks::<64>(), other.as_chunks::<64>());
    let (mut sums, upper) = (
        [f32x16::splat(simd, 0.0); 2],
        u32x16::splat(simd, 0xffff_0000),
    );
    for (one, other) in lines.iter().zip(other_lines) {
        let one: u32x16<S> = u8x64::from_slice(simd, one).bitcast();
        let other: u32x16<S> = u8x64::from_slice(simd, other).bitcast();
        for (half, sum) in sums.iter_mut().enumerate() {
            let one: f32x16<S> = if half == 0 { one << 16 } else { one & upper }.bitcast();
            let other: f32x16<S> = if half == 0 {
                other << 16
            } else {
                other & upper
            }
            .bitcast();
            *sum = if SUBTRACTS {
                (one - other).mul_add(one - other, *sum)
            } else {
                one.mul_add(other, *sum)
            };
        }
    }
    let mut sum = (sums[0] + sums[1]).reduce_sum();
    for (one, other) in rest.as_chunks().0.iter().zip(other_rest.as_chunks().0) {
        sum += term::<_, SUBTRACTS>(of_bfloat(*one), of_bfloat(*other));
    }
    sum
}

trait Float:
    Copy + Default + std::ops::AddAssign + std::ops::Sub<Output = Self> + std::ops::Mul<Output = Self>
{
}
impl Float for f32 {}
impl Float for f64 {}

#[inline(always)]
fn term<F: Float, const SUBTRACTS: bool>(one: F, other: F) -> F {
    if SUBTRACTS {
        (one - other) * (one - other)
    } else {
        one * other
    }
}

/// Keeps a sum for each lane, which lets the compiler use vector instructions.
#[inline(always)]
fn floats<F: Float, const SIZE: usize, const SUBTRACTS: bool>(
    one: &[u8],
    other: &[u8],
    read: impl Fn([u8; SIZE]) -> F,
) -> F {
    const LANES: usize = 16;
    let (lines, rest) = one.as_chunks::<SIZE>().0.as_chunks::<LANES>();
    let (other_lines, other_rest) = other.as_chunks::<SIZE>().0.as_chunks::<LANES>();
    let (mut sums, mut total) = ([F::default(); LANES], F::default());
    for (one, other) in lines.iter().zip(other_lines) {
        for lane in 0..LANES {
            sums[lane] += term::<F, SUBTRACTS>(read(one[lane]), read(other[lane]));
        }
    }
    for (one, other) in rest.iter().zip(other_rest) {
        total += term::<F, SUBTRACTS>(read(*one), read(*other));
    }
    for sum in sums {
        total += sum;
    }
    total
}

#[inline(always)]
fn bytes<const IS_SIGNED: bool, const SUBTRACTS: bool>(one: &[u8], other: &[u8]) -> f64 {
    /// Number of terms whose sum fits 31 bits.
    const RUN: usize = 1 << 15;
    let mut total = 0.0;
    for (one, other) in one.chunks(RUN).zip(other.chunks(RUN)) {
        let mut sum = 0;
        for (&one, &other) in one.iter().zip(other) {
            let (one, other): (i16, i16) = if IS_SIGNED {
                ((one as i8).into(), (other as i8).into())
            } else {
                (one.into(), other.into())
            };
            let (one, other) = if SUBTRACTS {
                (one - other, one - other)
            } else {
                (one, other)
            };
            sum += i32::from(one) * i32::from(other);
        }
        total += f64::from(sum);
    }
    total
}
