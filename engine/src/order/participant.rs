//! Execution of requests on one shard: runs the blocks that reach it, one after the other, and keeps its locks.
//!
//! Invariants:
//! - The caller passes blocks in the global order of all cores (see [`super::inbox`]).
//! - An operation runs only while its keys are unlocked or locked for its own transaction.
//! - Operations that have to wait keep their position in the order: the lock table queues requests as they arrive.
//! - The same holds for WATCH, the check of watches by EXEC, and UNWATCH: each takes effect after all earlier
//!   operations on its keys. Otherwise an older transaction could change a key after WATCH had read it, or escape the
//!   check by EXEC.

use std::sync::Arc;

use crate::ordered::{OrderedMap, OrderedSet};
use hashbrown::HashMap;

use super::block::{Answer, Block, Group, Op, OpKind, ReplyTo};
use super::borrowing::LoanRole;
use super::cold::{Admission, ColdWaits};
use super::growth::GrowthWatch;
use super::link_directory::LinkDirectory;
use super::links::Links;
use super::lock_table::{Holder, LockKey, LockKeys, LockTable, Scope};
use super::logged::Now;
use super::paused_script::Paused;
use super::script::ScriptRunner;
use super::serving::Asker;
use super::stamp::ShardId;
use super::turns::IfUnserved;
use super::undo::{Uncommitted, holder_of};
use super::watches::{WatchedLocks, unwatched_partitions};
use crate::command::args::{Args, OwnedArgs};
use crate::command::execute::{execute_in, gather_unless_ignored, key_positions, remember_read};
use crate::command::look::look;
use crate::command::payload::Payload;
use crate::command::spec::{Command, Reach, Run};
use crate::command::table::{CommandId, table};
use crate::effect::log_position::LogPosition;
use crate::keyspace::key::Key;
use crate::shard::Shard;
use crate::shard::compression::Backlog;
use crate::shard::context::{ShardContext, Sharing};
use crate::shard::known_key::{KnownKey, MAX_KNOWN_KEYS};
use crate::shard::waiting::WaiterId;
use crate::spares::room_for;
use crate::time::UnixMillis;

/// First id of holders that are no transactions: operations that wait for a lock but do not keep it.
pub(super) const PASSING: u64 = 1 << 63;

/// Circumstances in which operations run.
#[derive(Clone, Copy)]
pub(super) struct OpContext {
    /// The core that sent them.
    pub from: ShardId,
    /// The holder of the locks for which they had to wait.
    pub own: Option<Holder>,
    pub now: UnixMillis,
    /// See [`Shard::lifetime_start`].
    pub lifetime_start: UnixMillis,
}

impl OpContext {
    /// For operations that have not waited, and to which `shard` has just given the time `now`.
    pub(super) fn new(from: ShardId, now: UnixMillis, shard: &Shard) -> Self {
        OpContext {
            from,
            own: None,
            now,
            lifetime_start: shard.lifetime_start,
        }
    }
}

/// Operations that wait for their locks, or for memory.
pub(super) struct Parked {
    pub from: ShardId,
    pub block: Block,
    /// True if they belong to a transaction, which keeps the locks.
    pub keeps: bool,
    /// Log position at which the operations were requested.
    pub place: LogPosition,
    /// The time of that position.
    pub now: UnixMillis,
}

/// A shard with its locks and the operations that wait for them.
pub struct Participant {
    /// The data.
    pub shard: Shard,
    pub(super) locks: LockTable,
    pub(super) parked: HashMap<Holder, Parked, foldhash::fast::RandomState>,
    /// The keys that each connection watches here, including those of a WATCH that has to wait.
    pub(super) watched: WatchedLocks,
    /// The blocked clients that a transaction is serving.
    pub(super) being_served: OrderedMap<WaiterId, IfUnserved>,
    /// The blocked clients whose home core was told that a key is ready, and has not handled that yet.
    pub(super) notified: OrderedSet<WaiterId>,
    next_passing: u64,
    /// Blocks to be sent to other cores: operations that had to wait and have run since, and messages to the home cores
    /// of blocked clients.
    pub(super) late: Vec<(ShardId, Block)>,
    pub(super) links: Links,
    pub(super) now: Now,
    /// The interpreter of scripts.
    pub(super) script_runner: Option<Box<dyn ScriptRunner>>,
    /// The script that is paused here.
    pub(super) paused: Option<Box<Paused>>,
    /// Writes of scripts that have locked only their own keys.
    pub(super) script_states: HashMap<Holder, Box<Uncommitted>, foldhash::fast::RandomState>,
    pub(super) loan: LoanRole,
    pub(super) cold: ColdWaits,
    pub(super) growth: GrowthWatch,
    /// The keys of the running command, as far as its sender has hashed them.
    known: Box<[KnownKey; MAX_KNOWN_KEYS]>,
}

impl Participant {
    /// Wraps a shard that has run no request yet.
    pub fn new(shard: Shard, directory: Arc<LinkDirectory>) -> Self {
        let placement = shard.owned_slots().placement().clone();
        let mut locks = LockTable::default();
        locks.ties.follow(&placement);
        Participant {
            shard,
            locks,
            parked: HashMap::default(),
            watched: WatchedLocks::new(placement.partitioning()),
            being_served: OrderedMap::default(),
            notified: OrderedSet::default(),
            next_passing: PASSING,
            late: Vec::new(),
            links: Links {
                directory,
                is_spread: placement.shards() > 1,
            },
            now: Now::default(),
            script_runner: None,
            paused: None,
            script_states: HashMap::default(),

            loan: LoanRole::None,
            cold: ColdWaits::default(),
            growth: GrowthWatch::default(),
            known: Box::new([KnownKey::NONE; MAX_KNOWN_KEYS]),
        }
    }

    /// Frees reserve memory, and the room that a burst of waiting operations has left.
    pub(super) fn release_unused(&mut self) {
        self.cold.release_unused();
        self.locks.release_unused();
        self.parked.shrink_to(room_for(self.parked.len()));
        for watched in self.watched.values_mut() {
            watched.shrink_to(room_for(watched.len()));
        }
    }

    /// True if there is no lock request. Then a local command may run without a check of its keys.
    #[inline]
    pub fn is_unlocked(&self) -> bool {
        self.locks.is_empty()
    }

    /// True if a command of this core's own client may run right now, outside any block, provided that its values are in memory.
    #[inline]
    pub fn may_run(&self, command: &Command, args: &Args<'_>) -> bool {
        self.locks.is_empty() || self.has_free_keys(command, args)
    }

    fn has_free_keys(&self, command: &Command, args: &Args<'_>) -> bool {
        self.locks.is_free(&self.scope_of(command, args))
    }

    /// Takes the blocks that were produced since the last call, with the core that each one goes to.
    pub fn take_late(&mut self) -> Vec<(ShardId, Block)> {
        std::mem::take(&mut self.late)
    }

    /// Takes a turn at eviction. Keys that are locked or requested stay. Returns false if no turn is owed, or if it has to wait
    /// for a lock of the whole shard, or for work that makes room without a loss.
    pub(super) fn take_eviction_turn(&mut self, now: UnixMillis) -> bool {
        if !self.shard.owes_turn()
            || self.shard.awaits_expiry()
            || self.shard.awaits_compression(Backlog::Large)
            || !self.locks.is_free(&Scope::of([]))
        {
            return false;
        }
        self.begin_own();
        let locks = &self.locks;
        let is_free = |key: Key<'_>| locks.is_empty() || !locks.is_named(LockKey::of(key));
        self.shard.take_turn(now, is_free);
        self.record_deletions();
        true
    }

    /// Deletes up to `most` expired keys and hash fields. Keys that are locked or requested stay.
    pub(super) fn expire_some(&mut self, now: UnixMillis, most: usize) -> usize {
        let (locks, seed) = (&self.locks, self.shard.seed());
        let is_free = |key: &[u8]| {
            let lock = || LockKey::of(Key::new(key, seed));
            locks.is_empty() || locks.is_free(&Scope::of([lock()]))
        };
        let gone = self.shard.expire_free(now, most, is_free);
        self.record_deletions();
        gone
    }

    /// See [`super::core::Core::load`].
    pub(super) fn load<T>(&mut self, work: impl FnOnce(&mut Shard) -> T) -> T {
        let result = work(&mut self.shard);
        self.record_deletions();
        result
    }

    /// Runs the operations of `block` that need not wait; the block then returns to its sender `from`. `first` is the
    /// position of submission number 0.
    pub fn run(&mut self, from: ShardId, first: LogPosition, block: &mut Block, now: UnixMillis) {
        self.shard.meter.start();
        self.shard.replies.begin_again();
        let own_work = std::mem::take(&mut self.shard.heavy_work);
        let (mut index, end) = (0, block.ops.len());
        while index < end {
            let now = self.shard.time_of_command(now);
            self.at(first.after(block.ops[index].submission));
            index += self.run_unit(block, index, OpContext::new(from, now, &self.shard));
            if self.shard.waiting.has_touched() {
                self.serve_touched(now);
            }
        }
        block.heavy_batch = match std::mem::replace(&mut self.shard.heavy_work, own_work) {
            0 => None,
            work => u16::try_from(self.shard.limits.step * block.commands() / work + 1)
                .ok()
                .and_then(std::num::NonZero::new),
        };
        if self.shard.has_memory_limit() {
            // The sender admits its next commands before this shard's tick or loan ends.
            self.shard.publish_growth();
        }
    }

    /// True if no command has to wait for a lock, and no write may have to be undone.
    #[inline]
    pub(super) fn is_unhindered(&self) -> bool {
        self.locks.is_empty() && self.script_states.is_empty()
    }

    /// Records the reply of a command: a shared string, or the bytes from `start` on.
    #[inline(always)]
    pub(super) fn answer_op(&mut self, block: &mut Block, index: usize, start: usize) {
        match self.shard.shared_reply.take() {
            Some(string) => block.set_shared_answer(index, string),
            None => block.set_answer(index, start),
        }
    }

    #[inline(always)]
    fn run_command(
        &mut self,
        command: CommandId,
        block: &mut Block,
        index: usize,
        now: UnixMillis,
    ) {
        block.prefetch_until(block.ops[index].entries().end, &self.shard);
        let (op, registered) = (&block.ops[index], table().registered(command));
        let (args, mut at) = (block.args(op), registered.first_key_index);
        let entries = &block.entries[op.entries()];
        let flags = registered.row.flags;
        let sharing = match op.reply_to {
            ReplyTo::Client(_) => Sharing::Reply,
            ReplyTo::Part { .. } if op.caller.origin().is_some() => Sharing::Elements,
            _ => Sharing::Nothing,
        };
        let mut context =
            ShardContext::new(&mut self.shard, op.db, now, op.caller, flags).sharing(sharing);
        if let [first, further @ ..] = entries {
            context.set_first_key(KnownKey::new(args.at(at), first.key));
            if let (Run::PerKey { width, .. }, [_, ..]) = (registered.row.run, further) {
                let known = &mut self.known[..entries.len()];
                for (known, entry) in known.iter_mut().zip(entries) {
                    *known = KnownKey::new(args.at(at), entry.key);
                    at += width;
                }
                context.set_known_keys(known);
            }
        }
        let (args, replies) = block.args_and_replies(index);
        execute_in(&mut context, registered.row, &args, replies);
        if !self.shard.left_out.is_empty() {
            let strings = std::mem::take(&mut self.shard.left_out);
            block
                .left_out
                .extend(strings.into_iter().map(|string| (index, string)));
        }
        block.done_mut(index).took = self.shard.meter.lap(command);
    }

    /// Runs or parks the operation `first`, with its group if it has one. Returns the number of operations.
    #[inline(always)]
    pub(super) fn run_unit(&mut self, block: &mut Block, first: usize, turn: OpContext) -> usize {
        let (count, only_runs) = match block.ops[first].kind {
            OpKind::Group(group) => {
                let group = block.group(group);
                let only_runs = group.keep_for.is_none() && group.watcher.is_none();
                (1 + group.size as usize, only_runs)
            }
            kind => (1, matches!(kind, OpKind::Run(_))),
        };
        debug_assert!(
            first + count <= block.ops.len(),
            "a group ends within its block"
        );
        let kind = block.ops[first].kind;
        match kind {
            OpKind::Entries => self.run_entries(block, first, turn),
            _ if self.growth.is_sudden() && self.stop_for_memory(block, first, count, turn) => {}
            _ if only_runs && self.is_unhindered() => self.run_ops(block, first, count, turn),
            _ => self.run_or_park(block, first, count, turn),
        }
        count
    }

    #[inline(never)]
    fn run_or_park(&mut self, block: &mut Block, first: usize, count: usize, turn: OpContext) {
        let now = turn.now;
        match block.ops[first].kind {
            OpKind::Unlock(transaction) => {
                debug_assert!(
                    !self.is_stalled(Holder(transaction.0)),
                    "stalled operations are awaited"
                );
                self.end_script(Holder(transaction.0), true);
                self.end(std::iter::once(Holder(transaction.0)), now);
                block.done_mut(first).answer = Answer::Reply { start: 0, len: 0 };
            }
            OpKind::Group(group) if block.group(group).keep_for.is_some() => {
                self.lock_for_group(block.group(group), block, first, count, turn)
            }
            OpKind::Entries => unreachable!("a run never waits as a whole"),
            // These belong to a transaction that holds its locks already.
            OpKind::RunHeld(_)
            | OpKind::Gather { .. }
            | OpKind::LookUp(_)
            | OpKind::Apply { .. } => {
                let turn = block.with_frozen_time(first, turn);
                self.run_ops(block, first, count, turn);
            }
            OpKind::Enqueue { .. } | OpKind::ShardTask => self.run_ops(block, first, count, turn),
            // These operations release others that wait, so they must not wait for a lock themselves.
            OpKind::StillBlocked(_)
            | OpKind::RequireAllKeys(_)
            | OpKind::Leave(_)
            | OpKind::Bar { .. }
            | OpKind::Rehome { .. }
            | OpKind::Unlink
            | OpKind::LinkBarrier(_)
            | OpKind::ServeBlocked(_)
            | OpKind::Served(_)
            | OpKind::Record(_)
            | OpKind::Commit(_)
            | OpKind::Undo(_)
            | OpKind::Ready => self.run_ops(block, first, count, turn),
            // While it waits for a lock or for the disk, later requests arrive that will find it blocked.
            OpKind::TryBlocking {
                command, waiter, ..
            } if !self.locks.is_empty() || self.shard.tier.is_some() => {
                self.tie_early(waiter, command, &block.args(&block.ops[first]));
                self.run_when_free(block, first, count, LockKeys::new(), turn);
            }
            OpKind::Run(_)
            | OpKind::Step(_)
            | OpKind::Script(_)
            | OpKind::TryBlocking { .. }
            | OpKind::Group(_)
            | OpKind::Watch(_)
            | OpKind::Unwatch(_) => {
                let watched = self.watch_keys(block, first);
                self.run_when_free(block, first, count, watched, turn);
            }
        }
    }

    /// Locks keys for a transaction and runs the group once the locks are granted.
    fn lock_for_group(
        &mut self,
        group: Group,
        block: &mut Block,
        first: usize,
        count: usize,
        turn: OpContext,
    ) {
        let Some(transaction) = group.keep_for else {
            return;
        };
        let mut keys = self.watch_keys(block, first);
        keys.extend(lock_keys_in(block.args(&block.ops[first])));
        let scope = match group.everything {
            true => Scope::Everything,
            false => Scope::Keys(keys),
        };
        let holder = Holder(transaction.0);
        if self.shard.indexes.is_active() {
            self.shard
                .indexes
                .registry
                .note_locks(self.message_position().horizon().0);
        }
        if group.is_loose {
            self.cold.loose.insert(holder);
        }
        if group.is_undoable {
            let twice = self.script_states.insert(holder, Box::default());
            debug_assert!(twice.is_none(), "a transaction locks a shard once");
        }
        if self.locks.request(holder, scope, self.message_position()) {
            self.run_ops(block, first, count, turn);
        } else {
            self.park(holder, turn, block.split_out(first, count), true);
        }
    }

    fn run_when_free(
        &mut self,
        block: &mut Block,
        first: usize,
        count: usize,
        watched: LockKeys,
        turn: OpContext,
    ) {
        if self.locks.is_empty() {
            return self.run_ops(block, first, count, turn);
        }
        let scope = self.scope_of_ops(block, first, count, watched);
        if self.locks.is_free(&scope) || self.may_pass_stalls(&block.ops[first], turn.now) {
            return self.run_ops(block, first, count, turn);
        }
        // The keys that a script will use are not known, so no later request may start while it waits.
        let scope = match block.ops[first].kind {
            OpKind::Script(_) => Scope::Everything,
            _ => scope,
        };
        let holder = self.new_holder();
        let granted = self.locks.request(holder, scope, self.message_position());
        debug_assert!(!granted, "a locked key can't be granted at once");
        self.park(holder, turn, block.split_out(first, count), false);
    }

    /// A holder for operations that wait for locks, but do not keep them.
    pub(super) fn new_holder(&mut self) -> Holder {
        self.next_passing += 1;
        Holder(self.next_passing - 1)
    }

    /// Keeps operations of the current unit until `holder` may run them.
    pub(super) fn park(&mut self, holder: Holder, turn: OpContext, block: Block, keeps: bool) {
        let parked = Parked {
            from: turn.from,
            block,
            keeps,
            place: self.now.unit(),
            now: turn.now,
        };
        let twice = self.parked.insert(holder, parked);
        assert!(twice.is_none(), "a holder waits for one group");
    }

    /// The parked operations of a holder that is no transaction, and so has no others.
    pub(super) fn parked_group(&self, holder: Holder) -> Option<&Block> {
        let parked = self.parked.get(&holder)?;
        (!parked.keeps).then_some(&parked.block)
    }

    /// The commands that wait for locks here. Those of a transaction with several hops are known only to its coordinator.
    pub(super) fn parked_commands(&self) -> impl Iterator<Item = (CommandId, Args<'_>)> {
        self.parked.values().flat_map(|parked| {
            let block = &parked.block;
            block.ops.iter().flat_map(move |op| {
                let single = match op.kind {
                    OpKind::Run(command)
                    | OpKind::Step(command)
                    | OpKind::Script(command)
                    | OpKind::TryBlocking { command, .. } => Some((command, block.args(op))),
                    _ => None,
                };
                let of_run = block.commands_of_run(op);
                of_run
                    .map(|(entry, args)| (entry.command, args))
                    .chain(single)
            })
        })
    }

    /// Runs the operations that waited for the locks of `holder`. Returns the receiver of the answers, the block with
    /// them, and whether the holder keeps its locks.
    pub(super) fn run_parked(&mut self, holder: Holder) -> (ShardId, Block, bool) {
        let mut parked = self
            .parked
            .remove(&holder)
            .expect("operations that got their locks later were parked");
        debug_assert!(
            self.locks.position_of(holder).is_some(),
            "a parked operation runs under its locks"
        );
        self.as_of(parked.place);
        let (block, now) = (&mut parked.block, self.shard.time_of_command(parked.now));
        let turn = OpContext {
            own: Some(holder),
            ..OpContext::new(parked.from, now, &self.shard)
        };
        let (kind, count) = (block.ops[0].kind, block.ops.len());
        match kind {
            OpKind::Entries => self.run_entries(block, 0, turn),
            _ if self.growth.is_sudden() && self.stop_for_memory(block, 0, count, turn) => {}
            _ => self.run_ops(block, 0, count, turn),
        }
        let keeps = parked.keeps || self.is_stalled(holder) || self.parked.contains_key(&holder);
        (parked.from, parked.block, keeps)
    }

    pub(super) fn run_ops(
        &mut self,
        block: &mut Block,
        first: usize,
        count: usize,
        turn: OpContext,
    ) {
        let data_before = self.shard.limited_bytes();
        self.shard.lifetime_start = turn.lifetime_start;
        self.run_ops_here(block, first, count, turn);
        if !self.locks.is_empty() && self.shard.has_memory_limit() {
            self.note_unsettled(&block.ops[first], data_before);
        }
        let growth = self.shard.limited_bytes().saturating_sub(data_before);
        self.growth.note(growth);
        block.note_growth(first, growth);
        block.ended = self.shard.meter.ended();
    }

    /// Ascribes the growth by an operation to its transaction, if that holds locks.
    #[inline(never)]
    fn note_unsettled(&mut self, op: &Op, data_before: u64) {
        let holder = match op.kind {
            OpKind::Undo(transaction) => Some(Holder(transaction.0)),
            _ => holder_of(op),
        };
        if let Some(holder) = holder
            && self.locks.position_of(holder).is_some()
        {
            self.shard.note_unsettled(holder.0, data_before);
        }
    }

    fn run_ops_here(&mut self, block: &mut Block, first: usize, count: usize, turn: OpContext) {
        let end = first + count;
        for index in first..end {
            debug_assert!(
                self.is_covered(block, index),
                "{:?} runs without the locks of its keys",
                block.ops[index].kind
            );
            if self.shard.tier.is_some() {
                match self.admit(block, first..end, index, turn) {
                    Admission::Runs => {}
                    Admission::Settled => continue,
                    Admission::Stalled => return,
                }
            }
            let (start, changes) = (block.replies.len(), self.shard.changes);
            // A server task may start to record the log. Keys serve blocked clients in the order of their commands.
            if self.shard.log.needs_positions()
                || !self.shard.waiting.is_empty()
                || matches!(block.ops[index].kind, OpKind::ShardTask)
            {
                self.set_position(&block.ops[index]);
            }
            if matches!(block.ops[index].kind, OpKind::Script(_)) {
                // A script is an operation without a group, and may be answered later.
                if self.run_script_op(turn, block, index) {
                    return;
                }
            }
            let goes_on = match self.script_states.is_empty() {
                true => self.run_and_record(block, index, changes, turn.now),
                false => self.run_undoable(block, index, changes, turn.now),
            };
            self.answer_op(block, index, start);
            if !goes_on {
                for skipped in index + 1..end {
                    block.done_mut(skipped).answer = Answer::Reply { start: 0, len: 0 };
                }
                return;
            }
        }
    }

    /// Returns false if the rest of the group must not run.
    #[inline(always)]
    pub(super) fn run_and_record(
        &mut self,
        block: &mut Block,
        index: usize,
        changes: u64,
        now: UnixMillis,
    ) -> bool {
        match block.ops[index].kind {
            OpKind::Run(command) | OpKind::RunHeld(command) => {
                self.run_command(command, block, index, now)
            }
            OpKind::Group(group) => {
                return self.answer_group(block.group(group), block, index, now);
            }
            _ => self.run_op(block, index, now),
        }
        if self.shard.log.needs_positions() {
            self.record_op(changes, block, index);
        }
        true
    }

    /// Runs an operation that is neither a plain command nor the head of a group.
    #[inline(never)]
    fn run_op(&mut self, block: &mut Block, index: usize, now: UnixMillis) {
        let op = &block.ops[index];
        let (kind, db, caller) = (op.kind, op.db, op.caller);
        let asker = |id, command, socket| Asker {
            id,
            command,
            socket,
            db,
            caller,
        };
        match kind {
            OpKind::Step(command) => self.run_task_op(command, block, index, now),
            OpKind::Gather { command, .. } | OpKind::LookUp(command)
                if super::tasks::is_task(command) || block.has_task(index) =>
            {
                self.run_task_op(command, block, index, now)
            }
            OpKind::Gather {
                command,
                key,
                may_repeat_keys,
            } => {
                let row = table().row(command);
                let steps = row
                    .run
                    .steps()
                    .expect("only commands with steps are gathered");
                let mut context = ShardContext::new(&mut self.shard, db, now, caller, row.flags);
                let args = block.args(&block.ops[index]);
                context.may_repeat_keys = may_repeat_keys;
                let payload = gather_unless_ignored(row, previous_payload(block, index), || {
                    (steps.gather)(&mut context, &args, key as usize)
                });
                remember_read(&mut context, row, &args, key as usize);
                block.set_payload(index, payload);
                block.done_mut(index).took = self.shard.meter.step(command);
            }
            OpKind::LookUp(command) => {
                let flags = table().row(command).flags;
                let mut context = ShardContext::new(&mut self.shard, db, now, caller, flags);
                let found = look(&mut context, &block.args(&block.ops[index]));
                block.set_payload(index, Payload::Found(found));
                block.done_mut(index).took = self.shard.meter.step(command);
            }
            OpKind::Apply { command, key, .. } => {
                let steps = table().row(command).run.steps();
                let steps = steps.expect("only commands with steps are applied");
                let payload: Payload = block.take_payload(index);
                let flags = table().row(command).flags;
                let mut context = ShardContext::new(&mut self.shard, db, now, caller, flags);
                (steps.apply)(
                    &mut context,
                    &block.args(&block.ops[index]),
                    key as usize,
                    payload,
                );
                block.done_mut(index).took = self.shard.meter.lap(command);
            }
            OpKind::Watch(watcher) => {
                for key in block.args(&block.ops[index]).iter() {
                    self.watch(watcher, db, key, now);
                }
                block.replies.extend_from_slice(b"+OK\r\n");
            }
            OpKind::Unwatch(watcher) => {
                let partitions = unwatched_partitions(&block.args(&block.ops[index]));
                self.shard.watch.unwatch(watcher, partitions);
            }
            OpKind::TryBlocking {
                command,
                waiter,
                socket,
                may_block,
            } => {
                let (args, replies) = block.args_and_replies(index);
                let asker = asker(waiter, command, socket);
                self.try_here(asker, may_block, &args, now, replies);
                block.done_mut(index).took = self.shard.meter.lap(command);
            }
            OpKind::Enqueue {
                command,
                waiter,
                socket,
            } => {
                let words = OwnedArgs::copy(&block.args(&block.ops[index]));
                let asker = asker(waiter, command, socket);
                self.wait(asker, words, false);
            }
            OpKind::Unlink => drop(block.take_payload(index)),
            OpKind::LinkBarrier(_) => {}
            OpKind::ServeBlocked(transaction) => {
                if let Payload::Turn(mut turn) = block.take_payload(index) {
                    self.turn(Holder(transaction.0), &mut turn, now);
                    block.set_payload(index, Payload::Turn(turn));
                }
            }
            OpKind::Record(transaction) => {
                self.record_script(Holder(transaction.0), block.take_payload(index))
            }
            OpKind::Commit(transaction) => self.end_script(Holder(transaction.0), true),
            OpKind::Undo(transaction) => self.end_script(Holder(transaction.0), false),
            OpKind::Served(waiter) => {
                let reply = block.args(&block.ops[index]).get(0).unwrap_or_default();
                self.end_turn(waiter, reply.to_vec());
            }
            OpKind::StillBlocked(waiter) => _ = self.notified.remove(&waiter),
            OpKind::RequireAllKeys(waiter) => self.shard.waiting.require_all_keys(waiter),
            OpKind::Bar { waiter, is_barred } => {
                for seat in self.shard.waiting.seats_of(waiter) {
                    seat.is_barred = is_barred;
                }
            }
            OpKind::Leave(waiter) => self.leave_and_reply(waiter, &mut block.replies),
            OpKind::Rehome { waiter, home } => answer_flag(self.rehome(waiter, home), block),
            OpKind::ShardTask => {
                if let Payload::ShardTask(task) = block.take_payload(index) {
                    task.run(&mut self.shard, now);
                }
            }
            OpKind::Script(_) => {}
            OpKind::Ready => unreachable!("`Ready` is only an answer"),
            OpKind::Run(_)
            | OpKind::RunHeld(_)
            | OpKind::Group(_)
            | OpKind::Unlock(_)
            | OpKind::Entries => unreachable!("the callers run {kind:?}"),
        }
    }

    /// True if the transaction of an operation that needs locks holds those of its keys here.
    fn is_covered(&self, block: &Block, index: usize) -> bool {
        let op = &block.ops[index];
        let Some(holder) = holder_of(op) else {
            return true;
        };
        let args = block.args(op);
        let is_held = |at: usize| {
            let key = args.at(at);
            !self.shard.owned_slots().holds(key) || self.locks.may_use(self.lock_key(key), holder)
        };
        match op.kind {
            OpKind::Gather { key, .. } | OpKind::Apply { key, .. } => is_held(key as usize),
            OpKind::RunHeld(command) => {
                let mut keys = key_positions(table().row(command).keys, &args).into_iter();
                keys.all(is_held)
            }
            _ => self.locks.position_of(holder).is_some(),
        }
    }

    pub(super) fn scope_of_ops(
        &self,
        block: &Block,
        first: usize,
        count: usize,
        watched: LockKeys,
    ) -> Scope {
        let mut all = watched;
        for op in &block.ops[first..first + count] {
            let (OpKind::Run(command)
            | OpKind::Step(command)
            | OpKind::Script(command)
            | OpKind::TryBlocking { command, .. }) = op.kind
            else {
                continue;
            };
            match self.scope_of(table().row(command), &block.args(op)) {
                Scope::Everything => return Scope::Everything,
                Scope::Keys(keys) => all.extend(keys),
            }
        }
        Scope::Keys(all)
    }

    fn scope_of(&self, command: &Command, args: &Args<'_>) -> Scope {
        if command.run.reach(args) != Reach::Nowhere {
            return Scope::Everything;
        }
        let keys = key_positions(command.keys, args);
        Scope::of(keys.into_iter().map(|at| self.lock_key(args.at(at))))
    }
}

/// The payload of the operation before the gather `index`, if that has gathered for the same command.
fn previous_payload(block: &Block, index: usize) -> Option<&Payload> {
    let command_of = |op: &Op| match (op.kind, op.reply_to) {
        (OpKind::Gather { .. }, ReplyTo::Transaction { id, unit, .. }) => Some((id, unit)),
        _ => None,
    };
    let previous = block.ops[..index].last()?;
    block
        .payload(previous)
        .filter(|_| command_of(previous) == command_of(&block.ops[index]))
}

fn answer_flag(flag: bool, block: &mut Block) {
    let reply = if flag { b":1\r\n" } else { b":0\r\n" };
    block.replies.extend_from_slice(reply);
}

/// The lock keys in the words of a group's head.
fn lock_keys_in(words: Args<'_>) -> impl Iterator<Item = LockKey> {
    words
        .iter()
        .filter_map(|word| Some(LockKey(u64::from_le_bytes(word.try_into().ok()?))))
}
