//! The reply of EXEC: runs the commands that the connection's core answers, and joins all replies.

use super::assembly::Assembly;
use super::exec::is_administration;
use crate::commands::call::Answered;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::log::replay::is_replay;
use crate::monitoring::note_time;
use crate::sessions::users::admit_queued;
use crate::sessions::{Connection, Hold};
use engine::command::error::CommandError;
use engine::command::id::Known;
use engine::command::table::table;
use engine::order::ExecReply;
use engine::order::block::Client;
use engine::resp::reply::ReplyWriter;
use runtime::net::ConnId;
use runtime::waiting::Waiting;

impl ServerCore {
    /// Receives the replies of the shards' part of an EXEC. The client gets its reply when the commands of this core are
    /// answered, too.
    pub(crate) fn assemble(&mut self, client: Client, pieces: Vec<ExecReply>) {
        if is_replay(client) {
            return self.log.replayed_pieces(&mut self.context, &pieces);
        }
        let conn = ConnId::from_bits(client.connection);
        for piece in &pieces {
            if let ExecReply::Reply(command, reply) = piece {
                self.context.statistics.check_reply(*command, reply);
            }
        }
        let Some(mut connection) = self.context.connections.take(conn) else {
            return;
        };
        match connection.transaction.assembly() {
            Some(assembly) if assembly.place == client.place => {
                for (place, piece) in assembly.pieces.iter_mut().zip(pieces) {
                    *place = place.take().or_else(|| piece_reply(piece));
                }
                self.fill_in(&mut connection);
                self.context.connections.put(connection);
            }
            _ => {
                self.context.connections.put(connection);
                let replies = pieces.into_iter().filter_map(piece_reply).collect();
                self.answer(client, joined(replies));
            }
        }
    }

    /// Continues a [local](super::local) EXEC, for whose reply the connection has just begun to wait.
    pub(in crate::sessions) fn continue_local_exec(&mut self, connection: &mut Connection) {
        if connection
            .transaction
            .assembly()
            .is_some_and(|it| it.has_run_locally)
        {
            self.fill_in(connection);
        }
    }

    /// Replies to an EXEC that did not run because a watched key had changed.
    pub(crate) fn abort_exec(&mut self, client: Client) {
        let conn = ConnId::from_bits(client.connection);
        let mut bytes = Vec::new();
        ReplyWriter::new(&mut bytes, self.context.protocol_of(client)).null_array();
        self.answer(client, &bytes);
        let Some(mut connection) = self.context.connections.take(conn) else {
            return;
        };
        let state = connection.transaction.state();
        let is_this = |assembly: &mut Assembly| assembly.place == client.place;
        let assembly = state.assembly.take_if(is_this);
        if let Some(assembly) = &assembly {
            self.show_exec(&mut connection, assembly);
        }
        self.context.connections.put(connection);
        if assembly.is_some() {
            self.context.release(conn, Hold::Answer);
        }
    }

    /// Receives the reply of a queued command for which other cores had to be asked.
    pub(crate) fn take_piece(&mut self, conn: ConnId, piece: usize, reply: Vec<u8>) {
        let context = &mut self.context;
        let Some(mut connection) = context.connections.take(conn) else {
            return;
        };
        if let Some(assembly) = connection.transaction.assembly() {
            context
                .statistics
                .check_reply(assembly.queue[piece].command, &reply);
            assembly.pieces[piece] = Some(reply);
        }
        self.fill_in(&mut connection);
        self.context.connections.put(connection);
    }

    /// Runs the unanswered commands of this core in their order, until one has to wait for other cores. Sends the reply of EXEC
    /// when all are answered.
    fn fill_in(&mut self, connection: &mut Connection) {
        while let Some(mut assembly) = connection.transaction.state().assembly.take() {
            let Some(missing) = assembly.next_missing() else {
                let all = assembly.queue.len();
                self.show_queued(connection, &mut assembly, all);
                let replies = std::mem::take(&mut assembly.pieces);
                let replies = replies.into_iter().flatten().collect();
                // If CLIENT KILL was one of the commands, the connection has another hold by now, which has to stay.
                if connection.hold == Hold::Answer {
                    connection.hold = Hold::None;
                }
                let reply = joined(replies).into();
                connection
                    .pipeline
                    .answer(assembly.place, reply, &mut connection.out);
                self.show_exec(connection, &assembly);
                self.context.make_ready(connection.conn);
                return self.context.mark(connection);
            };
            self.show_queued(connection, &mut assembly, missing);
            let queued = &assembly.queue[missing];
            if let Some(mut part) = assembly.later.take_if(|_| !is_administration(queued)) {
                part.request.now = self.context.now;
                connection.transaction.state().assembly = Some(assembly);
                return self.submit_part(part, None);
            }
            let (command, args) = (queued.command, queued.args.clone());
            let refusal = queued.refusal.clone();
            connection.transaction.state().assembly = Some(assembly);
            let refusal = refusal.or_else(|| {
                admit_queued(&mut self.context, connection, command, &args.as_args()).err()
            });
            if let Some(refusal) = refusal {
                refuse_piece(&mut self.context, connection, missing, &refusal);
                continue;
            }
            let mut bytes = Vec::new();
            let waiting = Waiting::Piece(connection.conn, missing);
            self.context.engine.shard().meter.start();
            let began = self.context.engine.shard_ref().meter.now();
            let answered =
                self.call_session(connection, command, &args.as_args(), waiting, &mut bytes);
            let behind = connection.pipeline.next_place();
            connection.send_own_messages(behind);
            match answered {
                Answered::Later => {
                    connection.pending.begin(args, began);
                    return;
                }
                _ => {
                    self.context.statistics.called(command);
                    let took = self.context.engine.shard().meter.lap(command);
                    note_time(
                        &mut self.context,
                        connection,
                        command,
                        took,
                        bytes.len(),
                        &args.as_args(),
                    );
                    self.context.statistics.check_reply(command, &bytes);
                    if let Some(assembly) = connection.transaction.assembly() {
                        assembly.pieces[missing] = Some(bytes);
                    }
                }
            }
        }
    }

    /// Reports to MONITOR the commands of a transaction up to index `end` that are not reported yet.
    fn show_queued(&mut self, connection: &mut Connection, assembly: &mut Assembly, end: usize) {
        let begin = std::mem::replace(&mut assembly.shown, end);
        if !self.monitoring.is_active {
            return;
        }
        for queued in assembly.queue.get(begin..end).unwrap_or_default() {
            self.monitoring.show_command(
                &mut self.context,
                connection,
                queued.command,
                &queued.args.as_args(),
            );
        }
    }

    /// Reports EXEC to MONITOR, after its transaction.
    fn show_exec(&mut self, connection: &mut Connection, assembly: &Assembly) {
        if self.monitoring.is_active
            && let Some(exec) = table().id_of(Known::Exec)
        {
            self.monitoring.show_command(
                &mut self.context,
                connection,
                exec,
                &assembly.exec.as_args(),
            );
        }
    }
}

/// Starts to answer the commands of this core. This is sent as a message to the core itself, so that the connection is
/// already waiting when they run.
pub(super) fn begin_to_fill_in(context: &mut CoreContext, conn: ConnId) {
    let begin = move |core: &mut ServerCore, ()| {
        if let Some(mut connection) = core.context.connections.take(conn) {
            core.fill_in(&mut connection);
            core.context.connections.put(connection);
        }
    };
    context.ask_one(context.me(), |_| (), begin);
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
