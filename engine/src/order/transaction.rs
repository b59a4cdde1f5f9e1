//! A command, or a MULTI block, that runs on more than one shard or takes more than one hop, as its coordinator sees
//! it.
//!
//! ```text
//!   one hop:     parts to all shards ──> replies ──> joined
//!   more hops:   locks (and gathers) ──> granted ──> unit by unit: parts, or gather ─> decide ─> apply ──> unlock
//! ```
//!
//! Invariants:
//! - All locks are requested in one flush, so that every core puts transactions in the same order.
//! - The unlock is sent after the last apply, in the same or a later flush. The reply leaves after that flush.

use std::sync::Arc;

use super::block::{Block, Client, OpKind, ReplyTo, TransactionId};
use super::core::Queued;
use super::exclusive::Exclusive;
use super::lookups::Lookups;
use super::plan::Plan;
use super::stamp::ShardId;
use super::tasks::is_task;
use super::turns::Linked;
use crate::command::args::OwnedArgs;
use crate::command::execute::may_repeat_keys;
use crate::command::flags::Flags;
use crate::command::payload::Payload;
use crate::command::spec::{Command, Join, Reach, Run};
use crate::command::table::{CommandId, table};
use crate::key::placement::Placement;
use crate::resp::elements::{array_elements, elements, integer, is_error};
use crate::resp::reply::ReplyWriter;
use crate::resp::spliced::Spliced;
use crate::shard::DbIndex;
use crate::shard::context::Caller;
use crate::shard::tiering::Unavailable;
use crate::shard::waiting::WaiterId;
use crate::time::UnixMillis;
use crate::value::string::shared::SharedBytes;

/// Most bytes that are copied to give each key of a command its words. Longer commands are shared,
/// which costs allocations and a counter that several cores write.
const MAX_COPIED_BYTES: usize = 2048;

/// One element of EXEC's reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExecReply {
    /// A command and its reply.
    Reply(CommandId, Vec<u8>),
    /// The connection's core answers the command itself. The number is its index in the queue.
    Session(usize),
}

/// The outcome of a transaction.
#[derive(Clone, Debug)]
pub enum Outcome {
    /// The reply of a single command.
    Reply(Vec<u8>),
    /// The reply of a single command, which is this bulk string. Only for a caller with a connection.
    Shared(SharedBytes),
    /// The reply of a single command, which shares large strings with their keys. Only for a caller with a connection.
    Spliced(Spliced),
    /// The words with which a reader of streams on `plain-port` has waited, so that it can wait on
    /// elsewhere without a gap. Its reply follows.
    Waited(OwnedArgs),
    /// EXEC has run its commands; these are their replies.
    Executed(Vec<ExecReply>),
    /// EXEC has run nothing, as a watched key had changed.
    Aborted,
    /// An EXEC, a script or a read has had no effect, as a shard has ended its wait for locks with this error.
    Refused(Vec<u8>),
    /// All locks are held, and the commands submitted under them have left these replies.
    Granted(Exclusive, Vec<ExecReply>),
    /// All locks are released.
    Released(Exclusive),
    /// All locks are released and all writes under them are undone, as the script needs more keys than it declared. The
    /// caller has to run it again under all locks.
    Undone(Exclusive),
    /// A script was undone, as it needs more than one shard. The caller has to run it again under all locks.
    NeedsAllLocks(Caller, Queued),
    /// The same for a script that needs many cold values, or the locks of a blocked client. That says nothing about its next run.
    NeedsManyValues(Caller, Queued),
}

/// One command of a transaction.
pub(super) struct Unit {
    /// `None` for a command that the connection's core answers itself.
    pub command: Option<CommandId>,
    pub db: DbIndex,
    pub args: OwnedArgs,
    /// The same words for all blocks, if copies would exceed [`MAX_COPIED_BYTES`].
    pub shared_args: Option<Arc<OwnedArgs>>,
    pub plan: Plan,
    /// False if the command is known to name no key twice.
    pub may_repeat_keys: bool,
    /// Replies of the parts, indexed by shard if there are several.
    pub parts: Vec<Vec<u8>>,
    /// Payloads read from the keys, in the order of the keys, followed by the results of each round of lookups.
    pub payloads: Vec<Payload>,
    /// The current round of lookups, see [`crate::command::spec::Following`].
    pub lookups: Option<Lookups>,
    /// The finished reply.
    pub reply: Vec<u8>,
    /// Duration so far, on all shards and on the coordinating core.
    pub took: u64,
    /// End of its last part, on the meter's clock.
    pub ended: u64,
    /// The words with which the command blocks, once that is decided.
    pub waits: Option<OwnedArgs>,
    /// The client of this command, if that is not the transaction's client.
    pub caller: Option<Caller>,
    /// Set if it does not get one of its cold values.
    pub unavailable: Option<Unavailable>,
    /// See [`super::widening::Widened::registrations`].
    pub registrations: Vec<crate::command::relation::Registration>,
}

impl Unit {
    pub(super) fn new(
        command: CommandId,
        db: DbIndex,
        args: OwnedArgs,
        plan: Plan,
        shards: u16,
    ) -> Self {
        let (parts, payloads) = match &plan {
            Plan::One(_) | Plan::Walk(_) => (1, 0),
            Plan::Split(_) | Plan::Everywhere => (shards as usize, 0),
            Plan::Steps(keys) => (0, keys.len()),
        };
        let may_repeat_keys = match &plan {
            Plan::Steps(keys) => may_repeat_keys(
                table().row(command),
                &args.as_args(),
                keys.iter().map(|it| it.0),
            ),
            _ => true,
        };
        Unit {
            command: Some(command),
            may_repeat_keys,
            db,
            shared_args: (payloads * args.allocated() > MAX_COPIED_BYTES)
                .then(|| Arc::new(args.clone())),
            args,
            plan,
            parts: vec![Vec::new(); parts],
            payloads: std::iter::repeat_with(Payload::default)
                .take(payloads)
                .collect(),
            lookups: None,
            reply: Vec::new(),
            took: 0,
            ended: 0,
            waits: None,
            caller: None,
            unavailable: None,
            registrations: Vec::new(),
        }
    }

    /// A command of EXEC that needs no shard.
    pub(super) fn session(db: DbIndex, here: ShardId) -> Self {
        Unit {
            command: None,
            db,
            args: OwnedArgs::new(),
            shared_args: None,
            may_repeat_keys: true,
            plan: Plan::One(here),
            parts: Vec::new(),
            payloads: Vec::new(),
            lookups: None,
            reply: Vec::new(),
            took: 0,
            ended: 0,
            waits: None,
            caller: None,
            unavailable: None,
            registrations: Vec::new(),
        }
    }

    pub(super) fn row(&self) -> Option<&'static Command> {
        self.command.map(|id| table().row(id))
    }

    /// Adds an operation on one of the command's keys to `block`.
    pub(super) fn push_for_key(
        &self,
        block: &mut Block,
        kind: OpKind,
        caller: Caller,
        reply_to: ReplyTo,
    ) {
        match &self.shared_args {
            Some(words) => block.push_shared(kind, self.db, caller, reply_to, words),
            None => block.push_args(kind, self.db, caller, reply_to, &self.args.as_args()),
        }
    }

    /// Joins the replies of the parts.
    pub(super) fn join(&mut self, caller: Caller) {
        let Some(row) = self.row() else { return };
        match &self.plan {
            Plan::One(_) => self.reply = std::mem::take(&mut self.parts[0]),
            Plan::Split(_) | Plan::Everywhere => {
                join_parts(row, &self.plan, &self.parts, caller, &mut self.reply)
            }
            Plan::Steps(_) | Plan::Walk(_) => {}
        }
    }

    /// The shards on which the command may read beyond its keys.
    pub(super) fn reach(&self) -> Reach {
        let row = self.row();
        row.map_or(Reach::Nowhere, |row| row.run.reach(&self.args.as_args()))
    }

    /// Ends the current round of lookups, if there is one, and prepares the next. Returns true if there is a next
    /// round.
    pub(super) fn look_further(&mut self, placement: &Placement) -> bool {
        if self.unavailable.is_some() {
            return false;
        }
        if let Some(lookups) = self.lookups.take() {
            self.payloads.push(Payload::Found(lookups.join()));
        }
        let Some(Run::Follow(following)) = self.row().map(|row| row.run) else {
            return false;
        };
        if self.reach() == Reach::Nowhere {
            return false;
        }
        let words = (following.next)(&self.args.as_args(), &mut self.payloads);
        if words.as_args().is_empty() {
            return false;
        }
        self.lookups = Some(Lookups::new(words, placement));
        true
    }

    /// Decides the command from the payloads. Writes the reply, unless the command blocks, which it can do only if
    /// `may_wait` is set.
    pub(super) fn decide(&mut self, caller: Caller, may_wait: bool) {
        let Some(row) = self.row() else { return };
        let Some(steps) = row.run.steps() else { return };
        debug_assert!(self.reply.is_empty(), "a command is decided once");
        let is_wide = self.is_wide();
        let mut reply = ReplyWriter::bounded(&mut self.reply, caller.protocol, caller.bound);
        if let Some(why) = self.unavailable {
            // Loans have to return, and so does the value of a RENAME that reads related keys. No other RENAME reads a second value.
            for payload in &mut self.payloads {
                *payload = match payload.take() {
                    Payload::Value(parcel) if is_wide => Payload::Return(parcel),
                    lent @ Payload::Lent(_) => lent,
                    _ => Payload::Nothing,
                };
            }
            return reply.error(why.error().line());
        }
        if let Err(error) = (steps.decide)(&self.args.as_args(), &mut self.payloads, &mut reply) {
            reply.truncate(0);
            reply.error(error.line());
        }
        if let Run::Blocking(waits) = row.run
            && reply.position() == 0
        {
            if may_wait {
                self.waits = Some((waits.words)(&self.args.as_args(), &mut self.payloads));
            } else {
                (waits.nothing)(&mut reply);
            }
        }
    }
}

/// Joins the replies of a command's parts. Replies of shards without a part are empty.
pub(super) fn join_parts(
    row: &Command,
    plan: &Plan,
    parts: &[Vec<u8>],
    caller: Caller,
    out: &mut Vec<u8>,
) {
    let (Run::PerKey { join, .. } | Run::EveryShard { join, .. }) = row.run else {
        return;
    };
    if let Some(error) = parts.iter().find(|part| is_error(part)) {
        out.extend_from_slice(error);
        return;
    }
    // Such a part may be incomplete. It is long enough to close the client, as the whole reply would.
    if matches!(join, Join::ByKey | Join::Concat)
        && let Some(cut) = parts.iter().find(|part| part.len() > caller.bound.bytes())
    {
        out.extend_from_slice(cut);
        return;
    }
    let mut reply = ReplyWriter::bounded(out, caller.protocol, caller.bound);
    match join {
        Join::Sum => reply.integer(parts.iter().filter_map(|part| integer(part)).sum()),
        Join::First => {
            let first = parts.iter().find(|part| !part.is_empty());
            reply.raw(first.map_or(b"", Vec::as_slice));
        }
        Join::ByKey => join_by_key(plan, parts, &mut reply),
        Join::Concat => {
            let elements: Vec<&[u8]> = parts.iter().flat_map(|part| array_elements(part)).collect();
            reply.array(elements.len());
            elements.into_iter().for_each(|element| reply.raw(element));
        }
        Join::With(join) => {
            let parts: Vec<&[u8]> = parts.iter().map(Vec::as_slice).collect();
            join(&parts, &mut reply);
        }
    }
}

/// Joins array replies. Each part has one element for each key of its shard, in the order of the keys.
fn join_by_key(plan: &Plan, parts: &[Vec<u8>], reply: &mut ReplyWriter<'_>) {
    let Plan::Split(owners) = plan else { return };
    let mut answers: smallvec::SmallVec<_, 16> = parts.iter().map(|part| elements(part)).collect();
    let answers = &mut answers[..];
    reply.array(owners.iter().len());
    for owner in owners.iter() {
        if reply.is_full() {
            break;
        }
        answers[owner.index()].copy_next(reply.buffer());
    }
}

/// Progress of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// Everything was sent in one hop.
    OneHop,
    /// A hop of a single SCAN was sent.
    Walking,
    /// The locks are requested.
    Locking,
    /// Units before `next` are sent or done. With `gathering`, the keys of unit `next - 1` are being read.
    Running { next: usize, gathering: bool },
    /// Shards are asked in turn which blocked clients the transaction has unblocked, see [`super::turns`].
    Turns,
    /// The unlocks are sent, and their answers are awaited.
    Settling,
}

/// The coordinator's state of work that takes several shards or hops.
pub(super) struct Transaction {
    pub id: TransactionId,
    pub client: Client,
    pub caller: Caller,
    pub is_exec: bool,
    /// True if the locks stay until the caller releases them, see [`super::exclusive`].
    pub is_exclusive: bool,
    /// True if one of its commands is a task. A task may read an index without a hop to each shard, and would overtake the
    /// decisions of earlier commands unless they are awaited.
    pub has_task: bool,
    /// True if only declared keys are locked, so that the writes can be undone, see [`super::exclusive`].
    pub is_undoable: bool,
    /// True if a shard could not run an operation, as it would not be undoable.
    pub is_refused: bool,
    /// True if its wait for locks may end with an error, see [`super::refusals`].
    pub may_be_refused: bool,
    /// That error.
    pub refusal: Option<Vec<u8>>,
    /// The time of the commands under its locks, see [`super::frozen_time`].
    pub now: UnixMillis,
    /// The first expiry among its watched keys.
    pub watched_until: Option<UnixMillis>,
    /// The time from which these commands count lifetimes.
    pub lifetime_start: UnixMillis,
    /// Number of commands that have run and were removed from `units`.
    pub ran: u32,
    /// Time in which shards have run its operations, in the meter's unit.
    pub work: u64,
    /// Bytes of the log entries and messages that wait on all shards for the end of its script.
    pub held_bytes: usize,
    pub units: Vec<Unit>,
    pub stage: Stage,
    /// Number of units that the client requested. Later units are commands of blocked clients that the transaction
    /// serves.
    pub own: usize,
    pub linked: Linked,
    /// Number of answers that are still missing.
    pub remaining: usize,
    /// True while no watched key was found changed.
    pub clean: bool,
    /// The shards with locks.
    pub locked: Vec<ShardId>,
    /// Id of the blocking command, unless it is part of MULTI.
    pub waiter: Option<WaiterId>,
    /// True if a locked shard has blocked clients that need several shards.
    pub meets_waiters: bool,
    /// True if a locked shard has keys that clients cache.
    pub is_tracked: bool,
    /// True if the reply of a script has to wait for its commit on all shards.
    pub settles: bool,
    /// The outcome, while it is held back.
    pub outcome: Option<Outcome>,
}

impl Transaction {
    /// The properties of the client that a unit belongs to.
    pub(super) fn caller_of(&self, index: usize) -> Caller {
        self.units[index].caller.unwrap_or(self.caller)
    }

    /// Takes a shard's answer to a group, see [`super::block::Group`].
    pub(super) fn take_group_answer(&mut self, reply: &[u8], payload: &Payload) {
        if is_error(reply) {
            self.refusal = Some(reply.to_vec());
        }
        let answer = integer(reply).unwrap_or_default();
        self.clean &= answer > 0;
        self.meets_waiters |= answer > 1;
        if let Payload::Grant {
            now,
            watched_until,
            is_tracked,
            lifetime_start,
        } = *payload
        {
            self.lifetime_start = self.lifetime_start.max(lifetime_start);
            self.take_time_of_grant(now, watched_until);
            self.is_tracked |= is_tracked;
            // The invalidations of a script are sent when it commits, and must not follow its reply.
            self.settles |= self.is_undoable && (is_tracked || self.caller.tracks);
        }
    }

    /// True if no command writes or runs in steps of its own, so that it leaves no trace if only some shards run their parts.
    pub(super) fn only_reads(&self) -> bool {
        let mut commands = self.units.iter().filter_map(|unit| unit.command);
        commands.all(|id| table().row(id).flags.contains(Flags::READONLY) && !is_task(id))
    }

    /// True if all shards are locked as a whole.
    pub(super) fn holds_all(&self) -> bool {
        self.is_exclusive && !self.is_undoable
    }

    /// True if the keys of the first unit are read in the hop that requests the locks.
    pub(super) fn gathers_first(&self) -> bool {
        let first = self.units.first().map(|unit| &unit.plan);
        !self.is_exec && matches!(first, Some(Plan::Steps(_)))
    }

    /// The number of a unit among all commands of the transaction.
    pub(super) fn number(&self, index: usize) -> u32 {
        self.ran + index as u32
    }

    /// The index in `units` of the command with this number.
    pub(super) fn index(&self, number: u32) -> usize {
        debug_assert!(number >= self.ran, "completed units are dropped");
        (number - self.ran) as usize
    }

    /// Joins the replies of all commands.
    pub(super) fn join(&mut self) -> Outcome {
        if self.clean {
            self.join_open();
        }
        self.outcome()
    }

    fn join_open(&mut self) {
        let caller = self.caller;
        let open = self.units.iter_mut().filter(|unit| unit.reply.is_empty());
        open.for_each(|unit| unit.join(caller));
    }

    fn outcome(&mut self) -> Outcome {
        if !self.clean {
            return self
                .refusal
                .take()
                .map_or(Outcome::Aborted, Outcome::Refused);
        }
        if !self.is_exec {
            return Outcome::Reply(std::mem::take(&mut self.units[0].reply));
        }
        Outcome::Executed(self.pieces())
    }

    fn pieces(&mut self) -> Vec<ExecReply> {
        let piece = |(index, unit): (usize, &mut Unit)| match unit.command {
            Some(command) => ExecReply::Reply(command, std::mem::take(&mut unit.reply)),
            None => ExecReply::Session(index),
        };
        self.units.iter_mut().enumerate().map(piece).collect()
    }

    /// Takes the replies of the commands that have run, and removes these from `units`.
    pub(super) fn take_pieces(&mut self) -> Vec<ExecReply> {
        debug_assert_eq!(self.remaining, 0, "every answer is here");
        self.join_open();
        let pieces = self.pieces();
        self.ran += self.units.len() as u32;
        self.units.clear();
        pieces
    }
}
