//! Locks on large values that a snapshot has saved only in part. Only commands that would move such a value
//! elsewhere have to wait, see [`takes_elsewhere`].
//!
//! The shard reserves the key for the snapshot when the first such command arrives. That command and all later ones on
//! the key then wait in order. This is rare, as the server holds such a command of a client back until the value is saved.
//!
//! Invariant: a key is reserved only if it is not locked. A command under a transaction's locks may change the value at
//! once; the rest of the old value is saved first.

use super::block::{Block, OpKind};
use super::core::Core;
use super::lock_table::Holder;
use super::participant::Participant;
use crate::command::args::Args;
use crate::command::spec::Command;
use crate::command::table::table;
use crate::command::value_use::takes_elsewhere;
use crate::keyspace::key::Key;
use crate::shard::DbIndex;
use crate::time::UnixMillis;

/// A key that is reserved for the snapshot.
pub(super) struct SnapshotReservation {
    db: DbIndex,
    key: Box<[u8]>,
    holder: Holder,
}

impl Participant {
    /// True if a command may move a value that the snapshot has saved only in part.
    #[inline]
    pub(super) fn awaits_snapshot(&self, row: &Command, db: DbIndex, args: &Args<'_>) -> bool {
        self.shard.is_walking() && !self.keys_awaiting_snapshot(row, db, args).is_empty()
    }

    fn keys_awaiting_snapshot<'a>(
        &self,
        row: &Command,
        db: DbIndex,
        args: &'a Args<'_>,
    ) -> Vec<&'a [u8]> {
        let mut kept = Vec::new();
        for spec in row.keys.iter().filter(|spec| takes_elsewhere(row, spec)) {
            spec.each(args, &mut |at| {
                let key = Key::new(args.at(at), self.shard.seed());
                if self.shard.database(db).owes_to_walk(key) {
                    kept.push(args.at(at));
                }
            });
        }
        kept
    }

    /// Reserves the keys whose values these operations may move before the snapshot has saved them.
    pub(super) fn reserve_for_snapshot(&mut self, block: &Block, first: usize, count: usize) {
        for op in &block.ops[first..first + count] {
            let args = block.args(op);
            let command = match op.kind {
                OpKind::Run(command)
                | OpKind::RunHeld(command)
                | OpKind::Script(command)
                | OpKind::TryBlocking { command, .. } => command,
                // There is a gather for each key. Without this test, each would look at all keys.
                OpKind::Gather { command, key, .. }
                    if self.is_unsaved_and_free(op.db, args.at(key as usize)) =>
                {
                    command
                }
                _ => continue,
            };
            for key in self.keys_awaiting_snapshot(table().row(command), op.db, &args) {
                self.keep(op.db, key);
            }
        }
    }

    fn is_unsaved_and_free(&self, db: DbIndex, key: &[u8]) -> bool {
        self.shard
            .is_kept_for_walk(db, Key::new(key, self.shard.seed()))
            && !self.locks.is_held(self.lock_key(key))
    }

    fn keep(&mut self, db: DbIndex, key: &[u8]) {
        let lock = self.lock_key(key);
        if self.locks.is_held(lock) {
            return;
        }
        let holder = Holder(self.next_passing);
        self.next_passing += 1;
        self.locks.reserve(holder, lock, self.message_position());
        let key_in_table = Key::new(key, self.shard.seed());
        self.shard.database_mut(db).prioritize_in_walk(key_in_table);
        let key = key.into();
        self.snapshot_reservations
            .push(SnapshotReservation { db, key, holder });
    }

    /// Releases the keys whose values the snapshot has saved.
    fn release_snapshot_reservations(&mut self, now: UnixMillis) {
        let (shard, seed) = (&self.shard, self.shard.seed());
        // The borrower may be waiting for a command that waits here. That one then saves its value at once.
        let is_stuck = shard.walk_awaits_loan();
        let is_over = |kept: &mut SnapshotReservation| {
            is_stuck || !shard.is_kept_for_walk(kept.db, Key::new(&kept.key, seed))
        };
        let over: Vec<SnapshotReservation> =
            self.snapshot_reservations.extract_if(.., is_over).collect();
        if !over.is_empty() {
            self.shard.meter.start();
            self.end(over.iter().map(|kept| kept.holder), now);
        }
    }
}

impl Core {
    /// True if a command waits until the snapshot has saved a value.
    pub fn has_snapshot_reservations(&self) -> bool {
        !self.participant.snapshot_reservations.is_empty()
    }

    /// Saves some of the shard's entries, or a part of one, see [`crate::shard::Shard::walk_some`]. Returns true if
    /// there are more.
    pub fn walk_some(&mut self, now: UnixMillis) -> bool {
        let has_more = self.participant.shard.walk_some();
        if !self.participant.snapshot_reservations.is_empty() {
            self.participant.release_snapshot_reservations(now);
            self.collect_late();
        }
        has_more
    }
}
