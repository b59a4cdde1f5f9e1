//! Determines whether the commands that were under way on a core at some moment have ended.

use super::core::Core;

/// The transactions that a core had begun at some moment, and the locks that were requested on its shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Begun {
    transactions: u64,
    locks: i64,
}

impl Core {
    /// The work that has begun until now.
    #[inline]
    pub fn begun(&self) -> Begun {
        Begun {
            transactions: self.next_transaction,
            locks: self.participant.locks.requested(),
        }
    }

    /// True if a transaction or a lock has not ended.
    #[inline]
    pub fn has_unfinished(&self) -> bool {
        !self.transactions.is_empty() || !self.participant.locks.is_empty()
    }

    /// True if a part of this work has not ended.
    pub fn is_unfinished(&self, begun: Begun) -> bool {
        self.participant.locks.has_any_of_first(begun.locks)
            || self.transactions.keys().any(|id| id.0 < begun.transactions)
    }
}
