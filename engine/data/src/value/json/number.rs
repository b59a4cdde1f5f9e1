//! Numbers of JSON documents.

use std::cmp::Ordering;

/// A number. `1` and `1.0` are different ones.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Number {
    /// An integer below 2^63.
    Signed(i64),
    /// An integer from 2^63 on.
    Unsigned(u64),
    /// Any other number. Invariant: it is finite.
    Float(f64),
}

impl From<u64> for Number {
    fn from(number: u64) -> Self {
        i64::try_from(number).map_or(Number::Unsigned(number), Number::Signed)
    }
}

impl Number {
    /// The nearest floating-point number.
    pub fn to_float(self) -> f64 {
        match self {
            Number::Signed(number) => number as f64,
            Number::Unsigned(number) => number as f64,
            Number::Float(number) => number,
        }
    }

    /// Compares by value, so that `1` equals `1.0`.
    pub(super) fn compare(self, other: Number) -> Option<Ordering> {
        match (self, other) {
            (Number::Signed(one), Number::Signed(other)) => Some(one.cmp(&other)),
            (Number::Unsigned(one), Number::Unsigned(other)) => Some(one.cmp(&other)),
            (Number::Signed(_), Number::Unsigned(_)) => Some(Ordering::Less),
            (Number::Unsigned(_), Number::Signed(_)) => Some(Ordering::Greater),
            _ => self.to_float().partial_cmp(&other.to_float()),
        }
    }

    /// Appends the shortest text that stands for the number.
    pub fn print(self, out: &mut Vec<u8>) {
        let mut digits = itoa::Buffer::new();
        match self {
            Number::Signed(number) => out.extend_from_slice(digits.format(number).as_bytes()),
            Number::Unsigned(number) => out.extend_from_slice(digits.format(number).as_bytes()),
            Number::Float(number) => print_float(number, out),
        }
    }
}

/// Appends at most 24 bytes. RedisJSON writes no `+` in an exponent.
pub(super) fn print_float(number: f64, out: &mut Vec<u8>) {
    assert!(number.is_finite(), "JSON has only finite numbers");
    for part in zmij::Buffer::new().format_finite(number).split('+') {
        out.extend_from_slice(part.as_bytes());
    }
}
