//! Changes values in either form, and converts between the forms as values grow and shrink.
//!
//! Invariant: a tree takes at least half the size of the largest packed value. The gap keeps a value at the limit from being
//! converted again and again.

use std::ops::Range;
use std::sync::Arc;

use super::packed::{self, HEADER, MOST_BYTES};
use super::parts::{self, Item};
use super::tree::Tree;
use super::{Builder, Json, Kind, Number};
use crate::defrag::Mover;
use crate::table::HashSeed;

/// An owned value. A copy takes constant time. The seed that changes take is for the indexes of wide objects.
#[derive(Clone, Debug)]
pub enum Node {
    /// A small value.
    #[non_exhaustive]
    Packed(Box<[u8]>),
    /// A large string, array or object.
    #[non_exhaustive]
    Tree(Arc<Tree>),
}

impl Default for Node {
    fn default() -> Self {
        Node::Packed([packed::NULL].into())
    }
}

impl From<bool> for Node {
    fn from(value: bool) -> Self {
        Node::Packed([packed::FALSE + u8::from(value)].into())
    }
}

impl From<Number> for Node {
    fn from(number: Number) -> Self {
        let mut bytes = Vec::new();
        packed::push_number(number, &mut bytes);
        Node::Packed(bytes.into())
    }
}

impl Node {
    /// An empty array, object or string.
    pub fn empty(kind: Kind) -> Node {
        if kind == Kind::String {
            return Node::short_string(b"");
        }
        debug_assert!(kind.is_container());
        Node::Packed(packed::header(kind, 0).into())
    }

    pub(super) fn short_string(text: &[u8]) -> Node {
        let mut bytes = Vec::with_capacity(HEADER + text.len());
        packed::push_string(text, &mut bytes);
        Node::Packed(bytes.into())
    }

    /// Invariant: `text` is UTF-8.
    pub(super) fn string(text: &[u8]) -> Node {
        if HEADER + text.len() <= MOST_BYTES {
            return Node::short_string(text);
        }
        let mut tree = Tree::new(Kind::String, Vec::new());
        tree.push_str(text);
        Node::Tree(Arc::new(tree))
    }

    /// Borrows the value.
    #[inline]
    pub fn view(&self) -> Json<'_> {
        match self {
            Node::Packed(bytes) => Json::Packed(bytes),
            Node::Tree(tree) => Json::Tree(tree),
        }
    }

    /// Calls `change` once, with the value that a position on each level leads to. Invariant: it exists.
    pub fn update(&mut self, location: &[u32], seed: HashSeed, change: &mut dyn FnMut(&mut Node)) {
        let Some((position, rest)) = location.split_first() else {
            return change(self);
        };
        let position = *position as usize;
        let Node::Packed(bytes) = self else {
            self.tree(seed)
                .update(position, &mut |child| child.update(rest, seed, change));
            return self.pack_if_small(seed);
        };
        let span = packed::value_span(&bytes[HEADER..], packed::kind(bytes), position);
        let mut child = Node::Packed(bytes[HEADER..][span.clone()].into());
        child.update(rest, seed, change);
        if !matches!(&child, Node::Packed(value) if splice_if_small(bytes, span, value)) {
            self.tree(seed)
                .update(position, &mut |old| std::mem::swap(old, &mut child));
        }
    }

    /// Inserts an element into an array. Invariant: `position` is at most its length.
    pub fn insert(&mut self, position: usize, element: Node, seed: HashSeed) {
        assert!(self.view().kind() == Kind::Array);
        self.splice(position..position, Some((&[], element)), seed);
    }

    /// Removes elements of an array. Invariant: they exist.
    pub fn remove(&mut self, range: Range<usize>, seed: HashSeed) {
        assert!(self.view().kind() == Kind::Array);
        self.splice(range, None, seed);
        self.pack_if_small(seed);
    }

    /// Replaces the value of an object's member, or adds the member at the end. Invariant: `name` is UTF-8.
    pub fn set_member(&mut self, name: &[u8], mut value: Node, seed: HashSeed) {
        assert!(self.view().kind() == Kind::Object);
        if let Some((position, _)) = self.view().member(name) {
            return self.update(&[position as u32], seed, &mut |old| {
                std::mem::swap(old, &mut value)
            });
        }
        let end = self.view().len();
        self.splice(end..end, Some((name, value)), seed);
        if let Node::Tree(tree) = self {
            Arc::make_mut(tree).reindex(seed, |names| names.insert(name, end));
        }
    }

    /// Removes a member if it exists. The last one takes its place, as in RedisJSON.
    pub fn remove_member(&mut self, name: &[u8], seed: HashSeed) {
        let object = self.view();
        let Some((position, _)) = object.member(name) else {
            return;
        };
        let last = object.len() - 1;
        let moved = object.children().nth(last).filter(|_| position < last);
        let (moved_name, moved_value) = moved
            .map(|(name, value)| (name.to_vec(), value.to_node()))
            .unzip();
        self.splice(last..last + 1, None, seed);
        if let Some(item) = moved_name.as_deref().zip(moved_value) {
            self.splice(position..position + 1, Some(item), seed);
        }
        if let Node::Tree(tree) = self {
            Arc::make_mut(tree).reindex(seed, |names| {
                names.relocate(name, position, None);
                if let Some(moved_name) = &moved_name {
                    names.relocate(moved_name, last, Some(position));
                }
            });
        }
        self.pack_if_small(seed);
    }

    /// Appends to a string. Invariant: `more` is UTF-8.
    pub fn push_str(&mut self, more: &[u8]) {
        assert!(self.view().kind() == Kind::String);
        match self {
            Node::Packed(bytes) => *self = Node::string(&[packed::content(bytes), more].concat()),
            Node::Tree(tree) => Arc::make_mut(tree).push_str(more),
        }
    }

    /// Applies a merge patch (RFC 7396).
    pub fn merge(&mut self, patch: Json<'_>, seed: HashSeed) {
        if patch.kind() != Kind::Object {
            *self = patch.to_node();
            return;
        }
        if self.view().kind() != Kind::Object {
            *self = Node::empty(Kind::Object);
        }
        for (name, patch) in patch.children() {
            if patch.kind() == Kind::Null {
                self.remove_member(name, seed);
            } else if let Some((position, _)) = self.view().member(name) {
                self.update(&[position as u32], seed, &mut |old| old.merge(patch, seed));
            } else {
                let mut new = Node::default();
                new.merge(patch, seed);
                self.set_member(name, new, seed);
            }
        }
    }

    /// Replaces a range of a container's items. The caller updates the index.
    fn splice(&mut self, range: Range<usize>, item: Option<Item<'_>>, seed: HashSeed) {
        if let Node::Packed(bytes) = self {
            let kind = packed::kind(bytes);
            let span = packed::span(&bytes[HEADER..], kind, range.clone());
            let is_done = match &item {
                None => splice_if_small(bytes, span, &[]),
                Some((name, Node::Packed(value))) => {
                    splice_if_small(bytes, span, &packed::item(kind, name, value))
                }
                Some((_, Node::Tree(_))) => false,
            };
            if is_done {
                return;
            }
        }
        self.tree(seed).splice(range, item);
    }

    /// Returns a container as a tree that no copy shares.
    fn tree(&mut self, seed: HashSeed) -> &mut Tree {
        match self {
            Node::Tree(tree) => Arc::make_mut(tree),
            Node::Packed(bytes) => {
                let (kind, mut runs) = (packed::kind(bytes), Vec::new());
                parts::push_runs(&bytes[HEADER..], kind, &mut runs);
                let mut tree = Tree::new(kind, runs);
                assert!(
                    kind == Kind::Array || tree.index(0, seed),
                    "names are distinct"
                );
                *self = Node::Tree(Arc::new(tree));
                self.tree(seed)
            }
        }
    }

    fn pack_if_small(&mut self, seed: HashSeed) {
        if matches!(self, Node::Tree(tree) if tree.memory < MOST_BYTES / 2) {
            let mut builder = Builder::new(seed);
            builder.begin(self.view().kind());
            for (name, child) in self.view().children() {
                builder.raw_name(name);
                builder.value(child);
            }
            builder.end();
            *self = builder.finish();
        }
    }

    /// Frees up to `budget` allocations, after which the value can only be dropped. Returns true if that is cheap now.
    pub(super) fn release(&mut self, budget: &mut usize) -> bool {
        match self {
            Node::Packed(_) => true,
            Node::Tree(tree) => {
                Arc::get_mut(tree).is_none_or(|tree| parts::release(&mut tree.parts, budget))
            }
        }
    }

    /// See [`parts::defrag`].
    pub(super) fn defrag(&mut self, range: Range<usize>, mover: &mut Mover<'_>) {
        match self {
            Node::Packed(bytes) => mover.slice(bytes),
            Node::Tree(tree) => {
                let empty = Tree::new(Kind::Array, Vec::new());
                mover.counted(tree, empty, |tree, mover| tree.defrag(range, mover));
            }
        }
    }
}

/// Replaces a range of a packed container's content. Returns false, and changes nothing, if it would become too large.
fn splice_if_small(container: &mut Box<[u8]>, range: Range<usize>, new: &[u8]) -> bool {
    let size = container.len() - range.len() + new.len();
    if size <= MOST_BYTES {
        packed::splice(container, HEADER + range.start..HEADER + range.end, new);
        let header = packed::header(packed::kind(container), size - HEADER);
        container[..HEADER].copy_from_slice(&header);
    }
    size <= MOST_BYTES
}
