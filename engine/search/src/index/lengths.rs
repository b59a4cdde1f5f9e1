//! How much the lengths of a field's vectors differ.
//!
//! The figures cover all vectors, as any sample could be untypical: programs often write similar documents one after the other.
//! They are sums of integers, so that they don't depend on the order of additions and removals.

/// Units of a logarithm in which it is summed up.
const UNITS: f64 = 1024.0;
/// Smallest square that is told from zero. A vector of zeros would otherwise outweigh all others.
const MIN_SQUARE: f64 = 1e-12;

/// The moments of the natural logarithms of the squared lengths.
#[derive(Default)]
pub(super) struct Lengths {
    count: i64,
    sum: i64,
    sum_of_squares: i128,
}

fn units(square: f64) -> i64 {
    (square.clamp(MIN_SQUARE, f64::MAX).ln() * UNITS) as i64
}

impl Lengths {
    pub(super) fn add(&mut self, square: f64) {
        self.change(units(square), 1);
    }

    pub(super) fn remove(&mut self, square: f64) {
        self.change(units(square), -1);
    }

    fn change(&mut self, logarithm: i64, by: i64) {
        self.count += by;
        self.sum += by * logarithm;
        self.sum_of_squares += i128::from(by * logarithm * logarithm);
    }

    /// The geometric mean of the squared lengths.
    pub(super) fn typical_square(&self) -> f64 {
        (self.sum as f64 / self.count.max(1) as f64 / UNITS).exp()
    }

    /// The factor by which a squared length typically differs from that mean: the geometric standard deviation.
    pub(super) fn spread(&self) -> f64 {
        let count = i128::from(self.count.max(1));
        let scaled_variance = count * self.sum_of_squares - i128::from(self.sum).pow(2);
        ((scaled_variance as f64).sqrt() / count as f64 / UNITS).exp()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_vectors_count_like_early_ones_until_they_are_removed() {
        let mut lengths = Lengths::default();
        (0..100).for_each(|_| lengths.add(1.0));
        assert_eq!((lengths.typical_square(), lengths.spread()), (1.0, 1.0));
        (0..100).for_each(|_| lengths.add(16.0));
        assert!((lengths.typical_square() - 4.0).abs() < 0.01);
        assert!((lengths.spread() - 4.0).abs() < 0.01);
        (0..100).for_each(|_| lengths.remove(16.0));
        assert_eq!((lengths.typical_square(), lengths.spread()), (1.0, 1.0));
    }
}
