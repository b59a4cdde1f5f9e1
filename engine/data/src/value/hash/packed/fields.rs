//! The bytes of the fields of a packed hash. Names and values are [stored texts](crate::packed::text).
//!
//! ```text
//! without a shape   name | value
//!
//! with a shape      value                   the name follows that of the previous field in the shape; at first it is name 0
//!                   NEAR + index | value    the name has this index in the shape, below 16
//!                   FAR + high | low | value   the same with an index of eleven bits
//!                   OWN | name | value      the shape lacks the name. The next field does not leave out its index
//! ```
//!
//! So a hash with the names of its shape stores only values, and one that has fewer or another order stores a byte or two more.

use arrayvec::ArrayVec;

use crate::packed::text::{FIRST_FREE_TAG, Text, stored_size};
use crate::value::hash::shape::Shape;

pub(super) const OWN: u8 = 231;
const FAR: u8 = 232;
const NEAR: u8 = 240;
const _: () = assert!(FIRST_FREE_TAG <= OWN && Shape::MAX_NAMES == 256 * (NEAR - FAR) as usize);

/// Stands for the implied index after a field with its own name.
pub(super) const NO_INDEX: usize = usize::MAX;

/// The bytes before a value that state the index of its name.
pub(super) type Reference = ArrayVec<u8, 2>;

/// Returns the bytes that give a field the name at `index`, where `implied` would be assumed without any.
#[inline]
pub(super) fn reference(index: usize, implied: usize) -> Reference {
    let mut bytes = ArrayVec::new();
    match index {
        _ if index == implied => {}
        ..16 => bytes.push(NEAR + index as u8),
        16.. => bytes.extend([FAR + (index >> 8) as u8, index as u8]),
    }
    bytes
}

/// Where the name of a field is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Name {
    /// At this index in the shape.
    Shared(usize),
    /// At this offset in the fields.
    Own(usize),
}

/// A position between the parts of fields.
#[derive(Clone)]
pub(super) struct Cursor<'a> {
    pub(super) bytes: &'a [u8],
    pub(super) at: usize,
    /// The index of the next field's name, unless that field says otherwise.
    pub(super) implied: usize,
}

impl<'a> Cursor<'a> {
    #[inline(always)]
    pub(super) fn new(bytes: &'a [u8]) -> Cursor<'a> {
        Cursor {
            bytes,
            at: 0,
            implied: 0,
        }
    }

    /// Goes from the start of a field to its value, in a hash with a shape. Returns None after the last field.
    #[inline(always)]
    pub(super) fn pass_name(&mut self) -> Option<Name> {
        let (index, len) = match *self.bytes.get(self.at)? {
            ..OWN => (self.implied, 0),
            OWN => {
                let name = self.at + 1;
                self.at = name + stored_size(&self.bytes[name..]);
                self.implied = NO_INDEX;
                return Some(Name::Own(name));
            }
            tag @ FAR..NEAR => {
                let index = u16::from_be_bytes([tag - FAR, self.bytes[self.at + 1]]);
                (index.into(), 2)
            }
            tag @ NEAR.. => (usize::from(tag - NEAR), 1),
        };
        self.at += len;
        self.implied = index + 1;
        Some(Name::Shared(index))
    }

    /// The bytes that the field at the cursor needs in order to follow any other field, in a hash with a shape.
    #[inline]
    pub(super) fn reference(&self) -> Reference {
        match self.bytes.get(self.at) {
            Some(..OWN) => reference(self.implied, NO_INDEX),
            _ => Reference::new(),
        }
    }

    #[inline(always)]
    pub(super) fn pass_text(&mut self) {
        self.at += stored_size(&self.bytes[self.at..]);
    }

    #[inline(always)]
    fn read_text(&mut self) -> Text<'a> {
        let (text, size) = Text::read(&self.bytes[self.at..]);
        self.at += size;
        text
    }
}

/// Iterator over names and values, in the order in which the fields were added.
#[derive(Clone)]
pub(in crate::value::hash) struct Pairs<'a> {
    pub(super) cursor: Cursor<'a>,
    pub(super) shape: Option<&'a Shape>,
    pub(super) left: usize,
}

impl<'a> Iterator for Pairs<'a> {
    type Item = (Text<'a>, Text<'a>);

    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        self.left = self.left.checked_sub(1)?;
        let name = match self.shape {
            None => self.cursor.read_text(),
            Some(shape) => match self.cursor.pass_name()? {
                Name::Shared(index) => Text::Bytes(shape.name(index).expect("the shape has it")),
                Name::Own(at) => Text::read(&self.cursor.bytes[at..]).0,
            },
        };
        Some((name, self.cursor.read_text()))
    }

    #[inline]
    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left, Some(self.left))
    }
}

impl ExactSizeIterator for Pairs<'_> {}
