//! The bytes of a snapshot file. Valkey 9.2 may compress them as a whole:
//!
//! ```text
//! file    "VCS" | version: 1 | codec: 1 for LZ4 | 0 | content: 1 for RDB | an LZ4 frame with the snapshot
//! ```

use super::LoadFault;
use lz4_flex::frame::FrameDecoder;
use std::io::{self, Read, Take};

/// First bytes of a compressed file.
pub(super) const COMPRESSED: &[u8] = b"VCS";
const LZ4_ENVELOPE: &[u8] = b"VCS\x01\x01\x00\x01";

pub(super) enum Input<R: Read> {
    Plain(R),
    /// The limit only counts the bytes.
    Lz4(Box<FrameDecoder<Take<R>>>),
}

impl<R: Read> Input<R> {
    /// Finds the form of a file. The bytes of the snapshot that this takes go to the empty `buffer`.
    pub(super) fn open(mut file: R, buffer: &mut Vec<u8>) -> Result<Self, LoadFault> {
        let envelope = LZ4_ENVELOPE.len() as u64;
        (&mut file).take(envelope).read_to_end(buffer)?;
        if !buffer.starts_with(COMPRESSED) {
            return Ok(Input::Plain(file));
        }
        if buffer != LZ4_ENVELOPE {
            return Err(LoadFault::Version(format!(
                "{} (a compression other than LZ4)",
                buffer.escape_ascii()
            )));
        }
        buffer.clear();
        Ok(Input::Lz4(Box::new(FrameDecoder::new(
            file.take(u64::MAX - envelope),
        ))))
    }

    /// Number of bytes that were read of a compressed file.
    pub(super) fn compressed_offset(&self) -> Option<u64> {
        match self {
            Input::Plain(_) => None,
            Input::Lz4(frame) => Some(u64::MAX - frame.get_ref().limit()),
        }
    }

    /// Reads to the end of a frame, where its checksum is.
    pub(super) fn finish(&mut self) -> io::Result<()> {
        match self {
            Input::Plain(_) => Ok(()),
            Input::Lz4(frame) => io::copy(frame, &mut io::sink()).map(drop),
        }
    }

    pub(super) fn into_file(self) -> R {
        match self {
            Input::Plain(file) => file,
            Input::Lz4(frame) => frame.into_inner().into_inner(),
        }
    }

    pub(super) fn bytes(&mut self) -> &mut dyn Read {
        match self {
            Input::Plain(file) => file,
            Input::Lz4(frame) => frame,
        }
    }
}
