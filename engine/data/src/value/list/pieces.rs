//! Lists with cold nodes, and the pieces that their methods touch; see [`crate::value::piece`].

use std::io;
use std::sync::Arc;

use super::excerpt::NEIGHBOURS;
use super::nodes::Nodes;
use super::{End, Form, List, NodeRef};
use crate::packed::element::Wanted;
use crate::value::piece::{ColdNode, Middle, Preview, Sheddable, Shedder, Wants};

fn want_around(nodes: &Nodes, number: usize, wants: &mut Wants) {
    let around = number.saturating_sub(NEIGHBOURS)..nodes.len().min(number + NEIGHBOURS + 1);
    nodes.range(around).for_each(|node| wants.need(node));
}

impl List {
    #[inline]
    pub(super) fn ring(&self) -> Option<&Nodes> {
        match &self.0 {
            Form::Quick(quick) => Some(&quick.nodes),
            Form::Packed(_) => None,
        }
    }

    pub(super) fn ring_mut(&mut self) -> Option<&mut Nodes> {
        match &mut self.0 {
            Form::Quick(quick) => Some(&mut quick.nodes),
            Form::Packed(_) => None,
        }
    }

    #[inline]
    pub(in crate::value) fn may_have_pieces(&self) -> bool {
        self.ring().is_some_and(|nodes| nodes.may_have_pieces)
    }

    pub(in crate::value) fn middle(&self, largest: usize) -> Middle {
        let nodes = self.ring().filter(|nodes| nodes.len() > 2);
        nodes.map_or(Middle::Hot(0), |nodes| {
            Middle::of(nodes.range(1..nodes.len() - 1), largest)
        })
    }

    pub(in crate::value) fn shed(&mut self, next: &mut usize, shedder: &mut Shedder<'_>) -> bool {
        self.ring_mut()
            .is_some_and(|nodes| nodes.shed(next, shedder))
    }

    /// Takes the next node of the point-in-time read if it is not in memory. It is never the last.
    pub fn take_absent_past(&mut self) -> Option<ColdNode> {
        self.ring_mut()?.take_absent_past()
    }

    /// Calls `visit` with each node. Cold ones are read on the calling thread, and stay cold.
    ///
    /// # Errors
    /// The disk did not return one.
    pub fn inspect_nodes(&self, mut visit: impl FnMut(NodeRef<'_>)) -> io::Result<()> {
        let Some(nodes) = self.ring() else {
            self.for_each_node(visit);
            return Ok(());
        };
        let mut preview = Preview::default();
        for node in nodes.iter() {
            match preview.read(node.absent())? {
                Some(loaded) => visit(loaded.contents()),
                None => node.with_contents(&mut visit),
            }
        }
        Ok(())
    }

    /// Names the pieces of `count` elements from the index `from` on.
    pub fn want_range(&self, from: usize, count: usize, wants: &mut Wants) {
        if let (Some(nodes), Some((first, offset)), 1..) = (self.ring(), self.locate(from), count) {
            let mut left = count.saturating_add(offset);
            for node in nodes.range(first..) {
                wants.need(node);
                left = left.saturating_sub(node.len());
                if left == 0 {
                    break;
                }
            }
        }
    }

    /// Names the pieces of `count` elements at an end, and that of the end which they leave.
    pub fn want_pop(&self, end: End, count: usize, wants: &mut Wants) {
        let Some(nodes) = self.ring() else { return };
        let mut nodes = end.order(nodes.len()).map(|number| &nodes[number]);
        let mut passed = 0;
        for node in nodes.by_ref() {
            wants.need(node);
            if passed + node.len() > count {
                break;
            }
            passed += node.len();
        }
        if passed > 0 {
            wants.expect(nodes);
        }
    }

    /// Names the pieces for [`List::set`].
    pub fn want_set(&self, index: usize, wants: &mut Wants) {
        if let (Some(nodes), Some((number, _))) = (self.ring(), self.locate(index)) {
            want_around(nodes, number, wants);
        }
    }

    /// Names the pieces for finding `matches` elements that equal `bytes` among the `most` at an end,
    /// and for changes there. Each round searches as far again as those before it.
    pub fn want_search(
        &self,
        from: End,
        bytes: &[u8],
        mut matches: usize,
        mut most: usize,
        wants: &mut Wants,
    ) {
        let Some(nodes) = self.ring() else { return };
        let (wanted, mut round) = (Wanted::new(bytes), None);
        for (step, number) in from.order(nodes.len()).enumerate() {
            if matches == 0 || most == 0 {
                return;
            }
            let node = &nodes[number];
            most = most.saturating_sub(node.len());
            if let Some(cold) = node.absent() {
                if cold.piece_contains(bytes) == Some(true) {
                    // The next round has the exact number.
                    matches -= 1;
                    wants.need(node);
                } else if !cold.is_known_to_lack(bytes) {
                    let (sought, last_step) =
                        round.get_or_insert_with(|| (Arc::from(bytes), 2 * step));
                    if step > *last_step {
                        return;
                    }
                    wants.add(cold, Some(sought));
                }
            } else if let found @ 1.. = node.count_equal(&wanted) {
                matches = matches.saturating_sub(found);
                want_around(nodes, number, wants);
            }
        }
    }
}
