//! The simulated network of the simulations of members, Sentinels and clusters.
//!
//! ```text
//!   host ── socket 2n ═══ connection n ═══ socket 2n + 1 ── host
//!           opener                         acceptor
//! ```
//!
//! The network stores connections, their unread messages, and the paths that are cut. A simulation decides when a message is read:
//! in a random step, or at its [arrival time](Network::arrival), for which it puts an event into its [`Queue`].
//!
//! Invariant: the messages of a connection arrive in order and once, until it breaks.

mod queue;

use std::collections::{BTreeSet, VecDeque};
use std::ops::{Index, IndexMut};

use engine::random::Random;

pub(crate) use queue::Queue;

/// Number of a connection. Numbers are not reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ConnId(pub(crate) u64);

impl ConnId {
    /// The end that opened the connection, such as a replica.
    pub(crate) fn opener(self) -> SocketId {
        SocketId(2 * self.0)
    }

    /// The end that accepted the connection, such as a primary.
    pub(crate) fn acceptor(self) -> SocketId {
        self.opener().peer()
    }

    pub(crate) fn ends(self) -> [SocketId; 2] {
        [self.opener(), self.acceptor()]
    }
}

/// Number of one end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SocketId(pub(crate) u64);

impl SocketId {
    pub(crate) fn peer(self) -> SocketId {
        SocketId(self.0 ^ 1)
    }

    pub(crate) fn conn(self) -> ConnId {
        ConnId(self.0 / 2)
    }
}

/// One end of a connection.
#[derive(Clone, Debug)]
pub(crate) struct Socket<M> {
    pub(crate) host: usize,
    pub(crate) is_open: bool,
    /// Messages for this end that its host has not read.
    pub(crate) incoming: VecDeque<M>,
    last_arrival: i64,
}

/// Connections that carry messages of type `M` between numbered hosts.
#[derive(Clone, Debug)]
pub(crate) struct Network<M> {
    /// All sockets of the run. Those of removed connections stay, as events may still refer to them.
    sockets: Vec<Socket<M>>,
    /// Connections that are not removed, in ascending order.
    conns: Vec<ConnId>,
    /// Senders and receivers between which nothing arrives.
    cuts: BTreeSet<(usize, usize)>,
}

impl<M> Network<M> {
    pub(crate) fn new() -> Self {
        Network {
            sockets: Vec::new(),
            conns: Vec::new(),
            cuts: BTreeSet::new(),
        }
    }

    pub(crate) fn connect(&mut self, opener: usize, acceptor: usize) -> ConnId {
        let conn = SocketId(self.sockets.len() as u64).conn();
        self.sockets.extend([opener, acceptor].map(|host| Socket {
            host,
            is_open: true,
            incoming: VecDeque::new(),
            last_arrival: 0,
        }));
        self.conns.push(conn);
        conn
    }

    pub(crate) fn contains(&self, conn: ConnId) -> bool {
        self.conns.binary_search(&conn).is_ok()
    }

    /// All connections that are not removed, the oldest first.
    pub(crate) fn conns(&self) -> Vec<ConnId> {
        self.conns.clone()
    }

    /// A random connection, if there is any.
    pub(crate) fn draw(&self, dice: &mut Random) -> Option<ConnId> {
        let count = self.conns.len() as u64;
        (count > 0).then(|| self.conns[dice.below(count) as usize])
    }

    /// All sockets that a host has had, the oldest first.
    pub(crate) fn sockets_of(&self, host: usize) -> Vec<SocketId> {
        let all = (0..self.sockets.len() as u64).map(SocketId);
        all.filter(|socket| self[*socket].host == host).collect()
    }

    /// Sends messages to the other end. They are lost if this end is closed.
    pub(crate) fn send<T>(&mut self, from: SocketId, messages: impl IntoIterator<Item = T>)
    where
        VecDeque<M>: Extend<T>,
    {
        if self[from].is_open {
            self[from.peer()].incoming.extend(messages);
        }
    }

    /// Assigns the arrival time of the next message for a socket: `earliest`, unless it would overtake another message.
    pub(crate) fn arrival(&mut self, to: SocketId, earliest: i64) -> i64 {
        self[to].last_arrival = self[to].last_arrival.max(earliest);
        self[to].last_arrival
    }

    pub(crate) fn is_readable(&self, at: SocketId) -> bool {
        self[at].is_open && !self[at].incoming.is_empty()
    }

    /// Reads at most `most` messages.
    pub(crate) fn receive(&mut self, at: SocketId, most: usize) -> Vec<M> {
        let socket = &mut self[at];
        let count = if socket.is_open {
            socket.incoming.len()
        } else {
            0
        };
        socket.incoming.drain(..count.min(most)).collect()
    }

    /// True if this end has read everything, and must be notified that the connection has ended.
    pub(crate) fn is_hung_up(&self, at: SocketId) -> bool {
        self[at].is_open && self[at].incoming.is_empty() && !self[at.peer()].is_open
    }

    /// Closes one end. Messages that it has sent still arrive; those for it are lost. Closing both ends removes the connection.
    pub(crate) fn close(&mut self, at: SocketId) {
        self[at].is_open = false;
        self[at].incoming.clear();
        if !self[at.peer()].is_open
            && let Ok(index) = self.conns.binary_search(&at.conn())
        {
            self.conns.remove(index);
        }
    }

    /// Cuts the path between two hosts in one direction. A host always reaches itself.
    pub(crate) fn cut(&mut self, from: usize, to: usize) {
        if from != to {
            self.cuts.insert((from, to));
        }
    }

    pub(crate) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cuts.contains(&(from, to))
    }

    /// True if neither direction between two hosts is cut.
    pub(crate) fn is_whole(&self, one: usize, other: usize) -> bool {
        !self.is_cut(one, other) && !self.is_cut(other, one)
    }

    /// Ends all cuts.
    pub(crate) fn heal(&mut self) {
        self.cuts.clear();
    }
}

impl<M> Index<SocketId> for Network<M> {
    type Output = Socket<M>;

    fn index(&self, id: SocketId) -> &Socket<M> {
        &self.sockets[id.0 as usize]
    }
}

impl<M> IndexMut<SocketId> for Network<M> {
    fn index_mut(&mut self, id: SocketId) -> &mut Socket<M> {
        &mut self.sockets[id.0 as usize]
    }
}
