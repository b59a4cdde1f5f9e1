//! A string, array or object that is too large to be packed. The items of a string are pieces of its bytes.

use std::ops::Range;
use std::sync::Arc;

use super::names::Names;
use super::parts::{self, ARC_BYTES, Item, Part};
use super::view::Children;
use super::{Json, Kind, Node, packed};
use crate::defrag::Mover;
use crate::table::hash::{HashSeed, hash};
use crate::table::size_class::size_class;

/// An object with more members has an index.
const FEW_MEMBERS: usize = 32;

/// The contents of a large value.
#[derive(Clone, Debug)]
pub struct Tree {
    pub(super) kind: Kind,
    pub(super) parts: Vec<Part>,
    pub(super) items: usize,
    /// Length of a string in bytes.
    pub(super) string_len: usize,
    /// Memory in bytes, with all that the tree contains. [`Tree::measure`] updates it.
    pub(super) memory: usize,
    names: Option<Arc<Names>>,
}

impl Tree {
    /// A tree with these leaves. An object needs [`Tree::index`] next.
    pub(super) fn new(kind: Kind, parts: Vec<Part>) -> Tree {
        let mut tree = Tree {
            kind,
            parts,
            items: 0,
            string_len: 0,
            memory: 0,
            names: None,
        };
        tree.measure();
        tree
    }

    fn measure(&mut self) {
        parts::balance(&mut self.parts);
        let (items, memory) = parts::totals(&self.parts);
        let names = self.names.as_ref().map_or(0, |names| names.memory());
        self.items = items;
        self.memory = size_class(ARC_BYTES + size_of::<Tree>()) + memory + names;
    }

    /// Builds the index of an object, with room for `spare` more members. Returns false if a name occurs twice.
    pub(super) fn index(&mut self, spare: usize, seed: HashSeed) -> bool {
        self.names = None;
        if self.items > FEW_MEMBERS {
            let mut names = Names::new((self.items + spare) * 6 / 5, seed);
            for (position, (name, _)) in Children::of_tree(self, 0).enumerate() {
                if self.look_up(&names, name).is_some() {
                    return false;
                }
                names.insert(name, position);
            }
            self.names = Some(Arc::new(names));
        }
        self.measure();
        self.names.is_some() || are_distinct(Children::of_tree(self, 0), seed)
    }

    fn look_up(&self, names: &Names, wanted: &[u8]) -> Option<(usize, Json<'_>)> {
        names.candidates(wanted).find_map(|position| {
            let (name, value) = Children::of_tree(self, position).next()?;
            (name == wanted).then_some((position, value))
        })
    }

    pub(super) fn member(&self, name: &[u8]) -> Option<(usize, Json<'_>)> {
        match &self.names {
            Some(names) => self.look_up(names, name),
            None => Children::of_tree(self, 0).named(name),
        }
    }

    /// The pieces of a string from the one at `position` on. They may end within a character.
    pub(super) fn pieces(&self, position: usize) -> impl Iterator<Item = &[u8]> {
        Children::of_tree(self, position).map(|(_, piece)| match piece {
            Json::Packed(bytes) => packed::content(bytes),
            Json::Tree(_) => unreachable!("pieces are small"),
        })
    }

    /// Replaces a range of items, without regard to the index.
    pub(super) fn splice(&mut self, range: Range<usize>, item: Option<Item<'_>>) {
        let mut left = range.len();
        while left > 0 {
            left -= parts::remove(&mut self.parts, self.kind, range.start, left);
        }
        if let Some(item) = item {
            parts::insert(&mut self.parts, self.kind, range.start, item);
        }
        self.measure();
    }

    pub(super) fn update(&mut self, position: usize, change: &mut dyn FnMut(&mut Node)) {
        parts::update(&mut self.parts, self.kind, position, change);
        self.measure();
    }

    /// Updates the index after a member was added or removed: by `change`, or by building it anew.
    pub(super) fn reindex(&mut self, seed: HashSeed, change: impl FnOnce(&mut Names)) {
        match &mut self.names {
            Some(names) if names.suits(self.items) => change(Arc::make_mut(names)),
            None if self.items <= FEW_MEMBERS => {}
            _ => assert!(self.index(self.items / 4, seed), "names are distinct"),
        }
    }

    /// Appends bytes to a string.
    pub(super) fn push_str(&mut self, more: &[u8]) {
        const PIECE: usize = packed::MOST_BYTES - packed::HEADER;
        let last = self.items.saturating_sub(1);
        let old = self.pieces(last).next().unwrap_or_default();
        let (filling, rest) = more.split_at(more.len().min(PIECE - old.len()));
        let filled = Node::short_string(&[old, filling].concat());
        self.splice(last..self.items, Some((&[], filled)));
        for piece in rest.chunks(PIECE) {
            self.splice(
                self.items..self.items,
                Some((&[], Node::short_string(piece))),
            );
        }
        self.string_len += more.len();
    }

    pub(super) fn defrag(&mut self, range: Range<usize>, mover: &mut Mover<'_>) {
        if range.start == 0
            && let Some(names) = self.names.as_mut().and_then(Arc::get_mut)
        {
            names.defrag(mover);
        }
        parts::defrag(&mut self.parts, range, mover);
    }
}

/// True if no name occurs twice among at most some hundred members.
pub(super) fn are_distinct(members: Children<'_>, seed: HashSeed) -> bool {
    let mut seen = [0_u64; 32];
    members.clone().enumerate().all(|(position, (name, _))| {
        let hash = hash(name, seed);
        let (word, bits) = (
            &mut seen[hash as usize % 32],
            1 << (hash >> 58) | 1 << (hash >> 52 & 63),
        );
        let is_new = *word & bits != bits;
        *word |= bits;
        is_new
            || members
                .clone()
                .named(name)
                .is_some_and(|(first, _)| first == position)
    })
}
