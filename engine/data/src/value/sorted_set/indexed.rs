//! Large form of a sorted set: a table by member, and a tree by rank.
//!
//! The table owns the members, and the tree points to them; see [`crate::ranked`].
//!
//! Invariant: table and tree contain the same members.

use super::addition::{Added, Addition, Condition, NotANumber};
use super::past::Past;
use super::range::{LexEnd, LexRange, ScoreRange};
use crate::defrag::Mover;
use crate::packed::text::Text;
use crate::ranked::member::{MemberBox, MemberMut};
use crate::ranked::name::NameBuffer;
use crate::ranked::{LexBound, MemberPtr, Tree};
use crate::table::hash::hash;
use crate::table::past::PastReads;
use crate::table::{HashSeed, Table};
use std::ops::Range;

pub(super) struct Indexed {
    // Declared first, so that it is dropped before the table that owns its members. Dropping it does not read them,
    // though.
    tree: Tree,
    table: Table<MemberBox>,
    /// Active point-in-time read. The table's own support for such reads is not used.
    past: Option<Box<Past>>,
}

impl Indexed {
    pub(super) fn seed(&self) -> HashSeed {
        self.table.seed()
    }

    /// Creates the form from distinct members in ascending order.
    pub(super) fn from_sorted<'a>(
        members: impl ExactSizeIterator<Item = (Text<'a>, f64)>,
        seed: HashSeed,
    ) -> Indexed {
        Indexed::from_distinct(members, seed).expect("every member occurs once")
    }

    /// Creates the form from members in ascending order. Returns None if one occurs twice.
    pub(super) fn from_distinct<'a>(
        members: impl ExactSizeIterator<Item = (Text<'a>, f64)>,
        seed: HashSeed,
    ) -> Option<Indexed> {
        let mut table = Table::with_capacity(members.len(), seed);
        let mut ranked: Vec<MemberPtr> = Vec::with_capacity(members.len());
        let mut buffer = NameBuffer::default();
        for (member, score) in members {
            let member =
                member.with_bytes(|bytes| add_to(&mut table, score, buffer.name_of(bytes)))?;
            ranked.push(member);
        }
        // SAFETY: the members are in order. The table keeps each of them until `remove` or `remove_ranks` has removed
        // it from the tree.
        let tree = unsafe { Tree::from_sorted(ranked.into_iter()) };
        let past = None;
        Some(Indexed { tree, table, past })
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        self.tree.len()
    }

    #[inline]
    pub(super) fn tree(&self) -> &Tree {
        &self.tree
    }

    #[inline]
    pub(super) fn score(&self, member: &[u8]) -> Option<f64> {
        let member = self.table.get(NameBuffer::default().name_of(member))?;
        Some(member.score())
    }

    pub(super) fn prefetch(&self, members: &[&[u8]]) {
        let mut buffer = NameBuffer::default();
        self.table.prefetch(
            members
                .iter()
                .map(|member| hash(buffer.name_of(member), self.seed())),
        );
    }

    #[inline]
    pub(super) fn add(
        &mut self,
        score: f64,
        member: &[u8],
        addition: Addition,
    ) -> Result<Added, NotANumber> {
        let mut buffer = NameBuffer::default();
        let name = buffer.name_of(member);
        let mut new = None;
        let found = if addition.condition == Condition::Existing {
            match self.table.get_mut(name) {
                None => return Ok(Added::Nothing),
                found => found,
            }
        } else {
            self.table.get_or_insert(name, || {
                let item = MemberBox::new(score, name);
                new = Some(item.get().ptr());
                item
            })
        };
        if let Some(new) = new {
            self.note(name, None, Some(score));
            // SAFETY: the table keeps the member until `remove` or `remove_ranks` has removed it from the tree.
            unsafe { self.tree.insert(new) };
            return Ok(Added::New(score));
        }
        let Some(found) = found else {
            return Ok(Added::Nothing);
        };
        let old = found.get().score();
        let added = addition.of_existing(old, score)?;
        if let Added::Moved(new) = added {
            if found.get().can_hold(new) {
                // SAFETY: the tree contains each member of the table, and both are borrowed exclusively.
                unsafe { self.tree.rescore(found.get().ptr(), new) };
            } else {
                let (before, after) = reallocate(found, new, &mut self.tree);
                self.table.resized(before, after);
            }
            self.note(name, Some(old), Some(new));
        }
        Ok(added)
    }

    pub(super) fn remove(&mut self, member: &[u8]) -> Option<f64> {
        // The member is freed when this function returns, which is after its removal from the tree.
        let item = self.table.remove(NameBuffer::default().name_of(member))?;
        let score = item.get().score();
        self.note(item.get().bytes(), Some(score), None);
        self.tree.remove(item.get());
        Some(score)
    }

    #[inline]
    pub(super) fn rank(&self, member: &[u8]) -> Option<(usize, f64)> {
        let member = self.table.get(NameBuffer::default().name_of(member))?;
        Some((self.tree.rank_of(member), member.score()))
    }

    #[inline]
    pub(super) fn ranks_by_score(&self, range: &ScoreRange) -> Range<usize> {
        let start = self.tree.rank(&range.start());
        start..self.tree.rank(&range.end()).max(start)
    }

    #[inline]
    pub(super) fn ranks_by_lex(&self, range: &LexRange<'_>) -> Range<usize> {
        let start = self.below(range.min, false);
        start..self.below(range.max, true).max(start)
    }

    fn below(&self, end: LexEnd<'_>, through: bool) -> usize {
        let rank = |member, through| {
            let mut buffer = NameBuffer::default();
            let bytes = buffer.name_of(member);
            self.tree.rank(&LexBound { bytes, through })
        };
        match end {
            LexEnd::Lowest => 0,
            LexEnd::Highest => self.len(),
            LexEnd::Inclusive(bytes) => rank(bytes, through),
            LexEnd::Exclusive(bytes) => rank(bytes, !through),
        }
    }

    pub(super) fn remove_ranks(
        &mut self,
        ranks: Range<usize>,
        mut take: impl FnMut(MemberBox),
    ) -> usize {
        let before = self.len();
        let mut gone: Vec<MemberPtr> = Vec::new();
        self.tree.remove_ranks(ranks, |member| gone.push(member));
        for member in gone {
            // SAFETY: the table still owns the member. It is freed only after `remove` has returned it below.
            let member = unsafe { member.get() };
            let (score, bytes) = (member.score(), member.bytes());
            self.note(bytes, Some(score), None);
            if let Some(owned) = self.table.remove(bytes) {
                take(owned);
            }
        }
        before - self.len()
    }

    #[inline]
    fn note(&mut self, name: &[u8], old: Option<f64>, new: Option<f64>) {
        if let Some(past) = &mut self.past {
            past.note(name, old, new);
        }
    }

    pub(super) fn read_past(&mut self, reader: &mut dyn FnMut(Text<'_>, f64)) -> bool {
        let past = self.past.as_mut();
        let has_more = past.is_some_and(|past| past.read_some(&self.tree, reader));
        if !has_more {
            self.end_past_read();
        }
        has_more
    }

    pub(super) fn scan(
        &self,
        cursor: u64,
        count: u64,
        visit: &mut dyn FnMut(Text<'_>, f64),
    ) -> u64 {
        self.table
            .scan(cursor, count, |member| visit(member.text(), member.score()))
    }

    pub(super) fn allocated(&self) -> usize {
        size_of::<Self>() + self.tree.allocated() + self.table.allocated()
    }

    /// Frees the tree first, because it points to the members in the table.
    pub(super) fn release_some(&mut self, members: usize) -> bool {
        self.end_past_read();
        if !self.tree.release_some(members) {
            return false;
        }
        self.table.release_some(members)
    }

    /// Takes a step of defragmentation; see [`crate::defrag`].
    /// The steps go through the table, and then through the tree by rank.
    pub(super) fn defrag(&mut self, cursor: u64, mover: &mut Mover<'_>) -> u64 {
        /// Cursor of the first rank, above all cursors of the table.
        const TREE: u64 = 1 << 48;
        if let Some(rank) = cursor.checked_sub(TREE) {
            let next = self.tree.defrag(rank as usize, mover);
            return next.map_or(0, |rank| TREE + rank as u64);
        }
        // The tree points to the members, so they are removed and added again instead of being copied in the table.
        let mut sparse = Vec::new();
        let next = self.table.defrag(cursor, mover, &mut |member| {
            sparse.push((member.score(), member.text().to_vec()));
            false
        });
        for (score, member) in sparse {
            self.remove(&member);
            let added = self.add(score, &member, Addition::default());
            assert!(matches!(added, Ok(Added::New(_))), "it was just removed");
        }
        if next == 0 { TREE } else { next }
    }
}

impl PastReads for Indexed {
    fn begin_past_read(&mut self) {
        let now = || Box::new(Past::of(self.tree.len(), self.table.seed()));
        self.past.get_or_insert_with(now);
    }

    fn past_read_left(&self) -> Option<usize> {
        self.past.as_ref().map(|past| past.left())
    }

    fn past_bytes(&self) -> usize {
        self.past.as_ref().map_or(0, |past| past.bytes())
    }

    fn end_past_read(&mut self) {
        self.past = None;
    }
}

/// Replaces a member by a copy with a score that needs another layout. Returns its memory in bytes before and after.
fn reallocate(member: MemberMut<'_>, score: f64, tree: &mut Tree) -> (usize, usize) {
    let copy = MemberBox::new(score, member.get().bytes());
    let (address, after) = (copy.get().ptr(), copy.get().allocated());
    let old = member.replace(copy);
    tree.remove(old.get());
    // SAFETY: the table keeps the copy until it has been removed from the tree.
    unsafe { tree.insert(address) };
    (old.get().allocated(), after)
}

/// Adds a member to the table. Returns None if it exists already.
fn add_to(table: &mut Table<MemberBox>, score: f64, bytes: &[u8]) -> Option<MemberPtr> {
    let mut new = None;
    table.get_or_insert(bytes, || {
        let item = MemberBox::new(score, bytes);
        new = Some(item.get().ptr());
        item
    });
    new
}

impl Clone for Indexed {
    /// Copies the members, too, because the tree of the copy must point to members that the copy owns.
    fn clone(&self) -> Indexed {
        let members = self.tree.walk(0..self.len());
        Indexed::from_sorted(
            members.map(|member| (member.text(), member.score())),
            self.table.seed(),
        )
    }
}
