//! Clients' bytes as text for the status page. Text of any language stays as it is. A byte that is invalid, or that belongs to an
//! invisible character, is written as `\xNN`, so that a key can't hide or reorder the text around it.

use regex_syntax::hir::{Class, ClassUnicode, HirKind};
use std::sync::LazyLock;

/// Letters, marks, numbers, punctuation and symbols. The standard library would escape marks, such as the vowels of Thai and Hindi.
static VISIBLE: LazyLock<ClassUnicode> = LazyLock::new(|| {
    let class = regex_syntax::parse(r"[\pL\pM\pN\pP\pS--\p{Default_Ignorable_Code_Point}]");
    match class.expect("the pattern is valid").into_kind() {
        HirKind::Class(Class::Unicode(class)) => class,
        _ => unreachable!("the pattern is a class of characters"),
    }
});

/// The text of a whole name.
pub(super) fn readable(bytes: &[u8]) -> String {
    let mut text = String::new();
    let escape = |text: &mut String, bytes: &[u8]| {
        text.extend(bytes.iter().map(|byte| format!("\\x{byte:02x}")));
    };
    for chunk in bytes.utf8_chunks() {
        let mut previous = ' ';
        for (at, letter) in chunk.valid().char_indices() {
            let rest = &chunk.valid().as_bytes()[at..];
            if is_visible(letter, previous) && !looks_escaped(rest) {
                text.push(letter);
            } else {
                escape(&mut text, &rest[..letter.len_utf8()]);
            }
            previous = letter;
        }
        escape(&mut text, chunk.invalid());
    }
    text
}

/// The text of a name of which at most `kept` bytes were kept. A name of that length may have been cut, so it ends with a mark.
pub(super) fn readable_start(bytes: &[u8], kept: usize) -> String {
    if bytes.len() < kept {
        return readable(bytes);
    }
    readable(whole_characters(&bytes[..kept - 1])) + "…"
}

/// The bytes without a character that was cut off at their end.
pub(super) fn whole_characters(bytes: &[u8]) -> &[u8] {
    let last = bytes.utf8_chunks().last();
    let invalid = last.map_or(&[][..], |chunk| chunk.invalid());
    let is_cut = str::from_utf8(invalid).is_err_and(|error| error.error_len().is_none());
    &bytes[..bytes.len() - if is_cut { invalid.len() } else { 0 }]
}

fn is_visible(letter: char, previous: char) -> bool {
    match letter {
        ' '..='~' => true,
        // Joiners, selectors of variants and the tags of flags shape the script or the emoji before them.
        '\u{200c}' | '\u{200d}' | '\u{fe0e}' | '\u{fe0f}' | '\u{e0020}'..='\u{e007f}' => {
            !previous.is_ascii() || letter == '\u{fe0f}' && previous.is_ascii_digit()
        }
        _ => {
            let ranges = VISIBLE.ranges();
            let range = ranges.get(ranges.partition_point(|range| range.end() < letter));
            range.is_some_and(|range| range.start() <= letter)
        }
    }
}

/// True if text begins like an escaped byte, for which a reader would take it.
fn looks_escaped(text: &[u8]) -> bool {
    matches!(text, [b'\\', b'x', high, low, ..] if high.is_ascii_hexdigit() && low.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn text_of_any_language_stays_as_it_is() {
        for text in [
            "ผู้ใช้:1",
            "हिन्दी",
            "می\u{200c}خواهم",
            "👩\u{200d}💻 ❤\u{fe0f}",
            r#"App\new "a"  b"#,
        ] {
            assert_eq!(readable(text.as_bytes()), text);
        }
    }

    #[test]
    fn invisible_and_invalid_bytes_are_escaped() {
        assert_eq!(
            readable("a\u{202e}b\u{200d}\n".as_bytes()),
            r"a\xe2\x80\xaeb\xe2\x80\x8d\x0a"
        );
        assert_eq!(readable(b"\xff\\xff"), r"\xff\x5cxff");
    }

    #[test]
    fn a_cut_name_ends_with_a_whole_character_and_a_mark() {
        let name = "aผผ".as_bytes();
        assert_eq!(readable_start(name, 8), "aผผ");
        assert_eq!(readable_start(&name[..6], 6), "aผ…");
        assert_eq!(readable_start(b"a\xffb", 3), r"a\xff…");
    }

    proptest! {
        #[test]
        fn the_bytes_follow_from_the_text(bytes in prop::collection::vec(prop::sample::select(&b"\\xa0\n\xe0\xb8\x9c\xff"[..]), 0..16)) {
            let text = readable(&bytes);
            let (mut rest, mut read) = (text.as_bytes(), Vec::new());
            while let [first, ..] = rest {
                let escaped = looks_escaped(rest).then(|| u8::from_str_radix(str::from_utf8(&rest[2..4]).unwrap(), 16).unwrap());
                read.push(escaped.unwrap_or(*first));
                rest = &rest[if escaped.is_some() { 4 } else { 1 }..];
            }
            prop_assert_eq!(read, bytes);
        }
    }
}
