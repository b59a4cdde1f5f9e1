//! Iterator over the members of a set.

use super::integers::{BlockIter, TreeIter};
use super::position::number_of;
use crate::packed::element::Element;
use crate::packed::listpack;
use crate::table::iter::Iter;
use crate::table::member::Member;

/// Iterator over the members of a set, one variant per form.
pub enum Members<'a> {
    /// Set without members.
    None,
    /// Members of an intset.
    Intset(BlockIter<'a>),
    /// Members of an intset of several blocks.
    LongIntset(TreeIter<'a>),
    /// Members of a listpack.
    Listpack(listpack::Iter<'a>),
    /// Members of a table.
    Table(Iter<'a, Member>),
    /// The keys of integers, and then the members of a table.
    Mixed(TreeIter<'a>, Option<Iter<'a, Member>>),
}

impl<'a> Iterator for Members<'a> {
    type Item = Element<'a>;

    #[inline]
    fn next(&mut self) -> Option<Element<'a>> {
        let texts = match self {
            Members::None => return None,
            Members::Intset(numbers) => return numbers.next().map(Element::Int),
            Members::LongIntset(numbers) => return numbers.next().map(Element::Int),
            Members::Listpack(elements) => return elements.next(),
            Members::Table(texts) => texts,
            Members::Mixed(keys, texts) => match keys.next() {
                Some(key) => return Some(Element::Int(number_of(key))),
                None => texts.as_mut()?,
            },
        };
        texts.next().map(|member| Element::Bytes(member.bytes()))
    }

    /// Chooses the form once, and not for each member.
    #[inline]
    fn fold<B, F: FnMut(B, Element<'a>) -> B>(self, start: B, mut step: F) -> B {
        if let Members::Intset(numbers) = self {
            return numbers.map(Element::Int).fold(start, step);
        }
        let mut folded = start;
        for member in self {
            folded = step(folded, member);
        }
        folded
    }
}
