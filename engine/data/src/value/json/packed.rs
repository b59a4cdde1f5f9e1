//! The packed form of a value. It exists only in memory, so readers trust it.
//!
//! ```text
//! 00llllll | UTF-8                 string of up to 63 bytes, of which JSON escapes none
//! 010lllll | text                  fraction, as it is printed: most are shorter than 8 bytes
//! 01100lll | l + 1 bytes, LE       signed integer
//! 01101000 | 8 bytes, LE           integer from 2^63 on
//! 01101001, ..10, ..11             null, false, true
//! 1nnnnnnn                         integer from 0 to 95
//! 11100lll llllllll | UTF-8        other string
//! 11101lll llllllll | item ..      array; l counts bytes
//! 11110lll llllllll | item ..      object
//! 11111000 | u64, LE | UTF-8       still longer string, only as a name
//! ```
//!
//! An *item* is a value, in an object preceded by its name. A *run* is a sequence of items.

use std::ops::Range;

use super::number::{self, Number};
use super::view::Kind;

/// Maximum size of a packed value. Tests use a small one, so that their documents have all forms.
pub(super) const MOST_BYTES: usize = if cfg!(test) { 512 } else { 2048 };
/// Size of the header of an array, an object or a longer string.
pub(super) const HEADER: usize = 2;

pub(super) const FLOAT: u8 = 0x40;
pub(super) const SIGNED: u8 = 0x60;
const UNSIGNED: u8 = 0x68;
pub(super) const NULL: u8 = 0x69;
pub(super) const FALSE: u8 = 0x6a;
pub(super) const TRUE: u8 = 0x6b;
pub(super) const SMALL: u8 = 0x80;
pub(super) const STRING: u8 = 0xe0;
pub(super) const ARRAY: u8 = 0xe8;
pub(super) const OBJECT: u8 = 0xf0;
pub(super) const LONG_NAME: u8 = 0xf8;

/// Sizes of the values whose first byte determines them.
const SIZES: [u8; STRING as usize] = {
    let (mut sizes, mut tag) = ([1; STRING as usize], 0);
    while tag < NULL {
        sizes[tag as usize] = match tag {
            ..FLOAT => 1 + tag,
            FLOAT..SIGNED => 1 + tag - FLOAT,
            SIGNED..UNSIGNED => 2 + tag - SIGNED,
            _ => 9,
        };
        tag += 1;
    }
    sizes
};

/// Size of the value at the start of `bytes`.
#[inline(always)]
pub(super) fn size(bytes: &[u8]) -> usize {
    match bytes[0] {
        tag @ ..STRING => SIZES[usize::from(tag)].into(),
        LONG_NAME => 9 + word(&bytes[1..9]) as usize,
        tag => HEADER + (usize::from(tag & 7) << 8 | usize::from(bytes[1])),
    }
}

/// Size of the first `count` items of a run in a container of this kind.
#[inline]
pub(super) fn skip(run: &[u8], kind: Kind, count: usize) -> usize {
    let values = if kind == Kind::Object {
        2 * count
    } else {
        count
    };
    (0..values).fold(0, |at, _| at + size(&run[at..]))
}

/// The bytes of a run that hold these items.
pub(super) fn span(run: &[u8], kind: Kind, items: Range<usize>) -> Range<usize> {
    let start = skip(run, kind, items.start);
    start..start + skip(&run[start..], kind, items.len())
}

/// The bytes of a run that hold the value of an item.
pub(super) fn value_span(run: &[u8], kind: Kind, item: usize) -> Range<usize> {
    let mut start = skip(run, kind, item);
    if kind == Kind::Object {
        start += size(&run[start..]);
    }
    start..start + size(&run[start..])
}

#[inline]
pub(super) fn kind(value: &[u8]) -> Kind {
    match value[0] {
        ..FLOAT | STRING..ARRAY | LONG_NAME.. => Kind::String,
        FLOAT..SIGNED => Kind::Float,
        SIGNED..NULL | SMALL..STRING => Kind::Integer,
        NULL => Kind::Null,
        FALSE..SMALL => Kind::Boolean,
        ARRAY..OBJECT => Kind::Array,
        OBJECT..LONG_NAME => Kind::Object,
    }
}

/// A value without its header.
#[inline]
pub(super) fn content(value: &[u8]) -> &[u8] {
    match value[0] {
        ..STRING => &value[1..],
        LONG_NAME => &value[9..],
        _ => &value[HEADER..],
    }
}

#[inline]
fn word(bytes: &[u8]) -> u64 {
    bytes
        .iter()
        .rfold(0, |word, byte| word << 8 | u64::from(*byte))
}

#[inline]
pub(super) fn number(value: &[u8]) -> Option<Number> {
    let rest = &value[1..];
    match value[0] {
        tag @ SMALL..STRING => Some(Number::Signed((tag - SMALL).into())),
        SIGNED..UNSIGNED => {
            let unused = 64 - 8 * rest.len();
            Some(Number::Signed((word(rest) << unused) as i64 >> unused))
        }
        UNSIGNED => Some(Number::Unsigned(word(rest))),
        FLOAT..SIGNED => str::from_utf8(rest).ok()?.parse().ok().map(Number::Float),
        _ => None,
    }
}

/// Header of a string, array or object with `len` bytes of content.
pub(super) fn header(kind: Kind, len: usize) -> [u8; HEADER] {
    assert!(len + HEADER <= MOST_BYTES, "larger values are trees");
    let tag = match kind {
        Kind::Array => ARRAY,
        Kind::Object => OBJECT,
        _ => STRING,
    };
    [tag | (len >> 8) as u8, len as u8]
}

pub(super) fn push_string(text: &[u8], out: &mut Vec<u8>) {
    if text.len() < FLOAT.into() && !super::print::has_special(text) {
        out.push(text.len() as u8);
    } else if text.len() + HEADER <= MOST_BYTES {
        out.extend(header(Kind::String, text.len()));
    } else {
        out.push(LONG_NAME);
        out.extend((text.len() as u64).to_le_bytes());
    }
    out.extend_from_slice(text);
}

pub(super) fn push_number(number: Number, out: &mut Vec<u8>) {
    match number {
        Number::Signed(small @ 0..96) => out.push(SMALL + small as u8),
        Number::Signed(signed) => {
            let len = (65 - (signed ^ signed >> 63).leading_zeros()).div_ceil(8);
            out.push(SIGNED + len as u8 - 1);
            out.extend_from_slice(&signed.to_le_bytes()[..len as usize]);
        }
        Number::Unsigned(unsigned) => {
            out.push(UNSIGNED);
            out.extend(unsigned.to_le_bytes());
        }
        Number::Float(float) => {
            let at = out.len();
            out.push(FLOAT);
            number::print_float(float, out);
            out[at] += (out.len() - at - 1) as u8;
        }
    }
}

/// Encodes an item of a container of this kind.
pub(super) fn item(kind: Kind, name: &[u8], value: &[u8]) -> Vec<u8> {
    let mut item = Vec::with_capacity(HEADER + name.len() + value.len());
    if kind == Kind::Object {
        push_string(name, &mut item);
    }
    item.extend_from_slice(value);
    item
}

/// Replaces a range of `bytes`.
pub(super) fn splice(bytes: &mut Box<[u8]>, range: Range<usize>, new: &[u8]) {
    if range.len() == new.len() {
        bytes[range].copy_from_slice(new);
    } else {
        *bytes = [&bytes[..range.start], new, &bytes[range.end..]]
            .concat()
            .into();
    }
}
