//! The entries of a node, and iterators over them.
//!
//! An entry shares the expansion of a compressed node, so it stays readable after its iterator has gone on to other nodes.

use super::{DELETED, Pack, SAME_FIELDS, StreamId};
use crate::packed::element::Element;
use crate::packed::listpack::{Cursor, Iter, Listpack};

/// The master entry of a node. The other entries store their ids relative to its id, and may share its field names.
#[derive(Clone, Copy)]
pub(super) struct Master {
    /// First id of the node.
    first: StreamId,
    fields: usize,
    names_at: Cursor,
}

/// An entry without its node. A search passes these, which costs no reference to the node.
#[derive(Clone, Copy)]
pub(super) struct Head {
    pub(super) id: StreamId,
    pub(super) flags_at: Cursor,
    flags: i64,
    fields: usize,
    body_at: Cursor,
    lp_count: i64,
}

impl Head {
    #[inline]
    pub(super) fn is_deleted(&self) -> bool {
        self.flags & DELETED != 0
    }

    #[inline]
    fn has_same_fields(&self) -> bool {
        self.flags & SAME_FIELDS != 0
    }

    /// True if `lp-count` is the number of elements before it.
    pub(super) fn is_counted_right(&self) -> bool {
        let fields = self.fields as i64;
        if self.has_same_fields() {
            self.lp_count == 3 + fields
        } else {
            self.lp_count == 4 + 2 * fields
        }
    }
}

impl Master {
    /// Reads the master entry, and returns the elements after it, too. Returns None if they have another layout.
    #[inline]
    pub(super) fn of(pack: &Listpack, first: StreamId) -> Option<(Master, Iter<'_>)> {
        let mut rest = pack.iter();
        let fields = usize::try_from(rest.nth(2)?.as_int()?).ok()?;
        let master = Master {
            first,
            fields,
            names_at: rest.cursor()?,
        };
        (rest.nth(fields)? == Element::Int(0)).then_some((master, rest))
    }

    /// Takes the elements of one entry. Returns None at the end, or if they have another layout.
    #[inline(always)]
    pub(super) fn next_head(&self, rest: &mut Iter<'_>) -> Option<Head> {
        let flags_at = rest.cursor()?;
        let flags = rest.next()?.as_int()?;
        let ms = rest.next()?.as_int()? as u64;
        let seq = rest.next()?.as_int()? as u64;
        let (fields, elements) = if flags & SAME_FIELDS != 0 {
            (self.fields, self.fields)
        } else {
            let fields = usize::try_from(rest.next()?.as_int()?).ok()?;
            (fields, fields.checked_mul(2)?)
        };
        Some(Head {
            id: StreamId {
                ms: self.first.ms.wrapping_add(ms),
                seq: self.first.seq.wrapping_add(seq),
            },
            flags_at,
            flags,
            fields,
            body_at: rest.cursor()?,
            lp_count: rest.nth(elements)?.as_int()?,
        })
    }

    /// Takes entries up to the first wanted one.
    #[inline]
    pub(super) fn find_head(
        &self,
        rest: &mut Iter<'_>,
        is_wanted: impl Fn(&Head) -> bool,
    ) -> Option<Head> {
        loop {
            let head = self.next_head(rest)?;
            if is_wanted(&head) {
                return Some(head);
            }
        }
    }

    #[inline]
    fn entry<'a>(&self, head: Head, pack: &Pack<'a>) -> Entry<'a> {
        Entry {
            id: head.id,
            is_deleted: head.is_deleted(),
            flags_at: head.flags_at,
            fields: head.fields,
            names_at: head.has_same_fields().then_some(self.names_at),
            body_at: head.body_at,
            pack: pack.clone(),
        }
    }
}

/// Entry borrowed from its node.
#[derive(Clone)]
pub struct Entry<'a> {
    /// Id of the entry.
    pub id: StreamId,
    is_deleted: bool,
    flags_at: Cursor,
    fields: usize,
    /// Fields of the master entry, if this entry shares them.
    names_at: Option<Cursor>,
    body_at: Cursor,
    pack: Pack<'a>,
}

impl Entry<'_> {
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
        self.is_deleted
    }

    /// Cursor of the entry's first element.
    pub(super) fn flags_at(&self) -> Cursor {
        self.flags_at
    }

    /// Calls `visit` with every field and value in their order.
    #[inline]
    pub fn each(&self, mut visit: impl FnMut(Element<'_>)) {
        let pack = &*self.pack;
        let body = pack.iter_from(self.body_at);
        match self.names_at {
            Some(names_at) => {
                for (field, value) in pack.iter_from(names_at).zip(body).take(self.fields) {
                    visit(field);
                    visit(value);
                }
            }
            None => body.take(self.fields * 2).for_each(visit),
        }
    }
}

/// Iterator over the entries of a node.
#[derive(Clone)]
pub struct Walk<'a> {
    pack: Pack<'a>,
    master: Master,
    /// Cursor of the flags of the next entry.
    next: Option<Cursor>,
}

impl<'a> Walk<'a> {
    pub(super) fn new(pack: Pack<'a>, first: StreamId) -> Walk<'a> {
        let (master, rest) = Master::of(&pack, first).expect("a node has a master entry");
        let next = rest.cursor();
        Walk { pack, master, next }
    }

    /// Returns the next living entry with an id of at least `start`.
    #[inline]
    pub(in crate::value::stream) fn next_living_from(
        &mut self,
        start: StreamId,
    ) -> Option<Entry<'a>> {
        self.next_wanted(|head| head.id >= start && !head.is_deleted())
    }

    #[inline]
    fn next_wanted(&mut self, is_wanted: impl Fn(&Head) -> bool) -> Option<Entry<'a>> {
        let mut rest = self.pack.iter_from(self.next?);
        let head = self.master.find_head(&mut rest, is_wanted);
        self.next = rest.cursor();
        Some(self.master.entry(head?, &self.pack))
    }
}

impl<'a> Iterator for Walk<'a> {
    type Item = Entry<'a>;

    #[inline]
    fn next(&mut self) -> Option<Entry<'a>> {
        self.next_wanted(|_| true)
    }
}

/// Iterator over the entries of a node from the last to the first.
#[derive(Clone)]
pub struct WalkBack<'a> {
    pack: Pack<'a>,
    master: Master,
    /// Cursor of the `lp-count` of the next entry, or of the end of the master entry.
    end: Option<Cursor>,
}

impl<'a> WalkBack<'a> {
    pub(super) fn new(pack: Pack<'a>, first: StreamId) -> WalkBack<'a> {
        let (master, _) = Master::of(&pack, first).expect("a node has a master entry");
        let end = pack.last();
        WalkBack { pack, master, end }
    }
}

impl<'a> Iterator for WalkBack<'a> {
    type Item = Entry<'a>;

    fn next(&mut self) -> Option<Entry<'a>> {
        let (pack, end) = (&*self.pack, self.end.take()?);
        let elements = pack.get(end).as_int().filter(|elements| *elements > 0)?;
        let start = (0..elements).try_fold(end, |at, _| pack.prev(at))?;
        self.end = pack.prev(start);
        let head = self.master.next_head(&mut pack.iter_from(start))?;
        Some(self.master.entry(head, &self.pack))
    }
}
