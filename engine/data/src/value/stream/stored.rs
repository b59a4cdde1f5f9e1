//! Creation of streams from a file or a payload.

use super::Stream;
use super::consumer::{Consumer, ConsumerNumber};
use super::group::Group;
use super::id::StreamId;
use super::node::Node;
use crate::packed::listpack::Listpack;

/// Stored properties of a stream that do not follow from its nodes and groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Counters {
    /// Id of the entry that was added last, see [`Stream::last_id`].
    pub last_id: StreamId,
    /// Greatest id that XDEL has removed, see [`Stream::max_deleted`].
    pub max_deleted: StreamId,
    /// Total number of entries that were ever added, see [`Stream::entries_added`].
    pub entries_added: u64,
}

impl Stream {
    /// Creates a stream from these nodes, without groups. Returns None unless the ids of living entries increase
    /// through all nodes and do not exceed the last id. Dead entries may have any ids, because XSETID can set the last
    /// id below them.
    pub fn from_nodes(
        nodes: impl IntoIterator<Item = (StreamId, Node)>,
        counters: Counters,
    ) -> Option<Stream> {
        let mut stream = Stream::default();
        for (first, node) in nodes {
            stream.append_node(first, node)?;
        }
        stream.finish(counters)
    }

    /// Adds one node as [`Stream::from_nodes`] does. [`Stream::finish`] has to follow the last one.
    pub fn append_node(&mut self, first: StreamId, node: Node) -> Option<()> {
        if self.len > 0 && self.last_id >= first {
            return None;
        }
        let mut above = None;
        for entry in node.walk(first).filter(|entry| !entry.is_deleted()) {
            if entry.id < first || above.is_some_and(|above| above >= entry.id) {
                return None;
            }
            above = Some(entry.id);
        }
        if let Some(last) = above {
            (self.last_id, self.len) = (last, self.len + node.living() as u64);
            if node.with_pack(Listpack::is_ambiguous) {
                self.note_ambiguous_node(first);
            }
            self.nodes.insert(first, node);
            self.compress_behind_new_node();
        }
        Some(())
    }

    /// Completes a stream that was built of nodes. Returns None if an entry is beyond the last id.
    pub fn finish(mut self, counters: Counters) -> Option<Stream> {
        if self.last_id > counters.last_id {
            return None;
        }
        self.set_id(
            counters.last_id,
            Some(counters.entries_added),
            Some(counters.max_deleted),
        );
        self.renew_first_id();
        Some(self)
    }

    /// Number of entries that a group has read if it received all up to `id`, or None if it cannot be determined.
    pub fn entries_read_up_to(&self, id: StreamId) -> Option<u64> {
        self.entries_up_to(id)
    }
}

impl Group {
    /// Returns a consumer of this group for changes. Invariant: it was not removed.
    pub fn consumer_mut(&mut self, number: ConsumerNumber) -> &mut Consumer {
        self.consumers_mut().at_mut(number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::collection::Collection;

    fn node(ids: &[(u64, u64)]) -> (StreamId, Node) {
        let pairs = || [(b"f".as_slice(), b"v".as_slice())].into_iter();
        let id = |index: usize| StreamId::new(ids[index].0, ids[index].1);
        let mut node = Node::new(pairs());
        for index in 1..ids.len() {
            node.append(id(0), id(index), pairs());
        }
        (id(0), node)
    }

    fn stream(nodes: Vec<(StreamId, Node)>, last: u64) -> Option<Stream> {
        let counters = Counters {
            last_id: StreamId::new(last, 0),
            max_deleted: StreamId::MIN,
            entries_added: 9,
        };
        Stream::from_nodes(nodes, counters)
    }

    #[test]
    fn ids_must_increase() {
        let two = || vec![node(&[(1, 0), (1, 1)]), node(&[(2, 0)])];
        let whole = stream(two(), 2).expect("ids rise");
        assert_eq!((whole.len(), whole.first_id()), (3, StreamId::new(1, 0)));
        assert!(stream(two(), 1).is_none());
        assert!(stream(vec![node(&[(2, 0)]), node(&[(1, 0)])], 2).is_none());
        assert!(stream(vec![node(&[(1, 0), (3, 0)]), node(&[(2, 0)])], 4).is_none());
        assert!(stream(vec![node(&[(1, 0), (1, 0)])], 4).is_none());
    }
}
