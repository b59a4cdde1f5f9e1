//! Reversal of single changes of a stream. Each method requires that all later changes have been reversed.

use super::Stream;
use super::id::StreamId;
use super::node::Node;
use super::past::Summary;

/// The counters of a stream and the end of its entries.
#[derive(Clone, Copy, Debug)]
pub struct Mark {
    summary: Summary,
    /// First id of the last node, and the number of its entries, living or dead.
    last_node: Option<(StreamId, usize)>,
}

impl Stream {
    /// Returns the state to which [`Stream::rewind`] returns.
    pub fn mark(&self) -> Mark {
        let last = self.nodes.last().map(|place| self.nodes.at(place));
        Mark {
            summary: self.summary(),
            last_node: last.map(|(first, node)| (first, node.living() + node.dead())),
        }
    }

    /// Removes the entries that were added after `mark`, and restores the counters. Nodes that have lost entries since
    /// then must be restored before.
    pub fn rewind(&mut self, mark: Mark) {
        while let Some(place) = self.nodes.last() {
            let first = self.nodes.at(place).0;
            match mark.last_node {
                Some((last, entries)) if last == first => {
                    self.note_node(first);
                    self.nodes.at_mut(place).truncate(entries);
                    break;
                }
                _ => self.remove_node(place),
            }
        }
        let Summary { counters, .. } = mark.summary;
        (self.len, self.first_id) = (mark.summary.entries, mark.summary.first_id);
        (self.last_id, self.max_deleted) = (counters.last_id, counters.max_deleted);
        self.entries_added = counters.entries_added;
    }

    /// Puts the copy of a node back that was changed or removed. [`Stream::rewind`] has to follow.
    pub fn restore_node(&mut self, first: StreamId, node: Node) {
        self.note_node(first);
        self.nodes.insert(first, node);
    }
}
