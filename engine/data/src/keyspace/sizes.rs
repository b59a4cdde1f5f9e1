//! The numbers of a database's keys by the type and the size of their values, for INFO.

use super::entry::Entry;
use super::window::Window;
use crate::value::Type;
use crate::value::ValueRef;
use crate::value::collection::Collection;

/// The types that are told apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SizedType {
    /// Strings, by their bytes. The others count elements.
    String,
    /// Lists.
    List,
    /// Sets.
    Set,
    /// Sorted sets.
    SortedSet,
    /// Hashes without expiring fields.
    Hash,
    /// Hashes with expiring fields.
    ExpiringHash,
    /// Arrays, whose size counts as 0. The version of a snapshot depends on whether there are any.
    Array,
    /// Streams with ambiguous elements, whose size counts as 0. The version of a snapshot depends on these, too.
    AmbiguousStream,
    /// All other types, whose size counts as 0.
    Other,
}

/// Number of classes for each power of two.
const TYPES: usize = 9;

/// A type, and the number of bits of a size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SizeClass(u16);

impl SizeClass {
    #[inline]
    fn new(kind: SizedType, size: usize) -> Self {
        SizeClass((usize::BITS - size.leading_zeros()) as u16 * TYPES as u16 + kind as u16)
    }

    #[inline]
    pub(super) fn of(entry: Entry<'_>) -> Self {
        match entry.embedded_len() {
            Some(len) => SizeClass::new(SizedType::String, len),
            None => SizeClass::of_any(entry),
        }
    }

    #[cold]
    #[inline(never)]
    fn of_outline(entry: Entry<'_>) -> Self {
        let outline = entry.outline();
        let kind = match outline.value_type {
            Type::String => SizedType::String,
            Type::List => SizedType::List,
            Type::Set => SizedType::Set,
            Type::SortedSet => SizedType::SortedSet,
            Type::Hash => of_hash(entry.stored_alarm().is_some()),
            Type::Array => return SizeClass::new(SizedType::Array, 0),
            Type::Stream if outline.is_ambiguous_stream => {
                return SizeClass::new(SizedType::AmbiguousStream, 0);
            }
            Type::Stream
            | Type::Json
            | Type::Bloom
            | Type::VectorSet
            | Type::Suggestions
            | Type::Cuckoo
            | Type::CountMin
            | Type::TopK
            | Type::TDigest
            | Type::Series => {
                return SizeClass::new(SizedType::Other, 0);
            }
        };
        SizeClass::new(kind, outline.len)
    }

    fn of_any(entry: Entry<'_>) -> Self {
        if !entry.is_hot() {
            return SizeClass::of_outline(entry);
        }
        SizeClass::of_value(entry.value_inline())
    }

    #[inline(always)]
    pub(super) fn of_value(value: ValueRef<'_>) -> Self {
        match value {
            ValueRef::String(string) => SizeClass::new(SizedType::String, string.len()),
            ValueRef::List(list) => SizeClass::new(SizedType::List, list.len()),
            ValueRef::Set(set) => SizeClass::new(SizedType::Set, set.len()),
            ValueRef::SortedSet(set) => SizeClass::new(SizedType::SortedSet, set.len()),
            ValueRef::Hash(hash) => SizeClass::new(of_hash(hash.has_expiries()), hash.len()),
            value if value.value_type() == Type::Array => SizeClass::new(SizedType::Array, 0),
            value if value.is_ambiguous_stream() => SizeClass::new(SizedType::AmbiguousStream, 0),
            _ => SizeClass::new(SizedType::Other, 0),
        }
    }
}

fn of_hash(has_expiries: bool) -> SizedType {
    match has_expiries {
        true => SizedType::ExpiringHash,
        false => SizedType::Hash,
    }
}

/// Numbers of keys by class.
#[derive(Clone, Debug, Default)]
pub struct SizeCounts(Window<isize>);

impl SizeCounts {
    /// Bytes of the counts.
    pub(super) fn overhead(&self) -> usize {
        size_of_val(self.0.values())
    }

    #[inline]
    pub(super) fn change(&mut self, class: SizeClass, by: isize) {
        *self.0.at(class.0.into()) += by;
    }

    /// Adds `factor` times the other counts.
    pub fn add(&mut self, other: &SizeCounts, factor: isize) {
        for (class, count) in other.0.numbered() {
            *self.0.at(class) += factor * count;
        }
    }

    /// The numbers of keys of these types, by the number of bits of their sizes.
    pub fn histogram(&self, types: &[SizedType]) -> impl Iterator<Item = isize> {
        (0..self.0.end()).step_by(TYPES).map(|first| {
            types
                .iter()
                .filter_map(|kind| self.0.get(first + *kind as usize))
                .sum()
        })
    }

    /// True if a key holds a value of this type.
    pub fn has_any(&self, kind: SizedType) -> bool {
        self.histogram(&[kind]).any(|keys| keys > 0)
    }

    pub(super) fn is_zero(&self) -> bool {
        self.0.values().iter().all(|count| *count == 0)
    }
}
