//! The bytes that a large sorted set stores for a member. A UUID takes 18 of them instead of 36.
//!
//! Most members are stored as they are. A long one that is a number or has a short code is stored as a mark and its
//! [`Text`]. So is a member that begins with the mark itself.
//!
//! Invariant: each member has exactly one name, so the table hashes and compares names without decoding them.

use crate::packed::text::Text;
use std::cmp::Ordering;

/// First byte of a name that must be decoded. No UTF-8 contains this byte.
const MARK: u8 = 0xf7;
/// Least length in bytes of a member that gets a code. A shorter one would seldom fit into a smaller allocation.
const MIN_CODED_BYTES: usize = 18;
/// Greatest length in bytes of a name with a code: the mark, a tag, and a SHA-256 digest.
const MAX_CODED_BYTES: usize = 34;

/// Room for a name that differs from its member.
pub struct NameBuffer {
    short: [u8; MAX_CODED_BYTES],
    long: Vec<u8>,
}

impl Default for NameBuffer {
    #[inline]
    fn default() -> NameBuffer {
        NameBuffer {
            short: [0; MAX_CODED_BYTES],
            long: Vec::new(),
        }
    }
}

impl NameBuffer {
    /// Returns the name of a member.
    #[inline]
    pub fn name_of<'a>(&'a mut self, member: &'a [u8]) -> &'a [u8] {
        if member.len() < MIN_CODED_BYTES && !is_marked(member) {
            return member;
        }
        self.encode(member)
    }

    fn encode<'a>(&'a mut self, member: &'a [u8]) -> &'a [u8] {
        let stored = Text::Bytes(member).stored();
        let size = 1 + stored.size();
        if size >= member.len() && !is_marked(member) {
            return member;
        }
        let name = self.short.get_mut(..size).unwrap_or_else(|| {
            self.long.resize(size, 0);
            &mut self.long
        });
        name[0] = MARK;
        stored.write(&mut name[1..]);
        name
    }
}

#[inline]
fn is_marked(name: &[u8]) -> bool {
    name.first() == Some(&MARK)
}

/// Returns the member that has this name.
#[inline]
pub fn text_of(name: &[u8]) -> Text<'_> {
    if is_marked(name) {
        Text::read(&name[1..]).0
    } else {
        Text::Bytes(name)
    }
}

/// Compares the members that have these names, in the order of their bytes.
#[inline]
pub fn compare(one: &[u8], other: &[u8]) -> Ordering {
    if is_marked(one) || is_marked(other) {
        compare_marked(one, other)
    } else {
        one.cmp(other)
    }
}

#[inline(never)]
fn compare_marked(one: &[u8], other: &[u8]) -> Ordering {
    match (text_of(one), text_of(other)) {
        (Text::Coded(code, one), Text::Coded(same, other))
            if code == same && code.keeps_order() =>
        {
            one.cmp(other)
        }
        (one, other) => one.with_bytes(|one| other.with_bytes(|other| one.cmp(other))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::packed::text::tests::any_text;
    use proptest::prelude::*;

    fn name_of(member: &[u8]) -> Vec<u8> {
        NameBuffer::default().name_of(member).to_vec()
    }

    proptest! {
        #![proptest_config(crate::cases::cases(256))]

        #[test]
        fn names_keep_the_bytes_and_the_order(texts in prop::collection::vec(any_text(), 1..8)) {
            // A reversed text often has the same code, and a name is the member that is most easily mistaken for another.
            let relatives = |text: &Vec<u8>| [text.clone(), text.iter().rev().copied().collect(), name_of(text)];
            let members = Vec::from_iter(texts.iter().flat_map(relatives).chain([vec![MARK]]));
            let names = Vec::from_iter(members.iter().map(|member| name_of(member)));
            for (member, name) in members.iter().zip(&names) {
                prop_assert_eq!(&text_of(name).to_vec(), member);
                for (other_member, other_name) in members.iter().zip(&names) {
                    prop_assert_eq!(compare(name, other_name), member.cmp(other_member));
                }
            }
        }
    }

    #[test]
    fn long_ids_have_short_names() {
        for (member, length) in [
            ("f47ac10b-58cc-4372-a567-0e02b2c3d479", 18),
            ("507f1f77bcf86cd799439011", 14),
            ("1790000000123456789", 10),
            ("player:12345678", 15),
            ("someone@example.com", 19),
        ] {
            assert_eq!(name_of(member.as_bytes()).len(), length, "{member}");
        }
    }
}
