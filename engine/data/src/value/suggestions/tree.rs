//! A B-tree of suggestions in the order of their names. It knows the highest score below each node, so that a search can skip most nodes.

use super::Entries;

/// Most summaries in a node.
const MAX_WIDTH: usize = 31;
/// A node with fewer summaries is merged with a neighbour.
const MIN_WIDTH: usize = 10;
/// Number of lengths for which a summary has a score of their own.
const LENGTHS: usize = 4;

/// Describes one suggestion, or several with adjacent names.
#[derive(Clone, Copy, Debug)]
pub(super) struct Summary {
    /// The ids of the first and the last name.
    pub first: u32,
    pub last: u32,
    /// The highest score for each length from `min_len` on, as a longer text ranks lower. The last one covers all greater lengths.
    pub max_scores: [f32; LENGTHS],
    /// Bytes of the texts. `u16::MAX` stands for any greater length, too.
    pub min_len: u16,
    pub max_len: u16,
}

impl Summary {
    fn join(self, next: &Summary) -> Summary {
        let min_len = self.min_len.min(next.min_len);
        let mut max_scores = [f32::NEG_INFINITY; LENGTHS];
        for part in [&self, next] {
            for (place, score) in (usize::from(part.min_len - min_len)..).zip(part.max_scores) {
                let highest = &mut max_scores[place.min(LENGTHS - 1)];
                *highest = highest.max(score);
            }
        }
        Summary {
            first: self.first,
            last: next.last,
            max_scores,
            min_len,
            max_len: self.max_len.max(next.max_len),
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Node {
    /// One for each child, or in a leaf for each suggestion.
    pub summaries: Vec<Summary>,
    pub children: Vec<Node>,
}

/// Approximate bytes of a tree with `len` suggestions. Nodes are about half full, and the smallest has room for four.
pub(super) fn bytes(len: usize) -> usize {
    (2 * len).max(4) * size_of::<Summary>()
}

/// Invariant: the id is in use.
pub(super) fn name_at(entries: &Entries, id: u32) -> &[u8] {
    entries.get(id).expect("the tree has only ids in use").0
}

impl Node {
    /// Adds to a root the suggestion that `entries` has just got.
    pub(super) fn insert(&mut self, entries: &Entries, id: u32, score: f32, len: usize) {
        let len = u16::try_from(len).unwrap_or(u16::MAX);
        let mut max_scores = [f32::NEG_INFINITY; LENGTHS];
        // Adding zero turns -0 into 0, which ranks higher.
        max_scores[0] = score + 0.0;
        let summary = Summary {
            first: id,
            last: id,
            max_scores,
            min_len: len,
            max_len: len,
        };
        self.edit_leaf(entries, name_at(entries, id), |leaf, place| {
            leaf.insert(place, summary)
        });
        if self.summaries.len() > MAX_WIDTH {
            *self = Node {
                summaries: vec![self.summary()],
                children: vec![std::mem::take(self)],
            };
            self.rebalance(0);
        }
    }

    /// Removes from a root a suggestion that `entries` still has.
    pub(super) fn remove(&mut self, entries: &Entries, name: &[u8]) {
        self.edit_leaf(entries, name, |leaf, place| _ = leaf.remove(place));
        if self.children.len() == 1 {
            *self = self.children.remove(0);
        }
    }

    fn edit_leaf(
        &mut self,
        entries: &Entries,
        name: &[u8],
        edit: impl FnOnce(&mut Vec<Summary>, usize),
    ) {
        let place = self
            .summaries
            .partition_point(|summary| name_at(entries, summary.last) < name);
        if self.children.is_empty() {
            return edit(&mut self.summaries, place);
        }
        let place = place.min(self.children.len() - 1);
        self.children[place].edit_leaf(entries, name, edit);
        self.rebalance(place);
    }

    /// Restores the width and the summary of a child that has changed.
    fn rebalance(&mut self, mut place: usize) {
        if self.children[place].summaries.len() < MIN_WIDTH {
            place = place.saturating_sub(1);
            self.summaries.remove(place + 1);
            let next = self.children.remove(place + 1);
            self.children[place].summaries.extend(next.summaries);
            self.children[place].children.extend(next.children);
        }
        let child = &mut self.children[place];
        if child.summaries.len() > MAX_WIDTH {
            let next = Node {
                summaries: child.summaries.split_off(child.summaries.len() / 2),
                children: child.children.split_off(child.children.len() / 2),
            };
            self.summaries.insert(place + 1, next.summary());
            self.children.insert(place + 1, next);
        }
        self.summaries[place] = self.children[place].summary();
    }

    fn summary(&self) -> Summary {
        self.summaries.iter().fold(self.summaries[0], Summary::join)
    }

    /// Frees a leaf of a tree that is being dropped. Returns true if the node has no children left.
    pub(super) fn release_leaf(&mut self) -> bool {
        self.children.pop_if(Node::release_leaf);
        self.children.is_empty()
    }
}
