//! Items of a table: each is one heap allocation that contains its key.

use std::mem::ManuallyDrop;

use super::cell::Cell;
use super::hash::{HashSeed, hash};

/// Owning pointer to one allocation, which a table stores as a [`Cell`]. Dropping an item frees the allocation.
///
/// # Safety
/// After `into_cell`, the allocation must stay valid at the same address until `from_cell` returns its ownership.
/// `view` and `view_mut` borrow it meanwhile. The bytes that `key` returns must not change while a table holds the
/// item.
pub unsafe trait Item: Sized + Send + 'static {
    /// Shared view of an item.
    type Ref<'a>: Copy;
    /// Mutable view of an item. A change may move the item to another allocation and update the cell.
    type Mut<'a>;

    /// Transfers ownership of the item to a cell, usually [`Cell::of`] without running the destructor.
    fn into_cell(self) -> Cell;

    /// Takes ownership of the item back from its cell.
    ///
    /// # Safety
    /// The cell owns a live item of this type, and the caller forgets the cell.
    unsafe fn from_cell(cell: Cell) -> Self;

    /// Borrows the item of a cell.
    ///
    /// # Safety
    /// The cell owns a live item of this type, which is not freed or changed during `'a`.
    unsafe fn view<'a>(cell: Cell) -> Self::Ref<'a>;

    /// Borrows the item of a cell for changes.
    ///
    /// # Safety
    /// The cell is inside a table and owns a live item of this type, before the call and after `'a`.
    unsafe fn view_mut<'a>(cell: &'a mut Cell) -> Self::Mut<'a>;

    /// Key that identifies the item.
    fn key<'k>(item: &'k Self::Ref<'_>) -> &'k [u8];

    /// Heap memory in bytes that the item uses, without its cell.
    fn allocated(item: &Self::Ref<'_>) -> usize;

    /// Hash of the key. Items that store their hash override this method.
    #[inline]
    fn hash(item: &Self::Ref<'_>, seed: HashSeed) -> u64 {
        hash(Self::key(item), seed)
    }
}

/// Calls `see` with an item that is in no table, then frees the item.
pub(super) fn look<I: Item, R>(item: I, see: impl FnOnce(I::Ref<'_>) -> R) -> R {
    let cell = item.into_cell();
    // SAFETY: the cell owns the item, which is freed only below.
    let seen = see(unsafe { I::view(cell) });
    // SAFETY: the cell owns the item and is not used again.
    drop(unsafe { I::from_cell(cell) });
    seen
}

/// Returns an item that is in no table, with its memory in bytes.
#[inline]
pub(super) fn measured<I: Item>(item: I) -> (I, usize) {
    let cell = item.into_cell();
    // SAFETY: the cell owns the item until the next statement.
    let bytes = I::allocated(&unsafe { I::view(cell) });
    // SAFETY: the cell owns the item and is not used again.
    (unsafe { I::from_cell(cell) }, bytes)
}

/// Clones the item that a cell owns.
///
/// # Safety
/// The cell owns a live item of this type, which is not freed or changed during the call.
pub(super) unsafe fn copy<I: Item + Clone>(cell: Cell) -> I {
    // SAFETY: the cell keeps its ownership, because `ManuallyDrop` prevents the temporary item from freeing the
    // allocation.
    let item = ManuallyDrop::new(unsafe { I::from_cell(cell) });
    I::clone(&item)
}
