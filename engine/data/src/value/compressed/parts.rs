//! Sorts the bytes of a listpack into two parts before they are compressed: what repeats, and what is random.
//!
//! Random bytes interrupt the repetitions around them, and zstd would code them together with letters. Apart from the text they take
//! no more than their own bits. Lengths are left out, as they follow from the elements.
//!
//! ```text
//! element            text                                       noise
//! 0 to 127           the number
//! other integer      INTEGER + n | its n higher bytes           its lowest byte
//! IPv4 address       ADDRESS                                    4 bytes
//! other string       STRING | see hex.rs                        its UUIDs and hex digits
//! ```

use std::net::Ipv4Addr;
use std::ops::{Range, RangeInclusive};

use super::hex;
use crate::packed::element::Element;
use crate::packed::listpack::Listpack;

/// First bytes of elements in the text.
const STRING: u8 = 0x80;
const ADDRESS: u8 = 0x81;
const INTEGER: u8 = 0x90;

/// Lengths in bytes of the text of an IPv4 address.
const ADDRESS_LENS: RangeInclusive<usize> = 7..=15;

/// The two parts of a listpack.
pub(super) struct Parts {
    pub(super) text: Vec<u8>,
    pub(super) noise: Vec<u8>,
}

/// The address that is written as exactly this text. The parser accepts no zeros in front of a number.
fn address_of(text: &[u8]) -> Option<Ipv4Addr> {
    if !ADDRESS_LENS.contains(&text.len()) || !text[0].is_ascii_digit() {
        return None;
    }
    str::from_utf8(text).ok()?.parse().ok()
}

impl Parts {
    /// Returns None if [`join`] would not give the same bytes: another program may have left out the number of elements, or encoded
    /// an element in more bytes than it needs.
    pub(super) fn of(pack: &Listpack) -> Option<Parts> {
        let mut parts = Parts {
            text: Vec::with_capacity(pack.bytes().len() + pack.bytes().len() / 8),
            noise: Vec::with_capacity(pack.bytes().len() / 2),
        };
        let mut shortest = Listpack::EMPTY_BYTES;
        for element in pack {
            shortest += element.packed_len();
            match element {
                Element::Int(number) => parts.push_integer(number),
                Element::Bytes(bytes) => parts.push_string(bytes),
            }
        }
        let is_counted = pack.bytes()[4..6] != [0xff; 2];
        (is_counted && shortest == pack.bytes().len()).then_some(parts)
    }

    fn push_integer(&mut self, number: i64) {
        if let 0..=0x7f = number {
            return self.text.push(number as u8);
        }
        // The higher bytes of times, counters and measurements often repeat in a node.
        let [lowest, higher @ ..] = number.to_le_bytes();
        let len = (number.cast_unsigned() >> 8).bit_width().div_ceil(8) as usize;
        self.text.push(INTEGER + len as u8);
        self.text.extend_from_slice(&higher[..len]);
        self.noise.push(lowest);
    }

    fn push_string(&mut self, bytes: &[u8]) {
        if let Some(address) = address_of(bytes) {
            self.text.push(ADDRESS);
            self.noise.extend(address.octets());
        } else {
            self.text.push(STRING);
            hex::push(bytes, self);
        }
    }
}

/// The rest of both parts, for a reader.
pub(super) struct Rest<'a> {
    pub(super) text: &'a [u8],
    pub(super) noise: &'a [u8],
}

impl<'a> Rest<'a> {
    pub(super) fn take_text(&mut self, len: usize) -> &'a [u8] {
        self.text.split_off(..len).expect("the text is complete")
    }

    pub(super) fn take_noise(&mut self, len: usize) -> &'a [u8] {
        self.noise.split_off(..len).expect("the noise is complete")
    }

    fn take_integer(&mut self, higher_bytes: usize) -> i64 {
        let bytes = self
            .take_noise(1)
            .iter()
            .chain(self.take_text(higher_bytes));
        bytes
            .rev()
            .fold(0, |number, byte| number << 8 | i64::from(*byte))
    }

    fn take_address(&mut self, out: &mut Vec<u8>) {
        for octet in self.take_noise(4) {
            out.extend_from_slice(itoa::Buffer::new().format(*octet).as_bytes());
            out.push(b'.');
        }
        out.pop();
    }
}

/// An element that was read. The bytes of a string are in a buffer for all strings.
enum Decoded {
    Integer(i64),
    String(Range<usize>),
}

/// Builds the listpack of `size` bytes from which [`Parts::of`] has made these parts.
pub(super) fn join(mut rest: Rest<'_>, size: usize) -> Listpack {
    let (mut strings, mut elements) = (Vec::with_capacity(size), Vec::with_capacity(size / 8));
    while let Some(&first) = rest.text.split_off_first() {
        let start = strings.len();
        elements.push(match first {
            ..STRING => Decoded::Integer(first.into()),
            STRING => {
                hex::take(&mut rest, &mut strings);
                Decoded::String(start..strings.len())
            }
            ADDRESS => {
                rest.take_address(&mut strings);
                Decoded::String(start..strings.len())
            }
            _ => Decoded::Integer(rest.take_integer(usize::from(first - INTEGER))),
        });
    }
    // Appending the elements one by one would take much longer.
    Listpack::of(elements.iter().map(|element| match element {
        Decoded::Integer(number) => Element::Int(*number),
        Decoded::String(range) => Element::Bytes(&strings[range.clone()]),
    }))
}
