//! Search positions. A position lies between two members, or at an end.

use super::entries::Entries;
use super::member::MemberRef;
use super::name;

/// Search position in the order of members.
pub trait Probe {
    /// True if the member is before the position.
    fn follows(&self, member: MemberRef<'_>) -> bool;

    /// Returns the number of `entries` before the position. The first `from` entries are known to be before it.
    fn position<const N: usize>(&self, from: usize, entries: &Entries<N>) -> usize;
}

/// Position directly before or after the member with this score and these bytes.
#[derive(Clone, Copy, Debug)]
pub struct Key<'k> {
    /// Score of the member.
    pub score: f64,
    /// Bytes of the member's [`name`].
    pub bytes: &'k [u8],
    /// True for the position after the member.
    pub through: bool,
}

/// Position before or after all members with a score.
#[derive(Clone, Copy, Debug)]
pub struct ScoreBound {
    /// Score of the members.
    pub score: f64,
    /// True for the position after them.
    pub through: bool,
}

/// Position before or after a member with these bytes. Only valid in sets in which all members have the same score.
#[derive(Clone, Copy, Debug)]
pub struct LexBound<'k> {
    /// Bytes of the member's [`name`].
    pub bytes: &'k [u8],
    /// True for the position after the member.
    pub through: bool,
}

impl<'k> Key<'k> {
    /// Position directly after a member.
    #[inline]
    pub(super) fn after(member: MemberRef<'k>) -> Key<'k> {
        Key {
            score: member.score(),
            bytes: member.bytes(),
            through: true,
        }
    }

    /// The position among the members with the same score.
    #[inline]
    fn among_equals(&self) -> LexBound<'k> {
        LexBound {
            bytes: self.bytes,
            through: self.through,
        }
    }
}

impl Probe for Key<'_> {
    #[inline]
    fn follows(&self, member: MemberRef<'_>) -> bool {
        let score = member.score();
        if score == self.score {
            self.among_equals().follows(member)
        } else {
            score < self.score
        }
    }

    #[inline]
    fn position<const N: usize>(&self, from: usize, entries: &Entries<N>) -> usize {
        let scores = entries.scores();
        let below = partition(from, scores.len(), |at| scores[at] < self.score);
        if scores.get(below).is_none_or(|score| *score != self.score) {
            return below;
        }
        let equal = partition(below, scores.len(), |at| scores[at] <= self.score);
        partition(below, equal, |at| {
            self.among_equals().follows(entries.member(at))
        })
    }
}

impl Probe for ScoreBound {
    #[inline]
    fn follows(&self, member: MemberRef<'_>) -> bool {
        let score = member.score();
        (score < self.score) | (self.through & (score == self.score))
    }

    #[inline]
    fn position<const N: usize>(&self, from: usize, entries: &Entries<N>) -> usize {
        let scores = entries.scores();
        if self.through {
            partition(from, scores.len(), |at| scores[at] <= self.score)
        } else {
            partition(from, scores.len(), |at| scores[at] < self.score)
        }
    }
}

impl Probe for LexBound<'_> {
    #[inline]
    fn follows(&self, member: MemberRef<'_>) -> bool {
        let order = name::compare(member.bytes(), self.bytes);
        order.is_lt() | (self.through & order.is_eq())
    }

    #[inline]
    fn position<const N: usize>(&self, from: usize, entries: &Entries<N>) -> usize {
        partition(from, entries.len(), |at| self.follows(entries.member(at)))
    }
}

/// Binary search for the first index in `low..high` for which `before` returns false. The loop selects each half
/// without a branch, because the processor could not predict it.
#[inline]
pub(super) fn partition(low: usize, high: usize, before: impl Fn(usize) -> bool) -> usize {
    let (mut low, mut size) = (low, high.saturating_sub(low));
    while size > 0 {
        let half = size / 2;
        let is_before = before(low + half);
        low = if is_before { low + half + 1 } else { low };
        size = if is_before { size - half - 1 } else { half };
    }
    low
}

#[cfg(test)]
mod tests {
    use super::partition;

    #[test]
    fn partition_finds_every_boundary() {
        for high in 0..70 {
            for low in 0..=high {
                for boundary in low..=high {
                    assert_eq!(partition(low, high, |at| at < boundary), boundary);
                }
            }
        }
    }
}
