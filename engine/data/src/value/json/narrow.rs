//! Floating-point numbers of less than 64 bits. RedisJSON stores arrays of them, and prints each with as few digits as identify
//! it. A document here holds the number that is printed.

use super::{Builder, Json, Kind, Node, Number};
use crate::table::HashSeed;

/// A binary floating-point format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Precision {
    /// IEEE 754 with 16 bits.
    Half,
    /// bfloat16: the upper half of `Single`.
    Brain,
    /// IEEE 754 with 32 bits.
    Single,
    /// IEEE 754 with 64 bits.
    Double,
}

impl Precision {
    /// Rounds to the shortest decimal that stands for the nearest number of this format. None if that is not finite.
    pub fn round(self, number: f64) -> Option<f64> {
        let (fraction_bits, most_exponent) = match self {
            _ if !number.is_finite() => return None,
            Precision::Double => return Some(number),
            Precision::Single => {
                let single = Some(number as f32).filter(|single| single.is_finite())?;
                return zmij::Buffer::new().format_finite(single).parse().ok();
            }
            Precision::Half => (10, 15),
            Precision::Brain => (7, 127),
        };
        let nearest = |number: f64| {
            let exponent = (number.abs().to_bits() >> 52) as i32 - 1023;
            let unit = 2_f64.powi(exponent.max(1 - most_exponent) - fraction_bits);
            (number / unit).round_ties_even() * unit
        };
        let exact = nearest(number);
        if exact.abs() >= 2_f64.powi(most_exponent + 1) {
            return None;
        }
        if exact.fract() == 0.0 {
            return Some(exact);
        }
        // A decimal tie is rounded away from zero.
        let nudged = exact.abs().next_up().copysign(exact);
        let mut decimals = (0..17).filter_map(|digits| format!("{nudged:.digits$e}").parse().ok());
        decimals.find(|decimal| nearest(*decimal) == exact)
    }

    /// Copies a value, and rounds each of its arrays that holds nothing but numbers. None if a number is too large.
    pub fn round_arrays(self, value: Json<'_>, seed: HashSeed) -> Option<Node> {
        let mut builder = Builder::new(seed);
        self.copy(value, &mut builder)?;
        Some(builder.finish())
    }

    fn copy(self, value: Json<'_>, builder: &mut Builder) -> Option<()> {
        let kind = value.kind();
        if !kind.is_container() {
            builder.value(value);
            return Some(());
        }
        let is_rounded =
            kind == Kind::Array && value.children().all(|(_, child)| child.kind().is_number());
        builder.begin(kind);
        for (name, child) in value.children() {
            builder.raw_name(name);
            match is_rounded {
                true => builder.number(Number::Float(self.round(child.number()?.to_float())?)),
                false => self.copy(child, builder)?,
            }
        }
        builder.end();
        Some(())
    }
}
