//! Methods of [`ServerCore`] for `handover.rs`, which has the state and its invariants.

use std::os::fd::OwnedFd;

use engine::order::ShardId;
use engine::time::SteadyMillis;
use runtime::net::{ConnId, Detachment};

use super::{AFTER_FAILURE, BYTES_PER_UNIT, Handover, Leaving, MOST_LEAVING, Mobility, PATIENCE};
use crate::core::ServerCore;
use crate::core::mail::{Mail, Request};
use crate::sessions::{Connection, Hold};

impl ServerCore {
    /// Counts a reception of `len` bytes, before they run. Holds the client if it belongs to another core.
    #[inline]
    pub(in crate::sessions) fn follow_balance(&mut self, connection: &mut Connection, len: usize) {
        match connection.mobility {
            Mobility::Fixed => {}
            Mobility::Resting(left) => self.count_activity(connection, left, len),
            Mobility::Active { ticket, among } => {
                self.sessions.load.has_active_client = true;
                let serving = self.process.balance.serving(&self.settings);
                if serving != among {
                    self.place(connection, ticket, serving);
                }
            }
        }
    }

    #[inline(never)]
    fn count_activity(&mut self, connection: &mut Connection, left: u32, len: usize) {
        // Clients are spread over all cores already when they connect.
        if self.settings.threads.local_client_shards >= self.process.cores {
            return;
        }
        let units = u32::try_from(1 + len / BYTES_PER_UNIT).unwrap_or(u32::MAX);
        connection.mobility = match left.saturating_sub(units) {
            0 => Mobility::Active {
                ticket: self.process.balance.take_ticket(),
                among: 0,
            },
            left => Mobility::Resting(left),
        };
    }

    /// Begins a handover if the client belongs to another of the `serving` cores. If this is a bad moment, its next reception
    /// tries again.
    #[inline(never)]
    fn place(&mut self, connection: &mut Connection, ticket: u32, serving: u16) {
        let to = ShardId((ticket % u32::from(serving)) as u16);
        if to == self.me() {
            let among = serving;
            connection.mobility = Mobility::Active { ticket, among };
            return;
        }
        let leaving = &mut self.sessions.departures.leaving;
        let is_free = connection.hold == Hold::None && connection.output.unsent() == 0;
        let has_room = leaving.len() < MOST_LEAVING && self.tasks.checks.hanging() != Some(to);
        if is_free && has_room && connection.is_self_contained() {
            connection.hold = Hold::Handover;
            let (conn, until) = (connection.conn, SteadyMillis(self.steady.0 + PATIENCE));
            leaving.push(Leaving { conn, to, until });
        }
    }

    /// Sends the clients that are ready to leave to their new cores. To be called between [`ServerCore::end_tick`] and the flush.
    /// `detach` is [`runtime::net::NetOps::detach`].
    #[inline]
    pub fn send_off_clients(&mut self, mut detach: impl FnMut(ConnId) -> Detachment) {
        if !self.sessions.departures.leaving.is_empty() {
            self.advance_departures(&mut detach);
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
        let connection = self.connections.get(conn);
        let Some(connection) = connection.filter(|it| it.hold == Hold::Handover) else {
            return false;
        };
        if !connection.is_self_contained() {
            self.release(conn, Hold::Handover);
            return false;
        }
        let is_answered = connection.pipeline.is_idle() && connection.out.is_empty();
        if is_answered && !self.holds_for_disk(conn) && !self.holds_for_replicas(conn) {
            if let Some(connection) = self.connections.get_mut(conn) {
                connection.input.note_paused();
            }
            match detach(conn) {
                Detachment::Done(socket) => {
                    self.send_client(conn, leaving.to, socket);
                    return false;
                }
                Detachment::Pausing => {
                    self.sessions.departures.is_imminent = true;
                    return true;
                }
                Detachment::Sending => {}
                Detachment::Ending => return self.give_up_departure(conn),
            }
        }
        self.steady < leaving.until || self.give_up_departure(conn)
    }

    /// Lets a client continue on this core. Returns false.
    fn give_up_departure(&mut self, conn: ConnId) -> bool {
        if let Some(connection) = self.connections.get_mut(conn) {
            connection.mobility = Mobility::Resting(AFTER_FAILURE);
        }
        self.release(conn, Hold::Handover);
        false
    }

    fn send_client(&mut self, conn: ConnId, to: ShardId, socket: OwnedFd) {
        let Some(mut connection) = self.connections.take(conn) else {
            return;
        };
        self.forget_memory(&mut connection);
        connection.output.unlist();
        if let Mobility::Active { among, .. } = &mut connection.mobility {
            *among = 0;
        }
        self.connections.add_stand_in(connection.stand_in());
        self.tell_one(self.me(), move |core| {
            core.connections.remove_stand_in(conn);
        });
        let users = self.users.revision;
        let handover = Handover {
            socket,
            connection,
            users,
        };
        self.send_mail(to, Mail::Request(Request::Handover(Box::new(handover))));
        self.statistics.counts.client_handovers += 1;
    }

    /// Takes over a client of another core. `adopt` is [`runtime::net::NetOps::adopt`].
    pub(crate) fn take_over(
        &mut self,
        handover: Handover,
        adopt: &mut dyn FnMut(OwnedFd) -> ConnId,
    ) {
        let Handover {
            socket,
            mut connection,
            users,
        } = handover;
        let conn = adopt(socket);
        (connection.conn, connection.core) = (conn, self.me());
        let may_stay = users >= self.users.revision || self.update_user(&mut connection);
        self.measure_memory(&mut connection);
        self.connections.put(connection);
        match may_stay {
            true => self.release(conn, Hold::Handover),
            false => self.kill(conn),
        }
    }

    /// Closes the client for which `conn` stands in, if it does. The client may have moved on since.
    pub(in crate::sessions) fn kill_departed(&mut self, conn: ConnId) {
        let Some(stand_in) = self.connections.remove_stand_in(conn) else {
            return;
        };
        let id = stand_in.id;
        self.tell(self.process.all_cores(), move |core| {
            if let Some(conn) = core.connections.find(id).map(|it| it.conn) {
                core.kill(conn);
            }
        });
    }
}
