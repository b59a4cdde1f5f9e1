//! Point-in-time reads of large sorted sets; see [`crate::table::past`]. They return members in descending order, which
//! is the order in snapshot files.
//!
//! The reader's position is the last member that it reached. Lower members are ahead of the reader. A new score can
//! move a member past this position in either direction, so both the old and the new score are checked.
//! Members are identified by their [`name`](crate::ranked::name).

use super::{Form, SortedSet};
use crate::packed::text::Text;
use crate::ranked::member::MemberBox;
use crate::ranked::name::{compare, text_of};
use crate::ranked::{Key, Tree};
use crate::table::HashSeed;
use crate::table::past::Former;

/// Maximum number of members that one call passes to the reader, besides saved copies.
const BATCH: usize = 64;

/// State of a point-in-time read.
pub(super) struct Past {
    /// Number of members that the reader has not received yet.
    left: usize,
    /// Last member that the reader reached, with its score.
    at: Option<(f64, Box<[u8]>)>,
    former: Former<MemberBox>,
}

impl Past {
    /// Starts a read of a sorted set that has `len` members now.
    pub(super) fn of(len: usize, seed: HashSeed) -> Past {
        Past {
            left: len,
            at: None,
            former: Former::new(seed),
        }
    }

    pub(super) fn left(&self) -> usize {
        self.left
    }

    pub(super) fn bytes(&self) -> usize {
        self.former.bytes()
    }

    fn is_ahead(&self, score: f64, member: &[u8]) -> bool {
        self.at.as_ref().is_none_or(|(lowest, last)| {
            score < *lowest || (score == *lowest && compare(member, last).is_lt())
        })
    }

    /// Records that a member is about to be added, removed, or given another score.
    #[cold]
    pub(super) fn note(&mut self, member: &[u8], old: Option<f64>, new: Option<f64>) {
        let ahead = |score: &f64| self.is_ahead(*score, member);
        let (old, new) = (old.filter(ahead), new.filter(ahead));
        if old.or(new).is_some() {
            let copy = || old.map(|score| MemberBox::new(score, member));
            self.former.note(member, copy);
            if new.is_none() {
                self.former.pass(member);
            }
        }
    }

    /// Passes some members to `reader`. Returns true if there are more.
    pub(super) fn read_some(&mut self, tree: &Tree, reader: &mut dyn FnMut(Text<'_>, f64)) -> bool {
        self.left -= self
            .former
            .read_some(&mut |copy| reader(copy.text(), copy.score()));
        let ahead = self.at.as_ref().map_or(tree.len(), |(score, bytes)| {
            let (score, through) = (*score, false);
            tree.rank(&Key {
                score,
                bytes,
                through,
            })
        });
        let mut last = None;
        for member in tree.walk_back(0..ahead).take(BATCH) {
            let (score, member) = (member.score(), member.bytes());
            if self.former.pass(member) {
                self.left -= 1;
                reader(text_of(member), score);
            }
            last = Some((score, member));
        }
        if let Some((score, member)) = last {
            self.at = Some((score, member.into()));
        }
        let has_more = ahead > BATCH || !self.former.is_drained();
        assert!(
            has_more || self.left == 0,
            "{} members were not passed to the reader",
            self.left
        );
        has_more
    }
}

impl SortedSet {
    /// Passes some members of the point-in-time read to `reader`. The order is descending, except for members that have
    /// changed since the read began. Returns true if there are more; otherwise the read has ended.
    pub fn read_past(&mut self, reader: &mut dyn FnMut(Text<'_>, f64)) -> bool {
        match &mut self.0 {
            Form::Indexed(indexed) => indexed.read_past(reader),
            Form::Packed(_) | Form::Few(_) => false,
        }
    }
}
