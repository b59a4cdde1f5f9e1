//! A best-first search in one layer of a graph. It can pause, and the graph may change meanwhile.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::fetch::fetch_nodes;
use super::{Graph, Space};
use crate::ids::IdSet;
use crate::table::cell::prefetch;

/// Most copies of other vectors that a walk keeps besides its width.
const MAX_COPIES: usize = 2000;
/// The width of the search in layer 1 for [`Walk::start_broadly`].
const APPROACH_WIDTH: usize = 32;

/// A node with its distance. Nearer ones are less.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Near(i64);

/// Converts between the bits of a float and an integer of the same order, in both directions.
#[inline]
fn flip(bits: i32) -> i32 {
    bits ^ (bits >> 31 & i32::MAX)
}

impl Near {
    /// A distance that is not a number counts as infinite.
    #[inline]
    pub fn new(distance: f32, id: u32) -> Near {
        let distance = if distance.is_nan() {
            f32::INFINITY
        } else {
            distance
        };
        Near(i64::from(flip(distance.to_bits() as i32)) << 32 | i64::from(id))
    }

    /// The node.
    #[inline]
    pub fn id(self) -> u32 {
        self.0 as u32
    }

    /// Its distance.
    #[inline]
    pub fn distance(self) -> f32 {
        f32::from_bits(flip((self.0 >> 32) as i32) as u32)
    }

    #[inline]
    pub(super) fn of<S: Space>(space: &S, target: &S::Point, id: u32) -> Near {
        Near::new(space.distance(target, space.point(id)), id)
    }
}

/// The state of a search.
#[derive(Debug)]
pub struct Walk {
    layer: usize,
    /// Number of nodes to keep, known as `ef`.
    width: usize,
    /// All nodes up to this distance are kept, too.
    radius: f32,
    /// Nodes whose links have not been followed.
    open: BinaryHeap<Reverse<Near>>,
    best: BinaryHeap<Near>,
    /// Nodes with the same vector as the one that led to them. In `best` they would leave no room for other directions.
    copies: Vec<Near>,
    seen: IdSet,
    /// A walk in the layer above, at whose results this one begins.
    approach: Option<Box<Walk>>,
}

impl Walk {
    /// A search for the `width` nearest nodes, and for all within `radius`.
    pub fn new(width: usize, radius: Option<f32>) -> Walk {
        Walk {
            layer: 0,
            width: width.max(1),
            radius: radius.unwrap_or(f32::NEG_INFINITY),
            open: BinaryHeap::new(),
            best: BinaryHeap::new(),
            copies: Vec::new(),
            seen: IdSet::default(),
            approach: None,
        }
    }

    pub(super) fn in_layer(layer: usize, width: usize) -> Walk {
        Walk {
            layer,
            ..Walk::new(width, None)
        }
    }

    /// Lets it begin at several nodes. If the links were chosen by another distance, greedy steps often end in the wrong cluster.
    pub fn start_broadly(&mut self) {
        self.approach = Some(Walk::in_layer(self.layer + 1, APPROACH_WIDTH).into());
    }

    /// Number of nodes whose distances it has computed.
    pub fn visited(&self) -> usize {
        self.seen.len()
    }

    /// The nodes found so far, the nearest first. With copies of vectors they may exceed the width.
    pub fn take_found(&mut self) -> Vec<Near> {
        let mut found = self.take_unsorted().into_vec();
        found.sort_unstable();
        found
    }

    /// The nodes of [`Walk::take_found`], for a caller that sorts them in steps.
    pub fn take_unsorted(&mut self) -> BinaryHeap<Near> {
        let farthest = self
            .bound()
            .map_or(f32::INFINITY, |bound| bound.max(self.radius));
        let mut found = std::mem::take(&mut self.best);
        found.extend(
            self.copies
                .drain(..)
                .filter(|copy| copy.distance() <= farthest),
        );
        found
    }

    /// Visits about `nodes` further nodes. It passes through those that `accepts` refuses, but does
    /// not keep them. Returns true if the search has ended.
    pub fn step<S: Space>(
        &mut self,
        graph: &Graph,
        space: &S,
        target: &S::Point,
        nodes: usize,
        mut accepts: impl FnMut(u32) -> bool,
    ) -> bool {
        let mut starts = Vec::new();
        if let Some(approach) = &mut self.approach {
            // A closure's type would make the instances of this function endless.
            let accepts_all: fn(u32) -> bool = |_| true;
            if !approach.step(graph, space, target, nodes, accepts_all) {
                return false;
            }
            starts.extend(approach.best.iter().map(|near| near.id()));
            self.approach = None;
        }
        if self.seen.is_empty()
            && let Some(start) = graph.descend(space, target, self.layer)
        {
            self.seen = IdSet::with_room(graph.end());
            self.seen.insert(start.id());
            self.offer(start, &mut accepts);
            for &id in starts.iter().chain(space.landmarks()) {
                if graph.has(id, self.layer) && self.seen.insert(id) {
                    self.offer(Near::of(space, target, id), &mut accepts);
                }
            }
        }
        let (pause, mut unseen) = (self.visited().saturating_add(nodes), Vec::with_capacity(32));
        while let Some(Reverse(next)) = self.open.pop() {
            if self
                .bound()
                .is_some_and(|bound| next.distance() > bound.max(self.radius))
            {
                break;
            }
            if let Some(Reverse(likely)) = self.open.peek() {
                prefetch(graph.links(likely.id()).layer(self.layer).as_ptr().cast());
            }
            graph
                .links(next.id())
                .layer(self.layer)
                .clone_into(&mut unseen);
            // A branch on each node would be mispredicted half of the time.
            let mut count = 0;
            for at in 0..unseen.len() {
                unseen[count] = unseen[at];
                count += usize::from(self.seen.insert(unseen[at]));
            }
            fetch_nodes(space, &unseen[..count]);
            for &id in &unseen[..count] {
                let near = Near::of(space, target, id);
                if near.distance() == next.distance()
                    && self.copies.len() < MAX_COPIES
                    && S::are_equal(space.point(id), space.point(next.id()))
                    && accepts(id)
                {
                    self.open.push(Reverse(near));
                    self.copies.push(near);
                } else if near.distance() <= self.radius
                    || self.bound().is_none_or(|bound| near.distance() < bound)
                {
                    prefetch(std::ptr::from_ref(graph.links(id)).cast());
                    self.offer(near, &mut accepts);
                }
            }
            if self.visited() >= pause {
                return false;
            }
        }
        true
    }

    /// The distance of the farthest node that is kept, once there are enough.
    #[inline]
    fn bound(&self) -> Option<f32> {
        self.best
            .peek()
            .filter(|_| self.best.len() >= self.width)
            .map(|it| it.distance())
    }

    #[inline]
    fn offer(&mut self, near: Near, accepts: &mut impl FnMut(u32) -> bool) {
        self.open.push(Reverse(near));
        if accepts(near.id()) {
            self.best.push(near);
            if self.best.len() > self.width && self.bound() > Some(self.radius) {
                self.best.pop();
            }
        }
    }
}
