//! Reads values in either form.

use std::borrow::Cow;
use std::sync::Arc;

use super::parts::{self, Leaf};
use super::path::{Budget, TooCostly};
use super::tree::Tree;
use super::{Node, Number, packed};
use crate::table::size_class::block_bytes;

/// Type of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `null`.
    Null,
    /// `true` or `false`.
    Boolean,
    /// A number without a fraction or exponent that fits 64 bits.
    Integer,
    /// Any other number.
    Float,
    /// A string.
    String,
    /// An array.
    Array,
    /// An object.
    Object,
}

impl Kind {
    /// True for arrays and objects.
    pub fn is_container(self) -> bool {
        matches!(self, Kind::Array | Kind::Object)
    }

    /// True for both kinds of numbers.
    pub fn is_number(self) -> bool {
        matches!(self, Kind::Integer | Kind::Float)
    }
}

/// A borrowed value.
#[derive(Clone, Copy, Debug)]
pub enum Json<'a> {
    /// A small value.
    #[non_exhaustive]
    Packed(&'a [u8]),
    /// A large string, array or object.
    #[non_exhaustive]
    Tree(&'a Arc<Tree>),
}

impl<'a> Json<'a> {
    /// Type of the value.
    #[inline]
    pub fn kind(self) -> Kind {
        match self {
            Json::Packed(bytes) => packed::kind(bytes),
            Json::Tree(tree) => tree.kind,
        }
    }

    /// The value, if it is a boolean.
    pub fn boolean(self) -> Option<bool> {
        match self {
            Json::Packed([packed::TRUE]) => Some(true),
            Json::Packed([packed::FALSE]) => Some(false),
            _ => None,
        }
    }

    /// The value, if it is a number.
    pub fn number(self) -> Option<Number> {
        match self {
            Json::Packed(bytes) => packed::number(bytes),
            Json::Tree(_) => None,
        }
    }

    /// The value in UTF-8, if it is a string.
    pub fn string(self) -> Option<Cow<'a, [u8]>> {
        match self {
            _ if self.kind() != Kind::String => None,
            Json::Packed(bytes) => Some(packed::content(bytes).into()),
            Json::Tree(tree) => Some(tree.pieces(0).collect::<Vec<_>>().concat().into()),
        }
    }

    /// Number of elements or members, or of the bytes of a string; 0 for other values.
    pub fn len(self) -> usize {
        match (self, self.kind()) {
            (Json::Packed(bytes), Kind::String) => packed::content(bytes).len(),
            (Json::Packed(_), _) => self.children().count(),
            (Json::Tree(tree), Kind::String) => tree.string_len,
            (Json::Tree(tree), _) => tree.items,
        }
    }

    /// True if [`Json::len`] is 0.
    pub fn is_empty(self) -> bool {
        self.len() == 0
    }

    /// The members of an object with their names, or the elements of an array with empty names.
    #[inline]
    pub fn children(self) -> Children<'a> {
        match (self, self.kind()) {
            (_, kind) if !kind.is_container() => Children::of_run(&[], kind),
            (Json::Packed(bytes), kind) => Children::of_run(&bytes[packed::HEADER..], kind),
            (Json::Tree(tree), _) => Children::of_tree(tree, 0),
        }
    }

    /// Position and value of an object's member.
    pub fn member(self, name: &[u8]) -> Option<(usize, Json<'a>)> {
        match self {
            _ if self.kind() != Kind::Object => None,
            Json::Packed(_) => self.children().named(name),
            Json::Tree(tree) => tree.member(name),
        }
    }

    /// Memory in bytes that the value takes on its own.
    pub fn memory(self) -> usize {
        match self {
            Json::Packed(bytes) => block_bytes(bytes.len()),
            Json::Tree(tree) => tree.memory,
        }
    }

    /// Largest number of arrays and objects around each other, this one included.
    pub fn levels(self) -> usize {
        let inner = self.children().map(|(_, child)| child.levels()).max();
        inner.unwrap_or(0) + usize::from(self.kind().is_container())
    }

    /// True if both have the same contents, with members in any order. `1` differs from `1.0`.
    pub fn is_same(self, other: Json<'_>, budget: &mut Budget) -> Result<bool, TooCostly> {
        self.equals(other, |one, other| one == other, budget)
    }

    /// Steps that [`Json::len`] takes: a packed container does not store its length.
    pub(super) fn counting_steps(self) -> usize {
        match self {
            Json::Packed(bytes) if self.kind().is_container() => bytes.len() / 16,
            _ => 0,
        }
    }

    pub(super) fn equals(
        self,
        other: Json<'_>,
        numbers: fn(Number, Number) -> bool,
        budget: &mut Budget,
    ) -> Result<bool, TooCostly> {
        budget.charge_client(1 + self.counting_steps() + other.counting_steps())?;
        Ok(match self.kind() {
            Kind::Integer | Kind::Float => self
                .number()
                .zip(other.number())
                .is_some_and(|(one, other)| numbers(one, other)),
            kind if kind != other.kind() || self.len() != other.len() => false,
            Kind::Null | Kind::Boolean => self.boolean() == other.boolean(),
            Kind::String => self.string() == other.string(),
            Kind::Array | Kind::Object => {
                for ((name, one), (other_name, beside)) in self.children().zip(other.children()) {
                    let partner = if name == other_name {
                        Some(beside)
                    } else {
                        budget.charge_client(16 + other.counting_steps())?;
                        other.member(name).map(|(_, value)| value)
                    };
                    if !partner.map_or(Ok(false), |it| one.equals(it, numbers, budget))? {
                        return Ok(false);
                    }
                }
                true
            }
        })
    }

    /// Copies the value, which takes constant time.
    pub fn to_node(self) -> Node {
        match self {
            Json::Packed(bytes) => Node::Packed(bytes.into()),
            Json::Tree(tree) => Node::Tree(Arc::clone(tree)),
        }
    }
}

/// Iterator over names and values. `nth` takes logarithmic time.
#[derive(Clone)]
pub struct Children<'a> {
    /// The rest of the current run.
    run: &'a [u8],
    kind: Kind,
    tree: Option<&'a Tree>,
    /// Position of the next item.
    position: usize,
}

impl<'a> Children<'a> {
    pub(super) fn of_run(run: &'a [u8], kind: Kind) -> Self {
        Children {
            run,
            kind,
            tree: None,
            position: 0,
        }
    }

    pub(super) fn of_tree(tree: &'a Tree, position: usize) -> Self {
        Children {
            run: &[],
            kind: tree.kind,
            tree: Some(tree),
            position,
        }
    }

    /// Searches the members one by one.
    pub(super) fn named(self, wanted: &[u8]) -> Option<(usize, Json<'a>)> {
        // Names often have the same length and beginning.
        let is_it = |name: &[u8]| name.last() == wanted.last() && name == wanted;
        self.enumerate()
            .find_map(|(at, (name, value))| is_it(name).then_some((at, value)))
    }

    #[inline(always)]
    fn take_value(&mut self) -> &'a [u8] {
        let value;
        (value, self.run) = self.run.split_at(packed::size(self.run));
        value
    }
}

impl<'a> Iterator for Children<'a> {
    type Item = (&'a [u8], Json<'a>);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if self.run.is_empty() {
            let tree = self.tree.filter(|tree| self.position < tree.items)?;
            match parts::leaf(&tree.parts, self.kind, self.position) {
                Leaf::Run(run) => self.run = run,
                Leaf::Large(name, node) => {
                    self.position += 1;
                    return Some((name, node.view()));
                }
            }
        }
        self.position += 1;
        let name = match self.kind {
            Kind::Object => packed::content(self.take_value()),
            _ => &[],
        };
        Some((name, Json::Packed(self.take_value())))
    }

    fn nth(&mut self, skipped: usize) -> Option<Self::Item> {
        if self.tree.is_some() && skipped > 0 {
            (self.run, self.position) = (&[], self.position.saturating_add(skipped));
        } else {
            for _ in 0..skipped {
                self.next()?;
            }
        }
        self.next()
    }
}
