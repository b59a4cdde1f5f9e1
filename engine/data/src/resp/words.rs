//! Quoted words in configuration files, manifests and MONITOR. Their syntax is that of [`inline`] commands.
//!
//! Invariant: `split(quote(x)) == [x]` for all bytes.

use std::fmt::Write;

use super::inline::{self, UnbalancedQuotes};

/// Splits a line into words.
///
/// # Errors
/// A quote is not closed, or is followed by anything but a blank.
pub fn split(line: &[u8]) -> Result<Vec<Vec<u8>>, UnbalancedQuotes> {
    let mut spans = Vec::new();
    let plain = inline::split(line, &mut spans)?;
    Ok(spans.iter().map(|span| span.of(&plain).to_vec()).collect())
}

/// Appends a word in double quotes, as printable ASCII.
pub fn push_quoted(text: &mut String, word: &[u8]) {
    text.push('"');
    for &byte in word {
        match byte {
            b'\\' | b'"' => text.extend(['\\', char::from(byte)]),
            b'\n' => text.push_str("\\n"),
            b'\r' => text.push_str("\\r"),
            b'\t' => text.push_str("\\t"),
            0x07 => text.push_str("\\a"),
            0x08 => text.push_str("\\b"),
            b' '..=b'~' => text.push(char::from(byte)),
            // Writing to a string can't fail.
            _ => _ = write!(text, "\\x{byte:02x}"),
        }
    }
    text.push('"');
}

/// Encloses a word in double quotes.
pub fn quote(word: &[u8]) -> Vec<u8> {
    let mut text = String::new();
    push_quoted(&mut text, word);
    text.into_bytes()
}

/// Encloses a word in double quotes if the syntax requires it, or if it contains one of the `special` bytes.
pub fn quote_if_needed(word: &[u8], special: &[u8]) -> String {
    let is_plain =
        |byte: &u8| byte.is_ascii_graphic() && !b"\"'\\".contains(byte) && !special.contains(byte);
    let mut text = String::new();
    match !word.is_empty() && word.iter().all(is_plain) {
        true => text.extend(word.iter().copied().map(char::from)),
        false => push_quoted(&mut text, word),
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn words(line: &str) -> Vec<String> {
        split(line.as_bytes())
            .expect("the quotes are balanced")
            .into_iter()
            .map(|word| String::from_utf8_lossy(&word).into_owned())
            .collect()
    }

    #[test]
    fn blanks_separate_words() {
        assert_eq!(words("  save\t900   1 \r"), ["save", "900", "1"]);
        assert_eq!(words("   "), Vec::<String>::new());
    }

    #[test]
    fn quotes_hold_blanks_and_nothing() {
        assert_eq!(words("save \"\" ''"), ["save", "", ""]);
        assert_eq!(words("a \"b c\" 'd e'"), ["a", "b c", "d e"]);
        assert_eq!(words("x='y z'"), ["x=y z"]);
    }

    #[test]
    fn escapes_follow_the_kind_of_quote() {
        assert_eq!(words(r#""\x41\n\t\"\\\q""#), ["A\n\t\"\\q"]);
        assert_eq!(words(r"'\x41\'\n'"), [r"\x41'\n"]);
        assert_eq!(words(r"\x41"), [r"\x41"]);
    }

    #[test]
    fn open_or_glued_quotes_are_refused() {
        for line in ["\"abc", "'abc", "\"a\"b", "'a'b", "\"a\\\"", "a \"b"] {
            assert_eq!(split(line.as_bytes()), Err(UnbalancedQuotes), "{line}");
        }
    }

    #[test]
    fn bytes_are_escaped_as_in_redis() {
        assert_eq!(
            quote(b"a \"\\\n\r\t\x07\x08\x00\x7f\xff~"),
            br#""a \"\\\n\r\t\a\b\x00\x7f\xff~""#
        );
    }

    #[test]
    fn plain_words_need_no_quotes() {
        assert_eq!(quote_if_needed(b"a#1", b""), "a#1");
        for word in ["a#1", "a b", "it's", ""] {
            assert_eq!(
                quote_if_needed(word.as_bytes(), b"#"),
                format!("\"{word}\"")
            );
        }
    }

    proptest! {
        #[test]
        fn quoting_is_undone_by_splitting(word: Vec<u8>) {
            prop_assert_eq!(split(quote_if_needed(&word, b"").as_bytes()), Ok(vec![word.clone()]));
            prop_assert_eq!(split(&quote(&word)), Ok(vec![word]));
        }

        #[test]
        fn any_number_of_quoted_words_survives(given: Vec<Vec<u8>>) {
            let line = given.iter().map(|word| quote(word)).collect::<Vec<_>>().join(&b' ');
            prop_assert_eq!(split(&line), Ok(given));
        }

        #[test]
        fn splitting_never_panics(line: Vec<u8>) {
            let _ = split(&line);
        }
    }
}
