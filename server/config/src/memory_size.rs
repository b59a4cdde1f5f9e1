//! Sizes in bytes as written in configuration files: digits with an optional unit.
//!
//! `k`, `m`, `g` are powers of 1000 and `kb`, `mb`, `gb` powers of 1024. `b` or no unit means bytes. Units are
//! case-insensitive.

const UNITS: [(&str, u64); 8] = [
    ("", 1),
    ("b", 1),
    ("k", 1000),
    ("kb", 1 << 10),
    ("m", 1000 * 1000),
    ("mb", 1 << 20),
    ("g", 1000 * 1000 * 1000),
    ("gb", 1 << 30),
];

/// Parses a size into bytes. None if the text is malformed or the size exceeds 64 bits. Without digits the number is 0.
pub fn parse(text: &[u8]) -> Option<u64> {
    let digits = text.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let (number, unit) = text.split_at(digits);
    let number: u64 = if digits == 0 {
        0
    } else {
        std::str::from_utf8(number).ok()?.parse().ok()?
    };
    let (_, factor) = UNITS
        .iter()
        .find(|(name, _)| unit.eq_ignore_ascii_case(name.as_bytes()))?;
    number.checked_mul(*factor)
}

/// Shortest exact form, with binary units: `1gb`, `64mb`, `1000`.
pub fn format(bytes: u64) -> String {
    for (unit, size) in [("gb", 1u64 << 30), ("mb", 1 << 20), ("kb", 1 << 10)] {
        if bytes != 0 && bytes.is_multiple_of(size) {
            return format!("{}{unit}", bytes / size);
        }
    }
    bytes.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn units_are_case_insensitive() {
        assert_eq!(parse(b""), Some(0));
        assert_eq!(parse(b"10"), Some(10));
        assert_eq!(parse(b"10B"), Some(10));
        assert_eq!(parse(b"2k"), Some(2000));
        assert_eq!(parse(b"2Kb"), Some(2048));
        assert_eq!(parse(b"700mb"), Some(734_003_200));
        assert_eq!(parse(b"1GB"), Some(1 << 30));
    }

    #[test]
    fn other_texts_are_refused() {
        for text in [
            "-1",
            "x",
            "1x",
            "1 mb",
            "1.5gb",
            "18446744073709551616",
            "17179869184gb",
        ] {
            assert_eq!(parse(text.as_bytes()), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn parsing_reverses_formatting(bytes: u64) {
            prop_assert_eq!(parse(format(bytes).as_bytes()), Some(bytes));
        }
    }
}
