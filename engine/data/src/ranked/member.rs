//! Member of a large sorted set, packed into one allocation.
//!
//! ```text
//! +---------+--------+-------+---------+
//! | score 8 | length | bytes | padding |      length: one byte if below 255, else 255 and four bytes; little-endian
//! +---------+--------+-------+---------+
//! ```
//!
//! Invariants:
//! - The allocation is a `Box<[u8]>` of `size_class(contents)` bytes, all of them initialized, so its layout follows
//!   from its contents.
//! - The allocation is owned by one [`MemberBox`], or by the table cell that it was stored in. A [`MemberPtr`] does not
//!   own it.

use crate::table::cell::{Cell, prefetch};
use crate::table::item::Item;
use crate::table::size_class::size_class;
use std::marker::PhantomData;
use std::mem::ManuallyDrop;
use std::ptr::{self, NonNull};
use std::slice;

const SCORE: usize = 8;
const LONG: u8 = u8::MAX;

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
    /// The member's name.
    pub fn bytes(&self) -> &[u8] {
        // SAFETY: the box owns the member, and is borrowed.
        unsafe { self.ptr().bytes() }
    }

    /// Packs a member. Invariant: `bytes` is shorter than 4 GiB, like every argument of a command.
    pub fn new(score: f64, bytes: &[u8]) -> MemberBox {
        let size = size_class(SCORE + length_len(bytes.len()) + bytes.len());
        let mut contents = Vec::with_capacity(size);
        contents.extend_from_slice(&score.to_le_bytes());
        if bytes.len() < LONG as usize {
            contents.push(bytes.len() as u8);
        } else {
            let length = u32::try_from(bytes.len()).expect("a word is shorter than 4 GiB");
            contents.push(LONG);
            contents.extend_from_slice(&length.to_le_bytes());
        }
        contents.extend_from_slice(bytes);
        contents.resize(size, 0);
        let memory = Box::into_raw(contents.into_boxed_slice()).cast::<u8>();
        // SAFETY: the address of a box is not null.
        MemberBox(unsafe { NonNull::new_unchecked(memory) })
    }

    /// Returns the score.
    #[inline]
    pub fn score(&self) -> f64 {
        // SAFETY: the member is alive.
        unsafe { self.ptr().score() }
    }

    /// Returns a pointer to the member, which does not own it.
    #[inline]
    pub fn ptr(&self) -> MemberPtr {
        MemberPtr(self.0)
    }
}

impl Clone for MemberBox {
    fn clone(&self) -> MemberBox {
        // SAFETY: the member is alive.
        MemberBox::new(self.score(), unsafe { self.ptr().bytes() })
    }
}

impl Drop for MemberBox {
    fn drop(&mut self) {
        // SAFETY: the member is alive until the end of this function.
        let size = unsafe { self.ptr().allocated() };
        let memory = ptr::slice_from_raw_parts_mut(self.0.as_ptr(), size);
        // SAFETY: by the module's invariant this is the box that `new` allocated, with its original length.
        drop(unsafe { Box::from_raw(memory) });
    }
}

impl MemberPtr {
    /// Dangling pointer for unused places.
    pub(super) const NOWHERE: MemberPtr = MemberPtr(NonNull::dangling());

    /// Returns the score.
    ///
    /// # Safety
    /// The member is alive.
    #[inline]
    pub unsafe fn score(self) -> f64 {
        // SAFETY: a member begins with its score, which need not be aligned.
        f64::from_le_bytes(unsafe { self.0.cast::<[u8; SCORE]>().read() })
    }

    /// Overwrites the score.
    ///
    /// # Safety
    /// The member is alive, and its score is not accessed otherwise during the call.
    #[inline]
    unsafe fn set_score(self, score: f64) {
        // SAFETY: a member begins with its score, which need not be aligned.
        unsafe { self.0.cast::<[u8; SCORE]>().write(score.to_le_bytes()) };
    }

    /// Returns the bytes.
    ///
    /// # Safety
    /// The member is alive for `'a`.
    #[inline]
    pub unsafe fn bytes<'a>(self) -> &'a [u8] {
        // SAFETY: the length follows the score, and the bytes follow the length, all in the member's allocation.
        unsafe {
            let length = self.0.add(SCORE);
            match length.read() {
                LONG => {
                    let long = u32::from_le_bytes(length.add(1).cast::<[u8; 4]>().read());
                    slice::from_raw_parts(length.add(5).as_ptr(), long as usize)
                }
                short => slice::from_raw_parts(length.add(1).as_ptr(), short as usize),
            }
        }
    }

    /// Size of the allocation in bytes.
    ///
    /// # Safety
    /// The member is alive.
    #[inline]
    unsafe fn allocated(self) -> usize {
        // SAFETY: the caller guarantees that the member is alive.
        let length = unsafe { self.bytes() }.len();
        size_class(SCORE + length_len(length) + length)
    }

    /// Prefetches the member. It need not be alive.
    #[inline]
    pub fn prefetch(self) {
        prefetch(self.0.as_ptr());
    }
}

/// Member borrowed from a table.
#[derive(Clone, Copy)]
pub struct MemberRef<'a>(MemberPtr, PhantomData<&'a [u8]>);

impl<'a> MemberRef<'a> {
    /// Returns the score.
    #[inline]
    pub fn score(self) -> f64 {
        // SAFETY: the member is alive during 'a.
        unsafe { self.0.score() }
    }

    /// Returns the bytes.
    #[inline]
    pub fn bytes(self) -> &'a [u8] {
        // SAFETY: the member is alive during 'a.
        unsafe { self.0.bytes() }
    }
}

/// Member borrowed from a table for a change of its score.
pub struct MemberMut<'a>(MemberPtr, PhantomData<&'a mut [u8]>);

impl MemberMut<'_> {
    /// Returns the score.
    #[inline]
    pub fn score(&self) -> f64 {
        // SAFETY: the member is alive as long as this view.
        unsafe { self.0.score() }
    }

    /// Overwrites the score stored in the member. The tree has a copy of its own, see [`super::Tree::rescore`].
    #[inline]
    pub fn set_score(&mut self, score: f64) {
        // SAFETY: this view is the only access to the score. Trees use their own copies.
        unsafe { self.0.set_score(score) };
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
        // SAFETY: `into_cell` made the cell.
        MemberMut(MemberPtr(unsafe { cell.memory() }), PhantomData)
    }

    #[inline]
    fn key<'k>(member: &'k MemberRef<'_>) -> &'k [u8] {
        member.bytes()
    }

    fn allocated(member: &MemberRef<'_>) -> usize {
        // SAFETY: the member is alive.
        unsafe { member.0.allocated() }
    }
}

#[inline]
fn length_len(length: usize) -> usize {
    if length < LONG as usize { 1 } else { 5 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_of_all_lengths_are_stored() {
        for length in [0, 1, 10, 254, 255, 256, 70_000] {
            let bytes = vec![7; length];
            let member = MemberBox::new(-1.5, &bytes);
            // SAFETY: the box is alive.
            unsafe {
                assert_eq!(member.ptr().bytes(), bytes);
                assert_eq!(member.ptr().score(), -1.5);
                member.ptr().set_score(3.0);
                assert_eq!(
                    (member.ptr().score(), member.ptr().bytes().len()),
                    (3.0, length)
                );
            }
        }
    }

    #[test]
    fn a_short_member_needs_little_memory() {
        let member = MemberBox::new(1.0, b"member0001");
        // SAFETY: the box is alive.
        assert_eq!(unsafe { member.ptr().allocated() }, 24);
    }
}
