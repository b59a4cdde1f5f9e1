//! Parsing of bit offsets.

use engine::command::error::CommandError;
use engine::limits::Limits;
use engine::value::string::parse_int;

/// Bit offset within the longest string that `proto-max-bulk-len` allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct BitOffset(pub u64);

impl BitOffset {
    const REFUSED: CommandError =
        CommandError::new("ERR bit offset is not an integer or out of range");

    /// Parses an offset in bits. Errors: not an integer, negative, or beyond the longest string.
    pub(super) fn parse(word: &[u8], limits: &Limits) -> Result<Self, CommandError> {
        Self::parse_scaled(word, 1, limits)
    }

    /// Like [`BitOffset::parse`]; a number after `#` counts integers of `width` bits.
    pub(super) fn parse_in_fields(
        word: &[u8],
        width: u32,
        limits: &Limits,
    ) -> Result<Self, CommandError> {
        match word {
            [b'#', number @ ..] => Self::parse_scaled(number, width.into(), limits),
            number => Self::parse_scaled(number, 1, limits),
        }
    }

    fn parse_scaled(word: &[u8], scale: i64, limits: &Limits) -> Result<Self, CommandError> {
        let offset = parse_int(word)
            .and_then(|number| number.checked_mul(scale))
            .ok_or(Self::REFUSED)?;
        let offset = u64::try_from(offset).map_err(|_| Self::REFUSED)?;
        if offset >> 3 < limits.max_bulk {
            Ok(BitOffset(offset))
        } else {
            Err(Self::REFUSED)
        }
    }

    /// Index of the byte that contains the bit.
    pub(super) fn byte(self) -> usize {
        (self.0 >> 3) as usize
    }

    /// Mask of the bit within its byte.
    pub(super) fn mask(self) -> u8 {
        0x80 >> (self.0 & 7)
    }
}
