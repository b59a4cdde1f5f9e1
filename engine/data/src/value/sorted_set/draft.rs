//! Buffer of members with scores, for a reply or for a new sorted set, possibly on another shard.
//!
//! It needs only two allocations for any number of members: one for the bytes of all members, and one for scores and
//! offsets.

use super::indexed::Indexed;
use super::packed::{Packed, Scores, limits_of_few};
use super::{Form, SortedSet};
use crate::limits::Limits;
use crate::packed::listpack::Listpack;
use crate::packed::text::Text;
use crate::table::HashSeed;
use crate::thin::ThinBox;
use std::cmp::Ordering;

/// Buffer of members with scores.
#[derive(Clone, Debug, Default)]
pub struct Draft {
    bytes: Vec<u8>,
    members: Vec<Placed>,
}

#[derive(Clone, Copy, Debug)]
struct Placed {
    score: f64,
    start: usize,
    len: u32,
}

impl Draft {
    /// Creates an empty buffer.
    pub fn new() -> Draft {
        Draft::default()
    }

    /// Creates an empty buffer with capacity for `members` members.
    pub fn with_capacity(members: usize) -> Draft {
        Draft {
            bytes: Vec::new(),
            members: Vec::with_capacity(members),
        }
    }

    /// Appends a member. Invariant: the buffer does not contain it yet, and `score` is not NaN.
    #[inline]
    pub fn push(&mut self, score: f64, member: &[u8]) {
        debug_assert!(!score.is_nan(), "scores are never NaN");
        let len = u32::try_from(member.len()).expect("a member is shorter than 4 GiB");
        self.members.push(Placed {
            score,
            start: self.bytes.len(),
            len,
        });
        self.bytes.extend_from_slice(member);
    }

    /// Number of members.
    pub fn len(&self) -> usize {
        self.members.len()
    }

    /// True if there are no members.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    #[inline]
    fn bytes_of(&self, placed: &Placed) -> &[u8] {
        &self.bytes[placed.start..][..placed.len as usize]
    }

    /// Returns score and bytes of the member at `index`.
    #[inline]
    pub fn get(&self, index: usize) -> (f64, &[u8]) {
        let placed = &self.members[index];
        (placed.score, self.bytes_of(placed))
    }

    /// Changes the score of the member at `index`.
    #[inline]
    pub fn set_score(&mut self, index: usize, score: f64) {
        self.members[index].score = score;
    }

    /// Iterates over the members in their current order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (f64, &[u8])> {
        self.members
            .iter()
            .map(|placed| (placed.score, self.bytes_of(placed)))
    }

    /// Sorts the members by score, then by bytes.
    pub fn sort(&mut self) {
        let bytes = &self.bytes;
        let text = |placed: &Placed| &bytes[placed.start..][..placed.len as usize];
        let order = |one: &Placed, other: &Placed| {
            let by_score = one.score.partial_cmp(&other.score);
            by_score
                .unwrap_or(Ordering::Equal)
                .then_with(|| text(one).cmp(text(other)))
        };
        if !self
            .members
            .is_sorted_by(|one, other| order(one, other).is_le())
        {
            self.members.sort_unstable_by(order);
        }
    }

    /// Creates a sorted set in the form that `limits` determine.
    ///
    /// # Panics
    /// If a member occurs twice.
    pub fn into_set(self, limits: &Limits, seed: HashSeed) -> SortedSet {
        let set = self.build(limits, seed, |_| true);
        set.expect("every member occurs once")
    }

    /// Like [`Draft::into_set`], for members from files or peers. Returns None if a member occurs twice.
    pub fn into_distinct_set(self, limits: &Limits, seed: HashSeed) -> Option<SortedSet> {
        self.build(limits, seed, Draft::is_distinct)
    }

    /// `is_distinct` checks a small set for duplicates. In a large one, the table detects them.
    fn build(
        mut self,
        limits: &Limits,
        seed: HashSeed,
        is_distinct: fn(&Draft) -> bool,
    ) -> Option<SortedSet> {
        self.sort();
        let longest = self.members.iter().map(|placed| placed.len).max();
        // Upper bound for the size of the listpack: 40 bytes per member for its score and the framing.
        let room = self
            .bytes
            .len()
            .saturating_add(self.len().saturating_mul(40));
        let fits = |limits: &Limits| {
            self.len() as u64 <= limits.zset_max_listpack_entries
                && u64::from(longest.unwrap_or(0)) <= limits.zset_max_listpack_value
                && room <= Listpack::MAX_BYTES
        };
        let packed = |scores| Packed::from_sorted(self.iter(), room, scores);
        if fits(limits) {
            return is_distinct(&self).then(|| SortedSet(Form::Packed(packed(Scores::Portable))));
        }
        if fits(&limits_of_few(limits)) {
            return is_distinct(&self).then(|| SortedSet(Form::Few(packed(Scores::Exact))));
        }
        let members = self
            .iter()
            .map(|(score, bytes)| (Text::Bytes(bytes), score));
        let indexed = Indexed::from_distinct(members, seed)?;
        Some(SortedSet(Form::Indexed(ThinBox::new(indexed))))
    }

    fn is_distinct(&self) -> bool {
        let mut members: Vec<&[u8]> = self.iter().map(|(_, member)| member).collect();
        members.sort_unstable();
        members.windows(2).all(|pair| pair[0] != pair[1])
    }
}
