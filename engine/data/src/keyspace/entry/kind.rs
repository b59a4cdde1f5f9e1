//! The ways in which an entry stores its value, and all conversions between a kind and the type of its value. They follow from the
//! list of collections in `value/types.rs`.

use super::body::Body;
use super::{Entry, EntryMut};
use crate::defrag::Mover;
use crate::table::cell::prefetch;
use crate::value::collection::Collection;
use crate::value::string::StringRef;
use crate::value::string::long::LongString;
use crate::value::{Value, ValueMut, ValueRef, with_collections};

macro_rules! kinds {
    ($($variant:ident($type:ty), $name:literal, $form:literal;)*) => {
        /// Storage form of the value.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[repr(u8)]
        pub(super) enum Kind {
            Int = 0,
            InlineRaw = 1,
            HeapRaw = 2,
            $($variant = $form,)*
            Cold,
            Compressed,
            /// Comes last: all remaining forms are its lengths.
            Embedded = [$($form),*].len() as u8 + 7,
        }

        /// The two forms between the others and the embedded strings are those of integers of two and four bytes.
        pub(super) const INT_16: usize = Kind::Compressed as usize + 1;
        pub(super) const INT_32: usize = INT_16 + 1;
        const _: () = assert!(INT_32 + 1 == Kind::Embedded as usize);

        impl Kind {
            #[inline]
            pub(super) const fn of_form(form: usize) -> Kind {
                const COLD: usize = Kind::Cold as usize;
                const COMPRESSED: usize = Kind::Compressed as usize;
                const EMBEDDED: usize = Kind::Embedded as usize;
                match form {
                    0 | INT_16 | INT_32 => Kind::Int,
                    1 => Kind::InlineRaw,
                    2 => Kind::HeapRaw,
                    $($form => Kind::$variant,)*
                    COLD => Kind::Cold,
                    COMPRESSED => Kind::Compressed,
                    EMBEDDED.. => Kind::Embedded,
                }
            }

            /// True if the entry owns further memory: a long string or a collection.
            #[inline]
            pub(super) fn is_boxed(self) -> bool {
                match self {
                    Kind::Int | Kind::InlineRaw | Kind::Cold | Kind::Compressed | Kind::Embedded => false,
                    Kind::HeapRaw $(| Kind::$variant)* => true,
                }
            }

            /// True if memory outside of the entry's block may count for it.
            #[inline]
            pub(super) fn has_outside_bytes(self) -> bool {
                self.is_boxed() || self == Kind::Cold
            }
        }

        impl<'a> Body<'a> {
            pub(super) fn collection(value: Value) -> Body<'a> {
                match value {
                    Value::String(_) => unreachable!("strings are stored in their own ways"),
                    $(Value::$variant(collection) => Body::boxed(Kind::$variant, collection),)*
                }
            }
        }

        impl<'a> Entry<'a> {
            /// Returns the value. Invariant: it is neither cold nor compressed.
            #[inline]
            pub fn value(&self) -> ValueRef<'a> {
                self.value_inline()
            }

            /// As [`Entry::value`], for the few functions that nearly all commands pass.
            #[inline(always)]
            pub fn value_inline(&self) -> ValueRef<'a> {
                let at = self.value_at();
                if let Some(length) = self.header().embedded_len() {
                    return ValueRef::String(StringRef::Embedded(self.bytes_at(at, length)));
                }
                // SAFETY: the kind determines the type of the value. The entry owns the value and is not changed during 'a.
                unsafe {
                    match self.header().kind() {
                        Kind::Int => ValueRef::String(StringRef::Int(self.int_at(at))),
                        Kind::Embedded => unreachable!("it has a length"),
                        Kind::Cold | Kind::Compressed => unreachable!("a value is fetched or expanded before it is used"),
                        Kind::InlineRaw => ValueRef::String(StringRef::Raw(self.inline_at(at))),
                        Kind::HeapRaw => {
                            let string: &LongString = self.boxed_at(at);
                            ValueRef::String(StringRef::Raw(string.bytes()))
                        }
                        $(Kind::$variant => ValueRef::$variant(self.boxed_at(at)),)*
                    }
                }
            }

            /// Prefetches the start of the value, as far as the entry's own bytes tell its address.
            #[inline(always)]
            pub fn prefetch_value(&self) {
                let at = self.value_at();
                if let Some(len) = self.embedded_len() {
                    return prefetch(self.0.as_ptr().wrapping_add(at + len - 1));
                }
                let (start, len) = match self.header().kind() {
                    Kind::Int | Kind::Cold => return,
                    Kind::Embedded | Kind::InlineRaw | Kind::Compressed => (self.0.as_ptr().cast_const(), self.len()),
                    Kind::HeapRaw => (self.boxed_pointer::<LongString>(at).cast_const().cast(), 1),
                    // SAFETY: the kind determines the type.
                    $(Kind::$variant => (unsafe { self.boxed_at::<$type>(at) }.first_address(), 64),)*
                };
                for offset in [0, 64, 128, 192] {
                    prefetch(start.wrapping_add(offset.min(len - 1)));
                }
            }

            /// Takes ownership of the value of a boxed kind.
            ///
            /// # Safety
            /// The caller owns the entry and frees it without freeing the box again.
            pub(super) unsafe fn take_boxed(&self) -> Value {
                // SAFETY: the kind determines the type. The caller guarantees the rest.
                unsafe {
                    match self.header().kind() {
                        Kind::HeapRaw => {
                            let string: Box<LongString> = self.reboxed();
                            Value::String(string.into_value())
                        }
                        $(Kind::$variant => Value::$variant(self.reboxed()),)*
                        Kind::Int | Kind::InlineRaw | Kind::Cold | Kind::Compressed | Kind::Embedded => unreachable!("the value has no box"),
                    }
                }
            }
        }

        impl<'a> EntryMut<'a> {
            /// Returns the value for changes in place, for as long as the table is borrowed. Returns None for a string that is
            /// stored inside the entry, and for a cold or compressed value.
            #[inline]
            pub fn into_value_mut(self) -> Option<ValueMut<'a>> {
                // SAFETY: the kind determines the type of the value.
                unsafe {
                    Some(match self.entry().header().kind() {
                        Kind::Int | Kind::Embedded | Kind::InlineRaw | Kind::Cold | Kind::Compressed => return None,
                        Kind::HeapRaw => ValueMut::String(self.into_boxed_mut()),
                        $(Kind::$variant => ValueMut::$variant(self.into_boxed_mut()),)*
                    })
                }
            }

            /// Moves the box of the value, if there is one.
            pub(super) fn defrag_box(&mut self, mover: &mut Mover<'_>) {
                // SAFETY: the kind determines the type of the value.
                unsafe {
                    match self.entry().header().kind() {
                        Kind::Int | Kind::Embedded | Kind::InlineRaw | Kind::Cold | Kind::Compressed => {}
                        Kind::HeapRaw => self.move_box::<LongString>(mover),
                        $(Kind::$variant => self.move_box::<$type>(mover),)*
                    }
                }
            }
        }
    };
}

with_collections!(kinds);
