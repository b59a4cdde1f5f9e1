//! A node of a quicklist, and the limits of its size.

use std::rc::Rc;

use super::End;
use crate::defrag::Mover;
use crate::limits::Limits;
use crate::memory::Allocated;
use crate::packed::element::{Element, Wanted};
use crate::packed::listpack::{Cursor, Listpack, is_ambiguous};
use crate::table::size_class::{block_bytes, size_class};
use crate::value::compressed::Compressed;
use crate::value::piece::{ColdNode, Sheddable};

/// Maximum size of a node in bytes if the configured limit counts elements.
pub(super) const SAFE_BYTES: usize = 8192;
/// Maximum node sizes in bytes for the settings -1, -2 .. -5.
const SIZE_CLASSES: [usize; 5] = [4 << 10, 8 << 10, 16 << 10, 32 << 10, 64 << 10];
/// Maximum size in bytes of a node that grows at its front. A push there moves all bytes of the node, so it is kept
/// smaller than others, unless it is going to be compressed.
pub(super) const FRONT_BYTES: usize = 2 << 10;
/// Size in bytes of a listpack's header and end byte, which are saved once when two nodes are merged.
const FRAMING: usize = Listpack::EMPTY_BYTES;
/// Upper bound for the bytes that a packed element takes beyond its text, as Redis estimates it.
const ELEMENT_OVERHEAD: usize = 8;

/// Size limits of a node, from `list-max-listpack-size`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeLimit {
    bytes: usize,
    count: usize,
    /// Maximum length in bytes of an element in a listpack. Longer elements get a node of their own.
    packed_max: usize,
}

impl NodeLimit {
    /// Limits that let a node take any element.
    pub(super) const NONE: NodeLimit = NodeLimit {
        bytes: usize::MAX,
        count: usize::MAX,
        packed_max: usize::MAX,
    };

    /// Computes the limits from the configuration.
    #[inline]
    pub fn of(limits: &Limits) -> NodeLimit {
        let (bytes, count) = match limits.list_max_listpack_size {
            0 => (SAFE_BYTES, 1),
            count @ 1.. => (SAFE_BYTES, count as usize),
            class => {
                let class = class.unsigned_abs() as usize - 1;
                (SIZE_CLASSES[class.min(SIZE_CLASSES.len() - 1)], usize::MAX)
            }
        };
        let packed_max = match limits.list_packed_threshold {
            0 => bytes,
            threshold => (threshold as usize - 1).min(Listpack::MAX_BYTES / 2),
        };
        NodeLimit {
            bytes,
            count,
            packed_max,
        }
    }

    /// Limits for a node that grows at its front.
    #[inline]
    pub(super) fn in_front(self) -> NodeLimit {
        NodeLimit {
            bytes: self.bytes.min(FRONT_BYTES),
            ..self
        }
    }

    /// True if the element may be in a listpack. Otherwise it gets a node of its own.
    #[inline]
    fn packs(&self, element: &[u8]) -> bool {
        element.len() <= self.packed_max && !is_ambiguous(element.len())
    }

    /// True if a listpack of this size exceeds the limits.
    #[inline]
    pub(super) fn is_exceeded(&self, bytes: usize, count: usize) -> bool {
        bytes > self.bytes || count > self.count
    }

    /// True if a list that consists of this listpack has the encoding "listpack".
    pub(super) fn admits(&self, pack: &Listpack) -> bool {
        match self.count {
            usize::MAX => pack.bytes().len() <= self.bytes,
            count => pack.len() <= count,
        }
    }

    /// True if a shrinking quicklist with this only node becomes a listpack. The threshold is half the limit, which
    /// prevents repeated conversions.
    pub(super) fn admits_half(&self, pack: &Listpack) -> bool {
        match self.count {
            usize::MAX => pack.bytes().len() <= self.bytes / 2,
            count => pack.len() <= count / 2,
        }
    }
}

/// Contents of a node.
#[derive(Clone, Copy, Debug)]
pub enum NodeRef<'a> {
    /// A listpack of elements. In a list it is never [ambiguous](Listpack::is_ambiguous), so that each server reads it.
    Packed(&'a Listpack),
    /// One element that is too long for a listpack.
    Plain(&'a [u8]),
}

impl<'a> NodeRef<'a> {
    /// The bytes of the listpack or element.
    pub fn bytes(self) -> &'a [u8] {
        match self {
            NodeRef::Packed(pack) => pack.bytes(),
            NodeRef::Plain(bytes) => bytes,
        }
    }

    /// Iterates over the elements.
    pub fn elements(self) -> impl Iterator<Item = Element<'a>> {
        let (packed, plain) = match self {
            NodeRef::Packed(pack) => (Some(pack), None),
            NodeRef::Plain(bytes) => (None, Some(Element::Bytes(bytes))),
        };
        packed.into_iter().flatten().chain(plain)
    }

    /// Returns the offset of the first element that equals `wanted`.
    pub(in crate::value) fn find(self, wanted: &Wanted<'_>) -> Option<usize> {
        match self {
            NodeRef::Packed(pack) => pack.iter().position(|element| element.matches(wanted)),
            NodeRef::Plain(bytes) => Element::Bytes(bytes).matches(wanted).then_some(0),
        }
    }
}

/// Node of a quicklist. Invariant: it is not empty, and `count` is its number of elements.
#[derive(Debug, Clone)]
pub(super) struct Node {
    count: u32,
    /// Identifies the node in a point-in-time read, see [`super::nodes`]. 32 bits suffice: that many nodes would take
    /// 128 GiB without their contents.
    pub(super) number: u32,
    body: Body,
}

#[derive(Debug, Clone)]
enum Body {
    Packed(Listpack),
    /// An inner node that did not shrink. It is not tried again until it has changed.
    Incompressible(Listpack),
    Compressed(Compressed),
    Plain(Box<[u8]>),
    Cold(ColdNode),
}

const _: () = assert!(size_of::<Body>() <= 24);

impl Sheddable for Node {
    fn cold(&self) -> Option<&ColdNode> {
        match &self.body {
            Body::Cold(cold) => Some(cold),
            _ => None,
        }
    }

    #[inline]
    fn with_contents<R>(&self, read: impl FnOnce(NodeRef<'_>) -> R) -> R {
        self.with_expansion(|compressed| Rc::new(compressed.expand()), read)
    }

    fn compressed(&self) -> Option<&Compressed> {
        match &self.body {
            Body::Compressed(compressed) => Some(compressed),
            _ => None,
        }
    }

    fn elements(&self) -> usize {
        self.len()
    }

    fn set_cold(&mut self, cold: ColdNode) {
        self.body = Body::Cold(cold);
    }
}

impl Allocated for Node {
    #[inline]
    fn allocated(&self) -> usize {
        match &self.body {
            Body::Packed(pack) | Body::Incompressible(pack) => pack.allocated(),
            Body::Compressed(compressed) => compressed.allocated(),
            Body::Plain(bytes) => block_bytes(bytes.len()),
            Body::Cold(cold) => cold.allocated(),
        }
    }
}

impl Node {
    /// Creates a node for one element.
    pub(super) fn of(element: &[u8], limit: NodeLimit) -> Node {
        let body = if limit.packs(element) {
            let element = Element::from(element);
            let mut pack = Listpack::with_capacity(element.packed_len());
            pack.push_back(element);
            Body::Packed(pack)
        } else {
            Body::Plain(element.into())
        };
        let (count, number) = (1, 0);
        Node {
            count,
            number,
            body,
        }
    }

    pub(super) fn packed(pack: Listpack) -> Node {
        debug_assert!(!pack.is_empty(), "a node has elements");
        Node {
            count: pack.len() as u32,
            number: 0,
            body: Body::Packed(pack),
        }
    }

    pub(super) fn plain(element: &[u8]) -> Node {
        Node {
            count: 1,
            number: 0,
            body: Body::Plain(element.into()),
        }
    }

    /// True if the node can change as it is.
    #[inline]
    pub(super) fn is_hot(&self) -> bool {
        matches!(self.body, Body::Packed(_) | Body::Plain(_))
    }

    /// Gives a cold or compressed node its own copy of its contents. All methods that change a node require that.
    #[cold]
    pub(super) fn make_hot(&mut self) {
        self.body = match &mut self.body {
            Body::Packed(_) | Body::Plain(_) => return,
            Body::Incompressible(pack) => Body::Packed(std::mem::take(pack)),
            Body::Compressed(compressed) => Body::Packed(compressed.expand()),
            Body::Cold(cold) => match cold.contents() {
                NodeRef::Packed(pack) => Body::Packed(pack.clone()),
                NodeRef::Plain(bytes) => Body::Plain(bytes.into()),
            },
        };
    }

    /// True if [`Node::compress`] may have an effect.
    pub(super) fn awaits_compression(&self) -> bool {
        matches!(self.body, Body::Packed(_))
    }

    /// Compresses a listpack, unless that saves too little.
    pub(super) fn compress(&mut self) {
        if let Body::Packed(pack) = &mut self.body {
            self.body = match Compressed::of_list(pack) {
                Some(compressed) => Body::Compressed(compressed),
                None => Body::Incompressible(std::mem::take(pack)),
            };
        }
    }

    /// Memory in bytes without compression, or None for a cold node. It reads none of the contents.
    #[inline]
    pub(super) fn uncompressed_memory(&self) -> Option<usize> {
        match &self.body {
            Body::Compressed(compressed) => Some(size_class(compressed.size())),
            Body::Cold(_) => None,
            _ => Some(self.allocated()),
        }
    }

    /// True if a search can pass this node without its contents.
    pub(super) fn is_known_to_lack(&self, wanted: &Wanted<'_>) -> bool {
        match &self.body {
            Body::Compressed(compressed) => compressed.is_known_to_lack(wanted),
            Body::Cold(cold) => cold.is_known_to_lack(wanted.bytes()),
            _ => false,
        }
    }

    pub(super) fn into_listpack(self) -> Result<Listpack, Node> {
        match self.body {
            Body::Packed(pack) => Ok(pack),
            _ => Err(self),
        }
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        self.count as usize
    }

    /// True if the node is one element that is too long for a listpack.
    pub(super) fn is_plain(&self) -> bool {
        self.compressed().is_none()
            && self.with_contents(|contents| matches!(contents, NodeRef::Plain(_)))
    }

    /// Like [`Sheddable::with_contents`], for a reader of some elements. A change or the next command may need the node again.
    #[inline]
    pub(super) fn read<R>(&self, read: impl FnOnce(NodeRef<'_>) -> R) -> R {
        self.with_expansion(Compressed::read, read)
    }

    #[inline]
    fn with_expansion<R>(
        &self,
        expand: impl FnOnce(&Compressed) -> Rc<Listpack>,
        read: impl FnOnce(NodeRef<'_>) -> R,
    ) -> R {
        let expansion;
        read(match &self.body {
            Body::Packed(pack) | Body::Incompressible(pack) => NodeRef::Packed(pack),
            Body::Compressed(compressed) => {
                expansion = expand(compressed);
                NodeRef::Packed(&expansion)
            }
            Body::Plain(bytes) => NodeRef::Plain(bytes),
            Body::Cold(cold) => cold.contents(),
        })
    }

    /// Returns access for adding `element`, if the node is a listpack and stays within `limit`.
    #[inline]
    pub(super) fn room(&mut self, element: &[u8], limit: NodeLimit) -> Option<Room<'_>> {
        let Node {
            count,
            body: Body::Packed(pack),
            ..
        } = self
        else {
            return None;
        };
        let bytes = pack.bytes().len() + element.len() + ELEMENT_OVERHEAD;
        let fits = limit.packs(element) && !limit.is_exceeded(bytes, *count as usize + 1);
        fits.then_some(Room { count, pack })
    }

    /// Replaces an element within this node. Returns false, without a change, if the new element belongs into another
    /// node.
    pub(super) fn replace(&mut self, offset: usize, element: &[u8], limit: NodeLimit) -> bool {
        let is_long = !limit.packs(element);
        match &mut self.body {
            Body::Plain(bytes) if is_long => {
                *bytes = element.into();
                true
            }
            Body::Packed(pack) if !is_long => {
                let cursor = pack.seek(offset).expect("the offset is within the node");
                let grows = element.len() > pack.get(cursor).len();
                let bytes = pack.bytes().len() + element.len();
                if grows && limit.is_exceeded(bytes, 1) && self.count > 1 {
                    return false;
                }
                pack.replace(cursor, element);
                true
            }
            _ => false,
        }
    }

    pub(super) fn remove_range(&mut self, offset: usize, count: usize) {
        if let Body::Packed(pack) = &mut self.body {
            remove_range(pack, offset, count);
            self.count -= count as u32;
        } else {
            self.count = 0;
        }
    }

    /// Returns the offset of the first element that equals `wanted`.
    pub(super) fn find(&self, wanted: &Wanted<'_>) -> Option<usize> {
        if self.is_known_to_lack(wanted) {
            return None;
        }
        self.read(|contents| contents.find(wanted))
    }

    /// Number of elements that equal `wanted`.
    pub(super) fn count_equal(&self, wanted: &Wanted<'_>) -> usize {
        if self.is_known_to_lack(wanted) {
            return 0;
        }
        self.read(|contents| match contents {
            NodeRef::Packed(pack) => pack.iter().filter(|one| one.matches(wanted)).count(),
            NodeRef::Plain(bytes) => usize::from(Element::Bytes(bytes).matches(wanted)),
        })
    }

    pub(super) fn remove_equal(&mut self, from: End, wanted: &Wanted<'_>, max: usize) -> usize {
        let removed = match &mut self.body {
            Body::Packed(pack) => remove_equal(pack, from, wanted, max),
            Body::Plain(bytes) => usize::from(max > 0 && Element::Bytes(bytes).matches(wanted)),
            _ => unreachable!("a node is made hot before it changes"),
        };
        self.count -= removed as u32;
        removed
    }

    /// Moves the elements from `offset` on into a new node. Invariant: both nodes keep at least one element.
    pub(super) fn split_off(&mut self, offset: usize) -> Node {
        let Body::Packed(pack) = &mut self.body else {
            unreachable!("one element can't be split")
        };
        debug_assert!(offset > 0, "the first node keeps an element");
        let cursor = pack.seek(offset).expect("the offset is within the node");
        let rest = Node::packed(pack.split_off(cursor));
        self.count -= rest.count;
        rest
    }

    /// True if this node and the next one can be merged within `limit`.
    pub(super) fn goes_with(&self, next: &Node, limit: NodeLimit) -> bool {
        if self.is_plain() || next.is_plain() {
            return false;
        }
        let bytes = self.size() + next.size() - FRAMING;
        !limit.is_exceeded(bytes, (self.count + next.count) as usize)
    }

    /// Appends the elements of the next node. Invariant: [`Node::goes_with`] returned true for it.
    pub(super) fn absorb(&mut self, next: &Node) {
        let (Body::Packed(own), Body::Packed(other)) = (&mut self.body, &next.body) else {
            unreachable!("only listpacks are merged")
        };
        own.append(other);
        self.count += next.count;
    }

    /// Moves the bytes; see [`crate::defrag`]. A plain node is large, and has pages of its own.
    pub(super) fn defrag(&mut self, mover: &mut Mover<'_>) {
        match &mut self.body {
            Body::Packed(pack) | Body::Incompressible(pack) => _ = pack.defrag(mover),
            Body::Compressed(compressed) => compressed.defrag(mover),
            Body::Plain(_) | Body::Cold(_) => {}
        }
    }
}

/// Node with room for one more element.
pub(super) struct Room<'n> {
    count: &'n mut u32,
    pack: &'n mut Listpack,
}

impl Room<'_> {
    #[inline]
    pub(super) fn push(self, end: End, element: &[u8]) {
        *self.count += 1;
        match end {
            End::Front => self.pack.push_front(element),
            End::Back => self.pack.push_back(element),
        }
    }

    /// Inserts the element before the one at `offset`, or appends it if there is none.
    pub(super) fn insert(self, offset: usize, element: &[u8]) {
        match self.pack.seek(offset) {
            Some(cursor) => {
                *self.count += 1;
                self.pack.insert_before(cursor, element);
            }
            None => self.push(End::Back, element),
        }
    }
}

/// Removes up to `count` elements, starting at the index `from`.
pub(super) fn remove_range(pack: &mut Listpack, from: usize, count: usize) {
    if count == 1 && from + 1 == pack.len() {
        pack.remove_last();
    } else if let Some(cursor) = pack.seek(from) {
        pack.remove_range(cursor, count);
    }
}

/// Removes up to `max` elements that equal `wanted`, starting at the end `from`. Returns how many it removed.
pub(super) fn remove_equal(
    pack: &mut Listpack,
    from: End,
    wanted: &Wanted<'_>,
    max: usize,
) -> usize {
    let is_wanted = |element: &Element<'_>| element.matches(wanted);
    if pack.is_known_to_lack(wanted) {
        return 0;
    }
    if max == 1 {
        let (mut cursor, step): (_, fn(&Listpack, Cursor) -> _) = match from {
            End::Front => (pack.first(), Listpack::next),
            End::Back => (pack.last(), Listpack::prev),
        };
        while let Some(other) = cursor.filter(|at| !is_wanted(&pack.get(*at))) {
            cursor = step(pack, other);
        }
        return usize::from(cursor.map(|found| pack.remove(found)).is_some());
    }
    let found = pack.iter().filter(is_wanted).count();
    if found == 0 {
        return 0;
    }
    let spared = match from {
        End::Front => 0,
        End::Back => found.saturating_sub(max),
    };
    let mut seen = 0;
    pack.retain(|element| {
        if !element.matches(wanted) {
            return true;
        }
        seen += 1;
        seen <= spared || seen - spared > max
    })
}
