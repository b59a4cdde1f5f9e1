//! Uncommitted writes of a script on one shard, committed or rolled back as a whole. A rollback is necessary if the
//! script turns out to need more keys than it has locked, or if it is ended as a runaway.
//!
//! ```text
//!   begin ──> commands ──> end, begin ──> commands ──> end, ..     other operations may run between end and begin
//!                                                          └──> commit: notifies and logs     or undo: restores all keys
//! ```
//!
//! Invariant: until commit or undo, no other operation accesses the keys that the script has changed. Either they are
//! locked, or the script runs without interruption.

use super::block::{Block, Op, OpKind, ReplyTo};
use super::core::Core;
use super::exclusive::Exclusive;
use super::hops::APPLIED;
use super::lock_table::Holder;
use super::participant::Participant;
use super::transaction::Stage;
use super::undo_budget::UndoBudget;
use crate::command::args::Args;
use crate::command::flags::Flags;
use crate::command::number::integer;
use crate::command::payload::Payload;
use crate::command::spec::Command;
use crate::command::table::table;
use crate::command::traits::Databases;
use crate::effect::log_position::LogPosition;
use crate::effect::notice::Notice;
use crate::effect::stream::LogStream;
use crate::keyspace::key::Key;
use crate::shard::stats::ShardStats;
use crate::shard::undo_record::{CopyLimit, UndoRecord};
use crate::shard::waiting::KeyName;
use crate::shard::{DbIndex, Shard};
use crate::time::UnixMillis;
use std::sync::Arc;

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
    /// Number of the first notices whose memory `notice_bytes` has.
    measured_notices: usize,
    notice_bytes: usize,
    /// The part of [`Uncommitted::held_bytes`] that the core of the script knows of.
    reported_bytes: usize,
    /// The keys with blocked clients that the script was the first to change.
    touched: Vec<KeyName>,
    changes: u64,
    more_elements: i64,
    /// The script's counts. Between `begin` and `end` the shard's counts at `begin` are subtracted from them.
    stats: ShardStats,
    /// Counters of the shard at the last `begin`.
    before: Before,
    /// Set if the script holds all locks.
    account: Option<Box<Account>>,
}

/// One shard's part of an [`UndoBudget`].
struct Account {
    budget: Arc<UndoBudget>,
    /// Bytes that this shard has charged.
    charged: usize,
    /// True if the script is irreversible, and this shard has committed its writes and records no more.
    is_closed: bool,
}

/// A change of the recording of a script that keeps its locks.
pub enum UndoStep {
    /// Begin to record. Only for a script under all locks, as others are always recorded.
    Record(Arc<UndoBudget>),
    /// Keep the recorded writes.
    Commit,
    /// Undo the recorded writes.
    Undo,
}

#[derive(Clone, Copy, Default)]
struct Before {
    notices: usize,
    touched: usize,
    changes: u64,
    more_elements: i64,
}

impl Uncommitted {
    /// Begins a series of the script's own operations.
    pub(super) fn begin(&mut self, shard: &mut Shard) {
        self.before = Before {
            notices: shard.notices_len(),
            touched: shard.waiting.touched_len(),
            changes: shard.changes,
            more_elements: shard.more_elements,
        };
        self.stats.subtract(&shard.stats);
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
        self.stats.add(shard.stats);
    }

    /// True if the script holds all locks.
    pub(super) fn holds_all(&self) -> bool {
        self.account.is_some()
    }

    /// True if the script has to be ended for the memory of its records.
    pub(super) fn is_exhausted(&self) -> bool {
        self.account
            .as_ref()
            .is_some_and(|account| account.budget.is_exhausted())
    }

    /// False if the script's operations need no `begin` and `end` any more.
    pub(super) fn is_open(&self) -> bool {
        self.account
            .as_ref()
            .is_none_or(|account| !account.is_closed)
    }

    /// True if a script under all locks may have changed this key. A rollback needs its value in memory.
    pub(super) fn pins(&self, key: Key<'_>) -> bool {
        self.record.as_ref().is_some_and(|record| record.pins(key))
    }

    /// Memory of the log entries and notifications that wait for the commit, in bytes.
    pub(super) fn held_bytes(&mut self, shard: &Shard) -> usize {
        let mut newer: &[Notice] = &[];
        let mut log = &self.log;
        if shard.is_recording() {
            newer = shard.notices_after(self.before.notices);
            log = shard.log.stream();
        }
        for notice in self.notices.iter().chain(newer).skip(self.measured_notices) {
            self.measured_notices += 1;
            self.notice_bytes += notice.bytes();
        }
        log.used_bytes() + self.notice_bytes
    }

    /// Bytes by which [`Uncommitted::held_bytes`] has grown since the last call. An excess is left for the next call.
    pub(super) fn take_growth(&mut self, shard: &Shard) -> u32 {
        let growth = self.held_bytes(shard).saturating_sub(self.reported_bytes);
        let growth = u32::try_from(growth).unwrap_or(u32::MAX);
        self.reported_bytes += growth as usize;
        growth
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

    /// Prepares the record for a command, see [`Shard::keep_for_command`]. Returns false if the command must not run, as it
    /// can't be undone.
    pub(super) fn keep(
        &mut self,
        shard: &mut Shard,
        row: &Command,
        db: DbIndex,
        args: &Args<'_>,
        key: Option<usize>,
    ) -> bool {
        // PUBLISH needs no record, but its message waits in memory.
        if !row.flags.intersects(Flags::WRITE | Flags::MAY_REPLICATE) {
            return true;
        }
        if self.holds_all() {
            self.keep_under_all_locks(shard, row, db, args, key);
            return true;
        }
        if shard.limits.undoes_all_scripts
            && self.held_bytes(shard) > shard.limits.script_undo_bytes
        {
            return false;
        }
        if shard.is_recording() {
            return shard.keep_for_command(row, db, args, key);
        }
        shard.begin_recording(self.record.take());
        let is_kept = shard.keep_for_command(row, db, args, key);
        self.record = shard.end_recording();
        is_kept
    }

    /// Prepares the record for a write that runs in any case.
    #[inline(never)]
    fn keep_under_all_locks(
        &mut self,
        shard: &mut Shard,
        row: &Command,
        db: DbIndex,
        args: &Args<'_>,
        key: Option<usize>,
    ) {
        let Some(mut account) = self.account.take_if(|account| !account.is_closed) else {
            return;
        };
        let budget = &account.budget;
        if budget.irreversible().is_none() {
            let limit = CopyLimit {
                room: budget.room(),
                max_value_bytes: budget.max_copied_bytes,
            };
            let mut databases = std::iter::once(db).chain(target_database(shard, row, args));
            shard.begin_recording(self.record.take());
            if !databases.all(|db| shard.keep_within(limit, row, db, args, key)) {
                budget.give_up_for_value();
            }
            self.record = shard.end_recording();
            let mut bytes = self.record.as_ref().map_or(0, |record| record.used_bytes());
            // These bytes wait for the end of any script, so making it irreversible would not free them.
            if budget.is_strict {
                bytes += self.held_bytes(shard);
            }
            budget.charge(bytes.saturating_sub(account.charged));
            account.charged = bytes;
        }
        if budget.irreversible().is_some() {
            std::mem::take(self).commit(shard);
            account.is_closed = true;
        }
        self.account = Some(account);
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
    /// Runs an operation of a block. It can be undone if a script requested it whose writes are recorded.
    pub(super) fn run_undoable(
        &mut self,
        block: &mut Block,
        index: usize,
        changes: u64,
        now: UnixMillis,
    ) -> bool {
        let op = &block.ops[index];
        let holder = match (op.kind, op.reply_to) {
            // A lookup deletes the expired keys and fields that it meets.
            (OpKind::LookUp(_), ReplyTo::Transaction { id, .. }) => Some(Holder(id.0)),
            _ => holder_of(op),
        };
        let Some(holder) = holder else {
            return self.run_and_record(block, index, changes, now);
        };
        let Some(mut uncommitted) = self.script_states.remove(&holder) else {
            return self.run_and_record(block, index, changes, now);
        };
        let goes_on = if !uncommitted.keep_for(&mut self.shard, block, op) {
            block.replies.extend_from_slice(REFUSED);
            true
        } else if uncommitted.is_open() {
            uncommitted.begin(&mut self.shard);
            let goes_on = self.run_and_record(block, index, changes, now);
            uncommitted.end(&mut self.shard);
            block.done_mut(index).held_bytes = uncommitted.take_growth(&self.shard);
            goes_on
        } else {
            self.run_and_record(block, index, changes, now)
        };
        self.script_states.insert(holder, uncommitted);
        goes_on
    }

    /// Begins to record the writes of `holder`, which holds all locks.
    pub(super) fn record_script(&mut self, holder: Holder, payload: Payload) {
        let Payload::UndoBudget(budget) = payload else {
            unreachable!("a recording begins with its budget")
        };
        let uncommitted = Uncommitted {
            record: self.shard.tier.is_some().then(UndoRecord::with_pins),
            account: Some(Box::new(Account {
                budget,
                charged: 0,
                is_closed: false,
            })),
            ..Uncommitted::default()
        };
        let twice = self.script_states.insert(holder, Box::new(uncommitted));
        debug_assert!(twice.is_none(), "the previous script has ended");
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

impl Core {
    /// Lets all locked shards take this step. [`super::Outcome::Granted`] follows without replies.
    ///
    /// Invariant: no command submitted under the locks is unfinished.
    pub fn take_undo_step(&mut self, exclusive: Exclusive, step: &UndoStep) {
        let id = exclusive.id();
        let Some(mut transaction) = self.transactions.remove(&id) else {
            debug_assert!(false, "a script ends before its locks");
            return;
        };
        debug_assert_eq!(transaction.remaining, 0, "no operation is in progress");
        let kind = match step {
            UndoStep::Record(_) => OpKind::Record(id),
            UndoStep::Commit => OpKind::Commit(id),
            UndoStep::Undo => OpKind::Undo(id),
        };
        self.requests.begin();
        for shard in &transaction.locked {
            let block = &mut self.requests[*shard];
            block.push(
                kind,
                DbIndex(0),
                transaction.caller,
                id.part(0, APPLIED),
                std::iter::empty(),
            );
            if let UndoStep::Record(budget) = step {
                block.attach(Payload::UndoBudget(budget.clone()));
            }
        }
        transaction.remaining = transaction.locked.len();
        transaction.own = 0;
        transaction.held_bytes = 0;
        transaction.stage = Stage::Running {
            next: 0,
            gathering: false,
        };
        self.keep_or_finish(transaction);
    }
}

/// The database that MOVE or COPY names, if it exists.
fn target_database(shard: &Shard, row: &Command, args: &Args<'_>) -> Option<DbIndex> {
    let at = match row.databases()? {
        Databases::Target(at) => usize::from(at),
        Databases::TargetOption(first) => {
            (usize::from(first)..args.len()).rfind(|at| args.is(*at, "db"))? + 1
        }
        Databases::Arguments | Databases::All => return None,
    };
    let number = u32::try_from(integer(args.get(at)?).ok()?).ok()?;
    (number < shard.limits.databases).then_some(DbIndex(number))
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

/// True if a command may write to a database that is not the selected one. Only a record under all locks covers those writes.
pub(super) fn meets_other_databases(row: &Command, args: &Args<'_>) -> bool {
    match row.databases() {
        Some(Databases::Target(_)) => true,
        Some(Databases::TargetOption(first)) => args.len() > first.into(),
        // These have no keys, so no record admits them.
        Some(Databases::Arguments | Databases::All) | None => false,
    }
}
