//! Owning pointers of six and seven bytes, without alignment. An enum of them fits into the eight
//! bytes that an entry has for its value, so a small collection needs no box around its pointer.

use std::alloc::{self, Layout};
use std::fmt;
use std::marker::PhantomData;
use std::mem::ManuallyDrop;
use std::ops::{Deref, DerefMut};
use std::ptr::NonNull;
use std::slice;

use crate::defrag::Mover;
use crate::table::cell::Cell;
use crate::table::size_class::size_class;

/// A `Box<T>` in six bytes.
pub(crate) struct ThinBox<T>(Cell, PhantomData<Box<T>>);

impl<T> ThinBox<T> {
    pub(crate) fn new(value: T) -> Self {
        ThinBox(leak(Box::new(value)), PhantomData)
    }

    pub(crate) fn into_inner(self) -> T {
        // SAFETY: the box is not freed again, as `self` is not dropped.
        *unsafe { Box::from_raw(ManuallyDrop::new(self).pointer()) }
    }

    /// Moves the value, but not the allocations that it owns; see [`crate::defrag`].
    pub(crate) fn defrag_box(&mut self, mover: &mut Mover<'_>) {
        // SAFETY: `ManuallyDrop` keeps the box alive until `self` has its address again.
        let mut boxed = ManuallyDrop::new(unsafe { Box::from_raw(self.pointer()) });
        mover.boxed(&mut boxed);
        self.0 = leak(ManuallyDrop::into_inner(boxed));
    }

    #[inline]
    pub(crate) fn pointer(&self) -> *mut T {
        // SAFETY: `leak` has made the cell.
        unsafe { self.0.memory() }.as_ptr().cast()
    }
}

fn leak<T: ?Sized>(boxed: Box<T>) -> Cell {
    Cell::of(NonNull::new(Box::into_raw(boxed).cast()).expect("a box has an address"))
}

impl<T> Deref for ThinBox<T> {
    type Target = T;

    #[inline]
    fn deref(&self) -> &T {
        // SAFETY: `self` owns the box, and is borrowed.
        unsafe { &*self.pointer() }
    }
}

impl<T> DerefMut for ThinBox<T> {
    #[inline]
    fn deref_mut(&mut self) -> &mut T {
        // SAFETY: `self` owns the box, and is borrowed exclusively.
        unsafe { &mut *self.pointer() }
    }
}

impl<T> Drop for ThinBox<T> {
    fn drop(&mut self) {
        // SAFETY: `self` owns the box.
        drop(unsafe { Box::from_raw(self.pointer()) });
    }
}

impl<T: Clone> Clone for ThinBox<T> {
    fn clone(&self) -> Self {
        ThinBox::new(T::clone(self))
    }
}

impl<T: fmt::Debug> fmt::Debug for ThinBox<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        T::fmt(self, f)
    }
}

/// A `Box<[u8]>` in seven bytes, whose length is a size class of the allocator. The allocator would
/// round up to that anyway, and as the classes grow by a ratio, growth takes amortized constant time.
pub(crate) struct ThinBytes {
    start: Cell,
    /// The length as a tiny floating-point number: six bits of exponent, then the two bits that
    /// follow the highest one.
    class: u8,
}

/// The smallest length of at least `len` bytes, and its code.
#[inline]
fn class_for(len: usize) -> (usize, u8) {
    let len = size_class(len.max(1));
    let exponent = len.ilog2() - 2;
    (len, (exponent << 2) as u8 | (len >> exponent & 3) as u8)
}

impl ThinBytes {
    /// Copies `bytes`, and appends zeros up to a length of at least `min_len`.
    #[inline]
    pub(crate) fn new(bytes: &[u8], min_len: usize) -> Self {
        let (len, class) = class_for(min_len.max(bytes.len()));
        let mut own = Vec::with_capacity(len);
        own.extend_from_slice(bytes);
        own.resize(len, 0);
        ThinBytes {
            start: leak(own.into_boxed_slice()),
            class,
        }
    }

    /// Cuts bytes off or appends zeros, so that the length is the size class of `len`.
    pub(crate) fn resize(&mut self, len: usize) {
        let (old, (len, class)) = (self.layout(), class_for(len));
        if class == self.class {
            return;
        }
        let new = Layout::array::<u8>(len).expect("packed values are shorter than 4 GiB");
        // SAFETY: `self` owns an allocation with the old layout. The new size is valid, and not 0.
        let moved = NonNull::new(unsafe { alloc::realloc(self.pointer(), old, len) });
        let moved = moved.unwrap_or_else(|| alloc::handle_alloc_error(new));
        if len > old.size() {
            // SAFETY: these are the added bytes of the new allocation.
            unsafe { moved.add(old.size()).write_bytes(0, len - old.size()) };
        }
        (self.start, self.class) = (Cell::of(moved), class);
    }

    /// Moves the bytes; see [`crate::defrag`].
    pub(crate) fn defrag(&mut self, mover: &mut Mover<'_>) {
        // SAFETY: it is the start of an allocation.
        if unsafe { mover.should_move(self.pointer()) } {
            *self = ThinBytes::new(self, 0);
        }
    }

    #[inline(always)]
    fn size(&self) -> usize {
        usize::from(4 | self.class & 3) << (self.class >> 2)
    }

    #[inline]
    fn layout(&self) -> Layout {
        Layout::for_value::<[u8]>(self)
    }

    #[inline(always)]
    fn pointer(&self) -> *mut u8 {
        // SAFETY: `Cell::of` has made the cell.
        unsafe { self.start.memory() }.as_ptr()
    }
}

impl From<Vec<u8>> for ThinBytes {
    /// Appends zeros. The allocator does that in place.
    fn from(mut bytes: Vec<u8>) -> Self {
        let (len, class) = class_for(bytes.len());
        bytes.reserve_exact(len - bytes.len());
        bytes.resize(len, 0);
        ThinBytes {
            start: leak(bytes.into_boxed_slice()),
            class,
        }
    }
}

impl Deref for ThinBytes {
    type Target = [u8];

    #[inline(always)]
    fn deref(&self) -> &[u8] {
        // SAFETY: `self` owns this number of initialized bytes, and is borrowed.
        unsafe { slice::from_raw_parts(self.pointer(), self.size()) }
    }
}

impl DerefMut for ThinBytes {
    #[inline(always)]
    fn deref_mut(&mut self) -> &mut [u8] {
        // SAFETY: as in `deref`, and `self` is borrowed exclusively.
        unsafe { slice::from_raw_parts_mut(self.pointer(), self.size()) }
    }
}

impl Drop for ThinBytes {
    fn drop(&mut self) {
        // SAFETY: `self` owns an allocation with this layout.
        unsafe { alloc::dealloc(self.pointer(), self.layout()) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::rc::Rc;

    #[test]
    fn bytes_keep_their_start_through_all_lengths() {
        let mut bytes = ThinBytes::from(b"start".to_vec());
        for len in (0..300).chain([5000, 70_000, 9]) {
            bytes.resize(len);
            assert_eq!(bytes.len(), size_class(len.max(1)));
            assert!(bytes.starts_with(b"start") && bytes.last() == Some(&0));
        }
    }

    #[test]
    fn a_box_drops_its_value_once() {
        let first = ThinBox::new(Rc::new(()));
        let value = first.clone().into_inner();
        assert_eq!(Rc::strong_count(&value), 2);
        drop(first);
        assert_eq!(Rc::strong_count(&value), 1);
    }
}
