//! Dispatch of a request: finds its command, checks whether it may run, and passes it to the shards, to the queue of MULTI or
//! to a session handler.

use super::budgets::{Buffer, FIELDSETS_FULL, QUEUES_FULL};
use super::gates::Stop;
use super::gates::flags::{WRITES, gate_flags};
use super::http::{is_http, refuse_http};
use super::late_pop;
use super::transaction::leaves_queue;
use super::transaction::watch::end_watch;
use super::users::admit_command;
use super::{Connection, Hold};
use crate::commands::call::{Answered, Call};
use crate::core::ServerCore;
use crate::core::borrowing::has_message;
use crate::core::context::CoreContext;
use crate::monitoring::monitor::show_command;
use crate::monitoring::{audit, note_time};
use crate::scripting::trace_report::publish_script_traces;
use crate::snapshot::flush::hold_reply_of_flush;
use crate::tracking::invalidation::notify_readers;
use data::resp::spliced::bulk_len;
use engine::command::args::{Args, OwnedArgs};
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::id::Known;
use engine::command::listing::reads_subcommands;
use engine::command::spec::{Command, Run};
use engine::command::table::{CommandId, table};
use engine::command::traits::Traits;
use engine::order::core::{Queued, Request, Submitted};
use engine::order::direct::Lenders;
use engine::order::prepared::Prepared;
use engine::resp::outgoing::LARGE;
use engine::resp::reply::ReplyWriter;
use engine::shard::waiting::Descriptor;
use runtime::waiting::Waiting;
use std::borrow::Cow;

/// Capacity up to which the buffer of a session command's reply is used for the next one.
const KEPT_REPLY_BYTES: usize = 512;

impl ServerCore {
    /// Runs a request of `connection`, without scheduling its output. An empty request is ignored.
    #[inline(never)]
    pub(super) fn dispatch(
        &mut self,
        connection: &mut Connection,
        args: &Args<'_>,
        prepared: Option<&Prepared>,
        lenders: Option<&mut Lenders<'_>>,
    ) {
        let Some(prepared) = prepared else {
            return self.refuse_request(connection, args);
        };
        if prepared.command.row.has(Traits::FIELDSETS)
            && self.dispatch_with_fieldset(connection, args, prepared)
        {
            return;
        }
        self.log.journaling.note_command(&connection.pipeline);
        let muted = connection.options.mutes_next();
        let id = prepared.command.id;
        let row = prepared.command.row;
        if matches!(row.run, Run::Session(_) | Run::Task(_) | Run::Blocking(_))
            && let Some(reason) = self.wait_for_turn(connection, id, args)
        {
            return hold_back(connection, id, args, muted, reason);
        }
        if let Err(stop) = self.pass_gates(connection, prepared, args) {
            return stop_command(&mut self.context, connection, id, args, muted, stop);
        }
        if row.flags.intersects(WRITES) {
            connection.replication.note_write();
            connection.replication.awaits_logged_write |= self.log.may_log_writes();
        }
        if connection.transaction.is_open() && !leaves_queue(row) {
            return queue_command(self, connection, prepared, args, muted);
        }
        connection.last_command = Some(id);
        if let Run::Blocking(waits) = row.run
            && let Some(stop) = late_pop::check(&mut self.context, connection, row, waits, args)
        {
            return stop_command(&mut self.context, connection, id, args, muted, stop);
        }
        match row.run {
            Run::Session(_) => self.run_session(connection, id, args, muted),
            _ => self.run_on_shards(connection, prepared, args, muted, lenders),
        }
        if self.monitoring.is_active
            || matches!(row.run, Run::Script)
            || self.context.engine.shard_ref().tracking.has_invalid()
            || connection.tracked.is_some()
            || connection.monitoring.awaits_outcome()
        {
            self.inform_observers(connection, id, args);
        }
    }

    /// Runs a HIMPORT SET with the fields of the fieldset that it names, or refuses a HIMPORT PREPARE beyond the budget. Returns
    /// false if the request has to run as it is.
    #[inline(never)]
    fn dispatch_with_fieldset(
        &mut self,
        connection: &mut Connection,
        args: &Args<'_>,
        prepared: &Prepared,
    ) -> bool {
        let context = &mut self.context;
        let fieldsets = &mut connection.options.fieldsets;
        if args.is(1, "prepare")
            && fieldsets.memory() + args.iter().map(<[u8]>::len).sum::<usize>() >= LARGE
            && Buffer::Transactions.is_exceeded(&context.process, &context.settings)
        {
            self.log.journaling.note_command(&connection.pipeline);
            let muted = connection.options.mutes_next();
            let id = Some(prepared.command.id);
            refuse_command(context, connection, id, &FIELDSETS_FULL, muted);
            return true;
        }
        // A failed transaction never runs. Notes of the commands that its queue refuses would grow without a bound.
        let queue = connection.transaction.queue();
        if queue.is_some_and(|queue| !queue.has_failed) {
            fieldsets.note_queued(args);
        }
        let Some(resolved) = fieldsets.resolve(args) else {
            return false;
        };
        self.dispatch(connection, &resolved.as_args(), Some(prepared), None);
        true
    }

    /// Answers a request that is no valid call of a command.
    #[cold]
    fn refuse_request(&mut self, connection: &mut Connection, args: &Args<'_>) {
        let Some(name) = args.get(0) else {
            if connection.is_replica() {
                let mut primary = self.context.process.replication.primary();
                primary.note_heartbeat(connection.replica_id(), self.context.steady);
            }
            return;
        };
        let error = table()
            .resolve(args)
            .expect_err("a valid request is prepared");
        self.log.journaling.note_command(&connection.pipeline);
        let muted = connection.options.mutes_next();
        let context = &mut self.context;
        if table().top(name).is_some_and(|id| id.is(Known::Exec)) {
            refuse_exec(context, connection, &error, muted);
        } else if is_http(args) {
            refuse_http(context, connection);
        } else {
            let error = first_refusal(context, connection, args).unwrap_or(error);
            refuse_command(
                context,
                connection,
                table().find_command(args),
                &error,
                muted,
            );
        }
    }

    /// Reports a command that has run or is under way to the audit log, to MONITOR and to client-side caches.
    #[inline(never)]
    fn inform_observers(&mut self, connection: &mut Connection, id: CommandId, args: &Args<'_>) {
        if connection.monitoring.awaits_outcome() {
            audit::log_if_answered(&self.context, connection);
        }
        // EXEC is reported to MONITOR clients after its commands, when all of them have finished.
        if self.monitoring.is_active && !connection.transaction.is_running() {
            show_command(self, connection, id, args);
        }
        if matches!(table().row(id).run, Run::Script) {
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

    #[inline(always)]
    fn run_on_shards(
        &mut self,
        connection: &mut Connection,
        prepared: &Prepared,
        args: &Args<'_>,
        muted: bool,
        lenders: Option<&mut Lenders<'_>>,
    ) {
        let (context, id) = (&mut self.context, prepared.command.id);
        // Lenders flush first. So the effects of a direct command would overtake this core's invalidations and lines for MONITOR.
        let lenders = lenders.filter(|_| !self.monitoring.is_active && !has_message(context));
        context.statistics.called(id);
        let mut request = next_request(context, connection);
        if muted {
            request.caller = request.caller.without_replies();
        }
        let is_next_reply = connection.pipeline.is_idle() && !muted;
        // Commands that go through the mesh are timed by the core that runs them, so they must not restart this core's meter.
        if !is_next_reply && (!request.must_travel || lenders.is_some()) {
            context.engine.shard().meter.start();
        }
        let (mut stored, start) = (Vec::new(), connection.out.tail.len());
        let out = match is_next_reply {
            true => &mut connection.out.tail,
            false => &mut stored,
        };
        match context
            .engine
            .submit_sharing(request, prepared, args, lenders, out)
        {
            Submitted::Done => {}
            later => return self.travel(connection, request, id, args, muted, later),
        }
        let took = context.engine.shard().meter.lap(id);
        if context.engine.shard_ref().outlasts_place(took) {
            connection.pipeline.served();
        }
        if is_next_reply {
            return count_reply(context, connection, id, args, start);
        }
        let shared = context.engine.take_shared_reply();
        let replied = shared.as_deref().map_or(stored.len(), bulk_len);
        note_time(context, connection, id, took, replied, args);
        context.statistics.check_reply(id, &stored);
        let Connection { pipeline, out, .. } = connection;
        match shared {
            _ if muted => {}
            Some(string) => pipeline.answer_shared_now(string, out),
            None => pipeline.answer_now(stored.into(), out),
        }
    }

    /// Reserves a reply place for a command that is answered later. The shards that run it measure its time.
    fn travel(
        &mut self,
        connection: &mut Connection,
        request: Request,
        id: CommandId,
        args: &Args<'_>,
        muted: bool,
        submitted: Submitted,
    ) {
        let place = connection
            .pipeline
            .travel(self.context.clock.logical, id, muted);
        connection.output.expectation.note_single();
        let row = table().row(id);
        if matches!(
            row.run,
            Run::ReadThenWrite(_) | Run::Joint(..) | Run::Follow(_)
        ) {
            note_unstoppable(&self.context, connection, [row]);
        }
        if id.is(Known::FlushAll) {
            hold_reply_of_flush(self, connection, request.client, id);
        }
        match submitted {
            Submitted::Waiting(waiter) => {
                self.sessions
                    .begin_wait(connection, waiter, place, table().row(id), args)
            }
            Submitted::PendingAlone => connection.hold = Hold::Restartable,
            Submitted::NeedsKeyLocks => {
                connection.hold = Hold::Restartable;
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
    #[inline(never)]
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
            }
            Answered::InTurn => {
                connection.pipeline.travel(context.clock.logical, id, muted);
                connection.output.expectation.note_single();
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

/// Concludes a command that has run at once and is timed, and has appended its reply to the client's last buffer at `start`.
#[inline(always)]
pub(super) fn count_reply(
    context: &mut CoreContext,
    connection: &mut Connection,
    id: CommandId,
    args: &Args<'_>,
    start: usize,
) {
    let took = context.engine.shard().meter.took();
    let reply = &connection.out.tail[start..];
    let mut replied = reply.len();
    context.statistics.check_reply(id, reply);
    if let Some(string) = context.engine.take_shared_reply() {
        replied = bulk_len(&string);
        connection.out.push_shared(string);
    }
    note_time(context, connection, id, took, replied, args);
}

#[inline(always)]
pub(super) fn next_request(context: &CoreContext, connection: &mut Connection) -> Request {
    Request {
        client: connection.next_client(),
        caller: connection.caller(&context.settings.memory.client_output_buffer_limit),
        db: connection.db,
        socket: Descriptor(connection.socket.descriptor),
        must_travel: connection.pipeline.must_travel(context.clock.logical),
        now: context.now,
    }
}

/// Adds a command to the client's open transaction.
#[inline(never)]
fn queue_command(
    core: &mut ServerCore,
    connection: &mut Connection,
    prepared: &Prepared,
    args: &Args<'_>,
    muted: bool,
) {
    let (context, id) = (&mut core.context, prepared.command.id);
    if connection.transaction.memory() >= LARGE
        && Buffer::Transactions.is_exceeded(&context.process, &context.settings)
    {
        return refuse_command(context, connection, Some(id), &QUEUES_FULL, muted);
    }
    let flags = gate_flags(context, id, args);
    let spares = &mut core.sessions.queue_spares;
    if let Some(queue) = connection.transaction.queue_mut() {
        queue.push(prepared, flags, args, spares);
    }
    respond(connection, muted, b"+QUEUED\r\n");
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
        Stop::Answered(reply) => respond(connection, muted, reply),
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
    let mut reply = Vec::new();
    ReplyWriter::new(&mut reply, connection.protocol).error(error.line());
    respond(connection, muted, &reply);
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
#[inline(never)]
fn hold_back(
    connection: &mut Connection,
    id: CommandId,
    args: &Args<'_>,
    muted: bool,
    reason: Hold,
) {
    let row = table().row(id);
    let may_block = !connection.transaction.is_open()
        && matches!(row.run, Run::Blocking(waits) if late_pop::may_block(row, waits, args));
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

#[inline(always)]
fn respond(connection: &mut Connection, muted: bool, reply: &[u8]) {
    if !muted {
        connection
            .pipeline
            .answer_now(reply.into(), &mut connection.out);
    }
}

/// Counts a transaction with these commands, which its shards will run even if the memory is full by then.
pub(super) fn note_unstoppable<'a>(
    context: &CoreContext,
    connection: &mut Connection,
    commands: impl IntoIterator<Item = &'a Command>,
) {
    let may_add_data = |row: &Command| row.flags.contains(Flags::DENYOOM);
    if context.engine.shard_ref().has_memory_limit() && commands.into_iter().any(may_add_data) {
        connection.output.expectation.note_unstoppable();
    }
}
