//! Writes a long value in several calls, so that no call takes long. The result equals that of [`super::write`], except that
//! unordered elements may come in another order and long strings are not compressed.
//!
//! Invariant: from the first call on, the value keeps a copy of everything that changes, so that its old state is written.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use super::stream_tail::Tail;
use super::{ValueType, Version, Writer, hash, layout, list, module, sorted_set, stream};
use engine::keyspace::entry::{Entry, EntryMut};
use engine::value::piece::{Copies, Piece, Preview};
use engine::value::stream::id::StreamId;
use engine::value::stream::past::Part;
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
            collection.elements() > MANY_ELEMENTS
                || collection.may_have_pieces()
                || collection.may_have_compressed_nodes()
                || collection.collection_bytes() > MANY_BYTES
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
    group: stream::GroupPosition,
    /// The cold nodes that come next.
    cold: Preview,
    /// Their first ids, in a stream.
    first_ids: VecDeque<StreamId>,
    /// Their heads, in a time series.
    heads: VecDeque<engine::series::chunk::Head>,
    /// The pieces around the position in an array or sketch.
    copies: Copies,
    /// The copies that the next call needs, if the last call has ended for lack of the first.
    awaited: Vec<Arc<Piece>>,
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
            | ValueRef::VectorSet(_)
            | ValueRef::Paged(_)
            | ValueRef::Suggestions(_) => layout(entry.value(), version),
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
            ValueRef::Json(_)
            | ValueRef::VectorSet(_)
            | ValueRef::Paged(_)
            | ValueRef::Suggestions(_) => return Pieces::default(),
        };
        writer.number(entry.past_read_left().unwrap_or(0) as u64);
        Pieces {
            least,
            ..Pieces::default()
        }
    }

    /// The pieces that come next, for a caller that loads them in the background.
    pub(crate) fn upcoming(&self) -> impl Iterator<Item = &Arc<Piece>> {
        self.cold.pieces().chain(&self.awaited)
    }

    /// The copies to read, if the next part of an array or sketch is not in memory.
    fn lacking_copies(&mut self, value: &mut ValueMut<'_>) -> Option<Vec<Arc<Piece>>> {
        let ValueMut::Paged(paged) = value else {
            return None;
        };
        let past = paged.past()?;
        let value = past.contents.divisible()?;
        let mut lacking = vec![self.copies.lacking(value, past.cursor)?];
        lacking.extend(self.copies.upcoming(value.cold_nodes(past.cursor)));
        Some(lacking)
    }

    /// Takes the cold nodes that come next, so that they can be read ahead.
    fn take_cold(&mut self, value: &mut ValueMut<'_>) -> Option<()> {
        while self.cold.has_room() {
            match value {
                ValueMut::List(list) => self.cold.push(&list.take_absent_past()?),
                ValueMut::Stream(stream) => {
                    let (first, node) = stream.take_absent_past()?;
                    self.first_ids.push_back(first);
                    self.cold.push(&node);
                }
                ValueMut::Paged(paged) => {
                    let chunk = module::series::take_cold(paged.past()?)?;
                    self.heads.push_back(chunk.head);
                    self.cold.push(chunk.node);
                }
                _ => break,
            }
        }
        Some(())
    }

    /// Writes the first of these nodes. Returns false if there is none.
    fn write_cold(&mut self, writer: &mut Writer<'_>) -> io::Result<bool> {
        let Some(node) = self.cold.pop()? else {
            return Ok(false);
        };
        if let Some(head) = self.heads.pop_front() {
            module::series::write_chunk(&head, node.contents().bytes(), writer);
            return Ok(true);
        }
        match self.first_ids.pop_front() {
            Some(first) => {
                stream::write_part(Part::Node(first, &node.into()), &mut self.tail, writer)
            }
            None => list::write_node(node.contents(), writer),
        }
        Ok(true)
    }

    /// Writes the next piece. Returns true if more follow. It ends before a cold node that is not
    /// loaded; the next call reads that node unless the caller has.
    ///
    /// # Errors
    /// The disk did not return the node.
    pub fn write_next(&mut self, entry: EntryMut<'_>, writer: &mut Writer<'_>) -> io::Result<bool> {
        let (end, may_have_pieces) = (writer.len() + PIECE, entry.entry().may_have_pieces());
        let Some(mut value) = entry.into_value_mut() else {
            return Ok(false);
        };
        if let Some(first) = std::mem::take(&mut self.awaited).first() {
            first.load_blocking()?;
        }
        self.write_cold(writer)?;
        let mut has_more = true;
        while has_more && writer.len() < end {
            if may_have_pieces {
                self.take_cold(&mut value);
                self.awaited = self.lacking_copies(&mut value).unwrap_or_default();
                if self.cold.would_block() || !self.awaited.is_empty() {
                    break;
                }
                if self.write_cold(writer)? {
                    continue;
                }
            }
            has_more = write_some(&mut value, self, writer);
            // A step through a document is a whole piece of work, even if it only measures the text.
            if matches!(value, ValueMut::Json(_)) {
                break;
            }
        }
        if !has_more && matches!(value, ValueMut::Stream(_)) {
            std::mem::take(&mut self.tail).write(stream::layout(writer.version()), writer);
        }
        Ok(has_more)
    }
}

/// Writes some elements in their old state. Returns true if more follow.
fn write_some(value: &mut ValueMut<'_>, pieces: &mut Pieces, writer: &mut Writer<'_>) -> bool {
    let (least, tail) = (pieces.least, &mut pieces.tail);
    match value {
        ValueMut::String(string) => string.read_past(&mut |bytes| writer.raw(bytes)),
        ValueMut::Json(document) => module::json::write_some(document, writer),
        ValueMut::VectorSet(set) => module::vector_set::write_some(set, writer),
        ValueMut::Suggestions(all) => module::suggestions::write_some(all, writer),
        ValueMut::Paged(value) => super::paged::write_some(value, &mut pieces.copies, writer),
        ValueMut::List(list) => list.read_past(&mut |node| list::write_node(node, writer)),
        ValueMut::Hash(hash) => hash.read_past(&mut hash::field_writer(least, writer)),
        ValueMut::Set(set) => set.read_past(&mut |member| writer.element(member)),
        ValueMut::SortedSet(members) => {
            members.read_past(&mut |member, score| sorted_set::write_member(member, score, writer))
        }
        ValueMut::Stream(stream) => {
            stream.offer_past_group(|group| pieces.group.write_some(group, tail, writer))
                || stream.read_past(&mut |part| stream::write_part(part, tail, writer))
        }
    }
}
