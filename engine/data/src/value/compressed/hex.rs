//! The form of a string among the [parts](super::parts) of a listpack. Its UUIDs and long runs of hex digits go into the noise, two
//! digits in a byte. Only lower-case digits do, so the same bytes come back.
//!
//! ```text
//! text   the other bytes, with  MARK ESCAPED  for the byte MARK,  MARK UUID  for a UUID,  MARK n  for 2 * n digits | MARK END
//! ```

use std::ops::Range;

use super::parts::{Parts, Rest};

/// A byte that is not part of any UTF-8 text.
const MARK: u8 = 0xf5;
const END: u8 = 0;
const ESCAPED: u8 = 1;
const UUID: u8 = 2;
/// Numbers of digits in the groups of a UUID.
const UUID_GROUPS: [usize; 5] = [8, 4, 4, 4, 12];
/// Bytes of a UUID with its dashes.
const UUID_LEN: usize = 36;
/// Bytes that the search tests at once.
const WORD: usize = 8;
/// Digits of the shortest run that is taken out. Such a run covers a whole word wherever it begins.
const MIN_DIGITS: usize = 2 * WORD;
/// Digits that one mark stands for at most.
const MAX_DIGITS: usize = 2 * u8::MAX as usize;

const DIGITS: &[u8; 16] = b"0123456789abcdef";
const DASH: u8 = 16;
const OTHER: u8 = 32;
/// For each byte its value as a digit, [`DASH`] or [`OTHER`].
const VALUES: [u8; 256] = {
    let mut values = [OTHER; 256];
    let mut value = 0;
    while value < DIGITS.len() {
        values[DIGITS[value] as usize] = value as u8;
        value += 1;
    }
    values[b'-' as usize] = DASH;
    values
};

fn value(byte: u8) -> u8 {
    VALUES[usize::from(byte)]
}

/// The union of the bits of all values, which tells without branches whether there is a dash or another byte.
fn union_of_values(bytes: &[u8]) -> u8 {
    bytes.iter().fold(0, |all, byte| all | value(*byte))
}

fn begins_with_uuid(bytes: &[u8]) -> bool {
    bytes.first_chunk::<UUID_LEN>().is_some_and(|uuid| {
        [8, 13, 18, 23].iter().all(|at| uuid[*at] == b'-')
            && [0..8, 9..13, 14..18, 19..23, 24..36]
                .into_iter()
                .all(|group| union_of_values(&uuid[group]) < DASH)
    })
}

/// Long decimal numbers are mostly times or counters, whose first digits repeat. They compress better within the text.
fn is_decimal(digits: &[u8]) -> bool {
    digits.iter().all(u8::is_ascii_digit)
}

/// Appends a string to the parts.
pub(super) fn push(bytes: &[u8], parts: &mut Parts) {
    let (mut copied, mut searched) = (0, 0);
    while let Some(stretch) = next_stretch(bytes, searched) {
        let mut at = stretch.start;
        while at + MIN_DIGITS <= stretch.end {
            let rest = &bytes[at..stretch.end];
            let run = rest.iter().take(MAX_DIGITS);
            let run = run.take_while(|byte| **byte != b'-').count();
            // The bytes before a UUID may look like digits, too.
            let uuid_start = run.checked_sub(UUID_GROUPS[0]).filter(|_| run < MIN_DIGITS);
            if let Some(start) = uuid_start.filter(|start| begins_with_uuid(&rest[*start..])) {
                push_text(&bytes[copied..at + start], parts);
                push_uuid(&rest[start..], parts);
                at += start + UUID_LEN;
                copied = at;
            } else if run >= MIN_DIGITS && !is_decimal(&rest[..run]) {
                let pairs = run / 2;
                push_text(&bytes[copied..at], parts);
                parts.text.extend([MARK, pairs as u8]);
                push_digits(&rest[..2 * pairs], parts);
                at += 2 * pairs;
                copied = at;
            } else {
                at += run + 1;
            }
        }
        searched = stretch.end;
    }
    push_text(&bytes[copied..], parts);
    parts.text.extend([MARK, END]);
}

fn push_text(mut text: &[u8], parts: &mut Parts) {
    while let Some(at) = memchr::memchr(MARK, text) {
        parts.text.extend_from_slice(&text[..=at]);
        parts.text.push(ESCAPED);
        text = &text[at + 1..];
    }
    parts.text.extend_from_slice(text);
}

fn push_uuid(uuid: &[u8], parts: &mut Parts) {
    parts.text.extend([MARK, UUID]);
    let mut at = 0;
    for len in UUID_GROUPS {
        push_digits(&uuid[at..at + len], parts);
        at += len + 1;
    }
}

fn push_digits(digits: &[u8], parts: &mut Parts) {
    let pairs = digits.as_chunks().0.iter();
    let bytes = pairs.map(|[high, low]| value(*high) << 4 | value(*low));
    parts.noise.extend(bytes);
}

/// The next stretch of digits and dashes from `from` on that covers a whole word.
fn next_stretch(bytes: &[u8], from: usize) -> Option<Range<usize>> {
    let is_inside = |byte: &&u8| value(**byte) < OTHER;
    let mut words = bytes[from..].as_chunks::<WORD>().0.iter();
    let word = from + WORD * words.position(|word| union_of_values(word) < OTHER)?;
    let before = bytes[from..word].iter().rev().take_while(is_inside).count();
    let after = bytes[word + WORD..].iter().take_while(is_inside).count();
    Some(word - before..word + WORD + after)
}

/// Takes the string that [`push`] has added to the parts, and appends it to `out`.
pub(super) fn take(rest: &mut Rest<'_>, out: &mut Vec<u8>) {
    loop {
        let at = memchr::memchr(MARK, rest.text).expect("a mark ends the string");
        out.extend_from_slice(rest.take_text(at));
        match rest.take_text(2)[1] {
            END => return,
            ESCAPED => out.push(MARK),
            UUID => {
                for len in UUID_GROUPS {
                    write_digits(rest.take_noise(len / 2), out);
                    out.push(b'-');
                }
                out.pop();
            }
            pairs => write_digits(rest.take_noise(usize::from(pairs)), out),
        }
    }
}

fn write_digits(pairs: &[u8], out: &mut Vec<u8>) {
    let digits_of = |pair: &u8| [pair >> 4, pair & 15].map(|value| DIGITS[usize::from(value)]);
    out.extend(pairs.iter().flat_map(digits_of));
}
