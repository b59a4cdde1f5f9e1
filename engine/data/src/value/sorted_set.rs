//! Sorted sets: members with scores, in the order of (score, bytes).
//!
//! A small sorted set is a listpack of alternating members and scores ("listpack"). With more than
//! `zset-max-listpack-entries` members, or a member longer than `zset-max-listpack-value` bytes, it becomes a table by
//! member and a tree by rank. Its encoding is then "skiplist", the name of Redis's large form. It never becomes small
//! again. A set of a few members with a long one also reports "skiplist", as in Redis, but stays packed.
//!
//! Scores are never NaN. Ranges of scores and members are converted to ranges of ranks: [`SortedSet::ranks_by_score`]
//! finds the scores from 3 to 5, for example, and [`SortedSet::walk`] iterates over them. So the length of a reply is
//! known in advance, and skipping an offset takes no time.

mod addition;
mod draft;
mod indexed;
#[cfg(test)]
mod model;
mod packed;
mod past;
mod range;
mod walk;

use super::collection::Collection;
use crate::defrag::Mover;
use crate::limits::Limits;
use crate::packed::listpack::Listpack;
use crate::packed::text::Text;
use crate::ranked::member::MemberBox;
use crate::table::HashSeed;
use crate::table::ahead::Prefetch;
use crate::table::past::PastReads;
use crate::thin::ThinBox;
use crate::value::Encoding;
use indexed::Indexed;
use packed::{Packed, Scores, limits_of_few};
use std::fmt;
use std::ops::Range;

pub use addition::{Added, Addition, Comparison, Condition, NotANumber};
pub use draft::Draft;
pub use range::{LexEnd, LexRange, ScoreRange};
pub use walk::Walk;

/// Sorted set value.
#[derive(Clone)]
pub struct SortedSet(Form);

#[derive(Clone)]
enum Form {
    Packed(Packed),
    /// A few members, of which one is or was too long for Redis's listpack. Outside the process it is a skiplist.
    Few(Packed),
    Indexed(ThinBox<Indexed>),
}

impl Prefetch for SortedSet {
    #[inline]
    fn prefetch(&self, members: &[&[u8]]) {
        if let Form::Indexed(indexed) = &self.0 {
            indexed.prefetch(members);
        }
    }
}

impl SortedSet {
    /// Seed of its table, if it has one. Cursors of ZSCAN depend on it.
    pub fn table_seed(&self) -> Option<HashSeed> {
        match &self.0 {
            Form::Indexed(indexed) => Some(indexed.seed()),
            Form::Packed(_) | Form::Few(_) => None,
        }
    }

    /// Creates a sorted set from a listpack of alternating members and scores. Returns None if the listpack is invalid,
    /// not in order, or contains a member twice.
    pub fn from_listpack(pack: Listpack, limits: &Limits, seed: HashSeed) -> Option<Self> {
        let packed = Packed::from_listpack(pack)?;
        let is_small = packed.len() as u64 <= limits.zset_max_listpack_entries
            && packed.longest() as u64 <= limits.zset_max_listpack_value;
        let mut set = SortedSet(Form::Packed(packed));
        if !is_small {
            set.convert(seed);
        }
        Some(set)
    }

    /// Returns the listpack of a sorted set that has this encoding.
    pub fn listpack(&self) -> Option<&Listpack> {
        match &self.0 {
            Form::Packed(packed) => Some(packed.listpack()),
            Form::Few(_) | Form::Indexed(_) => None,
        }
    }

    /// Returns the score of a member.
    #[inline]
    pub fn score(&self, member: &[u8]) -> Option<f64> {
        match &self.0 {
            Form::Packed(packed) | Form::Few(packed) => packed.score(member),
            Form::Indexed(indexed) => indexed.score(member),
        }
    }

    /// As [`SortedSet::score`], prepared for this number of members.
    pub fn lookup(&self, searches: usize) -> impl FnMut(&[u8]) -> Option<f64> {
        let mut finder = self.listpack().map(|pack| pack.finder(searches, 1));
        move |member| match &mut finder {
            Some(finder) => finder.after(member)?.next().map(packed::stored_score),
            None => self.score(member),
        }
    }

    /// Prepares for adding `members` members. Converts the set to the large form if they are too many for a listpack.
    pub fn expect(&mut self, members: usize, limits: &Limits, seed: HashSeed) {
        if members as u64 > limits.zset_max_listpack_entries {
            self.convert(seed);
        }
    }

    /// Adds a member or changes its score, as `addition` specifies. Invariant: `score` is not NaN. Returns an error if
    /// the sum of the old score and an increment is NaN.
    #[inline]
    pub fn add(
        &mut self,
        score: f64,
        member: &[u8],
        addition: Addition,
        limits: &Limits,
        seed: HashSeed,
    ) -> Result<Added, NotANumber> {
        debug_assert!(!score.is_nan(), "scores are never NaN");
        loop {
            match &mut self.0 {
                Form::Packed(packed) => {
                    if let Some(added) =
                        packed.add(score, member, addition, limits, Scores::Portable)?
                    {
                        return Ok(added);
                    }
                    // The next round converts the set if it is too large for that form, too.
                    self.0 = Form::Few(std::mem::take(packed));
                }
                Form::Few(packed) => {
                    let limits = &limits_of_few(limits);
                    if let Some(added) =
                        packed.add(score, member, addition, limits, Scores::Exact)?
                    {
                        return Ok(added);
                    }
                    self.convert(seed);
                }
                Form::Indexed(indexed) => return indexed.add(score, member, addition),
            }
        }
    }

    /// Sets the score of a member, which is added if it is new. Invariant: `score` is not NaN.
    pub fn insert(&mut self, score: f64, member: &[u8], limits: &Limits, seed: HashSeed) {
        // The result is always Ok, because only increments can fail.
        let _ = self.add(score, member, Addition::default(), limits, seed);
    }

    /// Removes a member and returns its score.
    #[inline]
    pub fn remove(&mut self, member: &[u8]) -> Option<f64> {
        match &mut self.0 {
            Form::Packed(packed) | Form::Few(packed) => packed.remove(member),
            Form::Indexed(indexed) => indexed.remove(member),
        }
    }

    /// Returns the rank of a member, starting with 0 for the lowest, and its score.
    #[inline]
    pub fn rank(&self, member: &[u8]) -> Option<(usize, f64)> {
        match &self.0 {
            Form::Packed(packed) | Form::Few(packed) => packed.rank(member),
            Form::Indexed(indexed) => indexed.rank(member),
        }
    }

    /// Returns the ranks of the members with scores in the range.
    #[inline]
    pub fn ranks_by_score(&self, range: &ScoreRange) -> Range<usize> {
        match &self.0 {
            Form::Packed(packed) | Form::Few(packed) => packed.ranks_by_score(range),
            Form::Indexed(indexed) => indexed.ranks_by_score(range),
        }
    }

    /// Returns the ranks of the members in the range. All members must have the same score, otherwise the result is
    /// arbitrary.
    #[inline]
    pub fn ranks_by_lex(&self, range: &LexRange<'_>) -> Range<usize> {
        match &self.0 {
            Form::Packed(packed) | Form::Few(packed) => packed.ranks_by_lex(range),
            Form::Indexed(indexed) => indexed.ranks_by_lex(range),
        }
    }

    /// Iterates over the members with these ranks and their scores, in ascending order. Ranks beyond the last member
    /// are ignored.
    #[inline]
    pub fn walk(&self, ranks: Range<usize>) -> Walk<'_> {
        match &self.0 {
            Form::Packed(packed) | Form::Few(packed) => Walk::Packed(packed.walk(ranks)),
            Form::Indexed(indexed) => Walk::Indexed(indexed.tree().walk(ranks)),
        }
    }

    /// Like [`SortedSet::walk`], in descending order.
    #[inline]
    pub fn walk_back(&self, ranks: Range<usize>) -> Walk<'_> {
        match &self.0 {
            Form::Packed(packed) | Form::Few(packed) => Walk::Packed(packed.walk_back(ranks)),
            Form::Indexed(indexed) => Walk::Indexed(indexed.tree().walk_back(ranks)),
        }
    }

    /// Iterates over all members and their scores in ascending order.
    pub fn iter(&self) -> Walk<'_> {
        self.walk(0..self.len())
    }

    /// Returns the member with this rank and its score.
    pub fn select(&self, rank: usize) -> Option<(Text<'_>, f64)> {
        self.walk(rank..rank.saturating_add(1)).next()
    }

    /// Removes the members with these ranks. Returns how many it removed.
    pub fn remove_ranks(&mut self, ranks: Range<usize>) -> usize {
        match &mut self.0 {
            Form::Packed(packed) | Form::Few(packed) => packed.remove_ranks(ranks),
            Form::Indexed(indexed) => indexed.remove_ranks(ranks, drop),
        }
    }

    /// Removes the members with these ranks, and returns them without a copy. Invariant: [`SortedSet::is_indexed`].
    pub fn take_ranks(&mut self, ranks: Range<usize>) -> TakenMembers {
        let Form::Indexed(indexed) = &mut self.0 else {
            unreachable!("only the large form has separate members")
        };
        let mut members = Vec::with_capacity(ranks.len());
        indexed.remove_ranks(ranks, |member| members.push(member));
        TakenMembers(members)
    }

    /// Reverses [`SortedSet::take_ranks`].
    pub fn put_back(&mut self, members: TakenMembers, limits: &Limits, seed: HashSeed) {
        for member in members.0 {
            let (score, text) = (member.get().score(), member.get().text());
            text.with_bytes(|bytes| self.insert(score, bytes, limits, seed));
        }
    }

    /// Visits about `count` members and returns the next cursor, as SCAN does. A scan starts and ends with cursor 0. A small set
    /// is visited in one step.
    pub fn scan(&self, cursor: u64, count: u64, visit: &mut dyn FnMut(Text<'_>, f64)) -> u64 {
        match &self.0 {
            Form::Packed(_) | Form::Few(_) => {
                self.iter().for_each(|(member, score)| visit(member, score));
                0
            }
            Form::Indexed(indexed) => indexed.scan(cursor, count, visit),
        }
    }

    /// True if the set has the large form, in which lookups by member and by rank do not search through the other
    /// members.
    pub fn is_indexed(&self) -> bool {
        matches!(self.0, Form::Indexed(_))
    }

    /// Packs the members if they are few, without a change of the encoding. That restores a set whose encoding was
    /// "skiplist" although it had no [`SortedSet::table_seed`].
    pub fn pack_if_few(&mut self) {
        let Form::Indexed(indexed) = &self.0 else {
            return;
        };
        let limits = limits_of_few(&Limits::default());
        let is_short = |member: Text<'_>| member.len() as u64 <= limits.zset_max_listpack_value;
        if indexed.len() as u64 <= limits.zset_max_listpack_entries
            && self.iter().all(|(member, _)| is_short(member))
        {
            let mut draft = Draft::with_capacity(indexed.len());
            for (member, score) in self.iter() {
                member.with_bytes(|bytes| draft.push(score, bytes));
            }
            let packed = Packed::from_sorted(draft.iter(), indexed.allocated(), Scores::Exact);
            self.0 = Form::Few(packed);
        }
    }

    fn convert(&mut self, seed: HashSeed) {
        if let Form::Packed(packed) | Form::Few(packed) = &self.0 {
            let members = packed.walk(0..packed.len());
            self.0 = Form::Indexed(ThinBox::new(Indexed::from_sorted(members, seed)));
        }
    }
}

/// The result of [`SortedSet::take_ranks`].
pub struct TakenMembers(Vec<MemberBox>);

impl TakenMembers {
    /// Their approximate memory in bytes.
    pub fn allocated(&self) -> usize {
        self.0
            .iter()
            .map(|member| size_of::<MemberBox>() + member.get().allocated())
            .sum()
    }
}

impl fmt::Debug for TakenMembers {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} members", self.0.len())
    }
}

impl Default for SortedSet {
    fn default() -> Self {
        SortedSet(Form::Packed(Packed::default()))
    }
}

impl Collection for SortedSet {
    #[inline]
    fn len(&self) -> usize {
        match &self.0 {
            Form::Packed(packed) | Form::Few(packed) => packed.len(),
            Form::Indexed(indexed) => indexed.len(),
        }
    }

    fn encoding(&self) -> Encoding {
        match &self.0 {
            Form::Packed(_) => Encoding::Listpack,
            Form::Few(_) | Form::Indexed(_) => Encoding::Skiplist,
        }
    }

    fn allocated(&self) -> usize {
        match &self.0 {
            Form::Packed(packed) | Form::Few(packed) => packed.listpack().allocated(),
            Form::Indexed(indexed) => indexed.allocated(),
        }
    }

    #[inline]
    fn first_address(&self) -> *const u8 {
        match &self.0 {
            Form::Packed(packed) | Form::Few(packed) => packed.listpack().address(),
            Form::Indexed(indexed) => indexed.pointer().cast(),
        }
    }

    fn release_some(&mut self, elements: usize) -> bool {
        match &mut self.0 {
            Form::Packed(_) | Form::Few(_) => true,
            Form::Indexed(indexed) => indexed.release_some(elements),
        }
    }

    fn defrag(&mut self, cursor: u64, mover: &mut Mover<'_>) -> u64 {
        match &mut self.0 {
            Form::Packed(packed) | Form::Few(packed) => packed.defrag(mover),
            Form::Indexed(indexed) => {
                if cursor == 0 {
                    indexed.defrag_box(mover);
                }
                indexed.defrag(cursor, mover)
            }
        }
    }

    fn past_reads(&self) -> Option<&dyn PastReads> {
        match &self.0 {
            Form::Indexed(indexed) => Some(&**indexed),
            Form::Packed(_) | Form::Few(_) => None,
        }
    }

    fn past_reads_mut(&mut self) -> Option<&mut dyn PastReads> {
        match &mut self.0 {
            Form::Indexed(indexed) => Some(&mut **indexed),
            Form::Packed(_) | Form::Few(_) => None,
        }
    }
}

impl fmt::Debug for SortedSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}
