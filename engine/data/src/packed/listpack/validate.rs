//! Validation of listpacks that come from clients, files or peers.

use super::backlens::{Backlens, convert};
use super::{END, HEADER, Listpack, UNKNOWN};
use crate::packed::element::Element;

impl Listpack {
    /// Accepts `bytes` only if they are a valid listpack: total size, end byte, every element, every backward length
    /// and the element count are checked. Both forms of [`Backlens`] are valid.
    pub fn from_bytes(mut bytes: Vec<u8>) -> Option<Listpack> {
        let total = u32::from_le_bytes(*bytes.first_chunk()?) as usize;
        if total != bytes.len() || total < Listpack::EMPTY_BYTES || bytes[total - 1] != END {
            return None;
        }
        let counted = u16::from_le_bytes([bytes[4], bytes[5]]);
        let count = count(&bytes[HEADER..total - 1]).or_else(|| {
            bytes = convert(&bytes, Backlens::Shortest, Backlens::Padded)?;
            count(&bytes[HEADER..bytes.len() - 1])
        })?;
        (counted == UNKNOWN || usize::from(counted) == count).then(|| Listpack {
            block: bytes.into(),
        })
    }

    /// True if the elements 0, `step`, `2 * step` .. all have different texts. A number packed as an integer equals the
    /// same number packed as a string.
    pub fn is_distinct(&self, step: usize) -> bool {
        let mut keys: Vec<(bool, i64, &[u8])> = self.iter().step_by(step).map(sort_key).collect();
        keys.sort_unstable();
        keys.windows(2).all(|pair| pair[0] != pair[1])
    }
}

/// Sort key that is equal for elements of the same text. Other programs may have packed a number as a string.
fn sort_key(element: Element<'_>) -> (bool, i64, &[u8]) {
    match element.normalized() {
        Element::Int(number) => (false, number, b""),
        Element::Bytes(bytes) => (true, 0, bytes),
    }
}

/// Counts encoded elements. Returns None if an element or a backward length is invalid or incomplete.
fn count(mut elements: &[u8]) -> Option<usize> {
    let mut count = 0;
    while !elements.is_empty() {
        let (_, data) = Element::unpack(elements)?;
        elements = match &elements[data..] {
            // Nearly all elements are so short that their backward length is one byte.
            [backlen @ ..0x80, rest @ ..] if usize::from(*backlen) == data => rest,
            behind => behind.strip_prefix(Backlens::Padded.pack(data, &mut [0; 5]))?,
        };
        count += 1;
    }
    Some(count)
}
