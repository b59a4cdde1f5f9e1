//! Patterns by the plain text with which they begin, so that a message is not matched against all of them. Programs with many
//! patterns mostly have one for each room or tenant, such as `room:17:*`.

use super::directory::Name;
use engine::ordered::{OrderedMap, OrderedSet};
use engine::split_map::SplitMap;

/// Bytes of a pattern's beginning that tell it from others. A message takes a lookup for each length that occurs.
const LONGEST_PREFIX: usize = 128;

type ByPrefix = SplitMap<Box<[u8]>, OrderedSet<Name>>;

/// A set of patterns.
#[derive(Debug, Default)]
pub(super) struct Patterns {
    by_prefix_len: OrderedMap<usize, ByPrefix>,
}

/// Bytes with which each channel begins that matches `pattern`.
fn prefix_of(pattern: &[u8]) -> &[u8] {
    let plain = pattern
        .iter()
        .take(LONGEST_PREFIX)
        .take_while(|byte| !b"*?[\\".contains(byte));
    &pattern[..plain.count()]
}

impl Patterns {
    pub(super) fn insert(&mut self, pattern: &Name) {
        let prefix = prefix_of(pattern);
        let by_prefix = self.by_prefix_len.entry(prefix.len()).or_default();
        by_prefix
            .get_or_insert_with(prefix.into(), OrderedSet::default)
            .insert(pattern.clone());
    }

    pub(super) fn remove(&mut self, pattern: &Name) {
        let prefix = prefix_of(pattern);
        let Some(by_prefix) = self.by_prefix_len.get_mut(&prefix.len()) else {
            return;
        };
        if by_prefix
            .get_mut(prefix)
            .is_some_and(|patterns| patterns.remove(pattern) && patterns.is_empty())
        {
            by_prefix.remove(prefix);
        }
        if by_prefix.is_empty() {
            self.by_prefix_len.remove(&prefix.len());
        }
    }

    /// The patterns that `channel` may match.
    pub(super) fn candidates<'a>(&'a self, channel: &'a [u8]) -> impl Iterator<Item = &'a Name> {
        let groups = self
            .by_prefix_len
            .iter()
            .filter_map(|(len, by_prefix)| by_prefix.get(channel.get(..*len)?));
        groups.flat_map(OrderedSet::iter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_patterns_with_another_beginning_are_left_out() {
        let all = ["*c", "a?c", "a[b]c", "a\\bc", "abc", "abc*", "abcd*", "b*"]
            .map(|text| Name::from(text.as_bytes()));
        let mut patterns = Patterns::default();
        all.iter().for_each(|pattern| patterns.insert(pattern));
        assert!(patterns.candidates(b"abc").eq(&all[..6]));
        patterns.remove(&all[1]);
        assert_eq!(patterns.candidates(b"abc").count(), 5);
        all.iter().for_each(|pattern| patterns.remove(pattern));
        assert!(patterns.by_prefix_len.is_empty());
    }
}
