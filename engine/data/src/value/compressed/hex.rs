//! Takes UUIDs and long runs of hex digits out of a node before it is compressed.
//!
//! Their digits are random, so zstd finds no repetitions in them, and codes them together with all other letters at about six bits
//! each. Here they take four, and the text around them joins into longer repetitions.
//!
//! ```text
//! text     the node's bytes, with  MARK ESCAPED  for the byte MARK,  MARK UUID  for a UUID,  MARK n  for 2 * n digits
//! digits   the digits that were taken out, two in a byte
//! ```
//!
//! Only lower-case digits are taken out, so the same bytes come back.

use std::ops::Range;

/// A byte that is not part of any UTF-8 text, and begins no element of a listpack.
const MARK: u8 = 0xf5;
const ESCAPED: u8 = 0;
const UUID: u8 = 1;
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

/// The two parts of a node.
pub(super) struct Parts {
    pub(super) text: Vec<u8>,
    pub(super) digits: Vec<u8>,
}

impl Parts {
    pub(super) fn of(bytes: &[u8]) -> Parts {
        let mut parts = Parts {
            text: Vec::with_capacity(bytes.len() + bytes.len() / 16),
            digits: Vec::with_capacity(bytes.len() / 2),
        };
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
                    parts.push_text(&bytes[copied..at + start]);
                    parts.push_uuid(&rest[start..]);
                    at += start + UUID_LEN;
                    copied = at;
                } else if run >= MIN_DIGITS && !is_decimal(&rest[..run]) {
                    let pairs = run / 2;
                    parts.push_text(&bytes[copied..at]);
                    parts.text.extend([MARK, pairs as u8]);
                    parts.push_digits(&rest[..2 * pairs]);
                    at += 2 * pairs;
                    copied = at;
                } else {
                    at += run + 1;
                }
            }
            searched = stretch.end;
        }
        parts.push_text(&bytes[copied..]);
        parts
    }

    fn push_text(&mut self, mut text: &[u8]) {
        while let Some(at) = memchr::memchr(MARK, text) {
            self.text.extend_from_slice(&text[..=at]);
            self.text.push(ESCAPED);
            text = &text[at + 1..];
        }
        self.text.extend_from_slice(text);
    }

    fn push_uuid(&mut self, uuid: &[u8]) {
        self.text.extend([MARK, UUID]);
        let mut at = 0;
        for len in UUID_GROUPS {
            self.push_digits(&uuid[at..at + len]);
            at += len + 1;
        }
    }

    fn push_digits(&mut self, digits: &[u8]) {
        let pairs = digits.as_chunks().0.iter();
        self.digits
            .extend(pairs.map(|[high, low]| value(*high) << 4 | value(*low)));
    }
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

/// Appends the bytes from which [`Parts::of`] has made these parts.
pub(super) fn join(mut text: &[u8], mut digits: &[u8], out: &mut Vec<u8>) {
    let mut push_digits = |pairs: usize, out: &mut Vec<u8>| {
        let pairs = digits.split_off(..pairs).expect("each mark has its digits");
        let digits_of = |pair: &u8| [pair >> 4, pair & 15].map(|value| DIGITS[usize::from(value)]);
        out.extend(pairs.iter().flat_map(digits_of));
    };
    while let Some(at) = memchr::memchr(MARK, text) {
        out.extend_from_slice(&text[..at]);
        match text[at + 1] {
            ESCAPED => out.push(MARK),
            UUID => {
                for len in UUID_GROUPS {
                    push_digits(len / 2, out);
                    out.push(b'-');
                }
                out.pop();
            }
            pairs => push_digits(usize::from(pairs), out),
        }
        text = &text[at + 2..];
    }
    out.extend_from_slice(text);
}
