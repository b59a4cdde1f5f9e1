//! One period in which this server is the primary, and the part of its log that enough replicas have.
//!
//! Invariant: nothing is confirmed before replicas have acknowledged the stream in this period. So even a command that changes
//! nothing is not answered by a primary that was never elected.

use std::collections::VecDeque;
use std::num::NonZeroU32;

use crate::ReplicationOffset;
use engine::order::LogPosition;

/// Largest number of unconfirmed batches that are remembered separately. Later ones are confirmed together.
const MOST_BATCHES: usize = 4096;

/// Number of a [`Reign`].
pub type ReignNumber = NonZeroU32;

/// Fate of a reply that waits for replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It may be sent.
    Confirmed,
    /// Acknowledgements may still arrive.
    Open,
    /// This server is no longer the primary that ran the write.
    Failed,
}

/// A period in which this server is the primary of its members.
#[derive(Debug)]
pub struct Reign {
    /// Tells this period from earlier and later ones.
    pub number: ReignNumber,
    /// Unconfirmed batches: the stream up to the offset holds all writes below the log position.
    batches: VecDeque<(ReplicationOffset, LogPosition)>,
    /// Enough replicas have all writes below this position.
    confirmed: Option<LogPosition>,
    /// Fate of replies to all other writes.
    pub rest: Fate,
}

impl Reign {
    /// The period that follows `former`.
    pub fn after(former: Option<&Reign>) -> Reign {
        let next = former.and_then(|former| former.number.checked_add(1));
        Reign {
            number: next.unwrap_or(NonZeroU32::MIN),
            batches: VecDeque::new(),
            confirmed: None,
            rest: Fate::Open,
        }
    }

    /// True if no position of the log was recorded yet.
    pub fn is_blank(&self) -> bool {
        self.batches.is_empty() && self.confirmed.is_none()
    }

    /// Records that the stream up to `offset` holds all writes below the position `below`.
    pub fn record(&mut self, offset: ReplicationOffset, below: LogPosition) {
        let last = self.batches.back().copied();
        debug_assert!(last.is_none_or(|last| last.0 <= offset && last.1 <= below));
        if self.batches.len() == MOST_BATCHES || last.is_some_and(|last| last.0 == offset) {
            self.batches.pop_back();
        }
        self.batches.push_back((offset, below));
    }

    /// Records that enough replicas have the stream up to `offset`; 0 stands for no acknowledgement. Returns true if that confirms
    /// more of the log.
    pub fn confirm(&mut self, offset: ReplicationOffset) -> bool {
        if offset == ReplicationOffset::default() {
            return false;
        }
        let count = self.batches.partition_point(|batch| batch.0 <= offset);
        let last = self.batches.drain(..count).next_back();
        self.confirmed = self.confirmed.max(last.map(|batch| batch.1));
        count > 0
    }

    /// Fate of a reply about writes of the period `number`, up to and including the position `shipped`.
    pub fn fate(&self, number: ReignNumber, shipped: Option<LogPosition>) -> Fate {
        match self.confirmed {
            _ if number != self.number => Fate::Failed,
            Some(below) if shipped < Some(below) => Fate::Confirmed,
            _ => self.rest,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::order::Stamp;

    fn position(stamp: u64) -> LogPosition {
        LogPosition::after_all_local(Stamp(stamp))
    }

    #[test]
    fn replies_wait_for_the_offset_of_their_batch() {
        let mut reign = Reign::after(None);
        let fate = |reign: &Reign, shipped| reign.fate(reign.number, Some(position(shipped)));
        reign.record(ReplicationOffset(10), position(5));
        reign.record(ReplicationOffset(20), position(8));
        assert!(!reign.confirm(ReplicationOffset(9)));
        assert_eq!(fate(&reign, 4), Fate::Open);
        assert!(reign.confirm(ReplicationOffset(19)));
        assert_eq!(fate(&reign, 4), Fate::Confirmed);
        assert_eq!(fate(&reign, 5), Fate::Open);
        reign.rest = Fate::Failed;
        assert_eq!(fate(&reign, 4), Fate::Confirmed);
        assert_eq!(fate(&reign, 5), Fate::Failed);
    }

    #[test]
    fn an_empty_log_needs_an_acknowledgement_too() {
        let mut reign = Reign::after(None);
        reign.record(ReplicationOffset(0), position(1));
        assert!(!reign.confirm(ReplicationOffset(0)));
        assert_eq!(reign.fate(reign.number, None), Fate::Open);
        assert!(reign.confirm(ReplicationOffset(1)));
        assert_eq!(reign.fate(reign.number, None), Fate::Confirmed);
    }

    #[test]
    fn a_later_period_confirms_nothing_of_an_earlier_one() {
        let former = Reign::after(None);
        let mut reign = Reign::after(Some(&former));
        reign.record(ReplicationOffset(10), position(5));
        reign.confirm(ReplicationOffset(10));
        assert_eq!(reign.fate(former.number, Some(position(1))), Fate::Failed);
    }

    #[test]
    fn silent_replicas_cost_bounded_memory() {
        let mut reign = Reign::after(None);
        let last = 2 * MOST_BATCHES as u64;
        (1..=last).for_each(|at| reign.record(ReplicationOffset(at), position(at)));
        assert_eq!(reign.batches.len(), MOST_BATCHES);
        reign.confirm(ReplicationOffset(last - 1));
        assert_eq!(reign.confirmed, Some(position(MOST_BATCHES as u64 - 1)));
        reign.confirm(ReplicationOffset(last));
        assert_eq!(reign.confirmed, Some(position(last)));
    }
}
