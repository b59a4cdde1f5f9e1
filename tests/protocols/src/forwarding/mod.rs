//! Simulation of forwarding: clients of `plain-port` at all servers of a cluster or a group.
//!
//! Each server has a real `Forwarder`, and answers links with the real `IncomingLink`, `Owner` and
//! `View`. Links carry bytes, which are cut, delayed and lost. Commands and data are a model: a
//! command only notes in the ledger that it has run, and replies with the number of that entry.
//!
//! Elections, replication and the protocol of moves have simulations of their own. Here a failover
//! loses no data, and a server that loses keys knows so at once. All others learn of it later.

mod changes;
mod clients;
mod fault;
mod ledger;
mod links;
mod owner;
mod server;
mod world;

use std::collections::BTreeMap;
use std::fmt;

pub use fault::Fault;
use world::World;

/// A promise that was broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Violation {
    /// A write has run twice.
    RepeatedWrite,
    /// A command has run before an earlier one of its client.
    Overtaking,
    /// A write that got UNCERTAIN has run after a later write of its client on the same server.
    LateWrite,
    /// A command has no reply, long after the last fault.
    LostReply,
    /// A command has two replies.
    SecondReply,
    /// A reply is that of another command, or denies an effect that the command has had.
    WrongReply,
    /// A client has got an error or was closed, although all changes were planned.
    NeedlessError,
    /// A command has run on a server that lacks its key.
    WrongServer,
    /// A transaction has run without its watch, or with that of another client.
    WrongWatch,
    /// WAIT has confirmed a write whose server has reported no copy.
    FalseConfirmation,
    /// A replica has served a read without a write of the same client.
    StaleRead,
    /// Jobs, links or counted bytes are left at the end.
    Leak,
    /// An assertion has failed.
    Panic,
}

/// The first violation of a run.
#[derive(Debug)]
pub struct Failure {
    /// Its kind.
    pub violation: Violation,
    details: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:?}: {}", self.violation, self.details)
    }
}

/// An event that runs must have to prove anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Figure {
    /// A forwarded command has got its reply.
    Reply,
    /// A job was tried again.
    Retry,
    /// The reply to a write was lost.
    Uncertain,
    /// A job has reached `plain-timeout`.
    Timeout,
    /// An owner has skipped a command.
    Skip,
    /// A command was sent to the node that imports its slot.
    Asking,
    /// A command was split.
    Split,
    /// A replica has served a read.
    LocalRead,
    /// A command that was blocked on its client's server has become a job.
    Displaced,
    /// An owner has ended a blocked command on request.
    Cancelled,
    /// A transaction with a watched key has run.
    Watched,
    /// A replica was promoted.
    Failover,
    /// A slot was moved key by key.
    MoveByKey,
    /// A slot was moved atomically.
    AtomicMove,
}

impl Figure {
    /// All of them.
    pub const ALL: [Figure; 14] = [
        Figure::Reply,
        Figure::Retry,
        Figure::Uncertain,
        Figure::Timeout,
        Figure::Skip,
        Figure::Asking,
        Figure::Split,
        Figure::LocalRead,
        Figure::Displaced,
        Figure::Cancelled,
        Figure::Watched,
        Figure::Failover,
        Figure::MoveByKey,
        Figure::AtomicMove,
    ];
}

/// Numbers of events.
#[derive(Debug, Default)]
pub struct Figures(BTreeMap<Figure, u64>);

impl Figures {
    /// Adds those of another run.
    pub fn add(&mut self, other: Figures) {
        for (figure, count) in other.0 {
            *self.0.entry(figure).or_default() += count;
        }
    }

    /// The number of one kind.
    pub fn of(&self, figure: Figure) -> u64 {
        self.0.get(&figure).copied().unwrap_or(0)
    }

    fn count(&mut self, figure: Figure) {
        *self.0.entry(figure).or_default() += 1;
    }
}

/// Runs one seed.
pub fn run(seed: u64, fault: Fault) -> Result<Figures, Failure> {
    std::panic::catch_unwind(|| World::new(seed, fault).run()).unwrap_or_else(|_| {
        Err(Failure {
            violation: Violation::Panic,
            details: "see the message above".to_owned(),
        })
    })
}
