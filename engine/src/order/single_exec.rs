//! EXEC whose keys have a single holder, which needs no transaction. It runs at once if that is the client's core, and
//! otherwise travels as one group.

use super::block::{Block, Client, Group, OpKind, ReplyTo};
use super::core::{Core, Replies, Request, Watching};
use super::plan::{Plan, plan_on};
use super::prepared::Prepared;
use super::script::is_script;
use super::slow::Measured;
use super::{Outcome, ShardId};
use crate::command::args::Args;
use crate::command::execute::execute_in;
use crate::command::table::{CommandId, table};
use crate::effect::log_form::EntryPosition;
use crate::resp::reply::{Protocol, ReplyWriter};
use crate::shard::MOST_PREFETCHED;
use crate::shard::context::ShardContext;

impl Core {
    /// The shard that can run all `commands` by itself, if there is one. With a tier, they may have to wait between each other.
    pub fn only_holder<'a>(
        &self,
        commands: impl Iterator<Item = (Prepared, Args<'a>)>,
    ) -> Option<ShardId> {
        let (shard, mut only) = (self.shard_ref(), None);
        if shard.tier.is_some() {
            return None;
        }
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
        only.or(Some(self.me()))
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

    /// Joins the replies of such an EXEC, whose group has `size` commands after the operation `head`.
    pub(super) fn take_exec_answer(
        &mut self,
        client: Client,
        block: &mut Block,
        head: usize,
        size: usize,
        take: &mut dyn FnMut(Replies<'_>),
    ) {
        match block.reply(head) {
            b":0\r\n" => return self.finished.push((client, Outcome::Aborted)),
            error @ [b'-', ..] => {
                return self
                    .finished
                    .push((client, Outcome::Refused(error.to_vec())));
            }
            _ => {}
        }
        ReplyWriter::new(&mut self.scattered.reply, Protocol::Resp2).array(size);
        for index in head + 1..head + 1 + size {
            debug_assert_ne!(block.done(index).answer, super::block::Answer::Deferred);
            self.note_op(client, block, index);
            let (kind, reply) = (block.ops[index].kind, block.take_reply(index));
            if let OpKind::Run(command) = kind {
                take(Replies::InExec(command, &reply));
            }
            self.scattered.reply.extend_from_slice(&reply);
        }
        self.scattered.pass_reply(client, take);
    }

    /// True if an EXEC with this [only holder](Core::only_holder) can [run at once](Core::run_exec).
    #[inline]
    pub fn may_run_exec(&self, holder: ShardId, request: &Request) -> bool {
        holder == self.me() && !request.must_travel && self.participant.is_unhindered()
    }

    /// Runs the commands of an EXEC, and appends their replies to `out`. Each also goes to `note_reply`.
    pub fn run_exec<'a>(
        &mut self,
        request: &Request,
        mut commands: impl ExactSizeIterator<Item = (Prepared, Args<'a>)> + Clone,
        out: &mut Vec<u8>,
        mut note_reply: impl FnMut(CommandId, &[u8]),
    ) {
        // The commands don't count for the time of EXEC itself.
        let paused = self.shard_ref().meter.pause();
        self.begin_own();
        self.shard().meter.start();
        // The keys of a short transaction were prefetched with the batch that has queued its commands.
        let is_long = commands.len() > MOST_PREFETCHED;
        for unit in 0.. {
            if is_long && (unit as usize).is_multiple_of(MOST_PREFETCHED) {
                let keys = commands
                    .clone()
                    .take(MOST_PREFETCHED)
                    .filter_map(|(prepared, _)| prepared.key);
                self.shard_ref().prefetch(keys.map(|key| (request.db, key)));
            }
            let Some((prepared, args)) = commands.next() else {
                break;
            };
            let (command, shard) = (prepared.command.id, &mut self.participant.shard);
            let (start, changes) = (out.len(), shard.changes);
            shard.log.position = EntryPosition::Unit(self.participant.now.unit(), unit);
            let widened = super::widening::widen(shard, command, &args);
            let (row, words) = match &widened {
                None => (prepared.command.row, args),
                Some(wide) => (table().row(wide.command), wide.args.as_args()),
            };
            let mut context =
                ShardContext::new(shard, request.db, request.now, request.caller, row.flags);
            if let Some(key) = prepared.known_key(&args) {
                context.set_first_key(key);
            }
            execute_in(&mut context, row, &words, out);
            self.participant.record(changes, request.db, &args);
            let measured = Measured {
                took: self.shard().meter.lap(command),
                ended: self.shard().meter.ended(),
                replied: out.len() - start,
            };
            self.note_time(request.client, command, measured, &args);
            note_reply(command, &out[start..]);
        }
        self.serve_touched(request.now);
        self.shard().meter.resume(paused);
    }
}
