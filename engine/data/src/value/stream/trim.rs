//! Trimming: removes entries from the front, whole nodes at a time if possible.

use super::Stream;
use super::id::StreamId;
use super::node::Node;

/// Entries that a trim keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keep {
    /// Keeps this number of entries at the end.
    Last(u64),
    /// Keeps the entries from this id on.
    From(StreamId),
}

/// Exactness of a trim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Precision {
    /// Removes every entry that need not be kept.
    Exact,
    /// Removes only whole nodes, and at most this number of entries, if there is a limit.
    WholeNodes(Option<u64>),
}

impl Precision {
    /// The largest number of entries to remove.
    pub fn limit(self) -> Option<u64> {
        match self {
            Precision::Exact => None,
            Precision::WholeNodes(limit) => limit,
        }
    }
}

impl Stream {
    /// Removes entries from the front according to `keep`. Returns how many it removed.
    pub fn trim(&mut self, keep: Keep, precision: Precision) -> u64 {
        self.trim_showing(keep, precision, &mut |_, _| {})
    }

    /// As [`Stream::trim`]. Passes each node to `show`, with its first id, before it is changed or removed.
    pub fn trim_showing(
        &mut self,
        keep: Keep,
        precision: Precision,
        show: &mut dyn FnMut(StreamId, &Node),
    ) -> u64 {
        let mut removed = 0;
        while let Some(place) = self.nodes.first() {
            if matches!(keep, Keep::Last(count) if self.len <= count) {
                break;
            }
            let (first, node) = self.nodes.at(place);
            let entries = node.living() as u64;
            if let Precision::WholeNodes(Some(limit)) = precision
                && removed + entries > limit
            {
                break;
            }
            let goes_whole = match keep {
                Keep::Last(count) => self.len - entries >= count,
                Keep::From(id) => self.ends_before(place, id) || node.last_id(first) < id,
            };
            if goes_whole {
                show(first, node);
                self.remove_node(place);
                self.len -= entries;
                removed += entries;
                continue;
            }
            if precision == Precision::Exact {
                show(first, node);
                removed += self.trim_first_node(keep);
            }
            break;
        }
        if removed > 0 {
            self.renew_first_id();
        }
        removed
    }

    fn trim_first_node(&mut self, keep: Keep) -> u64 {
        let Some(place) = self.nodes.first() else {
            return 0;
        };
        let first = self.nodes.at(place).0;
        let mut surplus = match keep {
            Keep::Last(count) => self.len - count,
            Keep::From(_) => 0,
        };
        let goes = |id| match keep {
            Keep::From(start) => id < start,
            Keep::Last(_) => {
                let goes = surplus > 0;
                surplus = surplus.saturating_sub(1);
                goes
            }
        };
        self.note_node(first);
        let killed = self.nodes.at_mut(place).kill_front(first, goes) as u64;
        if self.nodes.at(place).1.living() == 0 {
            self.remove_node(place);
        }
        self.len -= killed;
        killed
    }
}
