//! Changes of an entry that a table owns.

use std::mem;
use std::ops::Range;
use std::ptr::NonNull;

use super::body::{Body, Writer, int_len};
use super::header::{Header, WheelMark};
use super::kind::Kind;
use super::{ACCESS_AT, Entry, EntryBox, FIXED, block_size, expiry_len};
use crate::keyspace::cold::Cold;
use crate::keyspace::slabs::{Slabs, prefetch_to_free};
use crate::table::cell::Cell;
use crate::table::item::Item;
use crate::time::UnixMillis;
use crate::value::string::long::LongString;
use crate::value::{NewValue, Value, ValueRef};

/// Borrowed entry for changes. A change that needs another allocation moves the entry and updates the table.
pub struct EntryMut<'a> {
    pub(super) cell: &'a mut Cell,
}

/// Location of an entry in its table, with which a guard returns to the entry without a lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntryHandle(NonNull<Cell>);

impl EntryHandle {
    /// Returns the entry at this location.
    ///
    /// # Safety
    /// No key was inserted or removed since the location was obtained, and the table is not changed during 'a.
    #[inline]
    pub unsafe fn entry<'a>(self) -> Entry<'a> {
        // SAFETY: the table has not moved its cells. Each of them owns a live entry, which is not changed during 'a.
        unsafe { EntryBox::view(*self.0.as_ref()) }
    }

    /// Returns the entry at this location for changes.
    ///
    /// # Safety
    /// No key was inserted or removed since the location was obtained, and there is no other access to the table during
    /// 'a.
    #[inline]
    pub unsafe fn entry_mut<'a>(mut self) -> EntryMut<'a> {
        // SAFETY: the table has not moved its cells, and the caller guarantees exclusive access.
        let cell = unsafe { self.0.as_mut() };
        EntryMut { cell }
    }
}

impl<'a> EntryMut<'a> {
    /// Borrows the entry again for a shorter lifetime.
    pub fn reborrow(&mut self) -> EntryMut<'_> {
        EntryMut { cell: self.cell }
    }

    /// Starts a point-in-time read if the value supports it.
    pub fn begin_past_read(&mut self) {
        if let Some(value) = self.reborrow().into_value_mut() {
            value.begin_past_read();
        }
    }

    /// Ends the point-in-time read, if one is active.
    pub fn end_past_read(&mut self) {
        if let Some(value) = self.reborrow().into_value_mut() {
            value.end_past_read();
        }
    }

    /// Returns the location of the entry in its table.
    #[inline]
    pub fn handle(self) -> EntryHandle {
        EntryHandle(NonNull::from(self.cell))
    }

    /// Borrows the entry for reading.
    #[inline]
    pub fn entry(&self) -> Entry<'_> {
        // SAFETY: the cell owns a live entry, which is not changed while `self` is borrowed.
        unsafe { EntryBox::view(*self.cell) }
    }

    /// Converts the mutable borrow of the table into a shared one of the same lifetime.
    #[inline]
    pub fn into_entry(self) -> Entry<'a> {
        let cell: &'a Cell = self.cell;
        // SAFETY: the cell owns a live entry. The table is borrowed for 'a, so the entry is not changed.
        unsafe { EntryBox::view(*cell) }
    }

    /// Returns the key.
    pub fn key(&self) -> &[u8] {
        self.entry().key()
    }

    /// Returns the value.
    #[inline]
    pub fn value(&self) -> ValueRef<'_> {
        self.entry().value()
    }

    /// Returns the expiry time, if the key expires.
    #[inline]
    pub fn expiry(&self) -> Option<UnixMillis> {
        self.entry().expiry()
    }

    /// Returns the access clock (24 bits).
    #[inline]
    pub fn access(&self) -> u32 {
        self.entry().access()
    }

    /// Returns the snapshot epoch, see [`Entry::epoch`].
    pub fn epoch(&self) -> bool {
        self.entry().epoch()
    }

    /// Sets the access clock. The upper 8 bits of `access` are ignored.
    #[inline]
    pub fn set_access(&mut self, access: u32) {
        // SAFETY: the clock has three bytes.
        unsafe { self.writer(ACCESS_AT) }.bytes(&access.to_le_bytes()[..3]);
    }

    /// Sets the snapshot epoch.
    pub fn set_epoch(&mut self, epoch: bool) {
        // SAFETY: the layout stays the same.
        unsafe { self.write_header(self.entry().header().with_epoch(epoch)) };
    }

    /// Replaces an integer by another one. Returns false, and changes nothing, if the value has another encoding or too few bytes.
    #[inline]
    pub fn overwrite_int(&mut self, number: i64) -> bool {
        let header = self.entry().header();
        let fits = header.kind() == Kind::Int && int_len(number) <= header.word_len();
        if fits {
            // SAFETY: the new integer takes as many bytes as the old one.
            unsafe { self.writer(self.entry().value_at()) }
                .body(Body::Int(number, header.word_len()));
        }
        fits
    }

    /// Replaces a string within the entry by one of the same length and encoding. Returns false, and changes nothing, in any
    /// other case.
    #[inline(always)]
    pub(in crate::keyspace) fn overwrite_bytes(&mut self, value: &NewValue<'_>) -> bool {
        let entry = self.entry();
        let at = entry.value_at();
        let (bytes, (start, len)) = match (value, entry.embedded_len()) {
            (NewValue::Embedded(bytes), Some(len)) => (bytes, (at, len)),
            (NewValue::Raw(bytes), None) if entry.header().kind() == Kind::InlineRaw => {
                (bytes, entry.run_at(at))
            }
            _ => return false,
        };
        if bytes.len() == len {
            // SAFETY: the new bytes take the place of as many old ones.
            unsafe { self.writer(start) }.bytes(bytes);
        }
        bytes.len() == len
    }

    /// Returns a range of the string's bytes for changes, after appending zeros if it is too short.
    /// Afterwards the string has the encoding "raw". A short one stays in its entry.
    pub fn into_part_mut(mut self, part: Range<usize>) -> &'a mut [u8] {
        /// A longer string grows by a sixteenth, as its spare room counts towards `maxmemory`.
        const MAX_DOUBLED_BYTES: usize = 1 << 20;
        self.grow_in_entry(part.end);
        let entry = self.entry();
        if entry.header().kind() == Kind::InlineRaw
            && let (start, len) = entry.run_at(entry.value_at())
            && part.end <= len
        {
            // SAFETY: these are the bytes of the value, and `self` borrows the entry exclusively for 'a.
            let bytes = unsafe { std::slice::from_raw_parts_mut(entry.0.add(start).as_ptr(), len) };
            return &mut bytes[part];
        }
        let bytes = self.into_bytes_mut(part.clone());
        if part.end > bytes.capacity().max(MAX_DOUBLED_BYTES) {
            bytes.reserve_exact((part.end - bytes.len()).max(bytes.len() / 16));
        }
        bytes.resize(bytes.len().max(part.end), 0);
        &mut bytes[part]
    }

    /// Gives a string within its entry the encoding "raw" and at least `least_len` bytes, if it stays short. An allocation of its own
    /// would double the memory of a small bitmap.
    #[inline]
    fn grow_in_entry(&mut self, least_len: usize) {
        /// Length in bytes up to which a copy for each growth is about as fast as a growing vector.
        const MAX_BYTES: usize = 256;
        let kind = self.entry().header().kind();
        if kind == Kind::HeapRaw || least_len > MAX_BYTES {
            return;
        }
        let ValueRef::String(string) = self.value() else {
            unreachable!("the caller has checked that the value is a string")
        };
        let old_len = string.len();
        if old_len > MAX_BYTES || kind == Kind::InlineRaw && old_len >= least_len {
            return;
        }
        let mut buffer = [0; MAX_BYTES];
        string.with_bytes(|bytes| buffer[..old_len].copy_from_slice(bytes));
        let body = Body::Raw(&buffer[..old_len.max(least_len)]);
        self.set_body(self.expiry(), self.mark(), body, &Slabs::default());
    }

    /// Returns the string's bytes for changes. The caller may change those in the range `some` and append others at the
    /// end. Afterwards the string has the encoding "raw". Long strings are edited in place.
    pub fn into_bytes_mut(mut self, some: Range<usize>) -> &'a mut Vec<u8> {
        if self.entry().header().kind() != Kind::HeapRaw {
            let ValueRef::String(string) = self.value() else {
                unreachable!("the caller has checked that the value is a string")
            };
            let body = Body::heap(string.to_vec());
            self.set_body(self.expiry(), self.mark(), body, &Slabs::default());
        }
        // SAFETY: the entry is of kind HeapRaw by now.
        let string: &mut LongString = unsafe { self.into_boxed_mut() };
        string.change(some)
    }

    /// # Safety
    /// The entry's kind is boxed and its value is of type `T`.
    #[inline]
    pub(super) unsafe fn into_boxed_mut<T>(self) -> &'a mut T {
        let entry = self.entry();
        // SAFETY: the entry owns the value, and `self` borrows the entry exclusively for 'a.
        unsafe { &mut *entry.boxed_pointer(entry.value_at()) }
    }

    /// Takes the value out of the entry and leaves the integer 0 in its place.
    pub(in crate::keyspace) fn take_value(&mut self) -> Value {
        let (expiry, mark) = (self.expiry(), self.mark());
        let zero = self
            .entry()
            .repack(expiry, mark, Body::int(0), &Slabs::default());
        self.exchange(zero).detach().value
    }

    /// Replaces value, expiry and wheel mark. Returns the growth of [`Entry::own_bytes`].
    #[inline]
    pub(in crate::keyspace) fn replace(
        &mut self,
        mut value: NewValue<'_>,
        expiry: Option<UnixMillis>,
        mark: WheelMark,
        slabs: &Slabs,
    ) -> isize {
        self.set_body(expiry, mark, Body::take(&mut value), slabs)
    }

    /// Replaces the value by a cold one. Returns the former entry.
    pub(in crate::keyspace) fn set_cold(&mut self, cold: Cold, slabs: &Slabs) -> EntryBox {
        let mut bytes = Default::default();
        let moved = self.entry().repack(
            self.expiry(),
            self.mark(),
            Body::Cold(cold.write(&mut bytes)),
            slabs,
        );
        self.exchange(moved)
    }

    pub(in crate::keyspace) fn mark(&self) -> WheelMark {
        self.entry().mark()
    }

    /// Sets the wheel mark. Invariant: that of an entry without an expiry is `Absent`.
    pub(in crate::keyspace) fn set_mark(&mut self, mark: WheelMark) {
        let header = self.entry().header();
        debug_assert!(header.has_expiry() || mark == WheelMark::Absent);
        // SAFETY: the layout stays the same.
        unsafe { self.write_header(header.with_expiry(header.has_expiry(), mark)) };
    }

    /// Replaces expiry and wheel mark.
    pub(in crate::keyspace) fn set_expiry(
        &mut self,
        expiry: Option<UnixMillis>,
        mark: WheelMark,
        slabs: &Slabs,
    ) {
        let entry = self.entry();
        if entry.expiry_len() != expiry_len(expiry) {
            let moved = entry.repack(expiry, mark, entry.body(), slabs);
            // The new entry owns the box of the value.
            self.exchange(moved).free_shell();
        } else if let Some(expiry) = expiry {
            self.replace_expiry(expiry, mark);
        }
    }

    /// As [`EntryMut::set_expiry`], for an entry whose expiry takes as many bytes as the new one.
    #[inline]
    pub(in crate::keyspace) fn replace_expiry(&mut self, expiry: UnixMillis, mark: WheelMark) {
        assert_eq!(self.entry().expiry_len(), expiry_len(Some(expiry)));
        // SAFETY: the new expiry takes the place of the old one.
        unsafe { self.writer(FIXED) }.expiry(expiry);
        self.set_mark(mark);
    }

    /// As [`EntryMut::replace`]. The entry moves unless its block has the right size.
    #[inline]
    fn set_body(
        &mut self,
        expiry: Option<UnixMillis>,
        mark: WheelMark,
        body: Body<'_>,
        slabs: &Slabs,
    ) -> isize {
        let entry = self.entry();
        let (header, at) = (entry.header(), entry.value_at());
        let (old, new) = (entry.len(), at + body.len());
        let fits = entry.expiry_len() == expiry_len(expiry)
            && !header.kind().has_outside_bytes()
            && !entry.is_compressed()
            && (new == old || block_size(header, new) == block_size(header, old));
        if !fits {
            if header.is_in_slab() {
                prefetch_to_free(entry.0);
            }
            let moved = entry.repack(expiry, mark, body, slabs);
            let growth = moved.entry().own_bytes() as isize - entry.own_bytes() as isize;
            drop(self.exchange(moved));
            return growth;
        }
        // SAFETY: the new contents need a block of the same size, and all fields begin where they did.
        unsafe {
            self.write_header(body.describe(header).with_expiry(expiry.is_some(), mark));
            if let Some(expiry) = expiry {
                self.writer(FIXED).expiry(expiry);
            }
            self.writer(at).body(body);
        }
        debug_assert_eq!(self.entry().len(), new, "it is read as it was written");
        match self.entry().header().kind().has_outside_bytes() {
            true => self.entry().outside_bytes() as isize,
            false => 0,
        }
    }

    /// # Safety
    /// The header describes the contents before the entry is read again.
    #[inline]
    unsafe fn write_header(&mut self, header: Header) {
        // SAFETY: the block starts with the header.
        unsafe { self.writer(0) }.bytes(&header.0.to_le_bytes());
    }

    /// # Safety
    /// The caller writes within the entry's block, at once, and leaves valid contents that need a block of this size.
    #[inline]
    pub(super) unsafe fn writer(&mut self, at: usize) -> Writer {
        // SAFETY: the cell owns a live entry and is borrowed exclusively. The caller guarantees the rest.
        unsafe { Writer::at(self.cell.memory().add(at)) }
    }

    pub(super) fn exchange(&mut self, entry: EntryBox) -> EntryBox {
        let old = mem::replace(self.cell, entry.into_cell());
        // SAFETY: the old cell owned a live entry and has just been overwritten.
        unsafe { EntryBox::from_cell(old) }
    }
}
