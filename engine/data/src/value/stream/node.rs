//! Node of a stream: up to about 100 entries in one listpack, in Redis's own layout (a "macro node"). The node's first
//! id is stored outside; the node contains only differences to it.
//!
//! ```text
//! master   count | deleted | fields | field 1 | .. | field n | 0
//! entry    flags | ms delta | seq delta | [fields | field 1 | value 1 | ..   or, SAME_FIELDS,   value 1 | ..] | lp-count
//! entry    ..
//! ```
//!
//! `count` is the number of living entries, `deleted` that of dead ones which still take memory. `lp-count` is the
//! number of elements of its entry that precede it, for walking backwards. The 0 at the end of the master entry marks
//! the beginning of the node for backward walks.
//!
//! Invariants:
//! - Every node has the layout above. [`Node::from_listpack`] rejects anything else.
//! - In a stream, `count` is at least 1: a node is removed with its last living entry.
//! - The ids of living entries ascend. A dead one may have a higher id than later entries, as Redis 7.0 lets XSETID go below it.

mod walk;

use std::fmt;
use std::ops::Deref;
use std::rc::Rc;

use super::id::StreamId;
use crate::defrag::Mover;
use crate::memory::Allocated;
use crate::packed::listpack::{Cursor, Listpack};
use crate::table::size_class::size_class;
use crate::thin::ThinBox;
use crate::value::compressed::Compressed;
use crate::value::list::NodeRef;
use crate::value::piece::{ColdNode, Sheddable};
use walk::Master;
pub use walk::{Entry, Walk, WalkBack};

/// Flag of a dead entry.
const DELETED: i64 = 1;
/// Flag of an entry that has the same fields as the master entry.
const SAME_FIELDS: i64 = 2;

/// Node of a stream.
#[derive(Clone)]
pub struct Node(Body);

#[derive(Clone)]
enum Body {
    Own(Own),
    Cold(ColdNode),
}

/// Contents that belong to the node alone. They take one word, so that a node takes no more than a cold one needs.
#[derive(Clone)]
enum Own {
    Hot(Listpack),
    Compressed(ThinBox<CompressedNode>),
}

#[derive(Clone)]
struct CompressedNode {
    contents: Compressed,
    living: u16,
}

const _: () = assert!(size_of::<Node>() <= 16);

/// The listpack of a node, for as long as a reader needs it.
#[derive(Clone)]
enum Pack<'a> {
    Borrowed(&'a Listpack),
    Expanded(Rc<Listpack>),
}

impl Deref for Pack<'_> {
    type Target = Listpack;

    #[inline]
    fn deref(&self) -> &Listpack {
        match self {
            Pack::Borrowed(pack) => pack,
            Pack::Expanded(pack) => pack,
        }
    }
}

/// Shows the same for a node whether it is compressed or not.
impl fmt::Debug for Node {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.cold() {
            Some(cold) => cold.fmt(formatter),
            None => self.pack().fmt(formatter),
        }
    }
}

impl From<ColdNode> for Node {
    fn from(cold: ColdNode) -> Node {
        Node(Body::Cold(cold))
    }
}

impl Sheddable for Node {
    #[inline]
    fn cold(&self) -> Option<&ColdNode> {
        match &self.0 {
            Body::Cold(cold) => Some(cold),
            Body::Own(_) => None,
        }
    }

    #[inline]
    fn compressed(&self) -> Option<&Compressed> {
        match &self.0 {
            Body::Own(Own::Compressed(node)) => Some(&node.contents),
            _ => None,
        }
    }

    #[inline]
    fn with_contents<R>(&self, read: impl FnOnce(NodeRef<'_>) -> R) -> R {
        self.with_pack(|pack| read(NodeRef::Packed(pack)))
    }

    fn elements(&self) -> usize {
        self.living()
    }

    fn set_cold(&mut self, cold: ColdNode) {
        self.0 = Body::Cold(cold);
    }
}

#[cold]
fn pack_of(cold: &ColdNode) -> &Listpack {
    match cold.contents() {
        NodeRef::Packed(pack) => pack,
        NodeRef::Plain(_) => unreachable!("the nodes of streams are listpacks"),
    }
}

impl Allocated for Node {
    #[inline]
    fn allocated(&self) -> usize {
        match &self.0 {
            Body::Own(Own::Hot(pack)) => pack.allocated(),
            Body::Own(Own::Compressed(node)) => {
                size_class(size_of::<CompressedNode>()) + node.contents.allocated()
            }
            Body::Cold(cold) => cold.allocated(),
        }
    }
}

impl Node {
    /// Creates a node with a single entry, which has the node's first id.
    pub fn new<'a>(pairs: impl ExactSizeIterator<Item = (&'a [u8], &'a [u8])> + Clone) -> Node {
        let mut pack = Listpack::new();
        pack.push_back(0);
        pack.push_back(0);
        pack.push_back(pairs.len() as i64);
        for (field, _) in pairs.clone() {
            pack.push_back(field);
        }
        pack.push_back(0);
        let mut node = Node(Body::Own(Own::Hot(pack)));
        node.push_entry(StreamId::MIN, StreamId::MIN, true, pairs);
        node
    }

    /// Validates a node from a snapshot. All of its entries may be dead. Returns None if the elements do not have the
    /// layout of a node.
    pub fn from_listpack(pack: Listpack) -> Option<Node> {
        let (mut living, mut dead) = (0, 0);
        let (master, mut rest) = Master::of(&pack, StreamId::MIN)?;
        while rest.cursor().is_some() {
            let head = master
                .next_head(&mut rest)
                .filter(|head| head.is_counted_right())?;
            if head.is_deleted() {
                dead += 1;
            } else {
                living += 1;
            }
        }
        let node = Node(Body::Own(Own::Hot(pack)));
        (node.living() == living && node.dead() == dead).then_some(node)
    }

    /// The listpack for a reader of some entries. Invariant: a cold node is loaded.
    #[inline]
    fn pack(&self) -> Pack<'_> {
        match &self.0 {
            Body::Own(Own::Hot(pack)) => Pack::Borrowed(pack),
            Body::Own(Own::Compressed(node)) => Pack::Expanded(node.contents.read()),
            Body::Cold(cold) => Pack::Borrowed(pack_of(cold)),
        }
    }

    /// Calls `read` with the listpack in Redis's layout, in a pass over many nodes. Invariant: a cold node is loaded.
    #[inline]
    pub fn with_pack<R>(&self, read: impl FnOnce(&Listpack) -> R) -> R {
        match self.compressed() {
            Some(compressed) => read(&compressed.expand()),
            None => read(&self.pack()),
        }
    }

    /// Gives a cold or compressed node its own copy of its contents.
    #[cold]
    pub(super) fn make_hot(&mut self) {
        self.0 = Body::Own(Own::Hot(match &self.0 {
            Body::Own(Own::Hot(_)) => return,
            Body::Own(Own::Compressed(node)) => node.contents.expand(),
            Body::Cold(cold) => pack_of(cold).clone(),
        }));
    }

    /// True if the node is neither cold nor compressed.
    #[inline]
    pub(super) fn is_hot(&self) -> bool {
        matches!(self.0, Body::Own(Own::Hot(_)))
    }

    /// Compresses a hot node, unless that saves too little.
    pub(super) fn compress(&mut self) {
        if let Body::Own(Own::Hot(pack)) = &self.0
            && let Ok(living) = u16::try_from(self.living())
            && let Some(contents) = Compressed::of_stream(pack)
        {
            self.0 = Body::Own(Own::Compressed(ThinBox::new(CompressedNode {
                contents,
                living,
            })));
        }
    }

    #[inline]
    fn pack_mut(&mut self) -> &mut Listpack {
        if !self.is_hot() {
            self.make_hot();
        }
        match &mut self.0 {
            Body::Own(Own::Hot(pack)) => pack,
            _ => unreachable!("it was just made hot"),
        }
    }

    /// Frees unused capacity. Called when no more entries will be appended.
    pub fn close(&mut self) {
        self.pack_mut().shrink();
    }

    /// Number of living entries.
    #[inline]
    pub fn living(&self) -> usize {
        match &self.0 {
            Body::Own(Own::Hot(_)) => self.number(0),
            Body::Own(Own::Compressed(node)) => usize::from(node.living),
            Body::Cold(cold) => cold.elements(),
        }
    }

    /// Number of dead entries.
    #[inline]
    pub fn dead(&self) -> usize {
        self.number(1)
    }

    #[inline]
    fn number(&self, index: usize) -> usize {
        let pack = self.pack();
        let element = pack.iter().nth(index);
        element.and_then(|element| element.as_int()).unwrap_or(0) as usize
    }

    fn set_living(&mut self, living: usize) {
        let pack = self.pack_mut();
        if let Some(at) = pack.first() {
            pack.replace(at, living as i64);
        }
    }

    fn set_dead(&mut self, dead: usize) {
        let pack = self.pack_mut();
        if let Some(at) = pack.seek(1) {
            pack.replace(at, dead as i64);
        }
    }

    /// Appends an entry. `first` is the node's first id.
    pub fn append<'a>(
        &mut self,
        first: StreamId,
        id: StreamId,
        pairs: impl ExactSizeIterator<Item = (&'a [u8], &'a [u8])> + Clone,
    ) {
        let same = self.has_fields(pairs.clone().map(|(field, _)| field));
        self.push_entry(first, id, same, pairs);
    }

    fn has_fields<'a>(&self, mut fields: impl ExactSizeIterator<Item = &'a [u8]>) -> bool {
        let pack = self.pack();
        let mut master = pack.iter().skip(2);
        let count = master.next().and_then(|count| count.as_int());
        count == Some(fields.len() as i64)
            && fields.all(|field| master.next().is_some_and(|own| own.is(field)))
    }

    fn push_entry<'a>(
        &mut self,
        first: StreamId,
        id: StreamId,
        same: bool,
        pairs: impl ExactSizeIterator<Item = (&'a [u8], &'a [u8])>,
    ) {
        let fields = pairs.len() as i64;
        let pack = self.pack_mut();
        pack.push_back(if same { SAME_FIELDS } else { 0 });
        pack.push_back(id.ms.wrapping_sub(first.ms) as i64);
        pack.push_back(id.seq.wrapping_sub(first.seq) as i64);
        if same {
            pairs.for_each(|(_, value)| pack.push_back(value));
            pack.push_back(3 + fields);
        } else {
            pack.push_back(fields);
            for (field, value) in pairs {
                pack.push_back(field);
                pack.push_back(value);
            }
            pack.push_back(4 + 2 * fields);
        }
        self.set_living(self.living() + 1);
    }

    /// Removes all entries but the first `entries`. Invariant: the removed ones are living, and a living one stays.
    pub(super) fn truncate(&mut self, entries: usize) {
        let removed = self.living() + self.dead() - entries;
        let first_removed = self
            .walk_back(StreamId::MIN)
            .take(removed)
            .last()
            .map(|entry| entry.flags_at());
        if let Some(at) = first_removed {
            self.pack_mut().remove_range(at, usize::MAX);
            self.set_living(self.living() - removed);
        }
    }

    /// Marks a living entry as dead. Returns the number of living entries left. If it is 0, the caller must remove the
    /// node.
    pub fn kill(&mut self, flags_at: Cursor) -> usize {
        debug_assert!(self.living() > 0, "a living entry is counted");
        self.mark_dead(flags_at);
        let living = self.living() - 1;
        self.set_dead(self.dead() + 1);
        self.set_living(living);
        living
    }

    /// Marks an entry as dead. All flags are encoded in the same size, so cursors stay valid.
    fn mark_dead(&mut self, flags_at: Cursor) {
        let pack = self.pack_mut();
        let flags = pack.get(flags_at).as_int().unwrap_or(0);
        pack.replace(flags_at, flags | DELETED);
    }

    /// Marks living entries as dead, from the first one until `goes` returns false. Returns their number. If no living
    /// entry is left, the caller must remove the node.
    pub fn kill_front(&mut self, first: StreamId, mut goes: impl FnMut(StreamId) -> bool) -> usize {
        let (master, entries) =
            Master::of(self.pack_mut(), first).expect("a node has a master entry");
        let (mut killed, mut next) = (0, entries.cursor());
        while let Some(from) = next {
            let mut rest = self.pack_mut().iter_from(from);
            let living = master.find_head(&mut rest, |head| !head.is_deleted());
            let Some(head) = living.filter(|head| goes(head.id)) else {
                break;
            };
            next = rest.cursor();
            self.mark_dead(head.flags_at);
            killed += 1;
        }
        self.set_dead(self.dead() + killed);
        self.set_living(self.living() - killed);
        killed
    }

    /// Returns the cursor of the flags of the living entry `id`.
    pub fn find(&self, first: StreamId, id: StreamId) -> Option<Cursor> {
        let entry = self.walk(first).next_living_from(id);
        entry
            .filter(|entry| entry.id == id)
            .map(|entry| entry.flags_at())
    }

    /// Id of the last entry, living or dead.
    pub fn last_id(&self, first: StreamId) -> StreamId {
        self.walk_back(first).next().map_or(first, |entry| entry.id)
    }

    /// Iterates over all entries, including dead ones.
    pub fn walk(&self, first: StreamId) -> Walk<'_> {
        Walk::new(self.pack(), first)
    }

    /// Iterates over all entries from the last to the first, including dead ones.
    pub fn walk_back(&self, first: StreamId) -> WalkBack<'_> {
        WalkBack::new(self.pack(), first)
    }

    /// Moves the bytes; see [`crate::defrag`].
    pub(super) fn defrag(&mut self, mover: &mut Mover<'_>) {
        match &mut self.0 {
            Body::Own(Own::Hot(pack)) => _ = pack.defrag(mover),
            Body::Own(Own::Compressed(node)) => {
                node.defrag_box(mover);
                node.contents.defrag(mover);
            }
            Body::Cold(_) => {}
        }
    }
}
