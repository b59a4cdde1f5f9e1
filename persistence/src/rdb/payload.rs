//! Payload of DUMP and RESTORE: one value, followed by a version and a checksum. See [`super::format`].

use super::crc64::crc64;
use super::fault::{Fault, FaultKind};
use super::format::{ValueType, Version};
use super::reader::Reader;
use super::values::{self, Maker};
use super::writer::Writer;
use engine::value::{Value, ValueRef};

/// Size of the version and the checksum in bytes.
const FOOTER: usize = 10;

/// Encodes a value, in `version` or the first later one that can represent it.
pub fn dump(value: ValueRef<'_>, version: Version, compresses: bool) -> Vec<u8> {
    let version = values::version_for(value, version);
    let layout = values::layout(value, version);
    let mut payload = vec![layout.code()];
    values::write(value, &mut Writer::new(&mut payload, version, compresses));
    payload.extend_from_slice(&version.0.to_le_bytes());
    payload.extend_from_slice(&crc64(0, &payload).to_le_bytes());
    payload
}

/// Parts of the footer that are verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check {
    /// The version and the checksum.
    Whole,
    /// Only the version.
    Version,
}

/// Returns the type and the value without the footer. Errors: an unknown version, or a wrong checksum.
pub fn verify(payload: &[u8], check: Check) -> Result<&[u8], Fault> {
    let fault = |offset| Fault {
        kind: FaultKind::Payload,
        offset,
    };
    let end = payload.len().checked_sub(FOOTER).ok_or(fault(0))?;
    let (summed, checksum) = payload.split_at(payload.len() - 8);
    let value = &summed[..end];
    let is_known =
        version_of(payload).is_some_and(|it| it <= Version::NEWEST || it == Version::VALKEY);
    let is_whole = check == Check::Version || crc64(0, summed).to_le_bytes() == *checksum;
    if is_known && is_whole {
        Ok(value)
    } else {
        Err(fault(end))
    }
}

/// Returns the version in the footer of a payload; None if it is too short for one.
pub fn version_of(payload: &[u8]) -> Option<Version> {
    let [low, high, ..] = payload.last_chunk::<FOOTER>()?;
    Some(Version(u16::from_le_bytes([*low, *high])))
}

/// Decodes a value that begins with its type. Ignores any data after it, as Redis does.
pub fn read(value: &[u8], maker: &mut Maker<'_>) -> Result<Value, Fault> {
    read_version(value, None, maker)
}

/// As [`read`], for a value from a payload of this version. Valkey gives one number of a type another meaning than Redis.
pub fn read_version(
    value: &[u8],
    version: Option<Version>,
    maker: &mut Maker<'_>,
) -> Result<Value, Fault> {
    let mut reader = Reader::new(value);
    let fault = |code| Fault {
        kind: FaultKind::ValueType(code),
        offset: 0,
    };
    let code = reader.byte()?;
    values::read(
        layout_of(code, version).ok_or(fault(code))?,
        &mut reader,
        maker,
    )
}

/// Returns the type that `code` stands for in a payload of this version; None if it is unknown.
pub fn layout_of(code: u8, version: Option<Version>) -> Option<ValueType> {
    match version {
        Some(Version::VALKEY) => ValueType::from_valkey_code(code),
        _ => ValueType::from_code(code),
    }
}

#[cfg(test)]
mod tests;
