//! The codec of compressed nodes: zstd, after the hex digits were taken out; see [`super::hex`].
//!
//! ```text
//! frames   bytes of the text 2 | zstd frame of the text | zstd frame of the digits, if there are any
//! ```
//!
//! Shares of the plain size, and microseconds to compress and to expand a node:
//!
//! | | 8 KiB of Sidekiq's jobs | 4 KiB of a shop's events |
//! |---|---|---|
//! | LZ4 | 0.47, 10, 3 | 0.81, 7, 2 |
//! | LZ4 without the digits | 0.35, 16, 5 | 0.62, 10, 3 |
//! | zstd 1 | 0.32, 23, 11 | 0.60, 20, 9 |
//! | zstd 1 without the digits | 0.28, 28, 11 | 0.52, 27, 9 |
//!
//! Each thread that needs them keeps zstd's contexts, of about 60 KiB to compress and 95 KiB to expand. No output depends on their
//! earlier use.

use std::cell::RefCell;

use zstd_safe::{CCtx, CParameter, DCtx};

use super::hex::{self, Parts};

/// The fastest level that codes frequent bytes in fewer bits. Level 3 gains less than a hundredth.
const TEXT_LEVEL: i32 = 1;
/// A level that only finds repetitions, such as the id of a session. All values of digits are equally frequent.
const DIGITS_LEVEL: i32 = -1;
/// Binary logarithm of the number of places in zstd's hash table. More would double the context, and gain nothing in a node.
const HASH_LOG: u32 = 11;

/// Number of bytes that are sampled to recognize random data.
const SAMPLES: usize = 256;
/// Number of different values among the samples above which a node is not tried. Random bytes have about 162, and texts under 90.
const MAX_DIFFERENT_SAMPLES: usize = 140;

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

/// Returns the frames, or None if they would be longer than `bytes`.
pub(super) fn compress(bytes: &[u8]) -> Option<Vec<u8>> {
    if looks_random(bytes) {
        return None;
    }
    let Parts { text, digits } = Parts::of(bytes);
    let text_bytes = u16::try_from(text.len()).ok()?.to_le_bytes();
    let mut frames = vec![0; bytes.len()];
    *frames.first_chunk_mut()? = text_bytes;
    let mut len = text_bytes.len();
    len += write_frame(&text, TEXT_LEVEL, &mut frames[len..])?;
    if !digits.is_empty() {
        len += write_frame(&digits, DIGITS_LEVEL, &mut frames[len..])?;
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

/// Returns the `size` bytes for which [`compress`] has returned `frames`.
pub(super) fn expand(frames: &[u8], size: usize) -> Vec<u8> {
    let (text_bytes, frames) = frames.split_first_chunk().expect("they have a header");
    let text_bytes = usize::from(u16::from_le_bytes(*text_bytes));
    let mut parts = Vec::with_capacity(text_bytes + size / 2);
    EXPANDER
        .with_borrow_mut(|context| context.decompress(&mut parts, frames))
        .expect("zstd has written these frames");
    let (text, digits) = parts.split_at(text_bytes);
    let mut bytes = Vec::with_capacity(size);
    hex::join(text, digits, &mut bytes);
    bytes
}
