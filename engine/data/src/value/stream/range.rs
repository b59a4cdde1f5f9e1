//! Iterators over the living entries of a stream between two ids.

use super::Stream;
use super::id::StreamId;
use super::id_map::PairIndex;
use super::node::{Entry, Walk, WalkBack};

/// Iterator over the living entries between two ids, both included, in ascending order.
#[derive(Clone)]
pub struct Forward<'a> {
    stream: &'a Stream,
    start: StreamId,
    end: StreamId,
    node: Option<(PairIndex, Walk<'a>)>,
}

/// Like [`Forward`], in descending order.
#[derive(Clone)]
pub struct Backward<'a> {
    stream: &'a Stream,
    start: StreamId,
    end: StreamId,
    node: Option<(PairIndex, WalkBack<'a>)>,
}

impl Stream {
    /// Iterates over the living entries from `start` to `end`, both included.
    pub fn range(&self, start: StreamId, end: StreamId) -> Forward<'_> {
        let place = match self.nodes.at_or_before(start) {
            Some(place) => Some(place),
            None => self.nodes.first(),
        };
        Forward {
            stream: self,
            start,
            end,
            node: place
                .filter(|_| start <= end)
                .map(|place| (place, self.walk_at(place))),
        }
    }

    /// Iterates over the living entries from `end` down to `start`, both included.
    pub fn range_back(&self, start: StreamId, end: StreamId) -> Backward<'_> {
        let place = self.nodes.at_or_before(end);
        Backward {
            stream: self,
            start,
            end,
            node: place
                .filter(|_| start <= end)
                .map(|place| (place, self.walk_back_at(place))),
        }
    }

    fn walk_at(&self, place: PairIndex) -> Walk<'_> {
        let (first, node) = self.nodes.at(place);
        node.walk(first)
    }

    fn walk_back_at(&self, place: PairIndex) -> WalkBack<'_> {
        let (first, node) = self.nodes.at(place);
        node.walk_back(first)
    }
}

impl<'a> Iterator for Forward<'a> {
    type Item = Entry<'a>;

    #[inline]
    fn next(&mut self) -> Option<Entry<'a>> {
        loop {
            let (place, walk) = self.node.as_mut()?;
            if let Some(entry) = walk.next_living_from(self.start) {
                if entry.id <= self.end {
                    return Some(entry);
                }
                self.node = None;
                return None;
            }
            let next = self.stream.nodes.next(*place);
            // A node beyond the range may be cold.
            let next = next.filter(|next| self.stream.nodes.at(*next).0 <= self.end);
            self.node = next.map(|place| (place, self.stream.walk_at(place)));
        }
    }
}

impl<'a> Iterator for Backward<'a> {
    type Item = Entry<'a>;

    fn next(&mut self) -> Option<Entry<'a>> {
        loop {
            let (place, walk) = self.node.as_mut()?;
            for entry in walk {
                if entry.id < self.start {
                    self.node = None;
                    return None;
                }
                if entry.id <= self.end && !entry.is_deleted() {
                    return Some(entry);
                }
            }
            let next = self.stream.nodes.previous(*place);
            let next = next.filter(|_| self.stream.nodes.at(*place).0 > self.start);
            self.node = next.map(|place| (place, self.stream.walk_back_at(place)));
        }
    }
}
