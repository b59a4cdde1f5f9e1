//! Text of floating point numbers as Redis 7.2 prints them: in replies, and for the scores that sorted sets store as
//! strings.
//!
//! Whole numbers up to 2^62 print as integers. All others print the fewest digits that parse to the same number, for
//! example `123000`, `12.5`, `0.00125` or `1.25e-7`. An exponent is used only where many zeros would be necessary
//! otherwise.

use std::fmt::Write;
use zmij::Buffer;

/// Maximum length of the text in bytes: sign, point, 17 digits, `e-308`, and some reserve.
const LONGEST: usize = 32;
/// Greatest absolute value of whole numbers that print as integers.
const WHOLE_MAX: f64 = (i64::MAX / 2) as f64;

/// Text of a number, in a buffer without an allocation.
pub struct DoubleText {
    bytes: [u8; LONGEST],
    len: usize,
}

impl DoubleText {
    const EMPTY: DoubleText = DoubleText {
        bytes: [0; LONGEST],
        len: 0,
    };

    /// Formats `value`. NaN is `nan` regardless of its sign.
    #[inline]
    pub fn new(value: f64) -> DoubleText {
        let mut text = DoubleText::EMPTY;
        match whole(value) {
            Some(number) => text.push(itoa::Buffer::new().format(number).as_bytes()),
            None => text.print(value),
        }
        text
    }

    /// Formats `value` as RedisTimeSeries does in RESP2: with an exponent below 1 and from 10^16 on, as in `1.25E-1`.
    pub fn of_sample(value: f64) -> DoubleText {
        let is_plain = (1.0..1e16).contains(&value.abs());
        if value == 0.0 || value.is_infinite() || is_plain && whole(value).is_some() {
            return DoubleText::new(value);
        }
        let mut text = DoubleText::EMPTY;
        let mut buffer = Buffer::new();
        if is_plain || value.is_nan() {
            text.push(buffer.format(value).as_bytes());
        } else {
            let digits = Digits::of(buffer.format_finite(value.abs()).as_bytes());
            text.push(if value < 0.0 { b"-" } else { b"" });
            text.push_mantissa(&digits.bytes[..digits.count]);
            text.push(b"E");
            text.push(
                itoa::Buffer::new()
                    .format(digits.exponent + digits.count as i32 - 1)
                    .as_bytes(),
            );
        }
        text
    }

    /// Returns the text.
    #[inline]
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes[..self.len]
    }

    fn print(&mut self, value: f64) {
        if value.is_nan() {
            return self.push(b"nan");
        }
        let negative = value.is_sign_negative();
        if negative {
            self.push(b"-");
        }
        if value.is_infinite() {
            self.push(b"inf");
        } else if value == 0.0 {
            self.push(b"0");
        } else {
            let mut buffer = Buffer::new();
            let shortest = buffer.format_finite(value.abs()).as_bytes();
            // Both notations write such a fraction without an exponent.
            match (0.001..10_000.0).contains(&value.abs()) {
                true => self.push(shortest),
                false => self.print_digits(&Digits::of(shortest)),
            }
        }
    }

    fn print_digits(&mut self, digits: &Digits) {
        let count = digits.count as i32;
        // Power of ten of the first digit.
        let first = digits.exponent + count - 1;
        let bytes = &digits.bytes[..digits.count];
        if digits.exponent >= 0 && first.abs() < count + 7 {
            self.push(bytes);
            self.push_zeros(digits.exponent);
        } else if digits.exponent < 0 && (digits.exponent > -7 || first.abs() < 4) {
            let whole = count + digits.exponent;
            if whole <= 0 {
                self.push(b"0.");
                self.push_zeros(-whole);
                self.push(bytes);
            } else {
                self.push(&bytes[..whole as usize]);
                self.push(b".");
                self.push(&bytes[whole as usize..]);
            }
        } else {
            self.push_mantissa(bytes);
            self.push(if first < 0 { b"e-" } else { b"e+" });
            self.push(itoa::Buffer::new().format(first.abs()).as_bytes());
        }
    }

    #[inline]
    fn push(&mut self, bytes: &[u8]) {
        self.bytes[self.len..self.len + bytes.len()].copy_from_slice(bytes);
        self.len += bytes.len();
    }

    fn push_mantissa(&mut self, digits: &[u8]) {
        self.push(&digits[..1]);
        if digits.len() > 1 {
            self.push(b".");
            self.push(&digits[1..]);
        }
    }

    fn push_zeros(&mut self, count: i32) {
        (0..count).for_each(|_| self.push(b"0"));
    }
}

/// Returns `value` as an integer if it is a whole number of at most 2^62. Returns None for `-0`.
#[inline]
pub(crate) fn whole(value: f64) -> Option<i64> {
    let number = value as i64;
    let is_whole = number as f64 == value && (number != 0 || value.is_sign_positive());
    (is_whole && value.abs() <= WHOLE_MAX).then_some(number)
}

/// Formats a number with 17 significant digits, which suffice to distinguish any two numbers, like C's `%.17g`.
pub fn precise_text(value: f64) -> String {
    general_text(value, 17)
}

/// Formats a number as `%g` of printf does, with this number of significant digits.
pub fn general_text(value: f64, precision: usize) -> String {
    if !value.is_finite() || value == 0.0 {
        let text = DoubleText::new(value);
        return String::from_utf8_lossy(text.as_bytes()).into_owned();
    }
    let integer = whole(value).filter(|it| (it.abs().ilog10() as usize) < precision);
    if let Some(integer) = integer {
        return itoa::Buffer::new().format(integer).to_owned();
    }
    let mut text = String::with_capacity(LONGEST);
    // Up to this precision the shortest digits are the rounded ones, if they are few enough. Exact rounding is slowest for just those.
    let shortest = (precision <= f64::DIGITS as usize && value.is_normal())
        .then(|| Digits::of(Buffer::new().format_finite(value.abs()).as_bytes()))
        .filter(|digits| digits.count <= precision);
    let digits = shortest.unwrap_or_else(|| {
        // Writing to a `String` can't fail.
        let _ = write!(text, "{:.*e}", precision - 1, value.abs());
        Digits::of(text.as_bytes())
    });
    let power = digits.exponent + digits.count as i32 - 1;
    let has_exponent = !(-4..precision as i32).contains(&power);
    // Index of the digit before the point. Those outside of `digits` are zeros.
    let ones = if has_exponent { 0 } else { power };
    text.clear();
    text.extend((value < 0.0).then_some('-'));
    for at in ones.min(0)..=ones.max(digits.count as i32 - 1) {
        text.extend((at == ones + 1).then_some('.'));
        let digit = usize::try_from(at)
            .ok()
            .and_then(|at| digits.bytes[..digits.count].get(at));
        text.push(digit.map_or('0', |digit| char::from(*digit)));
    }
    if has_exponent {
        let _ = write!(text, "e{power:+03}");
    }
    text
}

/// Positive number as `digits * 10^exponent`, with the fewest digits.
struct Digits {
    bytes: [u8; LONGEST],
    count: usize,
    exponent: i32,
}

impl Digits {
    fn of(text: &[u8]) -> Digits {
        let mut digits = Digits {
            bytes: [0; LONGEST],
            count: 0,
            exponent: 0,
        };
        let mut behind_point = false;
        for (at, byte) in text.iter().enumerate() {
            match byte {
                b'.' => behind_point = true,
                b'e' | b'E' => {
                    digits.exponent += exponent(&text[at + 1..]);
                    break;
                }
                digit => {
                    digits.exponent -= i32::from(behind_point);
                    if *digit != b'0' || digits.count > 0 {
                        digits.bytes[digits.count] = *digit;
                        digits.count += 1;
                    }
                }
            }
        }
        while digits.count > 1 && digits.bytes[digits.count - 1] == b'0' {
            digits.count -= 1;
            digits.exponent += 1;
        }
        digits
    }
}

fn exponent(text: &[u8]) -> i32 {
    let (sign, digits) = match text {
        [b'-', digits @ ..] => (-1, digits),
        [b'+', digits @ ..] => (1, digits),
        digits => (1, digits),
    };
    sign * digits
        .iter()
        .fold(0, |number, digit| number * 10 + i32::from(digit - b'0'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn text(value: f64) -> String {
        String::from_utf8(DoubleText::new(value).as_bytes().to_vec()).expect("digits are ASCII")
    }

    #[test]
    fn whole_numbers_print_as_integers() {
        for (value, expected) in [
            (0.0, "0"),
            (-0.0, "-0"),
            (3.0, "3"),
            (-17.0, "-17"),
            (1e17, "100000000000000000"),
            (4_611_686_018_427_387_904.0, "4611686018427387904"),
            (9_223_372_036_854_775_808.0, "9223372036854776000"),
            (1e19, "1e+19"),
            (-5e18, "-5e+18"),
            (1.234_567_890_123_456_9e23, "123456789012345690000000"),
            (-1.234_567_890_123_456_9e23, "-123456789012345690000000"),
            (1.5e300, "1.5e+300"),
        ] {
            assert_eq!(text(value), expected);
        }
    }

    #[test]
    fn fractions_print_the_shortest_digits() {
        for (value, expected) in [
            (0.1, "0.1"),
            (-1.5, "-1.5"),
            (2.345_678_901_234_567, "2.345678901234567"),
            (0.000_001, "0.000001"),
            (0.000_000_1, "1e-7"),
            (1.25e-7, "1.25e-7"),
            (0.001_234_567_8, "0.0012345678"),
            (0.000_123_456_78, "1.2345678e-4"),
            (f64::MIN_POSITIVE, "2.2250738585072014e-308"),
            (5e-324, "5e-324"),
            (f64::MAX, "1.7976931348623157e+308"),
        ] {
            assert_eq!(text(value), expected);
        }
    }

    #[test]
    fn precise_text_matches_printf() {
        for (value, expected) in [
            (0.1, "0.10000000000000001"),
            (-1.5, "-1.5"),
            (0.0001, "0.0001"),
            (0.00001, "1.0000000000000001e-05"),
            (100.0, "100"),
            (12_345_678.9, "12345678.9"),
            (1e16, "10000000000000000"),
            (1e17, "1e+17"),
            (1.25e300, "1.2500000000000001e+300"),
            (-0.0, "-0"),
            (f64::NEG_INFINITY, "-inf"),
        ] {
            assert_eq!(precise_text(value), expected);
        }
    }

    #[test]
    fn infinity_and_nan_have_names() {
        assert_eq!(text(f64::INFINITY), "inf");
        assert_eq!(text(f64::NEG_INFINITY), "-inf");
        assert_eq!(text(-f64::NAN), "nan");
    }

    proptest! {
        #[test]
        fn a_sample_has_an_exponent_only_below_one_or_if_huge(digits in 1..999_999_999_999_i64, power in -20..12, sign in "-?") {
            let value: f64 = format!("{sign}{digits}e{power}").parse().unwrap();
            let expected = if (1.0..1e16).contains(&value.abs()) { value.to_string() } else { format!("{value:E}") };
            prop_assert_eq!(DoubleText::of_sample(value).as_bytes().to_vec(), expected.into_bytes());
        }

        #[test]
        fn every_number_parses_back_from_its_text(value in prop::num::f64::NORMAL | prop::num::f64::SUBNORMAL | prop::num::f64::ZERO) {
            prop_assert_eq!(text(value).parse::<f64>().map(f64::to_bits), Ok(value.to_bits()));
        }
    }
}
