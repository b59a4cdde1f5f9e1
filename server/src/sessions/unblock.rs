//! CLIENT UNBLOCK. A shard or another server may serve a blocked command while the request to end it is on its way. So the reply
//! waits until the command is answered, and is 1 only if that answer is its timeout or the error `UNBLOCKED`.

use crate::core::ServerCore;
use crate::core::context::CoreContext;
use engine::command::spec::Run;
use engine::command::table::{CommandId, table};
use engine::order::{ShardId, UnblockReason};
use engine::ordered::OrderedMap;
use runtime::net::ConnId;
use runtime::waiting::Waiting;

/// The reply of a command that `CLIENT UNBLOCK id ERROR` has ended.
pub(crate) const UNBLOCKED: &[u8] = b"-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n";

/// A CLIENT UNBLOCK that has no reply yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unblock {
    /// The core of the client that has sent it.
    pub(crate) core: ShardId,
    pub(crate) waiting: Waiting,
    pub(crate) why: UnblockReason,
}

/// The answer of a core to an [`Unblock`].
#[derive(PartialEq, Eq)]
enum Finding {
    /// The client is not on this core, is not blocked, or its command is ending already.
    Nothing,
    /// The client is blocked, and has just left for another core.
    Moving,
    /// This core will reply.
    Ending,
}

impl Unblock {
    /// Asks all cores to end the blocked command of the client with this ID.
    pub(crate) fn send(self, context: &mut CoreContext, id: u64) {
        let unblock = move |core: &mut ServerCore| core.unblock(id, self);
        context.ask_each(unblock, move |core, findings| {
            if findings.contains(&Finding::Moving) {
                self.send(&mut core.context, id);
            } else if !findings.contains(&Finding::Ending) {
                core.reply_to_unblock(self.waiting, false);
            }
        });
    }

    /// True if a blocked `command` with this reply was ended as requested.
    fn has_caused(self, command: Option<CommandId>, reply: &[u8]) -> bool {
        if self.why == UnblockReason::Unblocked {
            return reply == UNBLOCKED;
        }
        match command.map(|command| table().row(command).run) {
            Some(Run::Blocking(_)) => matches!(reply, b"*-1\r\n" | b"_\r\n"),
            // WAIT and WAITAOF take nothing, and reply with their counts at a timeout, too.
            _ => matches!(reply.first(), Some(b':' | b'*')),
        }
    }

    fn reply(self, context: &mut CoreContext, is_unblocked: bool) {
        context.tell_unless_parked(self.core, move |core| {
            core.reply_to_unblock(self.waiting, is_unblocked);
        });
    }
}

/// The requests for the clients of a core, by the bits of the blocked client's [`ConnId`].
#[derive(Debug, Default)]
pub(crate) struct Unblocks(OrderedMap<u64, Unblock>);

impl Unblocks {
    /// Replies to the request for `conn`, if there is one, as its blocked `command` has got `reply`.
    pub(crate) fn note_reply(
        &mut self,
        context: &mut CoreContext,
        conn: ConnId,
        command: Option<CommandId>,
        reply: &[u8],
    ) {
        if let Some(request) = self.0.remove(&conn.bits()) {
            request.reply(context, request.has_caused(command, reply));
        }
    }

    /// The same if the connection is closed first. Its command may have been served.
    pub(super) fn note_close(&mut self, context: &mut CoreContext, conn: ConnId) {
        if let Some(request) = self.0.remove(&conn.bits()) {
            request.reply(context, false);
        }
    }
}

impl ServerCore {
    /// Asks for the end of the blocked command of the client with this ID.
    fn unblock(&mut self, id: u64, request: Unblock) -> Finding {
        let client = self.context.connections.find(id);
        let Some(client) = client.filter(|client| client.blocked.is_some()) else {
            return Finding::Nothing;
        };
        let conn = client.conn;
        if self.context.connections.get(conn).is_none() {
            return Finding::Moving;
        }
        if self.sessions.unblocks.0.contains_key(&conn.bits()) {
            return Finding::Nothing;
        }
        // Such a command waits for the locks of the transaction, so it comes later, and could not be answered before.
        if matches!(request.waiting, Waiting::Piece(..)) && self.is_looking_at_keys(conn) {
            return Finding::Nothing;
        }
        // The request is entered first, as the command may be answered during the call.
        self.sessions.unblocks.0.insert(conn.bits(), request);
        if self.cancel_wait_of(conn, request.why) {
            return Finding::Ending;
        }
        self.sessions.unblocks.0.remove(&conn.bits());
        Finding::Nothing
    }

    /// Replies to a CLIENT UNBLOCK of one of this core's clients.
    pub(crate) fn reply_to_unblock(&mut self, waiting: Waiting, is_unblocked: bool) {
        self.reply_to(waiting, |_, reply| {
            reply.integer(is_unblocked.into());
            Ok(())
        });
    }
}
