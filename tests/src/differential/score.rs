//! Formats of floating-point numbers: 7.0 writes 17 significant digits, 7.2 the fewest digits that represent the same number.

/// Format of 7.2 for a number that 7.0 writes as `text`. None if it is not a number in the format `%.17g` of C.
pub(super) fn as_72(text: &[u8]) -> Option<Vec<u8>> {
    let text = std::str::from_utf8(text).ok()?;
    let looks = text
        .bytes()
        .all(|byte| byte.is_ascii_digit() || b"+-.e".contains(&byte));
    let number: f64 = text.parse().ok().filter(|_| looks)?;
    (percent_17g(number) == text).then(|| shortest(number).into_bytes())
}

/// True if 7.0 writes a number that 7.2 writes as `text` with more digits.
pub(super) fn is_longer_in_70(text: &[u8]) -> bool {
    let text = std::str::from_utf8(text).unwrap_or_default();
    let number = text.parse().ok().filter(|number: &f64| number.is_finite());
    number.is_some_and(|number| percent_17g(number) != text)
}

/// True if `theirs` has at least 16 digits, and `ours` is exactly the same number in the same notation, and no longer. Integers of
/// 64 bits don't count, as they may be members.
pub(super) fn has_other_digits(theirs: &[u8], ours: &[u8]) -> bool {
    let number = |text: &[u8]| std::str::from_utf8(text).ok()?.parse::<f64>().ok();
    let digits = theirs.iter().filter(|byte| byte.is_ascii_digit()).count();
    let is_same = number(theirs).is_some_and(|theirs| number(ours) == Some(theirs));
    let is_alike = theirs.contains(&b'e') == ours.contains(&b'e');
    let is_long = digits >= 20 || digits >= 16 && theirs.contains(&b'.');
    is_long && is_same && is_alike && ours.len() <= theirs.len()
}

/// Formats a finite number like `%.17g` in C.
pub(super) fn percent_17g(number: f64) -> String {
    let scientific = format!("{number:.16e}");
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    let trim = |text: &str| -> String {
        match text.contains('.') {
            true => text.trim_end_matches('0').trim_end_matches('.').to_owned(),
            false => text.to_owned(),
        }
    };
    if (-4..17).contains(&exponent) {
        return trim(&format!("{number:.*}", (16 - exponent) as usize));
    }
    let sign = if exponent < 0 { '-' } else { '+' };
    format!("{}e{sign}{:02}", trim(mantissa), exponent.abs())
}

/// Formats a finite number like 7.2: integers below 2^62 in full, others with the fewest digits.
pub(super) fn shortest(number: f64) -> String {
    if number == 0.0 {
        return if number.is_sign_negative() { "-0" } else { "0" }.to_owned();
    }
    if number.abs() <= (i64::MAX / 2) as f64 && number.fract() == 0.0 {
        return (number as i64).to_string();
    }
    let sign = if number < 0.0 { "-" } else { "" };
    let scientific = format!("{:e}", number.abs());
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    let digits: String = mantissa.chars().filter(char::is_ascii_digit).collect();
    let first: i32 = exponent.parse().unwrap_or(0);
    let (count, last) = (digits.len() as i32, first - digits.len() as i32 + 1);
    if last >= 0 && first < count + 7 {
        return format!("{sign}{digits}{}", "0".repeat(last as usize));
    }
    if last < 0 && (last > -7 || first.abs() < 4) {
        return match count + last {
            whole if whole <= 0 => {
                format!("{sign}0.{}{digits}", "0".repeat(-whole as usize))
            }
            whole => format!(
                "{sign}{}.{}",
                &digits[..whole as usize],
                &digits[whole as usize..]
            ),
        };
    }
    let rest = if count > 1 {
        format!(".{}", &digits[1..])
    } else {
        String::new()
    };
    let direction = if first < 0 { '-' } else { '+' };
    format!("{sign}{}{rest}e{direction}{}", &digits[..1], first.abs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_number_may_have_other_digits() {
        assert!(has_other_digits(b"0.10000000000000001", b"0.1"));
        assert!(!has_other_digits(b"0.1", b"0.10000000000000001"));
        assert!(!has_other_digits(b"0.10000000000000002", b"0.1"));
        assert!(!has_other_digits(b"0.10000000000000001", b"1e-1"));
        assert!(!has_other_digits(
            b"9223372036854775807",
            b"9223372036854775806"
        ));
    }

    #[test]
    fn texts_of_both_versions() {
        let both = |number| (percent_17g(number), shortest(number));
        assert_eq!(both(0.1), ("0.10000000000000001".into(), "0.1".into()));
        assert_eq!(both(3.0), ("3".into(), "3".into()));
        assert_eq!(both(1e20), ("1e+20".into(), "1e+20".into()));
        assert_eq!(both(-2.5), ("-2.5".into(), "-2.5".into()));
        assert_eq!(both(-0.0), ("-0".into(), "-0".into()));
        assert_eq!(both(1e-10), ("1e-10".into(), "1e-10".into()));
        assert_eq!(both(1e17), ("1e+17".into(), "100000000000000000".into()));
        assert_eq!(as_72(b"0.10000000000000001"), Some(b"0.1".to_vec()));
        assert_eq!(as_72(b"0.1"), None);
        assert_eq!(as_72(b"member"), None);
        assert!(is_longer_in_70(b"0.1") && is_longer_in_70(b"100000000000000000"));
        assert!(
            !is_longer_in_70(b"0.5") && !is_longer_in_70(b"inf") && !is_longer_in_70(b"member")
        );
    }
}
