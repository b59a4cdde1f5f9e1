//! Lists: one listpack while small ("listpack"), a sequence of listpacks beyond that ("quicklist").
//!
//! Invariant: the encoding changes only in [`List::make_room`], which must be called before elements are added, and in
//! [`List::settle`], which must be called after elements were removed or replaced. Redis 7.2 changes it at the same
//! moments. A quicklist is not converted while a point-in-time read of it is active.
//!
//! The inner nodes of a long list are compressed, whatever `list-compress-depth` says; see `list/nodes/inner.rs`.

mod excerpt;
mod node;
mod nodes;
mod past;
mod pieces;
mod quicklist;
mod read;

use super::collection::Collection;
use crate::defrag::Mover;
use crate::packed::element::Wanted;
use crate::packed::listpack::{Listpack, is_ambiguous};
use crate::table::past::PastReads;
use crate::thin::ThinBox;
use crate::value::Encoding;
pub use excerpt::{Chain, Excerpt};
pub use node::{NodeLimit, NodeRef};
use quicklist::Quicklist;
pub use read::NodeCursor;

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
    /// Appends a copy of a node, which keeps its size whatever the limits are. [`List::finish`] has to follow the last one.
    pub fn append_node(&mut self, node: NodeRef<'_>) {
        self.make_quick().push_node(node);
    }

    /// Chooses the encoding of a list that was built of nodes.
    pub fn finish(self, limit: NodeLimit) -> List {
        self.packed_if(|pack| limit.admits(pack))
    }

    /// Chooses the encoding anew. A single node gets the encoding "listpack" if `is_packed` says so.
    pub fn packed_if(self, is_packed: impl Fn(&Listpack) -> bool) -> List {
        let quick = match self.0 {
            Form::Packed(pack) => Quicklist::of(pack),
            Form::Quick(quick) => quick.into_inner(),
        };
        match quick.into_listpack(is_packed) {
            Ok(pack) => List(Form::Packed(pack)),
            Err(quick) => List(Form::Quick(ThinBox::new(quick))),
        }
    }

    fn make_quick(&mut self) -> &mut Quicklist {
        if let Form::Packed(pack) = &mut self.0 {
            self.0 = Form::Quick(ThinBox::new(Quicklist::of(std::mem::take(pack))));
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

    /// Returns the listpack of a list with the encoding "listpack".
    pub fn listpack(&self) -> Option<&Listpack> {
        match &self.0 {
            Form::Packed(pack) => Some(pack),
            Form::Quick(_) => None,
        }
    }

    /// Number of nodes. A "listpack" has one.
    pub fn node_count(&self) -> usize {
        match &self.0 {
            Form::Packed(_) => 1,
            Form::Quick(quick) => quick.nodes.len(),
        }
    }

    /// False if no node is compressed.
    pub(super) fn may_have_compressed_nodes(&self) -> bool {
        self.ring().is_some_and(|nodes| nodes.compresses())
    }

    /// An estimate of the bytes of an element. The memory of compressed nodes would make it far too low.
    pub fn mean_element_bytes(&self) -> usize {
        let mut bytes = self.allocated();
        if self.may_have_compressed_nodes() {
            bytes = bytes.max(self.node_count() * node::SAFE_BYTES);
        }
        bytes / self.len().max(1)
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

    /// Expands the nodes that have come near an end. Converts a quicklist back into one listpack if it has become small enough.
    #[inline]
    pub fn settle(&mut self, limit: NodeLimit) {
        let Form::Quick(quick) = &mut self.0 else {
            return;
        };
        quick.nodes.settle();
        if quick.nodes.len() <= 1 && quick.nodes.past_read_left().is_none() {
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
        other.visit(end.opposite(), 0, usize::MAX, |element| {
            element.with_bytes(|bytes| self.push(end, bytes, limit));
        });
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
