//! Encodes the basic elements of the RDB format: lengths, numbers and strings.

use std::io;
use std::ops::Range;

use super::format::Version;
use super::lzf;
use engine::packed::element::Element;
use engine::packed::listpack::{Backlens, Listpack};
use engine::value::string::{IntBuffer, StringRef, parse_int};

/// Strings up to this length are never compressed.
const SHORT: usize = 20;
/// Maximum length of the text of a 32-bit integer.
const LONGEST_INTEGER: usize = 11;
/// Longer strings take so long to compress that a writer may leave it to another thread.
const QUICKLY_COMPRESSED: usize = 32 << 10;

/// The strings of a buffer that are still to be compressed. The buffer is valid without that.
#[derive(Debug, Default)]
pub struct Postponed(Vec<PlainString>);

#[derive(Debug)]
struct PlainString {
    /// Offset of the encoded length.
    start: usize,
    text: Range<usize>,
}

impl Postponed {
    /// Follows the insertion of `count` bytes before all strings.
    pub(crate) fn shift(&mut self, count: usize) {
        for string in &mut self.0 {
            string.start += count;
            string.text = string.text.start + count..string.text.end + count;
        }
    }

    /// Passes the buffer `bytes` to `append`, with these strings compressed.
    ///
    /// # Errors
    /// The first error of `append`.
    pub fn compress(
        &self,
        bytes: &[u8],
        mut append: impl FnMut(&[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut done = 0;
        for string in &self.0 {
            let mut packed = Vec::new();
            if Writer::new(&mut packed, Version::V10, true).compressed(&bytes[string.text.clone()])
            {
                if done < string.start {
                    append(&bytes[done..string.start])?;
                }
                append(&packed)?;
                done = string.text.end;
            }
        }
        if done < bytes.len() {
            append(&bytes[done..])?;
        }
        Ok(())
    }
}

/// Appends encoded elements to a buffer.
pub struct Writer<'a> {
    out: &'a mut Vec<u8>,
    version: Version,
    compresses: bool,
    /// True if the whole output stays in memory, as a payload does.
    is_in_memory: bool,
    postponed: Option<&'a mut Postponed>,
    backlens: Backlens,
}

impl<'a> Writer<'a> {
    /// Appends to `out`, for readers of `version`. `compresses` enables the compression of long strings.
    pub fn new(out: &'a mut Vec<u8>, version: Version, compresses: bool) -> Writer<'a> {
        Writer {
            out,
            version,
            compresses,
            is_in_memory: false,
            postponed: None,
            backlens: Backlens::Shortest,
        }
    }

    /// Lists long strings in `postponed`, if it is given, instead of compressing them.
    pub(crate) fn postponing(mut self, postponed: Option<&'a mut Postponed>) -> Self {
        self.postponed = postponed.filter(|_| self.compresses);
        self
    }

    /// Chooses the form of ambiguous elements, for a reader that is known. Otherwise they have the form of Redis 8.8.
    pub(crate) fn with_backlens(mut self, backlens: Backlens) -> Self {
        self.backlens = backlens;
        self
    }

    /// Writes the bytes of a listpack.
    pub(super) fn listpack(&mut self, pack: &Listpack) {
        self.string(&self.backlens.encode(pack));
    }

    /// Declares that the output is not passed on in parts, which enables [`Writer::sparse_string`].
    pub(super) fn in_memory(mut self) -> Self {
        self.is_in_memory = true;
        self
    }

    /// Writes a long string in compressed form if most of its parts are zeros, for which the value itself needs no memory. Only one
    /// part at a time is read. Returns false, and writes nothing, for any other string.
    #[must_use]
    pub(super) fn sparse_string(
        &mut self,
        len: usize,
        read: &dyn Fn(Range<usize>) -> Vec<u8>,
    ) -> bool {
        const ZEROS: &[u8] = &[0; 4096];
        // Redis expands at most 4 GiB.
        if !self.is_in_memory || u32::try_from(len).is_err() {
            return false;
        }
        let mut packed_zeros = Vec::new();
        let is_packed = lzf::compress(ZEROS, ZEROS.len(), &mut packed_zeros);
        assert!(is_packed, "zeros compress");
        let parts = || {
            (0..len)
                .step_by(ZEROS.len())
                .map(|at| read(at..len.min(at + ZEROS.len())))
        };
        let mut packed_len = 0;
        for part in parts() {
            packed_len += if part == ZEROS {
                packed_zeros.len()
            } else {
                lzf::plain_len(part.len())
            };
            if packed_len > len / 2 {
                return false;
            }
        }
        self.out.push(0xc3);
        self.number(packed_len as u64);
        self.number(len as u64);
        // No part refers to an earlier part, so together they are one valid string.
        for part in parts() {
            if part == ZEROS {
                self.raw(&packed_zeros);
            } else {
                lzf::push_plain(&part, self.out);
            }
        }
        true
    }

    /// As [`Writer::sparse_string`], for any string that compression makes shorter.
    #[must_use]
    pub(super) fn compressed_in_parts(
        &mut self,
        len: usize,
        read: &dyn Fn(Range<usize>) -> Vec<u8>,
    ) -> bool {
        const PART_BYTES: usize = 256 << 10;
        if !self.is_in_memory || !self.compresses || u32::try_from(len).is_err() {
            return false;
        }
        let start = self.out.len();
        for at in (0..len).step_by(PART_BYTES) {
            let part = read(at..len.min(at + PART_BYTES));
            if !lzf::compress(&part, part.len(), self.out) {
                lzf::push_plain(&part, self.out);
            }
        }
        let packed_len = self.out.len() - start;
        if packed_len >= len {
            self.out.truncate(start);
            return false;
        }
        self.out.push(0xc3);
        self.number(packed_len as u64);
        self.number(len as u64);
        self.out[start..].rotate_left(packed_len);
        true
    }

    /// True if the whole output stays in memory. All pieces of its value are loaded then.
    pub(super) fn is_in_memory(&self) -> bool {
        self.is_in_memory
    }

    /// Format version of the output.
    pub fn version(&self) -> Version {
        self.version
    }

    /// Length of the buffer, including bytes that were there before.
    pub fn len(&self) -> usize {
        self.out.len()
    }

    /// True if the buffer is empty.
    pub fn is_empty(&self) -> bool {
        self.out.is_empty()
    }

    /// Writes bytes unchanged.
    pub fn raw(&mut self, bytes: &[u8]) {
        self.out.extend_from_slice(bytes);
    }

    /// Writes a time in milliseconds since 1970, in 8 bytes.
    pub fn millis(&mut self, millis: i64) {
        self.raw(&millis.to_le_bytes());
    }

    /// Writes a number in the encoding of lengths.
    pub fn number(&mut self, number: u64) {
        if number < 1 << 6 {
            self.out.push(number as u8);
        } else if number < 1 << 14 {
            self.raw(&[0x40 | (number >> 8) as u8, number as u8]);
        } else if let Ok(number) = u32::try_from(number) {
            self.out.push(0x80);
            self.raw(&number.to_be_bytes());
        } else {
            self.out.push(0x81);
            self.raw(&number.to_be_bytes());
        }
    }

    /// Writes a string, as an integer if it spells one of up to 32 bits, or compressed if that saves space.
    pub fn string(&mut self, bytes: &[u8]) {
        let number = match bytes.len() {
            ..=LONGEST_INTEGER => parse_int(bytes),
            _ => None,
        };
        let is_short = number.is_some_and(|number| self.short_integer(number));
        let postpones = bytes.len() > QUICKLY_COMPRESSED && self.postponed.is_some();
        let compresses = self.compresses && bytes.len() > SHORT && !postpones;
        if is_short || (compresses && self.compressed(bytes)) {
            return;
        }
        let start = self.len();
        self.number(bytes.len() as u64);
        let text = self.len()..self.len() + bytes.len();
        self.raw(bytes);
        if postpones && let Some(postponed) = &mut self.postponed {
            postponed.0.push(PlainString { start, text });
        }
    }

    /// Writes an integer as a string.
    pub fn integer(&mut self, number: i64) {
        if !self.short_integer(number) {
            let mut buffer = IntBuffer::new();
            let text = buffer.format(number);
            self.number(text.len() as u64);
            self.raw(text);
        }
    }

    /// Writes an element of a collection.
    pub fn element(&mut self, element: Element<'_>) {
        match element {
            Element::Int(number) => self.integer(number),
            Element::Bytes(bytes) => self.string(bytes),
        }
    }

    /// Writes the value of a string key.
    pub fn string_value(&mut self, string: StringRef<'_>) {
        match string {
            StringRef::Int(number) => self.integer(number),
            StringRef::Embedded(bytes) | StringRef::Raw(bytes) => self.string(bytes),
        }
    }

    /// Writes the number if it fits 32 bits. Returns false otherwise.
    fn short_integer(&mut self, number: i64) -> bool {
        if let Ok(number) = i8::try_from(number) {
            self.raw(&[0xc0, number as u8]);
        } else if let Ok(number) = i16::try_from(number) {
            self.out.push(0xc1);
            self.raw(&number.to_le_bytes());
        } else if let Ok(number) = i32::try_from(number) {
            self.out.push(0xc2);
            self.raw(&number.to_le_bytes());
        } else {
            return false;
        }
        true
    }

    /// Writes the compressed string if that saves at least 4 bytes, as in Redis. Returns false otherwise.
    fn compressed(&mut self, bytes: &[u8]) -> bool {
        debug_assert!(bytes.len() > SHORT, "short strings are not compressed");
        let mut packed = Vec::with_capacity(bytes.len());
        if !lzf::compress(bytes, bytes.len() - 4, &mut packed) {
            return false;
        }
        self.out.push(0xc3);
        self.number(packed.len() as u64);
        self.number(bytes.len() as u64);
        self.raw(&packed);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rdb::reader::Reader;
    use proptest::prelude::*;

    fn written(compresses: bool, write: impl FnOnce(&mut Writer<'_>)) -> Vec<u8> {
        let mut out = Vec::new();
        write(&mut Writer::new(&mut out, Version::V10, compresses));
        out
    }

    #[test]
    fn the_bytes_match_the_format() {
        for (text, bytes) in [
            (&b"ab"[..], &b"\x02ab"[..]),
            (b"-1", b"\xc0\xff"),
            (b"-01", b"\x03-01"),
            (b"300", b"\xc1\x2c\x01"),
            (b"2147483647", b"\xc2\xff\xff\xff\x7f"),
            (b"2147483648", b"\x0a2147483648"),
        ] {
            assert_eq!(written(true, |writer| writer.string(text)), bytes);
        }
        let long = [b'a'; 100];
        assert!(written(true, |writer| writer.string(&long)).len() < 12);
        assert_eq!(written(false, |writer| writer.string(&long)).len(), 102);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]
        #[test]
        fn postponed_compression_gives_the_same_bytes(
            shapes in prop::collection::vec((0..2 * QUICKLY_COMPRESSED, prop_oneof![Just(2_u16), Just(256)]), 0..5),
            compresses in any::<bool>(),
        ) {
            let write = |writer: &mut Writer<'_>| {
                let mut random = engine::random::Random::new(1);
                for &(len, symbols) in &shapes {
                    writer.string(&Vec::from_iter((0..len).map(|_| random.below(symbols.into()) as u8)));
                }
            };
            let (mut bytes, mut postponed, mut file) = (Vec::new(), Postponed::default(), Vec::<u8>::new());
            write(&mut Writer::new(&mut bytes, Version::V10, compresses).postponing(Some(&mut postponed)));
            postponed.compress(&bytes, |part| io::Write::write_all(&mut file, part)).expect("it is in memory");
            prop_assert!(file == written(compresses, write));
        }
    }

    proptest! {
        #[test]
        fn strings_and_numbers_survive_a_round_trip(
            text in prop_oneof![
                prop::collection::vec(any::<u8>(), 0..200),
                prop::collection::vec(0..3_u8, 0..20_000),
                any::<i64>().prop_map(|number| number.to_string().into_bytes()),
            ],
            number in any::<u64>(),
            shift in 0..64_u32,
        ) {
            let bytes = written(true, |writer| {
                writer.string(&text);
                writer.number(number >> shift);
            });
            let mut reader = Reader::new(&bytes);
            prop_assert_eq!(reader.string().map(|string| string.into_owned()), Ok(text));
            prop_assert_eq!(reader.number(), Ok(number >> shift));
            prop_assert_eq!(reader.left(), 0);
        }
    }
}
