//! The codec of compressed nodes: zstd for each of the two [parts](super::parts) of a listpack.
//!
//! ```text
//! frames   bytes of the text 2 | zstd frame of the text | zstd frame of the noise, if there is any
//! ```
//!
//! Shares of the plain size that the candidates leave:
//!
//! | | 8 KiB of Sidekiq's jobs | 4 KiB of a shop's events |
//! |---|--:|--:|
//! | LZ4, which is three times as fast | 0.47 | 0.81 |
//! | LZ4, with hex digits apart | 0.35 | 0.62 |
//! | zstd | 0.32 | 0.60 |
//! | zstd, with hex digits apart | 0.28 | 0.52 |
//! | zstd, with all noise apart | 0.26 | 0.42 |
//!
//! Each thread that needs them keeps zstd's contexts, of about 60 KiB to compress and 95 KiB to expand. No output depends on their
//! earlier use.

use std::cell::RefCell;

use zstd_safe::{CCtx, CParameter, DCtx};

use super::parts::{self, Parts, Rest};
use crate::packed::listpack::Listpack;

/// The fastest level that codes frequent bytes in fewer bits. Level 3 gains less than a hundredth.
const TEXT_LEVEL: i32 = 1;
/// A level that only finds repetitions, such as the id of a session. All bytes of the noise are about equally frequent.
const NOISE_LEVEL: i32 = -1;
/// Binary logarithm of the number of places in zstd's hash table. More would double the context, and gain nothing in a node.
const HASH_LOG: u32 = 11;

/// Number of bytes that are sampled to recognize random data.
const SAMPLES: usize = 128;
/// Number of different values among the samples above which a node is not tried. Random bytes have about 101, and texts under 70.
const MAX_DIFFERENT_SAMPLES: usize = 88;

thread_local! {
    static COMPRESSOR: RefCell<CCtx<'static>> = RefCell::new(CCtx::create());
    static EXPANDER: RefCell<DCtx<'static>> = RefCell::new(DCtx::create());
}

/// True if the bytes seem to be compressed or encrypted already. zstd would need fifty times as long to find that out.
fn looks_random(bytes: &[u8]) -> bool {
    let mut is_seen = [false; 256];
    // An even step would often meet the same few places of equally long elements.
    let samples = bytes
        .iter()
        .step_by((bytes.len() / SAMPLES).saturating_sub(1) | 1);
    samples
        .take(SAMPLES)
        .for_each(|byte| is_seen[usize::from(*byte)] = true);
    is_seen.into_iter().filter(|is_seen| *is_seen).count() > MAX_DIFFERENT_SAMPLES
}

/// Returns the frames, or None if the listpack does not suit the codec.
pub(super) fn compress(pack: &Listpack) -> Option<Vec<u8>> {
    if looks_random(pack.bytes()) {
        return None;
    }
    let Parts { text, noise } = Parts::of(pack)?;
    let text_bytes = u16::try_from(text.len()).ok()?.to_le_bytes();
    let mut frames = vec![0; pack.bytes().len()];
    *frames.first_chunk_mut()? = text_bytes;
    let mut len = text_bytes.len();
    len += write_frame(&text, TEXT_LEVEL, &mut frames[len..])?;
    if !noise.is_empty() {
        len += write_frame(&noise, NOISE_LEVEL, &mut frames[len..])?;
    }
    frames.truncate(len);
    Some(frames)
}

/// Returns the length of the frame, or None if `room` is too short.
fn write_frame(bytes: &[u8], level: i32, room: &mut [u8]) -> Option<usize> {
    COMPRESSOR.with_borrow_mut(|context| {
        // After a frame that did not fit, zstd would refuse the parameters.
        context.reset(zstd_safe::ResetDirective::SessionOnly).ok()?;
        context
            .set_parameter(CParameter::CompressionLevel(level))
            .ok()?;
        context.set_parameter(CParameter::HashLog(HASH_LOG)).ok()?;
        context.compress2(room, bytes).ok()
    })
}

/// Returns the listpack of `size` bytes for which [`compress`] has returned `frames`.
pub(super) fn expand(frames: &[u8], size: usize) -> Listpack {
    let (text_bytes, frames) = frames.split_first_chunk().expect("they have a header");
    let text_bytes = usize::from(u16::from_le_bytes(*text_bytes));
    // No element has more noise than half of its bytes.
    let mut parts = Vec::with_capacity(text_bytes + size / 2);
    EXPANDER
        .with_borrow_mut(|context| context.decompress(&mut parts, frames))
        .expect("zstd has written these frames");
    let (text, noise) = parts.split_at(text_bytes);
    parts::join(Rest { text, noise }, size)
}
