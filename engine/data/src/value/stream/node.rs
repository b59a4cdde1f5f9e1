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

use super::id::StreamId;
use crate::defrag::Mover;
use crate::memory::Allocated;
use crate::packed::element::Element;
use crate::packed::listpack::{Cursor, Iter, Listpack};
use crate::value::list::NodeRef;
use crate::value::piece::{ColdNode, Sheddable};

/// Flag of a dead entry.
const DELETED: i64 = 1;
/// Flag of an entry that has the same fields as the master entry.
const SAME_FIELDS: i64 = 2;

/// Node of a stream.
#[derive(Clone, Debug)]
pub struct Node(Body);

#[derive(Clone, Debug)]
enum Body {
    Hot(Listpack),
    Cold(ColdNode),
}

const _: () = assert!(size_of::<Node>() <= 24);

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
            Body::Hot(_) => None,
        }
    }

    fn with_contents<R>(&self, read: impl FnOnce(NodeRef<'_>) -> R) -> R {
        read(NodeRef::Packed(self.pack()))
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

/// Entry borrowed from its node.
#[derive(Clone)]
pub struct Entry<'a> {
    /// Id of the entry.
    pub id: StreamId,
    flags: i64,
    flags_at: Cursor,
    fields: usize,
    /// Fields of the master entry, if this entry shares them.
    names: Option<Iter<'a>>,
    body: Iter<'a>,
}

impl<'a> Entry<'a> {
    /// Number of pairs of field and value.
    #[inline]
    pub fn len(&self) -> usize {
        self.fields
    }

    /// True if there are no pairs. Clients cannot create such an entry.
    pub fn is_empty(&self) -> bool {
        self.fields == 0
    }

    /// True if the entry is dead.
    #[inline]
    pub fn is_deleted(&self) -> bool {
        self.flags & DELETED != 0
    }

    /// Calls `visit` with every field and value in their order.
    #[inline]
    pub fn each(&self, mut visit: impl FnMut(Element<'a>)) {
        let mut body = self.body.clone();
        match self.names.clone() {
            Some(names) => {
                for (field, value) in names.zip(body).take(self.fields) {
                    visit(field);
                    visit(value);
                }
            }
            None => body.by_ref().take(self.fields * 2).for_each(visit),
        }
    }
}

impl Allocated for Node {
    #[inline]
    fn allocated(&self) -> usize {
        match &self.0 {
            Body::Hot(pack) => pack.allocated(),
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
        let mut node = Node(Body::Hot(pack));
        node.push_entry(StreamId::MIN, StreamId::MIN, true, pairs);
        node
    }

    /// Validates a node from a snapshot. All of its entries may be dead. Returns None if the elements do not have the
    /// layout of a node.
    pub fn from_listpack(pack: Listpack) -> Option<Node> {
        let node = Node(Body::Hot(pack));
        let (mut living, mut dead) = (0, 0);
        let mut walk = node.try_walk(StreamId::MIN)?;
        while walk.rest.cursor().is_some() {
            let entry = walk.next()?;
            if entry.is_deleted() {
                dead += 1;
            } else {
                living += 1;
            }
            let fields = entry.fields as i64;
            let elements = match entry.names {
                Some(_) => 3 + fields,
                None => 4 + 2 * fields,
            };
            (walk.lp_count == elements).then_some(())?;
        }
        (node.living() == living && node.dead() == dead).then_some(node)
    }

    /// The listpack. Invariant: a cold node is loaded.
    #[inline]
    pub fn pack(&self) -> &Listpack {
        match &self.0 {
            Body::Hot(pack) => pack,
            Body::Cold(cold) => pack_of(cold),
        }
    }

    /// Gives a cold node its own copy of its contents.
    #[inline]
    pub(super) fn make_hot(&mut self) {
        if let Body::Cold(cold) = &self.0 {
            self.0 = Body::Hot(pack_of(cold).clone());
        }
    }

    #[inline]
    fn pack_mut(&mut self) -> &mut Listpack {
        self.make_hot();
        match &mut self.0 {
            Body::Hot(pack) => pack,
            Body::Cold(_) => unreachable!("it was just made hot"),
        }
    }

    /// Returns the bytes in Redis's layout.
    pub fn bytes(&self) -> &[u8] {
        self.pack().bytes()
    }

    /// Frees unused capacity. Called when no more entries will be appended.
    pub fn close(&mut self) {
        self.pack_mut().shrink();
    }

    /// Number of living entries.
    #[inline]
    pub fn living(&self) -> usize {
        match &self.0 {
            Body::Hot(_) => self.number(0),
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
        let element = self.pack().iter().nth(index);
        element.and_then(|element| element.as_int()).unwrap_or(0) as usize
    }

    fn set_living(&mut self, living: usize) {
        if let Some(at) = self.pack().first() {
            self.pack_mut().replace(at, living as i64);
        }
    }

    fn set_dead(&mut self, dead: usize) {
        if let Some(at) = self.pack().seek(1) {
            self.pack_mut().replace(at, dead as i64);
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
        let mut master = self.pack().iter().skip(2);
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
        let first_removed = self.walk_back(StreamId::MIN).take(removed).last();
        if let Some(at) = first_removed.map(|entry| entry.flags_at) {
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
        let flags = self.pack().get(flags_at).as_int().unwrap_or(0);
        self.pack_mut().replace(flags_at, flags | DELETED);
    }

    /// Marks living entries as dead, from the first one until `goes` returns false. Returns their number. If no living
    /// entry is left, the caller must remove the node.
    pub fn kill_front(&mut self, first: StreamId, mut goes: impl FnMut(StreamId) -> bool) -> usize {
        let (mut killed, mut from) = (0, None);
        loop {
            let mut walk = self.walk(first);
            if let Some(from) = from {
                walk.rest = self.pack().iter_from(from);
            }
            let Some(entry) = walk.find(|entry| !entry.is_deleted()) else {
                break;
            };
            if !goes(entry.id) {
                break;
            }
            let (at, behind) = (entry.flags_at, walk.rest.cursor());
            self.mark_dead(at);
            killed += 1;
            if behind.is_none() {
                break;
            }
            from = behind;
        }
        self.set_dead(self.dead() + killed);
        self.set_living(self.living() - killed);
        killed
    }

    /// Returns the cursor of the flags of the living entry `id`.
    pub fn find(&self, first: StreamId, id: StreamId) -> Option<Cursor> {
        self.walk(first)
            .find(|entry| entry.id >= id && !entry.is_deleted())
            .filter(|entry| entry.id == id)
            .map(|entry| entry.flags_at)
    }

    /// Id of the last entry, living or dead.
    pub fn last_id(&self, first: StreamId) -> StreamId {
        self.walk_back(first).next().map_or(first, |entry| entry.id)
    }

    /// Iterates over all entries, including dead ones.
    pub fn walk(&self, first: StreamId) -> Walk<'_> {
        self.try_walk(first).expect("a node has a master entry")
    }

    fn try_walk(&self, first: StreamId) -> Option<Walk<'_>> {
        let mut rest = self.pack().iter();
        rest.nth(1)?;
        let fields = usize::try_from(rest.next()?.as_int()?).ok()?;
        let names = rest.clone();
        if fields > 0 {
            rest.nth(fields - 1)?;
        }
        let mark = rest.next()?;
        (mark == Element::Int(0)).then_some(Walk {
            first,
            fields,
            names,
            rest,
            lp_count: 0,
        })
    }

    /// Iterates over all entries from the last to the first, including dead ones.
    pub fn walk_back(&self, first: StreamId) -> WalkBack<'_> {
        WalkBack {
            pack: self.pack(),
            forward: self.walk(first),
            end: self.pack().last(),
        }
    }

    /// Moves the bytes; see [`crate::defrag`].
    pub(super) fn defrag(&mut self, mover: &mut Mover<'_>) {
        if let Body::Hot(pack) = &mut self.0 {
            pack.defrag(mover);
        }
    }
}

/// Iterator over the entries of a node.
#[derive(Clone)]
pub struct Walk<'a> {
    first: StreamId,
    fields: usize,
    names: Iter<'a>,
    rest: Iter<'a>,
    /// `lp-count` of the entry that was returned last.
    lp_count: i64,
}

impl<'a> Iterator for Walk<'a> {
    type Item = Entry<'a>;

    #[inline]
    fn next(&mut self) -> Option<Entry<'a>> {
        let flags_at = self.rest.cursor()?;
        let flags = self.rest.next()?.as_int()?;
        let ms = self.rest.next()?.as_int()? as u64;
        let seq = self.rest.next()?.as_int()? as u64;
        let same = flags & SAME_FIELDS != 0;
        let fields = if same {
            self.fields
        } else {
            usize::try_from(self.rest.next()?.as_int()?).ok()?
        };
        let body = self.rest.clone();
        let elements = if same { fields } else { fields.checked_mul(2)? };
        self.lp_count = self.rest.nth(elements)?.as_int()?;
        Some(Entry {
            id: StreamId {
                ms: self.first.ms.wrapping_add(ms),
                seq: self.first.seq.wrapping_add(seq),
            },
            flags,
            flags_at,
            fields,
            names: same.then(|| self.names.clone()),
            body,
        })
    }
}

/// Iterator over the entries of a node from the last to the first.
#[derive(Clone)]
pub struct WalkBack<'a> {
    pack: &'a Listpack,
    forward: Walk<'a>,
    /// Cursor of the `lp-count` of the next entry, or of the end of the master entry.
    end: Option<Cursor>,
}

impl<'a> Iterator for WalkBack<'a> {
    type Item = Entry<'a>;

    fn next(&mut self) -> Option<Entry<'a>> {
        let end = self.end?;
        let elements = self.pack.get(end).as_int()?;
        if elements == 0 {
            self.end = None;
            return None;
        }
        let mut start = end;
        for _ in 0..elements {
            start = self.pack.prev(start)?;
        }
        self.end = self.pack.prev(start);
        self.forward.rest = self.pack.iter_from(start);
        self.forward.next()
    }
}
