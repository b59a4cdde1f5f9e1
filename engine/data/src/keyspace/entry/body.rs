//! Stored form of an entry's value, and the writer of an entry's fields.

use std::mem::{self, MaybeUninit};
use std::ptr::NonNull;

use super::header::Header;
use super::kind::Kind;
use crate::table::size_class::size_class;
use crate::value::hash::Hash;
use crate::value::list::List;
use crate::value::set::Set;
use crate::value::sorted_set::SortedSet;
use crate::value::string::StringValue;
use crate::value::string::long::LongString;
use crate::value::string::shared::SHARED_FROM;
use crate::value::{NewValue, Value};

/// Length in bytes up to which a string is always stored inside its entry.
const INLINE_MAX: usize = 2048;
/// Bytes that most entries have at most beside their value.
const USUAL_HEAD: usize = 96;
/// First byte of a length field that has four more.
pub(super) const LONG: u8 = u8::MAX;
const _: () = assert!(NewValue::EMBEDDED_MAX <= Header::LONGEST_EMBEDDED);

/// The address of a box, or a collection for which [`fits_word`] is true. Such a
/// collection may have padding.
pub(super) type Word = MaybeUninit<[u8; 8]>;

/// True if an entry contains a value of this type instead of the address of its box.
pub(super) const fn fits_word<T>() -> bool {
    size_of::<T>() <= size_of::<Word>() && align_of::<T>() == 1
}

const _: () = assert!(
    fits_word::<List>() && fits_word::<Hash>() && fits_word::<Set>() && fits_word::<SortedSet>()
);

/// Value in the form in which an entry stores it.
#[derive(Clone, Copy)]
pub(super) enum Body<'a> {
    /// An integer, and its two, four or eight bytes.
    Int(i64, usize),
    Word(Kind, Word),
    /// Invariant: the header can hold the length.
    Embedded(&'a [u8]),
    Raw(&'a [u8]),
    Cold(&'a [u8]),
    Compressed(&'a [u8]),
}

impl<'a> Body<'a> {
    /// Converts `value` to its stored form. Boxed values move out of `value`; the caller must pass their ownership to
    /// an entry.
    #[inline]
    pub(super) fn take(value: &'a mut NewValue<'_>) -> Body<'a> {
        let is_collection =
            matches!(value, NewValue::Owned(owned) if !matches!(owned, Value::String(_)));
        if is_collection && let NewValue::Owned(owned) = mem::replace(value, NewValue::Int(0)) {
            return Body::collection(owned);
        }
        match value {
            NewValue::Int(number) => Body::int(*number),
            NewValue::Embedded(bytes) => Body::embedded(bytes),
            NewValue::Raw(bytes) if is_inline(bytes.len()) => Body::Raw(bytes),
            NewValue::Raw(bytes) => Body::heap(bytes.to_vec()),
            NewValue::Owned(Value::String(string)) => match string {
                StringValue::Int(number) => Body::int(*number),
                StringValue::Embedded(bytes) => Body::embedded(bytes),
                StringValue::Raw(bytes) if !is_inline(bytes.len()) => Body::heap(mem::take(bytes)),
                StringValue::Raw(bytes) => Body::Raw(bytes),
                StringValue::Shared(bytes) => Body::heap(bytes.clone()),
            },
            NewValue::Owned(_) => unreachable!("collections were taken above"),
        }
    }

    #[inline]
    pub(super) fn int(number: i64) -> Body<'a> {
        Body::Int(number, int_len(number))
    }

    pub(super) fn heap(bytes: impl Into<LongString>) -> Body<'a> {
        Body::boxed(Kind::HeapRaw, Box::<LongString>::new(bytes.into()))
    }

    pub(super) fn boxed<T>(kind: Kind, value: Box<T>) -> Body<'a> {
        if fits_word::<T>() {
            let mut word = Word::uninit();
            // SAFETY: the value fits, and needs no alignment.
            unsafe { word.as_mut_ptr().cast::<T>().write(*value) };
            return Body::Word(kind, word);
        }
        let address = Box::into_raw(value).expose_provenance() as u64;
        Body::Word(kind, Word::new(address.to_le_bytes()))
    }

    #[inline]
    fn embedded(bytes: &'a [u8]) -> Body<'a> {
        match bytes.len() <= Header::LONGEST_EMBEDDED {
            true => Body::Embedded(bytes),
            false => Body::Raw(bytes),
        }
    }

    /// Returns `header` with the form of this value.
    #[inline]
    pub(super) fn describe(self, header: Header) -> Header {
        match self {
            Body::Int(_, len) => header.with_int(len),
            Body::Word(kind, _) => header.with_form(kind, 0),
            Body::Embedded(bytes) => header.with_form(Kind::Embedded, bytes.len()),
            Body::Raw(_) => header.with_form(Kind::InlineRaw, 0),
            Body::Compressed(_) => header.with_form(Kind::Compressed, 0),
            Body::Cold(_) => header.with_form(Kind::Cold, 0),
        }
    }

    /// Number of bytes that [`Writer::body`] writes.
    #[inline]
    pub(super) fn len(self) -> usize {
        match self {
            Body::Int(_, len) => len,
            Body::Word(..) => 8,
            Body::Embedded(bytes) | Body::Cold(bytes) => bytes.len(),
            Body::Raw(bytes) | Body::Compressed(bytes) => length_len(bytes.len()) + bytes.len(),
        }
    }
}

/// Least number of bytes in which an entry can store this integer.
#[inline]
pub(super) fn int_len(number: i64) -> usize {
    if i16::try_from(number).is_ok() {
        2
    } else if i32::try_from(number).is_ok() {
        4
    } else {
        8
    }
}

/// Number of bytes that [`Writer::length`] writes.
#[inline]
pub(super) fn length_len(length: usize) -> usize {
    if length < LONG as usize { 1 } else { 5 }
}

/// Writes fields one after the other, without checks of bounds.
pub(super) struct Writer(NonNull<u8>);

impl Writer {
    /// # Safety
    /// All that will be written fits into the memory at `start`, to which there is no other access meanwhile.
    #[inline]
    pub(super) unsafe fn at(start: NonNull<u8>) -> Writer {
        Writer(start)
    }

    /// Address after the last field.
    pub(super) fn end(self) -> NonNull<u8> {
        self.0
    }

    #[inline]
    pub(super) fn bytes(&mut self, bytes: &[u8]) {
        // SAFETY: the caller of `at` guarantees the room, and that `bytes` is not within it.
        unsafe {
            let from = NonNull::from(bytes).cast();
            self.0.copy_from_nonoverlapping(from, bytes.len());
            self.0 = self.0.add(bytes.len());
        }
    }

    #[inline]
    pub(super) fn length(&mut self, length: usize) {
        if length < LONG as usize {
            return self.bytes(&[length as u8]);
        }
        let length = u32::try_from(length).expect("keys and inline strings are shorter than 4 GiB");
        self.bytes(&[LONG]);
        self.bytes(&length.to_le_bytes());
    }

    #[inline]
    pub(super) fn body(&mut self, body: Body<'_>) {
        match body {
            Body::Int(number, 2) => self.bytes(&(number as i16).to_le_bytes()),
            Body::Int(number, 4) => self.bytes(&(number as i32).to_le_bytes()),
            Body::Int(number, _) => self.bytes(&number.to_le_bytes()),
            // SAFETY: the caller of `at` guarantees the room.
            Body::Word(_, word) => unsafe {
                self.0.cast().write(word);
                self.0 = self.0.add(size_of::<Word>());
            },
            Body::Embedded(bytes) | Body::Cold(bytes) => self.bytes(bytes),
            Body::Raw(bytes) | Body::Compressed(bytes) => {
                self.length(bytes.len());
                self.bytes(bytes);
            }
        }
    }
}

/// True if a string is stored inside its entry. A longer one is if the rounding of its own allocation would leave room for the rest.
#[inline(always)]
fn is_inline(len: usize) -> bool {
    len <= INLINE_MAX || len < SHARED_FROM && len + USUAL_HEAD <= size_class(len)
}
