//! Reading the elements of a list in either direction.
//!
//! An element is only lent to a function, because the expansion of a compressed node does not live as long as its list.

use super::node::NodeRef;
use super::{End, Form, List};
use crate::packed::element::{Element, Wanted};
use crate::packed::listpack::{self, Listpack};
use crate::value::collection::Collection;
use crate::value::piece::Sheddable;

/// The elements of a listpack without the `skip` ones at an end. Invariant: it has more than these.
#[inline]
fn after(pack: &Listpack, from: End, skip: usize) -> listpack::Iter<'_> {
    if skip == 0 {
        return pack.iter();
    }
    let seek = |offset| pack.seek(offset).expect("the offset is within the node");
    match from {
        End::Front => pack.iter_from(seek(skip)),
        End::Back => pack.iter_to(seek(pack.len() - 1 - skip)),
    }
}

#[inline(always)]
fn take<'a>(elements: &mut listpack::Iter<'a>, from: End) -> Option<Element<'a>> {
    match from {
        End::Front => elements.next(),
        End::Back => elements.next_back(),
    }
}

impl List {
    #[inline]
    fn read_node<R>(&self, number: usize, read: impl FnOnce(NodeRef<'_>) -> R) -> R {
        match &self.0 {
            Form::Packed(pack) => read(NodeRef::Packed(pack)),
            Form::Quick(quick) => quick.nodes[number].read(read),
        }
    }

    /// Calls `visit` with each node from front to back. A "listpack" has one node.
    pub fn for_each_node(&self, mut visit: impl FnMut(NodeRef<'_>)) {
        match &self.0 {
            Form::Packed(pack) => visit(NodeRef::Packed(pack)),
            Form::Quick(quick) => {
                for node in quick.nodes.iter() {
                    node.with_contents(&mut visit);
                }
            }
        }
    }

    /// Calls `read` with the element at an end, if there is one.
    #[inline]
    pub fn peek<R>(&self, end: End, read: impl FnOnce(Element<'_>) -> R) -> Option<R> {
        self.get(end, 0, read)
    }

    /// Calls `read` with the element that follows `skip` others at the end `from`, if there is one.
    #[inline]
    pub fn get<R>(&self, from: End, skip: usize, read: impl FnOnce(Element<'_>) -> R) -> Option<R> {
        let cursor = (skip < self.len()).then(|| NodeCursor::new(self, from, skip))?;
        self.read_node(cursor.node, |node| match node {
            NodeRef::Packed(pack) => take(&mut after(pack, from, cursor.skip), from).map(read),
            NodeRef::Plain(bytes) => Some(read(Element::Bytes(bytes))),
        })
    }

    /// Calls `visit` with up to `count` elements, which follow `skip` others at the end `from`.
    #[inline]
    pub fn visit(&self, from: End, skip: usize, count: usize, mut visit: impl FnMut(Element<'_>)) {
        let mut left = count.min(self.len().saturating_sub(skip));
        if left > 0 {
            let mut cursor = NodeCursor::new(self, from, skip);
            while left > 0 {
                left -= cursor.visit_node(self, left, &mut visit);
            }
        }
    }

    /// Iterates over copies of all elements from front to back.
    pub fn texts(&self) -> impl Iterator<Item = Vec<u8>> {
        let copy =
            |node: NodeRef<'_>| Vec::from_iter(node.elements().map(|element| element.to_vec()));
        (0..self.node_count()).flat_map(move |number| self.read_node(number, copy))
    }

    /// Passes the distance from an end of each element that equals `bytes` to `found`, while that
    /// returns true. Compares only the first `most` elements.
    pub fn search(
        &self,
        from: End,
        bytes: &[u8],
        most: usize,
        mut found: impl FnMut(usize) -> bool,
    ) {
        let wanted = Wanted::new(bytes);
        // Returns true if the search goes on after this node, which follows `passed` elements.
        let mut search_node = |node: NodeRef<'_>, passed: usize| match node {
            NodeRef::Plain(own) => !Element::Bytes(own).matches(&wanted) || found(passed),
            // Matches are often at the very end, where looking at the whole node would only cost time.
            NodeRef::Packed(pack) if passed > 0 && pack.is_known_to_lack(&wanted) => true,
            NodeRef::Packed(pack) => {
                let mut elements = pack.iter();
                (passed..most)
                    .map_while(|distance| Some((distance, take(&mut elements, from)?)))
                    .all(|(distance, element)| !element.matches(&wanted) || found(distance))
            }
        };
        let nodes = match &self.0 {
            Form::Packed(pack) => {
                search_node(NodeRef::Packed(pack), 0);
                return;
            }
            Form::Quick(quick) => &quick.nodes,
        };
        let mut passed = 0;
        for node in from.order(nodes.len()).map(|number| &nodes[number]) {
            let goes_on = passed < most
                && (node.is_known_to_lack(&wanted)
                    || node.with_contents(|contents| search_node(contents, passed)));
            if !goes_on {
                return;
            }
            passed += node.len();
        }
    }
}

/// A place from which a list is read node by node, with pauses. Invariant: the list does not change meanwhile.
#[derive(Clone, Copy, Debug)]
pub struct NodeCursor {
    from: End,
    node: usize,
    /// Number of elements of that node that are not read.
    skip: usize,
}

impl NodeCursor {
    /// Begins at the end `from`, after `skip` elements. Invariant: the list has more than these.
    #[inline]
    pub fn new(list: &List, from: End, skip: usize) -> NodeCursor {
        let (node, skip) = match (&list.0, from) {
            (Form::Packed(_), _) => (0, skip),
            (Form::Quick(_), End::Front) if skip == 0 => (0, 0),
            (Form::Quick(quick), End::Back) if skip == 0 => (quick.nodes.len() - 1, 0),
            (Form::Quick(quick), End::Front) => {
                quick.locate(skip).expect("the list is long enough")
            }
            (Form::Quick(quick), End::Back) => {
                let place = quick.locate(quick.len() - 1 - skip);
                let (node, offset) = place.expect("the list is long enough");
                (node, quick.nodes[node].len() - 1 - offset)
            }
        };
        NodeCursor { from, node, skip }
    }

    /// Calls `visit` with up to `max` elements of the next node, and returns their number. Invariant: there is a next node, and
    /// `max` is not 0.
    #[inline]
    pub fn visit_node(
        &mut self,
        list: &List,
        max: usize,
        mut visit: impl FnMut(Element<'_>),
    ) -> usize {
        let NodeCursor { from, node, skip } = *self;
        self.skip = 0;
        self.node = match from {
            End::Front => node + 1,
            End::Back => node.wrapping_sub(1),
        };
        list.read_node(node, |node| match node {
            NodeRef::Packed(pack) => {
                let (mut elements, mut count) = (after(pack, from, skip), 0);
                while count < max
                    && let Some(element) = take(&mut elements, from)
                {
                    visit(element);
                    count += 1;
                }
                count
            }
            NodeRef::Plain(bytes) => {
                visit(Element::Bytes(bytes));
                1
            }
        })
    }
}
