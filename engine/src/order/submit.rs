//! The start of a client's command: it runs at once, joins the block for its shard, or begins a transaction.

use super::block::ReplyTo;
use super::cold::needs_cold;
use super::core::{Core, Request, Submitted, answer_error};
use super::direct::Lenders;
use super::plan::{Plan, placed_keys, plan_on};
use super::prepared::Prepared;
use super::stamp::ShardId;
use super::transaction::{Unit, join_parts};
use crate::command::args::{Args, OwnedArgs};
use crate::command::execute::execute_in;
use crate::command::flags::Flags;
use crate::command::spec::{Command, Run};
use crate::command::table::{CommandId, table};
use crate::command::task::{DataAccess, Pace};
use crate::command::timeout::Timeout;
use crate::resp::reply::{Protocol, ReplyWriter};
use crate::shard::context::{ShardContext, Sharing};
use crate::value::string::shared::SharedBytes;

impl Core {
    /// Runs a command, or sends it to its shards. If the reply is available at once, it is appended to `out`.
    pub fn submit(
        &mut self,
        request: Request,
        command: CommandId,
        args: &Args<'_>,
        out: &mut Vec<u8>,
    ) -> Submitted {
        let prepared = Prepared::new(table().registered(command), args, self.shard_ref().seed());
        let submitted = self.submit_sharing(request, &prepared, args, None, out);
        if let Some(string) = self.take_shared_reply() {
            ReplyWriter::new(out, Protocol::Resp2).bulk(&string);
        }
        submitted
    }

    /// Takes the bulk string that is the reply of the command that [`Core::submit_sharing`] has just run, if it was not
    /// appended to the buffer.
    #[inline]
    pub fn take_shared_reply(&mut self) -> Option<SharedBytes> {
        self.participant.shard.shared_reply.take()
    }

    /// As [`Core::submit`], but a large string is not copied to `out`. After [`Submitted::Done`] the caller has to call
    /// [`Core::take_shared_reply`]. With `lenders` the command may run [directly](super::direct) on their shards.
    #[inline(never)]
    pub fn submit_sharing(
        &mut self,
        request: Request,
        prepared: &Prepared,
        args: &Args<'_>,
        lenders: Option<&mut Lenders<'_>>,
        out: &mut Vec<u8>,
    ) -> Submitted {
        let (command, row) = (prepared.command.id, prepared.command.row);
        match row.run {
            Run::Task(begin) => return self.submit_task(request, command, begin, args, out),
            Run::Script => return self.submit_script(request, command, args, lenders, out),
            Run::Publish(_) => return self.submit_to(self.me(), request, prepared, args, out),
            _ => {}
        }
        if self.spares_related_keys(request, row, args) {
            return self.run_now(request, row, args, out);
        }
        if let Some(widened) = super::widening::widen(self.shard_ref(), command, args) {
            return self.submit_widened(request, widened, out);
        }
        let plan = match plan_on(self.shard_ref(), row, args) {
            Ok(plan) => plan,
            Err(error) => return answer_error(&error, out),
        };
        if let Some(lenders) = lenders
            && self.run_directly(lenders, &request, (prepared, args), &plan, out)
        {
            return Submitted::Done;
        }
        if may_block(row, args) {
            return self.submit_blocking(request, command, args, plan, out);
        }
        match plan {
            Plan::Walk(_) => self.begin_walk(request, command, args, plan),
            Plan::One(shard) if row.pace().is_some() => {
                self.submit_paced(shard, request, prepared, args, out)
            }
            plan if self.is_linked(row, args) => self.begin_single(request, command, args, plan),
            Plan::One(shard) => self.submit_to(shard, request, prepared, args, out),
            Plan::Everywhere if self.reads_all_here(request, row, args) => {
                let mut part = std::mem::take(&mut self.scattered.reply);
                self.run_now(request, row, args, &mut part);
                join_parts(row, &plan, std::slice::from_ref(&part), request.caller, out);
                self.scattered.keep_reply(part);
                Submitted::Done
            }
            Plan::Split(_) | Plan::Everywhere => self.scatter(request, command, args, plan),
            Plan::Steps(_) => self.begin_single(request, command, args, plan),
        }
    }

    /// True if a command for every shard only reads, and this is the only one, and free.
    fn reads_all_here(&self, request: Request, row: &Command, args: &Args<'_>) -> bool {
        row.flags.contains(Flags::READONLY)
            && self.placement.shards() == 1
            && self.shard_ref().tier.is_none()
            && self.participant.is_unhindered()
            && self.runs_at_once(ShardId(0), request, row, args)
    }

    /// Begins a command for one shard that may have to run in steps.
    #[inline(never)]
    fn submit_paced(
        &mut self,
        shard: ShardId,
        request: Request,
        prepared: &Prepared,
        args: &Args<'_>,
        out: &mut Vec<u8>,
    ) -> Submitted {
        let command = prepared.command.id;
        let row = prepared.command.row;
        let choose = row.pace().expect("the caller has checked");
        let access = if self.runs_at_once(shard, request, row, args) {
            DataAccess::Direct
        } else {
            DataAccess::Later
        };
        match choose(&mut self.context_for(request, command), args, access) {
            Err(error) => answer_error(&error, out),
            Ok(Pace::UnderLocks) => {
                let plan = Plan::Steps(placed_keys(row, args, &self.placement));
                self.begin_single(request, command, args, plan)
            }
            Ok(_) if self.is_linked(row, args) => {
                self.begin_single(request, command, args, Plan::One(shard))
            }
            Ok(Pace::AtOnce) => self.submit_to(shard, request, prepared, args, out),
            Ok(Pace::InSteps(task)) => {
                let began = self.shard_ref().meter.now();
                // The value of another shard may well be small, and a pipeline would pay a round of messages for each call.
                let lets_others_follow = shard != self.me() && task.visits_once();
                match self.start_task(request, command, task, began, args, out) {
                    Submitted::PendingAlone if lets_others_follow => Submitted::Pending,
                    submitted => submitted,
                }
            }
        }
    }

    /// Runs or sends a command that concerns `shard` alone.
    fn submit_to(
        &mut self,
        shard: ShardId,
        request: Request,
        prepared: &Prepared,
        args: &Args<'_>,
        out: &mut Vec<u8>,
    ) -> Submitted {
        let Request { db, now, .. } = request;
        let command = prepared.command.id;
        let row = prepared.command.row;
        let must_send = self.must_send(shard, request, row, args);
        if must_send || needs_cold(self.shard_ref(), row, db, args, now, prepared.key) {
            if !must_send && self.detach_own_read(request, command, args) {
                return Submitted::Pending;
            }
            self.requests.begin();
            self.requests[shard].push_command(
                &request,
                prepared,
                ReplyTo::Client(request.client),
                args,
            );
            return Submitted::Pending;
        }
        self.run_now(request, row, args, out)
    }

    /// True if a command for `shard` can't run at once, and has to join a block.
    #[inline(always)]
    pub(super) fn must_send(
        &self,
        shard: ShardId,
        request: Request,
        row: &Command,
        args: &Args<'_>,
    ) -> bool {
        shard != self.me() || request.must_travel || !self.participant.may_run(row, args)
    }

    /// True if nothing keeps a command for `shard` from [running now](Core::run_now).
    pub(super) fn runs_at_once(
        &self,
        shard: ShardId,
        request: Request,
        row: &Command,
        args: &Args<'_>,
    ) -> bool {
        let lacks_values =
            || needs_cold(self.shard_ref(), row, request.db, args, request.now, None);
        !(self.must_send(shard, request, row, args) || self.is_linked(row, args) || lacks_values())
    }

    pub(super) fn run_now(
        &mut self,
        request: Request,
        row: &Command,
        args: &Args<'_>,
        out: &mut Vec<u8>,
    ) -> Submitted {
        self.begin_own();
        let (Request { db, now, .. }, shard) = (request, &mut self.participant.shard);
        let changes = shard.changes;
        let context = ShardContext::new(shard, db, now, request.caller, row.flags);
        execute_in(&mut context.sharing(Sharing::Reply), row, args, out);
        // As in Redis, expired keys that SCAN deletes are logged without MULTI and EXEC.
        match shard.log.is_read && row.keys.is_empty() && row.flags.contains(Flags::READONLY) {
            true => self.participant.record_deletions(),
            false => self.participant.record(changes, db, args),
        }
        self.serve_touched(now);
        Submitted::Done
    }

    /// Begins a transaction of one command.
    fn begin_single(
        &mut self,
        request: Request,
        command: CommandId,
        args: &Args<'_>,
        plan: Plan,
    ) -> Submitted {
        let shards = self.placement.shards();
        let unit = Unit::new(command, request.db, OwnedArgs::copy(args), plan, shards);
        self.begin(request, vec![unit], false, None, None)
    }
}

/// True if a command blocks when it finds nothing. The plan has checked the timeout argument already.
#[inline]
pub(super) fn may_block(row: &Command, args: &Args<'_>) -> bool {
    matches!(row.run, Run::Blocking(waits) if (waits.timeout)(args).is_ok_and(|it| it != Timeout::None))
}
