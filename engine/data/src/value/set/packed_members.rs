//! Buffer of set members in one allocation, for a reply, the log or a message to another core.
//!
//! ```text
//! +---------------+-------+---------------+-------+----
//! | length        | bytes | length        | bytes | ..
//! | u32, LE       | ..    | u32, LE       | ..    |
//! +---------------+-------+---------------+-------+----
//! ```

use crate::packed::element::Element;

/// Buffer of set members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PackedMembers {
    bytes: Vec<u8>,
    len: usize,
}

impl PackedMembers {
    /// Creates an empty buffer with capacity for `count` short members.
    pub fn with_capacity(count: usize) -> PackedMembers {
        PackedMembers {
            bytes: Vec::with_capacity(count.min(1 << 16) * 16),
            len: 0,
        }
    }

    /// Number of members.
    pub fn len(&self) -> usize {
        self.len
    }

    /// True if there are no members.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Appends a member.
    #[inline]
    pub fn push(&mut self, member: Element<'_>) {
        member.with_bytes(|member| {
            debug_assert!(
                u32::try_from(member.len()).is_ok(),
                "a member is shorter than 4 GiB"
            );
            self.bytes
                .extend_from_slice(&(member.len() as u32).to_le_bytes());
            self.bytes.extend_from_slice(member);
        });
        self.len += 1;
    }

    /// Iterates over the members in insertion order.
    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = self.bytes.as_slice();
        std::iter::from_fn(move || {
            let (length, tail) = rest.split_first_chunk()?;
            let (member, tail) = tail.split_at(u32::from_le_bytes(*length) as usize);
            rest = tail;
            Some(member)
        })
    }
}

impl<'a> FromIterator<Element<'a>> for PackedMembers {
    fn from_iter<T: IntoIterator<Item = Element<'a>>>(members: T) -> Self {
        let members = members.into_iter();
        let mut packed = PackedMembers::with_capacity(members.size_hint().0);
        members.for_each(|member| packed.push(member));
        packed
    }
}
