//! Builds a value from the events of a parser. Small values need no allocation of their own.

use std::sync::Arc;

use super::packed::{self, HEADER, MOST_BYTES};
use super::parts::{self, Part};
use super::tree::{Tree, are_distinct};
use super::view::Children;
use super::{Json, Kind, Node, Number};
use crate::table::HashSeed;

/// A value under construction. The caller adds exactly one, and a name before each value in an object.
pub struct Builder {
    /// For each open container: room for its header, and those of its items that are not in `Open::parts`.
    bytes: Vec<u8>,
    open: Vec<Open>,
    /// The complete value, if it is a tree.
    tree: Option<Node>,
    seed: HashSeed,
}

struct Open {
    kind: Kind,
    /// Position of the items in `Builder::bytes`.
    start: usize,
    /// Position of an object's latest name there.
    name: usize,
    /// The items up to the latest large one.
    parts: Vec<Part>,
}

impl Builder {
    /// Begins a value. The seed is for the indexes of wide objects.
    pub fn new(seed: HashSeed) -> Builder {
        Builder {
            bytes: Vec::new(),
            open: Vec::new(),
            tree: None,
            seed,
        }
    }

    /// Prepares for the value of a text of this length.
    pub(super) fn reserve(&mut self, text_len: usize) {
        self.bytes.reserve(text_len.min(8 * MOST_BYTES) + 1);
    }

    /// Adds `null`.
    pub fn null(&mut self) {
        self.bytes.push(packed::NULL);
    }

    /// Adds a boolean.
    pub fn boolean(&mut self, value: bool) {
        self.bytes.push(packed::FALSE + u8::from(value));
    }

    /// Adds a number.
    pub fn number(&mut self, number: Number) {
        packed::push_number(number, &mut self.bytes);
    }

    /// Adds a string.
    pub fn string(&mut self, text: &str) {
        match HEADER + text.len() <= MOST_BYTES {
            true => packed::push_string(text.as_bytes(), &mut self.bytes),
            false => self.value(Node::string(text.as_bytes()).view()),
        }
    }

    /// Adds the name of the next member. A repeated name keeps its first place and gets its last value.
    pub fn name(&mut self, name: &str) {
        self.raw_name(name.as_bytes());
    }

    /// Does nothing in an array.
    pub(super) fn raw_name(&mut self, name: &[u8]) {
        if let Some(open) = self
            .open
            .last_mut()
            .filter(|open| open.kind == Kind::Object)
        {
            open.name = self.bytes.len();
            packed::push_string(name, &mut self.bytes);
        }
    }

    pub(super) fn value(&mut self, value: Json<'_>) {
        match (value, self.open.last_mut()) {
            (Json::Packed(bytes), _) => self.bytes.extend_from_slice(bytes),
            (Json::Tree(_), None) => self.tree = Some(value.to_node()),
            (Json::Tree(_), Some(open)) => {
                let (end, name) = match open.kind {
                    Kind::Object => (open.name, packed::content(&self.bytes[open.name..])),
                    _ => (self.bytes.len(), &[][..]),
                };
                parts::push_runs(&self.bytes[open.start..end], open.kind, &mut open.parts);
                open.parts
                    .push(Part::of_item(open.kind, (name, value.to_node())));
                self.bytes.truncate(open.start);
            }
        }
    }

    /// Number of open arrays and objects. The caller keeps it within [`super::MOST_LEVELS`].
    pub fn levels(&self) -> usize {
        self.open.len()
    }

    /// Opens an array or object.
    pub fn begin(&mut self, kind: Kind) {
        self.bytes.extend([0; HEADER]);
        let start = self.bytes.len();
        self.open.push(Open {
            kind,
            start,
            name: start,
            parts: Vec::new(),
        });
    }

    /// Closes the innermost array or object.
    pub fn end(&mut self) {
        let Open {
            kind,
            start,
            mut parts,
            ..
        } = self.open.pop().expect("a container is open");
        let run = &self.bytes[start..];
        if parts.is_empty()
            && HEADER + run.len() <= MOST_BYTES
            && (kind == Kind::Array || are_distinct(Children::of_run(run, kind), self.seed))
        {
            let header = packed::header(kind, run.len());
            return self.bytes[start - HEADER..start].copy_from_slice(&header);
        }
        parts::push_runs(run, kind, &mut parts);
        self.bytes.truncate(start - HEADER);
        let mut tree = Tree::new(kind, parts);
        if kind == Kind::Array || tree.index(0, self.seed) {
            return self.value(Json::Tree(&Arc::new(tree)));
        }
        let mut distinct = Node::empty(kind);
        for (name, value) in Children::of_tree(&tree, 0) {
            distinct.set_member(name, value.to_node(), self.seed);
        }
        self.value(distinct.view());
    }

    /// Returns the value.
    pub fn finish(self) -> Node {
        assert!(
            self.open.is_empty() && self.tree.is_some() == self.bytes.is_empty(),
            "the value is complete"
        );
        self.tree
            .unwrap_or_else(|| Node::Packed(self.bytes[..].into()))
    }
}
