//! Iterator over a list in either direction.

use super::node::NodeRef;
use super::{End, List};
use crate::packed::element::Element;
use crate::packed::listpack::{self, Listpack};
use crate::value::collection::Collection;

/// Iterator over elements, starting at one end of the list.
pub struct Iter<'a> {
    list: &'a List,
    from: End,
    /// Index of the node that `inside` iterates over.
    node: usize,
    inside: Inside<'a>,
}

pub(super) enum Inside<'a> {
    Packed(listpack::Iter<'a>),
    Plain(Option<&'a [u8]>),
}

impl<'a> Iter<'a> {
    #[inline]
    pub(super) fn whole(list: &'a List, from: End) -> Iter<'a> {
        let node = match from {
            End::Front => 0,
            End::Back => list.node_count().saturating_sub(1),
        };
        let inside = list.node(node).map_or(Inside::Plain(None), Inside::whole);
        Iter {
            list,
            from,
            node,
            inside,
        }
    }

    pub(super) fn skipping(list: &'a List, from: End, skip: usize) -> Iter<'a> {
        if skip == 0 {
            return Iter::whole(list, from);
        }
        let index = match from {
            End::Front => Some(skip),
            End::Back => list.len().checked_sub(skip.saturating_add(1)),
        };
        let place = index.and_then(|index| list.locate(index));
        let Some((node, offset)) = place else {
            return Iter {
                list,
                from,
                node: match from {
                    End::Front => usize::MAX - 1,
                    End::Back => 0,
                },
                inside: Inside::Plain(None),
            };
        };
        let inside = match list.node(node).expect("locate returns an existing node") {
            NodeRef::Packed(pack) => Inside::part(pack, from, offset),
            plain => Inside::whole(plain),
        };
        Iter {
            list,
            from,
            node,
            inside,
        }
    }
}

impl<'a> Inside<'a> {
    #[inline]
    pub(super) fn whole(node: NodeRef<'a>) -> Inside<'a> {
        match node {
            NodeRef::Packed(pack) => Inside::Packed(pack.iter()),
            NodeRef::Plain(bytes) => Inside::Plain(Some(bytes)),
        }
    }

    fn part(pack: &'a Listpack, from: End, offset: usize) -> Inside<'a> {
        let cursor = pack.seek(offset).expect("the offset is within the node");
        Inside::Packed(match from {
            End::Front => pack.iter_from(cursor),
            End::Back => pack.iter_to(cursor),
        })
    }

    #[inline]
    pub(super) fn take(&mut self, from: End) -> Option<Element<'a>> {
        match (self, from) {
            (Inside::Packed(iter), End::Front) => iter.next(),
            (Inside::Packed(iter), End::Back) => iter.next_back(),
            (Inside::Plain(bytes), _) => bytes.take().map(Element::Bytes),
        }
    }
}

impl<'a> Iterator for Iter<'a> {
    type Item = Element<'a>;

    #[inline(always)]
    fn next(&mut self) -> Option<Element<'a>> {
        if let (Inside::Packed(elements), End::Front) = (&mut self.inside, self.from)
            && let Some(element) = elements.next()
        {
            return Some(element);
        }
        self.next_in_any_node()
    }
}

impl<'a> Iter<'a> {
    fn next_in_any_node(&mut self) -> Option<Element<'a>> {
        loop {
            if let Some(element) = self.inside.take(self.from) {
                return Some(element);
            }
            let next = match self.from {
                End::Front => self.node + 1,
                End::Back => self.node.checked_sub(1)?,
            };
            self.inside = Inside::whole(self.list.node(next)?);
            self.node = next;
        }
    }
}

/// A place from which a list is read node by node, with pauses. Invariant: the list does not change meanwhile.
#[derive(Clone, Copy, Debug)]
pub struct NodeCursor {
    from: End,
    node: usize,
    /// The first element to read, unless the node is read whole.
    offset: Option<usize>,
}

impl NodeCursor {
    /// Begins at the end `from`, after `skip` elements. Invariant: the list has more than these.
    pub fn new(list: &List, from: End, skip: usize) -> NodeCursor {
        let index = match from {
            End::Front => skip,
            End::Back => list.len() - 1 - skip,
        };
        let (node, offset) = list.locate(index).expect("the list is long enough");
        NodeCursor {
            from,
            node,
            offset: Some(offset),
        }
    }

    /// The elements of the next node. Invariant: there is one.
    pub fn next_node<'a>(&mut self, list: &'a List) -> impl Iterator<Item = Element<'a>> + use<'a> {
        let from = self.from;
        let node = list.node(self.node).expect("the list has a further node");
        let mut inside = match (node, self.offset.take()) {
            (NodeRef::Packed(pack), Some(offset)) => Inside::part(pack, from, offset),
            _ => Inside::whole(node),
        };
        self.node = match from {
            End::Front => self.node + 1,
            End::Back => self.node.wrapping_sub(1),
        };
        std::iter::from_fn(move || inside.take(from))
    }
}
