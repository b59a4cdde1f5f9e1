//! The messages of a transaction to its shards, hop by hop: parts of commands, lock requests with the reads under them,
//! lookups, and decisions. [`super::core`] decides when they are sent.
//!
//! Invariant: [`Transaction::remaining`] counts every operation that will be answered.

use super::block::{Group, OpKind, ReplyTo};
use super::borrowing::Intake;
use super::core::{Core, Watching};
use super::plan::{Owners, Plan};
use super::prepared::Entry;
use super::stamp::ShardId;
use super::tasks::is_task;
use super::transaction::{Stage, Transaction, Unit};
use crate::command::args::Args;
use crate::command::execute::{first_key_word, key_positions};
use crate::command::payload::Payload;
use crate::command::spec::{Reach, Run};
use crate::command::table::{CommandId, table};
use crate::keyspace::key::Key;
use crate::shard::DbIndex;
use crate::shard::context::Caller;
use crate::shard::known_key::MAX_KNOWN_KEYS;

/// The part number of a group's own answer.
pub(super) const GROUP: u32 = u32::MAX;
/// The part number of an unlock's answer.
pub(super) const UNLOCKED: u32 = u32::MAX - 1;
/// The part number of the answer to a shard's turn, see [`super::turns`].
pub(super) const TURN: u32 = u32::MAX - 2;
/// The part number of an apply's answer.
pub(super) const APPLIED: u32 = u32::MAX - 3;
/// First part number of lookups. Lower numbers are those of keys.
pub(super) const LOOKED_UP: u32 = 1 << 31;

/// Parts are told apart by their numbers alone. There are fewer keys and shards than numbers below the first of these.
const _: () = assert!(LOOKED_UP < APPLIED && APPLIED < TURN);
const _: () = assert!(TURN < UNLOCKED && UNLOCKED < GROUP && LOOKED_UP > u16::MAX as u32);

/// The common properties of a command's parts.
pub(super) struct Parts<'a> {
    pub kind: OpKind,
    pub command: CommandId,
    pub db: DbIndex,
    pub caller: Caller,
    pub plan: &'a Plan,
    pub args: Args<'a>,
}

impl Core {
    pub(super) fn shards_of(
        &self,
        transaction: &Transaction,
        watching: Option<&Watching>,
    ) -> Vec<ShardId> {
        let mut shards: Vec<ShardId> = watching
            .map(|watching| watching.shards(&self.placement).iter().collect())
            .unwrap_or_default();
        for unit in transaction
            .units
            .iter()
            .filter(|unit| unit.command.is_some())
        {
            match &unit.plan {
                Plan::One(shard) => shards.push(*shard),
                Plan::Split(owners) => shards.extend(owners.iter()),
                Plan::Everywhere | Plan::Walk(_) => {
                    shards.extend((0..self.placement.shards()).map(ShardId))
                }
                Plan::Steps(keys) => {
                    let reach = unit.reach();
                    let all = ShardId::first(self.placement.shards());
                    shards.extend(all.filter(|shard| reach.is_on(*shard, &self.placement)));
                    shards.extend(keys.iter().map(|(_, shard)| *shard));
                }
            }
        }
        shards.extend(transaction.linked.locks.iter().map(|(shard, _)| *shard));
        shards.sort_unstable();
        shards.dedup();
        shards
    }

    /// Sends everything in one hop: each shard gets one group with all its parts.
    pub(super) fn send_at_once(
        &mut self,
        transaction: &mut Transaction,
        shards: &[ShardId],
        watching: Option<&Watching>,
    ) {
        let may_be_refused = watching.is_none() && transaction.only_reads();
        for shard in shards {
            let group = Group {
                may_be_refused,
                ..Group::watching(watching)
            };
            let reply_to = transaction.id.part(0, GROUP);
            let block = &mut self.requests[*shard];
            let words = std::iter::empty();
            let open = block.open_group(group, transaction.caller, reply_to, words);
            transaction.remaining += 1;
            for unit in 0..transaction.units.len() {
                self.send_parts(transaction, unit, Some(*shard), OpKind::Run);
            }
            self.requests[*shard].close_group(open);
        }
    }

    /// Sends the parts of a unit, or only those for the shard `only`.
    pub(super) fn send_parts(
        &mut self,
        transaction: &mut Transaction,
        index: usize,
        only: Option<ShardId>,
        kind: fn(CommandId) -> OpKind,
    ) {
        let unit = &transaction.units[index];
        let Some(command) = unit.command else {
            return;
        };
        let parts = Parts {
            kind: kind(command),
            command,
            db: unit.db,
            caller: transaction.caller,
            plan: &unit.plan,
            args: unit.args.as_args(),
        };
        let (id, unit) = (transaction.id, transaction.number(index));
        let reply_to = |part| ReplyTo::Transaction { id, unit, part };
        transaction.remaining += self.send_shares(parts, only, reply_to);
    }

    /// Sends the parts of a command, or only that for the shard `only`. Returns the number of parts sent.
    pub(super) fn send_shares(
        &mut self,
        parts: Parts<'_>,
        only: Option<ShardId>,
        reply_to: impl Fn(u32) -> ReplyTo,
    ) -> usize {
        let seed = self.shard_ref().seed();
        let mut send = |shard: ShardId, part| {
            let is_wanted = only.is_none_or(|only| only == shard);
            if is_wanted {
                let (block, to) = (&mut self.requests[shard], reply_to(part));
                if let Some(key) = table().registered(parts.command).first_key(&parts.args) {
                    block.add_entry(Entry::of_key(
                        parts.command,
                        parts.db,
                        Key::new(key, seed).into(),
                    ));
                }
                block.push_args(parts.kind, parts.db, parts.caller, to, &parts.args);
            }
            usize::from(is_wanted)
        };
        match parts.plan {
            Plan::One(shard) => send(*shard, 0),
            Plan::Walk(first) => send(self.placement.holder(*first), 0),
            Plan::Split(owners) => self.send_split(&parts, owners, only, &reply_to),
            Plan::Everywhere => ShardId::first(self.placement.shards())
                .map(|shard| send(shard, shard.0.into()))
                .sum(),
            Plan::Steps(_) => 0,
        }
    }

    /// As [`Core::send_shares`], for a command that splits by key.
    #[inline(never)]
    fn send_split(
        &mut self,
        parts: &Parts<'_>,
        owners: &Owners,
        only: Option<ShardId>,
        reply_to: &dyn Fn(u32) -> ReplyTo,
    ) -> usize {
        let (row, seed) = (table().row(parts.command), self.shard_ref().seed());
        let Run::PerKey { width, .. } = row.run else {
            return 0;
        };
        let (first, args) = (first_key_word(row), parts.args);
        let hashed = MAX_KNOWN_KEYS * usize::from(!row.keys.is_empty());
        for (key, &(shard, slot)) in owners.0.iter().enumerate() {
            if only.is_some_and(|only| only != shard) {
                continue;
            }
            let (block, at) = (self.requests.loose(shard), first + key * width);
            if !block.has_loose_words() {
                (0..first).for_each(|name| block.add_word_at(&args, name));
            }
            block.add_word_at(&args, at);
            if width > 1 {
                block.add_words(&args.few(at + 1, width - 1));
            }
            if key < hashed {
                let key = Key::in_slot(args.at(at), slot, seed);
                block.add_entry(Entry::of_key(parts.command, parts.db, key.into()));
            }
        }
        let (has_events, mut sent) = (self.publishes_events(), 0);
        while let Some((shard, block)) = self.requests.next_loose() {
            block.push_words(parts.kind, parts.db, parts.caller, reply_to(shard.0.into()));
            if has_events {
                block.attach(super::messages::ranks_on(shard, owners));
            }
            sent += 1;
        }
        sent
    }

    /// Sends the first of several hops: requests for all locks, and the reads of a single command under them.
    pub(super) fn lock(
        &mut self,
        transaction: &mut Transaction,
        shards: &[ShardId],
        watching: Option<&Watching>,
    ) {
        transaction.has_task = transaction
            .units
            .iter()
            .any(|unit| unit.command.is_some_and(is_task));
        let reaches: Vec<Reach> = transaction.units.iter().map(Unit::reach).collect();
        debug_assert!(
            transaction.locked.is_empty(),
            "all locks are asked for in one flush"
        );
        debug_assert!(shards.is_sorted(), "each shard is asked once");
        self.loan_wait = None;
        if self.intake == Intake::UntilLocks {
            self.intake = Intake::Stopped;
        }
        transaction.stage = Stage::Locking;
        transaction.locked = shards.to_vec();
        if watching.is_none() && transaction.locks_only_for_turns() {
            transaction.begin_turns(self.me());
        }
        let may_be_refused =
            transaction.may_be_refused && transaction.stage == Stage::Locking && watching.is_none();
        let is_loose = self.shard_ref().tier.is_some()
            && transaction.is_exec
            && !transaction.is_exclusive
            && transaction.linked.is_empty()
            && !transaction.units.iter().any(|unit| unit.plan.has_hops());
        for shard in shards {
            let watcher = watching
                .filter(|watching| watching.shards(&self.placement).contains(*shard))
                .map(|watching| watching.watcher);
            let is_reached = |reach: &Reach| reach.is_on(*shard, &self.placement);
            let group = Group {
                keep_for: Some(transaction.id),
                everything: transaction.holds_all() || reaches.iter().any(is_reached),
                is_undoable: transaction.is_undoable,
                is_loose,
                may_be_refused,
                watcher,
                ..Group::watching(watching)
            };
            let reply_to = transaction.id.part(0, GROUP);
            let keys = self.lock_keys(transaction, *shard);
            let block = &mut self.requests[*shard];
            let words = keys.iter().map(<[u8; 8]>::as_slice);
            let open = block.open_group(group, transaction.caller, reply_to, words);
            transaction.remaining += 1;
            if transaction.stage == Stage::Turns {
                for unit in 0..transaction.own {
                    self.send_parts(transaction, unit, Some(*shard), OpKind::RunHeld);
                }
                self.send_turn(transaction, *shard);
            } else if !transaction.is_exec {
                self.send_gathers(transaction, 0, Some(*shard));
            }
            self.requests[*shard].close_group(open);
        }
    }

    fn lock_keys(&self, transaction: &Transaction, shard: ShardId) -> Vec<[u8; 8]> {
        let linked = transaction.linked.locks.iter();
        let linked = linked.filter(|(other, _)| *other == shard);
        let mut keys: Vec<_> = linked.map(|(_, key)| key.0.to_le_bytes()).collect();
        for unit in &transaction.units {
            let Some(row) = unit.row() else { continue };
            let args = unit.args.as_args();
            for key in key_positions(row.keys, &args)
                .into_iter()
                .map(|at| args.at(at))
            {
                if self.placement.of_key(key) == shard {
                    keys.push(self.participant.lock_key(key).0.to_le_bytes());
                }
            }
        }
        keys
    }

    pub(super) fn send_gathers(
        &mut self,
        transaction: &mut Transaction,
        index: usize,
        only: Option<ShardId>,
    ) {
        let (caller, unit) = (transaction.caller_of(index), &transaction.units[index]);
        let (Some(command), Plan::Steps(keys)) = (unit.command, &unit.plan) else {
            return;
        };
        for (number, (at, shard)) in keys.iter().enumerate() {
            if only.is_none_or(|only| only == *shard) {
                let kind = OpKind::Gather {
                    command,
                    key: *at as u32,
                    may_repeat_keys: unit.may_repeat_keys,
                };
                let reply_to = transaction
                    .id
                    .part(transaction.number(index), number as u32);
                unit.push_for_key(&mut self.requests[*shard], kind, caller, reply_to);
                transaction.remaining += 1;
            }
        }
    }

    pub(super) fn send_lookups(&mut self, transaction: &mut Transaction, index: usize) {
        let unit = &transaction.units[index];
        let (Some(command), Some(lookups)) = (unit.command, &unit.lookups) else {
            return;
        };
        for part in 0..lookups.parts() {
            let reply_to = transaction
                .id
                .part(transaction.number(index), LOOKED_UP + part as u32);
            self.requests[lookups.shard(part)].push(
                OpKind::LookUp(command),
                unit.db,
                transaction.caller,
                reply_to,
                lookups.words(part),
            );
            transaction.remaining += 1;
        }
    }

    /// Sends the decisions about a unit's keys. A script may run its next command directly on a shard, so it waits for
    /// the answers. So does every transaction if clients wait for the log, or if its events or invalidations have to be on
    /// their way before its reply.
    pub(super) fn send_applies(&mut self, transaction: &mut Transaction, index: usize) {
        let (caller, number) = (transaction.caller_of(index), transaction.number(index));
        let id = transaction.id;
        let is_awaited = transaction.is_exclusive
            || transaction.has_task
            || transaction.is_tracked
            || !transaction.units[index].registrations.is_empty()
            || self.participant.shard.log.is_awaited
            || self.publishes_events();
        let unit = &mut transaction.units[index];
        let (Some(command), Plan::Steps(keys)) = (unit.command, &unit.plan) else {
            return;
        };
        for (place, (at, shard)) in keys.iter().enumerate() {
            let payload = unit.payloads[place].take();
            if !matches!(payload, Payload::Nothing) {
                let key = *at as u32;
                let kind = OpKind::Apply { command, key };
                let reply_to = match is_awaited {
                    true => id.part(number, APPLIED),
                    false => ReplyTo::NobodyOf { id, unit: number },
                };
                transaction.remaining += usize::from(is_awaited);
                self.participant.shard.log.has_writes_under_way |= !is_awaited;
                let block = &mut self.requests[*shard];
                unit.push_for_key(block, kind, caller, reply_to);
                block.attach(payload);
            }
        }
    }
}
