//! EXEC whose keys have a single holder, which needs no transaction. It runs at once if that is the client's core, and
//! otherwise travels as one group.

use super::block::{Block, Client, Group, OpKind, ReplyTo};
use super::core::{Core, Replies, Request, Watching};
use super::plan::{Plan, plan_on};
use super::prepared::Prepared;
use super::script::is_script;
use super::{Outcome, ShardId};
use crate::command::args::Args;
use crate::command::execute::execute_in;
use crate::command::table::table;
use crate::effect::log_form::EntryPosition;
use crate::resp::elements::is_error;
use crate::resp::reply::{Protocol, ReplyWriter};
use crate::shard::context::ShardContext;
use crate::shard::meter::Paused;

impl Core {
    /// The shard that can run all `commands` by itself, if there is one. With a tier, they may have to wait between each other.
    pub fn only_holder<'a>(
        &self,
        commands: impl Iterator<Item = (Prepared, Args<'a>)>,
    ) -> Option<ShardId> {
        let (shard, mut only) = (self.shard_ref(), None);
        for (prepared, args) in commands {
            let row = prepared.command.row;
            let holder = match prepared.key.filter(|_| prepared.command.is_keyed(&args)) {
                Some(key) => self.placement.of_slot(key.slot),
                None if is_script(row)
                    || row.relation().is_some() && self.placement.shards() > 1 =>
                {
                    return None;
                }
                None => match plan_on(shard, row, &args) {
                    Ok(Plan::One(holder)) => holder,
                    _ => return None,
                },
            };
            if *only.get_or_insert(holder) != holder || self.is_linked(row, &args) {
                return None;
            }
        }
        shard.tier.is_none().then(|| only.unwrap_or(self.me()))
    }

    /// Sends an EXEC to its [only holder](Core::only_holder). Returns false instead if it may depend on other keys.
    pub fn send_exec<'a>(
        &mut self,
        holder: ShardId,
        request: &Request,
        commands: impl Iterator<Item = (Prepared, Args<'a>)> + Clone,
        watching: Option<&Watching>,
    ) -> bool {
        let is_elsewhere = |keys: &Watching| !keys.shards(&self.placement).iter().eq([holder]);
        let mut rows = commands.clone().map(|(prepared, _)| prepared.command.row);
        if watching.is_some_and(is_elsewhere) || rows.any(|row| row.relation().is_some()) {
            return false;
        }
        self.requests.begin();
        let (block, client) = (&mut self.requests[holder], request.client);
        let reply_to = |unit| ReplyTo::Exec { client, unit };
        let group = Group::watching(watching);
        let open = block.open_group(group, request.caller, reply_to(0), std::iter::empty());
        for ((prepared, args), unit) in commands.zip(0..) {
            block.push_command(request, &prepared, reply_to(unit), &args);
        }
        block.close_group(open);
        true
    }

    /// Joins the replies of such an EXEC, if the operation `head` is the head of its group.
    pub(super) fn take_exec_answer(
        &mut self,
        client: Client,
        block: &mut Block,
        head: usize,
        take: &mut dyn FnMut(Replies<'_>),
    ) {
        let OpKind::Group(group) = block.ops[head].kind else {
            return;
        };
        if block.reply(head) == b":0\r\n" {
            return self.finished.push((client, Outcome::Aborted));
        }
        let size = block.group(group).size as usize;
        ReplyWriter::new(&mut self.scattered.reply, Protocol::Resp2).array(size);
        for index in head + 1..head + 1 + size {
            debug_assert_ne!(block.done(index).answer, super::block::Answer::Deferred);
            self.note_op(client, block, index);
            let (kind, reply) = (block.ops[index].kind, block.take_reply(index));
            if let OpKind::Run(command) = kind
                && is_error(&reply)
            {
                take(Replies::Failure(command, &reply));
            }
            self.scattered.reply.extend_from_slice(&reply);
        }
        self.scattered.pass_reply(client, take);
    }
}

/// An EXEC that runs at once. Nothing else may run on its shard until its [end](LocalExec::end).
#[must_use]
pub struct LocalExec {
    request: Request,
    /// Number of commands that have run.
    ran: u32,
    /// The time of EXEC itself, for which its commands don't count.
    paused: Paused,
}

impl LocalExec {
    /// None unless an EXEC with this [only holder](Core::only_holder) can run at once.
    #[inline]
    pub fn begin(core: &mut Core, holder: ShardId, request: Request) -> Option<Self> {
        if holder != core.me() || request.must_travel || !core.participant.is_unhindered() {
            return None;
        }
        let paused = core.shard_ref().meter.pause();
        core.begin_own();
        core.shard().meter.start();
        Some(LocalExec {
            request,
            ran: 0,
            paused,
        })
    }

    /// Runs the next command, and appends its reply to `out`. Returns its duration in the meter's unit.
    pub fn run(
        &mut self,
        core: &mut Core,
        prepared: &Prepared,
        args: &Args<'_>,
        out: &mut Vec<u8>,
    ) -> u64 {
        let (Request { db, now, .. }, participant) = (self.request, &mut core.participant);
        let (command, known) = (prepared.command.id, prepared.known_key(args));
        let changes = participant.shard.changes;
        participant.shard.log.position = EntryPosition::Unit(participant.now.unit(), self.ran);
        self.ran += 1;
        let widened = super::widening::widen(&participant.shard, command, args);
        let context = ShardContext::new(&mut participant.shard, db, now, self.request.caller);
        let context = &mut context.knowing(known.as_slice());
        match widened {
            None => execute_in(context, prepared.command.row, args, out),
            Some(wide) => execute_in(
                context,
                table().row(wide.command),
                &wide.args.as_args(),
                out,
            ),
        }
        participant.record(changes, db, args);
        participant.shard.meter.lap(command)
    }

    /// Serves the clients that the commands have unblocked.
    pub fn end(self, core: &mut Core) {
        core.serve_touched(self.request.now);
        core.shard().meter.resume(self.paused);
    }
}
