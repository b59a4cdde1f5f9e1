//! The start of a client's command: it runs at once, joins the block for its shard, or begins a transaction.

use super::block::{OpKind, ReplyTo};
use super::cold::needs_cold;
use super::core::{Core, Request, Submitted, answer_error};
use super::plan::{Plan, only_key, plan_on};
use super::script::is_script;
use super::stamp::ShardId;
use super::transaction::Unit;
use crate::command::args::{Args, OwnedArgs};
use crate::command::execute::execute_in;
use crate::command::flags::Flags;
use crate::command::spec::{Command, Run};
use crate::command::table::{CommandId, table};
use crate::command::timeout::Timeout;
use crate::key::slot::Slot;
use crate::resp::reply::{Protocol, ReplyWriter};
use crate::shard::context::ShardContext;
use crate::shard::known_key::KnownKey;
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
        let submitted = self.submit_sharing(request, command, args, out);
        self.copy_shared_reply(out);
        submitted
    }

    /// Announces the first key of the next command, which was hashed for prefetching. It has to be
    /// withdrawn before the command's words change.
    #[inline]
    pub fn set_known_key(&mut self, key: Option<KnownKey>) {
        self.known_key = key;
    }

    /// Takes the bulk string that is the reply of the command that [`Core::submit_sharing`] has just run, if it was not
    /// appended to the buffer.
    #[inline]
    pub fn take_shared_reply(&mut self) -> Option<SharedBytes> {
        self.participant.shard.shared_reply.take()
    }

    /// Appends the reply of [`Core::take_shared_reply`] to `out`, if there is one.
    pub(super) fn copy_shared_reply(&mut self, out: &mut Vec<u8>) {
        if let Some(string) = self.take_shared_reply() {
            ReplyWriter::new(out, Protocol::Resp2).bulk(&string);
        }
    }

    /// As [`Core::submit`], but a large string is not copied to `out`. After [`Submitted::Done`] the caller has to call
    /// [`Core::take_shared_reply`].
    #[inline(always)]
    pub fn submit_sharing(
        &mut self,
        request: Request,
        command: CommandId,
        args: &Args<'_>,
        out: &mut Vec<u8>,
    ) -> Submitted {
        match table().row(command).run {
            Run::OneShard(_) => self.submit_by_key(request, command, args, out),
            Run::Query(_) => self.submit_query(request, command, args, out),
            Run::Publish(_) => self.submit_here(request, command, args, out),
            _ => self.submit_planned(request, command, args, out),
        }
    }

    /// As [`Core::submit`], for a command that any shard can run.
    #[inline(never)]
    fn submit_here(
        &mut self,
        request: Request,
        command: CommandId,
        args: &Args<'_>,
        out: &mut Vec<u8>,
    ) -> Submitted {
        self.submit_to(self.me(), None, request, command, args, out)
    }

    /// As [`Core::submit`], for a command that runs on the shard of its key. The slot of this key is the whole plan.
    #[inline(never)]
    fn submit_by_key(
        &mut self,
        request: Request,
        command: CommandId,
        args: &Args<'_>,
        out: &mut Vec<u8>,
    ) -> Submitted {
        let row = table().row(command);
        let Some(key) = only_key(row, args).filter(|_| !self.is_linked(row, args)) else {
            return self.submit_planned(request, command, args, out);
        };
        let slot = (self.placement.shards() > 1).then(|| Slot::of(key));
        let shard = slot.map_or(ShardId(0), |slot| self.placement.of_slot(slot));
        self.submit_to(shard, slot, request, command, args, out)
    }

    /// As [`Core::submit`], for any command.
    #[inline(never)]
    fn submit_planned(
        &mut self,
        request: Request,
        command: CommandId,
        args: &Args<'_>,
        out: &mut Vec<u8>,
    ) -> Submitted {
        let row = table().row(command);
        if is_script(row) {
            return self.submit_script(request, command, args, out);
        }
        let plan = match plan_on(self.shard_ref(), row, args) {
            Ok(plan) => plan,
            Err(error) => return answer_error(&error, out),
        };
        if matches!(row.run, Run::Blocking(_)) && timeout(row, args) != Timeout::None {
            return self.submit_blocking(request, command, args, plan, out);
        }
        match plan {
            Plan::Walk(_) => self.begin_walk(request, command, args, plan),
            plan if self.is_linked(row, args) => self.begin_single(request, command, args, plan),
            Plan::One(shard) => self.submit_to(shard, None, request, command, args, out),
            Plan::Split(_) | Plan::Everywhere => self.scatter(request, command, args, plan),
            Plan::Steps(_) => self.begin_single(request, command, args, plan),
        }
    }

    /// Runs or sends a command that concerns `shard` alone. `slot` is that of its first key, if it is known.
    #[inline(always)]
    fn submit_to(
        &mut self,
        shard: ShardId,
        slot: Option<Slot>,
        request: Request,
        command: CommandId,
        args: &Args<'_>,
        out: &mut Vec<u8>,
    ) -> Submitted {
        let Request {
            client,
            caller,
            db,
            now,
            ..
        } = request;
        let row = table().row(command);
        let mut known = self.known_key;
        let must_send = self.must_send(shard, request, row, args);
        if must_send
            || self.shard_ref().tier.is_some()
                && needs_cold(self.shard_ref(), row, db, args, now, &mut known)
        {
            if !must_send && self.detach_own_read(request, command, args) {
                return Submitted::Pending;
            }
            self.requests.begin();
            let block = &mut self.requests[shard];
            block.push_args(
                OpKind::Run(command),
                db,
                caller,
                ReplyTo::Client(client),
                args,
            );
            block.set_slot(slot);
            return Submitted::Pending;
        }
        let changes = self.shard_ref().changes;
        self.begin_own();
        let context = ShardContext::new(&mut self.participant.shard, db, now, caller);
        execute_in(
            &mut context.knowing(known.as_slice()).sharing_reply(true),
            row,
            args,
            out,
        );
        // As in Redis, expired keys that SCAN deletes are logged without MULTI and EXEC.
        match self.shard_ref().log.is_read
            && row.keys.is_empty()
            && row.flags.contains(Flags::READONLY)
        {
            true => self.participant.record_deletions(),
            false => self.participant.record(changes, db, args),
        }
        self.serve_after(now);
        Submitted::Done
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
        shard != self.me()
            || request.must_travel
            || !self.participant.may_run(row, request.db, args)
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

/// The maximum time for which a command blocks. The plan has checked the timeout argument already.
fn timeout(row: &Command, args: &Args<'_>) -> Timeout {
    match row.run {
        Run::Blocking(waits) => (waits.timeout)(args).unwrap_or(Timeout::None),
        _ => Timeout::None,
    }
}
