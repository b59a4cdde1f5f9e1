//! Member of a large sorted set, packed into one allocation with the only copy of its score.
//!
//! ```text
//! header                                            for
//! 0..64     | header | whole score 0-7 | bytes |    a length of `header`, if the score fits where padding would be
//! 64..254   | header | f64 | bytes | padding |      a length of `header - 64`
//! 254       | header | f64 | u8 | bytes | ..        a length of 190 and the byte
//! 255       | header | f64 | u32 | bytes | ..       any other length
//! ```
//!
//! Allocations are multiples of 8 bytes, so a score either fits into the padding or costs 8 bytes; widths in between would
//! save nothing. A whole score has its sign in the lowest bit. All numbers are little-endian.
//!
//! Invariants:
//! - The allocation is a `Box<[u8]>` of `size_class(contents)` bytes, all of them initialized, so its layout follows
//!   from its contents.
//! - The allocation is owned by one [`MemberBox`], or by the table cell that it was stored in. A [`MemberPtr`] does not
//!   own it.

use super::name::text_of;
use crate::packed::text::Text;
use crate::table::cell::{Cell, prefetch};
use crate::table::item::Item;
use crate::table::size_class::size_class;
use std::marker::PhantomData;
use std::mem::{self, ManuallyDrop};
use std::ptr::{self, NonNull};
use std::slice;

/// Lowest header of a member whose score is an `f64`.
const WITH_DOUBLE: u8 = 64;
/// Header of a member whose length has a byte of its own.
const MEDIUM: u8 = 254;
/// Header of a member whose length has four bytes of its own.
const LONG: u8 = 255;
/// Lowest length in bytes that a header cannot express.
const MIN_MEDIUM: usize = (MEDIUM - WITH_DOUBLE) as usize;
/// Offset of the first byte after an `f64`.
const AFTER_DOUBLE: usize = 1 + size_of::<f64>();

/// Bytes between the header and the next multiple of 8 that a member of this length leaves for a whole score.
#[inline]
fn room(length: usize) -> usize {
    7 - length % 8
}

/// Returns the header and the score as one number, if the score fits into the padding of a member of this length.
#[inline]
fn short_head(score: f64, length: usize) -> Option<u64> {
    let whole = score as i64;
    let folded = ((whole << 1) ^ (whole >> 63)) as u64;
    // Bits are compared, because -0 equals 0 and would lose its sign.
    let fits = length < usize::from(WITH_DOUBLE)
        && (whole as f64).to_bits() == score.to_bits()
        && folded >> (8 * room(length)) == 0;
    fits.then_some(folded << 8 | length as u64)
}

/// Owned member. Dropping it frees the allocation.
pub struct MemberBox(NonNull<u8>);

/// Pointer to a member that a [`MemberBox`] or a table owns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberPtr(NonNull<u8>);

// SAFETY: a member consists of plain bytes, and only its owner changes it.
unsafe impl Send for MemberBox {}
// SAFETY: as above. Reading through the pointer is unsafe and requires that the member is alive.
unsafe impl Send for MemberPtr {}
// SAFETY: as for `Send`.
unsafe impl Sync for MemberPtr {}

impl MemberBox {
    /// Packs a member by its [`name`](super::name). Invariant: `bytes` is shorter than 4 GiB, like every argument of a command.
    pub fn new(score: f64, bytes: &[u8]) -> MemberBox {
        let length = bytes.len();
        let mut head = [0; AFTER_DOUBLE + size_of::<u32>()];
        let start = if let Some(short) = short_head(score, length) {
            head[..8].copy_from_slice(&short.to_le_bytes());
            1 + room(length)
        } else {
            head[1..AFTER_DOUBLE].copy_from_slice(&score.to_le_bytes());
            if length < MIN_MEDIUM {
                head[0] = WITH_DOUBLE + length as u8;
                AFTER_DOUBLE
            } else if let Ok(excess) = u8::try_from(length - MIN_MEDIUM) {
                head[0] = MEDIUM;
                head[AFTER_DOUBLE] = excess;
                AFTER_DOUBLE + 1
            } else {
                let length = u32::try_from(length).expect("a word is shorter than 4 GiB");
                head[0] = LONG;
                head[AFTER_DOUBLE..].copy_from_slice(&length.to_le_bytes());
                head.len()
            }
        };
        let size = size_class(start + length);
        let mut contents = Vec::with_capacity(size);
        // Copies of a constant length need no call of `memcpy`.
        if size < head.len() {
            contents.extend_from_slice(&head[..8]);
        } else {
            contents.extend_from_slice(&head);
        }
        contents.truncate(start);
        contents.extend_from_slice(bytes);
        contents.resize(size, 0);
        let memory = Box::into_raw(contents.into_boxed_slice()).cast::<u8>();
        // SAFETY: the address of a box is not null.
        MemberBox(unsafe { NonNull::new_unchecked(memory) })
    }

    /// Borrows the member.
    #[inline]
    pub fn get(&self) -> MemberRef<'_> {
        // SAFETY: the box owns the member, and is borrowed.
        unsafe { MemberPtr(self.0).get() }
    }
}

impl Clone for MemberBox {
    fn clone(&self) -> MemberBox {
        MemberBox::new(self.get().score(), self.get().bytes())
    }
}

impl Drop for MemberBox {
    fn drop(&mut self) {
        let memory = ptr::slice_from_raw_parts_mut(self.0.as_ptr(), self.get().allocated());
        // SAFETY: by the module's invariant this is the box that `new` allocated, with its original length.
        drop(unsafe { Box::from_raw(memory) });
    }
}

impl MemberPtr {
    /// Dangling pointer for unused places.
    pub(super) const NOWHERE: MemberPtr = MemberPtr(NonNull::dangling());

    /// Borrows the member.
    ///
    /// # Safety
    /// The member is alive and unchanged during `'a`.
    #[inline]
    pub unsafe fn get<'a>(self) -> MemberRef<'a> {
        MemberRef(self, PhantomData)
    }

    /// Overwrites the score.
    ///
    /// # Safety
    /// The member is alive and not borrowed, and [`MemberRef::can_hold`] is true for the score.
    #[inline]
    pub(super) unsafe fn set_score(self, score: f64) {
        // SAFETY: each member has at least 8 bytes. One whose header says so has an `f64` after it.
        unsafe {
            let length = usize::from(self.0.read());
            if let Some(head) = short_head(score, length) {
                let first = self.0.cast::<[u8; 8]>();
                let name = u64::from_le_bytes(first.read()) & !0xff << (8 * room(length));
                first.write((name | head).to_le_bytes());
            } else {
                self.0.add(1).cast().write(score.to_le_bytes());
            }
        }
    }

    /// Splits the address into its low 32 and its high 16 bits. A table stores no more bits either.
    #[inline]
    pub(super) fn into_parts(self) -> (u32, u16) {
        let [low @ .., fifth, sixth] = crate::table::cell::short_address(self.0.as_ptr());
        (u32::from_le_bytes(low), u16::from_le_bytes([fifth, sixth]))
    }

    /// Reverses [`MemberPtr::into_parts`].
    ///
    /// # Safety
    /// The parts are those of a pointer.
    #[inline]
    pub(super) unsafe fn from_parts(low: u32, high: u16) -> MemberPtr {
        let address = (u64::from(high) << 32 | u64::from(low)) as usize;
        // SAFETY: the address is that of a `NonNull`.
        MemberPtr(unsafe { NonNull::new_unchecked(ptr::with_exposed_provenance_mut(address)) })
    }

    /// Prefetches the member. It need not be alive.
    #[inline]
    pub fn prefetch(self) {
        prefetch(self.0.as_ptr());
    }
}

/// Borrowed member.
#[derive(Clone, Copy)]
pub struct MemberRef<'a>(MemberPtr, PhantomData<&'a [u8]>);

impl<'a> MemberRef<'a> {
    /// Returns a pointer to the member, which outlives the borrow.
    #[inline]
    pub fn ptr(self) -> MemberPtr {
        self.0
    }

    /// Reads `N` bytes at an offset.
    ///
    /// # Safety
    /// The bytes are within the allocation.
    #[inline]
    unsafe fn read<const N: usize>(self, offset: usize) -> [u8; N] {
        // SAFETY: the member is alive during 'a, and all its bytes are initialized.
        unsafe { self.0.0.add(offset).cast().read() }
    }

    #[inline]
    fn header(self) -> u8 {
        // SAFETY: each member begins with a header.
        u8::from_le_bytes(unsafe { self.read(0) })
    }

    /// Returns the score.
    #[inline]
    pub fn score(self) -> f64 {
        let header = self.header();
        if header >= WITH_DOUBLE {
            // SAFETY: an `f64` follows such a header.
            return f64::from_le_bytes(unsafe { self.read(1) });
        }
        // SAFETY: each member has at least 8 bytes.
        let first = u64::from_le_bytes(unsafe { self.read(0) });
        let folded = (first >> 8) & !(u64::MAX << (8 * room(header.into())));
        ((folded >> 1) as i64 ^ -((folded & 1) as i64)) as f64
    }

    /// Offset and length of the bytes.
    #[inline]
    fn extent(self) -> (usize, usize) {
        match self.header() {
            header @ ..WITH_DOUBLE => (1 + room(header.into()), header.into()),
            header @ WITH_DOUBLE..MEDIUM => (AFTER_DOUBLE, usize::from(header - WITH_DOUBLE)),
            MEDIUM => {
                // SAFETY: with this header, one byte of length follows the score.
                let [excess] = unsafe { self.read(AFTER_DOUBLE) };
                (AFTER_DOUBLE + 1, MIN_MEDIUM + usize::from(excess))
            }
            LONG => {
                // SAFETY: with this header, four bytes of length follow the score.
                let length = u32::from_le_bytes(unsafe { self.read(AFTER_DOUBLE) });
                (AFTER_DOUBLE + size_of::<u32>(), length as usize)
            }
        }
    }

    /// Returns the member as clients see it.
    #[inline]
    pub fn text(self) -> Text<'a> {
        text_of(self.bytes())
    }

    /// Returns the bytes of the member's [`name`](super::name).
    #[inline]
    pub fn bytes(self) -> &'a [u8] {
        let (start, length) = self.extent();
        // SAFETY: `MemberBox::new` put the bytes there, and the member is alive during 'a.
        unsafe { slice::from_raw_parts(self.0.0.add(start).as_ptr(), length) }
    }

    /// True if the member would have the same layout with this score, so that it can stay in its allocation.
    #[inline]
    pub fn can_hold(self, score: f64) -> bool {
        short_head(score, self.extent().1).is_some() == (self.header() < WITH_DOUBLE)
    }

    /// Size of the allocation in bytes.
    #[inline]
    pub fn allocated(self) -> usize {
        let (start, length) = self.extent();
        size_class(start + length)
    }
}

/// Member borrowed from a table for a change of its score.
pub struct MemberMut<'a>(&'a mut Cell);

impl MemberMut<'_> {
    /// Borrows the member.
    #[inline]
    pub fn get(&self) -> MemberRef<'_> {
        // SAFETY: the cell owns a live member, and is borrowed.
        unsafe { MemberBox::view(*self.0) }
    }

    /// Puts a member with the same bytes in the place of this member, which is returned.
    pub fn replace(self, member: MemberBox) -> MemberBox {
        debug_assert_eq!(self.get().bytes(), member.get().bytes());
        // SAFETY: the cell owned a live member, and is overwritten.
        unsafe { MemberBox::from_cell(mem::replace(self.0, member.into_cell())) }
    }
}

// SAFETY: a cell stores the address of the allocation, which stays valid until the cell becomes a `MemberBox` again.
// The bytes of a member never change.
unsafe impl Item for MemberBox {
    type Ref<'a> = MemberRef<'a>;
    type Mut<'a> = MemberMut<'a>;

    #[inline]
    fn into_cell(self) -> Cell {
        Cell::of(ManuallyDrop::new(self).0)
    }

    #[inline]
    unsafe fn from_cell(cell: Cell) -> MemberBox {
        // SAFETY: `into_cell` made the cell.
        MemberBox(unsafe { cell.memory() })
    }

    #[inline]
    unsafe fn view<'a>(cell: Cell) -> MemberRef<'a> {
        // SAFETY: `into_cell` made the cell.
        MemberRef(MemberPtr(unsafe { cell.memory() }), PhantomData)
    }

    #[inline]
    unsafe fn view_mut<'a>(cell: &'a mut Cell) -> MemberMut<'a> {
        MemberMut(cell)
    }

    #[inline]
    fn key<'k>(member: &'k MemberRef<'_>) -> &'k [u8] {
        member.bytes()
    }

    fn allocated(member: &MemberRef<'_>) -> usize {
        member.allocated()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Scores on both sides of each width, and those that are no integers.
    fn scores() -> Vec<f64> {
        let limits = (0..=8).map(|bytes| 2_f64.powi(8 * bytes - 1));
        let mut scores = Vec::from_iter(limits.flat_map(|limit| [limit - 1.0, limit, limit + 1.0]));
        scores.extend([
            0.0,
            1.0,
            5e-324,
            2_f64.powi(53) + 2.0,
            f64::MAX,
            f64::INFINITY,
        ]);
        scores.iter().flat_map(|score| [*score, -score]).collect()
    }

    #[test]
    #[cfg_attr(miri, ignore = "takes Miri minutes")]
    fn all_lengths_and_scores_come_back_exactly() {
        let scores = scores();
        for length in (0..=66).chain([189, 190, 191, 445, 446, 70_000]) {
            let bytes = Vec::from_iter((0..length).map(|at| !(at as u8)));
            for first in &scores {
                let member = MemberBox::new(*first, &bytes);
                assert_eq!(member.get().score().to_bits(), first.to_bits());
                for score in scores.iter().filter(|score| member.get().can_hold(**score)) {
                    // SAFETY: the box is alive, and can hold the score.
                    unsafe { member.get().ptr().set_score(*score) };
                    assert_eq!(member.get().score().to_bits(), score.to_bits());
                    assert_eq!(member.get().bytes(), bytes);
                }
            }
        }
    }

    #[test]
    fn a_whole_score_takes_the_place_of_padding() {
        let allocated = |score, bytes| MemberBox::new(score, bytes).get().allocated();
        assert_eq!(allocated(1.7e9, b"member0001"), 16);
        assert_eq!(allocated(-1.7e9, b"member0001"), 16);
        assert_eq!(allocated(1.7e12, b"member0001"), 24);
        assert_eq!(allocated(0.5, b"member0001"), 24);
        assert_eq!(allocated(0.0, b"1234567"), 8);
        assert_eq!(allocated(-0.0, b"1234567"), 16);
    }
}
