//! Copies of the nodes that a change of a list will touch, with which the change can be reversed node for node.

use std::ops::Range;
use std::sync::Arc;

use super::node::Node;
use super::quicklist::Quicklist;
use super::{End, Form, List};
use crate::memory::Allocated;
use crate::packed::element::{Element, Wanted};
use crate::packed::listpack::Listpack;
use crate::value::piece::Sheddable;

/// Number of nodes on each side of an insertion that may be merged or receive the element.
pub(super) const NEIGHBOURS: usize = 3;

/// Adjacent nodes of a list, with the number of nodes before and after them.
#[derive(Debug)]
pub struct Excerpt {
    before: usize,
    contents: Contents,
    after: usize,
}

#[derive(Debug)]
enum Contents {
    Copies(Vec<Node>),
    Gaps(Box<Gaps>),
}

/// The places at which one node loses equal elements. With a copy instead, one match in each node would double the list.
#[derive(Debug)]
struct Gaps {
    element: Arc<[u8]>,
    /// Ascending offsets.
    runs: Vec<Range<u32>>,
    is_plain: bool,
}

impl Gaps {
    /// The gaps that the removal of `count` matches from one end leaves in `node`.
    fn of(node: &Node, element: &Arc<[u8]>, from: End, count: usize) -> Gaps {
        let wanted = Wanted::new(element);
        let spared = match from {
            End::Front => 0,
            End::Back => node.count_equal(&wanted) - count,
        };
        let mut runs: Vec<Range<u32>> = Vec::new();
        node.with_contents(|contents| {
            let found = (0_u32..)
                .zip(contents.elements())
                .filter(|(_, other)| other.matches(&wanted));
            for (offset, _) in found.skip(spared).take(count) {
                match runs.last_mut() {
                    Some(run) if run.end == offset => run.end += 1,
                    _ => runs.push(offset..offset + 1),
                }
            }
        });
        Gaps {
            element: element.clone(),
            runs,
            is_plain: node.is_plain(),
        }
    }

    /// Builds the former node from the elements that have stayed.
    fn fill<'a>(&self, mut rest: impl Iterator<Item = Element<'a>>) -> Node {
        if self.is_plain {
            return Node::plain(&self.element);
        }
        let (mut pack, mut offset) = (Listpack::new(), 0);
        for run in &self.runs {
            for element in rest.by_ref().take((run.start - offset) as usize) {
                pack.push_back(element);
            }
            for _ in run.clone() {
                pack.push_back(&self.element[..]);
            }
            offset = run.end;
        }
        for element in rest {
            pack.push_back(element);
        }
        Node::packed(pack)
    }
}

impl Excerpt {
    /// Memory of the copies in bytes.
    pub fn allocated(&self) -> usize {
        match &self.contents {
            Contents::Copies(nodes) => nodes.iter().map(Node::allocated).sum(),
            Contents::Gaps(gaps) => {
                size_of::<Gaps>() + gaps.element.len() + size_of_val(gaps.runs.as_slice())
            }
        }
    }
}

/// A list with several nodes.
#[derive(Clone, Copy)]
pub struct Chain<'a>(&'a Quicklist);

impl<'a> Chain<'a> {
    fn excerpt(self, numbers: Range<usize>) -> Excerpt {
        let nodes = &self.0.nodes;
        let end = numbers.end.min(nodes.len());
        Excerpt {
            before: numbers.start,
            contents: Contents::Copies(nodes.range(numbers.start..end).cloned().collect()),
            after: nodes.len() - end,
        }
    }

    fn around(self, number: usize) -> Excerpt {
        self.excerpt(number.saturating_sub(NEIGHBOURS)..number + NEIGHBOURS + 1)
    }

    /// The node that is `step` nodes away from an end, with its number.
    fn nth_from(self, end: End, step: usize) -> (usize, &'a Node) {
        let number = match end {
            End::Front => step,
            End::Back => self.0.nodes.len() - 1 - step,
        };
        (number, &self.0.nodes[number])
    }

    /// Number of elements in the node at an end.
    pub fn end_len(self, end: End) -> usize {
        self.nth_from(end, 0).1.len()
    }

    /// True if `count` elements at an end lie in at least three nodes.
    pub fn spans_three_nodes(self, end: End, count: usize) -> bool {
        self.0.nodes.len() > 2 && count > self.end_len(end) + self.nth_from(end, 1).1.len()
    }

    /// Copies the nodes that [`List::drop_some`] changes.
    pub fn for_drop(self, end: End, count: usize) -> Excerpt {
        let all = self.0.nodes.len();
        let (mut nodes, mut elements) = (0, 0);
        while nodes < all && elements < count {
            elements += self.nth_from(end, nodes).1.len();
            nodes += 1;
        }
        match end {
            End::Front => self.excerpt(0..nodes),
            End::Back => self.excerpt(all - nodes..all),
        }
    }

    /// Copies the nodes that [`List::set`] may change.
    pub fn for_set(self, index: usize) -> Option<Excerpt> {
        self.0.locate(index).map(|(number, _)| self.around(number))
    }

    /// Copies the nodes that [`List::insert`] may change.
    pub fn for_insert(self, pivot: &[u8]) -> Option<Excerpt> {
        let wanted = Wanted::new(pivot);
        let mut nodes = self.0.nodes.iter();
        let number = nodes.position(|node| node.find(&wanted).is_some())?;
        Some(self.around(number))
    }

    /// Describes the nodes that [`List::remove_equal`] changes. The excerpts are to be restored from the last to the first.
    pub fn for_remove_equal(self, from: End, bytes: &[u8], max: usize) -> Vec<Excerpt> {
        let wanted = Wanted::new(bytes);
        let (mut left, mut changed) = (max, Vec::new());
        for step in 0..self.0.nodes.len() {
            if left == 0 {
                break;
            }
            let (number, node) = self.nth_from(from, step);
            let removed = node.count_equal(&wanted).min(left);
            if removed > 0 {
                changed.push((number, removed));
                left -= removed;
            }
        }
        if from == End::Front {
            changed.reverse();
        }
        // When a node is restored, those before it are back, and the emptied ones after it are still missing.
        let mut missing = 0;
        let element: Arc<[u8]> = bytes.into();
        let excerpt = |(number, removed): (usize, usize)| {
            let node = &self.0.nodes[number];
            let excerpt = Excerpt {
                before: number,
                contents: Contents::Gaps(Box::new(Gaps::of(node, &element, from, removed))),
                after: self.0.nodes.len() - number - 1 - missing,
            };
            missing += usize::from(removed == node.len());
            excerpt
        };
        changed.into_iter().map(excerpt).collect()
    }
}

impl List {
    /// Returns the list if it has several nodes.
    pub fn chain(&self) -> Option<Chain<'_>> {
        match &self.0 {
            Form::Quick(quick) if quick.nodes.len() > 1 => Some(Chain(quick)),
            _ => None,
        }
    }

    /// Reverses the change for which `excerpt` was taken. Invariant: all later changes have been reversed.
    pub fn restore(&mut self, excerpt: Excerpt) {
        // The change may have left so little that the list was converted.
        let quick = self.make_quick();
        let end = quick.nodes.len() - excerpt.after;
        let nodes = match excerpt.contents {
            Contents::Copies(nodes) => nodes,
            // The node is gone if it has lost all its elements.
            Contents::Gaps(gaps) => vec![match quick.nodes.range(excerpt.before..end).next() {
                Some(rest) => rest.with_contents(|rest| gaps.fill(rest.elements())),
                None => gaps.fill(std::iter::empty()),
            }],
        };
        quick.replace_nodes(excerpt.before..end, nodes);
    }

    /// Returns an element to the node at an end, from which it was removed. Invariant: all later changes have been
    /// reversed, and the node had other elements.
    pub fn put_back(&mut self, end: End, element: &[u8]) {
        let Form::Quick(quick) = &mut self.0 else {
            unreachable!("a list with several nodes is a quicklist")
        };
        quick.put_back(end, element);
    }
}
