//! The allocation of a packed hash, which owns a reference to its shape.
//!
//! ```text
//! | flags and size: u32 | fields: u16 | address of the shape: 6 bytes, if flagged | the fields | unused capacity |
//! ```
//!
//! Invariant: if the flag [`HAS_SHAPE`] is set, the address is from `Arc::into_raw`, and the block owns that reference.

use std::mem::ManuallyDrop;
use std::ops::Range;
use std::ptr;
use std::sync::Arc;

use crate::defrag::Mover;
use crate::table::cell::short_address;
use crate::table::size_class::size_class;
use crate::thin::ThinBytes;
use crate::value::hash::shape::Shape;

/// A bit of the header.
#[derive(Clone, Copy)]
pub(super) struct Flag(u32);

const HAS_SHAPE: Flag = Flag(1 << 31);
/// A hash with a shape has fields whose names the shape lacks.
pub(super) const HAS_OWN_NAMES: Flag = Flag(1 << 30);
/// See [`super::Packed::is_wide`].
pub(super) const IS_WIDE: Flag = Flag(1 << 29);
/// Greatest size in bytes, which is also its mask in the header.
pub(super) const MAX_BYTES: usize = (1 << 28) - 1;

const COUNT_AT: usize = 4;
const SHAPE_AT: usize = 6;
const ADDRESS_BYTES: usize = 6;

/// The bytes of a packed hash.
pub(super) struct Block(ThinBytes);

impl Block {
    /// Creates a block with the bytes of `count` fields.
    pub(super) fn new(shape: Option<Arc<Shape>>, count: u16, fields: &[u8]) -> Block {
        let start = SHAPE_AT + shape.as_ref().map_or(0, |_| ADDRESS_BYTES);
        let size = start + fields.len();
        assert!(size <= MAX_BYTES, "the caller has checked the size");
        let mut bytes = Vec::with_capacity(size_class(size));
        let flags = shape.as_ref().map_or(0, |_| HAS_SHAPE.0);
        bytes.extend_from_slice(&(flags | size as u32).to_le_bytes());
        bytes.extend_from_slice(&count.to_le_bytes());
        if let Some(shape) = shape {
            bytes.extend_from_slice(&short_address(Arc::into_raw(shape)));
        }
        bytes.extend_from_slice(fields);
        Block(bytes.into())
    }

    #[inline(always)]
    fn word(&self) -> u32 {
        u32::from_le_bytes(*self.0.first_chunk().expect("a block has a header"))
    }

    #[inline(always)]
    fn set_word(&mut self, word: u32) {
        self.0[..COUNT_AT].copy_from_slice(&word.to_le_bytes());
    }

    #[inline(always)]
    pub(super) fn has(&self, flag: Flag) -> bool {
        self.word() & flag.0 != 0
    }

    #[inline]
    pub(super) fn set(&mut self, flag: Flag, is_set: bool) {
        self.set_word(self.word() & !flag.0 | if is_set { flag.0 } else { 0 });
    }

    /// Number of fields.
    #[inline(always)]
    pub(super) fn count(&self) -> u16 {
        u16::from_le_bytes([self.0[COUNT_AT], self.0[COUNT_AT + 1]])
    }

    #[inline]
    pub(super) fn set_count(&mut self, count: u16) {
        self.0[COUNT_AT..SHAPE_AT].copy_from_slice(&count.to_le_bytes());
    }

    /// Position of the fields in the allocation.
    #[inline(always)]
    fn extent(&self) -> Range<usize> {
        let start = SHAPE_AT + usize::from(self.has(HAS_SHAPE)) * ADDRESS_BYTES;
        start..self.word() as usize & MAX_BYTES
    }

    #[inline(always)]
    pub(super) fn fields(&self) -> &[u8] {
        &self.0[self.extent()]
    }

    /// Gives a range of the fields' bytes the length `len`, and returns these bytes for the caller to fill.
    #[inline(always)]
    pub(super) fn splice(&mut self, range: Range<usize>, len: usize) -> &mut [u8] {
        let at = self.extent().start + range.start;
        if range.len() != len {
            self.resize_gap(at, range.len(), len);
        }
        &mut self.0[at..at + len]
    }

    fn resize_gap(&mut self, at: usize, old_len: usize, new_len: usize) {
        let old_size = self.extent().end;
        let size = old_size - old_len + new_len;
        assert!(size <= MAX_BYTES, "the caller has checked the size");
        if size > self.0.len() {
            self.0.resize(size);
        }
        if at + old_len < old_size {
            self.0.copy_within(at + old_len..old_size, at + new_len);
        }
        self.set_word(self.word() & !(MAX_BYTES as u32) | size as u32);
        // A little capacity stays, so that a number that gains and loses a digit does not move the block each time.
        if new_len < old_len && size_class(size + size / 32) < self.0.len() {
            self.0.resize(size);
        }
    }

    #[inline(always)]
    fn shape_pointer(&self) -> Option<*const Shape> {
        self.has(HAS_SHAPE).then(|| {
            // One load takes the address with the two bytes before it.
            let word = self.0[COUNT_AT..]
                .first_chunk()
                .expect("the address follows");
            ptr::with_exposed_provenance((u64::from_le_bytes(*word) >> 16) as usize)
        })
    }

    #[inline(always)]
    pub(super) fn shape(&self) -> Option<&Shape> {
        // SAFETY: the block owns a reference, so the shape lives while the block is borrowed.
        self.shape_pointer().map(|shape| unsafe { &*shape })
    }

    /// Calls `read` with the block's reference to its shape.
    pub(super) fn with_shape<R>(&self, read: impl FnOnce(&Arc<Shape>) -> R) -> Option<R> {
        // SAFETY: the address is from `Arc::into_raw`. `ManuallyDrop` leaves the reference with the block.
        let shape = ManuallyDrop::new(unsafe { Arc::from_raw(self.shape_pointer()?) });
        Some(read(&shape))
    }

    /// Memory in bytes, without the shape.
    #[inline]
    pub(super) fn allocated(&self) -> usize {
        self.0.len()
    }

    #[inline]
    pub(super) fn address(&self) -> *const u8 {
        self.0.as_ptr()
    }

    /// Moves the bytes; see [`crate::defrag`].
    pub(super) fn defrag(&mut self, mover: &mut Mover<'_>) {
        self.0.defrag(mover);
    }
}

impl Clone for Block {
    fn clone(&self) -> Block {
        let mut copy = Block::new(self.with_shape(Arc::clone), self.count(), self.fields());
        copy.set_word(self.word());
        copy
    }
}

impl Drop for Block {
    #[inline]
    fn drop(&mut self) {
        if let Some(shape) = self.shape_pointer() {
            // SAFETY: the block owns this reference, and is not used again.
            drop(unsafe { Arc::from_raw(shape) });
        }
    }
}
