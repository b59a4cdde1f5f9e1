//! Common interface of all value types except strings.

use super::{Value, ValueMut, ValueRef};
use crate::defrag::Mover;
use crate::table::past::PastReads;
use crate::time::UnixMillis;
use crate::value::Encoding;
use std::fmt::Debug;

/// Value with many elements. The entry of its key contains it if it is only a thin pointer, and
/// the address of its box otherwise.
pub trait Collection: Variant + Clone + Default + Debug {
    /// Number of elements, fields, members or stream entries.
    fn len(&self) -> usize;

    /// True if there are no elements.
    fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// True if the key continues to exist. An empty stream keeps its key; all other types lose it with their last
    /// element.
    fn keeps_key(&self) -> bool {
        !self.is_empty()
    }

    /// Encoding as OBJECT ENCODING reports it.
    fn encoding(&self) -> Encoding;

    /// Memory in bytes outside of the key's entry.
    fn allocated(&self) -> usize;

    /// Address of the first memory outside of the entry that a command reads, for prefetching.
    #[inline]
    fn first_address(&self) -> *const u8 {
        std::ptr::from_ref(self).cast()
    }

    /// Returns the time at which the database must check for expired fields, if it is earlier than the time that was
    /// returned last.
    #[inline]
    fn take_alarm(&mut self) -> Option<UnixMillis> {
        None
    }

    /// Frees about `elements` elements in any order. Returns true when the rest is small enough to be dropped at once.
    /// After the first call the value must not be used for anything else.
    fn release_some(&mut self, elements: usize) -> bool;

    /// Takes a step of defragmentation, and returns the next cursor; see [`crate::defrag`].
    fn defrag(&mut self, cursor: u64, mover: &mut Mover<'_>) -> u64;

    /// Returns the part of the value that supports point-in-time reads, with which a snapshot saves it in pieces. None if the
    /// encoding has no such part: then the value is saved at once.
    fn past_reads(&self) -> Option<&dyn PastReads>;

    /// Like [`Collection::past_reads`], for changes.
    fn past_reads_mut(&mut self) -> Option<&mut dyn PastReads>;
}

/// Type that is a variant of [`Value`].
pub trait Variant: Sized {
    /// Returns the value if it is of this type.
    fn of(value: ValueRef<'_>) -> Option<&Self>;

    /// Returns the value for changes if it is of this type.
    fn of_mut(value: ValueMut<'_>) -> Option<&mut Self>;

    /// Wraps the value in the enum of all types.
    fn into_value(self: Box<Self>) -> Value;
}
