//! Decodes the basic elements of the RDB format: lengths, numbers and strings.
//!
//! Invariant: valid data that is cut off fails only with [`FaultKind::Truncated`]. Files are read in blocks that end anywhere,
//! and only that fault makes the caller read another block.

use std::borrow::Cow;

use super::fault::{Fault, FaultKind};
use super::lzf;
use engine::value::string::IntBuffer;

/// A position within RDB data.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
    /// End of the last read that failed because data was missing.
    wanted: usize,
    /// True after a value with an [ambiguous](engine::packed::listpack::Listpack::is_ambiguous) listpack.
    pub(crate) has_read_ambiguous: bool,
}

/// A length, or the encoding of a string that has none.
enum Length {
    Plain(u64),
    Encoded(u8),
}

/// The sizes of a string in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StringSizes {
    pub(crate) plain: usize,
    /// None if it is not compressed.
    pub(crate) packed: Option<usize>,
}

impl<'a> Reader<'a> {
    /// Starts at the beginning of `bytes`.
    pub fn new(bytes: &'a [u8]) -> Reader<'a> {
        Reader {
            bytes,
            at: 0,
            wanted: 0,
            has_read_ambiguous: false,
        }
    }

    /// Number of bytes read.
    pub fn offset(&self) -> usize {
        self.at
    }

    /// Number of bytes left.
    pub fn left(&self) -> usize {
        self.bytes.len() - self.at
    }

    /// After [`FaultKind::Truncated`]: minimum number of bytes that the data must have.
    pub fn wanted(&self) -> usize {
        self.wanted
    }

    /// Creates a fault at this position.
    pub fn fault(&self, kind: FaultKind) -> Fault {
        Fault {
            kind,
            offset: self.at,
        }
    }

    /// Reads `count` bytes.
    pub fn bytes(&mut self, count: usize) -> Result<&'a [u8], Fault> {
        let taken = self.peek(count)?;
        self.at += count;
        Ok(taken)
    }

    /// Returns the next `count` bytes without moving past them. This is the only place that reports missing data.
    fn peek(&mut self, count: usize) -> Result<&'a [u8], Fault> {
        self.bytes[self.at..].get(..count).ok_or_else(|| {
            self.wanted = self.at.saturating_add(count);
            self.fault(FaultKind::Truncated)
        })
    }

    /// Skips `prefix` if it comes next. Errors: the bytes end before that can be decided.
    pub fn skip_prefix(&mut self, prefix: &[u8]) -> Result<bool, Fault> {
        let rest = &self.bytes[self.at..];
        let is_next = rest.iter().zip(prefix).all(|(one, other)| one == other);
        if is_next {
            // Only one further byte is certain to exist if they differ there.
            self.bytes(prefix.len().min(rest.len() + 1))?;
        }
        Ok(is_next)
    }

    /// Reads `N` bytes as an array.
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], Fault> {
        let mut array = [0; N];
        array.copy_from_slice(self.bytes(N)?);
        Ok(array)
    }

    /// Reads one byte.
    pub fn byte(&mut self) -> Result<u8, Fault> {
        Ok(self.array::<1>()?[0])
    }

    /// Reads a time in milliseconds since 1970, stored in 8 bytes.
    pub fn millis(&mut self) -> Result<i64, Fault> {
        Ok(i64::from_le_bytes(self.array()?))
    }

    /// Reads a number that is stored like a length.
    pub fn number(&mut self) -> Result<u64, Fault> {
        let fault = self.fault(FaultKind::Length);
        match self.length()? {
            Length::Plain(number) => Ok(number),
            Length::Encoded(_) => Err(fault),
        }
    }

    /// Reads the number of elements that follow. Errors: they cannot fit the remaining data, as each takes at least `least`
    /// bytes.
    pub fn count(&mut self, least: usize) -> Result<usize, Fault> {
        let fault = self.fault(FaultKind::Length);
        let count = usize::try_from(self.number()?).map_err(|_| fault)?;
        self.peek(count.checked_mul(least).ok_or(fault)?)?;
        Ok(count)
    }

    fn length(&mut self) -> Result<Length, Fault> {
        let fault = self.fault(FaultKind::Length);
        let first = self.byte()?;
        let low = first & 0x3f;
        Ok(match (first >> 6, low) {
            (0, _) => Length::Plain(low.into()),
            (1, _) => Length::Plain(u64::from(low) << 8 | u64::from(self.byte()?)),
            (2, 0) => Length::Plain(u32::from_be_bytes(self.array()?).into()),
            (2, 1) => Length::Plain(u64::from_be_bytes(self.array()?)),
            (2, _) => return Err(fault),
            _ => Length::Encoded(low),
        })
    }

    /// Reads a string in any encoding.
    pub fn string(&mut self) -> Result<Cow<'a, [u8]>, Fault> {
        let start = self.clone();
        let integer = |number: i64| {
            let mut buffer = IntBuffer::new();
            Ok(Cow::Owned(buffer.format(number).to_vec()))
        };
        match self.length()? {
            Length::Plain(length) => {
                let length = usize::try_from(length).map_err(|_| start.fault(FaultKind::Length))?;
                self.bytes(length).map(Cow::Borrowed)
            }
            Length::Encoded(0) => integer(i8::from_le_bytes(self.array()?).into()),
            Length::Encoded(1) => integer(i16::from_le_bytes(self.array()?).into()),
            Length::Encoded(2) => integer(i32::from_le_bytes(self.array()?).into()),
            Length::Encoded(3) => self.compressed(&start).map(Cow::Owned),
            Length::Encoded(_) => Err(start.fault(FaultKind::StringEncoding)),
        }
    }

    /// Reads all that precedes the bytes of a string. Returns None, and reads nothing, for a string that is stored as an integer.
    pub(crate) fn string_sizes(&mut self) -> Result<Option<StringSizes>, Fault> {
        let start = self.at;
        Ok(match self.length()? {
            Length::Plain(length) => Some(StringSizes {
                plain: length as usize,
                packed: None,
            }),
            Length::Encoded(3) => Some(StringSizes {
                packed: Some(self.number()? as usize),
                plain: self.number()? as usize,
            }),
            Length::Encoded(_) => {
                self.at = start;
                None
            }
        })
    }

    /// Skips a string without decoding it.
    pub fn skip_string(&mut self) -> Result<(), Fault> {
        let fault = self.fault(FaultKind::Length);
        let length = match self.length()? {
            Length::Plain(length) => length,
            Length::Encoded(0) => 1,
            Length::Encoded(1) => 2,
            Length::Encoded(2) => 4,
            Length::Encoded(3) => {
                let packed = self.number()?;
                self.number()?;
                packed
            }
            Length::Encoded(_) => {
                let kind = FaultKind::StringEncoding;
                return Err(Fault { kind, ..fault });
            }
        };
        let length = usize::try_from(length).map_err(|_| fault)?;
        self.bytes(length).map(drop)
    }

    fn compressed(&mut self, start: &Reader<'a>) -> Result<Vec<u8>, Fault> {
        let packed = self.count(1)?;
        let fault = start.fault(FaultKind::Compression);
        let length = usize::try_from(self.number()?).map_err(|_| fault)?;
        lzf::decompress(self.bytes(packed)?, length).ok_or(fault)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> Result<Vec<u8>, Fault> {
        let mut reader = Reader::new(bytes);
        let string = reader.string()?.into_owned();
        assert_eq!(reader.left(), 0);
        Ok(string)
    }

    #[test]
    fn strings_are_read_in_all_encodings() {
        for (bytes, text) in [
            (&b"\x02ab"[..], &b"ab"[..]),
            (b"\x40\x02ab", b"ab"),
            (b"\x80\0\0\0\x02ab", b"ab"),
            (b"\x81\0\0\0\0\0\0\0\x02ab", b"ab"),
            (b"\xc0\xff", b"-1"),
            (b"\xc1\0\x80", b"-32768"),
            (b"\xc2\xff\xff\xff\x7f", b"2147483647"),
            (b"\xc3\x05\x15\0a\xe0\x0b\0", &[b'a'; 21]),
        ] {
            assert_eq!(read(bytes).as_deref(), Ok(text), "{bytes:?}");
        }
    }

    #[test]
    fn faults_contain_their_position() {
        for (bytes, kind, offset) in [
            (&b""[..], FaultKind::Truncated, 0),
            (b"\x02a", FaultKind::Truncated, 1),
            (b"\x82", FaultKind::Length, 0),
            (b"\xc4", FaultKind::StringEncoding, 0),
            (b"\xc0", FaultKind::Truncated, 1),
            (b"\xc3\x05\x16\0a\xe0\x0b\0", FaultKind::Compression, 0),
            (b"\xc3\x06\x15\0a", FaultKind::Truncated, 2),
            (
                b"\x81\xff\xff\xff\xff\xff\xff\xff\xff",
                FaultKind::Truncated,
                9,
            ),
        ] {
            assert_eq!(read(bytes), Err(Fault { kind, offset }), "{bytes:?}");
        }
    }
}
