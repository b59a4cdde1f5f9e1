//! Uncommitted writes of a script on one shard, committed or rolled back as a whole. A rollback is necessary if the
//! script turns out to need more keys than it has locked.
//!
//! ```text
//!   begin ──> commands ──> end, begin ──> commands ──> end, ..     other operations may run between end and begin
//!                                                          └──> commit: notifies and logs     or undo: restores all keys
//! ```
//!
//! Invariant: until commit or undo, no other operation accesses the keys that the script has changed. Either they are
//! locked, or the script runs without interruption.

use super::block::{Block, Op, OpKind, ReplyTo};
use super::lock_table::Holder;
use super::participant::Participant;
use crate::command::args::Args;
use crate::command::flags::Flags;
use crate::command::spec::Command;
use crate::command::table::table;
use crate::command::traits::Databases;
use crate::effect::log_position::LogPosition;
use crate::effect::notice::Notice;
use crate::effect::stream::LogStream;
use crate::shard::stats::ShardStats;
use crate::shard::undo_record::UndoRecord;
use crate::shard::waiting::KeyName;
use crate::shard::{DbIndex, Shard};
use crate::time::UnixMillis;

/// The answer of an operation that could not be undone, because a key holds too much to be copied. No reply looks like
/// it.
pub(super) const REFUSED: &[u8] = b"!";

/// A script's writes that may still be undone, and their effects that are held back.
#[derive(Default)]
pub(super) struct Uncommitted {
    /// Former contents of the keys. Between `begin` and `end` the shard holds the record.
    record: Option<Box<UndoRecord>>,
    /// Log entries of the script. Between `begin` and `end` this holds the entries of all others instead.
    log: LogStream,
    notices: Vec<Notice>,
    /// The keys with blocked clients that the script was the first to change.
    touched: Vec<KeyName>,
    changes: u64,
    more_elements: i64,
    stats: ShardStats,
    /// Counters of the shard at the last `begin`.
    before: Before,
}

#[derive(Clone, Copy, Default)]
struct Before {
    notices: usize,
    touched: usize,
    changes: u64,
    more_elements: i64,
    stats: ShardStats,
}

impl Uncommitted {
    /// Begins a series of the script's own operations.
    pub(super) fn begin(&mut self, shard: &mut Shard) {
        self.before = Before {
            notices: shard.notices_len(),
            touched: shard.waiting.touched_len(),
            changes: shard.changes,
            more_elements: shard.more_elements,
            stats: shard.stats,
        };
        self.exchange_log(shard);
        shard.begin_recording(self.record.take());
    }

    /// Ends the series; later operations are not the script's.
    pub(super) fn end(&mut self, shard: &mut Shard) {
        self.record = shard.end_recording();
        self.exchange_log(shard);
        if shard.has_notices() {
            self.notices
                .extend(shard.split_notices(self.before.notices));
        }
        let touched = (self.before.touched..).map_while(|index| shard.waiting.touched(index));
        self.touched
            .extend(touched.map(|touched| touched.name.clone()));
        debug_assert!(
            shard.changes >= self.before.changes,
            "the count of changes grows"
        );
        self.changes += shard.changes - self.before.changes;
        self.more_elements += shard.more_elements - self.before.more_elements;
        self.stats.add(shard.stats.since(self.before.stats));
    }

    /// True if the script has caused messages or notifications.
    pub(super) fn has_notices(&self) -> bool {
        !self.notices.is_empty()
    }

    /// Gives all log entries and notifications of the script this position.
    pub(super) fn move_to(&mut self, place: LogPosition) {
        self.log.move_to(place);
        for notice in &mut self.notices {
            notice.position.unit = place;
        }
    }

    fn exchange_log(&mut self, shard: &mut Shard) {
        let own = std::mem::take(&mut self.log);
        self.log = shard.log.exchange_stream(own);
    }

    /// Prepares the record for a command, see [`Shard::keep_for_command`]. Returns false if the command can't be undone.
    pub(super) fn keep(
        &mut self,
        shard: &mut Shard,
        row: &Command,
        db: DbIndex,
        args: &Args<'_>,
        key: Option<usize>,
    ) -> bool {
        if !row.flags.contains(Flags::WRITE) {
            return true;
        }
        if shard.is_recording() {
            return shard.keep_for_command(row, db, args, key);
        }
        shard.begin_recording(self.record.take());
        let is_kept = shard.keep_for_command(row, db, args, key);
        self.record = shard.end_recording();
        is_kept
    }

    /// Saves the old values for an operation of a block, see [`Uncommitted::keep`].
    fn keep_for(&mut self, shard: &mut Shard, block: &Block, op: &Op) -> bool {
        let (command, key) = match op.kind {
            OpKind::RunHeld(command) => (command, None),
            OpKind::Gather { command, key, .. } | OpKind::Apply { command, key } => {
                (command, Some(key as usize))
            }
            _ => return true,
        };
        self.keep(shard, table().row(command), op.db, &block.args(op), key)
    }

    /// Makes the writes permanent and visible: passes on log entries, notifications and the uses of watched and cached keys.
    pub(super) fn commit(self, shard: &mut Shard) {
        shard.log.append(self.log);
        shard.add_notices(self.notices);
        if let Some(record) = self.record {
            shard.report_held_uses(&record);
            shard.discard_record(record);
        }
    }

    /// Restores all keys and counters.
    pub(super) fn undo(self, shard: &mut Shard) {
        debug_assert!(
            shard.changes >= self.changes,
            "only what was counted is taken back"
        );
        // Keys serve their clients in the order of their changes, in which an undone change must have no place.
        let undone: hashbrown::HashSet<_, foldhash::fast::RandomState> =
            self.touched.iter().collect();
        for index in (0..shard.waiting.touched_len()).rev() {
            let touched = shard.waiting.touched(index);
            if touched.is_some_and(|touched| undone.contains(&touched.name)) {
                shard.waiting.check_off(index);
            }
        }
        let changes = shard.changes - self.changes;
        let more_elements = shard.more_elements - self.more_elements;
        if let Some(record) = self.record {
            shard.roll_back(record);
        }
        (shard.changes, shard.more_elements) = (changes, more_elements);
        shard.stats.take_back(self.stats);
    }
}

impl Participant {
    /// Runs an operation of a block. It can be undone if a script requested it that has locked only its own keys.
    pub(super) fn run_undoable(
        &mut self,
        block: &mut Block,
        index: usize,
        changes: u64,
        now: UnixMillis,
    ) -> bool {
        let op = &block.ops[index];
        let Some(holder) = holder_of(op) else {
            return self.run_and_record(block, index, changes, now);
        };
        let Some(mut uncommitted) = self.script_states.remove(&holder) else {
            return self.run_and_record(block, index, changes, now);
        };
        let goes_on = match uncommitted.keep_for(&mut self.shard, block, op) {
            true => {
                uncommitted.begin(&mut self.shard);
                let goes_on = self.run_and_record(block, index, changes, now);
                uncommitted.end(&mut self.shard);
                goes_on
            }
            false => {
                block.replies.extend_from_slice(REFUSED);
                true
            }
        };
        self.script_states.insert(holder, uncommitted);
        goes_on
    }

    /// Commits or undoes the writes of `holder`, if there are any.
    pub(super) fn end_script(&mut self, holder: Holder, has_happened: bool) {
        match self.script_states.remove(&holder) {
            Some(uncommitted) if has_happened => uncommitted.commit(&mut self.shard),
            Some(uncommitted) => uncommitted.undo(&mut self.shard),
            None => {}
        }
    }
}

/// The transaction that holds the locks for an operation on keys.
pub(super) fn holder_of(op: &Op) -> Option<Holder> {
    let meets_keys = matches!(
        op.kind,
        OpKind::RunHeld(_) | OpKind::Gather { .. } | OpKind::Apply { .. }
    );
    match op.reply_to {
        ReplyTo::Transaction { id, .. } | ReplyTo::NobodyOf { id, .. } if meets_keys => {
            Some(Holder(id.0))
        }
        _ => None,
    }
}

/// True if a command may write to a database that is not the selected one. The record does not cover those writes.
pub(super) fn meets_other_databases(row: &Command, args: &Args<'_>) -> bool {
    match row.databases() {
        Some(Databases::Target(_)) => true,
        Some(Databases::TargetOption(first)) => args.len() > first.into(),
        // These have no keys, so no record admits them.
        Some(Databases::Arguments | Databases::All) | None => false,
    }
}
