//! Strings in their three encodings. An integer is stored as a number, and its decimal text is generated on demand.

pub mod float;
pub mod long;
pub mod shared;

use crate::value::Encoding;
use shared::SharedBytes;

/// String that is owned by the caller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StringValue {
    /// String with the encoding "int".
    Int(i64),
    /// String with the encoding "embstr".
    Embedded(Box<[u8]>),
    /// String with the encoding "raw".
    Raw(Vec<u8>),
    /// Large string with the encoding "raw", whose bytes may have other owners.
    Shared(SharedBytes),
}

/// String borrowed from the keyspace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StringRef<'a> {
    /// String with the encoding "int".
    Int(i64),
    /// String with the encoding "embstr".
    Embedded(&'a [u8]),
    /// String with the encoding "raw".
    Raw(&'a [u8]),
}

/// Buffer for the decimal text of an integer.
pub struct IntBuffer(itoa::Buffer);

impl IntBuffer {
    /// Creates an empty buffer without allocating or initializing memory.
    #[inline]
    pub fn new() -> IntBuffer {
        IntBuffer(itoa::Buffer::new())
    }

    /// Formats `number` as decimal text.
    #[inline]
    pub fn format(&mut self, number: i64) -> &[u8] {
        self.0.format(number).as_bytes()
    }
}

impl Default for IntBuffer {
    fn default() -> IntBuffer {
        IntBuffer::new()
    }
}

impl<'a> StringRef<'a> {
    /// Length of the text in bytes.
    #[inline]
    pub fn len(&self) -> usize {
        match *self {
            StringRef::Int(number) => int_len(number),
            StringRef::Embedded(bytes) | StringRef::Raw(bytes) => bytes.len(),
        }
    }

    /// True if the text is empty.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the text. `buffer` holds it if the string is an integer.
    #[inline]
    pub fn bytes<'b>(&self, buffer: &'b mut IntBuffer) -> &'b [u8]
    where
        'a: 'b,
    {
        match *self {
            StringRef::Int(number) => buffer.0.format(number).as_bytes(),
            StringRef::Embedded(bytes) | StringRef::Raw(bytes) => bytes,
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

    /// Encoding as OBJECT ENCODING reports it.
    pub fn encoding(&self) -> Encoding {
        match self {
            StringRef::Int(_) => Encoding::Int,
            StringRef::Embedded(_) => Encoding::Embedded,
            StringRef::Raw(_) => Encoding::Raw,
        }
    }

    /// Parses the string by the rules of [`parse_int`].
    #[inline]
    pub fn as_int(&self) -> Option<i64> {
        match *self {
            StringRef::Int(number) => Some(number),
            StringRef::Embedded(bytes) | StringRef::Raw(bytes) => parse_int(bytes),
        }
    }

    /// Clones the string and keeps its encoding.
    pub fn to_owned(&self) -> StringValue {
        match *self {
            StringRef::Int(number) => StringValue::Int(number),
            StringRef::Embedded(bytes) => StringValue::Embedded(bytes.into()),
            StringRef::Raw(bytes) => StringValue::Raw(bytes.to_vec()),
        }
    }
}

impl StringValue {
    /// Borrows the string.
    pub fn as_ref(&self) -> StringRef<'_> {
        match self {
            StringValue::Int(number) => StringRef::Int(*number),
            StringValue::Embedded(bytes) => StringRef::Embedded(bytes),
            StringValue::Raw(bytes) => StringRef::Raw(bytes),
            StringValue::Shared(bytes) => StringRef::Raw(bytes),
        }
    }
}

/// Parses an integer by Redis's strict rule: only the text that the number prints as is valid. Blanks, `+`, leading
/// zeros, `-0` and numbers outside `i64` are rejected.
#[inline]
pub fn parse_int(bytes: &[u8]) -> Option<i64> {
    let (negative, digits) = match bytes {
        [b'0'] => return Some(0),
        [b'-', digits @ ..] => (true, digits),
        digits => (false, digits),
    };
    if digits.len() > 19 || !matches!(digits.first(), Some(b'1'..=b'9')) {
        return None;
    }
    // Nineteen digits are less than 10^19, which fits into u64.
    let mut magnitude = 0u64;
    for byte in digits {
        let digit = byte.wrapping_sub(b'0');
        if digit > 9 {
            return None;
        }
        magnitude = magnitude * 10 + u64::from(digit);
    }
    if negative {
        0i64.checked_sub_unsigned(magnitude)
    } else {
        i64::try_from(magnitude).ok()
    }
}

/// Length in bytes of an integer's decimal text.
pub(crate) fn int_len(number: i64) -> usize {
    let digits = number.unsigned_abs().checked_ilog10().unwrap_or(0) as usize + 1;
    digits + usize::from(number < 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn only_the_canonical_text_is_an_integer() {
        for text in [
            "",
            "-",
            "-0",
            "00",
            "01",
            "-01",
            "+1",
            " 1",
            "1 ",
            "1.0",
            "9223372036854775808",
            "-9223372036854775809",
            "99999999999999999999",
            "1a",
        ] {
            assert_eq!(parse_int(text.as_bytes()), None, "{text}");
        }
        for number in [0, 1, -1, 10, i64::MAX, i64::MIN] {
            assert_eq!(parse_int(number.to_string().as_bytes()), Some(number));
        }
    }

    proptest! {
        #[test]
        fn the_length_of_an_integer_is_that_of_its_text(number in any::<i64>(), shift in 0..64u32) {
            let number = number >> shift;
            let string = StringRef::Int(number);
            prop_assert_eq!(string.to_vec(), number.to_string().into_bytes());
            prop_assert_eq!(string.len(), string.to_vec().len());
        }

        #[test]
        fn only_texts_that_numbers_print_as_are_parsed(text in "-?[0-9]{0,20}") {
            let expected = text.parse::<i64>().ok().filter(|number| number.to_string() == text);
            prop_assert_eq!(parse_int(text.as_bytes()), expected);
        }
    }
}
