//! The part of CBOR (RFC 8949) in which RedisJSON stores documents: JSON's types with definite lengths, and arrays of one type of
//! number as tagged byte strings (RFC 8746).
//!
//! ```text
//! item  major type: 3 bits | 5 bits: the argument, or 24 to 27 if it follows in 1, 2, 4 or 8 bytes | content
//! ```

use engine::table::HashSeed;
use engine::value::json::{Builder, Kind, MOST_LEVELS, Node, Number, Precision};

const UNSIGNED: u8 = 0;
const NEGATIVE: u8 = 1;
const BYTES: u8 = 2;
const TEXT: u8 = 3;
const ARRAY: u8 = 4;
const MAP: u8 = 5;
const TAG: u8 = 6;
const SIMPLE: u8 = 7;

/// Decodes a document. None if it is damaged.
pub(super) fn read(bytes: &[u8], seed: HashSeed) -> Option<Node> {
    // Positions in a document have 32 bits.
    u32::try_from(bytes.len()).ok()?;
    let mut decoder = Decoder {
        rest: bytes,
        builder: Builder::new(seed),
    };
    decoder.value()?;
    decoder.rest.is_empty().then(|| decoder.builder.finish())
}

struct Decoder<'a> {
    rest: &'a [u8],
    builder: Builder,
}

impl<'a> Decoder<'a> {
    fn take(&mut self, count: u64) -> Option<&'a [u8]> {
        self.rest.split_off(..usize::try_from(count).ok()?)
    }

    /// Reads the major type, the five bits after it, and the argument.
    fn head(&mut self) -> Option<(u8, u8, u64)> {
        let first = *self.rest.split_off_first()?;
        let argument = match first & 31 {
            small @ ..24 => small.into(),
            size @ 24..28 => self.take(1 << (size - 24))?.iter().fold(0, append_byte),
            _ => return None,
        };
        Some((first >> 5, first & 31, argument))
    }

    fn string(&mut self, expected: u8) -> Option<&'a [u8]> {
        let (major, _, length) = self.head()?;
        self.take(length).filter(|_| major == expected)
    }

    fn value(&mut self) -> Option<()> {
        let finite = |number: f64| number.is_finite().then_some(Number::Float(number));
        match self.head()? {
            (UNSIGNED, _, number) => self.builder.number(number.into()),
            (NEGATIVE, _, number) => self
                .builder
                .number(Number::Signed(!i64::try_from(number).ok()?)),
            (TEXT, _, length) => {
                let text = self.take(length)?;
                self.builder.string(str::from_utf8(text).ok()?);
            }
            (ARRAY | MAP | TAG, ..) if self.builder.levels() == MOST_LEVELS => return None,
            (ARRAY, _, count) => self.container(Kind::Array, count)?,
            (MAP, _, count) => self.container(Kind::Object, count)?,
            (TAG, _, tag) => self.numbers(tag)?,
            (SIMPLE, which @ (20 | 21), _) => self.builder.boolean(which == 21),
            (SIMPLE, 22, _) => self.builder.null(),
            (SIMPLE, 25, bits) => self.builder.number(finite(float(bits, Precision::Half))?),
            (SIMPLE, 26, bits) => self.builder.number(finite(float(bits, Precision::Single))?),
            (SIMPLE, 27, bits) => self.builder.number(finite(float(bits, Precision::Double))?),
            _ => return None,
        }
        Some(())
    }

    fn container(&mut self, kind: Kind, count: u64) -> Option<()> {
        self.builder.begin(kind);
        for _ in 0..count {
            if kind == Kind::Object {
                let name = self.string(TEXT)?;
                self.builder.name(str::from_utf8(name).ok()?);
            }
            self.value()?;
        }
        self.builder.end();
        Some(())
    }

    /// Reads an array of little-endian numbers.
    fn numbers(&mut self, tag: u64) -> Option<()> {
        const SIGNED: u64 = 8;
        let (width, precision) = match tag {
            64 | 69..=72 | 77..=79 => (1 << (tag & 3), None),
            84 => (2, Some(Precision::Half)),
            85 => (4, Some(Precision::Single)),
            86 => (8, Some(Precision::Double)),
            65536 => (2, Some(Precision::Brain)),
            _ => return None,
        };
        let bytes = self
            .string(BYTES)
            .filter(|bytes| bytes.len().is_multiple_of(width))?;
        self.builder.begin(Kind::Array);
        for number in bytes.chunks(width) {
            let (bits, unused) = (number.iter().rfold(0, append_byte), 64 - 8 * width);
            self.builder.number(match precision {
                Some(precision) => Number::Float(precision.round(float(bits, precision))?),
                None if tag & SIGNED != 0 => Number::Signed((bits << unused) as i64 >> unused),
                None => bits.into(),
            });
        }
        self.builder.end();
        Some(())
    }
}

fn append_byte(number: u64, byte: &u8) -> u64 {
    number << 8 | u64::from(*byte)
}

fn float(bits: u64, precision: Precision) -> f64 {
    match precision {
        Precision::Double => f64::from_bits(bits),
        Precision::Single => f32::from_bits(bits as u32).into(),
        Precision::Brain => float(bits << 16, Precision::Single),
        Precision::Half if bits & 0x7c00 == 0x7c00 => f64::NAN,
        // The same fields in 32 bits, where the exponent's bias is 127 instead of 15.
        Precision::Half => {
            float(
                (bits & 0x8000) << 16 | (bits & 0x7fff) << 13,
                Precision::Single,
            ) * 2_f64.powi(112)
        }
    }
}
