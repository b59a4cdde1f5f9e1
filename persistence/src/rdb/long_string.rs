//! Reads a string in parts, so that neither its stored nor its expanded form has to be in memory as a whole.

use super::fault::{Fault, FaultKind};
use super::lzf;
use super::reader::{Reader, StringSizes};

/// About the bytes of a part.
const PART_BYTES: usize = if cfg!(test) { 1000 } else { 128 << 10 };
/// Compressed bytes that suffice for a part. In the worst case each byte is a run of its own.
const PACKED_BYTES: usize = 2 * PART_BYTES + lzf::LONGEST_RUN;

/// The state between two parts.
#[derive(Clone, Debug, Default)]
pub(crate) struct LongString {
    left: StringSizes,
    /// The latest bytes, to which compressed data may refer.
    window: Vec<u8>,
}

impl LongString {
    /// Begins a string whose sizes were just read.
    pub(crate) fn new(sizes: StringSizes) -> LongString {
        LongString {
            left: sizes,
            window: Vec::new(),
        }
    }

    /// Reads the next part; None after the last one. An error leaves the state as it was.
    pub(crate) fn next_part(&mut self, reader: &mut Reader<'_>) -> Result<Option<Vec<u8>>, Fault> {
        let fault = reader.fault(FaultKind::Compression);
        let len = self.left.plain.min(PART_BYTES);
        let part = match self.left.packed {
            None | Some(0) if len == 0 => return Ok(None),
            None => reader.bytes(len)?.to_vec(),
            Some(_) if len == 0 => return Err(fault),
            Some(packed) => {
                let start = reader.clone();
                let input = reader.bytes(packed.min(PACKED_BYTES))?;
                let mut out = self.window.clone();
                let known = out.len();
                let rest = lzf::unpack(
                    input,
                    known + len,
                    known.saturating_add(self.left.plain),
                    &mut out,
                )
                .ok_or(fault)?;
                let used = input.len() - rest.len();
                *reader = start;
                reader.bytes(used)?;
                self.left.packed = Some(packed - used);
                self.window = out[out.len().saturating_sub(lzf::REACH)..].to_vec();
                out.split_off(known)
            }
        };
        self.left.plain -= part.len();
        Ok(Some(part))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rdb::format::Version;
    use crate::rdb::writer::Writer;
    use engine::random::Random;

    fn read_in_parts(reader: &mut Reader<'_>) -> Result<Vec<u8>, Fault> {
        let mut string = LongString::new(reader.string_sizes()?.expect("it is no integer"));
        let mut all = Vec::new();
        while let Some(part) = string.next_part(reader)? {
            assert!(part.len() < 2 * PART_BYTES);
            all.extend(part);
        }
        Ok(all)
    }

    #[test]
    fn parts_equal_the_whole_string_even_if_it_is_damaged() {
        let mut random = Random::new(82);
        for round in 0..200 {
            let letters = 1 + random.below(20);
            let text =
                Vec::from_iter((0..50 + random.below(30_000)).map(|_| random.below(letters) as u8));
            let mut bytes = Vec::new();
            Writer::new(&mut bytes, Version::V10, round % 4 > 0).string(&text);
            assert_eq!(read_in_parts(&mut Reader::new(&bytes)), Ok(text));
            let reach = if round % 3 == 0 {
                6
            } else {
                bytes.len() as u64 - 1
            };
            bytes[1 + random.below(reach) as usize] = random.next_u64() as u8;
            let whole = Reader::new(&bytes).string().ok().map(Vec::from);
            assert_eq!(read_in_parts(&mut Reader::new(&bytes)).ok(), whole);
        }
    }
}
