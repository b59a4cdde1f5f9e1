//! Accepts and closes connections, and disconnects clients that do not read their replies.

use crate::core::ServerCore;
use crate::core::output::Output;
use crate::sessions::handover::Mobility;
use crate::sessions::{Connection, Hold};
use engine::time::SteadyMillis;
use runtime::net::{ConnId, PeerAddr};
use std::time::Duration;

/// A paused client that closes its connection after this much silence has given up on its command. A client that only has no more
/// to send closes its sending side at once.
const GIVEN_UP_AFTER: Duration = Duration::from_millis(100);

impl Connection {
    /// True if the held command of a client that has closed its sending side must be dropped, as Redis does. It could take a job
    /// that no worker receives, or run twice, as the client repeats it on a new connection.
    fn has_given_up(&self, now: SteadyMillis) -> bool {
        self.hold.is_for_others() && self.input.holds_blocking_request()
            || self.hold == Hold::Pause && self.idle(now) >= GIVEN_UP_AFTER
    }
}

impl ServerCore {
    /// Accepts a new client, or refuses it. `descriptor` is the file descriptor of its socket, if it has one.
    pub fn accept(
        &mut self,
        conn: ConnId,
        peer: PeerAddr,
        local: PeerAddr,
        descriptor: Option<i32>,
    ) {
        self.statistics.counts.connections_received += 1;
        if !self
            .process
            .admit_client(self.settings.network.maxclients as usize)
        {
            self.statistics.counts.rejected_connections += 1;
            return self.refuse(conn, b"-ERR max number of clients reached\r\n");
        }
        if self.is_protected_from(&peer) {
            self.process.client_gone();
            self.statistics.counts.rejected_connections += 1;
            return self.refuse(conn, PROTECTED.as_bytes());
        }
        let id = self.process.next_client_id();
        let user = self.users.users.default_user().clone();
        let mut connection = Connection::new(conn, self.me(), id, peer, local, self.steady, user);
        connection.socket.descriptor = descriptor;
        connection.mobility = Mobility::new(descriptor.is_some() && self.process.cores > 1);
        self.measure_memory(&mut connection);
        self.connections.put(Box::new(connection));
    }

    fn refuse(&mut self, conn: ConnId, why: &[u8]) {
        self.act(Output::Send(conn, why.to_vec()));
        self.act(Output::CloseAfterSend(conn));
    }

    fn is_protected_from(&self, peer: &PeerAddr) -> bool {
        let is_open = self.users.users.default_user().needs_no_password();
        self.settings.network.protected_mode && is_open && !peer.is_local()
    }

    /// The client has reset its connection. Commands that waited only for a handover or for their turn still run, as they would
    /// have without that.
    pub fn broke(&mut self, conn: ConnId) {
        if self.connections.get(conn).is_some_and(|it| {
            matches!(it.hold, Hold::Handover | Hold::None) && !it.input.is_empty()
        }) {
            self.release_at_once(conn, Hold::Handover);
        }
        self.closed(conn);
    }

    /// Removes all state of a connection that was closed by the client or the server.
    pub fn closed(&mut self, conn: ConnId) {
        let Some(mut connection) = self.connections.take(conn) else {
            return;
        };
        self.forget_wait(&mut connection);
        self.forget_memory(&mut connection);
        self.process.client_gone();
        self.replica_gone(&mut connection);
        self.unsubscribe_from_all(&mut connection);
        self.end_monitoring(&mut connection);
        self.end_tracking(&mut connection);
        self.end_watch(&mut connection);
    }

    /// Closes `conn` as soon as its pending replies are sent.
    pub(crate) fn close_after_reply(&mut self, conn: ConnId) {
        if let Some(mut connection) = self.connections.take(conn) {
            self.close_when_sent(&mut connection);
            self.connections.put(connection);
        }
    }

    /// Closes `conn` immediately, even if it is blocked or has unsent replies.
    pub(crate) fn kill(&mut self, conn: ConnId) {
        self.kill_departed(conn);
        self.closed(conn);
        self.act(Output::Close(conn));
    }

    /// The client has closed its sending side. The commands received before still run and are answered, unless the client has
    /// given up waiting for them. Then the connection is closed.
    pub fn ended(&mut self, conn: ConnId) {
        let Some(connection) = self.connections.get_mut(conn) else {
            if !self.link_ended(conn) {
                self.act(Output::CloseAfterSend(conn));
            }
            return;
        };
        connection.input.end();
        match connection.has_given_up(self.steady) {
            true => self.close_after_reply(conn),
            false => self.make_ready(conn),
        }
    }

    /// Closes `conn` if no command is left to run. Its client has closed the sending side. A command that is blocked on keys or
    /// replicas is dropped. Must be called each time the connection was served: when any hold ends, the connection is served
    /// again.
    pub(super) fn end_input(&mut self, conn: ConnId) {
        let Some(connection) = self.connections.get_mut(conn) else {
            return;
        };
        if connection.blocked.is_some() {
            return self.drop_wait(conn);
        }
        if connection.has_given_up(self.steady) {
            return self.close_after_reply(conn);
        }
        if connection.hold != Hold::None {
            return;
        }
        match connection.input.is_empty() || !self.is_input_stopped() {
            true => self.close_after_reply(conn),
            false => self.make_ready(conn),
        }
    }

    /// Closes `connection` as soon as all running commands are answered and all replies are sent. Further input is ignored.
    pub(crate) fn close_when_sent(&mut self, connection: &mut Connection) {
        connection.hold = Hold::Closing;
        connection.output.closes = true;
        connection.input.discard();
        self.mark(connection);
    }

    /// The client has received a part of its output. Its memory use stays the same, as a buffer is freed only when all of it is
    /// sent.
    pub fn progressed(&mut self, conn: ConnId) {
        if let Some(connection) = self.connections.get_mut(conn) {
            connection.socket.last_active = self.steady;
        }
    }

    /// True if something may continue once a buffer was sent to `conn`.
    pub fn waits_for_output(&self, conn: ConnId) -> bool {
        let connection = self.connections.get(conn);
        connection
            .is_none_or(|it| matches!(it.hold, Hold::Output | Hold::Handover) || it.is_replica())
    }

    /// Sets the number of bytes that the runtime still has to send to `conn`. Called after a buffer was sent.
    pub fn set_unsent(&mut self, conn: ConnId, unsent: usize) {
        let Some(mut connection) = self.connections.take(conn) else {
            return;
        };
        connection.output.unsent = unsent;
        connection.socket.last_active = self.steady;
        self.measure_memory(&mut connection);
        self.replica_has_room(&connection);
        let goes_on =
            connection.hold == Hold::Output && unsent < crate::sessions::input::GO_ON_BELOW;
        self.connections.put(connection);
        if goes_on {
            self.release(conn, Hold::Output);
        }
    }

    /// Closes clients that exceed their output buffer limit. This finds those without any activity, too, that have exceeded the
    /// soft limit for too long.
    pub(crate) fn close_slow_readers(&mut self) {
        let limits = &self.settings.memory.client_output_buffer_limit;
        let now = self.steady;
        let over = |connection: &mut &mut Connection| connection.owes_too_much(limits, now);
        let slow: Vec<ConnId> = self
            .connections
            .iter_mut()
            .filter_map(|mut c| over(&mut c).then_some(c.conn))
            .collect();
        for conn in slow {
            self.statistics.counts.output_buffer_limit_disconnections += 1;
            self.kill(conn);
        }
    }
}

const PROTECTED: &str = "-DENIED Darter is running in protected mode because protected mode is enabled and no password is \
set for the default user. In this mode connections are only accepted from the loopback interface. To connect from other \
computers, do one of the following: 1) Disable protected mode with 'CONFIG SET protected-mode no' from the loopback \
interface, and make sure the server is not reachable from the internet; use CONFIG REWRITE to make the change \
permanent. 2) Set protected-mode to no in the configuration file and restart. 3) Start the server with the flag \
'--protected-mode no'. 4) Set a password for the default user with requirepass.\r\n";
