//! A sorted set of integers in one allocation.
//!
//! ```text
//! +------------------+------------------+--------+--------+----
//! | width: 2, 4, 8   | members          | least  | next   | ..
//! | u32, LE          | u32, LE          | each of `width` bytes, signed, LE
//! +------------------+------------------+--------+--------+----
//! ```
//!
//! Invariants:
//! - The members are strictly increasing. The header holds their number.
//! - The width never shrinks, so it fits every member that was ever added.

use crate::defrag::Mover;
use crate::thin::ThinBytes;

const HEADER: usize = 8;

/// Sorted set of integers.
pub struct Intset {
    /// The intset, followed by unused capacity.
    block: ThinBytes,
}

/// Bytes per member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Width {
    Two = 2,
    Four = 4,
    Eight = 8,
}

impl Width {
    fn of(number: i64) -> Width {
        if i16::try_from(number).is_ok() {
            Width::Two
        } else if i32::try_from(number).is_ok() {
            Width::Four
        } else {
            Width::Eight
        }
    }
}

impl Intset {
    /// Creates an empty set.
    pub fn new() -> Intset {
        Intset {
            block: ThinBytes::new(&[Width::Two as u8], HEADER),
        }
    }

    /// Accepts `bytes` only if they are a valid intset: width, total size and order of the members are checked.
    pub fn from_bytes(bytes: Vec<u8>) -> Option<Intset> {
        let width = u32::from_le_bytes(*bytes.first_chunk()?) as usize;
        let len = u32::from_le_bytes(*bytes[4..].first_chunk()?) as usize;
        if !matches!(width, 2 | 4 | 8) || len.checked_mul(width)? != bytes.len() - HEADER {
            return None;
        }
        let set = Intset {
            block: bytes.into(),
        };
        let rises = (1..len).all(|index| set.at(index - 1) < set.at(index));
        rises.then_some(set)
    }

    /// Returns the bytes in Redis's layout.
    pub fn bytes(&self) -> &[u8] {
        &self.block[..HEADER + self.len() * self.width() as usize]
    }

    /// Address of the bytes, for prefetching.
    #[inline]
    pub(crate) fn address(&self) -> *const u8 {
        self.block.as_ptr()
    }

    /// Heap memory in bytes, including the allocator's rounding.
    pub fn allocated(&self) -> usize {
        self.block.len()
    }

    /// Number of members.
    #[inline]
    pub fn len(&self) -> usize {
        u32::from_le_bytes([self.block[4], self.block[5], self.block[6], self.block[7]]) as usize
    }

    /// True if there are no members.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the member at `index`, in increasing order from 0.
    #[inline]
    pub fn get(&self, index: usize) -> Option<i64> {
        (index < self.len()).then(|| self.at(index))
    }

    /// Returns the greatest member.
    pub fn last(&self) -> Option<i64> {
        self.get(self.len().checked_sub(1)?)
    }

    /// True if `number` is a member.
    #[inline]
    pub fn contains(&self, number: i64) -> bool {
        Width::of(number) <= self.width() && self.search(number).is_ok()
    }

    /// Iterates over the members in increasing order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = i64> + ExactSizeIterator + '_ {
        (0..self.len()).map(|index| self.at(index))
    }

    /// Adds a member. Returns true if it is new.
    pub fn insert(&mut self, number: i64) -> bool {
        let needed = Width::of(number);
        if needed > self.width() {
            self.widen(needed);
        }
        let Err(index) = self.search(number) else {
            return false;
        };
        let width = self.width() as usize;
        let (at, len) = (HEADER + index * width, self.bytes().len());
        if len + width > self.block.len() {
            self.block.resize(len + width);
        }
        self.block.copy_within(at..len, at + width);
        self.put(index, number);
        self.set_len(self.len() + 1);
        true
    }

    /// Removes a member. Returns true if it was there.
    pub fn remove(&mut self, number: i64) -> bool {
        if Width::of(number) > self.width() {
            return false;
        }
        let Ok(index) = self.search(number) else {
            return false;
        };
        let width = self.width() as usize;
        let (at, len) = (HEADER + index * width, self.bytes().len());
        self.block.copy_within(at + width..len, at);
        self.set_len(self.len() - 1);
        if (len - width) * 2 <= self.block.len() {
            self.block.resize(len - width);
        }
        true
    }

    #[inline]
    fn width(&self) -> Width {
        match self.block[0] {
            2 => Width::Two,
            4 => Width::Four,
            _ => Width::Eight,
        }
    }

    /// Returns the member at `index`, which must be less than the number of members.
    #[inline]
    fn at(&self, index: usize) -> i64 {
        let members = &self.block[HEADER..];
        debug_assert!(index < self.len(), "index of a member");
        let width = self.width() as usize;
        let bytes = &members[index * width..][..width];
        match *bytes {
            [a, b] => i16::from_le_bytes([a, b]).into(),
            [a, b, c, d] => i32::from_le_bytes([a, b, c, d]).into(),
            [a, b, c, d, e, f, g, h] => i64::from_le_bytes([a, b, c, d, e, f, g, h]),
            _ => unreachable!("a width is 2, 4 or 8"),
        }
    }

    fn put(&mut self, index: usize, number: i64) {
        let width = self.width() as usize;
        self.block[HEADER + index * width..][..width]
            .copy_from_slice(&number.to_le_bytes()[..width]);
    }

    fn set_len(&mut self, len: usize) {
        self.block[4..HEADER].copy_from_slice(&(len as u32).to_le_bytes());
    }

    /// Binary search for `number`: `Ok` with its index, or `Err` with the index where it belongs. A number greater than
    /// all members takes no search, so adding numbers in increasing order is fast.
    fn search(&self, number: i64) -> Result<usize, usize> {
        match self.last() {
            None => return Err(0),
            Some(last) if number > last => return Err(self.len()),
            Some(_) => {}
        }
        // With a constant width each step is a load and a conditional move.
        let members = &self.bytes()[HEADER..];
        match self.width() {
            Width::Two => members
                .as_chunks()
                .0
                .binary_search_by_key(&number, |it| i16::from_le_bytes(*it).into()),
            Width::Four => members
                .as_chunks()
                .0
                .binary_search_by_key(&number, |it| i32::from_le_bytes(*it).into()),
            Width::Eight => members
                .as_chunks()
                .0
                .binary_search_by_key(&number, |it| i64::from_le_bytes(*it)),
        }
    }

    fn widen(&mut self, width: Width) {
        let mut wide = Vec::with_capacity(HEADER + self.len() * width as usize);
        wide.extend_from_slice(&(width as u32).to_le_bytes());
        wide.extend_from_slice(&self.block[4..HEADER]);
        for number in self.iter() {
            wide.extend_from_slice(&number.to_le_bytes()[..width as usize]);
        }
        self.block = wide.into();
    }

    /// Moves the bytes; see [`crate::defrag`]. Returns the cursor of the end.
    pub(crate) fn defrag(&mut self, mover: &mut Mover<'_>) -> u64 {
        self.block.defrag(mover);
        0
    }
}

impl Clone for Intset {
    fn clone(&self) -> Self {
        Intset {
            block: ThinBytes::new(self.bytes(), 0),
        }
    }
}

impl PartialEq for Intset {
    fn eq(&self, other: &Self) -> bool {
        self.bytes() == other.bytes()
    }
}

impl Eq for Intset {}

impl Default for Intset {
    fn default() -> Self {
        Intset::new()
    }
}

impl std::fmt::Debug for Intset {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    #[test]
    fn the_layout_is_that_of_redis() {
        let mut set = Intset::new();
        assert_eq!(set.bytes(), [2, 0, 0, 0, 0, 0, 0, 0]);
        assert!(set.insert(5) && set.insert(-1) && !set.insert(5));
        assert_eq!(set.bytes(), [2, 0, 0, 0, 2, 0, 0, 0, 0xff, 0xff, 5, 0]);
        assert!(set.insert(70_000) && set.remove(70_000));
        assert_eq!(
            set.bytes(),
            [4, 0, 0, 0, 2, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 5, 0, 0, 0],
            "the width does not shrink when the wide member is removed"
        );
    }

    #[test]
    fn invalid_bytes_are_rejected() {
        for bytes in [
            &[][..],
            &[2, 0, 0, 0, 0, 0, 0],
            &[3, 0, 0, 0, 0, 0, 0, 0],
            &[2, 0, 0, 0, 1, 0, 0, 0],
            &[2, 0, 0, 0, 1, 0, 0, 0, 1],
            &[2, 0, 0, 0, 2, 0, 0, 0, 2, 0, 1, 0],
            &[2, 0, 0, 0, 2, 0, 0, 0, 2, 0, 2, 0],
            &[8, 0, 0, 0, 0xff, 0xff, 0xff, 0xff],
        ] {
            assert!(Intset::from_bytes(bytes.to_vec()).is_none(), "{bytes:?}");
        }
    }

    fn numbers() -> impl Strategy<Value = i64> {
        prop_oneof![
            8 => -20..20i64,
            2 => any::<i16>().prop_map(i64::from),
            1 => any::<i32>().prop_map(i64::from),
            1 => any::<i64>(),
        ]
    }

    proptest! {
        #[test]
        fn intset_behaves_like_btreeset(steps in prop::collection::vec((any::<bool>(), numbers()), 0..200)) {
            let (mut set, mut model) = (Intset::new(), BTreeSet::new());
            for (add, number) in steps {
                prop_assert_eq!(set.contains(number), model.contains(&number));
                if add {
                    prop_assert_eq!(set.insert(number), model.insert(number));
                } else {
                    prop_assert_eq!(set.remove(number), model.remove(&number));
                }
                prop_assert!(set.iter().eq(model.iter().copied()));
                prop_assert_eq!(set.last(), model.last().copied());
                prop_assert_eq!(Intset::from_bytes(set.bytes().to_vec()), Some(set.clone()));
            }
        }

        #[test]
        fn arbitrary_bytes_are_decoded_or_rejected(bytes in prop::collection::vec(any::<u8>(), 0..40)) {
            if let Some(set) = Intset::from_bytes(bytes) {
                prop_assert!(set.iter().all(|number| set.contains(number)));
            }
        }
    }
}
