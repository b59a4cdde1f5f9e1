//! Handover of a client to another core, so that active clients follow the [balance](super::balance).
//!
//! ```text
//!   old core   hold the input · wait until all replies are sent · detach the socket · send the connection
//!   new core                                                          adopt the socket · run the input
//! ```
//!
//! Invariants:
//! - A client moves only while nothing refers to it by its core and [`ConnId`], and no command of it is unanswered.
//! - The move has one position in the global order. Until then the old core keeps a stand-in for the client, so a question to all
//!   cores, such as CLIENT LIST or CLIENT KILL, finds it exactly once.
//! - Commands after the move have later positions than those before it.

mod on_core;

use std::os::fd::OwnedFd;

use engine::order::ShardId;
use engine::time::SteadyMillis;
use runtime::net::ConnId;

use super::Connection;

/// Activity from which a client follows the balance. A short-lived one would not repay its move.
const ACTIVE: u32 = 16;
/// Number of received bytes that count as much activity as a reception does.
const BYTES_PER_UNIT: usize = 256;
/// Activity until the next attempt, for a client that did not read its replies in time.
const AFTER_FAILURE: u32 = 1 << 14;
/// Longest time in milliseconds for which input is held. A client may send everything before it reads a reply.
const PATIENCE: i64 = 50;
/// Largest number of clients that leave a core at the same time, so that moves delay the others only briefly.
const MOST_LEAVING: usize = 64;

/// Relation of a client to the balance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mobility {
    /// It stays on its core.
    Fixed,
    /// It stays until it has shown this much more activity.
    Resting(u32),
    /// It belongs to the core `ticket` modulo the number of serving cores. That is this one while they are `among`.
    Active { ticket: u32, among: u16 },
}

impl Mobility {
    /// The state of a new client.
    pub(super) fn new(may_move: bool) -> Self {
        match may_move {
            true => Mobility::Resting(ACTIVE),
            false => Mobility::Fixed,
        }
    }
}

/// Clients that are about to leave a core.
#[derive(Debug, Default)]
pub(crate) struct Departures {
    leaving: Vec<Leaving>,
    /// True if one of them only waits for the next turn of the sockets.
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
    pub(crate) fn is_imminent(&self) -> bool {
        self.is_imminent
    }

    /// Time at which the first of the moves is given up.
    pub(crate) fn first_overdue(&self) -> Option<SteadyMillis> {
        self.leaving.first().map(|leaving| leaving.until)
    }
}

/// A client on its way to another core.
pub struct Handover {
    socket: OwnedFd,
    connection: Box<Connection>,
    /// Revision of the ACL users on the old core.
    users: u64,
}

impl Connection {
    /// True if neither a core nor a shard keeps state for this client.
    fn is_self_contained(&self) -> bool {
        // All fields are named, so that the author of a new one has to decide.
        let Connection {
            blocked,
            transaction,
            pubsub,
            tracked,
            replication,
            monitoring,
            mobility,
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
            cluster: _,
        } = self;
        blocked.is_none()
            && transaction.is_idle()
            && !pubsub.is_subscribed()
            && tracked.is_none()
            && !replication.is_link()
            && !monitoring.is_on()
            && *mobility != Mobility::Fixed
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
            socket,
            ..Connection::new(conn, core, id, peer, local, self.socket.since, user)
        }
    }
}
