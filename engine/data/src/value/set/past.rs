//! Point-in-time reads of large sets; see [`crate::table::past`].

use super::integers::Tree;
use super::mixed::Mixed;
use super::position::number_of;
use super::{Form, Set};
use crate::packed::element::Element;
use crate::table::Table;
use crate::table::member::Member;
use crate::table::past::PastReads;

impl Set {
    /// Passes some members of the point-in-time read to `reader`, in no particular order. Returns true if there are more;
    /// otherwise the read has ended.
    pub fn read_past(&mut self, reader: &mut dyn FnMut(Element<'_>)) -> bool {
        match &mut self.form {
            Form::Table(table) => read_texts(table, reader),
            Form::Mixed(mixed) => mixed.read_past(reader),
            Form::Empty | Form::Intset(_) | Form::LongIntset(_) | Form::Listpack(_) => false,
        }
    }
}

fn read_texts(table: &mut Table<Member>, reader: &mut dyn FnMut(Element<'_>)) -> bool {
    table.read_past(&mut |member| reader(Element::Bytes(member.bytes())))
}

/// Point-in-time read of a tree. The reader passes the tree in order and skips the added keys. Then it receives the removed keys.
pub(super) struct PastIntegers {
    /// Number of keys that the reader has not received yet.
    left: usize,
    /// The least key that the reader has not passed in the tree; None after the last.
    at: Option<i64>,
    /// The least of the removed keys that the reader has not received; None after the last.
    removed_at: Option<i64>,
    /// Keys that were added while they were ahead of the reader.
    added: Tree,
    /// Keys that were removed while they were ahead of the reader.
    removed: Tree,
}

impl PastIntegers {
    /// Starts to read a tree of `len` keys.
    pub(super) fn new(len: usize) -> PastIntegers {
        PastIntegers {
            left: len,
            at: (len > 0).then_some(i64::MIN),
            removed_at: Some(i64::MIN),
            added: Tree::default(),
            removed: Tree::default(),
        }
    }

    fn is_ahead(&self, key: i64) -> bool {
        self.at.is_some_and(|at| key >= at)
    }

    /// Records that a key was added to the tree.
    #[cold]
    pub(super) fn note_insertion(&mut self, key: i64) {
        if self.is_ahead(key) && !self.removed.remove(key) {
            self.added.insert(key);
        }
    }

    /// Records that a key was removed from the tree.
    #[cold]
    pub(super) fn note_removal(&mut self, key: i64) {
        if self.is_ahead(key) && !self.added.remove(key) {
            self.removed.insert(key);
        }
    }

    /// Passes the integers of one leaf to `reader`. Returns true if there may be more.
    fn read_some(&mut self, tree: &Tree, reader: &mut dyn FnMut(Element<'_>)) -> bool {
        let mut pass = |key| {
            self.left -= 1;
            reader(Element::Int(number_of(key)));
        };
        if let Some(at) = self.at {
            self.at = tree.visit_leaf(at, |key| {
                if self.added.len() == 0 || !self.added.remove(key) {
                    pass(key);
                }
            });
        } else if let Some(at) = self.removed_at {
            self.removed_at = self.removed.visit_leaf(at, pass);
        }
        let has_more = self.removed_at.is_some();
        assert!(
            has_more || self.left == 0,
            "{} integers were not passed to the reader",
            self.left
        );
        has_more
    }
}

impl Mixed {
    fn read_past(&mut self, reader: &mut dyn FnMut(Element<'_>)) -> bool {
        let Some(past) = &mut self.past else {
            return false;
        };
        let texts = self.texts.as_mut();
        let has_more = texts.is_some_and(|table| read_texts(table, reader))
            || past.read_some(&self.integers, reader);
        if !has_more {
            self.end_past_read();
        }
        has_more
    }
}

impl PastReads for Mixed {
    fn begin_past_read(&mut self) {
        if self.past.is_none() {
            self.past = Some(Box::new(PastIntegers::new(self.integers.len())));
            if let Some(table) = &mut self.texts {
                table.begin_past_read();
            }
        }
    }

    fn past_read_left(&self) -> Option<usize> {
        let texts = self.texts.as_ref().and_then(|table| table.past_read_left());
        Some(self.past.as_ref()?.left + texts.unwrap_or(0))
    }

    fn past_bytes(&self) -> usize {
        let past = self.past.as_ref();
        let integers = past.map_or(0, |past| past.added.allocated() + past.removed.allocated());
        integers + self.texts.as_ref().map_or(0, |table| table.past_bytes())
    }

    fn end_past_read(&mut self) {
        self.past = None;
        if let Some(table) = &mut self.texts {
            table.end_past_read();
        }
    }
}
