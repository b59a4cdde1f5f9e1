//! Blocking commands on their home core, the core that owns the client.
//!
//! A blocking command is an ordinary transaction that may end in the blocked state. It looks at its keys and joins
//! their queues in one atomic step: on one shard that is a single operation, on several shards it happens under locks.
//! While it is blocked, it holds no locks. It exists only in the queues (see [`crate::shard::waiting`]) and as a
//! [`Wait`] on its home core.
//!
//! A client is served directly after the unit of work that has made one of its keys ready, before any other command:
//!
//! ```text
//!   one partition, or one shard in all   that shard serves it (super::serving)
//!   otherwise                            the unit locks all its keys (super::links), and serves it under them (super::turns)
//! ```
//!
//! Either way the home core only receives the reply. To end a wait it asks all shards of the command, as one of them may
//! have served it already.
//!
//! A key can also become ready without a write: a stream expires or is evicted, an entry becomes idle, or a data set is
//! loaded. If the client needs several shards, the shard reports that (`Ready`), and the home core begins a transaction
//! without commands that serves it. Other commands may run in between.

use super::block::{Client, OpKind, ReplyTo};
use super::cold::needs_of;
use super::core::{Core, Request, Submitted};
use super::links::Link;
use super::plan::{Plan, placed_keys};
use super::serving::Asker;
use super::slow::Measured;
use super::stamp::ShardId;
use super::transaction::{Outcome, Transaction, Unit};
use crate::command::args::{Args, OwnedArgs};
use crate::command::table::{CommandId, table};
use crate::command::traits::Traits;
use crate::resp::elements::{array_elements, bulk, integer};
use crate::resp::reply::ReplyWriter;
use crate::shard::DbIndex;
use crate::shard::context::Caller;
use crate::shard::waiting::{Descriptor, WaiterId};
use crate::time::UnixMillis;

/// Reason for ending a blocked command that was not served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnblockReason {
    /// Its timeout has expired; the reply is a null array.
    Timeout,
    /// CLIENT UNBLOCK with ERROR.
    Unblocked,
    /// The client has disconnected; no reply is needed.
    Disconnected,
    /// The client has closed its sending side; an empty reply frees its slot in the pipeline.
    HalfClosed,
}

/// The reply to a blocked client that was barred ([`Core::bar`]) when a key became ready. The server replaces it by the reason.
pub const REFUSED: &[u8] = b"-REFUSED\r\n";

/// True if an unblocked command has the outcome [`Outcome::Waited`].
pub(super) fn reports_words(command: CommandId, caller: Caller) -> bool {
    caller.is_of_plain_port() && table().row(command).has(Traits::BLOCK_OPTION)
}

/// State of a blocking command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// It looks at its keys.
    Asked,
    /// It found nothing, and waits until all writes respect its link. See [`super::links`].
    Announced,
    /// It is in the queues of its keys.
    Waiting,
    /// Its shards were asked to remove it, but one may have served it before. The number is that of the shards that have
    /// not removed it.
    Leaving(usize),
    /// It is in the queues, and about to [move](super::moving_waits). The number is that of the shards that have not confirmed this.
    Detaching(usize),
}

/// State of a blocking command on its home core.
pub(super) struct Wait {
    command: CommandId,
    pub(super) client: Client,
    socket: Descriptor,
    caller: Caller,
    db: DbIndex,
    args: OwnedArgs,
    /// The words as the client sent them, if the slow log may need them.
    words: OwnedArgs,
    /// Duration so far in the meter's unit, without the time spent blocked.
    took: u64,

    pub(super) link: Link,
    /// True if it counts as a user of its link.
    pub(super) uses_link: bool,
    /// True if it looks at its keys in one operation, without a transaction.
    is_local: bool,
    /// False while it needs a link and has none.
    may_block: bool,
    pub(super) state: State,
    /// Set if the command has to end unless it is served first.
    pub(super) leaves: Option<UnblockReason>,
    /// True if its deadline has passed before it was in its queues.
    is_overdue: bool,
    /// It is refused as soon as a key is ready for it.
    is_barred: bool,
    /// True while its client wants to move to another core.
    pub(super) is_moving: bool,
}

impl Wait {
    /// A command that is about to look at its keys.
    fn asked(command: CommandId, request: &Request, link: Link, is_local: bool) -> Self {
        Wait {
            command,
            client: request.client,
            socket: request.socket,
            caller: request.caller,
            db: request.db,
            args: OwnedArgs::new(),
            words: OwnedArgs::new(),
            took: 0,

            link,
            uses_link: false,
            is_local,
            may_block: is_local,
            state: State::Asked,
            leaves: None,
            is_overdue: false,
            is_barred: false,
            is_moving: false,
        }
    }

    fn is_looking(&self) -> bool {
        matches!(self.state, State::Asked | State::Announced)
    }

    /// Its description for shards.
    fn asker(&self, id: WaiterId) -> Asker {
        Asker {
            id,
            command: self.command,
            socket: self.socket,
            db: self.db,
            caller: self.caller,
        }
    }

    /// The request of a transaction for it.
    fn request(&self) -> Request {
        Request {
            client: self.client,
            socket: self.socket,
            caller: self.caller,
            db: self.db,
            must_travel: true,
            now: UnixMillis::default(),
        }
    }
}

impl Core {
    /// Runs a command that may block. `plan` is its plan.
    pub(super) fn submit_blocking(
        &mut self,
        request: Request,
        command: CommandId,
        args: &Args<'_>,
        plan: Plan,
        out: &mut Vec<u8>,
    ) -> Submitted {
        let row = table().row(command);
        let id = WaiterId(self.next_waiter);
        self.next_waiter += 1;
        let link = self.link_of(command, args);
        let is_spread = self.placement.shards() > 1;
        let is_local = link.is_local || !is_spread;
        let mut wait = Wait::asked(command, &request, link, is_local);
        if is_local && is_spread && wait.link.is_needed(&self.placement) {
            wait.may_block = self.announcements.known_from(&wait.link).is_some();
            if wait.may_block {
                wait.uses_link = self.announcements.join(&wait.link);
            } else {
                wait.args = OwnedArgs::copy(args);
            }
        }
        if is_local
            && plan == Plan::One(self.me())
            && !request.must_travel
            && self.participant.may_run(row, args)
            && needs_of(self.shard_ref(), row, request.db, args, None, request.now).is_empty()
        {
            return self.try_at_home(id, wait, request.now, args, out);
        }
        self.wait_with(id, wait, args);
        self.look(id, args);
        Submitted::Waiting(id)
    }

    /// Tries a command with all its keys on this core's shard.
    fn try_at_home(
        &mut self,
        id: WaiterId,
        wait: Wait,
        now: UnixMillis,
        args: &Args<'_>,
        out: &mut Vec<u8>,
    ) -> Submitted {
        let changes = self.shard_ref().changes;
        self.begin_own();
        let answered = self
            .participant
            .try_here(wait.asker(id), wait.may_block, args, now, out);
        self.participant.record(changes, wait.db, args);
        self.serve_touched(now);
        if answered {
            if wait.uses_link {
                self.unlink(&wait.link);
            }
            return Submitted::Done;
        }
        self.wait_with(id, wait, args);
        self.found_nothing(id);
        Submitted::Waiting(id)
    }

    /// Sends a command to its only shard, or begins a transaction for it.
    fn look(&mut self, id: WaiterId, args: &Args<'_>) {
        let wait = &self.waits[&id];
        if !wait.is_local {
            let keys = placed_keys(table().row(wait.command), args, &self.placement);
            let (words, shards) = (OwnedArgs::copy(args), self.placement.shards());
            let unit = Unit::new(wait.command, wait.db, words, Plan::Steps(keys), shards);
            self.begin(wait.request(), vec![unit], false, None, Some(id));
            return;
        }
        let kind = OpKind::TryBlocking {
            command: wait.command,
            waiter: id,
            socket: wait.socket,
            may_block: wait.may_block,
        };
        let shard = wait.link.shards(&self.placement).into_members().next();
        let shard = shard.unwrap_or(self.me());
        let reply_to = ReplyTo::Waiter(id);
        self.requests.begin();
        self.requests[shard].push(kind, wait.db, wait.caller, reply_to, args.iter());
    }

    fn wait_with(&mut self, id: WaiterId, mut wait: Wait, args: &Args<'_>) {
        wait.words = self.words_to_note(args);
        self.waits.insert(id, wait);
    }

    /// Ends a blocked command. Returns false if it is not blocked or is ending already. Its reply follows with
    /// [`Core::take_finished`], unless the client has disconnected. The reply may show that the command was served just
    /// before.
    pub fn leave(&mut self, id: WaiterId, why: UnblockReason) -> bool {
        let Some(wait) = self.waits.get_mut(&id) else {
            return false;
        };
        // A disconnected client needs no reply, whatever the earlier reason.
        if wait.leaves.is_some() && why != UnblockReason::Disconnected {
            return false;
        }
        wait.leaves = Some(why);
        if wait.state == State::Waiting {
            let shards = wait.link.shards(&self.placement);
            wait.state = State::Leaving(shards.len());
            self.send_to_shards(
                shards.into_members(),
                OpKind::Leave(id),
                ReplyTo::Waiter(id),
            );
        }
        self.attach_wait(id);
        true
    }

    /// Ends a command whose deadline has passed. One that is not in its queues yet goes on until it is, as an element may
    /// have arrived in time since its last look.
    pub fn time_out(&mut self, id: WaiterId) {
        match self.waits.get_mut(&id) {
            Some(wait) if wait.is_looking() => wait.is_overdue = true,
            _ => _ = self.leave(id, UnblockReason::Timeout),
        }
    }

    /// Permissions of a blocked client were revoked, or given back. It stays blocked, and is refused with [`REFUSED`] as soon as
    /// a key is ready for it. An attempt to serve it that is under way is not stopped.
    pub fn bar(&mut self, id: WaiterId, is_barred: bool) {
        let Some(wait) = self.waits.get_mut(&id) else {
            return;
        };
        let was_barred = std::mem::replace(&mut wait.is_barred, is_barred);
        // Shards do not know a client whose command still looks at its keys.
        if was_barred != is_barred && !wait.is_looking() {
            self.report_barred(id);
        }
    }

    fn report_barred(&mut self, waiter: WaiterId) {
        if let Some(wait) = self.waits.get(&waiter) {
            let shards = wait.link.shards(&self.placement);
            let is_barred = wait.is_barred;
            self.send_to_shards(
                shards.into_members(),
                OpKind::Bar { waiter, is_barred },
                ReplyTo::Nobody,
            );
        }
    }

    /// True if a command is in the queues of its keys, and is not ending.
    pub fn stands_in_line(&self, id: WaiterId) -> bool {
        let wait = self.waits.get(&id);
        wait.is_some_and(|wait| matches!(wait.state, State::Waiting | State::Detaching(_)))
    }

    /// True if a command is not blocked yet, and so may look at its keys again.
    pub fn is_looking(&self, id: WaiterId) -> bool {
        self.waits.get(&id).is_some_and(Wait::is_looking)
    }

    /// Number of commands that are not blocked yet: they are looking at their keys, or being registered on all cores.
    pub fn open_looks(&self) -> usize {
        self.waits.values().filter(|wait| wait.is_looking()).count()
    }

    /// Number of commands that are blocked or may block soon.
    pub fn open_waits(&self) -> usize {
        self.waits.len()
    }

    /// Processes an answer that concerns a blocked client.
    pub(super) fn take_wait_answer(&mut self, id: WaiterId, kind: OpKind, took: u64, reply: &[u8]) {
        let Some(wait) = self.waits.get_mut(&id) else {
            // The client is gone already, and the shard will learn so from an earlier message.
            return;
        };
        wait.took += took;

        match (kind, wait.state) {
            (OpKind::TryBlocking { .. } | OpKind::Served(_), _) if !reply.is_empty() => {
                self.served(id, reply.to_vec());
            }
            (OpKind::TryBlocking { .. }, State::Asked) => self.found_nothing(id),
            (OpKind::LinkBarrier(_), State::Announced) => {
                let linked = self.confirm(id);
                self.second_looks.extend(linked);
            }
            (OpKind::Ready, State::Waiting) => self.serve_late(id),
            (OpKind::Leave(_), State::Leaving(shards))
                if integer(reply) == Some(1) || reply.starts_with(b"*") =>
            {
                if reply.starts_with(b"*") {
                    wait.args = array_elements(reply).into_iter().filter_map(bulk).collect();
                }
                wait.state = State::Leaving(shards - 1);
                if let (1, Some(why)) = (shards, wait.leaves) {
                    self.conclude(id, why);
                }
            }
            (OpKind::Rehome { .. }, State::Detaching(shards)) if integer(reply) == Some(1) => {
                wait.state = State::Detaching(shards - 1);
                if !wait.is_moving || wait.leaves.is_some() {
                    self.attach_wait(id);
                }
            }
            // Its reply is on the way, or the shard will report the ready key again.
            (OpKind::Rehome { .. } | OpKind::Ready, State::Detaching(_)) => {}
            // The command is ending. If it was served first, that answer will arrive.
            (OpKind::Leave(_) | OpKind::Ready, State::Leaving(_)) => {}
            _ => debug_assert!(false, "an answer without a request"),
        }
    }

    /// Handles the end of a transaction that ran a blocking command. Its locks are still held. Returns the outcome, or
    /// `None` if the command stays blocked.
    pub(super) fn end_attempt(
        &mut self,
        id: WaiterId,
        transaction: &mut Transaction,
    ) -> Option<Outcome> {
        let Some(unit) = transaction.units.first_mut() else {
            // It was begun by `serve_late`.
            self.send_to_shards(
                transaction.locked.iter().copied(),
                OpKind::StillBlocked(id),
                ReplyTo::Nobody,
            );
            return None;
        };
        let (reply, words) = (std::mem::take(&mut unit.reply), unit.waits.take());
        let Some(wait) = self.waits.get_mut(&id) else {
            debug_assert!(
                false,
                "a blocked command is known while an operation for it is under way"
            );
            return None;
        };
        wait.took += unit.took;

        let Some(words) = words else {
            let wait = self.remove_wait(id)?;
            self.note_wait(&wait, reply.len());
            return Some(Outcome::Reply(reply));
        };
        wait.args = words;
        self.found_nothing(id);
        None
    }

    /// Continues a command whose keys had nothing for it. If it is not local, their locks are still held.
    fn found_nothing(&mut self, id: WaiterId) {
        let wait = self.waits.get_mut(&id).expect("the command has not ended");
        let is_queued = wait.is_local && wait.may_block;
        if let Some(why) = wait.leaves.filter(|_| !is_queued) {
            return self.conclude(id, why);
        }
        if wait.uses_link || !wait.link.is_needed(&self.placement) {
            return self.stand_in_line(id);
        }
        let link = wait.link.clone();
        wait.uses_link = true;
        wait.may_block = true;
        if self.placement.shards() == 1 {
            self.link_at_once(&link);
            return self.stand_in_line(id);
        }
        let Some(first) = self.announcements.known_from(&link) else {
            wait.state = State::Announced;
            return self.announce(id, &link);
        };
        self.announcements.join(&link);
        match !wait.is_local && first <= id {
            true => self.stand_in_line(id),
            false => self.second_looks.push(id),
        }
    }

    /// Lets the commands whose links all cores know by now look at their keys again. This is the last step before the flush that gives
    /// these looks their place in the order, so no slow command can come between the check of a socket and that place.
    #[inline]
    pub(super) fn begin_second_looks(&mut self) {
        if !self.second_looks.is_empty() {
            for id in std::mem::take(&mut self.second_looks) {
                self.look_again(id);
            }
        }
    }

    fn look_again(&mut self, id: WaiterId) {
        let wait = &self.waits[&id];
        // It has found nothing at its own place in the order, so it must not take what was pushed after its client's close.
        let has_hung_up =
            || (self.shard_ref().has_hung_up)(wait.socket).then_some(UnblockReason::HalfClosed);
        if let Some(why) = wait.leaves.or_else(has_hung_up) {
            return self.conclude(id, why);
        }
        let words = wait.args.clone();
        let is_linked = self.is_linked(table().row(wait.command), &words.as_args());
        let Some(wait) = self.waits.get_mut(&id) else {
            return;
        };
        wait.state = State::Asked;
        // A client on several shards may have blocked on its target meanwhile.
        if wait.is_local && is_linked {
            let former = wait.link.clone();
            wait.link.is_local = false;
            wait.is_local = false;
            wait.uses_link = false;
            wait.may_block = false;
            self.unlink(&former);
        }
        self.look(id, &words.as_args());
    }

    /// Sets the blocked state. A local command is in its queues already.
    fn stand_in_line(&mut self, id: WaiterId) {
        let Some(wait) = self.waits.get_mut(&id) else {
            return;
        };
        let kind = OpKind::Enqueue {
            command: wait.command,
            waiter: id,
            socket: wait.socket,
        };
        if !wait.is_local {
            let words = wait.args.as_args();
            for shard in wait.link.shards(&self.placement).iter() {
                self.requests[shard].push(
                    kind,
                    wait.db,
                    wait.caller,
                    ReplyTo::Nobody,
                    words.iter(),
                );
            }
        }
        wait.state = State::Waiting;
        let timeout = wait.is_overdue.then_some(UnblockReason::Timeout);
        let leaves = wait.leaves.take().or(timeout);
        if wait.is_barred {
            self.report_barred(id);
        }
        if let Some(why) = leaves {
            self.leave(id, why);
        }
    }

    /// Begins a transaction without commands that serves the clients at the keys of this one.
    fn serve_late(&mut self, id: WaiterId) {
        let wait = &self.waits[&id];
        let linked = self.links_behind_keys(&wait.link.sources);
        let mut transaction = self.new_transaction(wait.request(), Vec::new());
        (transaction.linked, transaction.waiter) = (linked, Some(id));
        let shards = self.shards_of(&transaction, None);
        self.lock(&mut transaction, &shards, None);
        self.keep_or_finish(transaction);
    }

    pub(super) fn remove_wait(&mut self, id: WaiterId) -> Option<Wait> {
        let wait = self.waits.remove(&id)?;
        if wait.uses_link {
            self.unlink(&wait.link);
        }
        Some(wait)
    }

    pub(super) fn send_to_shards(
        &mut self,
        shards: impl IntoIterator<Item = ShardId>,
        kind: OpKind,
        reply_to: ReplyTo,
    ) {
        self.requests.begin();
        for shard in shards {
            let words = std::iter::empty();
            self.requests[shard].push(kind, DbIndex(0), Caller::default(), reply_to, words);
        }
    }

    fn served(&mut self, id: WaiterId, reply: Vec<u8>) {
        if let Some(wait) = self.remove_wait(id) {
            self.note_wait(&wait, reply.len());
            self.finished.push((wait.client, Outcome::Reply(reply)));
        }
    }

    /// Copies the words of a command if the slow log may need them when it ends.
    fn words_to_note(&self, args: &Args<'_>) -> OwnedArgs {
        if self.shard_ref().meter.has_notable() {
            OwnedArgs::copy(args)
        } else {
            OwnedArgs::new()
        }
    }

    /// Records the duration of a command that may have been blocked.
    fn note_wait(&mut self, wait: &Wait, replied: usize) {
        let words = if wait.words.as_args().is_empty() {
            &wait.args
        } else {
            &wait.words
        };
        self.note_time(
            wait.client,
            wait.command,
            Measured {
                took: wait.took,
                // The transaction that has served it ends on its own core, later than on the shard.
                ended: self.shard_ref().meter.now(),
                replied,
            },
            &words.as_args(),
        );
    }

    /// Replies to a client that is unblocked without being served.
    fn conclude(&mut self, id: WaiterId, why: UnblockReason) {
        let Some(wait) = self.remove_wait(id) else {
            return;
        };
        let mut bytes = Vec::new();
        let mut reply = ReplyWriter::new(&mut bytes, wait.caller.protocol);
        match why {
            UnblockReason::Timeout => reply.null_array(),
            UnblockReason::Unblocked => {
                if reports_words(wait.command, wait.caller) && !wait.args.as_args().is_empty() {
                    self.finished
                        .push((wait.client, Outcome::Waited(wait.args.clone())));
                }
                reply.error("UNBLOCKED client unblocked via CLIENT UNBLOCK")
            }
            UnblockReason::Disconnected => return,
            UnblockReason::HalfClosed => {
                let nothing = Outcome::Reply(Vec::new());
                return self.finished.push((wait.client, nothing));
            }
        }

        self.note_wait(&wait, bytes.len());
        self.finished.push((wait.client, Outcome::Reply(bytes)));
    }
}
