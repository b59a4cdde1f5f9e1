//! Streams with cold nodes, and the pieces that their methods touch; see [`crate::value::piece`].
//!
//! Invariant: a cold node ends before the next node begins, so a trim can drop it unread. After
//! XSETID a dead entry may have a greater id; then its node stays in memory.

use std::io;
use std::iter::successors;

use super::Stream;
use super::id::StreamId;
use super::id_map::PairIndex;
use super::node::{Entry, Node};
use super::trim::Keep;
use crate::value::piece::{Middle, Preview, Sheddable, Shedder, WINDOW, Wants};

fn may_leave(first: StreamId, node: &Node, next: StreamId) -> bool {
    !node.is_hot() || node.last_id(first) < next
}

impl Stream {
    #[inline]
    pub(in crate::value) fn may_have_pieces(&self) -> bool {
        self.may_have_pieces
    }

    pub(in crate::value) fn middle(&self, largest: usize) -> Middle {
        let pairs = self.nodes.iter().zip(self.nodes.iter().skip(1)).skip(1);
        let nodes = pairs
            .filter_map(|((first, node), (next, _))| may_leave(first, node, next).then_some(node));
        Middle::of(nodes, largest)
    }

    /// Moves some nodes out of memory, from the id `next` on. Returns true if there are more.
    pub(in crate::value) fn shed(
        &mut self,
        next: &mut StreamId,
        shedder: &mut Shedder<'_>,
    ) -> bool {
        let second = self.nodes.first().and_then(|first| self.nodes.next(first));
        let (Some(second), Some(start)) = (second, self.nodes.at_or_after(*next)) else {
            return false;
        };
        // The ends would keep their whole pieces in memory.
        for end in [self.nodes.first(), self.nodes.last()]
            .into_iter()
            .flatten()
        {
            self.nodes.at_mut(end).make_hot();
        }
        let (all, total) = self.nodes.iter_mut_at(start.max(second));
        let mut all = all.peekable();
        let (mut nodes, mut followers) = (Vec::new(), Vec::new());
        while nodes.len() < WINDOW
            && let (Some((first, node)), Some((follower, _))) = (all.next(), all.peek())
        {
            if may_leave(first, node, *follower) {
                nodes.push(node);
                followers.push(*follower);
            }
        }
        let Some(last) = shedder.step(&mut nodes, total).checked_sub(1) else {
            return false;
        };
        (*next, self.may_have_pieces) = (followers[last], true);
        true
    }

    /// True if the successor of a node shows that its living entries end before `id`. The node may be cold.
    pub(super) fn ends_before(&self, place: PairIndex, id: StreamId) -> bool {
        let next = self.nodes.next(place);
        next.is_some_and(|next| self.nodes.at(next).0 <= id)
    }

    /// True if there is an entry with this id, or if only the disk can tell.
    pub fn may_have_entry(&self, id: StreamId) -> bool {
        let node = self.nodes_from(self.nodes.at_or_before(id)).next();
        node.is_some_and(|node| node.absent().is_some() || self.entry(id).is_some())
    }

    /// Calls `visit` with each entry. Cold nodes are read on the calling thread, and stay cold.
    ///
    /// # Errors
    /// The disk did not return one.
    pub fn inspect_entries(&self, mut visit: impl FnMut(Entry<'_>)) -> io::Result<()> {
        let mut preview = Preview::default();
        for (first, node) in self.nodes.iter() {
            let loaded = preview.read(node.absent())?.map(Node::from);
            let entries = loaded.as_ref().unwrap_or(node).walk(first);
            entries
                .filter(|entry| !entry.is_deleted())
                .for_each(&mut visit);
        }
        Ok(())
    }

    fn nodes_from(&self, place: Option<PairIndex>) -> impl Iterator<Item = &Node> {
        successors(place, |place| self.nodes.next(*place)).map(|place| self.nodes.at(place).1)
    }

    /// Names the pieces for `count` entries of [`Stream::range`]. Returns the node after them.
    pub fn want_range(
        &self,
        start: StreamId,
        end: StreamId,
        mut count: usize,
        wants: &mut Wants,
    ) -> Option<PairIndex> {
        let mut next = self.nodes.at_or_before(start).or(self.nodes.first());
        while let Some(place) = next
            && let (first, node) = self.nodes.at(place)
            && first <= end
            && count > 0
        {
            wants.need(node);
            if first.max(self.first_id) >= start {
                count = count.saturating_sub(node.living());
            }
            next = self.nodes.next(place);
        }
        next
    }

    /// Names the pieces for `count` entries of [`Stream::range_back`].
    pub fn want_range_back(
        &self,
        start: StreamId,
        end: StreamId,
        mut count: usize,
        wants: &mut Wants,
    ) {
        let (mut next, mut is_within) = (self.nodes.at_or_before(end), end >= self.last_id);
        while let Some(place) = next.filter(|_| count > 0) {
            let (first, node) = self.nodes.at(place);
            wants.need(node);
            if std::mem::replace(&mut is_within, true) {
                count = count.saturating_sub(node.living());
            }
            next = self.nodes.previous(place).filter(|_| first > start);
        }
    }

    /// Names the pieces for a consumer that reads `count` entries after an id.
    pub fn want_after(&self, id: StreamId, count: usize, wants: &mut Wants) {
        if let Some(start) = id.next() {
            let next = self.want_range(start, StreamId::MAX, count, wants);
            wants.expect(self.nodes_from(next));
        }
    }

    /// Names the node for [`Stream::entry`].
    pub fn want_entry(&self, id: StreamId, wants: &mut Wants) {
        if let Some(place) = self.nodes.at_or_before(id) {
            wants.need_alone(self.nodes.at(place).1);
        }
    }

    /// Names the pieces for [`Stream::delete`], after which a neighbour may be an end.
    pub fn want_deletion(&self, id: StreamId, wants: &mut Wants) {
        if let Some(place) = self.nodes.at_or_before(id) {
            let around = [
                self.nodes.previous(place),
                Some(place),
                self.nodes.next(place),
            ];
            around
                .into_iter()
                .flatten()
                .for_each(|place| wants.need(self.nodes.at(place).1));
        }
    }

    /// The number of entries that a trim may remove after `added` new ones, and the id at which it stops.
    fn reach_of_trim(&self, keep: Keep, limit: Option<u64>, added: u64) -> (u64, StreamId) {
        let (most, end) = match keep {
            Keep::Last(count) => ((self.len + added).saturating_sub(count), StreamId::MAX),
            Keep::From(id) if id <= self.first_id => (0, id),
            Keep::From(id) => (u64::MAX, id),
        };
        (most.min(limit.unwrap_or(u64::MAX)), end)
    }

    /// Names the pieces for [`Stream::trim`] after `added` new entries: those of the new front.
    pub fn want_trim(&self, keep: Keep, limit: Option<u64>, added: u64, wants: &mut Wants) {
        let ((mut most @ 1.., end), Some(mut place)) =
            (self.reach_of_trim(keep, limit, added), self.nodes.first())
        else {
            return;
        };
        while let Some(next) = self
            .nodes
            .next(place)
            .filter(|next| self.nodes.at(*next).0 <= end)
            && let Some(rest) = most.checked_sub(self.nodes.at(place).1.living() as u64)
        {
            (place, most) = (next, rest);
        }
        let mut nodes = self.nodes_from(Some(place));
        nodes.by_ref().take(2).for_each(|node| wants.need(node));
        if Some(place) != self.nodes.first() {
            wants.expect(nodes);
        }
    }
}
