//! Simulated connections between servers. Data may arrive late, in pieces, or not at all.
//!
//! Invariant: data arrives in order and once, until the connection is cut.

use std::collections::{BTreeMap, VecDeque};

use engine::random::Random;

/// Number of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct ConnId(pub(super) u64);

/// End of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    Replica,
    Primary,
}

impl End {
    pub(super) fn other(self) -> End {
        match self {
            End::Replica => End::Primary,
            End::Primary => End::Replica,
        }
    }
}

#[derive(Debug)]
struct Half {
    /// Server at this end.
    server: usize,
    is_open: bool,
    /// Bytes that have not arrived yet.
    incoming: VecDeque<u8>,
}

/// Connection from a replica to its primary.
#[derive(Debug)]
pub(super) struct Conn {
    replica: Half,
    primary: Half,
    wire: Wire,
}

/// State of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Wire {
    /// Data arrives.
    Whole,
    /// Data is lost, and both ends are notified.
    Reset,
    /// Data is lost without notice.
    Dead,
}

impl Conn {
    fn half(&self, end: End) -> &Half {
        match end {
            End::Replica => &self.replica,
            End::Primary => &self.primary,
        }
    }

    fn half_mut(&mut self, end: End) -> &mut Half {
        match end {
            End::Replica => &mut self.replica,
            End::Primary => &mut self.primary,
        }
    }

    pub(super) fn server(&self, end: End) -> usize {
        self.half(end).server
    }

    /// True if this end has data to read.
    pub(super) fn is_readable(&self, end: End) -> bool {
        let half = self.half(end);
        half.is_open && !half.incoming.is_empty()
    }

    /// True if this end must be notified that the connection is closed.
    pub(super) fn is_hung_up(&self, end: End) -> bool {
        let half = self.half(end);
        let is_noticed = match self.wire {
            Wire::Whole => !self.half(end.other()).is_open,
            Wire::Reset => true,
            Wire::Dead => false,
        };
        half.is_open && half.incoming.is_empty() && is_noticed
    }
}

/// All simulated connections.
#[derive(Debug, Default)]
pub(super) struct Network {
    conns: BTreeMap<ConnId, Conn>,
    next: u64,
    /// Largest number of bytes in transit in one direction, without replies.
    pub(super) window: usize,
}

impl Network {
    pub(super) fn connect(&mut self, replica: usize, primary: usize) -> ConnId {
        let half = |server| Half {
            server,
            is_open: true,
            incoming: VecDeque::new(),
        };
        self.next += 1;
        let conn = Conn {
            replica: half(replica),
            primary: half(primary),
            wire: Wire::Whole,
        };
        self.conns.insert(ConnId(self.next), conn);
        ConnId(self.next)
    }

    pub(super) fn conns(&self) -> impl Iterator<Item = (ConnId, &Conn)> {
        self.conns.iter().map(|(id, conn)| (*id, conn))
    }

    pub(super) fn get(&self, id: ConnId) -> Option<&Conn> {
        self.conns.get(&id)
    }

    /// A random connection, if there is any.
    pub(super) fn draw(&self, dice: &mut Random) -> Option<ConnId> {
        let count = self.conns.len() as u64;
        let index = (count > 0).then(|| dice.below(count))?;
        self.conns.keys().nth(index as usize).copied()
    }

    /// Sends bytes from `end`.
    pub(super) fn send(&mut self, id: ConnId, end: End, bytes: &[u8]) {
        if let Some(conn) = self.conns.get_mut(&id)
            && conn.half(end).is_open
            && conn.wire == Wire::Whole
        {
            conn.half_mut(end.other()).incoming.extend(bytes);
        }
    }

    /// Number of bytes that `end` may send. Lost bytes don't count.
    pub(super) fn room(&self, id: ConnId, end: End) -> usize {
        self.conns.get(&id).map_or(0, |conn| {
            let used = conn.half(end.other()).incoming.len();
            self.window.saturating_sub(used)
        })
    }

    /// Receives at most `most` bytes at `end`.
    pub(super) fn receive(&mut self, id: ConnId, end: End, most: usize) -> Vec<u8> {
        let Some(conn) = self.conns.get_mut(&id) else {
            return Vec::new();
        };
        let incoming = &mut conn.half_mut(end).incoming;
        let most = most.min(incoming.len());
        incoming.drain(..most).collect()
    }

    /// Closes the connection at `end`. Data that it has sent still arrives; data for it is lost.
    pub(super) fn close(&mut self, id: ConnId, end: End) {
        if let Some(conn) = self.conns.get_mut(&id) {
            let half = conn.half_mut(end);
            half.is_open = false;
            half.incoming.clear();
            if !conn.half(end.other()).is_open {
                self.conns.remove(&id);
            }
        }
    }

    /// Breaks the connection. All data in transit is lost.
    pub(super) fn cut(&mut self, id: ConnId, is_noticed: bool) {
        if let Some(conn) = self.conns.get_mut(&id) {
            conn.replica.incoming.clear();
            conn.primary.incoming.clear();
            conn.wire = if is_noticed { Wire::Reset } else { Wire::Dead };
        }
    }
}
