//! Lists: one listpack while small ("listpack"), a sequence of listpacks beyond that ("quicklist").
//!
//! Invariant: the encoding changes only in [`List::make_room`], which must be called before elements are added, and in
//! [`List::settle`], which must be called after elements were removed or replaced. Redis 7.2 changes it at the same
//! moments. A quicklist is not converted while a point-in-time read of it is active.
//!
//! Inner nodes are deliberately not compressed: `list-compress-depth` is accepted but has no effect.

mod excerpt;
mod iter;
mod node;
mod nodes;
mod past;
mod pieces;
mod quicklist;

use super::collection::Collection;
use crate::defrag::Mover;
use crate::packed::element::{Element, Wanted};
use crate::packed::listpack::{Listpack, is_ambiguous};
use crate::table::past::PastReads;
use crate::thin::ThinBox;
use crate::value::Encoding;
pub use excerpt::{Chain, Excerpt};
pub use iter::{Iter, NodeCursor};
use node::Node;
pub use node::{NodeLimit, NodeRef};
use quicklist::Quicklist;

/// One of the two ends of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// Front of the list, where index 0 is.
    Front,
    /// Back of the list, where index -1 is.
    Back,
}

impl End {
    /// The other end.
    pub fn opposite(self) -> End {
        match self {
            End::Front => End::Back,
            End::Back => End::Front,
        }
    }

    /// The numbers below `count`, beginning at this end.
    fn order(self, count: usize) -> impl Iterator<Item = usize> {
        (0..count).map(move |step| match self {
            End::Front => step,
            End::Back => count - 1 - step,
        })
    }
}

/// Position of a new element relative to an existing one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// Before the existing element, nearer to the front of the list.
    Before,
    /// After the existing element, nearer to the back of the list.
    After,
}

/// List value.
#[derive(Debug, Clone, Default)]
pub struct List(Form);

#[derive(Debug, Clone)]
enum Form {
    Packed(Listpack),
    Quick(ThinBox<Quicklist>),
}

impl Default for Form {
    fn default() -> Self {
        Form::Packed(Listpack::new())
    }
}

impl List {
    /// Creates a list from copies of these nodes. A node keeps its size even if it exceeds `limit`.
    pub fn from_nodes<'a>(nodes: impl IntoIterator<Item = NodeRef<'a>>, limit: NodeLimit) -> List {
        List::packed_if(nodes, |pack| limit.admits(pack))
    }

    /// As [`List::from_nodes`]. A single node gets the encoding "listpack" if `is_packed` says so.
    pub fn packed_if<'a>(
        nodes: impl IntoIterator<Item = NodeRef<'a>>,
        is_packed: impl Fn(&Listpack) -> bool,
    ) -> List {
        let mut quick = Quicklist::default();
        for node in nodes {
            quick.push_node(node);
        }
        List::of_quick(quick, is_packed)
    }

    /// Appends a copy of a node. [`List::finish`] has to follow the last one.
    pub fn append_node(&mut self, node: NodeRef<'_>) {
        self.make_quick().push_node(node);
    }

    /// Chooses the encoding of a list that was built of nodes.
    pub fn finish(self, limit: NodeLimit) -> List {
        match self.0 {
            Form::Quick(quick) => List::of_quick(quick.into_inner(), |pack| limit.admits(pack)),
            Form::Packed(_) => self,
        }
    }

    fn make_quick(&mut self) -> &mut Quicklist {
        if let Form::Packed(pack) = &mut self.0 {
            let mut quick = Quicklist::default();
            quick.push_pack(std::mem::take(pack));
            self.0 = Form::Quick(ThinBox::new(quick));
        }
        match &mut self.0 {
            Form::Quick(quick) => quick,
            Form::Packed(_) => unreachable!("it was just converted"),
        }
    }

    /// Returns the form to which `element` can be added. An ambiguous element needs a node of its own.
    #[inline]
    fn form_for(&mut self, element: &[u8]) -> &mut Form {
        if is_ambiguous(element.len()) {
            self.make_quick();
        }
        &mut self.0
    }

    fn of_quick(quick: Quicklist, is_packed: impl Fn(&Listpack) -> bool) -> List {
        match quick.into_listpack(is_packed) {
            Ok(pack) => List(Form::Packed(pack)),
            Err(quick) => List(Form::Quick(ThinBox::new(quick))),
        }
    }

    /// Iterates over the nodes from front to back. A "listpack" has one node.
    pub fn nodes(&self) -> impl ExactSizeIterator<Item = NodeRef<'_>> {
        let numbers = 0..self.node_count();
        numbers.map(|number| self.node(number).expect("it is in range"))
    }

    /// Returns the listpack of a list with the encoding "listpack".
    pub fn listpack(&self) -> Option<&Listpack> {
        match &self.0 {
            Form::Packed(pack) => Some(pack),
            Form::Quick(_) => None,
        }
    }

    fn node_count(&self) -> usize {
        match &self.0 {
            Form::Packed(_) => 1,
            Form::Quick(quick) => quick.nodes.len(),
        }
    }

    fn node(&self, number: usize) -> Option<NodeRef<'_>> {
        match &self.0 {
            Form::Packed(pack) => (number == 0).then_some(NodeRef::Packed(pack)),
            Form::Quick(quick) => quick.nodes.get(number).map(Node::as_ref),
        }
    }

    /// Returns the node that contains the element at `index`, and the offset within that node.
    fn locate(&self, index: usize) -> Option<(usize, usize)> {
        match &self.0 {
            Form::Packed(pack) => (index < pack.len()).then_some((0, index)),
            Form::Quick(quick) => quick.locate(index),
        }
    }

    /// Prepares the encoding for adding `count` elements of `bytes` bytes in total.
    #[inline]
    pub fn make_room(&mut self, bytes: usize, count: usize, limit: NodeLimit) {
        let Form::Packed(pack) = &mut self.0 else {
            return;
        };
        if limit.is_exceeded(pack.bytes().len() + bytes, pack.len() + count) {
            self.make_quick();
        }
    }

    /// Converts a quicklist back into one listpack if it has become small enough.
    #[inline]
    pub fn settle(&mut self, limit: NodeLimit) {
        if let Form::Quick(quick) = &mut self.0
            && quick.nodes.len() <= 1
            && quick.nodes.past_read_left().is_none()
        {
            match std::mem::take(&mut **quick).into_listpack(|pack| limit.admits_half(pack)) {
                Ok(pack) => self.0 = Form::Packed(pack),
                Err(same) => **quick = same,
            }
        }
    }

    /// Adds an element at an end. [`List::make_room`] must be called before.
    #[inline]
    pub fn push(&mut self, end: End, element: &[u8], limit: NodeLimit) {
        match (self.form_for(element), end) {
            (Form::Packed(pack), End::Front) => pack.push_front(element),
            (Form::Packed(pack), End::Back) => pack.push_back(element),
            (Form::Quick(quick), end) => quick.push(end, element, limit),
        }
    }

    /// Adds the elements of another list at an end, in their order. Whole nodes move without a copy. [`List::make_room`]
    /// must be called before.
    pub fn attach(&mut self, end: End, mut other: List, limit: NodeLimit) {
        if let (Form::Quick(quick), Form::Quick(nodes)) = (&mut self.0, &mut other.0) {
            return quick.attach(end, std::mem::take(&mut **nodes));
        }
        for element in other.iter(end.opposite()) {
            element.with_bytes(|bytes| self.push(end, bytes, limit));
        }
    }

    /// Returns the element at an end.
    #[inline]
    pub fn peek(&self, end: End) -> Option<Element<'_>> {
        self.iter(end).next()
    }

    /// Returns the element at `index`, counted from the front.
    pub fn get(&self, index: usize) -> Option<Element<'_>> {
        self.iter_from(End::Front, index).next()
    }

    /// Iterates over all elements, starting at the end `from`.
    #[inline]
    pub fn iter(&self, from: End) -> Iter<'_> {
        Iter::whole(self, from)
    }

    /// Iterates over the elements, starting at the end `from`, without the first `skip` ones.
    pub fn iter_from(&self, from: End, skip: usize) -> Iter<'_> {
        Iter::skipping(self, from, skip)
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
        let (wanted, mut distance) = (Wanted::new(bytes), 0);
        for number in from.order(self.node_count()) {
            if distance >= most {
                return;
            }
            if let Form::Quick(quick) = &self.0
                && quick.nodes[number].is_known_to_lack(&wanted)
            {
                distance += quick.nodes[number].len();
                continue;
            }
            let node = self.node(number).expect("it is in range");
            // Matches are often at the very end, where looking at the whole node would only cost time.
            if let NodeRef::Packed(pack) = node
                && distance > 0
                && pack.is_known_to_lack(&wanted)
            {
                distance += pack.len();
                continue;
            }
            let mut inside = iter::Inside::whole(node);
            while distance < most
                && let Some(element) = inside.take(from)
            {
                if element.matches(&wanted) && !found(distance) {
                    return;
                }
                distance += 1;
            }
        }
    }

    /// Removes up to `count` elements from an end. [`List::settle`] must be called afterwards.
    pub fn drop_some(&mut self, end: End, count: usize) {
        let count = count.min(self.len());
        match end {
            End::Front => self.remove_range(0, count),
            End::Back => self.remove_range(self.len() - count, count),
        }
    }

    /// Removes up to `count` elements, starting at the index `from`. [`List::settle`] must be called afterwards.
    pub fn remove_range(&mut self, from: usize, count: usize) {
        match &mut self.0 {
            Form::Packed(pack) => node::remove_range(pack, from, count),
            Form::Quick(quick) => quick.remove_range(from, count),
        }
    }

    /// Replaces the element at `index`. Returns true if there is one. [`List::make_room`] must be called before,
    /// [`List::settle`] afterwards.
    pub fn set(&mut self, index: usize, element: &[u8], limit: NodeLimit) -> bool {
        match self.form_for(element) {
            Form::Packed(pack) => {
                let cursor = pack.seek(index);
                if let Some(cursor) = cursor {
                    pack.replace(cursor, element);
                }
                cursor.is_some()
            }
            Form::Quick(quick) => quick.set(index, element, limit),
        }
    }

    /// Inserts an element before or after the first one that equals `pivot`. Returns true if there is one.
    /// [`List::make_room`] must be called before.
    pub fn insert(&mut self, side: Side, pivot: &[u8], element: &[u8], limit: NodeLimit) -> bool {
        match self.form_for(element) {
            Form::Packed(pack) => {
                let Some(cursor) = pack.find(pivot, 0) else {
                    return false;
                };
                match side {
                    Side::Before => pack.insert_before(cursor, element),
                    Side::After => {
                        pack.insert_after(cursor, element);
                    }
                }
                true
            }
            Form::Quick(quick) => quick.insert(side, pivot, element, limit),
        }
    }

    /// Removes up to `max` elements that equal `bytes`, starting at the end `from`. Returns how many it removed.
    /// [`List::settle`] must be called afterwards.
    pub fn remove_equal(&mut self, from: End, bytes: &[u8], max: usize) -> usize {
        let wanted = Wanted::new(bytes);
        match &mut self.0 {
            Form::Packed(pack) => node::remove_equal(pack, from, &wanted, max),
            Form::Quick(quick) => quick.remove_equal(from, &wanted, max),
        }
    }
}

impl Collection for List {
    fn len(&self) -> usize {
        match &self.0 {
            Form::Packed(pack) => pack.len(),
            Form::Quick(quick) => quick.len(),
        }
    }

    fn encoding(&self) -> Encoding {
        match &self.0 {
            Form::Packed(_) => Encoding::Listpack,
            Form::Quick(_) => Encoding::Quicklist,
        }
    }

    fn allocated(&self) -> usize {
        match &self.0 {
            Form::Packed(pack) => pack.allocated(),
            Form::Quick(quick) => quick.allocated(),
        }
    }

    #[inline]
    fn first_address(&self) -> *const u8 {
        match &self.0 {
            Form::Packed(pack) => pack.address(),
            Form::Quick(quick) => quick.pointer().cast(),
        }
    }

    fn release_some(&mut self, elements: usize) -> bool {
        match &mut self.0 {
            Form::Packed(_) => true,
            Form::Quick(quick) => quick.release_some(elements),
        }
    }

    fn defrag(&mut self, cursor: u64, mover: &mut Mover<'_>) -> u64 {
        match &mut self.0 {
            Form::Packed(pack) => pack.defrag(mover),
            Form::Quick(quick) => {
                if cursor == 0 {
                    quick.defrag_box(mover);
                }
                quick.nodes.defrag(cursor, mover)
            }
        }
    }

    fn past_reads(&self) -> Option<&dyn PastReads> {
        Some(self.ring()?)
    }

    fn past_reads_mut(&mut self) -> Option<&mut dyn PastReads> {
        Some(self.ring_mut()?)
    }
}

#[cfg(test)]
mod tests;
