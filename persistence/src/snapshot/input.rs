//! The bytes of a snapshot file, which may be compressed as a whole: by gzip or zstd, or by Valkey 9.2.
//!
//! ```text
//! Valkey's file    "VCS" | version: 1 | codec: 1 for LZ4, 2 for zstd | 0 | content: 1 for RDB | a frame with the snapshot
//! ```
//!
//! As Valkey does, the reader ignores the bytes after its frame.

use super::LoadFault;
use flate2::read::MultiGzDecoder;
use lz4_flex::frame::FrameDecoder;
use std::io::{self, BufRead, BufReader, Chain, Cursor, ErrorKind, Read, Take};
use zstd_safe::{DCtx, DParameter, InBuffer, OutBuffer};

const VALKEY: &[u8] = b"VCS";
const VALKEY_LZ4: &[u8] = b"VCS\x01\x01\x00\x01";
const VALKEY_ZSTD: &[u8] = b"VCS\x01\x02\x00\x01";
const GZIP: &[u8] = b"\x1f\x8b";
const ZSTD: &[u8] = b"\x28\xb5\x2f\xfd";
/// The largest window of zstd, as a power of two: that of `--long=31`. The decoder touches only as much of its window as it has
/// unpacked, so a small file takes little memory whatever its header asks for.
const MAX_ZSTD_WINDOW_LOG: u32 = 31;

/// True for the start of zstd. Parallel compressors begin with a frame that decoders skip.
fn is_zstd(start: &[u8]) -> bool {
    start.starts_with(ZSTD) || matches!(start, [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..])
}

/// True if a file with this beginning is compressed.
pub(super) fn is_compressed(start: &[u8]) -> bool {
    start.starts_with(VALKEY) || start.starts_with(GZIP) || is_zstd(start)
}

/// The bytes of the frame that were taken to find its kind, and the rest of the file. The limit only counts the bytes.
type Packed<R> = Chain<Cursor<Vec<u8>>, Take<R>>;

pub(super) struct Input<R: Read> {
    form: Form<R>,
    /// True after the end of a frame. A decoder would take the bytes after it for another frame.
    has_ended: bool,
}

enum Form<R: Read> {
    Plain(R),
    Lz4(Box<FrameDecoder<Packed<R>>>),
    Gzip(Box<MultiGzDecoder<Packed<R>>>),
    Zstd(ZstdDecoder<Packed<R>>),
}

/// True if the bytes after a snapshot are none, or only the mark that ends a diskless sync. `redis-cli --rdb -` can't remove that
/// mark from a pipe.
pub fn is_empty_or_mark(rest: impl Read) -> io::Result<bool> {
    const MARK_BYTES: usize = 40;
    let mut bytes = Vec::new();
    rest.take(MARK_BYTES as u64 + 1).read_to_end(&mut bytes)?;
    Ok(bytes.is_empty() || bytes.len() == MARK_BYTES && bytes.iter().all(u8::is_ascii_hexdigit))
}

/// The content of a file that may be compressed.
///
/// # Errors
/// The file can't be read, or its compression is unknown.
pub fn unpacked(file: impl Read) -> Result<impl Read, LoadFault> {
    let mut start = Vec::new();
    let rest = Input::open(file, &mut start)?;
    Ok(Cursor::new(start).chain(rest))
}

impl<R: Read> Input<R> {
    /// Finds the form of a file. The bytes of the snapshot that this takes go to the empty `buffer`.
    pub(super) fn open(mut file: R, buffer: &mut Vec<u8>) -> Result<Self, LoadFault> {
        let envelope = VALKEY_LZ4.len() as u64;
        (&mut file).take(envelope).read_to_end(buffer)?;
        let form = if is_compressed(buffer) {
            let start = std::mem::take(buffer);
            let packed = |start| Cursor::new(start).chain(file.take(u64::MAX - envelope));
            match &start[..] {
                VALKEY_LZ4 => Form::Lz4(Box::new(FrameDecoder::new(packed(Vec::new())))),
                VALKEY_ZSTD => Form::Zstd(ZstdDecoder::new(packed(Vec::new()), Frames::First)),
                _ if is_zstd(&start) => Form::Zstd(ZstdDecoder::new(packed(start), Frames::All)),
                _ if start.starts_with(GZIP) => {
                    Form::Gzip(Box::new(MultiGzDecoder::new(packed(start))))
                }
                _ => {
                    return Err(LoadFault::Version(format!(
                        "{} (a compression other than LZ4 and zstd)",
                        start.escape_ascii()
                    )));
                }
            }
        } else {
            Form::Plain(file)
        };
        Ok(Input {
            form,
            has_ended: false,
        })
    }

    /// Number of bytes that were read of a compressed file.
    pub(super) fn compressed_offset(&self) -> Option<u64> {
        let packed = match &self.form {
            Form::Plain(_) => return None,
            Form::Lz4(decoder) => decoder.get_ref(),
            Form::Gzip(decoder) => decoder.get_ref(),
            Form::Zstd(decoder) => decoder.source.get_ref(),
        };
        let (_, file) = packed.get_ref();
        Some(u64::MAX - file.limit())
    }

    /// Reads to the end of the compressed data, where its checksum is. `unparsed` are the bytes that were read beyond the
    /// snapshot. No reader would get to see such bytes, so they are an error.
    pub(super) fn finish(&mut self, unparsed: &[u8]) -> io::Result<()> {
        if matches!(self.form, Form::Plain(_)) || is_empty_or_mark(unparsed.chain(self))? {
            return Ok(());
        }
        Err(io::Error::other(
            "the compressed file has more than one snapshot, or the commands of an AOF: unpack it",
        ))
    }

    pub(super) fn into_file(self) -> R {
        let packed = match self.form {
            Form::Plain(file) => return file,
            Form::Lz4(decoder) => decoder.into_inner(),
            Form::Gzip(decoder) => decoder.into_inner(),
            Form::Zstd(decoder) => decoder.source.into_inner(),
        };
        let (_, file) = packed.into_inner();
        file.into_inner()
    }
}

impl<R: Read> Read for Input<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = match &mut self.form {
            Form::Plain(file) => return file.read(buffer),
            _ if self.has_ended || buffer.is_empty() => return Ok(0),
            Form::Lz4(decoder) => decoder.read(buffer)?,
            Form::Gzip(decoder) => decoder.read(buffer)?,
            Form::Zstd(decoder) => decoder.read(buffer)?,
        };
        self.has_ended = count == 0;
        Ok(count)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Frames {
    First,
    All,
}

struct ZstdDecoder<R> {
    frames: Frames,
    source: BufReader<R>,
    context: DCtx<'static>,
    /// True at the end of a frame.
    is_complete: bool,
}

impl<R: Read> ZstdDecoder<R> {
    fn new(source: R, frames: Frames) -> Self {
        let mut context = DCtx::create();
        context
            .set_parameter(DParameter::WindowLogMax(MAX_ZSTD_WINDOW_LOG))
            .expect("zstd has this window on 64-bit machines");
        ZstdDecoder {
            frames,
            source: BufReader::with_capacity(DCtx::in_size(), source),
            context,
            is_complete: false,
        }
    }

    /// `buffer` must not be empty.
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut output = OutBuffer::around(buffer);
        while output.pos() == 0 {
            if self.is_complete
                && (self.frames == Frames::First || self.source.fill_buf()?.is_empty())
            {
                break;
            }
            let mut input = InBuffer::around(self.source.fill_buf()?);
            let is_at_end = input.src.is_empty();
            let expected_bytes = self
                .context
                .decompress_stream(&mut output, &mut input)
                .map_err(|code| {
                    io::Error::new(ErrorKind::InvalidData, zstd_safe::get_error_name(code))
                })?;
            let used = input.pos();
            self.source.consume(used);
            self.is_complete = expected_bytes == 0;
            if is_at_end && output.pos() == 0 && !self.is_complete {
                return Err(ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(output.pos())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::io::Write;

    /// The files of all kinds with this content.
    fn files(plain: &[u8]) -> [Vec<u8>; 5] {
        let mut lz4 = lz4_flex::frame::FrameEncoder::new(VALKEY_LZ4.to_vec());
        lz4.write_all(plain).unwrap();
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        gzip.write_all(plain).unwrap();
        let frame = |part: &[u8]| {
            let mut frame = Vec::with_capacity(zstd_safe::compress_bound(part.len()));
            zstd_safe::compress(&mut frame, part, 1).unwrap();
            frame
        };
        let zstd = frame(plain);
        let skipped = b"P*M\x18\x02\0\0\0ab".to_vec();
        [
            [&lz4.finish().unwrap()[..], b"further bytes"].concat(),
            [VALKEY_ZSTD, &zstd, b"further bytes"].concat(),
            gzip.finish().unwrap(),
            zstd,
            [
                skipped.clone(),
                frame(&plain[..1]),
                skipped,
                frame(&plain[1..]),
            ]
            .concat(),
        ]
    }

    fn content(file: &[u8]) -> Option<Vec<u8>> {
        let mut bytes = Vec::new();
        let mut input = Input::open(file, &mut bytes).ok()?;
        input.read_to_end(&mut bytes).ok()?;
        input.finish(&[]).ok().map(|()| bytes)
    }

    #[test]
    fn each_window_of_zstd_is_accepted() {
        for window_log in 27..=31 {
            // A header without the content's size, and a last block of four bytes that are not compressed.
            let file = [ZSTD, &[0, (window_log - 10) << 3], b"\x21\0\0data"].concat();
            assert_eq!(content(&file), Some(b"data".to_vec()), "{window_log}");
        }
    }

    proptest! {
        #[test]
        fn each_compression_is_undone_and_damage_causes_no_panic(
            plain in prop::collection::vec(0..4u8, 1..3000),
            place: prop::sample::Index,
            byte: u8,
        ) {
            for mut file in files(&plain) {
                prop_assert_eq!(content(&file), Some(plain.clone()));
                prop_assert_ne!(content(&file[..9]), Some(plain.clone()));
                *place.get_mut(&mut file) = byte;
                content(&file);
            }
        }
    }
}
