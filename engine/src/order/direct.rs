//! Commands that run at once on [borrowed](super::borrowing) shards, as they would if one core held all keys.
//!
//! A command on several shards needs locks only because others may run between its hops. During a loan nothing else runs on its shards,
//! so it gathers, decides and applies in a row, and its client need not wait for a script or a blocking pop.
//!
//! Invariant: a direct command has the effect and the position that it would have if it were delivered now. So the requests that were
//! collected before it are delivered first, and it does not run while a key of it is locked or linked.

use std::collections::VecDeque;

use smallvec::SmallVec;

use super::CoreSet;
use super::block::{Block, ReplyTo};
use super::borrowing::{Borrowed, Intake, MOST_WORDS};
use super::core::{Core, Request, Submitted, answer_error};
use super::participant::OpContext;
use super::plan::{Plan, plan_on};
use super::prepared::Prepared;
use super::script::{ScriptResult, Start};
use super::stamp::ShardId;
use super::submit::may_block;
use crate::command::args::Args;
use crate::command::execute::{
    execute_in, finish_gathered_task, gather_unless_ignored, key_positions, may_repeat_keys,
    remember_read,
};
use crate::command::payload::Payload;
use crate::command::spec::{Command, Reach, Run, Steps};
use crate::command::table::table;
use crate::command::traits::Traits;
use crate::effect::log_form::EntryPosition;
use crate::effect::log_position::LogPosition;
use crate::effect::message::LOOKUPS;
use crate::resp::reply::ReplyWriter;
use crate::shard::DbIndex;
use crate::shard::clock::MAX_AGE;
use crate::shard::context::{ShardContext, Sharing};
use crate::shard::known_key::KeyHash;

/// Time after which the borrower decides anew whether its loan goes on, in the meter's unit. The lenders' clients wait meanwhile.
const LONGEST_SERIES: u64 = 2 * MAX_AGE;
/// Time for which commands wait for a loan before one asks for locks instead, in the meter's unit. It is longer than a usual
/// loan, so that the wait outlasts the turn of another borrower.
const PATIENCE: u64 = 16 * MAX_AGE;
/// Number of attempts that end the wait as well, so that its end does not depend on the clock.
const MOST_ATTEMPTS: u16 = 1024;
/// Number of holders beyond which a loan is tried only once. A direct command costs about a quarter of a transaction, but transactions
/// run in parallel.
const MOST_PATIENT_HOLDERS: u16 = 4;

/// The wait of a core's commands for a loan that the core has not got yet.
#[derive(Clone, Copy)]
pub(super) struct LoanWait {
    /// The time of the first attempt, on the meter's clock.
    since: u64,
    attempts: u16,
}

/// The shards on which a core may run a series of its clients' commands directly.
pub struct Lenders<'a> {
    borrowed: &'a mut dyn Borrowed,
    /// The start of the series, on the meter's clock.
    began: u64,
    /// Number of the commands that have run directly.
    pub commands: u64,
}

impl<'a> Lenders<'a> {
    /// Begins a series for the borrower `core`.
    pub fn new(borrowed: &'a mut dyn Borrowed, core: &mut Core) -> Self {
        core.loan_wait = None;
        let began = core.shard_ref().meter.now();
        Lenders {
            borrowed,
            began,
            commands: 0,
        }
    }

    /// False if the command that `core` has just begun to time is too late for this series.
    #[inline]
    pub fn have_time(&self, core: &Core) -> bool {
        core.shard_ref().meter.started().saturating_sub(self.began) < LONGEST_SERIES
    }
}

/// A direct command.
#[derive(Clone, Copy)]
struct Direct<'a> {
    request: &'a Request,
    row: &'a Command,
    args: &'a Args<'a>,
    place: LogPosition,
}

impl Core {
    /// Stops the intake if a command on several shards should wait for a loan of these. Returns true if so: the caller submits the
    /// command later. A request for locks that had to leave as a message would keep later commands on its keys from running directly.
    #[inline(never)]
    pub fn await_loan(&mut self, row: &Command, args: &Args<'_>) -> bool {
        if self.intake != Intake::UntilLocks
            || row.run.steps().is_none()
            || !self.may_be_direct(row, args)
        {
            return false;
        }
        let Ok(Plan::Steps(keys)) = plan_on(self.shard_ref(), row, args) else {
            return false;
        };
        let now = self.shard_ref().meter.now();
        let is_patient = self.placement.shards() <= MOST_PATIENT_HOLDERS;
        let wait = self.loan_wait.get_or_insert(LoanWait {
            since: now,
            attempts: 0,
        });
        let most_attempts = if is_patient { MOST_ATTEMPTS } else { 1 };
        if wait.attempts >= most_attempts || now.saturating_sub(wait.since) >= PATIENCE {
            return false;
        }
        wait.attempts += 1;
        let (me, holders) = (self.me(), keys.iter().map(|(_, holder)| *holder));
        self.wanted_lenders = holders.filter(|holder| *holder != me).collect();
        self.intake = Intake::AwaitsLoan;
        true
    }

    /// True if commands of this core's clients have asked for a loan, and have not got it yet.
    pub fn awaits_loan(&self) -> bool {
        self.loan_wait.is_some()
    }

    /// False if a command needs a transaction even during a loan.
    fn may_be_direct(&self, row: &Command, args: &Args<'_>) -> bool {
        let may_need_more_hops = row.pace().is_some() || row.run.reach(args) != Reach::Nowhere;
        // A read of streams would count its keys twice if it found nothing, and then looked again under locks.
        let awaits_entries = row.has(Traits::BLOCK_OPTION) && may_block(row, args);
        // A command that waits for the disk needs the locks of its keys.
        let has_tier = self.shard_ref().tier.is_some();
        !(may_need_more_hops
            || args.len() > MOST_WORDS
            || awaits_entries
            || has_tier
            || self.is_linked(row, args))
    }

    /// Prefetches the memory of `keys` on this core's shard and on the borrowed shards.
    pub fn prefetch_on(&mut self, lenders: &mut Lenders<'_>, db: DbIndex, keys: &[KeyHash]) {
        let holders = keys.iter().map(|key| self.placement.of_slot(key.slot));
        for holder in holders.collect::<CoreSet>().iter() {
            self.on_holder(holder, lenders, |core| {
                let is_own = |key: &KeyHash| core.placement.of_slot(key.slot) == holder;
                let own = keys.iter().copied().filter(is_own);
                core.shard_ref().prefetch(own.map(|key| (db, key)));
            });
        }
    }

    /// Runs a command that has this plan, and appends its reply to `out`. Returns false if it has to be submitted as usual.
    #[inline(never)]
    pub(super) fn run_directly(
        &mut self,
        lenders: &mut Lenders<'_>,
        request: &Request,
        (prepared, args): (&Prepared, &Args<'_>),
        plan: &Plan,
        out: &mut Vec<u8>,
    ) -> bool {
        let row = prepared.command.row;
        let runs_here = *plan == Plan::One(self.me()) && !request.must_travel;
        if runs_here || !self.may_be_direct(row, args) {
            return false;
        }
        let of_one_shard: SmallVec<_, 4>;
        let (keys, steps) = match (plan, row.run.steps()) {
            (Plan::Steps(keys), steps @ Some(_)) => (&keys[..], steps),
            (Plan::One(shard), steps) => {
                let keys = key_positions(row.keys, args).into_iter();
                of_one_shard = keys.map(|at| (at, *shard)).collect();
                (&of_one_shard[..], steps.filter(|_| may_block(row, args)))
            }
            _ => return false,
        };
        let Some(&(_, first)) = keys.first() else {
            return false;
        };
        if !self.deliver_earlier(lenders, request) {
            return false;
        }
        let holders = CoreSet::from_iter(keys.iter().map(|(_, holder)| *holder));
        // On its own shard the core would run a whole command of any length at once.
        let may_be_long = steps.is_none() && first == self.me();
        let is_ready = |holder| {
            let is_ready = |core: &mut Core| {
                let mut own = keys.iter().filter(|(_, of_key)| *of_key == holder);
                let is_brief = |(at, _): &(usize, _)| core.is_brief_on(row, args, request.db, *at);
                core.participant.may_run(row, args) && (may_be_long || own.all(is_brief))
            };
            self.on_holder(holder, lenders, is_ready) == Some(true)
        };
        if !holders.iter().all(is_ready) {
            return false;
        }
        let place = self.participant.take_positions(0);
        let direct = Direct {
            request,
            row,
            args,
            place,
        };
        let is_answered = match steps {
            Some(steps) => self.run_steps(lenders, direct, steps, keys, out),
            None => self.run_whole(lenders, direct, (first, prepared), out),
        };
        self.end_direct(lenders, request, holders.iter());
        lenders.commands += u64::from(is_answered);
        is_answered
    }

    /// Runs a script whose keys are all on `holder`. Returns None if it has to be submitted as usual.
    #[inline(never)]
    pub(super) fn run_script_directly(
        &mut self,
        lenders: &mut Lenders<'_>,
        request: &Request,
        (script, holder): (Start<'_>, ShardId),
        out: &mut Vec<u8>,
    ) -> Option<Submitted> {
        let row = table().row(script.command);
        let is_possible = !self.script_times.are_long() && self.shard_ref().tier.is_none();
        if !is_possible || !self.deliver_earlier(lenders, request) {
            return None;
        }
        let may_run = |core: &mut Core| core.participant.may_run(row, &script.args);
        self.on_holder(holder, lenders, may_run)
            .filter(|is_free| *is_free)?;
        let (place, start) = (self.participant.take_positions(0), out.len());
        let turn = OpContext::new(self.me(), request.now, self.shard_ref());
        let result = self.run_at(holder, lenders, place, |core| {
            let block = || Block::of_script(script, ReplyTo::Client(request.client));
            core.participant.run_script(script, turn, out, block)
        });
        self.end_direct(lenders, request, std::iter::once(holder));
        match result {
            ScriptResult::Ended | ScriptResult::Aborted => {
                let meter = &self.participant.shard.meter;
                self.script_times
                    .add(meter.now().wrapping_sub(meter.started()));
                lenders.commands += 1;
                Some(Submitted::Done)
            }
            ScriptResult::NeedsAllLocks => Some(Submitted::NeedsAllLocks),
            ScriptResult::Pauses => Some(Submitted::PendingAlone),
            ScriptResult::NeedsOwnThread => {
                out.truncate(start);
                self.script_times.note_repeat();
                None
            }
        }
    }

    /// Delivers the collected requests. Returns true if a direct command may follow.
    fn deliver_earlier(&mut self, lenders: &mut Lenders<'_>, request: &Request) -> bool {
        if self.requests.are_empty() {
            return true;
        }
        let errand = self.errand();
        let is_delivered =
            errand.is_some_and(|errand| self.deliver(errand, lenders.borrowed, request.now));
        self.participant.shard.meter.start();
        is_delivered && self.requests.are_empty()
    }

    /// Runs a command with all its keys on `holder`.
    fn run_whole(
        &mut self,
        lenders: &mut Lenders<'_>,
        direct: Direct<'_>,
        (holder, prepared): (ShardId, &Prepared),
        out: &mut Vec<u8>,
    ) -> bool {
        let shared = self.run_part(holder, lenders, direct, None, |context| {
            let mut context = context.sharing(Sharing::Reply);
            if let Some(key) = prepared.known_key(direct.args) {
                context.set_first_key(key);
            }
            execute_in(&mut context, direct.row, direct.args, out);
            context.shard().shared_reply.take()
        });
        self.participant.shard.shared_reply = shared;
        true
    }

    /// Gathers, decides and applies. Returns false if the command has found nothing and may block.
    fn run_steps(
        &mut self,
        lenders: &mut Lenders<'_>,
        direct: Direct<'_>,
        steps: &Steps,
        keys: &[(usize, ShardId)],
        out: &mut Vec<u8>,
    ) -> bool {
        let (Direct { row, args, .. }, caller) = (direct, direct.request.caller);
        let may_repeat_keys = may_repeat_keys(row, args, keys.iter().map(|(at, _)| *at));
        let mut payloads: SmallVec<Payload, 4> = SmallVec::with_capacity(keys.len());
        for &(at, holder) in keys {
            let gather = || {
                self.run_part(holder, lenders, direct, Some(at as u32), |mut context| {
                    context.may_repeat_keys = may_repeat_keys;
                    let payload = (steps.gather)(&mut context, args, at);
                    remember_read(&mut context, row, args, at);
                    payload
                })
            };
            payloads.push(gather_unless_ignored(row, payloads.last(), gather));
        }
        if let ([Payload::Task(_), ..], [(at, holder), ..]) = (&payloads[..], keys) {
            self.run_part(*holder, lenders, direct, Some(*at as u32), |mut context| {
                finish_gathered_task(&mut payloads, &mut context, args)
            });
        }
        let start = out.len();
        let mut reply = ReplyWriter::bounded(out, caller.protocol, caller.bound);
        if let Err(error) = (steps.decide)(args, &mut payloads, &mut reply) {
            out.truncate(start);
            answer_error(&error, out);
        }
        if let Run::Blocking(waits) = row.run
            && out.len() == start
            && !may_block(row, args)
        {
            (waits.nothing)(&mut ReplyWriter::new(out, caller.protocol));
        }
        let is_answered = out.len() > start;
        self.participant.shard.limit_reply(caller, out, start);
        for (&(at, holder), payload) in keys.iter().zip(payloads) {
            if !matches!(payload, Payload::Nothing) {
                let rank = LOOKUPS.saturating_add(at as u32);
                self.run_part(holder, lenders, direct, Some(rank), |mut context| {
                    (steps.apply)(&mut context, args, at, payload)
                });
            }
        }
        is_answered
    }

    /// Runs a part of a command on `holder`, and logs it. Its notifications get this rank among those of the other parts.
    #[inline]
    fn run_part<R>(
        &mut self,
        holder: ShardId,
        lenders: &mut Lenders<'_>,
        Direct {
            request,
            row,
            args,
            place,
        }: Direct<'_>,
        rank: Option<u32>,
        part: impl FnOnce(ShardContext<'_>) -> R,
    ) -> R {
        self.run_at(holder, lenders, place, |core| {
            let shard = &mut core.participant.shard;
            let changes = shard.changes;
            let result = part(ShardContext::new(
                shard,
                request.db,
                request.now,
                request.caller,
                row.flags,
            ));
            core.participant.record(changes, request.db, args);
            if let Some(rank) = rank.filter(|_| core.shard_ref().has_notices()) {
                core.shard().rank_notices(rank);
            }
            result
        })
    }

    /// Calls `work` on `holder`, with the position `place` and with this core's start of lifetimes. Invariant: `holder` is this core or a
    /// lender.
    #[inline]
    fn run_at<R>(
        &mut self,
        holder: ShardId,
        lenders: &mut Lenders<'_>,
        place: LogPosition,
        work: impl FnOnce(&mut Core) -> R,
    ) -> R {
        let lifetime_start = self.shard_ref().lifetime_start;
        let done = self.on_holder(holder, lenders, |core| {
            core.participant.at(place);
            let shard = core.shard();
            shard.log.position = EntryPosition::Unit(place, 0);
            shard.lifetime_start = lifetime_start;
            let own_work = std::mem::take(&mut shard.heavy_work);
            let result = work(core);
            (
                result,
                std::mem::replace(&mut core.shard().heavy_work, own_work),
            )
        });
        let (result, heavy_work) = done.expect("a loan outlasts its commands");
        // The client's turn ends after a step of heavy work, wherever that was done.
        self.participant.shard.heavy_work += heavy_work;
        result
    }

    /// Serves the clients that a command has unblocked on its `holders`, and publishes the memory that the command has added, so that
    /// the check of `maxmemory` before the next command sees it.
    fn end_direct(
        &mut self,
        lenders: &mut Lenders<'_>,
        request: &Request,
        holders: impl Iterator<Item = ShardId>,
    ) {
        let (me, mut answers) = (self.me(), VecDeque::new());
        let has_memory_limit = self.shard_ref().has_memory_limit();
        for holder in holders {
            self.on_holder(holder, lenders, |core| {
                core.collect_late();
                core.serve_touched(request.now);
                core.take_returns_for(me, &mut answers);
                if has_memory_limit {
                    core.shard().publish_growth();
                }
            });
        }
        self.local_answers.extend(answers);
        if has_memory_limit {
            self.shard().read_ledger();
        }
    }

    /// Calls `work` with the core of `holder`, if that is this one or a lender.
    #[inline]
    fn on_holder<R>(
        &mut self,
        holder: ShardId,
        lenders: &mut Lenders<'_>,
        work: impl FnOnce(&mut Core) -> R,
    ) -> Option<R> {
        if holder == self.me() {
            return Some(work(self));
        }
        let (mut work, mut result) = (Some(work), None);
        let mut on_lender = |lender: &mut Core| result = work.take().map(|work| work(lender));
        lenders.borrowed.with(holder, &mut on_lender);
        result
    }
}
