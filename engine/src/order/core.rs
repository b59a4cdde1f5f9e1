//! One core's part in the global order: its shard, its requests to other cores, and the transactions it coordinates. It
//! does no I/O: the caller moves blocks in and out.
//!
//! In each tick the caller does the following, in this order: pass in the blocks with timestamps below the new logical
//! time ([`Core::run_block`]) and the answers to this core's requests ([`Core::take_answers`], [`Core::next_local_answers`]),
//! then submit the commands of clients ([`Core::submit`]), then flush [`Core::take_requests`] and
//! [`Core::take_returns`], and only then send replies.

use crate::shard::waiting::{Descriptor, WaiterId};
use std::borrow::Cow;
use std::collections::VecDeque;
use std::sync::Arc;

use hashbrown::HashMap;

use super::CoreSet;
use super::block::{Answer, Block, Client, OpKind, PUT_OFF, ReplyTo, TransactionId};
use super::borrowing::{Intake, ScriptTimes};
use super::hops::{APPLIED, GROUP, LOOKED_UP, TURN, UNLOCKED};
use super::link_directory::LinkDirectory;
use super::links::Announcements;
use super::participant::Participant;
use super::plan::{Owners, Plan, plan_on};
use super::requests::Requests;
use super::runs::RunReplies;
use super::scattered::ScatteredTable;
use super::slow::{ClientTime, Slow};
use super::stamp::{ShardId, Stamp, Tag};
use super::tasks::is_task;
use super::transaction::{Outcome, Stage, Transaction, Unit};
use super::turns::Linked;
use super::undo::REFUSED;
use super::waits::Wait;
use super::widening::widen;
use crate::command::args::{Args, OwnedArgs, Span};
use crate::command::error::CommandError;
use crate::command::payload::Payload;
use crate::command::table::{CommandId, table};
use crate::effect::log_position::LogPosition;
use crate::key::partition::{Partition, PartitionMask};
use crate::key::placement::Placement;
use crate::profile::Profile;
use crate::resp::reply::{Protocol, ReplyWriter};
use crate::shard::context::Caller;
use crate::shard::owned_slots::OwnedSlots;
use crate::shard::watch::WatcherId;
use crate::shard::{DbIndex, Shard};
use crate::spares::room_for;
use crate::time::UnixMillis;

/// Most commands of a transaction that are sent without a request for their locks, if there is a tier.
const MAX_AT_ONCE_WITH_TIER: usize = 128;

/// The state of a command after it was submitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Submitted {
    /// It has run; the reply is in the buffer.
    Done,
    /// The reply comes later, addressed to the client's place in the pipeline.
    Pending,
    /// As `Pending`, for a command that may block. The id is needed to unblock it, see [`Core::leave`].
    Waiting(WaiterId),
    /// As `Pending`, for a task, a SCAN, or a script that may have to run again. Until it is answered, the caller must not
    /// submit later commands of its connection.
    PendingAlone,
    /// A script that needs more than one shard. The caller has to run it under all locks, see
    /// [`Core::submit_exclusive`].
    NeedsAllLocks,
    /// A script with keys on several shards. The caller has to run it under the locks of its keys, see
    /// [`Core::submit_declared`]. As it may have to run again, the caller must not submit later commands of its
    /// connection before it is answered.
    NeedsKeyLocks,
}

/// Replies in a block of answers.
pub enum Replies<'b> {
    /// The whole reply to one command.
    One(Client, Cow<'b, [u8]>),
    /// Replies to a run.
    Run(RunReplies<'b>),
    /// The reply of one command of an EXEC, for the statistics.
    InExec(CommandId, &'b [u8]),
}

/// A command in the queue of MULTI.
#[derive(Clone, Debug)]
pub struct Queued {
    /// `None` for a command that the connection's core answers itself.
    pub command: Option<CommandId>,
    /// The database that is selected when the command runs.
    pub db: DbIndex,
    /// Its words.
    pub args: OwnedArgs,
}

/// The WATCH state of a connection.
#[derive(Clone, Debug)]
pub struct Watching {
    /// The connection.
    pub watcher: WatcherId,
    /// The partitions of the watched keys, in ascending order.
    partitions: Vec<Partition>,
}

impl Watching {
    /// A connection that watches no key yet.
    pub fn new(watcher: WatcherId) -> Self {
        Watching {
            watcher,
            partitions: Vec::new(),
        }
    }

    /// The partitions with watched keys.
    pub(super) fn mask(&self) -> PartitionMask {
        PartitionMask::of(&self.partitions)
    }

    /// The shards with watched keys.
    pub(super) fn shards(&self, placement: &Placement) -> CoreSet {
        self.partitions
            .iter()
            .map(|it| placement.holder(*it))
            .collect()
    }
}

/// The client and circumstances of a command.
#[derive(Clone, Copy, Debug)]
pub struct Request {
    /// Receiver of the reply.
    pub client: Client,
    /// The socket of the client, if the command may block.
    pub socket: Descriptor,
    /// Properties of the client.
    pub caller: Caller,
    /// The selected database.
    pub db: DbIndex,
    /// True if the command must go through the mesh even to this core's own shard, as an earlier command of its
    /// connection is under way.
    pub must_travel: bool,
    /// Current time.
    pub now: UnixMillis,
}

/// A shard, its requests to other cores, and the transactions that it coordinates.
pub struct Core {
    me: ShardId,
    pub(super) placement: Placement,
    /// The cores that hold partitions or may have clients. The others are parked, and get no requests.
    pub(super) active: CoreSet,
    pub(super) participant: Participant,
    /// Operations collected for each core, this one included.
    pub(super) requests: Requests,
    /// Blocks to be sent back to other cores with their answers.
    pub(super) returns: Vec<(ShardId, Box<Block>)>,
    /// Blocks with answers for this core itself, which need not go through the mesh.
    pub(super) local_answers: VecDeque<Box<Block>>,
    pub(super) script_times: ScriptTimes,
    pub(super) intake: Intake,
    pub(super) transactions: HashMap<TransactionId, Box<Transaction>, foldhash::fast::RandomState>,
    pub(super) scattered: ScatteredTable,
    /// The commands of this core's clients that run in steps.
    pub tasks: super::tasks::Tasks,
    pub(super) next_transaction: u64,
    pub(super) finished: Vec<(Client, Outcome)>,
    pub(super) slow: Vec<Slow>,
    pub(super) client_times: Vec<ClientTime>,
    /// Costs of this core's commands by key and by slot.
    pub profile: Profile,
    /// Blocking commands of this core's clients.
    pub(super) waits: HashMap<WaiterId, Wait, foldhash::fast::RandomState>,
    pub(super) next_waiter: u64,
    pub(super) announcements: Announcements,
    /// Scripts that have waited for cold values, with their shards.
    pub(super) repeats: Vec<(ShardId, Block)>,
    /// Blocking commands that look at their keys again with the next flush.
    pub(super) second_looks: Vec<WaiterId>,
}

impl Core {
    /// Creates the core `me`, one of as many as there are partitions. It is parked unless it holds one. All cores get the same
    /// `links`.
    pub fn new(
        me: ShardId,
        placement: Placement,
        mut shard: Shard,
        links: Arc<LinkDirectory>,
    ) -> Self {
        shard.set_owned_slots(OwnedSlots::new(me, placement.clone()));
        shard.related_keys = links.related_keys.clone();
        shard.replies.accounts = links.reply_accounts.clone();
        let cores = placement.partitioning().count();
        Core {
            me,
            active: ShardId::first(placement.shards()).collect(),
            placement,
            participant: Participant::new(shard, links),
            requests: Requests::new(cores),
            returns: Vec::new(),
            local_answers: VecDeque::new(),
            script_times: ScriptTimes::default(),
            intake: Intake::default(),
            transactions: HashMap::default(),
            scattered: ScatteredTable::default(),
            tasks: Default::default(),
            next_transaction: u64::from(me.0) << 48,
            finished: Vec::new(),
            slow: Vec::new(),
            client_times: Vec::new(),
            profile: Profile::default(),
            waits: HashMap::default(),
            announcements: Announcements::default(),
            repeats: Vec::new(),
            second_looks: Vec::new(),
            next_waiter: u64::from(me.0) << 48,
        }
    }

    /// The same core, in a server that starts with these active cores.
    pub fn among(self, active: CoreSet) -> Self {
        Core { active, ..self }
    }

    /// The id of this core's shard.
    pub fn me(&self) -> ShardId {
        self.me
    }

    /// The map from slots to shards.
    pub fn placement(&self) -> &Placement {
        &self.placement
    }

    /// The cores that are not parked.
    #[inline]
    pub fn active(&self) -> &CoreSet {
        &self.active
    }

    /// The shard's data.
    pub fn shard(&mut self) -> &mut Shard {
        &mut self.participant.shard
    }

    /// The shard's data, read-only.
    pub fn shard_ref(&self) -> &Shard {
        &self.participant.shard
    }

    /// Number of unfinished transactions and of other commands with several parts.
    pub fn open_transactions(&self) -> usize {
        self.transactions.len() + self.scattered.len() + self.tasks.under_way()
    }

    /// True if this shard has no lock requests.
    pub fn is_unlocked(&self) -> bool {
        self.participant.is_unlocked()
    }

    /// Takes a turn at [eviction](crate::shard::eviction). Returns false if none is owed, or if it has to wait.
    pub fn take_eviction_turn(&mut self, now: UnixMillis) -> bool {
        self.participant.take_eviction_turn(now)
    }

    /// Deletes up to `most` expired keys and hash fields, except for those that are locked or requested. Returns the
    /// number deleted; `most` means that there may be more.
    pub fn expire_some(&mut self, now: UnixMillis, most: usize) -> usize {
        self.begin_own();
        self.participant.expire_some(now, most)
    }

    /// Runs `work`, which loads keys from a file. Keys that had already expired are logged as deleted.
    pub fn load<T>(&mut self, work: impl FnOnce(&mut Shard) -> T) -> T {
        self.begin_own();
        self.participant.load(work)
    }

    /// Begins a tick. Commands of this core's own clients run at the time `logical` from now on.
    #[inline]
    pub fn begin_tick(&mut self, logical: Stamp) {
        self.participant.begin_tick(logical);
    }

    /// Marks the next operation as one of this core's own clients, for its log position.
    #[inline]
    pub(super) fn begin_own(&mut self) {
        if self.participant.shard.log.needs_positions() {
            self.participant.begin_own();
        }
    }

    /// Returns the submission number of a message that is not a block. In the log order it comes after earlier requests
    /// and before later ones.
    pub fn begin_question(&mut self) -> u32 {
        self.requests.begin()
    }

    /// Advances the log position to that of a message that is not a block, and that was received with this tag and
    /// submission number.
    pub fn take_question(&mut self, tag: Tag, number: u32) {
        let place = LogPosition::of_message(tag.stamp, tag.sender, number);
        self.participant.reach(place);
    }

    /// The log position after all that has run on this core. While a message is processed, that includes all earlier
    /// requests of its sender; at the end of a tick, all messages below its logical time.
    pub fn logged_own(&self) -> LogPosition {
        self.participant.behind_own()
    }

    /// See [`Participant::logged_below`].
    pub fn logged_below(&self) -> LogPosition {
        self.participant.logged_below()
    }

    /// See [`Participant::logged_horizon`].
    pub fn logged_horizon(&self) -> Stamp {
        self.participant.logged_horizon()
    }

    /// Runs a block of requests when its turn in the global order has come. `tag` is that of its message.
    pub fn run_block(&mut self, tag: Tag, mut block: Box<Block>) {
        let from = tag.sender;
        debug_assert!(self.active.contains(from), "an active core has sent it");
        let first = LogPosition::of_message(tag.stamp, from, 0);
        // The only holder goes by its own clock.
        let has_time = self.shard_ref().has_times_of_places();
        let now = if has_time {
            tag.time
        } else {
            UnixMillis::default()
        };
        self.participant.run(from, first, &mut block, now);
        self.give_back(from, block);
        self.collect_late();
    }

    #[inline]
    pub(super) fn collect_late(&mut self) {
        if self.participant.late.is_empty() {
            return;
        }
        for (to, block) in self.participant.take_late() {
            self.give_back(to, Box::new(block));
        }
    }

    #[inline]
    fn give_back(&mut self, to: ShardId, block: Box<Block>) {
        if to == self.me {
            self.local_answers.push_back(block);
        } else {
            self.returns.push((to, block));
        }
    }

    /// The next block of answers from this core to itself, for [`Core::take_answers`]. Blocks left at the end of a tick
    /// go through the mesh.
    #[inline]
    pub fn next_local_answers(&mut self) -> Option<Box<Block>> {
        self.local_answers.pop_front()
    }

    /// Processes a block of answers, and passes the replies for clients to `take`. Finished transactions and shared strings are
    /// returned by [`Core::take_finished`].
    pub fn take_answers(&mut self, mut block: Box<Block>, take: &mut dyn FnMut(Replies<'_>)) {
        let mut spans = 0..0;
        for index in 0..block.ops.len() - block.singled_out {
            let op = &block.ops[index];
            let (OpKind::Entries, ReplyTo::Client(first)) = (op.kind, op.reply_to) else {
                self.take_answer(&mut block, index, take);
                continue;
            };
            spans = spans.end..spans.end + op.entries().len();
            block.prefetch_run_replies(spans.clone());
            self.charge(first, || block.done(index).took);
            take(Replies::Run(RunReplies {
                first,
                entries: &block.entries[op.entries()],
                spans: &block.run_replies[spans.clone()],
                bytes: &block.replies,
                is_whole: block.singled_out == 0 && !block.has_put_off,
            }));
            if block.singled_out > 0 {
                for number in spans.clone() {
                    if let Span { start, len: 0 } = block.run_replies[number]
                        && start != PUT_OFF.start
                    {
                        self.take_answer(&mut block, start as usize, take);
                    }
                }
            }
        }
        if !block.is_split {
            block.clear();
            self.requests.spare.keep(block);
        }
    }

    #[inline(always)]
    fn take_answer(&mut self, block: &mut Block, index: usize, take: &mut dyn FnMut(Replies<'_>)) {
        let (op, done) = (&block.ops[index], block.done(index));
        match op.reply_to {
            _ if done.answer == Answer::Deferred => {}
            ReplyTo::Nobody | ReplyTo::NobodyOf { .. } => {}
            ReplyTo::Client(client) if matches!(op.kind, OpKind::Script(_)) => {
                if self.take_script_answer(client, block, index) {
                    take(Replies::One(client, block.take_reply(index)));
                }
            }
            ReplyTo::Client(client) => {
                self.note_op(client, block, index);
                match block.shared_reply(done.answer) {
                    Some(string) => self.finished.push((client, Outcome::Shared(string))),
                    None => take(Replies::One(client, block.take_reply(index))),
                }
            }
            ReplyTo::Exec { client, .. } => {
                if let OpKind::Group(group) = op.kind {
                    let size = block.group(group).size as usize;
                    self.take_exec_answer(client, block, index, size, take)
                }
            }
            ReplyTo::Waiter(waiter) => {
                self.take_wait_answer(waiter, op.kind, done.took, block.reply(index))
            }
            ReplyTo::Task(id) => self.take_step(id, block.take_payload(index), done.took),
            ReplyTo::Part { of, part } => self.gather(of, part, block, index, take),
            ReplyTo::Transaction { id, unit, part } => {
                let payload = block.take_payload(index);
                let time = (done.took, block.ended);
                if done.held_bytes > 0
                    && let Some(transaction) = self.transactions.get_mut(&id)
                {
                    transaction.held_bytes += done.held_bytes as usize;
                }
                self.take_part(id, unit, part, time, block.reply(index), payload);
            }
        }
    }

    /// Bytes of the empty buffers that are kept for messages.
    pub fn spare_bytes(&self) -> usize {
        self.requests.spare.bytes() + self.scattered.spare_bytes()
    }

    /// Frees reserve memory that was not needed since the last call.
    pub fn release_unused(&mut self) {
        self.participant.release_unused();
        self.transactions
            .shrink_to(room_for(self.transactions.len()));
        self.waits.shrink_to(room_for(self.waits.len()));
        self.returns.shrink_to(room_for(self.returns.len()));
        self.local_answers
            .shrink_to(room_for(self.local_answers.len()));
        self.requests.spare.release_unused();
        self.scattered.release_unused();
    }

    /// Returns the transactions that ended since the last call.
    pub fn take_finished(&mut self) -> Vec<(Client, Outcome)> {
        std::mem::take(&mut self.finished)
    }

    /// True if a transaction ended since the last [`Core::take_finished`].
    pub fn has_finished(&self) -> bool {
        !self.finished.is_empty()
    }

    /// True if there are blocks to flush.
    #[inline]
    pub fn has_outgoing(&self) -> bool {
        !self.returns.is_empty()
            || !self.local_answers.is_empty()
            || !self.requests.are_empty()
            || !self.second_looks.is_empty()
    }

    /// Takes the requests for all cores, this one included.
    pub fn take_requests(&mut self, mut send: impl FnMut(ShardId, Box<Block>)) {
        self.begin_second_looks();
        while let Some((to, block)) = self.requests.take_next() {
            send(to, block);
        }
    }

    /// To be called when all requests taken were sent with one timestamp.
    pub fn flushed(&mut self) {
        debug_assert!(self.requests.are_empty(), "a flush takes all requests");
        self.requests.restart();
        self.script_times.flushed();
    }

    /// Takes the blocks that return to their senders with answers.
    pub fn take_returns(&mut self, mut send: impl FnMut(ShardId, Box<Block>)) {
        if !self.returns.is_empty() {
            for (to, block) in self.returns.drain(..) {
                send(to, block);
            }
        }
        while let Some(block) = self.local_answers.pop_front() {
            send(self.me, block);
        }
    }

    /// Runs the commands queued by MULTI as one transaction. [`Core::take_finished`] returns the outcome, which may be
    /// available at once.
    pub fn submit_exec(
        &mut self,
        request: Request,
        queue: Vec<Queued>,
        watching: Option<Watching>,
    ) {
        let mut units = self.units_of(queue);
        super::messages::join_other_commands(&mut units);
        self.begin(request, units, true, watching, None);
    }

    /// Plans the commands of a queue.
    pub(super) fn units_of(&self, queue: Vec<Queued>) -> Vec<Unit> {
        let (here, shards) = (self.me, self.placement.shards());
        let units = queue.into_iter().map(|mut queued| {
            let Some(mut command) = queued.command else {
                return Unit::session(queued.db, here);
            };
            let mut registrations = Vec::new();
            if let Some(widened) = widen(self.shard_ref(), command, &queued.args.as_args()) {
                command = widened.command;
                queued.args = widened.args;
                registrations = widened.registrations;
            }
            match plan_on(
                self.shard_ref(),
                table().row(command),
                &queued.args.as_args(),
            ) {
                Ok(plan) => Unit {
                    registrations,
                    ..Unit::new(command, queued.db, queued.args, plan, shards)
                },
                Err(error) => {
                    let mut unit = Unit::new(
                        command,
                        queued.db,
                        queued.args,
                        Plan::Split(Owners::default()),
                        shards,
                    );
                    answer_error(&error, &mut unit.reply);
                    unit
                }
            }
        });
        units.collect()
    }

    /// Watches keys. The reply goes to the client's place in the pipeline, as for a command.
    pub fn submit_watch(&mut self, request: Request, watching: &mut Watching, keys: &Args<'_>) {
        for partition in keys
            .iter()
            .map(|key| self.placement.partitioning().of_key(key))
        {
            if let Err(place) = watching.partitions.binary_search(&partition) {
                watching.partitions.insert(place, partition);
            }
        }
        let mut shards: Vec<ShardId> = keys.iter().map(|key| self.placement.of_key(key)).collect();
        shards.sort_unstable();
        shards.dedup();
        self.requests.begin();
        for (index, shard) in shards.iter().enumerate() {
            // All watches of a flush have consecutive positions in the order, so the last answer covers them all.
            let reply_to = if index + 1 == shards.len() {
                ReplyTo::Client(request.client)
            } else {
                ReplyTo::Nobody
            };
            let own = keys
                .iter()
                .filter(|key| self.placement.of_key(key) == *shard);
            self.requests[*shard].push(
                OpKind::Watch(watching.watcher),
                request.db,
                request.caller,
                reply_to,
                own,
            );
        }
    }

    /// Ends watches, in order with earlier requests.
    pub fn submit_unwatch(&mut self, watching: &Watching) {
        self.requests.begin();
        for shard in watching.shards(&self.placement).iter() {
            let kind = OpKind::Unwatch(watching.watcher);
            let mask = watching.mask().0.to_le_bytes();
            let words = std::iter::once(mask.as_slice());
            self.requests[shard].push(kind, DbIndex(0), Caller::default(), ReplyTo::Nobody, words);
        }
    }

    pub(super) fn begin(
        &mut self,
        request: Request,
        units: Vec<Unit>,
        is_exec: bool,
        watching: Option<Watching>,
        waiter: Option<WaiterId>,
    ) -> Submitted {
        let mut transaction = self.new_transaction(request, units);
        transaction.is_exec = is_exec;
        transaction.may_be_refused = is_exec || waiter.is_none() && transaction.only_reads();
        transaction.waiter = waiter;
        transaction.linked = self.links_behind(&transaction);
        let has_steps = transaction.units.iter().any(|unit| unit.plan.has_hops());
        let is_linked = !transaction.linked.is_empty();
        if !(is_exec || has_steps || is_linked) {
            // Each shard has only one part, so nothing has to be kept together.
            self.send_parts(&mut transaction, 0, None, OpKind::Run);
            self.keep_or_finish(transaction);
            return Submitted::Pending;
        }
        let shards = self.shards_of(&transaction, watching.as_ref());
        let ends_together =
            shards.len() > 1 && (watching.is_some() || transaction.needs_one_time());
        // Sent at once, the rest of the transaction would be copied each time that it stalls for a cold piece.
        let may_stall_often =
            transaction.units.len() > MAX_AT_ONCE_WITH_TIER && self.shard_ref().tier.is_some();
        if has_steps || is_linked || ends_together || may_stall_often {
            self.lock(&mut transaction, &shards, watching.as_ref());
        } else {
            self.send_at_once(&mut transaction, &shards, watching.as_ref());
        }
        self.keep_or_finish(transaction);
        Submitted::Pending
    }

    pub(super) fn new_transaction(
        &mut self,
        request: Request,
        units: Vec<Unit>,
    ) -> Box<Transaction> {
        self.requests.begin();
        Box::new(Transaction {
            id: self.next_id(),
            client: request.client,
            caller: request.caller,
            is_exec: true,
            is_exclusive: false,
            has_task: false,
            is_undoable: false,
            is_refused: false,
            may_be_refused: false,
            refusal: None,
            now: UnixMillis::default(),
            watched_until: None,
            lifetime_start: UnixMillis::default(),
            ran: 0,
            work: 0,
            held_bytes: 0,
            own: units.len(),
            units,
            linked: Linked::default(),

            stage: Stage::OneHop,
            remaining: 0,
            clean: true,
            locked: Vec::new(),
            waiter: None,
            meets_waiters: false,
            settles: false,
            outcome: None,
        })
    }

    /// Continues a transaction after a complete hop: sends the next hop or finishes.
    pub(super) fn go_on(&mut self, mut transaction: Box<Transaction>) {
        self.advance(&mut transaction);
        self.freeze_time(&transaction);
        self.keep_or_finish(transaction);
    }

    pub(super) fn keep_or_finish(&mut self, transaction: Box<Transaction>) {
        if transaction.remaining == 0 {
            self.finish(transaction);
        } else {
            let twice = self.transactions.insert(transaction.id, transaction);
            assert!(twice.is_none(), "a transaction is in one place");
        }
    }

    fn next_id(&mut self) -> TransactionId {
        self.next_transaction += 1;
        debug_assert_eq!(
            self.next_transaction >> 48,
            u64::from(self.me.0),
            "the upper bits name the core"
        );
        TransactionId(self.next_transaction - 1)
    }

    /// Serves clients that are blocked on changed keys. To be called after changes outside a block.
    #[inline]
    pub fn serve_touched(&mut self, now: UnixMillis) {
        if self.participant.shard.waiting.has_touched() {
            self.serve_unblocked(now);
        }
    }

    fn serve_unblocked(&mut self, now: UnixMillis) {
        let paused = self.participant.shard.meter.pause();
        self.participant.serve_touched(now);
        self.participant.shard.meter.resume(paused);
        self.collect_late();
    }

    fn take_part(
        &mut self,
        id: TransactionId,
        unit: u32,
        part: u32,
        (took, ended): (u64, u64),
        reply: &[u8],
        payload: Payload,
    ) {
        let Some(transaction) = self.transactions.get_mut(&id) else {
            debug_assert!(false, "an answer for a transaction that has ended");
            return;
        };
        transaction.work = transaction.work.wrapping_add(took);
        if reply == REFUSED {
            transaction.is_refused = true;
        } else if part == TURN {
            transaction.linked.take_answer(payload);
        } else if part == GROUP {
            transaction.take_group_answer(reply, &payload);
        } else if part != UNLOCKED && part != APPLIED {
            let index = transaction.index(unit);
            let unit = &mut transaction.units[index];
            unit.took += took;
            unit.ended = unit.ended.max(ended);
            match (&unit.plan, &mut unit.lookups, payload) {
                (_, _, Payload::Unavailable(why)) => unit.unavailable = Some(why),
                (_, _, Payload::Subtask(subtask)) => match &mut unit.payloads[0] {
                    Payload::Task(task) => task.take_back(subtask),
                    _ => unreachable!("a task waits for its subtasks"),
                },
                (_, Some(lookups), Payload::Found(found)) => {
                    lookups.take((part - LOOKED_UP) as usize, found)
                }
                (Plan::Steps(_), _, payload) => unit.payloads[part as usize] = payload,
                _ => unit.parts[part as usize].extend_from_slice(reply),
            }
        }
        debug_assert!(transaction.remaining > 0, "no more answers than questions");
        transaction.remaining -= 1;
        if transaction.remaining == 0
            && let Some(transaction) = self.transactions.remove(&id)
        {
            self.go_on(transaction);
        }
    }

    /// Sends the next hop of a transaction, if there is one. All answers of the last hop have arrived.
    fn advance(&mut self, transaction: &mut Transaction) {
        let mut next = match transaction.stage {
            Stage::OneHop | Stage::Turns | Stage::Settling => return,
            Stage::Walking => return self.walk_on(transaction, 0),
            _ if !transaction.clean || transaction.is_refused => return,
            Stage::Locking => usize::from(transaction.gathers_first()),
            Stage::Running { next, .. } => next,
        };
        let is_gathered = match transaction.stage {
            Stage::Locking => transaction.gathers_first(),
            Stage::Running { gathering, .. } => gathering,
            Stage::OneHop | Stage::Walking | Stage::Turns | Stage::Settling => false,
        };
        if is_gathered && !self.settle(transaction, next - 1) {
            let gathering = true;
            transaction.stage = Stage::Running { next, gathering };
            return;
        }
        // Units that need no results of each other go in one hop; the shards run them in order.
        let mut gathering = false;
        while next < transaction.units.len() && !gathering {
            gathering = transaction.units[next].plan.has_hops();
            if gathering && transaction.remaining > 0 {
                gathering = false;
                break;
            }
            if matches!(transaction.units[next].plan, Plan::Steps(_)) {
                self.send_gathers(transaction, next, None);
            } else {
                self.send_parts(transaction, next, None, OpKind::RunHeld);
            }
            next += 1;
        }
        transaction.stage = Stage::Running { next, gathering };
    }

    /// Decides a unit when all its keys have been read, and sends the decisions. Returns false if further keys must be
    /// read first.
    fn settle(&mut self, transaction: &mut Transaction, index: usize) -> bool {
        if matches!(transaction.units[index].plan, Plan::Walk(_)) {
            self.walk_on(transaction, index);
            return transaction.remaining == 0;
        }
        self.continue_locked_task(transaction, index);
        if transaction.remaining > 0 {
            return false;
        }
        let unit = &mut transaction.units[index];
        if let Some(command) = unit.command.filter(|command| is_task(*command)) {
            if let Payload::Refused(error) = unit.payloads[0].take() {
                answer_error(&error, &mut unit.reply);
            }
            self.shard().meter.record(command, unit.took);
            return true;
        }
        if transaction.units[index].look_further(&self.placement) {
            self.send_lookups(transaction, index);
            return false;
        }
        let may_wait = transaction.waiter.is_some() || index >= transaction.own;
        let caller = transaction.caller_of(index);
        let unit = &mut transaction.units[index];
        self.participant.shard.meter.start();
        unit.decide(caller, may_wait);
        self.participant
            .shard
            .limit_reply(caller, &mut unit.reply, 0);
        unit.reply.shrink_to(2 * unit.reply.len().max(256));
        if let Some(command) = unit.command {
            unit.took += self.participant.shard.meter.step(command);
            unit.ended = self.participant.shard.meter.ended();
        }
        self.send_applies(transaction, index);
        true
    }

    fn finish(&mut self, mut transaction: Box<Transaction>) {
        debug_assert_eq!(transaction.remaining, 0, "every answer is here");
        if transaction.stage == Stage::Settling {
            return self.end(transaction);
        }
        if transaction.is_refused {
            return self.undo(transaction);
        }
        if !transaction.linked.is_empty() && transaction.clean {
            match self.serve_linked(transaction) {
                Some(served) => transaction = served,
                None => return,
            }
        }
        self.narrow(&mut transaction);
        self.note_units(&transaction);
        if transaction.is_exclusive && transaction.clean {
            return self.hand_over(transaction);
        }
        transaction.outcome = match transaction.waiter {
            Some(waiter) => self.end_attempt(waiter, &mut transaction),
            None => Some(transaction.join()),
        };
        self.unlock(transaction, false);
    }

    /// Releases the locks. With `settles`, the transaction ends only when all shards have done so.
    pub(super) fn unlock(&mut self, mut transaction: Box<Transaction>, settles: bool) {
        let reply_to = match settles {
            true => transaction.id.part(0, UNLOCKED),
            false => ReplyTo::Nobody,
        };
        self.requests.begin();
        for shard in &transaction.locked {
            let kind = OpKind::Unlock(transaction.id);
            let words = std::iter::empty();
            self.requests[*shard].push(kind, DbIndex(0), transaction.caller, reply_to, words);
        }
        if settles && !transaction.locked.is_empty() {
            transaction.stage = Stage::Settling;
            transaction.remaining = transaction.locked.len();
            self.transactions.insert(transaction.id, transaction);
        } else {
            self.end(transaction);
        }
    }

    /// Ends a transaction after all its consequences have happened.
    fn end(&mut self, transaction: Box<Transaction>) {
        let outcome = transaction
            .outcome
            .map(|outcome| (transaction.client, outcome));
        self.finished.extend(outcome);
    }
}

/// Writes an error that was found without a shard. The pipeline keeps the order of replies.
pub(super) fn answer_error(error: &CommandError, out: &mut Vec<u8>) -> Submitted {
    ReplyWriter::new(out, Protocol::Resp2).error(error.line());
    Submitted::Done
}
