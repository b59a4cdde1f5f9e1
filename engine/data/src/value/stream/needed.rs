//! Finds the entries that groups have yet to read or to acknowledge, without asking each group about each entry.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};

use super::Stream;
use super::group::Group;
use super::id::StreamId;

/// A position in the pending ids of a group.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Cursor {
    id: StreamId,
    group: usize,
}

/// The entries that some groups need. Questions must come in ascending order of their ids.
pub(super) struct Needed<'a> {
    /// A group has yet to read all later entries.
    pub(super) read_by_all: StreamId,
    /// The groups with pending ids.
    groups: Vec<&'a Group>,
    cursors: BinaryHeap<Reverse<Cursor>>,
}

impl<'a> Needed<'a> {
    pub(super) fn by(all: impl Iterator<Item = &'a Group>) -> Self {
        let mut read_by_all = StreamId::MAX;
        let (mut groups, mut cursors) = (Vec::new(), Vec::new());
        for group in all {
            read_by_all = read_by_all.min(group.last_delivered);
            if let Some((id, _)) = group.pending().iter().next() {
                cursors.push(Reverse(Cursor {
                    id,
                    group: groups.len(),
                }));
                groups.push(group);
            }
        }
        Needed {
            read_by_all,
            groups,
            cursors: BinaryHeap::from(cursors),
        }
    }

    /// The first id from `start` on that is pending in a group.
    pub(super) fn pending_from(&mut self, start: StreamId) -> Option<StreamId> {
        loop {
            let Reverse(Cursor { id, group }) = *self.cursors.peek()?;
            if id >= start {
                return Some(id);
            }
            self.cursors.pop();
            if let Some((id, _)) = self.groups[group].pending().iter_from(start).next() {
                self.cursors.push(Reverse(Cursor { id, group }));
                // No answer can be lower, so the other cursors may stay behind.
                if id == start {
                    return Some(id);
                }
            }
        }
    }

    pub(super) fn is_pending(&mut self, id: StreamId) -> bool {
        self.pending_from(id) == Some(id)
    }

    pub(super) fn contains(&mut self, id: StreamId) -> bool {
        id > self.read_by_all || self.is_pending(id)
    }
}

impl Stream {
    /// Those of `ids` that a group has yet to read or to acknowledge, once the group `acknowledging` has acknowledged them.
    pub fn needed_among(
        &self,
        ids: &[StreamId],
        acknowledging: Option<&[u8]>,
    ) -> BTreeSet<StreamId> {
        let mut needed = Needed::by(
            self.groups()
                .filter(|group| Some(group.name()) != acknowledging),
        );
        if let Some(group) = acknowledging.and_then(|name| self.group(name)) {
            needed.read_by_all = needed.read_by_all.min(group.last_delivered);
        }
        let mut ids: BTreeSet<StreamId> = ids.iter().copied().collect();
        ids.retain(|id| needed.contains(*id));
        ids
    }
}
