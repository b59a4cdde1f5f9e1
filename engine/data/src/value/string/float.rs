//! Parser for floating point numbers in the formats that Redis accepts.

/// Parses a number that C's `strtod` would read completely, including hexadecimal ones. `inf` and `infinity` are
/// accepted. `nan` is rejected, and so are numbers that are too large or too small for a double.
pub fn parse_float(word: &[u8]) -> Option<f64> {
    let (negative, digits) = match word {
        [b'-', rest @ ..] => (true, rest),
        [b'+', rest @ ..] => (false, rest),
        rest => (false, rest),
    };
    let size = match digits {
        // Rejects a second sign here, because the parser below would accept it.
        [b'-' | b'+', ..] => return None,
        [b'0', b'x' | b'X', digits @ ..] => parse_hexadecimal(digits)?,
        digits => parse_short(digits).or_else(|| parse_decimal(digits))?,
    };
    Some(if negative { -size } else { size })
}

/// Parses a number as C's `strtod` does by itself: leading blanks are allowed, an empty text is 0, a number that is too
/// large becomes infinite, and a NUL ends the text. `nan` is rejected.
pub fn parse_float_loosely(word: &[u8]) -> Option<f64> {
    let end = word.iter().position(|byte| *byte == 0);
    let word = &word[..end.unwrap_or(word.len())];
    let is_blank = |byte: &u8| matches!(byte, b' ' | b'\t'..=b'\r');
    let start = word.iter().position(|byte| !is_blank(byte));
    let text = &word[start.unwrap_or(word.len())..];
    if word.is_empty() {
        return Some(0.0);
    }
    parse_float(text).or_else(|| {
        let number: f64 = std::str::from_utf8(text).ok()?.parse().ok()?;
        (!number.is_nan()).then_some(number)
    })
}

/// Parses up to 15 digits with a point among them. Both they and the power of ten are exact doubles, so one division rounds correctly.
#[inline]
fn parse_short(text: &[u8]) -> Option<f64> {
    if !(2..=16).contains(&text.len()) {
        return None;
    }
    let mut digits = 0_i64;
    // 0 before the point.
    let mut divisor = 0_i64;
    for byte in text {
        match byte {
            b'0'..=b'9' => {
                digits = 10 * digits + i64::from(byte - b'0');
                divisor *= 10;
            }
            b'.' if divisor == 0 => divisor = 1,
            _ => return None,
        }
    }
    Some(digits as f64 / divisor.max(1) as f64)
}

#[inline(never)]
fn parse_decimal(digits: &[u8]) -> Option<f64> {
    let size: f64 = std::str::from_utf8(digits).ok()?.parse().ok()?;
    let is_word = digits.first().is_some_and(u8::is_ascii_alphabetic);
    let is_lost = match size {
        0.0 => digits
            .iter()
            .take_while(|byte| !matches!(byte, b'e' | b'E'))
            .any(|byte| matches!(byte, b'1'..=b'9')),
        size => size.is_infinite() && !is_word,
    };
    (!size.is_nan() && !is_lost).then_some(size)
}

fn parse_hexadecimal(text: &[u8]) -> Option<f64> {
    let end = text.iter().position(|byte| matches!(byte, b'p' | b'P'));
    let (digits, exponent) = match end {
        Some(at) => {
            let exponent = std::str::from_utf8(&text[at + 1..])
                .ok()?
                .parse::<i32>()
                .ok()?;
            (&text[..at], exponent.clamp(-10_000, 10_000))
        }
        None => (text, 0),
    };
    let (mut size, mut scale, mut point, mut seen) = (0.0_f64, exponent, false, false);
    for byte in digits {
        match char::from(*byte).to_digit(16) {
            Some(digit) => {
                size = size * 16.0 + f64::from(digit);
                scale -= if point { 4 } else { 0 };
                seen = true;
            }
            None if *byte == b'.' && !point => point = true,
            None => return None,
        }
    }
    let value = size * 2.0_f64.powi(scale);
    (seen && value.is_finite() && (value != 0.0 || size == 0.0)).then_some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepted_numbers_match_strtod() {
        for (text, value) in [
            ("1", 1.0),
            ("+1.5", 1.5),
            ("-.5", -0.5),
            ("1.", 1.0),
            ("1e3", 1000.0),
            ("inf", f64::INFINITY),
            ("-Infinity", f64::NEG_INFINITY),
            ("0x10", 16.0),
            ("0x1.8p1", 3.0),
            ("0e999", 0.0),
        ] {
            assert_eq!(parse_float(text.as_bytes()), Some(value), "{text}");
        }
        for text in [
            "", " 1", "1 ", "nan", "-nan", "1e400", "1e-400", "+-1", "--1", "1x", "0x", "0xp1",
            "e1", ".", "1\0", "in",
        ] {
            assert_eq!(parse_float(text.as_bytes()), None, "{text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn short_numbers_are_rounded_as_by_the_standard_library(text in "[0-9]{0,17}[.]?[0-9]{0,9}") {
            proptest::prop_assert_eq!(parse_float(text.as_bytes()), text.parse().ok());
        }
    }
}
