//! Plans a trim that regards consumer groups. A cold node leaves unread if its bounds and the pending ids tell enough about it.
//!
//! The same plan names the pieces that the trim lacks. Invariant: a plan that lacks no piece is exact.

use std::iter::successors;
use std::ops::Range;

use super::Stream;
use super::group::Group;
use super::id::StreamId;
use super::needed::Needed;
use super::node::Node;
use super::trim::Keep;
use crate::value::piece::{Sheddable, Wants};

/// Treatment of the entries that a group has yet to read or to acknowledge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Referenced {
    /// They are removed, and acknowledged (`DELREF`).
    Removed,
    /// They stay (`ACKED`).
    Spared,
}

/// A trim that regards consumer groups.
#[derive(Clone, Copy, Debug)]
pub struct GroupTrim {
    /// The entries that stay in any case.
    pub keep: Keep,
    /// The trim ends before a node that could take it past this number of entries.
    pub limit: Option<u64>,
    /// Treatment of the entries that groups need.
    pub referenced: Referenced,
    /// Number of entries that will be added before it.
    pub added: u64,
    /// True if [`Surplus::nodes`] has to stay empty, as the caller needs each id.
    pub needs_ids: bool,
}

/// The entries that a trim removes.
#[derive(Debug, Default)]
pub struct Surplus {
    /// Number of all.
    pub count: u64,
    /// Number of those that precede all spared entries.
    pub front: u64,
    /// First ids of the cold nodes that leave unread, after a spared entry.
    pub nodes: Vec<StreamId>,
    /// The other entries after a spared one.
    pub ids: Vec<StreamId>,
    /// The removed entries that are pending in some group.
    pub pending: Vec<StreamId>,
    /// True once an entry was spared.
    has_spared: bool,
}

fn pending_within(group: &Group, bounds: Range<StreamId>) -> impl Iterator<Item = StreamId> {
    group
        .pending()
        .iter_from(bounds.start)
        .map(|(id, _)| id)
        .take_while(move |id| *id < bounds.end)
}

impl Stream {
    /// Plans a trim. As in Redis, it ends with the first node that it would not remove whole.
    /// With `wants` it reads no absent piece, but names it.
    pub fn surplus(&self, trim: GroupTrim, mut wants: Option<&mut Wants>) -> Surplus {
        let may_lack = wants.is_some();
        let mut need = |node: &Node| wants.iter_mut().for_each(|wants| wants.need(node));
        let spares = trim.referenced == Referenced::Spared;
        let may_remove = |count: u64, last: StreamId| match trim.keep {
            Keep::Last(kept) => self.len + trim.added - count >= kept,
            Keep::From(start) => last < start,
        };
        // A stream within its threshold needs no look at the groups.
        let exceeds = self.len > 0 && may_remove(1, self.first_id);
        let mut needed = Needed::by(self.groups().take_while(|_| exceeds));
        // All later entries stay.
        let until = match trim.referenced {
            Referenced::Spared => needed.read_by_all,
            Referenced::Removed => StreamId::MAX,
        };
        let mut surplus = Surplus::default();
        let mut last_unread = None;
        let mut nodes = self.nodes.iter().peekable();
        while let Some((first, node)) = nodes.next() {
            let with_node = surplus.count + node.living() as u64;
            if !exceeds || first > until || trim.limit.is_some_and(|limit| with_node > limit) {
                need(node);
                break;
            }
            let next = nodes
                .peek()
                .map(|(next, _)| *next)
                .filter(|next| *next <= until && may_remove(with_node, *next));
            if node.cold().is_some()
                && let Some(next) = next
            {
                if self.plan_unread(first..next, node, trim, &mut needed, &mut surplus) {
                    continue;
                }
                if surplus.has_spared && self.is_all_pending(first..next, node) {
                    last_unread = Some(node);
                    continue;
                }
            }
            need(node);
            let goes_on = match node.absent().filter(|_| may_lack) {
                Some(_) => {
                    // An estimate. The plan is made again when the piece is there.
                    surplus.count = with_node;
                    surplus.has_spared = spares;
                    next.is_some()
                }
                None => {
                    Self::plan_entries(first, node, trim, &may_remove, &mut needed, &mut surplus)
                        && may_remove(with_node, node.last_id(first))
                }
            };
            if !goes_on {
                break;
            }
        }
        // These may become the ends of the stream.
        if surplus.count > 0 || trim.added > 0 {
            nodes
                .next()
                .map(|(_, node)| node)
                .or(last_unread)
                .into_iter()
                .for_each(need);
        }
        surplus
    }

    /// True if each pending id from this one on has an entry. The id of a deleted entry stays pending.
    fn is_complete_from(&self, id: StreamId) -> bool {
        id > self.max_deleted && id >= self.first_id
    }

    /// True if one group has yet to acknowledge all entries of a node, which are within `bounds`.
    fn is_all_pending(&self, bounds: Range<StreamId>, node: &Node) -> bool {
        self.is_complete_from(bounds.start)
            && self
                .groups()
                .any(|group| pending_within(group, bounds.clone()).count() == node.living())
    }

    /// Adds a whole node, whose entries are within `bounds`. Returns false if it has to be read.
    fn plan_unread(
        &self,
        bounds: Range<StreamId>,
        node: &Node,
        trim: GroupTrim,
        needed: &mut Needed<'_>,
        surplus: &mut Surplus,
    ) -> bool {
        let mut pending_from =
            |start: StreamId| needed.pending_from(start).filter(|id| *id < bounds.end);
        let pending = pending_from(bounds.start);
        let takes_pending =
            trim.referenced == Referenced::Removed && self.is_complete_from(bounds.start);
        if pending.is_some() && !takes_pending || surplus.has_spared && trim.needs_ids {
            return false;
        }
        surplus
            .pending
            .extend(successors(pending, |id| pending_from(StreamId::next(*id)?)));
        surplus.count += node.living() as u64;
        match surplus.has_spared {
            true => surplus.nodes.push(bounds.start),
            false => surplus.front = surplus.count,
        }
        true
    }

    /// Adds the entries of a node in memory. Returns false if the trim ends among them.
    fn plan_entries(
        first: StreamId,
        node: &Node,
        trim: GroupTrim,
        may_remove: &dyn Fn(u64, StreamId) -> bool,
        needed: &mut Needed<'_>,
        surplus: &mut Surplus,
    ) -> bool {
        for id in node
            .walk(first)
            .filter(|entry| !entry.is_deleted())
            .map(|entry| entry.id)
        {
            if !may_remove(surplus.count + 1, id) {
                return false;
            }
            match trim.referenced {
                Referenced::Spared if needed.contains(id) => {
                    surplus.has_spared = true;
                    continue;
                }
                Referenced::Removed if needed.is_pending(id) => surplus.pending.push(id),
                Referenced::Spared | Referenced::Removed => {}
            }
            surplus.count += 1;
            match surplus.has_spared {
                true => surplus.ids.push(id),
                false => surplus.front = surplus.count,
            }
        }
        true
    }

    /// Removes one of [`Surplus::nodes`].
    pub fn remove_inner_node(&mut self, first: StreamId) {
        let place = self.nodes.at_or_before(first).expect("the node exists");
        debug_assert!(Some(place) != self.nodes.first() && Some(place) != self.nodes.last());
        self.len -= self.nodes.at(place).1.living() as u64;
        self.remove_node(place);
    }
}
