//! Writes a long value in several calls, so that no call takes long. The result equals that of [`super::write`], except that
//! unordered elements may come in another order and long strings are not compressed.
//!
//! Invariant: from the first call on, the value keeps a copy of everything that changes, so that its old state is written.

use super::stream_tail::Tail;
use super::{ValueType, Version, Writer, hash, layout, list, module, sorted_set, stream};
use engine::keyspace::entry::{Entry, EntryMut};
use engine::value::{ValueMut, ValueRef};

/// A collection with more elements counts as long.
const MANY_ELEMENTS: usize = 2048;
/// A value with more bytes counts as long. The limit is this high because long strings stay uncompressed: compression needs the
/// complete string.
const MANY_BYTES: usize = 1 << 20;
/// Approximate number of bytes that a call writes.
const PIECE: usize = if cfg!(test) { 64 } else { 16 << 10 };

/// True if the value should be written in pieces. Excludes values that are stored as one packed string.
pub fn is_long(entry: Entry<'_>) -> bool {
    let has_much = match entry.value() {
        ValueRef::String(string) => string.len() > MANY_BYTES,
        collection => {
            collection.elements() > MANY_ELEMENTS || collection.collection_bytes() > MANY_BYTES
        }
    };
    has_much && entry.can_keep_past()
}

/// Encodes a long stream without its entries, before its first piece. `None` for other values.
pub fn stream_without_entries(entry: Entry<'_>, version: Version) -> Option<Vec<u8>> {
    let ValueRef::Stream(value) = entry.value() else {
        return None;
    };
    let (mut bytes, mut tail) = (Vec::new(), Tail::default());
    let mut writer = Writer::new(&mut bytes, version, false);
    writer.number(0);
    for part in value.past_groups()? {
        stream::write_part(part, &mut tail, &mut writer);
    }
    tail.write(stream::layout(version), &mut writer);
    Some(bytes)
}

/// Progress of a value that is written in pieces.
#[derive(Debug, Default)]
pub struct Pieces {
    /// Earliest expiry of a hash's fields, if any expires. All others are stored relative to it.
    least: Option<i64>,
    /// The end of a stream.
    tail: Tail,
}

impl Pieces {
    /// Layout of a value that is written in pieces.
    pub fn layout(entry: Entry<'_>, version: Version) -> ValueType {
        match entry.value() {
            ValueRef::Hash(hash) => hash::table_layout(hash.past_expiry(), version),
            ValueRef::String(_)
            | ValueRef::List(_)
            | ValueRef::Set(_)
            | ValueRef::SortedSet(_)
            | ValueRef::Stream(_)
            | ValueRef::Json(_)
            | ValueRef::Bloom(_) => layout(entry.value(), version),
        }
    }

    /// Writes the data that precedes the elements.
    pub fn begin(entry: Entry<'_>, writer: &mut Writer<'_>) -> Pieces {
        let least = match entry.value() {
            ValueRef::Hash(hash) => hash::write_least(hash.past_expiry(), writer),
            ValueRef::String(_)
            | ValueRef::List(_)
            | ValueRef::Set(_)
            | ValueRef::SortedSet(_)
            | ValueRef::Stream(_) => None,
            // These begin with an id instead of a count.
            ValueRef::Json(_) | ValueRef::Bloom(_) => return Pieces::default(),
        };
        writer.number(entry.past_read_left().unwrap_or(0) as u64);
        Pieces {
            least,
            tail: Tail::default(),
        }
    }

    /// Writes the next piece. Returns true if more follow.
    pub fn write_next(&mut self, entry: EntryMut<'_>, writer: &mut Writer<'_>) -> bool {
        let end = writer.len() + PIECE;
        let Some(mut value) = entry.into_value_mut() else {
            return false;
        };
        let mut has_more = true;
        while has_more && writer.len() < end {
            has_more = write_some(&mut value, self, writer);
            // A step through a document is a whole piece of work, even if it only measures the text.
            if matches!(value, ValueMut::Json(_)) {
                break;
            }
        }
        if !has_more && matches!(value, ValueMut::Stream(_)) {
            std::mem::take(&mut self.tail).write(stream::layout(writer.version()), writer);
        }
        has_more
    }
}

/// Writes some elements in their old state. Returns true if more follow.
fn write_some(value: &mut ValueMut<'_>, pieces: &mut Pieces, writer: &mut Writer<'_>) -> bool {
    let (least, tail) = (pieces.least, &mut pieces.tail);
    match value {
        ValueMut::String(string) => string.read_past(&mut |bytes| writer.raw(bytes)),
        ValueMut::Json(document) => module::json::write_some(document, writer),
        ValueMut::Bloom(bloom) => module::bloom::write_some(bloom, writer),
        ValueMut::List(list) => list.read_past(&mut |node| list::write_node(node, writer)),
        ValueMut::Hash(hash) => hash.read_past(&mut hash::field_writer(least, writer)),
        ValueMut::Set(set) => set.read_past(&mut |member| writer.element(member)),
        ValueMut::SortedSet(members) => {
            members.read_past(&mut |member, score| sorted_set::write_member(member, score, writer))
        }
        ValueMut::Stream(stream) => {
            stream.read_past(&mut |part| stream::write_part(part, tail, writer))
        }
    }
}
