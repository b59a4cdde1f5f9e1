//! Types of values: owned, borrowed from the keyspace, and about to be stored.

pub mod array;
pub mod bloom;
pub mod collection;
mod compressed;
mod encoding;
pub mod hash;
pub mod json;
pub mod list;
pub mod paged;
pub mod past;
pub mod piece;
pub mod series;
pub mod set;
pub mod sketches;
pub mod sorted_set;
pub mod stream;
pub mod string;
pub mod suggestions;
mod types;
pub mod vector_set;

pub use encoding::Encoding;
pub(crate) use types::with_collections;
pub use types::{Contents, Origin, Type, Value, ValueMut, ValueRef};

/// Value that is about to be stored in the keyspace. Borrowed bytes are copied once, directly into the entry.
#[derive(Debug)]
pub enum NewValue<'a> {
    /// String that is an integer. It gets the encoding "int".
    Int(i64),
    /// Short string. It gets the encoding "embstr".
    Embedded(&'a [u8]),
    /// Long string, or one that was edited. It gets the encoding "raw".
    Raw(&'a [u8]),
    /// Value that exists already, for example the result of another command.
    Owned(Value),
}

/// Maximum number of elements of a collection that is freed or copied at once. Larger ones are freed in steps, and
/// moved instead of copied where possible.
const SMALL: usize = 64;
/// The same for the bytes of sets and sorted sets, which every combination borrows.
const SMALL_BYTES: usize = 64 << 10;

impl ValueRef<'_> {
    /// True for a stream that [is ambiguous](stream::Stream::is_ambiguous).
    #[inline]
    pub fn is_ambiguous_stream(self) -> bool {
        matches!(self, ValueRef::Stream(stream) if stream.is_ambiguous())
    }

    /// True if freeing or copying the value takes noticeable time.
    #[inline]
    pub fn is_large(&self) -> bool {
        match self.elements() {
            0 => false,
            1..=SMALL => {
                matches!(self, ValueRef::Set(_) | ValueRef::SortedSet(_))
                    && self.collection_bytes() > SMALL_BYTES
            }
            _ => true,
        }
    }
}

impl<'a> NewValue<'a> {
    /// Maximum length in bytes of a string with the encoding "embstr".
    pub const EMBEDDED_MAX: usize = 44;

    /// Chooses the encoding as Redis does when SET stores a string.
    #[inline]
    pub fn from_bytes(bytes: &'a [u8]) -> NewValue<'a> {
        match string::parse_int(bytes) {
            Some(number) => NewValue::Int(number),
            None if bytes.len() <= NewValue::EMBEDDED_MAX => NewValue::Embedded(bytes),
            None => NewValue::Raw(bytes),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_get_the_encoding_that_redis_chooses() {
        assert!(matches!(NewValue::from_bytes(b"-12"), NewValue::Int(-12)));
        assert!(matches!(
            NewValue::from_bytes(b"012"),
            NewValue::Embedded(b"012")
        ));
        assert!(matches!(
            NewValue::from_bytes(&[b'a'; 44]),
            NewValue::Embedded(_)
        ));
        assert!(matches!(
            NewValue::from_bytes(&[b'a'; 45]),
            NewValue::Raw(_)
        ));
    }
}
