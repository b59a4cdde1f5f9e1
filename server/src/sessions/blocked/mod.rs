//! Blocked clients of a core, which wait for keys, replicas, the disk or the end of the process, and their timeouts.
//!
//! Invariant: the hold of a connection is `Hold::Blocked` exactly while `Connection::blocked` is set, unless the connection is
//! about to be closed. During that time its deadline, if any, is in [`Deadlines`].

pub(super) mod moving;

use super::core_state::CoreSessions;
use super::gates::Stop;
use super::{Connection, Hold};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::log::copy_waits::cancel_copy_wait;
use crate::replication::primary::wait::cancel_replica_wait;
use acl;
use acl::check::Occasion;
use engine::command::args::{Args, OwnedArgs};
use engine::command::error::CommandError;
use engine::command::spec::{Command, Run};
use engine::command::table::CommandId;
use engine::command::timeout::Timeout;
use engine::order::block::Client;
use engine::order::{REFUSED, UnblockReason};
use engine::ordered::OrderedSet;
use engine::shard::waiting::WaiterId;
use engine::time::SteadyMillis;
use runtime::clock::timeout_start;
use runtime::net::ConnId;

/// Event that a client is blocked on.
#[derive(Clone, Copy, Debug)]
enum Awaited {
    /// A key of its command becomes ready. The ID is that of the client in the wait queues of these keys.
    Keys(WaiterId),
    /// Replicas acknowledge the client's writes (WAIT).
    Replicas,
    /// The client's writes are durable, on this server or on replicas (WAITAOF).
    Copies,
    /// The process ends (SHUTDOWN).
    End,
    /// Another server answers the forwarded command.
    Owner,
}

/// State of a blocked command.
#[derive(Clone, Debug)]
pub struct Blocked {
    awaited: Awaited,
    /// Place of the command in the connection's pipeline.
    place: u32,
    deadline: Option<SteadyMillis>,
    /// Error reply for the case that the command ends without being served. Few clients ever have one.
    refusal: Option<Box<Refusal>>,
    /// True while the client is being handed over to another core.
    is_moving: bool,
}

/// Reason why a blocked command ends with an error.
#[derive(Clone, Debug)]
pub(crate) enum Refusal {
    /// The server became a replica. The client is disconnected after the error, and has to connect to the new primary.
    Role(CommandError),
    /// The keys belong to another node of the cluster now, or the cluster is down.
    Redirect(CommandError),
    /// The client may no longer run the command. This is checked when a key becomes ready for it.
    Barred(acl::check::Refusal),
}

impl Blocked {
    /// Place of the command in the connection's pipeline.
    pub(crate) fn place(&self) -> u32 {
        self.place
    }

    /// True if the command was forwarded.
    pub(crate) fn awaits_owner(&self) -> bool {
        matches!(self.awaited, Awaited::Owner)
    }

    /// Notes that the command waits on at another server, for the rest of its time.
    pub(crate) fn await_owner(&mut self) {
        (self.awaited, self.refusal) = (Awaited::Owner, None);
    }
}

/// Deadlines of the blocked clients of a core, earliest first, each with the bits of the client's [`ConnId`].
#[derive(Default)]
pub struct Deadlines(OrderedSet<(SteadyMillis, u64)>);

impl Deadlines {
    /// Returns the earliest deadline.
    pub fn first(&self) -> Option<SteadyMillis> {
        self.0.first().map(|(deadline, _)| *deadline)
    }

    /// Number of deadlines.
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    fn add(&mut self, deadline: Option<SteadyMillis>, conn: ConnId) {
        self.0
            .extend(deadline.map(|deadline| (deadline, conn.bits())));
    }

    fn remove(&mut self, deadline: Option<SteadyMillis>, conn: ConnId) {
        if let Some(deadline) = deadline {
            self.0.remove(&(deadline, conn.bits()));
        }
    }

    fn take_due(&mut self, now: SteadyMillis) -> Option<ConnId> {
        let first = self.0.first().filter(|(deadline, _)| *deadline <= now)?;
        let conn = ConnId::from_bits(first.1);
        self.0.pop_first();
        Some(conn)
    }
}

impl Blocked {
    /// Returns the error that replaces `reply`, if the command at `place` ended without being served.
    pub(crate) fn refused(&self, place: u32, reply: &[u8]) -> Option<&Refusal> {
        let refusal = self.refusal.as_deref().filter(|_| self.place == place);
        refusal.filter(|refusal| match refusal {
            Refusal::Role(_) | Refusal::Redirect(_) => reply.starts_with(b"-UNBLOCKED "),
            Refusal::Barred(_) => reply == REFUSED,
        })
    }
}

impl Connection {
    /// True if a blocking command waits for keys, or for an event that lets it look at them.
    pub(super) fn awaits_element(&self, context: &CoreContext) -> bool {
        match &self.blocked {
            Some(blocked) if blocked.is_moving => false,
            Some(Blocked {
                awaited: Awaited::Keys(waiter),
                ..
            }) => context.engine.stands_in_line(*waiter),
            Some(blocked) => blocked.awaits_owner(),
            None => {
                self.hold.is_for_others()
                    && self.hold != Hold::Forwarding
                    && self.input.holds_blocking_request()
            }
        }
    }

    /// True if the client has sent SHUTDOWN, and waits for the end of the process.
    pub(crate) fn waits_for_end(&self) -> bool {
        let blocked = self.blocked.as_ref();
        blocked.is_some_and(|it| matches!(it.awaited, Awaited::End))
    }
}

impl CoreSessions {
    /// Holds `connection` while its command at `place` may block on keys. No later command runs before the reply.
    pub(super) fn begin_wait(
        &mut self,
        connection: &mut Connection,
        waiter: WaiterId,
        place: u32,
        row: &Command,
        args: &Args<'_>,
    ) {
        let timeout = match row.run {
            Run::Blocking(waits) => (waits.timeout)(args).ok(),
            _ => None,
        };
        let deadline = deadline_after(timeout);
        self.hold_until(connection, Awaited::Keys(waiter), place, deadline);
        connection.pending.block(OwnedArgs::copy(args));
    }

    /// Blocks `connection` until replicas have acknowledged its writes. The reply gets the next place of the pipeline.
    pub(crate) fn begin_wait_for_replicas(
        &mut self,
        connection: &mut Connection,
        deadline: Option<SteadyMillis>,
    ) {
        let place = connection.pipeline.next_place();
        self.hold_until(connection, Awaited::Replicas, place, deadline);
    }

    /// Blocks `connection` until its writes are durable. The reply gets the next place of the pipeline.
    pub(crate) fn begin_wait_for_durable(&mut self, connection: &mut Connection, timeout: Timeout) {
        let deadline = deadline_after(Some(timeout));
        let place = connection.pipeline.next_place();
        self.hold_until(connection, Awaited::Copies, place, deadline);
    }

    /// Blocks `connection` until its forwarded command is answered. The reply gets the next place of the pipeline.
    pub(crate) fn begin_wait_for_owner(&mut self, connection: &mut Connection, timeout: Timeout) {
        let deadline = deadline_after(Some(timeout));
        let place = connection.pipeline.next_place();
        self.hold_until(connection, Awaited::Owner, place, deadline);
    }

    /// Blocks `connection` until the process ends. A reply, if the process does not end, gets the next place of the pipeline.
    pub(crate) fn begin_wait_for_end(&mut self, connection: &mut Connection) {
        let place = connection.pipeline.next_place();
        self.hold_until(connection, Awaited::End, place, None);
    }

    fn hold_until(
        &mut self,
        connection: &mut Connection,
        awaited: Awaited,
        place: u32,
        deadline: Option<SteadyMillis>,
    ) {
        self.deadlines.add(deadline, connection.conn);
        connection.hold = Hold::Blocked;
        connection.blocked = Some(Blocked {
            awaited,
            place,
            deadline,
            refusal: None,
            is_moving: false,
        });
    }

    /// Unblocks `conn` if the command that was answered, at `place`, is the one that it was blocked on.
    pub(crate) fn end_wait(&mut self, context: &mut CoreContext, conn: ConnId, place: u32) {
        let Some(connection) = context.connections.get_mut(conn) else {
            return;
        };
        if let Some(blocked) = connection.blocked.take_if(|blocked| blocked.place == place) {
            connection.repeat_overtaking();
            // Only another core can have served it at a later logical time.
            if context.engine.active().len() > 1 {
                connection.pipeline.served();
            }
            self.deadlines.remove(blocked.deadline, conn);
            if blocked.is_moving && connection.hold == Hold::Blocked {
                connection.hold = Hold::Handover;
            }
            context.release(conn, Hold::Blocked);
        }
    }
}

impl ServerCore {
    /// Replies with `error` to a SHUTDOWN, as the process does not end. Does nothing if its client has stopped waiting.
    pub(crate) fn refuse_wait_for_end(&mut self, client: Client, error: &CommandError) {
        let blocked = blocked_mut(&mut self.context, ConnId::from_bits(client.connection));
        if blocked.is_some_and(|blocked| blocked.place == client.place) {
            self.answer(client, format!("-{}\r\n", error.line()).into_bytes());
        }
    }

    /// Asks for the end of the wait of `conn`; its command may still be served first. Returns false if the wait is ending
    /// already, or is for the end of the process.
    fn cancel_wait(&mut self, conn: ConnId, awaited: Awaited, why: UnblockReason) -> bool {
        match awaited {
            Awaited::Keys(waiter) => self.context.engine.leave(waiter, why),
            Awaited::Replicas => cancel_replica_wait(self, conn, why),
            Awaited::Copies => cancel_copy_wait(self, conn, why),
            Awaited::End => false,
            Awaited::Owner => {
                if let Some(forwarding) = &mut self.forwarding {
                    forwarding.cancel_wait(&self.context, conn, why);
                }
                true
            }
        }
    }

    /// Handles a blocked client that has closed its sending side: unless its command was served already, this command and all
    /// later ones are dropped, as in Redis. See [`ServerCore::answer`].
    pub(crate) fn drop_wait(&mut self, conn: ConnId) {
        let Some(blocked) = blocked_mut(&mut self.context, conn) else {
            return self.pass_on_to_wait(conn, ServerCore::drop_wait);
        };
        let (awaited, place) = (blocked.awaited, blocked.place);
        if let Awaited::End = awaited {
            let connection = conn.bits();
            return self.answer(Client { connection, place }, b"");
        }
        self.cancel_wait(conn, awaited, UnblockReason::HalfClosed);
    }

    /// Removes the wait of a connection that is closed.
    pub(super) fn forget_wait(&mut self, connection: &mut Connection) {
        if let Some(blocked) = connection.blocked.take() {
            self.sessions
                .deadlines
                .remove(blocked.deadline, connection.conn);
            self.sessions
                .unblocks
                .note_close(&mut self.context, connection.conn);
            self.cancel_wait(
                connection.conn,
                blocked.awaited,
                UnblockReason::Disconnected,
            );
        }
    }

    /// Ends the waits that have reached their deadline.
    pub(super) fn end_waits_in_time(&mut self) {
        while let Some(conn) = self.sessions.deadlines.take_due(self.context.steady) {
            let Some(connection) = self.context.connections.get_mut(conn) else {
                continue;
            };
            if let Some(blocked) = &mut connection.blocked {
                blocked.deadline = None;
                match blocked.awaited {
                    Awaited::Owner => {
                        if let Some(forwarding) = &mut self.forwarding {
                            forwarding.time_out(&self.context, conn);
                        }
                    }
                    Awaited::Keys(waiter) => self.context.engine.time_out(waiter),
                    awaited => _ = self.cancel_wait(conn, awaited, UnblockReason::Timeout),
                }
            }
        }
    }

    /// True if the blocking command of `conn` has yet to find that its keys are empty.
    pub(super) fn is_looking_at_keys(&mut self, conn: ConnId) -> bool {
        let awaited = blocked_mut(&mut self.context, conn).map(|blocked| blocked.awaited);
        matches!(awaited, Some(Awaited::Keys(waiter)) if !self.context.engine.stands_in_line(waiter))
    }

    /// As [`ServerCore::cancel_wait`], whatever `conn` waits for. Returns false if it is not blocked.
    pub(super) fn cancel_wait_of(&mut self, conn: ConnId, why: UnblockReason) -> bool {
        let awaited = blocked_mut(&mut self.context, conn).map(|blocked| blocked.awaited);
        awaited.is_some_and(|awaited| self.cancel_wait(conn, awaited, why))
    }

    /// Checks again whether the clients that wait for keys may run their commands. This is needed when permissions or the role
    /// of the server have changed. A client that may not stays blocked, and gets an error as soon as a key is ready for it.
    pub(crate) fn check_waits_again(&mut self) {
        let waits = |it: &&Connection| matches!(&it.blocked, Some(blocked) if matches!(blocked.awaited, Awaited::Keys(_)));
        let waiting = self
            .context
            .connections
            .iter()
            .filter(waits)
            .map(|it| it.conn);
        for conn in waiting.collect::<Vec<_>>() {
            self.check_wait_again(conn);
        }
    }

    pub(super) fn check_wait_again(&mut self, conn: ConnId) {
        let Some(mut connection) = self.context.connections.take(conn) else {
            return self.check_departed_wait_again(conn);
        };
        let (asked, _) = connection.pending.take();
        let refusal = connection
            .last_command
            .and_then(|command| self.refusal_now(&mut connection, command, &asked.as_args()));
        connection.pending.block(asked);
        if let Some(blocked) = &mut connection.blocked
            && let Awaited::Keys(waiter) = blocked.awaited
        {
            self.context.engine.bar(waiter, refusal.is_some());
            // A shard may refuse the command before it learns that the command is allowed again. So the last reason is kept.
            if let Some(refusal) = refusal {
                blocked.refusal = Some(Box::new(Refusal::Barred(refusal)));
            }
        }
        self.context.connections.put(connection);
    }

    /// Returns the error if `connection` may not run this command now. The refusal is neither logged nor counted.
    fn refusal_now(
        &mut self,
        connection: &mut Connection,
        command: CommandId,
        args: &Args<'_>,
    ) -> Option<acl::check::Refusal> {
        let allowed = acl::check::admit(
            connection.login.user(),
            connection.db,
            command,
            args,
            Occasion::Called,
        );
        if let Err(refusal) = allowed {
            return Some(*refusal);
        }
        match self.check_role_again(connection, command, args) {
            Err(Stop::Error(error)) => Some(acl::check::Refusal {
                error,
                denied: None,
            }),
            _ => None,
        }
    }

    /// Unblocks the client `conn`, whatever it waits for. It gets this error unless its command was served before.
    pub(crate) fn refuse_any_wait(&mut self, conn: ConnId, error: CommandError) {
        self.refuse_wait(conn, Refusal::Role(error));
    }

    /// Unblocks the clients that wait for keys and for whose command `redirect` returns an error. They stay connected.
    /// With `only`, just that client is checked.
    pub(crate) fn redirect_waits(
        &mut self,
        only: Option<ConnId>,
        redirect: impl Fn(&Connection, CommandId, &Args<'_>) -> Option<CommandError>,
    ) {
        let refusal = |client: &Connection| {
            let blocked = client.blocked.as_ref();
            blocked.filter(|blocked| matches!(blocked.awaited, Awaited::Keys(_)))?;
            let error = redirect(client, client.last_command?, &client.pending.args())?;
            Some((client.conn, Refusal::Redirect(error)))
        };
        let clients = &self.context.connections;
        let refused: Vec<_> = match only {
            Some(conn) => clients.get(conn).and_then(refusal).into_iter().collect(),
            None => clients.iter().filter_map(refusal).collect(),
        };
        for (conn, refusal) in refused {
            self.refuse_wait(conn, refusal);
        }
    }

    fn refuse_wait(&mut self, conn: ConnId, refusal: Refusal) {
        let Some(blocked) = blocked_mut(&mut self.context, conn).filter(|it| !it.awaits_owner())
        else {
            return self.pass_on_to_wait(conn, move |core, conn| {
                core.refuse_wait(conn, refusal.clone())
            });
        };
        let awaited = blocked.awaited;
        // The error is set first, as the reply may be sent during the call.
        let before = blocked.refusal.replace(Box::new(refusal));
        if !self.cancel_wait(conn, awaited, UnblockReason::Unblocked)
            && let Some(blocked) = blocked_mut(&mut self.context, conn)
        {
            blocked.refusal = before;
        }
    }
}

fn deadline_after(timeout: Option<Timeout>) -> Option<SteadyMillis> {
    match timeout {
        Some(Timeout::Millis(millis)) => {
            Some(SteadyMillis(timeout_start().0.saturating_add(millis)))
        }
        _ => None,
    }
}

fn blocked_mut(context: &mut CoreContext, conn: ConnId) -> Option<&mut Blocked> {
    context.connections.get_mut(conn)?.blocked.as_mut()
}
