//! The one time at which all commands under a transaction's locks run, on all shards. They agree on which keys have
//! expired, and equal lifetimes end in the same millisecond.
//!
//! Each shard reports the time at which it has granted its locks, and the transaction takes the latest. So its time is
//! not before that of any earlier command on its keys, however long it has waited. Each later hop carries that time.
//!
//! Invariants:
//! - No key expires between a command's read and its write. The log would have the deletion first, and a replica another
//!   result. A single command reads with each grant, before its time is known. So a shard puts these reads off until the next
//!   hop if one of their keys can expire.
//! - No watched key has expired at the time of its EXEC.
//! - The command of a blocked client has the time at which a shard found it ready.

use super::block::{Block, Op, OpKind, ReplyTo, TransactionId};
use super::core::Core;
use super::participant::Participant;
use super::transaction::{Stage, Transaction, Unit};
use crate::command::spec::Arity;
use crate::command::traits::Traits;
use crate::keyspace::key::Key;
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

impl Unit {
    fn is_timed(&self) -> bool {
        self.row().is_some_and(|row| {
            row.has(Traits::TIMED)
                || row.has(Traits::TIMED_BY_OPTIONS)
                    && matches!(row.arity, Arity::AtLeast(least) if self.args.as_args().len() > least)
        })
    }
}

impl Transaction {
    /// True if its commands must wait for all locks. In one hop, an idle shard would renew a key whose twin a busy shard
    /// finds expired, or give a blocked client an element that expires before the transaction ends.
    pub(super) fn needs_one_time(&self) -> bool {
        !self.caller.applies() && self.units.iter().any(Unit::is_timed)
    }

    /// Takes the time at which a shard has granted its locks, and the first expiry of the watched keys there.
    pub(super) fn take_time_of_grant(
        &mut self,
        now: UnixMillis,
        watched_until: Option<UnixMillis>,
    ) {
        self.now = self.now.max(now);
        self.watched_until = earlier(self.watched_until, watched_until);
        self.clean &= self.watched_until.is_none_or(|expiry| self.now < expiry);
    }
}

impl Participant {
    /// True if `op` gathers a key that has an expiry, or fields with one.
    pub(super) fn gathers_expiring_key(&self, block: &Block, op: &Op) -> bool {
        const END_OF_TIME: UnixMillis = UnixMillis(i64::MAX);
        let OpKind::Gather { key, .. } = op.kind else {
            return false;
        };
        let args = block.args(op);
        let key = Key::new(args.at(key as usize), self.shard.seed());
        self.shard.database(op.db).get(key).is_some_and(|entry| {
            entry.expiry().is_some()
                || entry.cold().map_or_else(
                    || entry.has_due_fields(END_OF_TIME),
                    |cold| cold.may_have_due_fields(END_OF_TIME),
                )
        })
    }
}

impl Core {
    /// Asks again for the gathers that shards have put off, now that the time is known.
    pub(super) fn gather_unread(&mut self, transaction: &mut Transaction) {
        for shard in std::mem::take(&mut transaction.unread) {
            self.send_gathers(transaction, 0, Some(shard));
        }
        transaction.stage = Stage::Running {
            next: 1,
            gathering: true,
        };
    }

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
