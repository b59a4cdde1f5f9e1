//! Entry of the keyspace: a key, its value and its expiry, packed into one block of memory.
//!
//! ```text
//! +--------+--------------+---------------+---------------+-----+------------------------------------------+
//! | header | access clock | expiry        | key length    | key | Int: 2, 4 or 8   Embedded: bytes         |
//! | 2      | 3            | 5, if flagged | if 63 or more | ..  | boxed: 8   InlineRaw: length, then bytes |
//! +--------+--------------+---------------+---------------+-----+------------------------------------------+
//!
//! lengths: one byte if below 255, else 255 and four bytes. All numbers little-endian.
//! boxed: the address of a box; or a list, hash, set or sorted set itself, which is a thin pointer.
//! entry/expiry.rs has the longer form of a distant expiry.
//! cold.rs has the form of a value that is on a disk, and entry/compressed.rs that of a compressed one.
//! ```
//!
//! Invariants:
//! - The block is from a slab or from the global allocator, and has the size to which that rounds the contents. So
//!   its size follows from the contents, and no capacity is stored.
//! - An entry has exactly one owner: an `EntryBox` or a [`Cell`] of a table.

mod body;
mod compressed;
mod defrag;
mod edit;
mod expiry;
mod header;
mod kind;

pub use compressed::{Dictionary, Expander, PlainCopy};
pub use edit::{EntryHandle, EntryMut};
pub(super) use expiry::expiry_len;
pub(super) use header::WheelMark;

use super::cold::{self, Cold, Outline};
use super::key::HashSeed;
use super::sizes::SizeClass;
use super::slabs::{self, Slabs};
use crate::table::cell::{Cell, prefetch};
use crate::table::hash::hash;
use crate::table::item::Item;
use crate::table::past::PastReads;
use crate::table::size_class::size_class;
use crate::time::UnixMillis;
use crate::value::Type;
use crate::value::string::StringValue;
use crate::value::string::long::LongString;
use crate::value::string::shared::SharedBytes;
use crate::value::{NewValue, Value, ValueRef};
use body::{Body, LONG, Writer, fits_word, length_len};
use header::Header;
use kind::Kind;
use std::marker::PhantomData;
use std::mem::{self, MaybeUninit};
use std::ptr::{self, NonNull};
use std::slice;

/// Offset of the access clock.
const ACCESS_AT: usize = 2;
/// Number of bytes that all entries begin with: header and access clock.
const FIXED: usize = 5;
/// Average memory in bytes that the table uses per entry.
const TABLE_SHARE: usize = 9;

/// Size of the block for an entry with this header and `len` bytes of contents.
#[inline]
fn block_size(header: Header, len: usize) -> usize {
    if header.is_in_slab() {
        slabs::block_size(len)
    } else {
        size_class(len)
    }
}

/// Owned entry that is in no table. Dropping it frees the entry and its value.
pub(super) struct EntryBox(NonNull<u8>);

impl EntryBox {
    /// Packs a new entry.
    pub(super) fn new(
        key: &[u8],
        mut value: NewValue<'_>,
        expiry: Option<UnixMillis>,
        access: u32,
        mark: WheelMark,
        epoch: bool,
        slabs: &Slabs,
    ) -> EntryBox {
        let header = Header::default().with_epoch(epoch);
        let header = header.with_expiry(expiry.is_some(), mark);
        EntryBox::pack(header, access, expiry, key, Body::take(&mut value), slabs)
    }

    /// Takes epoch and wheel mark from `header`. Invariant: it states correctly whether there is an expiry.
    #[inline]
    fn pack(
        header: Header,
        access: u32,
        expiry: Option<UnixMillis>,
        key: &[u8],
        body: Body<'_>,
        slabs: &Slabs,
    ) -> EntryBox {
        debug_assert_eq!(header.has_expiry(), expiry.is_some());
        let is_long = key.len() >= Header::LONG_KEY;
        let key_len = key.len() + if is_long { length_len(key.len()) } else { 0 };
        let len = FIXED + expiry_len(expiry) + key_len + body.len();
        let in_slab = slabs.allocate(len);
        let block = in_slab.unwrap_or_else(|| {
            NonNull::from(Box::leak(Box::<[u8]>::new_uninit_slice(size_class(len)))).cast()
        });
        let header = body.describe(header).with_key_len(key.len());
        // SAFETY: the block is new, and the fields below add up to `len` bytes.
        let mut writer = unsafe { Writer::at(block) };
        writer.bytes(&header.with_slab(in_slab.is_some()).0.to_le_bytes());
        writer.bytes(&access.to_le_bytes()[..3]);
        if let Some(expiry) = expiry {
            writer.expiry(expiry);
        }
        if is_long {
            writer.length(key.len());
        }
        writer.bytes(key);
        writer.body(body);
        let entry = EntryBox(block);
        debug_assert_eq!(writer.end().addr().get(), block.addr().get() + len);
        debug_assert_eq!(entry.entry().len(), len, "it is freed as it was made");
        entry
    }

    /// Borrows the entry.
    #[inline]
    pub(super) fn entry(&self) -> Entry<'_> {
        Entry(self.0, PhantomData)
    }

    /// Frees the entry and returns its value, expiry and access clock.
    pub(super) fn detach(self) -> Detached {
        let entry = self.entry();
        let (expiry, access) = (entry.expiry(), entry.access());
        let value = match entry.header().kind() {
            kind if kind.is_boxed() => {
                // SAFETY: the entry owns the box. The entry is freed below without freeing the box again.
                let value = unsafe { entry.take_boxed() };
                self.free_shell();
                value
            }
            _ => entry.copy_value(),
        };
        Detached {
            value,
            expiry,
            access,
        }
    }

    /// Gives mutable access, as to an entry in a table. A change may move the entry to another allocation.
    pub(super) fn edit<R>(&mut self, edit: impl FnOnce(EntryMut<'_>) -> R) -> R {
        let mut cell = Cell::of(self.0);
        let result = edit(EntryMut { cell: &mut cell });
        // SAFETY: the cell owns this entry or the one that replaced it, and is not used again.
        self.0 = unsafe { cell.memory() };
        result
    }

    /// Frees the entry's block, but not the box that a boxed kind points to.
    #[inline]
    fn free_shell(self) {
        let shell = mem::ManuallyDrop::new(self);
        let (header, len) = (shell.entry().header(), shell.entry().len());
        // SAFETY: by the module's invariant this is the block that `pack` allocated, with its original size.
        unsafe {
            if header.is_in_slab() {
                slabs::free(shell.0, len);
            } else {
                let start = shell.0.as_ptr().cast::<MaybeUninit<u8>>();
                drop(Box::from_raw(ptr::slice_from_raw_parts_mut(
                    start,
                    size_class(len),
                )));
            }
        }
    }
}

impl Drop for EntryBox {
    fn drop(&mut self) {
        let entry = self.entry();
        if entry.header().kind().is_boxed() {
            // SAFETY: the entry owns the box and is freed below without freeing the box again.
            drop(unsafe { entry.take_boxed() });
        } else if entry.is_compressed() {
            // SAFETY: the entry is freed below.
            unsafe { entry.release_dictionary() };
        }
        EntryBox(self.0).free_shell();
    }
}

// SAFETY: an entry owns plain bytes and boxed values, which are `Send`. It changes threads only together with all other entries
// of its database, which may share its slab.
unsafe impl Send for EntryBox {}

// SAFETY: a cell stores the address of the allocation, which stays valid until the cell becomes an `EntryBox` again. No
// edit changes a key.
unsafe impl Item for EntryBox {
    type Ref<'a> = Entry<'a>;
    type Mut<'a> = EntryMut<'a>;

    #[inline]
    fn into_cell(self) -> Cell {
        Cell::of(mem::ManuallyDrop::new(self).0)
    }

    #[inline]
    unsafe fn from_cell(cell: Cell) -> EntryBox {
        // SAFETY: `into_cell` made the cell.
        EntryBox(unsafe { cell.memory() })
    }

    #[inline]
    unsafe fn view<'a>(cell: Cell) -> Entry<'a> {
        // SAFETY: `into_cell` made the cell.
        Entry(unsafe { cell.memory() }, PhantomData)
    }

    #[inline]
    unsafe fn view_mut<'a>(cell: &'a mut Cell) -> EntryMut<'a> {
        EntryMut { cell }
    }

    #[inline]
    fn key<'k>(entry: &'k Entry<'_>) -> &'k [u8] {
        entry.key()
    }

    fn allocated(entry: &Entry<'_>) -> usize {
        entry.own_bytes()
    }
}

/// Borrowed entry: a key and its value.
#[derive(Clone, Copy)]
pub struct Entry<'a>(NonNull<u8>, PhantomData<&'a [u8]>);

impl<'a> Entry<'a> {
    /// Returns the key.
    #[inline]
    pub fn key(&self) -> &'a [u8] {
        let (start, length) = self.key_run();
        self.bytes_at(start, length)
    }

    /// Returns the access clock: 24 bits of LRU time or LFU counter.
    #[inline]
    pub fn access(&self) -> u32 {
        // One load takes the clock with the byte before it.
        u32::from_le_bytes(
            self.bytes_at(ACCESS_AT - 1, 4)
                .try_into()
                .expect("four bytes"),
        ) >> 8
    }

    /// Returns the snapshot epoch. While a snapshot runs, entries whose epoch differs from the database's are still to
    /// be saved.
    #[inline]
    pub fn epoch(&self) -> bool {
        self.header().epoch()
    }

    /// True if the value is on a disk.
    #[inline]
    pub fn is_cold(&self) -> bool {
        self.header().kind() == Kind::Cold
    }

    /// Describes the value if it is on a disk.
    #[inline]
    pub fn cold(&self) -> Option<Cold> {
        self.is_cold().then(|| Cold::read(self.cold_bytes()))
    }

    /// True if the value is in memory and not compressed.
    #[inline]
    pub fn is_hot(&self) -> bool {
        !self.is_cold() && !self.is_compressed()
    }

    /// Returns the value if it is in memory and not compressed.
    #[inline]
    pub fn hot_value(&self) -> Option<ValueRef<'a>> {
        self.is_hot().then(|| self.value())
    }

    /// True if freeing the value takes noticeable time.
    #[inline]
    pub(super) fn has_large_value(&self) -> bool {
        self.header().kind().is_boxed() && self.value().is_large()
    }

    /// True for a list or stream in memory that may have cold nodes.
    #[inline]
    pub fn may_have_pieces(&self) -> bool {
        matches!(
            self.header().kind(),
            Kind::List | Kind::Stream | Kind::Paged
        ) && self.value().may_have_pieces()
    }

    /// Type, encoding and length of the value, wherever it is.
    #[inline]
    pub fn outline(&self) -> Outline {
        if self.is_compressed() {
            return self.compressed_outline();
        }
        self.cold()
            .map_or_else(|| Outline::of(self.value()), |cold| cold.outline())
    }

    /// Type of the value. Unlike [`Entry::outline`], it reads no collection.
    #[inline]
    pub fn value_type(&self) -> Type {
        self.hot_value()
            .map_or_else(|| self.outline().value_type, |value| value.value_type())
    }

    #[cold]
    fn cold_bytes(&self) -> &'a [u8] {
        let at = self.value_at();
        self.bytes_at(at, Cold::stored_len(self.bytes_at(at, cold::FIXED)))
    }

    /// True if the value is a hash in memory with fields that have expired at `now`.
    #[inline(always)]
    pub fn has_due_fields(&self, now: UnixMillis) -> bool {
        matches!(self.header().kind(), Kind::Hash | Kind::Compressed)
            && self.next_field_expiry().is_some_and(|at| at <= now)
    }

    #[inline(never)]
    fn next_field_expiry(&self) -> Option<UnixMillis> {
        if self.is_compressed() {
            return self.compressed_field_expiry();
        }
        match self.value_inline() {
            ValueRef::Hash(hash) => hash.next_expiry(),
            _ => None,
        }
    }

    /// The alarm of a cold or compressed hash with expiring fields.
    pub(super) fn stored_alarm(&self) -> Option<UnixMillis> {
        if self.is_compressed() {
            return self.compressed_field_expiry();
        }
        self.cold()?.alarm
    }

    /// Memory in bytes of the key, its value and its share of the table.
    pub fn allocated(&self) -> usize {
        self.own_bytes() + TABLE_SHARE
    }

    /// Memory in bytes of the key and its value.
    #[inline]
    pub(super) fn own_bytes(&self) -> usize {
        let header = self.header();
        let outside = if header.kind().has_outside_bytes() {
            self.outside_bytes()
        } else {
            0
        };
        block_size(header, self.len()) + outside
    }

    /// Returns [`Entry::own_bytes`] and the class of the value's size. Each change in place needs both, before and after it.
    pub(super) fn measure(&self) -> (usize, SizeClass) {
        let header = self.header();
        if !self.is_hot() || !header.kind().is_boxed() && header.kind() != Kind::Int {
            return (self.own_bytes(), SizeClass::of(*self));
        }
        let block = block_size(header, self.value_at() + header.word_len());
        let value = self.value_inline();
        let outside = match value {
            ValueRef::String(_) if header.kind() == Kind::Int => 0,
            ValueRef::String(_) => self.outside_bytes(),
            collection => collection.collection_bytes(),
        };
        debug_assert_eq!(block + outside, self.own_bytes());
        (block + outside, SizeClass::of_value(value))
    }

    /// Length of the value, if it is a string whose length is in the header.
    #[inline]
    pub(super) fn embedded_len(&self) -> Option<usize> {
        self.header().embedded_len()
    }

    #[inline]
    fn outside_bytes(&self) -> usize {
        match self.long_string() {
            Some(string) => size_of::<LongString>() + string.allocated(),
            None if self.is_cold() => self.bytes_in_tier(),
            None => self.value().collection_bytes(),
        }
    }

    #[cold]
    fn bytes_in_tier(&self) -> usize {
        Cold::read(self.cold_bytes()).allocated()
    }

    /// Prefetches the memory that freeing the entry writes to, and the start of its block, which the next new entry will take.
    #[inline]
    pub fn prefetch_to_replace(&self) {
        if self.header().is_in_slab() {
            slabs::prefetch_to_free(self.0);
        }
        let last = self.len() - 1;
        for at in [64, 128] {
            prefetch(self.0.as_ptr().wrapping_add(last.min(at)));
        }
    }

    /// Returns the value if it is a string whose bytes can be shared.
    pub fn shared_string(&self) -> Option<&'a SharedBytes> {
        self.long_string()?.shared()
    }

    /// Copies the value. The bytes of a large string are shared instead.
    pub fn share_value(&self) -> Value {
        match self.shared_string() {
            Some(bytes) => Value::String(StringValue::Shared(bytes.clone())),
            None => self.copy_value(),
        }
    }

    fn long_string(&self) -> Option<&'a LongString> {
        let is_long = self.header().kind() == Kind::HeapRaw;
        // SAFETY: the kind says that the entry owns a box of this type. The entry is not changed during 'a.
        is_long.then(|| unsafe { self.boxed_at(self.value_at()) })
    }

    fn past_reads(&self) -> Option<&'a dyn PastReads> {
        match self.long_string() {
            Some(string) => Some(string),
            None => self.hot_value()?.past_reads(),
        }
    }

    /// True if the value supports point-in-time reads, see [`crate::value::past`].
    pub fn can_keep_past(&self) -> bool {
        self.past_reads().is_some()
    }

    /// Memory in bytes that only a point-in-time read of the value needs.
    pub fn past_bytes(&self) -> usize {
        self.past_reads().map_or(0, |value| value.past_bytes())
    }

    /// Number of elements, nodes or bytes that an active point-in-time read of the value has not returned yet.
    pub fn past_read_left(&self) -> Option<usize> {
        self.past_reads()?.past_read_left()
    }

    #[inline]
    pub(super) fn mark(&self) -> WheelMark {
        self.header().mark()
    }

    #[inline]
    pub(super) fn hash(&self, seed: HashSeed) -> u64 {
        hash(self.key(), seed)
    }

    #[inline]
    fn header(&self) -> Header {
        let bytes = self.bytes_at(0, ACCESS_AT);
        Header(u16::from_le_bytes([bytes[0], bytes[1]]))
    }

    /// Start and length of the key.
    #[inline]
    fn key_run(&self) -> (usize, usize) {
        let header = self.header();
        let at = FIXED + self.expiry_len();
        match header.key_len() {
            Some(length) => (at, length),
            None => self.run_at(at),
        }
    }

    #[inline]
    fn value_at(&self) -> usize {
        let (start, length) = self.key_run();
        start + length
    }

    /// Length of the contents in bytes.
    #[inline]
    fn len(&self) -> usize {
        let (header, at) = (self.header(), self.value_at());
        let (start, length) = match header.embedded_len() {
            Some(length) => (at, length),
            None if matches!(header.kind(), Kind::InlineRaw | Kind::Compressed) => self.run_at(at),
            None if header.kind() == Kind::Cold => (at, self.cold_bytes().len()),
            None => (at, header.word_len()),
        };
        start + length
    }

    /// Returns the value as it is stored. A box stays with this entry.
    fn body(&self) -> Body<'a> {
        let (header, at) = (self.header(), self.value_at());
        match (header.embedded_len(), header.kind()) {
            (Some(length), _) => Body::Embedded(self.bytes_at(at, length)),
            (None, Kind::InlineRaw) => Body::Raw(self.inline_at(at)),
            (None, Kind::Compressed) => Body::Compressed(self.inline_at(at)),
            (None, Kind::Cold) => Body::Cold(self.cold_bytes()),
            (None, Kind::Int) => Body::Int(self.int_at(at), header.word_len()),
            // SAFETY: the entry ends with a word.
            (None, kind) => Body::Word(kind, unsafe { self.0.add(at).cast().read() }),
        }
    }

    /// Packs a new entry with the key, epoch and access clock of this one.
    #[inline(never)]
    fn repack(
        &self,
        expiry: Option<UnixMillis>,
        mark: WheelMark,
        body: Body<'_>,
        slabs: &Slabs,
    ) -> EntryBox {
        let header = self.header().with_expiry(expiry.is_some(), mark);
        EntryBox::pack(header, self.access(), expiry, self.key(), body, slabs)
    }

    /// Start and length of the bytes that follow the length field at offset `at`.
    #[inline]
    fn run_at(&self, at: usize) -> (usize, usize) {
        match self.bytes_at(at, 1)[0] {
            LONG => {
                let length = self.bytes_at(at + 1, 4).try_into().expect("four bytes");
                (at + 5, u32::from_le_bytes(length) as usize)
            }
            length => (at + 1, length as usize),
        }
    }

    #[inline]
    fn inline_at(&self, at: usize) -> &'a [u8] {
        let (start, length) = self.run_at(at);
        self.bytes_at(start, length)
    }

    /// # Safety
    /// The entry's kind is boxed, its value is of type `T`, and the entry neither changes nor moves during `'a`.
    #[inline]
    unsafe fn boxed_at<T>(&self, at: usize) -> &'a T {
        // SAFETY: the caller guarantees it.
        unsafe { &*self.boxed_pointer(at) }
    }

    /// Address of the value of a boxed kind, which has the type `T`, and its word at offset `at`.
    #[inline]
    fn boxed_pointer<T>(&self, at: usize) -> *mut T {
        debug_assert!(self.header().kind().is_boxed());
        match fits_word::<T>() {
            true => self.0.as_ptr().wrapping_add(at).cast(),
            // `Body::boxed` has exposed the address.
            false => ptr::with_exposed_provenance_mut(self.read_u64(at) as usize),
        }
    }

    /// Takes ownership of the value of a boxed kind.
    ///
    /// # Safety
    /// The value has the type `T`. The caller owns the entry, and does not use its word again.
    unsafe fn reboxed<T>(&self) -> Box<T> {
        let value = self.boxed_pointer::<T>(self.value_at());
        // SAFETY: `Body::boxed` has stored the value or its box, which only this entry owns.
        unsafe {
            match fits_word::<T>() {
                true => Box::new(value.read()),
                false => Box::from_raw(value),
            }
        }
    }

    /// The value of the kind `Int`, which is at offset `at`.
    #[inline]
    fn int_at(&self, at: usize) -> i64 {
        match self.header().word_len() {
            2 => i16::from_le_bytes(self.bytes_at(at, 2).try_into().expect("two bytes")).into(),
            4 => i32::from_le_bytes(self.bytes_at(at, 4).try_into().expect("four bytes")).into(),
            _ => self.read_u64(at) as i64,
        }
    }

    #[inline]
    fn read_u64(&self, at: usize) -> u64 {
        u64::from_le_bytes(self.bytes_at(at, 8).try_into().expect("eight bytes"))
    }

    /// Reads `length` bytes at offset `at`. The range must lie within the contents that the header and the length
    /// fields describe.
    #[inline]
    fn bytes_at(&self, at: usize, length: usize) -> &'a [u8] {
        // SAFETY: `pack` initialized all contents that header and length fields describe. They are not changed during
        // 'a.
        unsafe { slice::from_raw_parts(self.0.as_ptr().add(at), length) }
    }
}

/// Contents of a removed key.
#[derive(Debug, Clone)]
pub struct Detached {
    /// Value of the removed key.
    pub value: Value,
    /// Expiry time of the removed key.
    pub expiry: Option<UnixMillis>,
    /// Access clock of the removed key (24 bits).
    pub access: u32,
}
