//! Handover of a client to another core, so that clients follow the [balance](crate::balance).
//!
//! ```text
//!   old core   hold the input · wait until all replies are sent · detach the socket · send the connection
//!   new core                                                          adopt the socket · run the input
//! ```
//!
//! Invariants:
//! - A client moves only while no command of it is unanswered, and nothing refers to it by its core and [`ConnId`].
//!   `relocation.rs` takes care of subscriptions and tracking.
//! - The move has one position in the global order. Until then the old core keeps a stand-in for the client, so a question to all
//!   cores, such as CLIENT LIST or CLIENT KILL, finds it exactly once.
//! - Commands after the move have later positions than those before it.

use super::core_state::CoreSessions;
use super::relocation::Detached;
use super::users::update_user;
use super::{Connection, Hold};
use crate::balance::{Balance, request_reassignment};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::mail::{Mail, Request};
use crate::core::output::Output;
use engine::order::ShardId;
use engine::time::SteadyMillis;
use runtime::net::{ConnId, Detachment, Stream};

/// Longest time in milliseconds for which input is held. A client may send everything before it reads a reply.
const LONGEST_HOLD: i64 = 50;
/// Largest number of clients that leave a core at the same time, so that moves delay the others only briefly.
const MOST_LEAVING: usize = 64;

/// Relation of a client to the balance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mobility {
    /// It stays on its core.
    Fixed,
    /// It gets a core at its first request after this time.
    Undealt(SteadyMillis),
    /// It has got its core in this round of the layout.
    Dealt(u32),
}

impl Mobility {
    /// The state of a client whose move was given up. Such attempts hold it for a hundredth of its time.
    pub(super) fn after_failure(now: SteadyMillis) -> Self {
        Mobility::Undealt(SteadyMillis(now.0 + 100 * LONGEST_HOLD))
    }
}

/// Clients that are about to leave a core.
#[derive(Debug, Default)]
pub(crate) struct Departures {
    leaving: Vec<Leaving>,
    /// True if one of them only waits for the next tick.
    is_imminent: bool,
}

#[derive(Debug)]
struct Leaving {
    conn: ConnId,
    to: ShardId,
    until: SteadyMillis,
}

impl Departures {
    /// True if the core must not sleep.
    #[inline]
    pub(super) fn is_imminent(&self) -> bool {
        self.is_imminent
    }

    /// Time at which the first of the moves is given up.
    pub(super) fn first_overdue(&self) -> Option<SteadyMillis> {
        self.leaving.first().map(|leaving| leaving.until)
    }
}

/// A client on its way to another core.
pub struct Handover {
    pub(super) socket: Stream,
    pub(super) connection: Box<Connection>,
    /// Revision of the ACL users on the old core.
    pub(super) users: u64,
}

impl Connection {
    /// True if all state that cores and shards keep for this client can move with it.
    fn is_movable(&self, balance: &Balance) -> bool {
        // All fields are named, so that the author of a new one has to decide.
        let Connection {
            blocked,
            transaction,
            pubsub,
            tracked,
            replication,
            monitoring,
            mobility,
            forwarding,
            conn: _,
            core: _,
            id: _,
            socket: _,
            login: _,
            protocol: _,
            db: _,
            hold: _,
            last_command: _,
            pipeline: _,
            out: _,
            gates: _,
            input: _,
            output: _,
            pending: _,
            client_size: _,
            options: _,
            memcached: _,
            cluster: _,
        } = self;
        blocked.is_none()
            && transaction.is_idle()
            && !(pubsub.is_subscribed() && forwarding.takes_part())
            && tracked.as_ref().is_none_or(|it| it.redirection() == 0)
            && !replication.is_link()
            && !monitoring.is_on()
            && !forwarding.has_leases()
            && *mobility != Mobility::Fixed
            && (!self.is_addressed() || balance.takes_requests())
    }

    /// A copy of the fields that CLIENT LIST, CLIENT KILL and ACL changes read.
    fn stand_in(&self) -> Connection {
        let (socket, user) = (self.socket.clone(), self.login.user().clone());
        let (peer, local) = (socket.peer.clone(), socket.local.clone());
        let (conn, core, id) = (self.conn, self.core, self.id);
        Connection {
            protocol: self.protocol,
            db: self.db,
            last_command: self.last_command,
            login: self.login.clone(),
            options: self.options.clone(),
            cluster: self.cluster,
            forwarding: self.forwarding.stand_in(),
            socket,
            ..Connection::new(conn, core, id, peer, local, self.socket.since, user)
        }
    }
}

impl CoreSessions {
    fn send_client(
        &mut self,
        context: &mut CoreContext,
        conn: ConnId,
        to: ShardId,
        socket: Stream,
    ) {
        let Some(mut connection) = context.connections.take(conn) else {
            return;
        };
        if connection.is_addressed() {
            let until = SteadyMillis(context.steady.0 + LONGEST_HOLD);
            context.connections.detached.push(Detached {
                connection,
                socket,
                to,
                until,
            });
            return request_reassignment(&context.process);
        }
        self.forget_memory(context, &mut connection);
        connection.output.unlist();
        context.connections.add_stand_in(connection.stand_in());
        context.tell_one(context.me(), move |core| {
            core.context.connections.remove_stand_in(conn);
        });
        let users = context.users.revision;
        let handover = Handover {
            socket,
            connection,
            users,
        };
        context.send_mail(to, Mail::Request(Request::Handover(Box::new(handover))));
        context.statistics.counts.client_handovers += 1;
    }
}

impl ServerCore {
    /// Holds a client that has sent something, if it belongs to another core.
    #[inline]
    pub(super) fn follow_balance(&mut self, connection: &mut Connection) {
        if connection.mobility != Mobility::Dealt(self.balance.layout.round) {
            self.deal_client(connection, Some(self.context.me()));
        }
    }

    /// Sends a client that was just accepted to a serving core.
    pub(super) fn place_new_client(&mut self, connection: &mut Connection) {
        if self.context.process.balance.is_fixed {
            connection.mobility = Mobility::Dealt(self.balance.layout.round);
            return;
        }
        connection.mobility = Mobility::Undealt(self.context.steady);
        self.deal_client(connection, None);
    }

    /// Deals the clients that may not send anything: subscribers that are getting messages, and all
    /// clients of a core that no longer serves, so that it can be parked.
    pub(super) fn deal_silent_clients(&mut self) {
        let (context, layout) = (&self.context, &self.balance.layout);
        let is_listening = |it: &Connection| {
            it.is_addressed() && context.steady.0 - it.socket.last_active.0 < LONGEST_HOLD
        };
        let is_due = |it: &&Connection| {
            it.mobility != Mobility::Dealt(layout.round)
                && (!layout.serves(context.me()) || is_listening(it))
                && self.may_leave(it)
        };
        for conn in Vec::from_iter(context.connections.iter().filter(is_due).map(|it| it.conn)) {
            if let Some(mut connection) = self.context.connections.take(conn) {
                self.deal_client(&mut connection, Some(self.context.me()));
                self.context.connections.put(connection);
            }
        }
    }

    fn may_leave(&self, connection: &Connection) -> bool {
        connection.is_movable(&self.context.process.balance)
            && !matches!(connection.mobility, Mobility::Undealt(from) if self.context.steady < from)
            && connection.hold == Hold::None
            && connection.output.unsent() == 0
            && !connection.input.ends_in_long_argument()
            && self.sessions.departures.leaving.len() + self.context.connections.detached.len()
                < MOST_LEAVING
            && self.checks.hanging().is_none()
    }

    /// Chooses a client's core, and begins a handover if that is another one. If this is a bad moment,
    /// its next reception tries again.
    #[inline(never)]
    fn deal_client(&mut self, connection: &mut Connection, preferred: Option<ShardId>) {
        if !self.may_leave(connection) {
            return;
        }
        let (context, layout) = (&self.context, &self.balance.layout);
        let to = context.process.balance.deal(layout, preferred);
        connection.mobility = Mobility::Dealt(layout.round);
        if to != context.me() {
            connection.hold = Hold::Handover;
            let (conn, until) = (
                connection.conn,
                SteadyMillis(context.steady.0 + LONGEST_HOLD),
            );
            let departures = &mut self.sessions.departures;
            departures.leaving.push(Leaving { conn, to, until });
            // A reassignment deals clients outside of their core's ticks.
            departures.is_imminent = true;
        }
    }

    /// Sends the clients that are ready to leave to their new cores. To be called just before the flush.
    /// `detach` is [`runtime::net::NetOps::detach`].
    #[inline]
    pub fn send_off_clients(&mut self, mut detach: impl FnMut(ConnId) -> Detachment) {
        if !self.sessions.departures.leaving.is_empty() {
            self.advance_departures(&mut detach);
        }
        if self.context.connections.has_detached() {
            self.recall_overdue_clients();
        }
    }

    fn advance_departures(&mut self, detach: &mut dyn FnMut(ConnId) -> Detachment) {
        self.sessions.departures.is_imminent = false;
        let mut leaving = std::mem::take(&mut self.sessions.departures.leaving);
        leaving.retain(|leaving| self.advance_departure(leaving, detach));
        self.sessions.departures.leaving = leaving;
    }

    /// Returns true if the client is still about to leave.
    fn advance_departure(
        &mut self,
        leaving: &Leaving,
        detach: &mut dyn FnMut(ConnId) -> Detachment,
    ) -> bool {
        let conn = leaving.conn;
        let context = &mut self.context;
        let connection = context.connections.get_mut(conn);
        let Some(connection) = connection.filter(|it| it.hold == Hold::Handover) else {
            return false;
        };
        if !connection.is_movable(&context.process.balance)
            || !self.balance.layout.serves(leaving.to)
        {
            return give_up_departure(context, conn, Mobility::Undealt(context.steady));
        }
        let is_answered = connection.pipeline.is_idle()
            && (connection.out.is_empty() || connection.is_addressed());
        // Until then the socket is watched, to notice a client that leaves.
        let was_reading = connection.pipeline.is_idle() && connection.input.note_paused();
        if is_answered
            && !self.log.holds_for_disk(conn)
            && !self.replication.holds_for_replicas(conn)
        {
            match detach(conn) {
                Detachment::Done(socket) => {
                    if let Some(forwarding) = &mut self.forwarding {
                        forwarding.hand_over(context, conn);
                    }
                    self.sessions.send_client(context, conn, leaving.to, socket);
                    return false;
                }
                Detachment::Pausing => {
                    self.sessions.departures.is_imminent = true;
                    return true;
                }
                Detachment::Sending => {}
                Detachment::Ending => {
                    return give_up_departure(
                        context,
                        conn,
                        Mobility::after_failure(context.steady),
                    );
                }
            }
        } else if was_reading {
            // The end of a send wakes the core only if the connection is paused.
            context.act(Output::PauseReceive(conn));
        }
        context.steady < leaving.until
            || give_up_departure(context, conn, Mobility::after_failure(context.steady))
    }

    /// Takes over a client of another core. `adopt` is [`runtime::net::NetOps::adopt`].
    pub(crate) fn take_over(
        &mut self,
        handover: Handover,
        adopt: &mut dyn FnMut(Stream) -> ConnId,
    ) {
        let Handover {
            socket,
            mut connection,
            users,
        } = handover;
        let conn = adopt(socket);
        (connection.conn, connection.core) = (conn, self.context.me());
        self.pubsub.take_over(&connection);
        self.tracking.take_over(&self.context, &mut connection);
        self.context.mark(&mut connection);
        let may_stay =
            users >= self.context.users.revision || update_user(&self.context, &mut connection);
        self.sessions.measure_memory(&self.context, &mut connection);
        self.context.connections.put(connection);
        match may_stay {
            true => self.context.release(conn, Hold::Handover),
            false => self.kill(conn),
        }
    }
}

/// Lets a client continue on this core. Returns false.
fn give_up_departure(context: &mut CoreContext, conn: ConnId, mobility: Mobility) -> bool {
    context.with_connection(conn, None, |it| {
        if it.mobility != Mobility::Fixed {
            it.mobility = mobility
        }
    });
    context.release(conn, Hold::Handover);
    false
}

/// Closes the client for which `conn` stands in, if it does. The client may have moved on since.
pub(super) fn kill_departed(context: &mut CoreContext, conn: ConnId) {
    let Some(stand_in) = context.connections.remove_stand_in(conn) else {
        return;
    };
    let id = stand_in.id;
    context.tell_all(move |core| {
        if let Some(conn) = core.context.connections.find(id).map(|it| it.conn) {
            core.kill(conn);
        }
    });
}
