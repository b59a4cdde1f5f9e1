//! Appends many short pieces to a vector. `Vec` would store its length, check its capacity and call
//! `memcpy` for each piece, which takes longer than copying a few bytes.

use std::mem::MaybeUninit;

/// Number of bytes up to which [`Appender::bytes`] calls no function.
pub const INLINE_COPY: usize = 32;

/// Writes into the spare capacity of a vector. Its methods panic at the end of that capacity.
pub struct Appender<'a> {
    spare: &'a mut [MaybeUninit<u8>],
    /// Invariant: this many bytes at the start of `spare` are initialized.
    len: usize,
}

/// Lets `write` append up to `max_bytes` bytes to `out`.
#[inline(always)]
pub fn append(out: &mut Vec<u8>, max_bytes: usize, write: impl FnOnce(&mut Appender<'_>)) {
    out.reserve(max_bytes);
    let mut appender = Appender {
        spare: out.spare_capacity_mut(),
        len: 0,
    };
    write(&mut appender);
    let appended = appender.len;
    // SAFETY: by the appender's invariant these bytes are within the capacity, and initialized.
    unsafe { out.set_len(out.len() + appended) };
}

/// Appends the line `name:value` to a text.
pub fn push_field(text: &mut String, name: &str, value: &str) {
    // SAFETY: only whole strings are appended, so the text stays UTF-8.
    let bytes = unsafe { text.as_mut_vec() };
    append(bytes, name.len() + value.len() + ":\r\n".len(), |out| {
        out.bytes(name.as_bytes());
        out.array(*b":");
        out.bytes(value.as_bytes());
        out.array(*b"\r\n");
    });
}

impl Appender<'_> {
    /// Appends a fixed number of bytes.
    #[inline(always)]
    pub fn array<const N: usize>(&mut self, bytes: [u8; N]) {
        copy(&mut self.spare[self.len..][..N], &bytes);
        self.len += N;
    }

    /// Appends the first `len` of these bytes. Needs room for all of them, as one move copies them.
    #[inline(always)]
    pub fn first<const N: usize>(&mut self, bytes: &[u8; N], len: usize) {
        assert!(len <= N);
        copy(&mut self.spare[self.len..][..N], bytes);
        self.len += len;
    }

    /// Takes back the last appended byte, if there is one.
    #[inline(always)]
    pub fn pop(&mut self) {
        self.len = self.len.saturating_sub(1);
    }

    /// Appends any number of bytes.
    #[inline(always)]
    pub fn bytes(&mut self, bytes: &[u8]) {
        let target = &mut self.spare[self.len..][..bytes.len()];
        match bytes.len() {
            len if len > INLINE_COPY => copy(target, bytes),
            16.. => copy_ends::<16>(target, bytes),
            8.. => copy_ends::<8>(target, bytes),
            4.. => copy_ends::<4>(target, bytes),
            2.. => copy_ends::<2>(target, bytes),
            1 => copy_ends::<1>(target, bytes),
            0 => {}
        }
        self.len += bytes.len();
    }
}

/// Copies `N` to `2 * N` bytes by two moves, which may overlap.
#[inline(always)]
fn copy_ends<const N: usize>(target: &mut [MaybeUninit<u8>], bytes: &[u8]) {
    let last = bytes.len() - N;
    copy(&mut target[..N], &bytes[..N]);
    copy(&mut target[last..][..N], &bytes[last..][..N]);
}

#[inline(always)]
fn copy(target: &mut [MaybeUninit<u8>], bytes: &[u8]) {
    assert!(target.len() == bytes.len());
    // SAFETY: both have this length, and `target` is borrowed exclusively, so they don't overlap.
    unsafe {
        std::ptr::copy_nonoverlapping(bytes.as_ptr(), target.as_mut_ptr().cast(), bytes.len())
    };
}

/// Appends the `len` bytes at `start` of `source`. Short ranges take one copy of a fixed size, without a call or a branch on
/// their length, if both buffers go on for long enough.
#[inline(always)]
pub fn append_range(out: &mut Vec<u8>, source: &[u8], start: usize, len: usize) {
    const FIXED: usize = 64;
    let before = out.len();
    match (
        source.get(start..start + FIXED),
        out.spare_capacity_mut().first_chunk_mut::<FIXED>(),
    ) {
        // SAFETY: both ranges have `FIXED` bytes, and one is borrowed exclusively. The first `len` of them are then initialized.
        (Some(from), Some(to)) if len <= FIXED => unsafe {
            std::ptr::copy_nonoverlapping(from.as_ptr(), to.as_mut_ptr().cast(), FIXED);
            out.set_len(before + len);
        },
        _ => out.extend_from_slice(&source[start..start + len]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_of_all_lengths_are_copied_whole() {
        for len in 0..70 {
            let (piece, mut out) = (Vec::from_iter(1..=len), b"<".to_vec());
            append(&mut out, piece.len() + 1, |out| {
                out.bytes(&piece);
                out.array(*b">");
            });
            assert_eq!(out, [b"<", &piece[..], b">"].concat());
        }
    }
}
