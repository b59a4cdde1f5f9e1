//! Iterator over the members of a sorted set in either form.

use super::packed::Pairs;
use crate::packed::text::Text;
use crate::ranked;

/// Iterator over members and their scores.
pub enum Walk<'a> {
    /// Iterates over a listpack.
    Packed(Pairs<'a>),
    /// Iterates over a tree.
    Indexed(ranked::Walk<'a>),
}

impl<'a> Iterator for Walk<'a> {
    type Item = (Text<'a>, f64);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        match self {
            Walk::Packed(pairs) => pairs.next(),
            Walk::Indexed(walk) => walk.next().map(|member| (member.text(), member.score())),
        }
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let len = match self {
            Walk::Packed(pairs) => pairs.len(),
            Walk::Indexed(walk) => walk.len(),
        };
        (len, Some(len))
    }
}

impl ExactSizeIterator for Walk<'_> {}
