//! Arithmetic of INCRBYFLOAT, HINCRBYFLOAT and AROP: emulates x86's 80-bit `long double`, so that results have the same digits as in
//! Redis, on any processor.
//!
//! ```text
//! value = (-1)^negative * mantissa * 2^exponent      mantissa: 64 bits, the highest one set unless the value is 0
//! ```
//!
//! Parsing, addition and formatting compute the exact result and round it once, to nearest, ties to even. Denormal numbers are
//! left out on purpose: printed with 17 decimals they are all 0.

use num_bigint::BigUint;

/// Maximum length of a number's text, as in Redis.
const TEXT_MAX: usize = 5 * 1024 - 1;
/// Numbers of at least 2 to this power count as infinite.
const EXPONENT_LIMIT: i32 = 16384;
/// Numbers of at most 2 to this power count as too small.
const EXPONENT_UNDERFLOW: i32 = -16446;
/// Maximum number of decimals in the output.
const DECIMALS: usize = 17;

/// An 80-bit floating-point number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LongDouble {
    negative: bool,
    size: Size,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Size {
    Infinite,
    Finite { mantissa: u64, exponent: i32 },
}

impl LongDouble {
    /// Zero.
    pub const ZERO: Self = LongDouble {
        negative: false,
        size: Size::Finite {
            mantissa: 0,
            exponent: 0,
        },
    };

    /// Parses the complete `text` as C's `strtold` does: a decimal number with point and exponent, a hexadecimal one after
    /// `0x`, `inf` or `infinity`, without blanks. `None` for anything else, for `nan`, and for numbers out of range.
    pub fn parse(text: &[u8]) -> Option<Self> {
        if text.len() > TEXT_MAX {
            return None;
        }
        let (negative, text) = match text {
            [b'-', rest @ ..] => (true, rest),
            [b'+', rest @ ..] => (false, rest),
            rest => (false, rest),
        };
        let size = if text.eq_ignore_ascii_case(b"inf") || text.eq_ignore_ascii_case(b"infinity") {
            Size::Infinite
        } else if let Some(size) = short_decimal(text) {
            size
        } else {
            let literal = match text {
                [b'0', b'x' | b'X', rest @ ..] => Literal::parse(rest, 16)?,
                rest => Literal::parse(rest, 10)?,
            };
            literal.round()?
        };
        Some(LongDouble { negative, size })
    }

    /// The greatest finite number.
    pub const MAX: Self = LongDouble {
        negative: false,
        size: Size::Finite {
            mantissa: u64::MAX,
            exponent: EXPONENT_LIMIT - 64,
        },
    };

    /// The number with the opposite sign.
    pub const fn negated(self) -> Self {
        LongDouble {
            negative: !self.negative,
            size: self.size,
        }
    }

    /// False for both infinities.
    pub fn is_finite(self) -> bool {
        self.size != Size::Infinite
    }

    /// An integer that orders numbers by their values. It is 0 for both zeros.
    pub fn rank(self) -> i128 {
        let size = match self.size {
            Size::Infinite => i128::MAX,
            Size::Finite { mantissa: 0, .. } => 0,
            Size::Finite { mantissa, exponent } => {
                i128::from(exponent.abs_diff(i32::MIN)) << 64 | i128::from(mantissa)
            }
        };
        if self.negative { -size } else { size }
    }

    /// The sum, or `None` if it is not finite.
    pub fn checked_add(self, other: Self) -> Option<Self> {
        let (
            Size::Finite {
                mantissa: a,
                exponent: x,
            },
            Size::Finite {
                mantissa: b,
                exponent: y,
            },
        ) = (self.size, other.size)
        else {
            return None;
        };
        if a == 0 {
            return Some(other);
        }
        if b == 0 {
            return Some(self);
        }
        if x < y {
            return other.checked_add(self);
        }
        // Most sums fit 128 bits, and need no allocation.
        if x - y < 63 && (-16_000..16_000).contains(&x) {
            let low = if self.negative == other.negative {
                i128::from(b)
            } else {
                -i128::from(b)
            };
            let sum = (i128::from(a) << (x - y)) + low;
            return Some(LongDouble {
                negative: sum != 0 && self.negative != (sum < 0),
                size: round_short(sum.unsigned_abs(), y),
            });
        }
        // A number this much smaller only affects rounding, so any tiny value has the same effect.
        let (distance, low) = if x - y > 130 {
            (130, 1)
        } else {
            ((x - y) as u32, b)
        };
        let (high, low) = (BigUint::from(a) << distance, BigUint::from(low));
        let (sum, negative) = if self.negative == other.negative {
            (high + low, self.negative)
        } else if high < low {
            (low - high, other.negative)
        } else {
            (high - low, self.negative)
        };
        if sum == BigUint::ZERO {
            return Some(LongDouble::ZERO);
        }
        let size = round(sum, x - distance as i32, false)?;
        Some(LongDouble { negative, size })
    }

    /// The sum, with the infinities and signed zeros of IEEE 754. None if it is not a number.
    pub fn plus(self, other: Self) -> Option<Self> {
        if self == other.negated() {
            return self.is_finite().then_some(Self::ZERO);
        }
        let negative = if self.is_finite() {
            other.negative
        } else {
            self.negative
        };
        Some(self.checked_add(other).unwrap_or(LongDouble {
            negative,
            size: Size::Infinite,
        }))
    }

    /// Converts a number for which [`f64::is_normal`] holds.
    pub fn of_normal(number: f64) -> Self {
        let bits = number.abs().to_bits();
        LongDouble {
            negative: number < 0.0,
            size: Size::Finite {
                mantissa: bits << 11 | 1 << 63,
                exponent: (bits >> 52) as i32 - 1023 - 63,
            },
        }
    }

    /// The number without its fraction. None if it is beyond the range of the result.
    pub fn truncated(self) -> Option<i64> {
        let range = Self::from(i64::MIN).rank()..=Self::from(i64::MAX).rank();
        match self.size {
            Size::Finite { mantissa, exponent } if range.contains(&self.rank()) => {
                let whole = mantissa.unbounded_shr(exponent.unsigned_abs()) as i64;
                Some(if self.negative {
                    whole.wrapping_neg()
                } else {
                    whole
                })
            }
            _ => None,
        }
    }

    /// Formats the number as C's `%.17Lg`.
    pub fn general_text(self) -> String {
        let sign = if self.negative { "-" } else { "" };
        let (mantissa, exponent) = match self.size {
            Size::Infinite => return self.text(),
            Size::Finite { mantissa: 0, .. } => return format!("{sign}0"),
            Size::Finite { mantissa, exponent } => (mantissa, exponent),
        };
        // Dividing by two is multiplying by five and moving the point.
        let factor = BigUint::from(if exponent < 0 { 5_u32 } else { 2 });
        let exact = (factor.pow(exponent.unsigned_abs()) * mantissa).to_string();
        let (kept, rest) = exact.split_at(DECIMALS);
        let mut kept: u64 = kept.parse().expect("17 digits fit");
        let dropped = rest.trim_end_matches('0');
        if dropped > "5" || dropped == "5" && kept % 2 == 1 {
            kept += 1;
        }
        let mut digits = kept.to_string();
        let power = (digits.len() + rest.len() - 1) as i32 + exponent.min(0);
        let mut suffix = String::new();
        match power {
            0..17 => digits.insert(power as usize + 1, '.'),
            -4..0 => digits.insert_str(0, &"0.000"[..(1 - power) as usize]),
            _ => {
                digits.insert(1, '.');
                suffix = format!("e{power:+03}");
            }
        }
        [
            sign,
            digits.trim_end_matches('0').trim_end_matches('.'),
            &suffix,
        ]
        .concat()
    }

    /// Formats the number as C's `%.17Lf`, without trailing zeros. `0` for numbers that round to it.
    pub fn text(self) -> String {
        let Size::Finite { mantissa, exponent } = self.size else {
            return if self.negative { "-inf" } else { "inf" }.to_owned();
        };
        let scaled = BigUint::from(u128::from(mantissa) * 10_u128.pow(DECIMALS as u32));
        let scaled = match exponent {
            0.. => scaled << exponent,
            _ => shift_right_rounded(scaled, exponent.unsigned_abs().into(), false),
        };
        if scaled == BigUint::ZERO {
            return "0".to_owned();
        }
        let mut text = format!("{scaled:0width$}", width = DECIMALS + 1);
        text.insert(text.len() - DECIMALS, '.');
        text.truncate(text.trim_end_matches('0').trim_end_matches('.').len());
        if self.negative {
            text.insert(0, '-');
        }
        text
    }
}

impl From<i64> for LongDouble {
    fn from(number: i64) -> Self {
        LongDouble {
            negative: number < 0,
            size: round_short(number.unsigned_abs().into(), 0),
        }
    }
}

/// Parses up to 19 bytes of digits with an optional point, without an allocation. None for any other text, and for zero.
fn short_decimal(text: &[u8]) -> Option<Size> {
    if text.len() > 19 {
        return None;
    }
    let mut digits = 0_u64;
    let mut decimals = None;
    for (at, byte) in text.iter().enumerate() {
        match byte {
            b'0'..=b'9' => digits = digits * 10 + u64::from(byte - b'0'),
            b'.' if decimals.is_none() => decimals = Some(text.len() - at - 1),
            _ => return None,
        }
    }
    let shift = 127 - digits.checked_ilog2()?;
    let numerator = u128::from(digits) << shift;
    let divisor = u128::from(10_u64.pow(decimals.unwrap_or(0) as u32));
    let mut quotient = numerator / divisor;
    // The quotient has at least 68 bits, so its last one can stand for the remainder, which breaks a tie.
    if quotient * divisor != numerator {
        quotient |= 1;
    }
    Some(round_short(quotient, -(shift as i32)))
}

/// As [`round`], for a result that is known to be in range.
fn round_short(value: u128, exponent: i32) -> Size {
    const HIGHEST_BIT: u64 = 1 << 63;
    if value == 0 {
        return LongDouble::ZERO.size;
    }
    let exponent = exponent + 64 - value.leading_zeros() as i32;
    let value = value << value.leading_zeros();
    let mantissa = (value >> 64) as u64;
    let rounds_up = (value as u64 | (mantissa & 1)) > HIGHEST_BIT;
    match mantissa.checked_add(rounds_up.into()) {
        Some(mantissa) => Size::Finite { mantissa, exponent },
        None => Size::Finite {
            mantissa: HIGHEST_BIT,
            exponent: exponent + 1,
        },
    }
}

/// A parsed number: `digits * 10 ^ scale * 2 ^ binary`. `scale` is 0 for hexadecimal numbers.
struct Literal {
    digits: BigUint,
    /// Powers of ten.
    scale: i64,
    /// Powers of two.
    binary: i64,
}

impl Literal {
    fn parse(text: &[u8], base: u32) -> Option<Literal> {
        let mut literal = Literal {
            digits: BigUint::ZERO,
            scale: 0,
            binary: 0,
        };
        let (mut seen, mut behind_point, mut decimals) = (false, false, 0_i64);
        let mut rest = text;
        while let [byte, tail @ ..] = rest {
            if let Some(digit) = char::from(*byte).to_digit(base) {
                literal.digits = literal.digits * base + digit;
                seen = true;
                decimals += i64::from(behind_point);
            } else if *byte == b'.' && !behind_point {
                behind_point = true;
            } else {
                break;
            }
            rest = tail;
        }
        let exponent = match rest {
            _ if !seen => return None,
            [] => 0,
            [b'e' | b'E', exponent @ ..] if base == 10 => exponent_of(exponent)?,
            [b'p' | b'P', exponent @ ..] if base == 16 => exponent_of(exponent)?,
            _ => return None,
        };
        match base {
            10 => literal.scale = exponent - decimals,
            _ => literal.binary = exponent - 4 * decimals,
        }
        Some(literal)
    }

    fn round(self) -> Option<Size> {
        if self.digits == BigUint::ZERO {
            return Some(Size::Finite {
                mantissa: 0,
                exponent: 0,
            });
        }
        // Estimates the size (3.32 bits a digit) before it computes numbers of that size.
        let bits = self.digits.bits() as i64 + self.binary + self.scale.saturating_mul(332) / 100;
        if !(-20_000..20_000).contains(&bits) {
            return None;
        }
        // A power of ten is one of five times one of two.
        let fives = BigUint::from(5_u32).pow(self.scale.unsigned_abs() as u32);
        let exponent = (self.binary + self.scale) as i32;
        match self.scale {
            0.. => round(self.digits * fives, exponent, false),
            _ => quotient(self.digits, &fives, exponent),
        }
    }
}

fn exponent_of(text: &[u8]) -> Option<i64> {
    let (negative, digits) = match text {
        [b'-', rest @ ..] => (true, rest),
        [b'+', rest @ ..] => (false, rest),
        rest => (false, rest),
    };
    if digits.is_empty() || !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }
    let size = digits.iter().fold(0_i64, |size, digit| {
        (size * 10 + i64::from(digit - b'0')).min(1_000_000)
    });
    Some(if negative { -size } else { size })
}

/// Computes `numerator / divisor * 2 ^ exponent`.
fn quotient(numerator: BigUint, divisor: &BigUint, exponent: i32) -> Option<Size> {
    // The quotient needs 64 bits of mantissa and one for rounding.
    let shift = (divisor.bits() + 65).saturating_sub(numerator.bits());
    let numerator = numerator << shift;
    let whole = &numerator / divisor;
    let more = &whole * divisor != numerator;
    round(whole, exponent - shift as i32, more)
}

/// Divides by `2 ^ bits`, at least 2, and rounds to nearest, ties to even. `more` means that the exact value is slightly larger.
fn shift_right_rounded(value: BigUint, bits: u64, more: bool) -> BigUint {
    let is_tie = !more && value.trailing_zeros() == Some(bits - 1);
    let rounds_up = value.bit(if is_tie { bits } else { bits - 1 });
    (value >> bits) + u32::from(rounds_up)
}

/// Rounds `value * 2 ^ exponent` to 64 bits. `more` means that the exact value is slightly larger.
fn round(mut value: BigUint, mut exponent: i32, more: bool) -> Option<Size> {
    let bits = value.bits();
    if bits > 64 {
        value = shift_right_rounded(value, bits - 64, more);
        exponent += bits as i32 - 64;
        if value.bits() > 64 {
            value >>= 1;
            exponent += 1;
        }
    } else {
        debug_assert!(!more, "quotients have bits to spare");
        value <<= 64 - bits;
        exponent -= 64 - bits as i32;
    }
    let above = exponent + 64;
    (above <= EXPONENT_LIMIT && above > EXPONENT_UNDERFLOW).then(|| Size::Finite {
        mantissa: value.iter_u64_digits().next().unwrap_or(0),
        exponent,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn sum(a: &str, b: &str) -> Option<String> {
        let [a, b] = [a, b].map(|text| LongDouble::parse(text.as_bytes()).unwrap());
        a.checked_add(b).map(LongDouble::text)
    }

    /// Expected values come from Redis 7.0.15 on x86-64.
    #[test]
    fn sums_have_the_digits_of_redis() {
        for (a, b, expected) in [
            ("0", "1", "1"),
            ("1", "0.25", "1.25"),
            ("10.5", "0.1", "10.6"),
            ("3.0e3", "200", "3200"),
            ("5.0e3", "2.0e2", "5200"),
            ("1", "-1.1", "-0.1"),
            ("0.1", "0.2", "0.3"),
            ("17179869184", "1.5", "17179869185.5"),
            ("0", "3.141592653589793238", "3.14159265358979324"),
            ("0x1p4", "-0X.8", "15.5"),
            ("-1e-30", "0", "0"),
        ] {
            assert_eq!(sum(a, b).as_deref(), Some(expected), "{a} + {b}");
        }
        assert_eq!(sum("inf", "1"), None);
        assert_eq!(sum("1.1e4932", "1.1e4932"), None);
    }

    /// Beyond 2 ^ 64 only even numbers exist.
    #[test]
    fn ties_are_rounded_to_even() {
        for (text, rounded) in [
            ("18446744073709551615.5", "18446744073709551616"),
            ("18446744073709551617", "18446744073709551616"),
            ("18446744073709551617.0001", "18446744073709551618"),
            ("18446744073709551619", "18446744073709551620"),
        ] {
            assert_eq!(sum(text, "0").as_deref(), Some(rounded), "{text}");
        }
    }

    #[test]
    fn only_complete_numbers_are_parsed() {
        for text in [
            "", " 1", "1 ", "+", "-", ".", "1e", "1e+", "e5", "0x", "0x.p1", "nan", "1e5000",
            "1e-5000", "1..2", "1,5", "1\0",
        ] {
            assert_eq!(LongDouble::parse(text.as_bytes()), None, "{text}");
        }
        for (text, printed) in [
            ("+1.50", "1.5"),
            ("1.", "1"),
            (".5", "0.5"),
            ("-0", "0"),
            ("1e3", "1000"),
            ("-InF", "-inf"),
            ("0e99999", "0"),
        ] {
            assert_eq!(
                LongDouble::parse(text.as_bytes())
                    .map(LongDouble::text)
                    .as_deref(),
                Some(printed),
                "{text}"
            );
        }
    }

    proptest! {
        /// For numbers below 8, a 64-bit mantissa is exact to more than 17 decimals, so no rounding error is visible.
        #[test]
        fn small_short_decimals_add_exactly(a in -80_000_000_i64..80_000_000, b in -80_000_000_i64..80_000_000) {
            let write = |value: i64| {
                let sign = if value < 0 { "-" } else { "" };
                let (whole, rest) = (value.abs() / 10_000_000, value.abs() % 10_000_000);
                let text = format!("{sign}{whole}.{rest:07}");
                text.trim_end_matches('0').trim_end_matches('.').to_owned()
            };
            prop_assert_eq!(sum(&write(a), &write(b)).unwrap(), write(a + b));
        }
    }
}
