//! Estimates from the centroids of a t-digest.
//!
//! They follow a curve from ranks to values. A single observation is a flat step of the width 1. A larger centroid is a point at the
//! middle of its ranks. Straight lines connect them.

use crate::{Centroid, DigestHeader};

#[derive(Clone, Copy, Debug)]
struct Knot {
    mean: f64,
    weight: f64,
    /// Weight of all earlier knots.
    below: f64,
}

impl Knot {
    /// The rank at which the curve reaches the mean.
    fn arrival(self) -> f64 {
        match self.weight == 1.0 {
            true => self.below,
            false => self.below + self.weight / 2.0,
        }
    }

    /// The rank at which the curve leaves the mean.
    fn departure(self) -> f64 {
        self.below + (self.weight / 2.0).max(1.0)
    }
}

/// The curve of a digest with at least one observation.
#[derive(Debug)]
pub struct Distribution {
    header: DigestHeader,
    knots: Vec<Knot>,
}

impl Distribution {
    /// Bytes that a distribution takes for each joined centroid.
    pub(crate) const KNOT_BYTES: usize = size_of::<Knot>();

    pub(crate) fn new(header: DigestHeader, centroids: &[Centroid]) -> Distribution {
        let mut knots = Vec::with_capacity(centroids.len());
        let mut below = 0.0;
        for &Centroid { mean, weight } in centroids {
            knots.push(Knot {
                mean,
                weight,
                below,
            });
            below += weight;
        }
        Distribution { header, knots }
    }

    /// The knots before and at an index. The least and the greatest observation stand in at the ends.
    fn around(&self, index: usize) -> [Knot; 2] {
        let first = Knot {
            mean: self.header.min,
            weight: 1.0,
            below: 0.0,
        };
        let last = Knot {
            mean: self.header.max,
            weight: 1.0,
            below: self.header.weight - 1.0,
        };
        [
            *self.knots[..index].last().unwrap_or(&first),
            *self.knots.get(index).unwrap_or(&last),
        ]
    }

    /// The value below which this share of the observations lies.
    pub fn quantile(&self, share: f64) -> f64 {
        let rank = share * self.header.weight;
        if rank >= self.header.weight - 1.0 {
            return self.header.max;
        }
        let [left, right] = self.around(self.knots.partition_point(|knot| knot.arrival() <= rank));
        let behind = rank - left.departure();
        if behind < 0.0 {
            return left.mean;
        }
        let ahead = right.arrival() - rank;
        let span = ahead + behind;
        let mut value = (left.mean * ahead + right.mean * behind) / span;
        if !value.is_finite() {
            value = left.mean * (ahead / span) + right.mean * (behind / span);
        }
        value.max(left.mean).min(right.mean)
    }

    /// The share of the observations below a value, with half of those that equal it.
    pub fn share_below(&self, value: f64) -> f64 {
        if value < self.header.min {
            return 0.0;
        }
        if value > self.header.max {
            return 1.0;
        }
        let lower = self.knots.partition_point(|knot| knot.mean < value);
        let [left, right] = self.around(lower);
        let rank = if value == right.mean {
            let higher = self.knots.partition_point(|knot| knot.mean <= value);
            let end = self
                .knots
                .get(higher)
                .map_or(self.header.weight, |knot| knot.below);
            (right.below + end) / 2.0
        } else {
            let span = right.arrival() - left.departure();
            let distance = right.mean - left.mean;
            left.departure()
                + match (span * distance).is_finite() {
                    true => span * (value - left.mean) / distance,
                    false => span * (value.midpoint(-left.mean) / right.mean.midpoint(-left.mean)),
                }
        };
        rank / self.header.weight
    }

    /// The number of observations below a value, with half of those that equal it; -1 below the least one.
    pub fn rank(&self, value: f64) -> i64 {
        match value < self.header.min {
            true => -1,
            false => (self.share_below(value) * self.header.weight - 0.5).ceil() as i64,
        }
    }

    /// Like [`Distribution::rank`], counted from the greatest observation.
    pub fn reverse_rank(&self, value: f64) -> i64 {
        match value > self.header.max {
            true => -1,
            false => {
                (self.header.weight - (self.share_below(value) * self.header.weight).round()) as i64
            }
        }
    }

    /// The value with a rank from 0 on; infinite beyond the last one.
    pub fn at_rank(&self, rank: f64) -> f64 {
        match rank < self.header.weight {
            true => self.quantile(rank / self.header.weight),
            false => f64::INFINITY,
        }
    }

    /// Like [`Distribution::at_rank`], counted from the greatest observation.
    pub fn at_reverse_rank(&self, rank: f64) -> f64 {
        match rank {
            0.0 => self.header.max,
            _ if rank < self.header.weight => self.at_rank(self.header.weight - rank - 1.0),
            _ => f64::NEG_INFINITY,
        }
    }

    /// The mean of the observations between two quantiles.
    pub fn trimmed_mean(&self, low: f64, high: f64) -> f64 {
        let start = (low * self.header.weight).floor();
        let end = (high * self.header.weight).ceil();
        let mut sum = 0.0;
        for knot in &self.knots {
            let inside = end.min(knot.below + knot.weight) - start.max(knot.below);
            sum += knot.mean * inside.max(0.0);
        }
        sum / (end - start)
    }
}
