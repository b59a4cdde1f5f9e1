//! Streams: entries of fields and values, ordered by id, and groups of consumers that read them.
//!
//! ```text
//! nodes    id of the first entry -> listpack of up to about 100 entries, see stream/node.rs; inner ones are compressed, see stream/inner.rs
//! groups   by name: last delivered id and pending entries, see stream/group.rs
//! ```
//!
//! Invariants:
//! - `len` is the number of living entries in all nodes. `first_id` is the id of the first one, or 0-0 if there is
//!   none.
//! - `last_id` only increases, except by XSETID. No entry has a greater id.
//! - Before a node or a group is changed, added or removed, it is recorded for an active point-in-time read: see
//!   [`past`].

pub mod consumer;
pub mod delivery;
pub mod group;
pub mod id;
pub mod id_map;
mod inner;
mod lag;
mod needed;
pub mod node;
pub mod past;
mod pieces;
pub mod producers;
mod radix;
pub mod range;
pub mod rollback;
pub mod stored;
pub mod surplus;
#[cfg(test)]
mod tests;
pub mod trim;

use super::collection::Collection;
use crate::defrag::Mover;
use crate::limits::Limits;
use crate::memory::{Allocated, Summed};
use crate::packed::listpack::{has_room_for_ambiguous, is_ambiguous};
use crate::table::past::PastReads;
use crate::table::size_class::size_class;
use crate::time::UnixMillis;
use crate::value::Encoding;
use crate::value::piece::Sheddable;
use group::Group;
use id::StreamId;
use id_map::IdMap;
use inner::OpenNodes;
use node::{Entry, Node};
use past::KeptPast;
use producers::Producers;
use std::sync::Arc;

/// Maximum size in bytes of a node and of a single entry.
const LARGEST_NODE: u64 = 1 << 30;

/// Stream value.
#[derive(Clone, Debug, Default)]
pub struct Stream {
    nodes: IdMap<Node>,
    len: u64,
    last_id: StreamId,
    first_id: StreamId,
    max_deleted: StreamId,
    entries_added: u64,
    /// Groups, sorted by name.
    groups: Summed<Group>,
    /// Shared with copies and point-in-time reads until it changes.
    producers: Option<Arc<Producers>>,
    past: KeptPast,
    /// True if a node is or was cold.
    may_have_pieces: bool,
    /// True if a node is or was compressed.
    has_compressed: bool,
    open_nodes: Option<Box<OpenNodes>>,
    /// Greatest first id of a node that has had an ambiguous element; 0-0 if no node has. Streams lose their oldest nodes first,
    /// so one id tells when the last of these nodes is gone.
    ambiguous_until: StreamId,
}

const _: () = assert!(size_of::<Stream>() <= 192);

/// Requested id of a new entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NewId {
    /// `*`: the current time, or the id after the last one if that is greater.
    Auto,
    /// `ms-*`: this time with the next free sequence number.
    AutoSequence(u64),
    /// This id, which must be greater than the last one.
    Given(StreamId),
}

/// Reason why an entry was not added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddError {
    /// The last id is the greatest possible one.
    Exhausted,
    /// The id is not greater than the last one.
    NotAbove,
    /// The entry exceeds the maximum size of a node.
    TooLarge,
}

impl Stream {
    /// Id of the entry that was added last, unless XSETID has changed it.
    pub fn last_id(&self) -> StreamId {
        self.last_id
    }

    /// Id of the first entry; 0-0 if there are no entries.
    pub fn first_id(&self) -> StreamId {
        self.first_id
    }

    /// Greatest id that XDEL has removed.
    pub fn max_deleted(&self) -> StreamId {
        self.max_deleted
    }

    /// Total number of entries that were ever added.
    pub fn entries_added(&self) -> u64 {
        self.entries_added
    }

    /// Returns the nodes, ordered by their first ids.
    pub fn nodes(&self) -> &IdMap<Node> {
        &self.nodes
    }

    /// First id of the first node, or the greatest id if there are no nodes. No entry has a smaller id.
    pub fn oldest_node(&self) -> StreamId {
        let first = self.nodes.first();
        first.map_or(StreamId::MAX, |place| self.nodes.at(place).0)
    }

    /// Returns the id that a new entry would get, or an error if no id is left or the requested one is not greater than
    /// the last.
    pub fn next_id(&self, wanted: NewId, now: UnixMillis) -> Result<StreamId, AddError> {
        let behind = self.last_id.next().ok_or(AddError::Exhausted)?;
        let id = match wanted {
            NewId::Auto => behind.max(StreamId::new(now.0.max(0) as u64, 0)),
            NewId::AutoSequence(ms) if ms == self.last_id.ms => StreamId {
                ms,
                seq: self.last_id.seq.checked_add(1).ok_or(AddError::NotAbove)?,
            },
            NewId::AutoSequence(ms) => StreamId::new(ms, 0),
            NewId::Given(id) => id,
        };
        if id <= self.last_id {
            return Err(AddError::NotAbove);
        }
        Ok(id)
    }

    /// Adds an entry with these pairs of field and value. Returns its id.
    pub fn add<'a>(
        &mut self,
        wanted: NewId,
        now: UnixMillis,
        pairs: impl ExactSizeIterator<Item = (&'a [u8], &'a [u8])> + Clone,
        limits: &Limits,
    ) -> Result<StreamId, AddError> {
        let id = self.next_id(wanted, now)?;
        let bytes: u64 = pairs
            .clone()
            .map(|(field, value)| (field.len() + value.len()) as u64)
            .sum();
        if bytes > LARGEST_NODE {
            return Err(AddError::TooLarge);
        }
        let has_ambiguous = has_room_for_ambiguous(bytes as usize)
            && pairs
                .clone()
                .any(|(field, value)| is_ambiguous(field.len()) || is_ambiguous(value.len()));
        let first = match self.open_node(bytes, limits) {
            Some(place) => {
                let first = self.nodes.at(place).0;
                self.note_node(first);
                self.nodes.at_mut(place).append(first, id, pairs);
                first
            }
            None => {
                self.note_node(id);
                self.nodes.insert(id, Node::new(pairs));
                self.compress_behind_new_node();
                id
            }
        };
        if has_ambiguous {
            self.note_ambiguous_node(first);
        }
        self.len += 1;
        self.entries_added += 1;
        self.last_id = id;
        if self.len == 1 {
            self.first_id = id;
        }
        Ok(id)
    }

    fn note_ambiguous_node(&mut self, first: StreamId) {
        self.ambiguous_until = self.ambiguous_until.max(first).max(StreamId::new(0, 1));
    }

    /// True if a node may be [ambiguous](crate::packed::listpack::Listpack::is_ambiguous). Then no encoding of the stream suits all
    /// releases of Redis and Valkey.
    #[inline]
    pub fn is_ambiguous(&self) -> bool {
        self.ambiguous_until != StreamId::MIN && self.oldest_node() <= self.ambiguous_until
    }

    /// Returns the last node if an entry of `bytes` bytes fits into it. Otherwise frees the node's unused capacity.
    fn open_node(&mut self, bytes: u64, limits: &Limits) -> Option<id_map::PairIndex> {
        let place = self.nodes.last()?;
        let (_, node) = self.nodes.at(place);
        let most_bytes = match limits.stream_node_max_bytes {
            0 => LARGEST_NODE,
            most => most.min(LARGEST_NODE),
        };
        let is_full = node.size() as u64 + bytes >= most_bytes
            || (limits.stream_node_max_entries > 0
                && (node.living() + node.dead()) as i64 >= limits.stream_node_max_entries);
        if is_full {
            self.nodes.at_mut(place).close();
            return None;
        }
        Some(place)
    }

    /// Returns the entry with this id.
    pub fn entry(&self, id: StreamId) -> Option<Entry<'_>> {
        self.range(id, id).next()
    }

    /// True if there is an entry with this id.
    pub fn has_entry(&self, id: StreamId) -> bool {
        self.first_id <= id && id <= self.last_id && self.entry(id).is_some()
    }

    /// Returns the id of the last existing entry.
    pub fn last_entry_id(&self) -> Option<StreamId> {
        self.range_back(StreamId::MIN, StreamId::MAX)
            .next()
            .map(|entry| entry.id)
    }

    /// True if there is an entry with a greater id.
    pub fn has_entries_after(&self, id: StreamId) -> bool {
        id < self.last_id && self.last_entry_id().is_some_and(|last| last > id)
    }

    /// Deletes the entry with this id. Returns true if it existed.
    pub fn delete(&mut self, id: StreamId) -> bool {
        let Some(place) = self.nodes.at_or_before(id) else {
            return false;
        };
        let (first, node) = self.nodes.at(place);
        let Some(at) = node.find(first, id) else {
            return false;
        };
        if node.living() == 1 {
            self.remove_node(place);
        } else {
            if node.compressed().is_some() {
                self.note_opening(first);
            }
            self.note_node(first);
            self.nodes.at_mut(place).kill(at);
        }
        self.len -= 1;
        self.max_deleted = self.max_deleted.max(id);
        if id == self.first_id || self.len == 0 {
            self.renew_first_id();
        }
        true
    }

    /// Follows the removal of entries at the front.
    fn renew_first_id(&mut self) {
        self.expand_end(self.nodes.first());
        let first = self.range(StreamId::MIN, StreamId::MAX).next();
        self.first_id = first.map_or(StreamId::MIN, |entry| entry.id);
    }

    /// Sets the values that XSETID changes. A value that is None stays the same.
    pub fn set_id(
        &mut self,
        last_id: StreamId,
        entries_added: Option<u64>,
        max_deleted: Option<StreamId>,
    ) {
        self.last_id = last_id;
        self.entries_added = entries_added.unwrap_or(self.entries_added);
        self.max_deleted = max_deleted.unwrap_or(self.max_deleted);
    }

    /// Iterates over all groups, ordered by name.
    pub fn groups(&self) -> impl ExactSizeIterator<Item = &Group> {
        self.groups.iter()
    }

    fn search_group(&self, name: &[u8]) -> Result<usize, usize> {
        self.groups.binary_search_by(|group| group.name().cmp(name))
    }

    /// Returns the group with this name.
    pub fn group(&self, name: &[u8]) -> Option<&Group> {
        let index = self.search_group(name).ok()?;
        Some(&self.groups[index])
    }

    /// Returns the group with this name for changes.
    pub fn group_mut(&mut self, name: &[u8]) -> Option<&mut Group> {
        let index = self.search_group(name).ok()?;
        self.note_group(name);
        Some(&mut self.groups[index])
    }

    /// Calls `work` with the stream and one of its groups for changes. During the call the stream has no groups.
    pub fn with_group<R>(
        &mut self,
        name: &[u8],
        work: impl FnOnce(&Stream, &mut Group) -> R,
    ) -> Option<R> {
        let index = self.search_group(name).ok()?;
        self.note_group(name);
        let mut groups = std::mem::take(&mut self.groups);
        let result = work(self, &mut groups[index]);
        self.groups = groups;
        Some(result)
    }

    /// Adds a group. Returns false if the name is taken.
    pub fn add_group(&mut self, group: Group) -> bool {
        self.note_group(group.name());
        match self.search_group(group.name()) {
            Ok(_) => false,
            Err(index) => {
                self.groups.insert(index, group);
                true
            }
        }
    }

    /// Removes a group. Returns true if it existed.
    pub fn remove_group(&mut self, name: &[u8]) -> bool {
        self.take_group(name).is_some()
    }

    /// Removes a group and returns it.
    pub fn take_group(&mut self, name: &[u8]) -> Option<Group> {
        self.note_group_removal(name);
        let index = self.search_group(name).ok()?;
        Some(self.groups.remove(index))
    }
}

impl Collection for Stream {
    fn len(&self) -> usize {
        self.len as usize
    }

    fn keeps_key(&self) -> bool {
        true
    }

    fn encoding(&self) -> Encoding {
        Encoding::Stream
    }

    fn allocated(&self) -> usize {
        size_class(size_of::<Self>())
            + self.nodes.allocated()
            + self.open_nodes.as_ref().map_or(0, |_| OpenNodes::BYTES)
            + self.groups.allocated()
            + self.producers().map_or(0, Producers::allocated)
    }

    fn release_some(&mut self, elements: usize) -> bool {
        self.end_past_read();
        if let Some(last) = self.groups.len().checked_sub(1) {
            self.groups.remove(last);
        }
        let nodes = elements.div_ceil(64);
        self.nodes.release_some(nodes) && self.groups.is_empty()
    }

    /// Consumer groups stay in place.
    fn defrag(&mut self, cursor: u64, mover: &mut Mover<'_>) -> u64 {
        self.nodes.defrag(cursor, mover, Node::defrag)
    }

    fn past_reads(&self) -> Option<&dyn PastReads> {
        Some(self)
    }

    fn past_reads_mut(&mut self) -> Option<&mut dyn PastReads> {
        Some(self)
    }
}
