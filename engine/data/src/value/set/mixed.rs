//! A set with the encoding "hashtable" that has integers. They are in blocks, and any other members are in a table beside them. So
//! no member ever has to be converted, however large the set is.

use super::integers::Tree;
use super::members::Members;
use super::past::PastIntegers;
use super::position::{END, key_of, number_of, position_of, upper_half_at};
use crate::defrag::Mover;
use crate::packed::element::Element;
use crate::random::Random;
use crate::table::hash::hash;
use crate::table::member::Member;
use crate::table::past::PastReads;
use crate::table::{HashSeed, Table};
use crate::thin::ThinBox;

/// The cursors of a table have this many zeros below their position.
const CURSOR_ZEROS: u32 = 16;
/// Cursors of defragmentation from this one on are in the tree. Those of the table are less.
const DEFRAG_TREE: u64 = END << CURSOR_ZEROS;

/// Integers and other members.
pub(super) struct Mixed {
    /// The [keys](key_of) of all members that are integers.
    pub(super) integers: Tree,
    /// All other members.
    pub(super) texts: Option<ThinBox<Table<Member>>>,
    /// Active point-in-time read. The table has its own, unless the table is newer or was read to its end.
    pub(super) past: Option<Box<PastIntegers>>,
}

impl Mixed {
    /// Creates a set without integers. A point-in-time read of the table continues.
    pub(super) fn new(texts: Option<ThinBox<Table<Member>>>) -> Mixed {
        let is_read = texts
            .as_ref()
            .is_some_and(|table| table.past_read_left().is_some());
        let mut mixed = Mixed {
            integers: Tree::default(),
            texts,
            past: is_read.then(|| Box::new(PastIntegers::new(0))),
        };
        mixed.drop_unused_table();
        mixed
    }

    fn drop_unused_table(&mut self) {
        self.texts
            .take_if(|table| table.is_empty() && table.past_read_left().is_none());
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        self.integers.len() + self.texts.as_ref().map_or(0, |table| table.len())
    }

    /// Heap memory in bytes.
    #[inline]
    pub(super) fn allocated(&self) -> usize {
        let texts = self.texts.as_ref();
        let table_bytes = texts.map_or(0, |table| size_of::<Table<Member>>() + table.allocated());
        self.integers.allocated() + table_bytes
    }

    /// True if the member is in the set. It must be [normalized](Element::normalized).
    #[inline]
    pub(super) fn contains(&self, member: Element<'_>) -> bool {
        match (member, &self.texts) {
            (Element::Int(number), _) => self.integers.contains(key_of(number)),
            (Element::Bytes(text), Some(table)) => table.contains(text),
            (Element::Bytes(_), None) => false,
        }
    }

    /// Returns the table for the members that are not integers, and creates it if there is none.
    pub(super) fn table(&mut self, seed: HashSeed) -> &mut Table<Member> {
        self.texts
            .get_or_insert_with(|| ThinBox::new(Table::new(seed)))
    }

    /// Adds an integer. Returns true if it is new.
    #[inline]
    pub(super) fn insert(&mut self, number: i64) -> bool {
        let key = key_of(number);
        let is_new = self.integers.insert(key);
        if is_new && let Some(past) = &mut self.past {
            past.note_insertion(key);
        }
        is_new
    }

    /// Removes a member, which must be normalized. Returns true if it existed.
    pub(super) fn remove(&mut self, member: Element<'_>) -> bool {
        match (member, &mut self.texts) {
            (Element::Int(number), _) => {
                let key = key_of(number);
                let existed = self.integers.remove(key);
                if existed && let Some(past) = &mut self.past {
                    past.note_removal(key);
                }
                existed
            }
            (Element::Bytes(text), Some(table)) => {
                let existed = table.remove(text).is_some();
                self.drop_unused_table();
                existed
            }
            (Element::Bytes(_), None) => false,
        }
    }

    pub(super) fn iter(&self) -> Members<'_> {
        let texts = self.texts.as_ref().map(|table| table.iter());
        Members::Mixed(self.integers.iter(), texts)
    }

    /// Returns a random member. All members are equally likely.
    pub(super) fn random(&self, random: &mut Random) -> Option<Element<'_>> {
        if let Some(table) = self.texts.as_ref().filter(|table| !table.is_empty())
            && random.below(self.len() as u64) < table.len() as u64
        {
            return Some(Element::Bytes(table.random(random)?.bytes()));
        }
        Some(Element::Int(number_of(self.integers.random(random)?)))
    }

    /// As [`super::Set::scan`]. A call visits the same range of positions among the integers and in the table. So a cursor means the
    /// same as in a set that is only a table, and a set can change between both forms during a scan.
    pub(super) fn scan(&self, cursor: u64, count: u64, visit: &mut dyn FnMut(Element<'_>)) -> u64 {
        let Ok(from) = u32::try_from(cursor >> CURSOR_ZEROS) else {
            return 0;
        };
        let keys = || self.integers.iter_from(upper_half_at(from));
        let mut end = END;
        if let Some(table) = &self.texts {
            if let Some(key) = keys().nth(count as usize) {
                end = position_of(key).max(u64::from(from) + 1);
            }
            let next = table.scan(cursor, count, |member| {
                if hash(member.bytes(), table.seed()) >> 32 < end {
                    visit(Element::Bytes(member.bytes()));
                }
            });
            if next != 0 {
                end = end.min(next >> CURSOR_ZEROS);
            }
        }
        let mut last_position = u64::from(from);
        for (key, visited) in keys().zip(0..) {
            let position = position_of(key);
            // A cursor can't point between two integers of the same position.
            if position >= end || (visited >= count && position > last_position) {
                end = end.min(position);
                break;
            }
            visit(Element::Int(number_of(key)));
            last_position = position;
        }
        (end % END) << CURSOR_ZEROS
    }

    /// As [`crate::value::collection::Collection::release_some`].
    pub(super) fn release_some(&mut self, members: usize) -> bool {
        self.past = None;
        let table = self.texts.as_mut();
        table.is_none_or(|table| table.release_some(members)) && self.integers.release_some(members)
    }

    /// Takes a step of defragmentation, first in the table and then in the tree; see [`crate::defrag`].
    pub(super) fn defrag(&mut self, cursor: u64, mover: &mut Mover<'_>) -> u64 {
        if cursor < DEFRAG_TREE
            && let Some(table) = &mut self.texts
        {
            if cursor == 0 {
                table.defrag_box(mover);
            }
            return match table.defrag(cursor, mover, &mut |_| true) {
                0 => DEFRAG_TREE,
                next => next,
            };
        }
        let cursor = cursor.saturating_sub(DEFRAG_TREE);
        match self.integers.defrag(cursor, mover) {
            0 => 0,
            next => DEFRAG_TREE + next,
        }
    }
}

impl Clone for Mixed {
    fn clone(&self) -> Mixed {
        Mixed {
            integers: self.integers.clone(),
            texts: self.texts.clone(),
            past: None,
        }
    }
}
