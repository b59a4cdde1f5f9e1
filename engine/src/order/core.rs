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
use super::direct::LoanWait;
use super::link_directory::LinkDirectory;
use super::links::Announcements;
use super::participant::Participant;
use super::requests::Requests;
use super::runs::RunReplies;
use super::scattered::ScatteredTable;
use super::slow::{ClientTime, Slow};
use super::stamp::{ShardId, Stamp, Tag};
use super::transaction::{Outcome, Transaction};
use super::waits::Wait;
use crate::command::args::{Args, OwnedArgs, Span};
use crate::command::error::CommandError;
use crate::command::table::CommandId;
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
    pub(super) me: ShardId,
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
    /// Set while commands [wait for a loan](Core::await_loan) without getting one.
    pub(super) loan_wait: Option<LoanWait>,
    /// The cores that the next delivery has to borrow for those commands, even if it has no requests for them.
    pub(super) wanted_lenders: CoreSet,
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
            loan_wait: None,
            wanted_lenders: CoreSet::default(),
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

    /// True if there are blocks to flush, or cores to borrow.
    #[inline]
    pub fn has_outgoing(&self) -> bool {
        !self.returns.is_empty()
            || !self.local_answers.is_empty()
            || !self.requests.are_empty()
            || !self.second_looks.is_empty()
            || !self.wanted_lenders.is_empty()
    }

    /// Takes the requests for all cores, this one included.
    pub fn take_requests(&mut self, mut send: impl FnMut(ShardId, Box<Block>)) {
        self.begin_second_looks();
        self.wanted_lenders = CoreSet::default();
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
}

/// Writes an error that was found without a shard. The pipeline keeps the order of replies.
pub(super) fn answer_error(error: &CommandError, out: &mut Vec<u8>) -> Submitted {
    ReplyWriter::new(out, Protocol::Resp2).error(error.line());
    Submitted::Done
}
