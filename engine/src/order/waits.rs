//! Blocking commands on their home core, the core that owns the client.
//!
//! A blocking command is an ordinary transaction that may end in the blocked state. It looks at its keys and joins
//! their queues in one atomic step: on one shard that is a single operation, on several shards it happens under locks.
//! While it is blocked, it holds no locks. It exists only in the queues (see [`crate::shard::waiting`]) and as a
//! [`Wait`] on its home core.
//!
//! After each unit of work a shard checks the queues of the changed keys ([`super::serving`]). The keys of the blocked
//! command decide where it is served:
//!
//! ```text
//!   all keys on that shard    served there at once, in order of arrival; the home core receives the reply
//!   keys on several shards,   the same: if two shards do it at once, one answer is dropped, as nothing was changed
//!     read only
//!   keys on several shards,   the key is reserved, and the home core decides: Ready ──> Serve ──> the reply.
//!     one of them is enough     The home core lets one shard serve the client, and removes it from the others (Leave)
//!   keys on several shards,   the transaction that changes the key serves the client under its locks: see [`super::links`].
//!     all are needed            Where that is impossible, the home core runs the command again as an ordinary transaction:
//!                               Ready ──> locks, reads .. which ends in a reply (Leave) or in the blocked state (Missed)
//! ```
//!
//! A client that reads several streams gets the entries of the stream that was first to change, as in Redis. Entries
//! that the same transaction added to other streams are still there for its next command, as if COUNT had ended the
//! reply.
//!
//! Atomicity: a reservation is a lock that is taken at the moment of the change, ahead of all requests that wait for
//! the key. So the blocked command takes the element at the log position of the push, on the only shard that it
//! changes.
//!
//! Deadlock freedom: a reservation ends with a message from the home core. The home core sends it as soon as it learns
//! of the reservation. If another shard is serving the same client, it sends the message when that shard has answered;
//! that shard needs no further lock, as `Serve` uses only reserved keys. So a reservation is never part of a cycle, and
//! requests that wait for one wait only for messages.
//!
//! A second run reserves nothing: its position in the order is the time at which it is sent, long after the change. An
//! earlier transaction may hold a lock that the second run needs and may request the reserved key, so it has to run
//! first. If only single commands had to wait for the reservation, clients that read both keys would see them change in
//! the wrong order. So the second run may find that another client was faster, and then stays blocked at its old place
//! in the queue.

use super::block::{Client, OpKind, ReplyTo};
use super::cold::needs_of;
use super::core::{Core, Request, Submitted};
use super::plan::{Plan, placed_keys, steps};
use super::serving::{Asker, waited_keys, waits_of};
use super::slow::Measured;
use super::stamp::ShardId;
use super::transaction::{Outcome, Transaction, Unit};
use crate::command::args::{Args, OwnedArgs};
use crate::command::table::{CommandId, table};
use crate::command::waits::BlockingKind;
use crate::resp::elements::integer;
use crate::resp::reply::ReplyWriter;
use crate::shard::DbIndex;
use crate::shard::context::Caller;
use crate::shard::waiting::{Waiter, WaiterId};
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

/// State of a blocking command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// It looks at its keys for the first time.
    Asked,
    /// It found nothing, and is being registered on all cores. The number is that of missing answers. See
    /// [`super::links`].
    Announced(usize),
    /// It is in the queues of its keys.
    Waiting,
    /// This shard was asked to serve it.
    Serving(ShardId),
    /// It is running again.
    Running,
    /// Its only shard was asked to remove it, but may have served it before.
    Leaving(UnblockReason),
}

/// State of a blocking command on its home core.
pub(super) struct Wait {
    command: CommandId,
    client: Client,
    caller: Caller,
    db: DbIndex,
    args: OwnedArgs,
    /// The words as the client sent them, if the slow log may need them.
    words: OwnedArgs,
    /// Duration so far in the meter's unit, without the time spent blocked.
    took: u64,

    /// The shards on which it is blocked.
    pub(super) shards: Vec<ShardId>,
    /// True if all its keys are on one shard, which serves it without asking.
    pub(super) is_local: bool,
    /// True if it is registered on every core, see [`super::links`].
    pub(super) is_linked: bool,
    state: State,
    /// Shards with a ready key, while another shard serves it.
    ready: Vec<ShardId>,
    /// Set if the command has to end when the current attempt to serve it fails.
    leaves: Option<UnblockReason>,
    /// It is refused as soon as a key is ready for it.
    is_barred: bool,
    /// A key was ready, so it leaves with [`REFUSED`].
    is_refused: bool,
}

impl Wait {
    /// A command that is about to look at its keys.
    fn asked(command: CommandId, request: &Request, shards: Vec<ShardId>, is_local: bool) -> Self {
        Wait {
            command,
            client: request.client,
            caller: request.caller,
            db: request.db,
            args: OwnedArgs::new(),
            words: OwnedArgs::new(),
            took: 0,

            shards,
            is_local,
            is_linked: false,
            state: State::Asked,
            ready: Vec::new(),
            leaves: None,
            is_barred: false,
            is_refused: false,
        }
    }

    /// Its description for shards.
    pub(super) fn asker(&self, id: WaiterId) -> Asker {
        Asker {
            id,
            command: self.command,
            db: self.db,
            caller: self.caller,
        }
    }
}

/// Removes a blocked client that was not served.
fn leave_of(waiter: WaiterId) -> OpKind {
    OpKind::Leave {
        waiter,
        is_settled: true,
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
        let (plan, shards) = self.place_wait(command, args, plan);
        let id = WaiterId(self.next_waiter);
        self.next_waiter += 1;
        let is_local = !matches!(plan, Plan::Steps(_));
        let wait = Wait::asked(command, &request, shards, is_local);
        match plan {
            Plan::One(shard)
                if shard == self.me()
                    && !request.must_travel
                    && self.participant.may_run(row, request.db, args)
                    && needs_of(self.shard_ref(), row, request.db, args, None, request.now)
                        .is_empty() =>
            {
                return self.try_at_home(id, wait, request.now, args, out);
            }
            Plan::Steps(_) => {
                let words = OwnedArgs::copy(args);
                let unit = Unit::new(command, request.db, words, plan, self.placement().shards());
                self.wait_with(id, wait, args);
                self.begin(request, vec![unit], false, None, Some(id));
            }
            _ => self.ask_to_try(id, wait, args),
        }
        Submitted::Waiting(id)
    }

    /// Returns the plan by which a blocking command runs, and the shards on which it would block.
    fn place_wait(&self, command: CommandId, args: &Args<'_>, plan: Plan) -> (Plan, Vec<ShardId>) {
        let waits = waits_of(command).expect("only blocking commands wait");
        let row = table().row(command);
        let plan = match waits.kind {
            // The command may unblock another one that needs a key of another shard.
            BlockingKind::Move if self.is_linked(row, args) => {
                Plan::Steps(placed_keys(row, args, self.placement()))
            }
            _ => plan,
        };
        let mut shards: Vec<ShardId> = waited_keys(row, waits, args)
            .iter()
            .map(|key| self.placement().of_key(args.at(*key)))
            .collect();
        shards.sort_unstable();
        shards.dedup();
        (plan, shards)
    }

    /// Adapts the state of a blocked command to a new placement, as if it had blocked under that.
    pub(super) fn place_again(&mut self, waiter: &Waiter) -> &Wait {
        let args = waiter.args.as_args();
        let plan = steps(
            table().row(waiter.command),
            &args,
            &self.placement,
            self.me(),
        );
        let (plan, shards) = self.place_wait(waiter.command, &args, plan);
        let wait = self
            .waits
            .get_mut(&waiter.id)
            .expect("its home core knows a waiter");
        (wait.shards, wait.args) = (shards, waiter.args.clone());
        wait.is_local = !matches!(plan, Plan::Steps(_));
        wait.is_linked = !wait.is_local && waiter.kind == BlockingKind::Move;
        wait
    }

    /// Tries a command with all its keys on this core's shard.
    fn try_at_home(
        &mut self,
        id: WaiterId,
        mut wait: Wait,
        now: UnixMillis,
        args: &Args<'_>,
        out: &mut Vec<u8>,
    ) -> Submitted {
        let (start, changes) = (out.len(), self.shard_ref().changes);
        // The position is needed even without a log, as it orders waiters when partitions move.
        self.participant.begin_own();
        let answered = self.participant.try_here(wait.asker(id), args, now, out);
        self.participant.record(changes, wait.db, args);
        self.serve_after(now);
        if answered {
            return self.answer_now_or_later(wait.client, wait.command, args, start, out);
        }
        wait.state = State::Waiting;
        self.wait_with(id, wait, args);
        Submitted::Waiting(id)
    }

    /// Sends a command to its only shard, which tries to run it.
    fn ask_to_try(&mut self, id: WaiterId, wait: Wait, args: &Args<'_>) {
        let kind = OpKind::TryBlocking {
            command: wait.command,
            waiter: id,
        };
        let shard = wait.shards.first().copied().unwrap_or(self.me());
        let reply_to = ReplyTo::Waiter(id);
        self.requests.begin();
        self.requests[shard].push(kind, wait.db, wait.caller, reply_to, args.iter());
        self.wait_with(id, wait, args);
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
        match wait.state {
            State::Asked | State::Announced(_) | State::Serving(_) | State::Running
                if wait.leaves.is_none() =>
            {
                wait.leaves = Some(why);
            }
            State::Waiting if wait.is_local || wait.is_linked => {
                wait.state = State::Leaving(why);
                let shards = wait.shards.clone();
                self.send_to_shards(&shards, leave_of(id), ReplyTo::Waiter(id));
            }
            State::Waiting => self.let_go(id, why),
            // A disconnected client needs no reply, whatever the earlier reason.
            State::Leaving(_) if why == UnblockReason::Disconnected => {
                wait.state = State::Leaving(why)
            }
            _ if why == UnblockReason::Disconnected => wait.leaves = Some(why),
            _ => return false,
        }
        true
    }

    /// Permissions of a blocked client were revoked, or given back. It stays blocked, and is refused with [`REFUSED`] as soon as
    /// a key is ready for it. An attempt to serve it that is under way is not stopped.
    pub fn bar(&mut self, id: WaiterId, is_barred: bool) {
        let Some(wait) = self.waits.get_mut(&id) else {
            return;
        };
        let was_barred = std::mem::replace(&mut wait.is_barred, is_barred);
        // Shards do not know a client whose command still looks at its keys.
        let is_known = !matches!(wait.state, State::Asked | State::Announced(_));
        if was_barred != is_barred && is_known {
            self.report_barred(id);
        }
    }

    fn report_barred(&mut self, waiter: WaiterId) {
        if let Some(wait) = self.waits.get(&waiter) {
            let (shards, is_barred) = (wait.shards.clone(), wait.is_barred);
            self.send_to_shards(&shards, OpKind::Bar { waiter, is_barred }, ReplyTo::Nobody);
        }
    }

    /// True if a command is in the queues of its keys and no operation for it is under way.
    pub fn stands_in_line(&self, id: WaiterId) -> bool {
        let wait = self.waits.get(&id);
        wait.is_some_and(|wait| wait.state == State::Waiting)
    }

    /// Number of commands that are not blocked yet: they are looking at their keys, or being registered on all cores.
    pub fn open_looks(&self) -> usize {
        let is_open = |wait: &&Wait| matches!(wait.state, State::Asked | State::Announced(_));
        self.waits.values().filter(is_open).count()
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
            (OpKind::TryBlocking { .. }, _) if !reply.is_empty() => {
                if !wait.is_local {
                    let shards = wait.shards.clone();
                    self.send_to_shards(&shards, leave_of(id), ReplyTo::Nobody);
                }
                self.served(id, reply.to_vec());
            }
            (OpKind::TryBlocking { .. }, State::Asked) => self.waits_on(id),
            (OpKind::Link { .. } | OpKind::LinkBarrier(_), State::Announced(unanswered))
                if unanswered > 0 =>
            {
                wait.state = State::Announced(unanswered - 1);
                if unanswered == 1 {
                    let me = self.me();
                    self.send_to_shards(&[me], OpKind::LinkBarrier(id), ReplyTo::Waiter(id));
                }
            }
            (OpKind::LinkBarrier(_), State::Announced(_)) => match wait.leaves {
                Some(why) => self.conclude(id, why),
                None => {
                    wait.state = State::Asked;
                    self.run_again(id);
                }
            },
            (OpKind::Ready(shard), State::Waiting) => self.let_serve(id, shard),
            (OpKind::Ready(shard), _) => wait.ready.push(shard),
            (OpKind::Serve(_), State::Serving(_)) if reply.is_empty() => self.waits_on(id),
            (OpKind::Serve(_), State::Serving(shard)) => {
                let others: Vec<ShardId> = wait
                    .shards
                    .iter()
                    .copied()
                    .filter(|other| *other != shard)
                    .collect();
                self.send_to_shards(&others, leave_of(id), ReplyTo::Nobody);
                self.served(id, reply.to_vec());
            }
            (OpKind::Leave { .. }, State::Leaving(why)) if integer(reply) == Some(1) => {
                self.conclude(id, why);
            }
            // The command was served first. That answer has arrived or will arrive next.
            (OpKind::Leave { .. }, _) => {}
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
        let unit = &mut transaction.units[0];
        let (reply, words) = (std::mem::take(&mut unit.reply), unit.waits.take());
        let Some(wait) = self.waits.get_mut(&id) else {
            debug_assert!(
                false,
                "a blocked command is known while an operation for it is under way"
            );
            return None;
        };
        wait.took += unit.took;

        let shards = wait.shards.clone();
        let is_first = wait.state == State::Asked;
        match words {
            None => {
                if let Some(wait) = self.waits.remove(&id) {
                    self.unlink(id, &wait);
                    self.note_wait(&wait, reply.len());
                }
                if !is_first {
                    let leave = OpKind::Leave {
                        waiter: id,
                        is_settled: !transaction.settles,
                    };
                    self.send_to_shards(&shards, leave, ReplyTo::Nobody);
                    if transaction.settles {
                        transaction.held_at = shards;
                    }
                }
                return Some(Outcome::Reply(reply));
            }
            Some(words) if is_first => {
                if let Some(why) = wait.leaves {
                    self.conclude(id, why);
                    return None;
                }
                wait.args = words;
                let moves =
                    waits_of(wait.command).is_some_and(|waits| waits.kind == BlockingKind::Move);
                if moves && !wait.is_linked {
                    self.announce(id);
                } else {
                    self.stand_in_line(id, &shards);
                    self.waits_on(id);
                }
            }
            Some(_) => transaction.held_at = shards,
        }
        None
    }

    /// Continues to block a command that ran again, found nothing, and has released its locks.
    pub(super) fn look_on(&mut self, id: WaiterId, shards: &[ShardId]) {
        let Some(wait) = self.waits.get_mut(&id) else {
            return;
        };
        if wait.state != State::Running {
            return;
        }
        if wait.leaves.is_none() {
            // Shards that are still ready will report that again.
            wait.ready.clear();
            self.send_to_shards(shards, OpKind::StillBlocked(id), ReplyTo::Nobody);
        }
        self.waits_on(id);
    }

    fn stand_in_line(&mut self, id: WaiterId, shards: &[ShardId]) {
        let Some(wait) = self.waits.get(&id) else {
            return;
        };
        let kind = OpKind::Enqueue {
            command: wait.command,
            waiter: id,
        };
        for shard in shards {
            let words = wait.args.as_args();
            self.requests[*shard].push(kind, wait.db, wait.caller, ReplyTo::Nobody, words.iter());
        }
    }

    /// Sets the blocked state when no operation is under way for a command any more.
    fn waits_on(&mut self, id: WaiterId) {
        let Some(wait) = self.waits.get_mut(&id) else {
            return;
        };
        let is_new = std::mem::replace(&mut wait.state, State::Waiting) == State::Asked;
        if is_new && wait.is_barred {
            self.report_barred(id);
        }
        let Some(wait) = self.waits.get_mut(&id) else {
            return;
        };
        if let Some(why) = wait.leaves.take() {
            self.leave(id, why);
        } else if let Some(shard) = wait.ready.pop() {
            self.let_serve(id, shard);
        }
    }

    /// Serves a client from a shard that has reported a ready key.
    fn let_serve(&mut self, id: WaiterId, shard: ShardId) {
        let Some(wait) = self.waits.get_mut(&id) else {
            return;
        };
        let one_key = waits_of(wait.command).is_some_and(|waits| waits.kind.needs_one_key());
        if one_key {
            wait.state = State::Serving(shard);
            return self.send_to_shards(&[shard], OpKind::Serve(id), ReplyTo::Waiter(id));
        }
        if wait.is_barred {
            wait.is_refused = true;
            self.leave(id, UnblockReason::Unblocked);
            return;
        }
        wait.state = State::Running;
        self.run_again(id);
    }

    /// Registers a command on every core, as it is blocked on a key of one shard and will need a key of another.
    fn announce(&mut self, id: WaiterId) {
        let shards: Vec<ShardId> = self.active.iter().collect();
        let Some(wait) = self.waits.get_mut(&id) else {
            return;
        };
        wait.is_linked = true;
        wait.state = State::Announced(shards.len());
        let (command, db, caller) = (wait.command, wait.db, wait.caller);
        self.requests.begin();
        for shard in shards {
            let kind = OpKind::Link {
                command,
                waiter: id,
            };
            let words = self.waits[&id].args.as_args();
            self.requests[shard].push(kind, db, caller, ReplyTo::Waiter(id), words.iter());
        }
    }

    /// Removes that registration.
    fn unlink(&mut self, id: WaiterId, wait: &Wait) {
        if wait.is_linked {
            let shards: Vec<ShardId> = self.active.iter().collect();
            self.send_to_shards(&shards, OpKind::Unlink(id), ReplyTo::Nobody);
        }
    }

    fn run_again(&mut self, id: WaiterId) {
        let Some(wait) = self.waits.get(&id) else {
            return;
        };
        let (command, db, words) = (wait.command, wait.db, wait.args.clone());
        let (client, caller) = (wait.client, wait.caller);
        let row = table().row(command);
        let plan = Plan::Steps(placed_keys(row, &words.as_args(), self.placement()));
        let unit = Unit::new(command, db, words, plan, self.placement().shards());
        self.begin_again(client, caller, unit, id);
    }

    /// Ends a command that is blocked on several shards. None of them can serve it without asking the home core, so no
    /// answers are needed.
    fn let_go(&mut self, id: WaiterId, why: UnblockReason) {
        let shards = self.waits.get(&id).map(|wait| wait.shards.clone());
        self.send_to_shards(&shards.unwrap_or_default(), leave_of(id), ReplyTo::Nobody);
        self.conclude(id, why);
    }

    pub(super) fn send_to_shards(&mut self, shards: &[ShardId], kind: OpKind, reply_to: ReplyTo) {
        self.requests.begin();
        for shard in shards {
            let words = std::iter::empty();
            self.requests[*shard].push(kind, DbIndex(0), Caller::default(), reply_to, words);
        }
    }

    fn served(&mut self, id: WaiterId, reply: Vec<u8>) {
        if let Some(wait) = self.waits.remove(&id) {
            self.unlink(id, &wait);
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
        let Some(wait) = self.waits.remove(&id) else {
            return;
        };
        self.unlink(id, &wait);
        let mut bytes = Vec::new();
        let mut reply = ReplyWriter::new(&mut bytes, wait.caller.protocol);
        match why {
            UnblockReason::Unblocked if wait.is_refused => bytes.extend_from_slice(REFUSED),
            UnblockReason::Timeout => reply.null_array(),
            UnblockReason::Unblocked => {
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
