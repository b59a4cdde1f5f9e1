//! Encoding of one listpack element: an integer or a string.
//!
//! ```text
//! 0xxxxxxx                                unsigned integer of 7 bits
//! 10llllll ..                             string of up to 63 bytes
//! 110xxxxx xxxxxxxx                       signed integer of 13 bits, high byte first
//! 1110llll llllllll ..                    string of up to 4095 bytes, high byte of the length first
//! 11110000 llllllll x4 ..                 longer string, length in 32 bits, low byte first
//! 11110001, 11110010, 11110011, 11110100  signed integer of 16, 24, 32, 64 bits follow, low byte first
//! ```
//!
//! The element ends with its backward length: the number of bytes above, for walking backwards. It takes 1 to 5 bytes
//! of 7 bits each, read from the last byte to the first. Every byte except the last one read has its top bit set. The
//! lengths 16383 and 2097151 already take one byte more than they need, as in Redis before 8.8; see `listpack::backlens`.

use crate::value::string::{IntBuffer, int_len, parse_int};
use std::hash::{Hash, Hasher};

/// Decoded element of a listpack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Element<'a> {
    /// Integer. It stands for the one decimal text that such a number prints as.
    Int(i64),
    /// String that is not an integer.
    Bytes(&'a [u8]),
}

impl Hash for Element<'_> {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        match *self {
            Element::Int(number) => state.write_i64(number),
            Element::Bytes(bytes) => state.write(bytes),
        }
    }
}

/// Text to compare with many elements. It is parsed as an integer only once.
#[derive(Clone, Copy, Debug)]
pub struct Wanted<'a> {
    bytes: &'a [u8],
    number: Option<i64>,
}

impl<'a> Wanted<'a> {
    /// The text that is wanted.
    pub fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// True if the text is that of an integer, which is packed without its digits.
    pub(super) fn is_int(&self) -> bool {
        self.number.is_some()
    }

    /// Prepares `bytes` for comparisons.
    #[inline]
    pub fn new(bytes: &'a [u8]) -> Wanted<'a> {
        Wanted {
            bytes,
            number: parse_int(bytes),
        }
    }
}

impl<'a> From<i64> for Element<'a> {
    #[inline]
    fn from(number: i64) -> Element<'a> {
        Element::Int(number)
    }
}

impl<'a> From<&'a [u8]> for Element<'a> {
    /// Encodes `bytes` as an integer if they are the canonical decimal text of one.
    #[inline]
    fn from(bytes: &'a [u8]) -> Element<'a> {
        parse_int(bytes).map_or(Element::Bytes(bytes), Element::Int)
    }
}

impl<'a, const N: usize> From<&'a [u8; N]> for Element<'a> {
    fn from(bytes: &'a [u8; N]) -> Element<'a> {
        Element::from(bytes.as_slice())
    }
}

impl<'a> Element<'a> {
    /// Length of the text in bytes.
    #[inline]
    pub fn len(&self) -> usize {
        match *self {
            Element::Int(number) => int_len(number),
            Element::Bytes(bytes) => bytes.len(),
        }
    }

    /// True if the text is the empty string.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the text. `buffer` holds it if the element is an integer.
    #[inline]
    pub fn bytes<'b>(&self, buffer: &'b mut IntBuffer) -> &'b [u8]
    where
        'a: 'b,
    {
        match *self {
            Element::Int(number) => buffer.format(number),
            Element::Bytes(bytes) => bytes,
        }
    }

    /// Calls `read` with the text.
    #[inline]
    pub fn with_bytes<R>(&self, read: impl FnOnce(&[u8]) -> R) -> R {
        read(self.bytes(&mut IntBuffer::new()))
    }

    /// Copies the text.
    pub fn to_vec(&self) -> Vec<u8> {
        self.with_bytes(<[u8]>::to_vec)
    }

    /// Returns the integer value, also of a number that was packed as a string.
    #[inline]
    pub fn as_int(&self) -> Option<i64> {
        match *self {
            Element::Int(number) => Some(number),
            Element::Bytes(bytes) => parse_int(bytes),
        }
    }

    /// True if the text equals `bytes`. To compare many elements, prepare a [`Wanted`] and use [`Element::matches`].
    #[inline]
    pub fn is(&self, bytes: &[u8]) -> bool {
        self.matches(&Wanted::new(bytes))
    }

    /// True if the text equals the wanted one.
    #[inline]
    pub fn matches(&self, wanted: &Wanted<'_>) -> bool {
        match *self {
            Element::Int(number) => wanted.number == Some(number),
            // Texts of equal length often begin alike. Their last byte saves most calls of `memcmp`.
            Element::Bytes(own) => {
                own.len() == wanted.bytes.len()
                    && own.last() == wanted.bytes.last()
                    && own == wanted.bytes
            }
        }
    }

    /// The same element in the form that makes equal texts equal. Tables store integers as text, and
    /// so may the listpacks of other programs.
    #[inline]
    pub fn normalized(self) -> Element<'a> {
        match self {
            Element::Int(_) => self,
            Element::Bytes(bytes) => Element::from(bytes),
        }
    }

    /// Length of the encoded element in bytes, including the backward length.
    #[inline]
    pub fn packed_len(&self) -> usize {
        let data = self.data_len();
        data + backlen_size(data)
    }

    #[inline]
    fn data_len(&self) -> usize {
        match *self {
            Element::Int(number) => int_data_len(number),
            Element::Bytes(bytes) => match bytes.len() {
                len @ 0..64 => 1 + len,
                len @ 64..4096 => 2 + len,
                len => 5 + len,
            },
        }
    }

    /// Encodes the element into `out`, whose length must be [`Element::packed_len`].
    #[inline]
    pub(super) fn pack(&self, out: &mut [u8]) {
        let data = self.data_len();
        let (place, backlen) = out.split_at_mut(data);
        match *self {
            Element::Int(number) => pack_int(number, place),
            Element::Bytes(bytes) => pack_string(bytes, place),
        }
        pack_backlen(data, backlen);
    }

    /// Decodes the element at the start of `bytes`. Also returns its length in bytes without the backward length.
    /// Returns None if the first byte is no valid encoding or `bytes` end too early.
    #[inline(always)]
    pub(super) fn unpack(bytes: &'a [u8]) -> Option<(Element<'a>, usize)> {
        let (&first, rest) = bytes.split_first()?;
        Some(match first {
            0..=0x7f => (Element::Int(i64::from(first)), 1),
            0x80..=0xbf => {
                let len = usize::from(first & 0x3f);
                (Element::Bytes(rest.get(..len)?), 1 + len)
            }
            0xc0..=0xdf => {
                let raw = u16::from_be_bytes([first, *rest.first()?]);
                (Element::Int(i64::from((raw << 3) as i16 >> 3)), 2)
            }
            0xe0..=0xef => {
                let (low, rest) = rest.split_first()?;
                let len = usize::from(u16::from_be_bytes([first & 0x0f, *low]));
                (Element::Bytes(rest.get(..len)?), 2 + len)
            }
            0xf0 => {
                let (len, rest) = rest.split_first_chunk()?;
                let len = u32::from_le_bytes(*len) as usize;
                (Element::Bytes(rest.get(..len)?), 5 + len)
            }
            0xf1 => {
                let number = i16::from_le_bytes(*rest.first_chunk()?);
                (Element::Int(number.into()), 3)
            }
            0xf2 => {
                let [low, middle, high] = *rest.first_chunk()?;
                let number = i32::from_le_bytes([0, low, middle, high]) >> 8;
                (Element::Int(number.into()), 4)
            }
            0xf3 => {
                let number = i32::from_le_bytes(*rest.first_chunk()?);
                (Element::Int(number.into()), 5)
            }
            0xf4 => (Element::Int(i64::from_le_bytes(*rest.first_chunk()?)), 9),
            0xf5..=0xff => return None,
        })
    }
}

/// Decodes a short string or a tiny integer, which most elements are, and returns its [`span`].
#[inline(always)]
pub(super) fn unpack_short(bytes: &[u8]) -> Option<(Element<'_>, usize)> {
    match *bytes.first()? {
        number @ 0..=0x7f => Some((Element::Int(number.into()), 2)),
        first @ 0x80..=0xbf => {
            let len = usize::from(first & 0x3f);
            Some((Element::Bytes(bytes.get(1..1 + len)?), len + 2))
        }
        _ => None,
    }
}

/// Returns the total length of the element at the start of `bytes`, including its backward length.
#[inline(always)]
pub(super) fn span(bytes: &[u8]) -> Option<usize> {
    let first = *bytes.first()?;
    Some(match first {
        0..=0x7f => 2,
        0x80..=0xbf => usize::from(first & 0x3f) + 2,
        0xc0..=0xdf => 3,
        0xf1 => 4,
        0xf2 => 5,
        0xf3 => 6,
        0xf4 => 10,
        _ => return long_span(bytes),
    })
}

#[inline(never)]
fn long_span(bytes: &[u8]) -> Option<usize> {
    let data = Element::unpack(bytes)?.1;
    Some(data + backlen_size(data))
}

/// Returns whether the element at the start of `bytes` equals `wanted`, and its [`span`]. Short strings, which most searches
/// pass, are not decoded.
#[inline(always)]
pub(super) fn compare(bytes: &[u8], wanted: &Wanted<'_>) -> Option<(bool, usize)> {
    if let first @ 0x80..=0xbf = *bytes.first()? {
        let len = usize::from(first & 0x3f);
        let is_wanted = Element::Bytes(bytes.get(1..=len)?).matches(wanted);
        return Some((is_wanted, len + 2));
    }
    let (element, data) = Element::unpack(bytes)?;
    Some((element.matches(wanted), data + backlen_size(data)))
}

#[inline]
fn int_data_len(number: i64) -> usize {
    match number {
        0..=127 => 1,
        -4096..=4095 => 2,
        -0x8000..=0x7fff => 3,
        -0x80_0000..=0x7f_ffff => 4,
        -0x8000_0000..=0x7fff_ffff => 5,
        _ => 9,
    }
}

#[inline]
fn pack_int(number: i64, place: &mut [u8]) {
    let low = number.to_le_bytes();
    match place {
        [only] => *only = low[0],
        [high, rest] => {
            *high = 0xc0 | (low[1] & 0x1f);
            *rest = low[0];
        }
        [kind, rest @ ..] => {
            *kind = match rest.len() {
                2 => 0xf1,
                3 => 0xf2,
                4 => 0xf3,
                _ => 0xf4,
            };
            rest.copy_from_slice(&low[..rest.len()]);
        }
        [] => {}
    }
}

#[inline]
fn pack_string(bytes: &[u8], place: &mut [u8]) {
    let len = bytes.len();
    let (head, body) = place.split_at_mut(place.len() - len);
    match head {
        [only] => *only = 0x80 | len as u8,
        [high, low] => {
            *high = 0xe0 | (len >> 8) as u8;
            *low = len as u8;
        }
        [kind, rest @ ..] => {
            *kind = 0xf0;
            rest.copy_from_slice(&(len as u32).to_le_bytes());
        }
        [] => {}
    }
    body.copy_from_slice(bytes);
}

/// Number of bytes that the backward length `data` takes.
#[inline]
pub(super) fn backlen_size(data: usize) -> usize {
    match data {
        0..=127 => 1,
        128..=0x3ffe => 2,
        0x3fff..=0x1f_fffe => 3,
        0x1f_ffff..=0xfff_fffe => 4,
        _ => 5,
    }
}

#[inline]
pub(super) fn pack_backlen(data: usize, place: &mut [u8]) {
    let mut rest = data;
    for byte in place.iter_mut().rev() {
        *byte = (rest & 0x7f) as u8 | 0x80;
        rest >>= 7;
    }
    if let Some(first) = place.first_mut() {
        *first &= 0x7f;
    }
}

/// Decodes the backward length at the end of `bytes`. Returns None if it does not terminate within 5 bytes.
#[inline]
pub(super) fn unpack_backlen(bytes: &[u8]) -> Option<usize> {
    if let Some(&short @ 0..=0x7f) = bytes.last() {
        return Some(usize::from(short));
    }
    let mut data = 0usize;
    for (place, byte) in bytes.iter().rev().take(5).enumerate() {
        data |= usize::from(byte & 0x7f) << (7 * place);
        if byte & 0x80 == 0 {
            return Some(data);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn packed(element: Element<'_>) -> Vec<u8> {
        let mut bytes = vec![0; element.packed_len()];
        element.pack(&mut bytes);
        bytes
    }

    #[test]
    fn elements_are_encoded_as_in_redis() {
        let string = |len: usize| vec![b'x'; len];
        for (element, head, len) in [
            (Element::Int(0), &[0x00, 1][..], 2),
            (Element::Int(127), &[0x7f, 1], 2),
            (Element::Int(128), &[0xc0, 0x80, 2], 3),
            (Element::Int(-1), &[0xdf, 0xff, 2], 3),
            (Element::Int(4095), &[0xcf, 0xff, 2], 3),
            (Element::Int(-4096), &[0xd0, 0x00, 2], 3),
            (Element::Int(4096), &[0xf1, 0x00, 0x10, 3], 4),
            (Element::Int(-32768), &[0xf1, 0x00, 0x80, 3], 4),
            (Element::Int(32768), &[0xf2, 0x00, 0x80, 0x00, 4], 5),
            (Element::Int(-8_388_608), &[0xf2, 0x00, 0x00, 0x80, 4], 5),
            (
                Element::Int(8_388_608),
                &[0xf3, 0x00, 0x00, 0x80, 0x00, 5],
                6,
            ),
            (
                Element::Int(1 << 31),
                &[0xf4, 0, 0, 0, 0x80, 0, 0, 0, 0, 9],
                10,
            ),
            (Element::Bytes(b""), &[0x80, 1], 2),
            (Element::Bytes(b"ab"), &[0x82, b'a', b'b', 3], 4),
            (Element::Bytes(&string(63)), &[0xbf, b'x'], 65),
            (Element::Bytes(&string(64)), &[0xe0, 64, b'x'], 67),
            (Element::Bytes(&string(4095)), &[0xef, 0xff, b'x'], 4099),
            (
                Element::Bytes(&string(4096)),
                &[0xf0, 0, 0x10, 0, 0, b'x'],
                4103,
            ),
        ] {
            let bytes = packed(element);
            assert_eq!(&bytes[..head.len()], head, "{element:?}");
            assert_eq!(bytes.len(), len, "{element:?}");
        }
    }

    #[test]
    fn backward_length_grows_one_value_early_as_in_redis() {
        for (data, bytes) in [
            (127, &[127][..]),
            (128, &[1, 0x80]),
            (16382, &[127, 0xfe]),
            (16383, &[0, 0xff, 0xff]),
            (2_097_151, &[0, 0xff, 0xff, 0xff]),
            (268_435_455, &[0, 0xff, 0xff, 0xff, 0xff]),
        ] {
            let mut place = vec![0; backlen_size(data)];
            pack_backlen(data, &mut place);
            assert_eq!(place, bytes, "{data}");
            assert_eq!(unpack_backlen(&place), Some(data));
        }
        assert_eq!(unpack_backlen(&[0x80; 9]), None);
        assert_eq!(unpack_backlen(&[]), None);
    }

    proptest! {
        #[test]
        fn encoded_elements_decode_to_the_same_value(number in any::<i64>(), shift in 0..64u32, len in 0..10_000usize) {
            let bytes = vec![b'v'; len];
            for element in [Element::Int(number >> shift), Element::Bytes(&bytes)] {
                let packed = packed(element);
                let (read, data) = Element::unpack(&packed).expect("encoded elements are complete");
                prop_assert_eq!(read, element);
                prop_assert_eq!(unpack_backlen(&packed), Some(data));
                prop_assert_eq!(data + backlen_size(data), packed.len());
                prop_assert!(Element::unpack(&packed[..data - 1]).is_none());
                prop_assert_eq!(span(&packed), Some(packed.len()));
            }
        }
    }
}
