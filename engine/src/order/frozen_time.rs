//! The one time at which all commands under a transaction's locks run, on all shards. They agree on which keys have
//! expired, and equal lifetimes end in the same millisecond.
//!
//! Each shard reports the time at which it has granted its locks, and the transaction takes the latest. So its time is
//! not before that of any earlier command on its keys, however long it has waited. Each later hop carries that time.
//!
//! Invariants:
//! - No key expires between a command's read and its write. The log would have the deletion first, and a replica another
//!   result. A single command reads with each grant, so it takes the earliest of their times instead.
//! - No watched key has expired at the time of its EXEC.
//! - The command of a blocked client has the time at which a shard found it ready.

use super::block::{Block, Op, ReplyTo, TransactionId};
use super::core::Core;
use super::transaction::Transaction;
use crate::time::UnixMillis;

/// The time of a hop's operations in a block.
#[derive(Debug)]
pub(super) struct HopTime {
    transaction: TransactionId,
    /// Index after the hop's last operation.
    end: usize,
    now: UnixMillis,
}

/// The earlier of two expiries. `None` stands for never.
pub(super) fn earlier(one: Option<UnixMillis>, other: Option<UnixMillis>) -> Option<UnixMillis> {
    one.into_iter().chain(other).min()
}

impl Transaction {
    /// Takes the time at which a shard has granted its locks, and the first expiry of the watched keys there.
    pub(super) fn take_time_of_grant(
        &mut self,
        now: UnixMillis,
        watched_until: Option<UnixMillis>,
    ) {
        let is_first_grant = self.now == UnixMillis::default();
        self.now = if self.gathers_first() && !is_first_grant {
            self.now.min(now)
        } else {
            self.now.max(now)
        };
        self.watched_until = earlier(self.watched_until, watched_until);
        self.clean &= self.watched_until.is_none_or(|expiry| self.now < expiry);
    }
}

impl Core {
    /// Gives the transaction's time to the hop that was just collected.
    pub(super) fn freeze_time(&mut self, transaction: &Transaction) {
        for shard in &transaction.locked {
            if self.requests.last_for(*shard).and_then(transaction_of) == Some(transaction.id) {
                let block = &mut self.requests[*shard];
                block.hop_times.push(HopTime {
                    transaction: transaction.id,
                    end: block.ops.len(),
                    now: transaction.now,
                });
            }
        }
    }
}

impl Block {
    /// The time of the transaction that has sent the operation `index` under its locks.
    pub(super) fn frozen_time(&self, index: usize) -> Option<UnixMillis> {
        let earlier = self.hop_times.partition_point(|hop| hop.end <= index);
        let hop = self.hop_times.get(earlier)?;
        (transaction_of(&self.ops[index]) == Some(hop.transaction)).then_some(hop.now)
    }
}

fn transaction_of(op: &Op) -> Option<TransactionId> {
    match op.reply_to {
        ReplyTo::Transaction { id, .. } | ReplyTo::NobodyOf { id, .. } => Some(id),
        _ => None,
    }
}
