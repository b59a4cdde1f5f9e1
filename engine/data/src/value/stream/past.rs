//! Point-in-time reads of streams. They return the nodes ordered by id, then a summary of the whole stream, then the
//! groups ordered by name, and the producers if there are any.
//!
//! Nodes and groups are visited in the order of their keys. Before one is changed, removed or added ahead of the
//! reader, the stream saves the original under its key, or the fact that there was none.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Stream;
use super::group::Group;
use super::id::StreamId;
use super::id_map::{IdMap, PairIndex};
use super::node::Node;
use super::producers::Producers;
use super::stored::Counters;
use crate::memory::Allocated;
use crate::table::past::PastReads;
use crate::value::piece::{ColdNode, Sheddable};

/// Properties of a stream besides its nodes and groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Summary {
    /// Number of living entries in the stream.
    pub entries: u64,
    /// Id of the first entry, see [`Stream::first_id`].
    pub first_id: StreamId,
    /// Values that do not follow from the nodes.
    pub counters: Counters,
    /// Number of consumer groups.
    pub groups: usize,
}

/// Part of a stream that a point-in-time read returns.
#[derive(Clone, Copy, Debug)]
pub enum Part<'a> {
    /// Node with its first id.
    Node(StreamId, &'a Node),
    /// Properties of the stream, returned between nodes and groups.
    Summary(Summary),
    /// Consumer group.
    Group(&'a Group),
    /// Tokens of recent entries.
    Producers(&'a Producers),
}

/// State of a point-in-time read.
#[derive(Debug)]
struct Past {
    nodes: Ahead<StreamId, Node>,
    /// Summary of that moment, until the reader has received it.
    summary: Option<Summary>,
    groups: Ahead<Box<[u8]>, Group>,
    producers: Option<Arc<Producers>>,
}

impl Past {
    /// See [`Ahead::read_next`]. `groups` are those of the present.
    fn offer_group(&mut self, groups: &[Group], mut reader: impl FnMut(&Group) -> bool) {
        let after = |at: Option<&Box<[u8]>>| {
            let is_passed = |group: &Group| at.is_some_and(|at| group.name() <= &**at);
            let next = groups.get(groups.partition_point(is_passed));
            next.map(|group| (group.name().into(), group))
        };
        self.groups.read_next(after, |_, group| reader(group));
    }
}

/// Point-in-time read of a stream, if one is active. A clone of the stream has none.
#[derive(Debug, Default)]
pub(super) struct KeptPast(Option<Box<Past>>);

impl Clone for KeptPast {
    fn clone(&self) -> KeptPast {
        KeptPast(None)
    }
}

/// Nodes or groups that the reader has not received yet, in the order of their keys.
#[derive(Debug)]
struct Ahead<K, V> {
    left: usize,
    /// Last key that the reader reached.
    at: Option<K>,
    /// Originals of changed entries ahead of the reader. None means that the key did not exist.
    former: BTreeMap<K, Option<V>>,
    /// Their memory in bytes.
    bytes: usize,
}

impl<K: Ord, V: Allocated> Ahead<K, V> {
    fn of(left: usize) -> Self {
        let former = BTreeMap::new();
        let at = None;
        Ahead {
            left,
            at,
            former,
            bytes: 0,
        }
    }

    /// Saves the original of a key that is about to be changed, added or removed.
    fn note(&mut self, key: K, copy: impl FnOnce() -> Option<V>) {
        if self.left > 0 && self.at.as_ref().is_none_or(|at| key > *at) {
            self.former
                .entry(key)
                .or_insert_with(|| copy().inspect(|original| self.bytes += original.allocated()));
        }
    }

    /// Follows [`Ahead::note`] for a removal, so that items that come and go leave nothing behind.
    fn forget_if_added(&mut self, key: &K) {
        if matches!(self.former.get(key), Some(None)) {
            self.former.remove(key);
        }
    }

    /// Offers the next item to `reader`, which returns true to consume it. `there` returns the first
    /// existing item after a key, or the first of all. Invariant: at least one item is left.
    fn read_next<'v>(
        &mut self,
        there: impl Fn(Option<&K>) -> Option<(K, &'v V)>,
        mut reader: impl FnMut(&K, &V) -> bool,
    ) where
        V: 'v,
    {
        assert!(self.left > 0, "the reader has not received everything");
        loop {
            let next = there(self.at.as_ref());
            let noted = self.former.first_key_value().map(|(key, _)| key);
            if let Some((key, value)) = next
                && noted.is_none_or(|noted| key < *noted)
            {
                if reader(&key, value) {
                    (self.at, self.left) = (Some(key), self.left - 1);
                }
                return;
            }
            let saved = self
                .former
                .first_entry()
                .expect("an item that is not in the stream was saved");
            if saved
                .get()
                .as_ref()
                .is_some_and(|value| !reader(saved.key(), value))
            {
                return;
            }
            let (key, former) = saved.remove_entry();
            self.at = Some(key);
            if let Some(original) = former {
                self.bytes -= original.allocated();
                self.left -= 1;
                return;
            }
        }
    }
}

fn node_after<'a>(nodes: &'a IdMap<Node>, at: Option<&StreamId>) -> Option<(StreamId, &'a Node)> {
    nodes
        .iter_from(at.map_or(Some(StreamId::MIN), |at| at.next())?)
        .next()
}

impl Stream {
    /// Returns the properties of the stream besides its nodes and groups.
    pub fn summary(&self) -> Summary {
        Summary {
            entries: self.len,
            first_id: self.first_id,
            counters: Counters {
                last_id: self.last_id,
                max_deleted: self.max_deleted,
                entries_added: self.entries_added,
            },
            groups: self.groups.len(),
        }
    }

    /// Returns the groups and producers of a point-in-time read that has not reached them, in a
    /// stream without entries.
    pub fn past_groups(&self) -> Option<impl Iterator<Item = Part<'_>>> {
        let past = self.past.0.as_ref()?;
        let former = &past.groups.former;
        let unchanged = self
            .groups
            .iter()
            .filter(|it| !former.contains_key(it.name()));
        let groups = unchanged.chain(former.values().flatten()).map(Part::Group);
        let summary = Summary {
            entries: 0,
            first_id: StreamId::MIN,
            counters: Counters {
                last_id: StreamId::MIN,
                max_deleted: StreamId::MIN,
                entries_added: 0,
            },
            groups: past.summary?.groups,
        };
        let producers = past.producers.as_deref().map(Part::Producers);
        Some(
            std::iter::once(Part::Summary(summary))
                .chain(groups)
                .chain(producers),
        )
    }

    /// Records that the node with this first id is about to be changed, added or removed.
    #[inline]
    pub(super) fn note_node(&mut self, first: StreamId) {
        if let Some(past) = &mut self.past.0 {
            past.nodes
                .note(first, || self.nodes.get(first).cloned().map(Node::unloaded));
        }
    }

    /// Removes the node at `place`. An active point-in-time read takes it over if necessary.
    pub(super) fn remove_node(&mut self, place: PairIndex) {
        let (first, node) = self.nodes.remove_at(place);
        self.expand_end(self.nodes.last());
        if let Some(past) = &mut self.past.0 {
            past.nodes.note(first, || Some(node.unloaded()));
            past.nodes.forget_if_added(&first);
        }
    }

    /// Records that the group with this name is about to be changed, added or removed.
    #[inline]
    pub(super) fn note_group(&mut self, name: &[u8]) {
        if let Some(past) = &mut self.past.0 {
            past.groups.note(name.into(), || {
                let index = self.groups.iter().position(|group| group.name() == name)?;
                Some(self.groups[index].share())
            });
        }
    }

    /// As [`Stream::note_group`], for a removal.
    pub(super) fn note_group_removal(&mut self, name: &[u8]) {
        self.note_group(name);
        if let Some(past) = &mut self.past.0 {
            past.groups.forget_if_added(&Box::from(name));
        }
    }

    /// Takes the next part of the point-in-time read if it is a node that is not in memory.
    pub fn take_absent_past(&mut self) -> Option<(StreamId, ColdNode)> {
        let past = self
            .past
            .0
            .as_mut()
            .filter(|past| self.may_have_pieces && past.nodes.left > 0)?;
        let mut taken = None;
        past.nodes.read_next(
            |at| node_after(&self.nodes, at),
            |first, node| {
                taken = node.absent().map(|cold| (*first, cold.clone()));
                taken.is_some()
            },
        );
        taken
    }

    /// Shows the next part of the point-in-time read to `reader` if it is a group, and returns false otherwise. The group
    /// stays the next part until `reader` returns true.
    pub fn offer_past_group(&mut self, reader: impl FnMut(&Group) -> bool) -> bool {
        match &mut self.past.0 {
            Some(past) if past.summary.is_none() && past.groups.left > 0 => {
                past.offer_group(&self.groups, reader);
                true
            }
            _ => false,
        }
    }

    /// Passes the next part of the point-in-time read to `reader`: nodes ordered by id, the summary, then groups ordered
    /// by name. Returns true if there are more; otherwise the read has ended.
    pub fn read_past(&mut self, reader: &mut dyn FnMut(Part<'_>)) -> bool {
        let Some(past) = &mut self.past.0 else {
            return false;
        };
        if past.nodes.left > 0 {
            let reader = |id: &StreamId, node: &Node| {
                reader(Part::Node(*id, node));
                true
            };
            past.nodes
                .read_next(|at| node_after(&self.nodes, at), reader);
        } else if let Some(summary) = past.summary.take() {
            reader(Part::Summary(summary));
        } else if past.groups.left > 0 {
            past.offer_group(&self.groups, |group| {
                reader(Part::Group(group));
                true
            });
        }
        let has_more = past.nodes.left > 0 || past.summary.is_some() || past.groups.left > 0;
        if !has_more {
            if let Some(producers) = &past.producers {
                reader(Part::Producers(producers));
            }
            self.end_past_read();
        }
        has_more
    }
}

impl PastReads for Stream {
    fn begin_past_read(&mut self) {
        if self.past.0.is_none() {
            self.past.0 = Some(Box::new(Past {
                nodes: Ahead::of(self.nodes.len()),
                summary: Some(self.summary()),
                groups: Ahead::of(self.groups.len()),
                producers: self.producers.clone(),
            }));
        }
    }

    /// Nodes that the reader has not received yet.
    fn past_read_left(&self) -> Option<usize> {
        self.past.0.as_ref().map(|past| past.nodes.left)
    }

    /// A changed group counts in full, although it may still share pending entries.
    fn past_bytes(&self) -> usize {
        self.past
            .0
            .as_ref()
            .map_or(0, |past| past.nodes.bytes + past.groups.bytes)
    }

    fn end_past_read(&mut self) {
        self.past.0 = None;
    }
}
