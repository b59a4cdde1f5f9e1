//! The reply of EXEC: runs the commands that the connection's core answers, and joins all replies.

use super::assembly::{Assembly, Locks, administers};
use crate::commands::call::Answered;
use crate::core::context::CoreContext;
use crate::core::{ServerCore, modules};
use crate::log::replay::is_replay;
use crate::monitoring::audit::log_queued;
use crate::monitoring::monitor::show_command;
use crate::monitoring::note_time;
use crate::replication::replica::apply::is_stream;
use crate::sessions::dispatch::end_caching;
use crate::sessions::turns::end_administration;
use crate::sessions::users::admit_queued;
use crate::sessions::{Connection, Hold};
use crate::snapshot::flush::hold_reply_of_nested_flush;
use engine::command::args::OwnedArgs;
use engine::command::error::CommandError;
use engine::command::id::Known;
use engine::command::table::{CommandId, table};
use engine::order::ExecReply;
use engine::order::block::Client;
use engine::resp::reply::ReplyWriter;
use runtime::net::ConnId;
use runtime::waiting::Waiting;

impl ServerCore {
    /// Receives the replies of the commands that shards have run for an EXEC, or for its current step. The client gets its reply
    /// when all other commands are answered, too.
    pub(crate) fn assemble(&mut self, client: Client, pieces: Vec<ExecReply>) {
        if is_replay(client) {
            return self.log.replayed_pieces(&mut self.context, &pieces);
        }
        if is_stream(client) {
            return self
                .replication
                .applied_pieces(&mut self.context, client.place, &pieces);
        }
        let conn = ConnId::from_bits(client.connection);
        for piece in &pieces {
            if let ExecReply::Reply(command, reply) = piece {
                self.context.statistics.ran(*command, reply);
                if command.is(Known::FlushAll) {
                    hold_reply_of_nested_flush(self, client, *command);
                }
            }
        }
        if self
            .assembly_of(conn)
            .is_none_or(|assembly| assembly.place != client.place)
        {
            let replies = pieces.into_iter().filter_map(piece_reply).collect();
            return self.answer(client, joined(replies));
        }
        self.continue_exec(conn, |assembly| {
            for (place, piece) in assembly.pieces[assembly.shown..].iter_mut().zip(pieces) {
                *place = piece_reply(piece);
            }
        });
    }

    pub(super) fn assembly_of(&mut self, conn: ConnId) -> Option<&mut Assembly> {
        let connection = match self.context.connections.get_mut(conn) {
            Some(open) => open,
            None => self.sessions.orphans.get_mut(&conn)?,
        };
        connection.transaction.assembly()
    }

    /// Calls `work` with the connection of a running EXEC, which may be closed by now.
    fn with_connection_of_exec(
        &mut self,
        conn: ConnId,
        work: impl FnOnce(&mut ServerCore, &mut Connection),
    ) {
        if let Some(mut connection) = self.context.connections.take(conn) {
            work(self, &mut connection);
            self.context.connections.put(connection);
        } else if let Some(mut orphan) = self.sessions.orphans.remove(&conn) {
            work(self, &mut orphan);
            match orphan.transaction.is_running() {
                true => drop(self.sessions.orphans.insert(conn, orphan)),
                false => modules::client_closed(self, &mut orphan),
            }
        }
    }

    /// Records the result for which the EXEC of `conn` has waited, and runs its next commands.
    pub(super) fn continue_exec(&mut self, conn: ConnId, record: impl FnOnce(&mut Assembly)) {
        if let Some(assembly) = self.assembly_of(conn) {
            record(assembly);
            self.with_connection_of_exec(conn, ServerCore::fill_in);
        }
    }

    /// Replies to an EXEC that did not run because a watched key had changed.
    pub(crate) fn abort_exec(&mut self, client: Client) {
        let mut bytes = Vec::new();
        ReplyWriter::new(&mut bytes, self.context.protocol_of(client)).null_array();
        self.end_unbegun(client, bytes);
    }

    /// Replies to an EXEC or a script whose wait for locks has ended with the reply `error`.
    pub(crate) fn refuse_unbegun(&mut self, client: Client, error: &[u8]) {
        let connection = self
            .context
            .connections
            .get(ConnId::from_bits(client.connection));
        let command = connection.and_then(|connection| connection.pipeline.command(client.place));
        let prefix: &[u8] = if command.is_some_and(|id| id.is(Known::Exec)) {
            b"-EXECABORT Transaction discarded because of: "
        } else {
            b"-"
        };
        self.end_unbegun(client, [prefix, &error[1..]].concat());
    }

    fn end_unbegun(&mut self, client: Client, mut bytes: Vec<u8>) {
        let conn = ConnId::from_bits(client.connection);
        if self
            .assembly_of(conn)
            .is_none_or(|assembly| assembly.place != client.place)
        {
            return self.answer(client, bytes);
        }
        self.with_connection_of_exec(conn, |core, connection| {
            if let Some(assembly) = connection.transaction.state().assembly.take() {
                if let Locks::Requested(locks) = assembly.locks {
                    core.context.forget_exclusive(locks);
                    if administers(&assembly.queue) {
                        end_administration(&mut core.context);
                    }
                }
                if assembly.is_muted {
                    bytes.clear();
                }
                core.end_exec(connection, &assembly, bytes);
            }
        });
    }

    /// Receives the reply of a queued command for which other cores had to be asked.
    pub(crate) fn take_piece(&mut self, conn: ConnId, piece: usize, reply: Vec<u8>) {
        if let Some(command) = self
            .assembly_of(conn)
            .map(|assembly| assembly.queue[piece].command)
        {
            self.context.statistics.check_reply(command, &reply);
            self.continue_exec(conn, |assembly| assembly.pieces[piece] = Some(reply));
        }
    }

    /// Runs the unanswered commands in their order, until one has to wait for other cores. Sends the reply of EXEC when all are
    /// answered.
    fn fill_in(&mut self, connection: &mut Connection) {
        while let Some(mut assembly) = connection.transaction.state().assembly.take() {
            let next = assembly.next_missing();
            let answered = next.unwrap_or(assembly.queue.len());
            if assembly.is_audited {
                for (queued, reply) in assembly.newly_answered(answered) {
                    log_queued(connection, queued, reply);
                }
            }
            if connection.is_muted() {
                assembly.mute_until(answered);
            }
            self.show_queued(connection, &mut assembly, answered);
            if self.begin_step(connection, &mut assembly, next) {
                connection.transaction.state().assembly = Some(assembly);
                return;
            }
            let Some(piece) = next else {
                let replies = std::mem::take(&mut assembly.pieces).into_iter().flatten();
                let replies = assembly.sequence.restore(replies.collect());
                let reply = match assembly.is_muted {
                    true => replies.concat(),
                    false => joined(replies),
                };
                return self.end_exec(connection, &assembly, reply);
            };
            let queued = &assembly.queue[piece];
            let command = queued.command;
            let args = queued.args.clone();
            let refusal = queued.refusal.clone();
            connection.transaction.state().assembly = Some(assembly);
            let refusal = refusal.or_else(|| {
                admit_queued(&mut self.context, connection, command, &args.as_args()).err()
            });
            if let Some(refusal) = refusal {
                refuse_piece(&mut self.context, connection, piece, &refusal);
            } else if self.run_piece(connection, piece, command, args) == Answered::Later {
                return;
            }
        }
    }

    /// Runs the queued command with the index `piece` on this core.
    fn run_piece(
        &mut self,
        connection: &mut Connection,
        piece: usize,
        command: CommandId,
        args: OwnedArgs,
    ) -> Answered {
        let mut bytes = Vec::new();
        let waiting = Waiting::Piece(connection.conn, piece);
        self.context.engine.shard().meter.start();
        let began = self.context.engine.shard_ref().meter.now();
        let answered = self.call_session(connection, command, &args.as_args(), waiting, &mut bytes);
        if answered == Answered::Later {
            connection.pending.begin(args, began);
            return answered;
        }
        let context = &mut self.context;
        context.statistics.called(command);
        let took = context.engine.shard().meter.lap(command);
        note_time(
            context,
            connection,
            command,
            took,
            bytes.len(),
            &args.as_args(),
        );
        context.statistics.check_reply(command, &bytes);
        if let Some(assembly) = connection.transaction.assembly() {
            assembly.pieces[piece] = Some(bytes);
        }
        answered
    }

    /// Sends the reply of an EXEC, and lets its client go on.
    fn end_exec(&mut self, connection: &mut Connection, assembly: &Assembly, reply: Vec<u8>) {
        // If CLIENT KILL was one of the commands, the connection has another hold by now, which has to stay.
        if connection.hold == Hold::Answer {
            connection.hold = Hold::None;
        }
        connection
            .pipeline
            .answer(assembly.place, reply.into(), &mut connection.out);
        end_caching(connection);
        self.show_exec(connection, assembly);
        self.context.make_ready(connection.conn);
        self.context.mark(connection);
    }

    /// Reports to MONITOR the commands of a transaction up to index `end` that are not reported yet.
    fn show_queued(&mut self, connection: &mut Connection, assembly: &mut Assembly, end: usize) {
        let begin = std::mem::replace(&mut assembly.shown, end);
        if !self.monitoring.is_active {
            return;
        }
        for queued in assembly.queue.get(begin..end).unwrap_or_default() {
            show_command(self, connection, queued.command, &queued.args.as_args());
        }
    }

    /// Reports EXEC to MONITOR, after its transaction.
    fn show_exec(&mut self, connection: &mut Connection, assembly: &Assembly) {
        if self.monitoring.is_active
            && let Some(exec) = table().id_of(Known::Exec)
        {
            show_command(self, connection, exec, &assembly.exec.as_args());
        }
    }
}

/// Records a refused command's error as its reply.
fn refuse_piece(
    context: &mut CoreContext,
    connection: &mut Connection,
    piece: usize,
    refusal: &CommandError,
) {
    let mut bytes = Vec::new();
    ReplyWriter::new(&mut bytes, connection.protocol).error(refusal.line());
    context.statistics.rejected(None, refusal);
    if let Some(assembly) = connection.transaction.assembly() {
        assembly.pieces[piece] = Some(bytes);
    }
}

fn piece_reply(piece: ExecReply) -> Option<Vec<u8>> {
    match piece {
        ExecReply::Reply(_, reply) => Some(reply),
        ExecReply::Session(_) => None,
    }
}

fn joined(replies: Vec<Vec<u8>>) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(16 + replies.iter().map(Vec::len).sum::<usize>());
    let protocol = engine::resp::reply::Protocol::Resp2;
    ReplyWriter::new(&mut bytes, protocol).array(replies.len());
    // Each part is freed as soon as it is copied, to limit the peak of memory.
    replies
        .into_iter()
        .for_each(|reply| bytes.extend_from_slice(&reply));
    bytes
}
