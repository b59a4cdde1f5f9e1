//! Leads a transaction from its plan through its hops to the release of its locks, on the core of its client.

use super::core::{Core, Queued, Request, Submitted, Watching, answer_error};
use crate::shard::waiting::WaiterId;

use super::block::{OpKind, ReplyTo, TransactionId};
use super::hops::{APPLIED, GROUP, LOOKED_UP, TURN, UNLOCKED};
use super::plan::{Owners, Plan, plan_on};
use super::tasks::is_task;
use super::transaction::{Stage, Transaction, Unit};
use super::turns::Linked;
use super::undo::REFUSED;
use super::widening::widen;
use crate::command::payload::Payload;
use crate::command::table::table;
use crate::shard::DbIndex;
use crate::time::UnixMillis;

/// Most commands of a transaction that are sent without a request for their locks, if there is a tier.
const MAX_AT_ONCE_WITH_TIER: usize = 128;

impl Core {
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
            is_tracked: false,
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

    /// Takes one answer of a hop, and continues the transaction after the last one.
    pub(super) fn take_part(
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
