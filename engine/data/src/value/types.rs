//! The list of value types, and the enums that have a variant for each.
//!
//! Strings are written out, because an entry stores them in several ways. Every other type is a [`Collection`].

use super::collection::{Collection, Variant};
use super::paged::{Paged, PagedType};
use super::string::long::LongString;
use super::string::{StringRef, StringValue};
use crate::defrag::Mover;
use crate::table::past::PastReads;
use crate::value::Encoding;

/// Defines [`Type`] and [`Contents`], and the macro `with_collections`. That one calls a macro with the variants of [`Value`]:
/// `value_enums` below, and `kinds` in `keyspace/entry/kind.rs`.
macro_rules! types {
    (
        own forms { $($variant:ident($type:ty), $name:literal, $form:literal, $origin:ident;)* }
        paged $paged_form:literal { $($paged:ident($paged_type:ty), $paged_name:literal, $paged_origin:ident;)* }
    ) => {
        /// Type of a value.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Type {
            /// A string.
            String,
            $(#[doc = concat!("`", $name, "`.")] $variant,)*
            $(#[doc = concat!("`", $paged_name, "`.")] $paged,)*
        }

        impl Type {
            /// All types, in the order of the variants.
            pub const ALL: &[Type] = &[Type::String, $(Type::$variant,)* $(Type::$paged),*];

            /// The name that TYPE reports.
            #[inline]
            pub fn name(self) -> &'static str {
                ["string", $($name,)* $($paged_name),*][self as usize]
            }

            /// The type that TYPE reports by this name.
            pub fn named(name: &str) -> Option<Type> {
                Type::ALL.iter().copied().find(|known| known.name() == name)
            }

            /// The release or module that another server needs for this type.
            pub fn origin(self) -> Origin {
                [Origin::Redis7, $(Origin::$origin,)* $(Origin::$paged_origin),*][self as usize]
            }
        }

        impl ValueRef<'_> {
            /// Type of the value.
            #[inline]
            pub fn value_type(&self) -> Type {
                match self {
                    ValueRef::String(_) => Type::String,
                    $(ValueRef::$variant(_) => Type::$variant,)*
                    ValueRef::Paged(paged) => match paged.contents {
                        $(Contents::$paged(_) => Type::$paged,)*
                    },
                }
            }
        }

        /// What a [`Paged`] value holds.
        #[derive(Clone, Debug)]
        pub enum Contents {
            $(#[doc = concat!("`", $paged_name, "`.")] $paged($paged_type),)*
        }

        impl Contents {
            /// The operations that all paged types have.
            pub fn common(&self) -> &dyn PagedType {
                match self {
                    $(Contents::$paged(value) => value,)*
                }
            }

            pub(super) fn common_mut(&mut self) -> &mut dyn PagedType {
                match self {
                    $(Contents::$paged(value) => value,)*
                }
            }
        }

        $(impl Variant for $paged_type {
            #[inline]
            fn of(value: ValueRef<'_>) -> Option<&Self> {
                match &Paged::of(value)?.contents {
                    Contents::$paged(this) => Some(this),
                    _ => None,
                }
            }

            #[inline]
            fn of_mut(value: ValueMut<'_>) -> Option<&mut Self> {
                match &mut Paged::of_mut(value)?.contents {
                    Contents::$paged(this) => Some(this),
                    _ => None,
                }
            }

            fn into_value(self: Box<Self>) -> Value {
                Contents::$paged(*self).into()
            }
        })*

        macro_rules! with_collections {
            ($define:ident) => {
                $define! {
                    $($variant($type), $name, $form;)*
                    Paged($crate::value::paged::Paged), "value in shared pages", $paged_form;
                }
            };
        }
        pub(crate) use with_collections;
    };
}

// A row has the variant with its type, the name that TYPE reports, the form in an entry's header, and the `Origin`. Forms are
// consecutive, and no file contains them. All paged types share one form.
types! {
    own forms {
        List(crate::value::list::List), "list", 3, Redis7;
        Hash(crate::value::hash::Hash), "hash", 4, Redis7;
        Set(crate::value::set::Set), "set", 5, Redis7;
        SortedSet(crate::value::sorted_set::SortedSet), "zset", 6, Redis7;
        Stream(crate::value::stream::Stream), "stream", 7, Redis7;
        Json(crate::value::json::Document), "ReJSON-RL", 8, JsonModule;
        VectorSet(crate::value::vector_set::VectorSet), "vectorset", 9, Redis8;
        Suggestions(crate::value::suggestions::Suggestions), "trietype0", 10, SearchModule;
    }
    paged 11 {
        Bloom(crate::value::bloom::Bloom), "MBbloom--", BloomModule;
        Cuckoo(sketches::Cuckoo), "MBbloomCF", BloomModule;
        CountMin(sketches::CountMin), "CMSk-TYPE", BloomModule;
        TopK(sketches::TopK), "TopK-TYPE", BloomModule;
        TDigest(sketches::TDigest), "TDIS-TYPE", BloomModule;
        Series(crate::value::series::Series), "TSDB-TYPE", TimeSeriesModule;
        Array(crate::value::array::Array), "array", Redis8_8;
    }
}

/// The release or module that another server needs to hold a type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// Every Redis from 7.0 on, and every Valkey.
    Redis7,
    /// Every Redis from 8.0 on, even without modules. Valkey lacks the type.
    Redis8,
    /// Every Redis from 8.8 on.
    Redis8_8,
    /// RedisJSON or valkey-json.
    JsonModule,
    /// RedisBloom.
    BloomModule,
    /// RedisTimeSeries.
    TimeSeriesModule,
    /// RediSearch.
    SearchModule,
}

macro_rules! value_enums {
    ($($variant:ident($type:ty), $name:literal, $form:literal;)*) => {
        /// Value that is owned by the caller.
        #[derive(Debug, Clone)]
        pub enum Value {
            /// A string.
            String(StringValue),
            $(#[doc = concat!("A ", $name, ".")] $variant(Box<$type>),)*
        }

        /// Value borrowed from the keyspace.
        #[derive(Debug, Clone, Copy)]
        pub enum ValueRef<'a> {
            /// A string.
            String(StringRef<'a>),
            $(#[doc = concat!("A ", $name, ".")] $variant(&'a $type),)*
        }

        /// Value borrowed from the keyspace for changes in place. Strings that are stored inside their entry are changed
        /// through [`crate::keyspace::entry::EntryMut`] instead.
        #[derive(Debug)]
        pub enum ValueMut<'a> {
            /// A string.
            String(&'a mut LongString),
            $(#[doc = concat!("A ", $name, ".")] $variant(&'a mut $type),)*
        }

        impl Value {
            /// Borrows the value.
            pub fn as_ref(&self) -> ValueRef<'_> {
                match self {
                    Value::String(string) => ValueRef::String(string.as_ref()),
                    $(Value::$variant(collection) => ValueRef::$variant(collection),)*
                }
            }

            /// Borrows a collection for changes.
            pub fn collection_mut(&mut self) -> Option<ValueMut<'_>> {
                match self {
                    Value::String(_) => None,
                    $(Value::$variant(collection) => Some(ValueMut::$variant(collection)),)*
                }
            }

            /// Frees about `elements` elements. Returns true when the rest is small enough to be dropped at once.
            pub fn release_some(&mut self, elements: usize) -> bool {
                match self {
                    Value::String(_) => true,
                    $(Value::$variant(collection) => collection.release_some(elements),)*
                }
            }
        }

        impl<'a> ValueRef<'a> {
            /// Encoding as OBJECT ENCODING reports it.
            pub fn encoding(&self) -> Encoding {
                match self {
                    ValueRef::String(string) => string.encoding(),
                    $(ValueRef::$variant(collection) => collection.encoding(),)*
                }
            }

            /// Number of elements of a collection; 1 for a string.
            pub fn elements(&self) -> usize {
                match self {
                    ValueRef::String(_) => 1,
                    $(ValueRef::$variant(collection) => collection.len(),)*
                }
            }

            /// Heap memory in bytes of a collection, without its key's entry; 0 for a string.
            pub fn collection_bytes(&self) -> usize {
                match self {
                    ValueRef::String(_) => 0,
                    $(ValueRef::$variant(collection) => collection.allocated(),)*
                }
            }

            /// Clones the value and keeps its encoding.
            pub fn to_owned(&self) -> Value {
                match *self {
                    ValueRef::String(string) => Value::String(string.to_owned()),
                    $(ValueRef::$variant(collection) => Value::$variant(Box::new(collection.clone())),)*
                }
            }

            /// Calls [`Collection::past_reads`]. Returns None for all strings: ask their entry instead.
            pub(crate) fn past_reads(&self) -> Option<&'a dyn PastReads> {
                match self {
                    ValueRef::String(_) => None,
                    $(ValueRef::$variant(collection) => collection.past_reads(),)*
                }
            }
        }

        impl<'a> ValueMut<'a> {
            /// Returns the part of the value that supports point-in-time reads, if its encoding has one.
            pub(crate) fn past_reads(self) -> Option<&'a mut dyn PastReads> {
                match self {
                    ValueMut::String(string) => Some(string),
                    $(ValueMut::$variant(collection) => collection.past_reads_mut(),)*
                }
            }

            /// Takes a step of defragmentation, and returns the next cursor.
            pub(crate) fn defrag(&mut self, cursor: u64, mover: &mut Mover<'_>) -> u64 {
                match self {
                    ValueMut::String(string) => string.defrag(mover),
                    $(ValueMut::$variant(collection) => collection.defrag(cursor, mover),)*
                }
            }
        }

        $(impl Variant for $type {
            #[inline]
            fn of(value: ValueRef<'_>) -> Option<&Self> {
                match value {
                    ValueRef::$variant(this) => Some(this),
                    _ => None,
                }
            }

            #[inline]
            fn of_mut(value: ValueMut<'_>) -> Option<&mut Self> {
                match value {
                    ValueMut::$variant(this) => Some(this),
                    _ => None,
                }
            }

            fn into_value(self: Box<Self>) -> Value {
                Value::$variant(self)
            }
        })*
    };
}

with_collections!(value_enums);
