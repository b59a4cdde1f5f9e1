//! Buckets of time, and the figures of their samples. All aggregators but the last two skip NaN.

use crate::chunk::Head;
use crate::{MAX_TIME, Sample, Span};

macro_rules! aggregators {
    ($($variant:ident = $name:literal,)*) => {
        /// A function of the samples in a bucket.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Aggregator {
            $(#[doc = concat!("`", $name, "`.")] $variant,)*
        }

        impl Aggregator {
            /// All of them, in the order of their numbers in a snapshot.
            pub const ALL: &[Aggregator] = &[$(Aggregator::$variant),*];

            /// Its name in lower case.
            pub fn name(self) -> &'static str {
                [$($name),*][self as usize]
            }
        }
    };
}

aggregators! {
    Min = "min",
    Max = "max",
    Sum = "sum",
    Avg = "avg",
    Count = "count",
    First = "first",
    Last = "last",
    Range = "range",
    StdP = "std.p",
    StdS = "std.s",
    VarP = "var.p",
    VarS = "var.s",
    Twa = "twa",
    CountNan = "countnan",
    CountAll = "countall",
}

impl Aggregator {
    /// The aggregator with this name, in any case.
    pub fn named(name: &[u8]) -> Option<Aggregator> {
        Self::ALL
            .iter()
            .copied()
            .find(|known| name.eq_ignore_ascii_case(known.name().as_bytes()))
    }

    /// True if it needs more of a chunk than its [`Summary`].
    pub fn needs_samples(self) -> bool {
        matches!(
            self,
            Self::StdP | Self::StdS | Self::VarP | Self::VarS | Self::Twa
        )
    }
}

/// The division of time into buckets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grid {
    /// Length of a bucket, from 1 to [`MAX_TIME`].
    pub duration: u64,
    /// A time at which a bucket begins, up to [`MAX_TIME`].
    pub alignment: u64,
}

impl Grid {
    /// The bucket of a time. The first bucket is cut at 0, and the last one at [`MAX_TIME`].
    pub fn bucket(self, time: u64) -> Span {
        let past_start =
            (time as i64 - self.alignment as i64).rem_euclid(self.duration as i64) as u64;
        Span {
            from: time.saturating_sub(past_start),
            to: (time + (self.duration - 1 - past_start)).min(MAX_TIME),
        }
    }
}

/// The figures of a full chunk, which spare a wide bucket its decoding.
#[derive(Clone, Copy, Debug)]
pub struct Summary {
    sum: f64,
    min: f64,
    max: f64,
}

impl Summary {
    /// The summary of these samples.
    pub fn of(samples: &[Sample]) -> Summary {
        let mut totals = Totals::default();
        totals.add_all(samples);
        Summary {
            sum: if totals.nans > 0 {
                f64::NAN
            } else {
                totals.sum
            },
            min: totals.min,
            max: totals.max,
        }
    }

    /// False if a sample is NaN, or the sum has overflowed.
    pub fn is_usable(&self) -> bool {
        self.sum.is_finite()
    }
}

/// A power of two by which no sum of finite values overflows.
pub const SCALE: f64 = 1.0 / u64::MAX as f64;

/// All that any aggregator needs of a run of samples.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Totals {
    /// Number of values without NaN.
    pub count: u64,
    /// Number of NaNs.
    pub nans: u64,
    /// Sum of the values.
    pub sum: f64,
    /// The sum times [`SCALE`], for the mean of huge values.
    pub scaled_sum: f64,
    /// Sum of the squares.
    pub squares: f64,
    /// The least value.
    pub min: f64,
    /// The greatest value.
    pub max: f64,
    /// The oldest sample.
    pub first: Sample,
    /// The newest sample.
    pub last: Sample,
    /// The area below the lines from `first` to `last`.
    pub area: f64,
}

impl Default for Totals {
    fn default() -> Totals {
        Totals {
            count: 0,
            nans: 0,
            sum: 0.0,
            scaled_sum: 0.0,
            squares: 0.0,
            min: f64::MAX,
            max: f64::MIN,
            first: Sample::default(),
            last: Sample::default(),
            area: 0.0,
        }
    }
}

/// Signed, as the state of a rule in a file may have any times.
fn elapsed(from: u64, to: u64) -> f64 {
    to.wrapping_sub(from) as i64 as f64
}

fn trapezoid(left: Sample, right: Sample) -> f64 {
    (left.value + right.value) * elapsed(left.time, right.time) / 2.0
}

/// The point at `time` on the line between two samples.
pub(crate) fn interpolated(left: Sample, right: Sample, time: u64) -> Sample {
    Sample {
        time,
        value: left.value
            + elapsed(left.time, time) * (right.value - left.value)
                / elapsed(left.time, right.time),
    }
}

impl Totals {
    /// Adds a later sample.
    #[inline]
    pub fn add(&mut self, sample: Sample) {
        let value = sample.value;
        if value.is_nan() {
            self.nans += 1;
            return;
        }
        if self.count == 0 {
            self.first = sample;
        } else {
            self.area += trapezoid(self.last, sample);
        }
        self.last = sample;
        self.count += 1;
        self.sum += value;
        self.scaled_sum += value * SCALE;
        self.squares += value * value;
        self.min = if value < self.min { value } else { self.min };
        self.max = if value > self.max { value } else { self.max };
    }

    pub(crate) fn add_all(&mut self, samples: &[Sample]) {
        // A copy stays in registers.
        let mut totals = *self;
        samples.iter().for_each(|sample| totals.add(*sample));
        *self = totals;
    }

    /// Adds a later chunk. The totals are then useless for aggregators that [need samples](Aggregator::needs_samples).
    pub(crate) fn add_chunk(&mut self, head: &Head, summary: &Summary) {
        if self.count == 0 {
            self.first = head.first;
        }
        self.last = head.last;
        self.count += u64::from(head.count);
        self.sum += summary.sum;
        self.scaled_sum += summary.sum * SCALE;
        self.min = self.min.min(summary.min);
        self.max = self.max.max(summary.max);
    }

    /// For `twa`: continues the line towards the sample before the bucket, as far as `start`.
    pub(crate) fn extend_back(&mut self, before: Option<Sample>, start: u64) {
        if let Some(before) = before.filter(|before| self.count > 0 && !before.value.is_nan()) {
            let edge = interpolated(before, self.first, start);
            self.area += trapezoid(edge, self.first);
            self.first = edge;
        }
    }

    /// For `twa`: continues the line towards the sample after the bucket, as far as `end`.
    pub(crate) fn extend_forward(&mut self, after: Option<Sample>, end: u64) {
        if let Some(after) = after.filter(|after| self.count > 0 && !after.value.is_nan()) {
            let edge = interpolated(self.last, after, end);
            self.area += trapezoid(self.last, edge);
            self.last = edge;
        }
    }

    /// Number of the samples that this aggregator looks at. Without any, a bucket is empty.
    pub fn counted_by(&self, aggregator: Aggregator) -> u64 {
        match aggregator {
            Aggregator::CountNan => self.nans,
            Aggregator::CountAll => self.count + self.nans,
            _ => self.count,
        }
    }

    fn variance(&self) -> f64 {
        let count = self.count as f64;
        let mean = self.sum / count;
        let variance =
            (self.squares - 2.0 * self.sum * self.sum / count + mean * mean * count) / count;
        // Rounding can leave a little less than zero for equal values.
        if self.count == 1 || variance < 0.0 {
            0.0
        } else {
            variance
        }
    }

    /// The result of an aggregator.
    pub fn value(&self, aggregator: Aggregator) -> f64 {
        let count = self.count as f64;
        match aggregator {
            Aggregator::Count | Aggregator::CountNan | Aggregator::CountAll => {
                self.counted_by(aggregator) as f64
            }
            Aggregator::Sum => self.sum,
            _ if self.count == 0 => f64::NAN,
            Aggregator::Min => self.min,
            Aggregator::Max => self.max,
            Aggregator::Range => self.max - self.min,
            Aggregator::Avg if self.sum.is_finite() => self.sum / count,
            Aggregator::Avg => self.scaled_sum / count / SCALE,
            Aggregator::First => self.first.value,
            Aggregator::Twa if self.first.time != self.last.time => {
                self.area / elapsed(self.first.time, self.last.time)
            }
            Aggregator::Last | Aggregator::Twa => self.last.value,
            Aggregator::VarP => self.variance(),
            Aggregator::VarS => self.variance() * count / (count - 1.0).max(1.0),
            Aggregator::StdP => self.variance().sqrt(),
            Aggregator::StdS => self.value(Aggregator::VarS).sqrt(),
        }
    }
}
