//! Dispatch of a request: finds its command, checks whether it may run, and passes it to the shards, to the queue of MULTI or
//! to a session handler.

use super::budgets::{Buffer, QUEUES_FULL};
use super::core_state::CoreSessions;
use super::gates::Stop;
use super::gates::flags::{WRITES, gate_flags};
use super::http::{is_http, refuse_http};
use super::transaction::leaves_queue;
use super::transaction::watch::end_watch;
use super::users::admit_command;
use super::{Connection, Hold, batch};
use crate::commands::call::{Answered, Call};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::monitoring::note_time;
use crate::scripting::trace_report::publish_script_traces;
use crate::tracking::invalidation::notify_readers;
use data::resp::spliced::bulk_len;
use engine::command::args::{Args, OwnedArgs};
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::id::Known;
use engine::command::listing::reads_subcommands;
use engine::command::spec::Run;
use engine::command::table::{CommandId, table};
use engine::key::slot::Slot;
use engine::order::core::{Queued, Request, Submitted};
use engine::resp::outgoing::LARGE;
use engine::resp::reply::ReplyWriter;
use engine::shard::waiting::WaiterId;
use runtime::waiting::Waiting;
use std::borrow::Cow;

/// Capacity up to which the buffer of a session command's reply is used for the next one.
const KEPT_REPLY_BYTES: usize = 512;

impl CoreSessions {
    /// Reserves a reply slot for a command that may block on keys.
    fn travel_and_wait(
        &mut self,
        context: &mut CoreContext,
        connection: &mut Connection,
        id: CommandId,
        args: &Args<'_>,
        muted: bool,
        waiter: WaiterId,
    ) {
        let place = connection.pipeline.travel(context.clock.logical, id, muted);
        self.begin_wait(context, connection, waiter, place, table().row(id), args);
    }
}

impl ServerCore {
    /// Runs a request of `connection`. An empty request is ignored.
    pub(super) fn dispatch(
        &mut self,
        connection: &mut Connection,
        args: &Args<'_>,
        known: batch::Known,
    ) {
        if args.is_empty() {
            return;
        }
        self.log.journaling.note_command(&connection.pipeline);
        let muted = connection.options.mutes_next();
        let resolve = || table().resolve_after(connection.last_command, args);
        match known.command.map_or_else(resolve, Ok) {
            Ok(id) => self.dispatch_command(connection, id, args, known.slot, muted),
            Err(error) if table().top(args.at(0)).is_some_and(|id| id.is(Known::Exec)) => {
                refuse_exec(&mut self.context, connection, &error, muted)
            }
            Err(_) if is_http(args) => refuse_http(&mut self.context, connection),
            Err(error) => {
                let error = first_refusal(&mut self.context, connection, args).unwrap_or(error);
                refuse_command(
                    &mut self.context,
                    connection,
                    table().find_command(args),
                    &error,
                    muted,
                )
            }
        }
        self.context.mark(connection);
    }

    fn dispatch_command(
        &mut self,
        connection: &mut Connection,
        id: CommandId,
        args: &Args<'_>,
        slot: Option<Slot>,
        muted: bool,
    ) {
        let row = table().row(id);
        if matches!(row.run, Run::Session(_))
            && let Some(reason) = self.wait_for_turn(connection, id)
        {
            return hold_back(connection, id, args, muted, reason);
        }
        if let Err(stop) = self.pass_gates(connection, id, args, slot) {
            return stop_command(&mut self.context, connection, id, args, muted, stop);
        }
        if row.flags.intersects(WRITES) {
            connection.replication.note_write();
        }
        if connection.transaction.is_open() && !leaves_queue(row) {
            if Buffer::Transactions.is_exceeded(&self.context.process, &self.context.settings)
                && connection.transaction.memory() >= LARGE
            {
                return refuse_command(
                    &mut self.context,
                    connection,
                    Some(id),
                    &QUEUES_FULL,
                    muted,
                );
            }
            let flags = gate_flags(&self.context.process, id, args);
            connection.transaction.push(id, flags, args);
            return respond(connection, muted, |reply| reply.simple("QUEUED"));
        }
        connection.last_command = Some(id);
        match row.run {
            Run::Session(_) => self.run_session(connection, id, args, muted),
            _ => self.run_on_shards(connection, id, args, muted),
        }
        // EXEC is reported to MONITOR clients after its commands, when all of them have finished.
        if self.monitoring.is_active && !connection.transaction.is_running() {
            self.monitoring
                .show_command(&mut self.context, connection, id, args);
        }
        if matches!(row.run, Run::Script) {
            // The script may have become slow.
            if self.context.process.scripting.busy.origin().is_some() {
                self.sessions.forget_gates();
            }
            publish_script_traces(self, Some(connection));
        }
        notify_readers(&mut self.context, Some(connection));
        if connection.tracked.is_some()
            && !id.is_within(Known::Client)
            && !connection.transaction.is_running()
        {
            end_caching(connection);
        }
    }

    fn run_on_shards(
        &mut self,
        connection: &mut Connection,
        id: CommandId,
        args: &Args<'_>,
        muted: bool,
    ) {
        let request = Request {
            client: connection.next_client(),
            caller: connection.caller(&self.context.settings.memory.client_output_buffer_limit),
            db: connection.db,
            must_travel: connection.pipeline.must_travel(self.context.clock.logical),
            now: self.context.now,
        };
        self.context.statistics.called(id);
        if connection.pipeline.is_idle() && !muted {
            let out = &mut connection.out.tail;
            let start = out.len();
            match self.context.engine.submit_sharing(request, id, args, out) {
                Submitted::Done => {
                    let took = self.context.engine.shard().meter.lap(id);
                    let reply = &connection.out.tail[start..];
                    let mut replied = reply.len();
                    self.context.statistics.check_reply(id, reply);
                    if let Some(string) = self.context.engine.take_shared_reply() {
                        replied = bulk_len(&string);
                        connection.out.push_shared(string);
                    }
                    note_time(&mut self.context, connection, id, took, replied, args);
                }
                Submitted::Waiting(waiter) => self.sessions.travel_and_wait(
                    &mut self.context,
                    connection,
                    id,
                    args,
                    muted,
                    waiter,
                ),
                later => self.travel(connection, request, id, args, muted, later),
            }
            return;
        }
        // Commands that go through the mesh are timed by the core that runs them, so they must not restart this core's meter.
        if !request.must_travel {
            self.context.engine.shard().meter.start();
        }
        let mut scratch = std::mem::take(&mut self.sessions.scratch);
        scratch.clear();
        match self
            .context
            .engine
            .submit_sharing(request, id, args, &mut scratch)
        {
            Submitted::Done => {
                let took = self.context.engine.shard().meter.lap(id);
                let shared = self.context.engine.take_shared_reply();
                let replied = shared
                    .as_ref()
                    .map_or(scratch.len(), |string| bulk_len(string));
                note_time(&mut self.context, connection, id, took, replied, args);
                self.context.statistics.check_reply(id, &scratch);
                let Connection { pipeline, out, .. } = connection;
                match shared {
                    _ if muted => {}
                    Some(string) => pipeline.answer_shared_now(string, out),
                    None if scratch.len() < LARGE => {
                        pipeline.answer_now(Cow::Borrowed(&scratch), out)
                    }
                    None => pipeline.answer_now(Cow::Owned(std::mem::take(&mut scratch)), out),
                }
            }
            Submitted::Pending => {
                _ = connection
                    .pipeline
                    .travel(self.context.clock.logical, id, muted)
            }
            Submitted::Waiting(waiter) => self.sessions.travel_and_wait(
                &mut self.context,
                connection,
                id,
                args,
                muted,
                waiter,
            ),
            later => self.travel(connection, request, id, args, muted, later),
        }
        self.sessions.scratch = scratch;
    }

    /// Reserves a reply slot for a command that is answered later. The shards that run it measure its time.
    fn travel(
        &mut self,
        connection: &mut Connection,
        request: Request,
        id: CommandId,
        args: &Args<'_>,
        muted: bool,
        submitted: Submitted,
    ) {
        connection
            .pipeline
            .travel(self.context.clock.logical, id, muted);
        match submitted {
            Submitted::PendingAlone => connection.hold = Hold::Earlier,
            Submitted::NeedsKeyLocks => {
                connection.hold = Hold::Earlier;
                self.scripting
                    .run_declared(&mut self.context, request, id, args);
            }
            Submitted::NeedsAllLocks => {
                let unit = Queued {
                    command: Some(id),
                    db: request.db,
                    args: OwnedArgs::copy(args),
                };
                self.scripting
                    .run_script_under_all_locks(&mut self.context, request, unit);
            }
            _ => {}
        }
    }

    /// Runs a command that the connection's core executes itself, such as CLIENT.
    fn run_session(
        &mut self,
        connection: &mut Connection,
        id: CommandId,
        args: &Args<'_>,
        muted: bool,
    ) {
        if !connection.pipeline.is_idle() {
            self.context.engine.shard().meter.start();
        }
        let client = connection.next_client();
        let mut bytes = std::mem::take(&mut self.sessions.scratch);
        bytes.clear();
        let answered = self.call_session(connection, id, args, Waiting::Client(client), &mut bytes);
        if table().row(id).flags.contains(Flags::ADMIN) {
            self.sessions.forget_gates();
        }
        let context = &mut self.context;
        match answered {
            // A command that asks other cores is counted and timed when all of them have answered. EXEC collects its replies in
            // another way, and is counted now.
            Answered::Later if !connection.transaction.is_running() => {
                let now = context.engine.shard_ref().meter.now();
                connection.pending.begin(OwnedArgs::copy(args), now);
            }
            _ => {
                context.statistics.called(id);
                let took = context.engine.shard().meter.lap(id);
                note_time(context, connection, id, took, bytes.len(), args);
            }
        }
        context.statistics.check_reply(id, &bytes);
        match answered {
            Answered::Now if muted => {}
            Answered::Now | Answered::Unmuted => {
                let reply = match bytes.len() < LARGE {
                    true => Cow::Borrowed(&bytes[..]),
                    false => Cow::Owned(std::mem::take(&mut bytes)),
                };
                connection.pipeline.answer_now(reply, &mut connection.out);
            }
            Answered::Later => {
                // EXEC mutes each of its replies itself, as CLIENT REPLY may be among its commands.
                let muted = muted && !connection.transaction.is_running();
                connection.pipeline.wait(id, muted);
                connection.hold = Hold::Answer;
                self.continue_local_exec(connection);
            }
            Answered::InTurn => {
                connection.pipeline.travel(context.clock.logical, id, muted);
            }
            Answered::Nothing => {}
        }
        // A larger buffer would raise the memory use that the next INFO reports.
        if bytes.capacity() <= KEPT_REPLY_BYTES {
            self.sessions.scratch = bytes;
        }
    }

    /// Calls the handler of a session command. An error becomes the reply.
    pub(crate) fn call_session(
        &mut self,
        connection: &mut Connection,
        id: CommandId,
        args: &Args<'_>,
        waiting: Waiting,
        bytes: &mut Vec<u8>,
    ) -> Answered {
        let protocol = connection.protocol;
        let mut reply = ReplyWriter::new(bytes, protocol);
        let mut call = Call {
            core: self,
            connection,
            waiting,
        };
        let answered = call.run(id, args, &mut reply);
        answered.unwrap_or_else(|error| {
            reply.truncate(0);
            reply.error(error.line());
            Answered::Now
        })
    }
}

/// Handles a command that a gate has stopped.
#[inline(never)]
fn stop_command(
    context: &mut CoreContext,
    connection: &mut Connection,
    id: CommandId,
    args: &Args<'_>,
    muted: bool,
    stop: Stop,
) {
    let is_exec = id.is(Known::Exec);
    match stop {
        Stop::Error(error) if is_exec => refuse_exec(context, connection, &error, muted),
        Stop::Error(error) | Stop::Redirect(error) => {
            if is_exec {
                connection.end_queue();
                end_watch(context, connection);
            }
            refuse_command(context, connection, Some(id), &error, muted);
        }
        Stop::Hold(reason) => {
            connection.cluster.repeat_command();
            hold_back(connection, id, args, muted, reason);
        }
        Stop::Answered(reply) => respond(connection, muted, |writer| writer.raw(reply)),
        Stop::Forwarded => {
            end_caching(connection);
            connection.last_command = Some(id);
            connection.pipeline.wait(id, muted);
        }
        Stop::Closing => {}
        Stop::Admitted => unreachable!("`pass_gates` lets such a command pass"),
    }
}

/// Returns the ACL error of a request with an unknown subcommand, if there is one. It concerns only commands that parse
/// their subcommands themselves, such as DEBUG: Redis checks permissions for them before it looks at the subcommand.
fn first_refusal(
    context: &mut CoreContext,
    connection: &mut Connection,
    args: &Args<'_>,
) -> Option<CommandError> {
    let top = table().top(args.at(0))?;
    if !connection.login.is_checked() || !reads_subcommands(top) {
        return None;
    }
    admit_command(context, connection, top, args).err()
}

fn refuse_command(
    context: &mut CoreContext,
    connection: &mut Connection,
    id: Option<CommandId>,
    error: &CommandError,
    muted: bool,
) {
    connection.transaction.note_refusal();
    end_caching(connection);
    context.statistics.rejected(id, error);
    respond(connection, muted, |reply| reply.error(error.line()));
}

/// Replies to an EXEC that is refused, and discards its transaction.
fn refuse_exec(
    context: &mut CoreContext,
    connection: &mut Connection,
    error: &CommandError,
    muted: bool,
) {
    connection.end_queue();
    end_watch(context, connection);
    let why = error.line().strip_prefix("ERR ").unwrap_or(error.line());
    let error = CommandError::with(format!("EXECABORT Transaction discarded because of: {why}"));
    refuse_command(
        context,
        connection,
        table().id_of(Known::Exec),
        &error,
        muted,
    );
}

/// Holds the connection for `reason`. This request runs afterwards, with all modes that applied to it alone.
fn hold_back(
    connection: &mut Connection,
    id: CommandId,
    args: &Args<'_>,
    muted: bool,
    reason: Hold,
) {
    let may_block = matches!(table().row(id).run, Run::Blocking(_));
    connection.input.hold_back(args, may_block);
    connection.options.repeat_command(muted);
    connection.hold = reason;
}

/// Ends CLIENT CACHING, which applies to the next command only, or to the whole next transaction.
pub(super) fn end_caching(connection: &mut Connection) {
    if let Some(tracked) = &mut connection.tracked
        && !connection.transaction.is_open()
    {
        tracked.end_caching();
    }
}

fn respond(connection: &mut Connection, muted: bool, write: impl FnOnce(&mut ReplyWriter<'_>)) {
    if muted {
        return;
    }
    if connection.pipeline.is_idle() {
        return write(&mut ReplyWriter::new(
            &mut connection.out.tail,
            connection.protocol,
        ));
    }
    let mut bytes = Vec::new();
    write(&mut ReplyWriter::new(&mut bytes, connection.protocol));
    let reply = Cow::Owned(bytes);
    connection.pipeline.answer_now(reply, &mut connection.out);
}
