//! The search for similar elements. It can pause, and the set may change meanwhile.

use std::collections::BinaryHeap;

use super::{Vector, VectorSet};
use crate::nearest::{Near, Walk};
use crate::value::collection::Collection;

/// The state of a search.
#[derive(Debug)]
pub enum Search {
    /// It follows the links of the graph.
    Walking {
        /// Its position.
        walk: Walk,
        /// Most elements to visit.
        effort: usize,
    },
    /// It compares all elements.
    Exact {
        /// The lowest id that it has not passed.
        next: u32,
        /// The nearest so far.
        best: BinaryHeap<Near>,
        /// Most elements to keep.
        count: usize,
    },
}

impl Search {
    /// A search for about the `width` nearest elements, among the first `effort` that the graph leads to.
    pub fn in_graph(set: &VectorSet, width: usize, effort: usize) -> Search {
        match width >= set.len() {
            true => Search::exact(width),
            false => Search::Walking {
                walk: Walk::new(width, None),
                effort,
            },
        }
    }

    /// A search for the `count` nearest elements.
    pub fn exact(count: usize) -> Search {
        Search::Exact {
            next: 0,
            best: BinaryHeap::new(),
            count,
        }
    }

    /// Visits about this number of further `elements`. At its end it returns those whose attributes were accepted.
    pub fn step(
        &mut self,
        set: &VectorSet,
        target: &Vector,
        elements: usize,
        accepts: &mut dyn FnMut(&[u8]) -> bool,
    ) -> Option<BinaryHeap<Near>> {
        let roster = &set.elements.roster;
        match self {
            Search::Walking { walk, effort } => {
                let accepts = |id| {
                    roster
                        .get(id)
                        .is_some_and(|(_, element)| accepts(&element.attributes))
                };
                let elements = elements.min(*effort - walk.visited());
                let has_ended = walk.step(&set.graph, &set.elements, target, elements, accepts);
                (has_ended || walk.visited() >= *effort).then(|| walk.take_unsorted())
            }
            Search::Exact { next, best, count } => {
                for _ in 0..elements {
                    let Some(node) = set.graph.nodes().next(*next).and_then(|id| set.node(id))
                    else {
                        return Some(std::mem::take(best));
                    };
                    *next = node.id + 1;
                    let near =
                        Near::new(set.form().distance(target, &node.element.vector), node.id);
                    if (best.len() < *count || best.peek() > Some(&near))
                        && accepts(&node.element.attributes)
                    {
                        best.push(near);
                        if best.len() > *count {
                            best.pop();
                        }
                    }
                }
                None
            }
        }
    }
}
