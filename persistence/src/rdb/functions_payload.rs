//! Payload of FUNCTION DUMP and FUNCTION RESTORE: the sources of libraries, followed by a version and a checksum.

use super::fault::Fault;
use super::format::{Version, opcode};
use super::payload::{Check, seal, verify};
use super::reader::Reader;
use super::writer::Writer;

/// Encodes libraries with these sources.
pub fn dump<'s>(sources: impl Iterator<Item = &'s [u8]>, version: Version) -> Vec<u8> {
    let mut payload = Vec::new();
    let mut writer = Writer::new(&mut payload, version, true);
    for source in sources {
        writer.raw(&[opcode::FUNCTION]);
        writer.string(source);
    }
    seal(payload, version)
}

/// Decodes the sources. `None` if the payload contains something else. Errors: a wrong version or checksum, or truncated data.
pub fn read(payload: &[u8]) -> Result<Option<Vec<Vec<u8>>>, Fault> {
    let mut reader = Reader::new(verify(payload, Check::Whole)?);
    let mut sources = Vec::new();
    while reader.left() > 0 {
        if reader.byte()? != opcode::FUNCTION {
            return Ok(None);
        }
        sources.push(reader.string()?.into_owned());
    }
    Ok(Some(sources))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dumped_libraries_can_be_read() {
        let sources: [&[u8]; 2] = [b"#!lua name=a\n", b"#!lua name=b\n"];
        let mut payload = dump(sources.into_iter(), Version(10));
        assert_eq!(read(&payload).unwrap().unwrap(), sources);
        payload[1] ^= 1;
        assert!(read(&payload).is_err());
    }
}
