//! Blocked clients of a core, which wait for keys, replicas, the disk or the end of the process, and their timeouts.
//!
//! Invariant: the hold of a connection is `Hold::Blocked` exactly while `Connection::blocked` is set, unless the connection is
//! about to be closed. During that time its deadline, if any, is in [`Deadlines`].

mod on_core;

use super::Connection;
use crate::acl;
use engine::command::error::CommandError;
use engine::order::REFUSED;
use engine::shard::waiting::WaiterId;
use engine::time::SteadyMillis;
use runtime::net::ConnId;
use std::collections::BTreeSet;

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
}

/// State of a blocked command.
#[derive(Clone, Debug)]
pub struct Blocked {
    awaited: Awaited,
    /// Slot of the command in the connection's pipeline.
    place: u32,
    deadline: Option<SteadyMillis>,
    /// Error reply for the case that the command ends without being served. Few clients ever have one.
    refusal: Option<Box<Refusal>>,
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
    /// Slot of the command in the connection's pipeline.
    pub(crate) fn place(&self) -> u32 {
        self.place
    }
}

/// Deadlines of the blocked clients of a core, earliest first, each with the bits of the client's [`ConnId`].
#[derive(Default)]
pub struct Deadlines(BTreeSet<(SteadyMillis, u64)>);

impl Deadlines {
    /// Returns the earliest deadline.
    pub fn first(&self) -> Option<SteadyMillis> {
        self.0.first().map(|(deadline, _)| *deadline)
    }

    /// Number of deadlines.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// True if there are no deadlines.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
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
    /// Returns the error that replaces `reply`, if the command in slot `place` ended without being served.
    pub(crate) fn refused(&self, place: u32, reply: &[u8]) -> Option<&Refusal> {
        let refusal = self.refusal.as_deref().filter(|_| self.place == place);
        refusal.filter(|refusal| match refusal {
            Refusal::Role(_) | Refusal::Redirect(_) => reply.starts_with(b"-UNBLOCKED "),
            Refusal::Barred(_) => reply == REFUSED,
        })
    }
}

impl Connection {
    /// True if the client has sent SHUTDOWN, and waits for the end of the process.
    pub(crate) fn waits_for_end(&self) -> bool {
        let blocked = self.blocked.as_ref();
        blocked.is_some_and(|it| matches!(it.awaited, Awaited::End))
    }
}
