//! Cardinality estimator of Otmar Ertl, "New cardinality estimation algorithms for HyperLogLog sketches" (2017,
//! <https://arxiv.org/abs/1702.01284>), algorithm 6. It needs no bias correction and no special cases for few or many
//! elements.

use super::REGISTERS;
use crate::vector::Vectors;

/// Number of hash bits that determine the rank. The highest rank is one more.
const RANK_BITS: usize = 50;
/// 1 / (2 ln 2)
const ALPHA: f64 = 0.721_347_520_444_481_7;

/// Number of registers for each rank. In damaged sketches, ranks can have any value of 6 bits.
#[derive(Clone, Debug)]
pub(super) struct Histogram([u32; 64]);

impl Default for Histogram {
    fn default() -> Self {
        Histogram([0; 64])
    }
}

impl Histogram {
    pub(super) fn add(&mut self, rank: u8, registers: usize) {
        self.0[usize::from(rank & 63)] += registers as u32;
    }

    /// Adds a register for each of `ranks`. A sketch has about 20 different ranks, and one pass with
    /// vectors for each is faster than counting the registers one by one.
    pub(super) fn add_all(&mut self, ranks: &[u8]) {
        let mut left = ranks.len();
        for rank in ranks.iter().fold(u8::MAX, |least, rank| least.min(*rank))..64 {
            let count = Vectors::best().count_equal(ranks, rank);
            self.add(rank, count);
            left -= count;
            if left == 0 {
                break;
            }
        }
    }

    pub(super) fn estimate(&self) -> u64 {
        let m = REGISTERS as f64;
        let count = |rank: usize| f64::from(self.0[rank]);
        let mut z = m * tau((m - count(RANK_BITS + 1)) / m);
        for rank in (1..=RANK_BITS).rev() {
            z = (z + count(rank)) * 0.5;
        }
        z += m * sigma(count(0) / m);
        (ALPHA * m * m / z).round() as u64
    }
}

fn sigma(mut x: f64) -> f64 {
    if x == 1.0 {
        return f64::INFINITY;
    }
    let (mut y, mut z) = (1.0, x);
    loop {
        x *= x;
        let before = z;
        z += x * y;
        y += y;
        if z == before {
            return z;
        }
    }
}

fn tau(mut x: f64) -> f64 {
    if x == 0.0 || x == 1.0 {
        return 0.0;
    }
    let (mut y, mut z) = (1.0, 1.0 - x);
    loop {
        x = x.sqrt();
        let before = z;
        y *= 0.5;
        z -= (1.0 - x).powi(2) * y;
        if z == before {
            return z / 3.0;
        }
    }
}
