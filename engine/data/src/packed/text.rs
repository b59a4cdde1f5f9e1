//! A text in its shortest stored form. No file contains this form, so it may change with each release.
//!
//! ```text
//! tag         then                          stands for
//! 0..=63      that many bytes               a short string
//! 64..=95                                   the integers 0 to 31
//! 96..=103    1 to 8 bytes, low byte first  a signed integer
//! 104         length in 8 bits, bytes       a string
//! 105         length in 32 bits, bytes      a long string
//! 106..=229   coded bytes                   a text with a short code, see `codes`
//! ```
//!
//! The tags from `FIRST_FREE_TAG` on are left to the collection that holds the texts.
//!
//! Invariant: equal texts have equal stored forms, so a search compares them without decoding.

use std::hash::{Hash, Hasher};

pub use super::codes::Code;
use super::codes::{CODES, MAX_TEXT_BYTES};
use super::element::Element;
use crate::value::string::{int_len, parse_int};

const TINY_INT: u8 = 64;
const INT: u8 = 96;
const MEDIUM: u8 = 104;
const LONG: u8 = 105;
const CODED: u8 = 106;
/// The least tag that begins no text.
pub(crate) const FIRST_FREE_TAG: u8 = CODED + CODES as u8;
/// The most bytes that a stored text takes beyond its length.
pub(crate) const MAX_FRAME_BYTES: usize = 5;

/// For each tag the size of the stored text, or 0 if a length follows the tag.
static SIZES: [u8; 256] = {
    let mut sizes = [0; 256];
    let mut tag = 0;
    while tag < FIRST_FREE_TAG {
        sizes[tag as usize] = match tag {
            ..TINY_INT => 1 + tag,
            TINY_INT..INT => 1,
            INT..MEDIUM => 2 + tag - INT,
            MEDIUM | LONG => 0,
            CODED.. => 1 + Code(tag - CODED).coded_len() as u8,
        };
        tag += 1;
    }
    sizes
};

/// A text that is borrowed from a collection. Two are equal if their characters are, whatever their variants.
#[derive(Clone, Copy, Debug)]
pub enum Text<'a> {
    /// The one decimal text that this number prints as.
    Int(i64),
    /// These bytes.
    Bytes(&'a [u8]),
    /// A text with a short code, and its coded bytes. It is never the text of an integer.
    Coded(Code, &'a [u8]),
}

impl<'a> From<Element<'a>> for Text<'a> {
    #[inline]
    fn from(element: Element<'a>) -> Text<'a> {
        match element {
            Element::Int(number) => Text::Int(number),
            Element::Bytes(bytes) => Text::Bytes(bytes),
        }
    }
}

impl<'a> Text<'a> {
    /// Calls `read` with the decoded text.
    #[inline(always)]
    pub fn with_element<R>(&self, read: impl FnOnce(Element<'_>) -> R) -> R {
        let mut buffer;
        read(match *self {
            Text::Int(number) => Element::Int(number),
            Text::Bytes(bytes) => Element::Bytes(bytes),
            Text::Coded(code, coded) => {
                buffer = [0; MAX_TEXT_BYTES];
                Element::Bytes(code.decode(coded, &mut buffer))
            }
        })
    }

    /// Calls `read` with the characters.
    #[inline(always)]
    pub fn with_bytes<R>(&self, read: impl FnOnce(&[u8]) -> R) -> R {
        self.with_element(|element| element.with_bytes(read))
    }

    /// Copies the characters.
    pub fn to_vec(&self) -> Vec<u8> {
        self.with_bytes(<[u8]>::to_vec)
    }

    /// Length in bytes.
    #[inline]
    pub fn len(&self) -> usize {
        match *self {
            Text::Int(number) => int_len(number),
            Text::Bytes(bytes) => bytes.len(),
            Text::Coded(code, _) => code.text_len(),
        }
    }

    /// True for the empty string.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the integer that prints as this text, if there is one.
    #[inline]
    pub fn as_int(&self) -> Option<i64> {
        match *self {
            Text::Int(number) => Some(number),
            Text::Bytes(bytes) => parse_int(bytes),
            Text::Coded(..) => None,
        }
    }

    /// Chooses the stored form.
    #[inline(always)]
    pub(crate) fn stored(self) -> Stored<'a> {
        let mut stored = Stored {
            tag: 0,
            head: [0; MAX_TEXT_BYTES / 2],
            head_len: 0,
            body: &[],
        };
        match self {
            Text::Int(number) => stored.set_int(number),
            Text::Coded(code, coded) => (stored.tag, stored.body) = (CODED + code.0, coded),
            Text::Bytes(bytes) => {
                if let Some(number) = parse_int(bytes) {
                    stored.set_int(number);
                } else if let Some(code) = Code::encode(bytes, &mut stored.head) {
                    (stored.tag, stored.head_len) = (CODED + code.0, code.coded_len());
                } else {
                    stored.set_string(bytes);
                }
            }
        }
        stored
    }

    /// Reads the stored text at the start of `bytes`, and also returns its size.
    #[inline(always)]
    pub(crate) fn read(bytes: &'a [u8]) -> (Text<'a>, usize) {
        let (tag, size) = (bytes[0], stored_size(bytes));
        let rest = &bytes[1..size];
        let text = match tag {
            ..TINY_INT => Text::Bytes(rest),
            TINY_INT..INT => Text::Int((tag - TINY_INT).into()),
            INT..MEDIUM => Text::Int(read_int(&bytes[1..], rest.len())),
            MEDIUM => Text::Bytes(&rest[1..]),
            LONG => Text::Bytes(&rest[4..]),
            CODED.. => Text::Coded(Code(tag - CODED), rest),
        };
        (text, size)
    }
}

impl PartialEq for Text<'_> {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Text::Bytes(own), Text::Bytes(others)) => own == others,
            (Text::Int(number), text) | (text, Text::Int(number)) => text.as_int() == Some(*number),
            _ => self.with_bytes(|own| other.with_bytes(|others| own == others)),
        }
    }
}

impl Eq for Text<'_> {}

impl Hash for Text<'_> {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.with_element(|element| element.normalized().hash(state));
    }
}

/// Size in bytes of the stored text at the start of `bytes`.
#[inline(always)]
pub(crate) fn stored_size(bytes: &[u8]) -> usize {
    let tag = bytes[0];
    // A search waits for each size, so the most frequent ones skip the table.
    if tag < TINY_INT {
        return 1 + usize::from(tag);
    }
    match SIZES[usize::from(tag)] {
        0 if tag == MEDIUM => 2 + usize::from(bytes[1]),
        0 => {
            let length = bytes[1..].first_chunk().expect("a length follows the tag");
            5 + u32::from_le_bytes(*length) as usize
        }
        size => size.into(),
    }
}

/// Number of bits that `number` needs, with its sign.
#[inline(always)]
pub(crate) fn signed_bits(number: i64) -> usize {
    65 - (number ^ number >> 63).leading_zeros() as usize
}

/// Reads a signed integer of `size` bytes from the start of `bytes`.
#[inline(always)]
fn read_int(bytes: &[u8], size: usize) -> i64 {
    let word = match bytes.first_chunk() {
        Some(word) => i64::from_le_bytes(*word),
        None => (bytes.iter().rev()).fold(0, |word, byte| word << 8 | i64::from(*byte)),
    };
    let unused_bits = 64 - 8 * size;
    word << unused_bits >> unused_bits
}

/// The stored form of a text: the tag, the bytes of `head` in use, and `body`.
pub(crate) struct Stored<'a> {
    tag: u8,
    head: [u8; MAX_TEXT_BYTES / 2],
    head_len: usize,
    body: &'a [u8],
}

impl<'a> Stored<'a> {
    #[inline(always)]
    fn set_int(&mut self, number: i64) {
        if (0..i64::from(INT - TINY_INT)).contains(&number) {
            self.tag = TINY_INT + number as u8;
            return;
        }
        self.head_len = signed_bits(number).div_ceil(8);
        self.head[..8].copy_from_slice(&number.to_le_bytes());
        self.tag = INT + self.head_len as u8 - 1;
    }

    #[inline(always)]
    fn set_string(&mut self, bytes: &'a [u8]) {
        let len = u32::try_from(bytes.len()).expect("a text is shorter than 4 GiB");
        (self.tag, self.head_len) = match len {
            ..64 => (len as u8, 0),
            64..256 => (MEDIUM, 1),
            256.. => (LONG, 4),
        };
        self.head[..4].copy_from_slice(&len.to_le_bytes());
        self.body = bytes;
    }

    /// Size in bytes.
    #[inline(always)]
    pub(crate) fn size(&self) -> usize {
        1 + self.head_len + self.body.len()
    }

    /// Bytes that occur unchanged in the stored form. They are the text, unless that is an integer or has a code.
    #[inline(always)]
    pub(crate) fn body(&self) -> &'a [u8] {
        self.body
    }

    /// Writes the form to the start of `out`.
    #[inline(always)]
    pub(crate) fn write(&self, out: &mut [u8]) {
        out[0] = self.tag;
        let (head, body) = out[1..self.size()].split_at_mut(self.head_len);
        if !head.is_empty() {
            head.copy_from_slice(&self.head[..head.len()]);
        }
        if !body.is_empty() {
            body.copy_from_slice(self.body);
        }
    }

    /// Appends the form to `out`.
    #[inline(always)]
    pub(crate) fn append_to(&self, out: &mut Vec<u8>) {
        out.push(self.tag);
        if self.head_len > 0 {
            out.extend_from_slice(&self.head[..self.head_len]);
        }
        if !self.body.is_empty() {
            out.extend_from_slice(self.body);
        }
    }

    /// True if the stored text at the start of `bytes` is this one.
    #[inline(always)]
    pub(crate) fn begins(&self, bytes: &[u8]) -> bool {
        if bytes[0] != self.tag {
            return false;
        }
        let Some(rest) = bytes.get(1..self.size()) else {
            return false;
        };
        let (head, body) = rest.split_at(self.head_len);
        let own_head = &self.head[..head.len()];
        // Texts of equal length often begin alike. One byte of each part saves most calls of `memcmp`.
        body.last() == self.body.last()
            && head.first() == own_head.first()
            && (head.is_empty() || head == own_head)
            && body == self.body
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Texts that suit each form, and texts that miss one by a character.
    pub(crate) fn any_text() -> impl Strategy<Value = Vec<u8>> {
        let suiting: BoxedStrategy<String> = prop_oneof![
            "[0-9a-f]{0,66}",
            "[0-9A-F]{0,66}",
            "[0-9.:+TZ-]{0,37}",
            "[0-9.: ,/-]{0,37}",
            "-?0{0,2}[0-9]{1,21}",
            "[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}",
            "[0-9A-F]{8}(-[0-9A-F]{4}){3}-[0-9A-F]{12}",
            "[0-9]{8}(-[0-9.]{4}){3}-[0-9]{12}",
            "[a-z]{0,300}",
            (any::<i64>(), 0..64_u32)
                .prop_map(|(number, shift): (i64, u32)| (number >> shift).to_string()),
        ]
        .boxed();
        let flaw = proptest::option::weighted(0.3, any::<(usize, u8)>());
        (suiting, flaw).prop_map(|(text, flaw)| {
            let mut text = text.into_bytes();
            if let Some((at, byte)) = flaw.filter(|_| !text.is_empty()) {
                let at = at % text.len();
                text[at] = byte;
            }
            text
        })
    }

    fn stored_bytes(text: Text<'_>) -> Vec<u8> {
        let stored = text.stored();
        let mut bytes = vec![0; stored.size()];
        stored.write(&mut bytes);
        bytes
    }

    proptest! {
        #![proptest_config(crate::cases::cases(2048))]

        #[test]
        fn a_text_comes_back_byte_for_byte(text in any_text(), other in any_text()) {
            let alone = stored_bytes(Text::Bytes(&text));
            prop_assert!(alone.len() <= text.len() + MAX_FRAME_BYTES && alone[0] < FIRST_FREE_TAG);
            for bytes in [alone.clone(), [&alone[..], &other].concat()] {
                let (read, size) = Text::read(&bytes);
                prop_assert_eq!((read.to_vec(), read.len(), size), (text.clone(), text.len(), alone.len()));
                prop_assert_eq!(read.as_int(), parse_int(&text));
                prop_assert_eq!(&stored_bytes(read), &alone);
                prop_assert!(read == Text::Bytes(&text) && Text::Bytes(&text).stored().begins(&bytes));
                prop_assert_eq!(read == Text::Bytes(&other), text == other);
                prop_assert_eq!(Text::Bytes(&other).stored().begins(&bytes), text == other);
            }
        }
    }

    #[test]
    fn usual_texts_are_short() {
        for (text, size) in [
            ("7", 1),
            ("-128", 2),
            ("1790000000123", 7),
            ("-9223372036854775808", 9),
            ("19.90", 4),
            ("192.168.100.200", 9),
            ("2027-01-08T16:39:16Z", 11),
            ("2027-01-08 16:39:16.250", 13),
            ("507f1f77bcf86cd799439011", 13),
            ("f47ac10b-58cc-4372-a567-0e02b2c3d479", 17),
            ("F47AC10B-58CC-4372-A567-0E02B2C3D479", 17),
            ("F47AC10B-58cc-4372-A567-0E02B2C3D479", 37),
            ("007", 4),
        ] {
            assert_eq!(Text::Bytes(text.as_bytes()).stored().size(), size, "{text}");
        }
    }
}
