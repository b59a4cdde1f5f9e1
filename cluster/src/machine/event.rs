//! Events that the caller reports to the state machine.

use std::net::IpAddr;

use engine::time::{SteadyMillis, UnixMillis};
use replication::DataVersion;
use replication::lifecycle::Service;

use super::action::{ClientId, SaveId};
use super::order::{Facts, Order};
use super::settings::Settings;
use super::source::Source;
use super::transfer::Progress;
use crate::bus::{LinkId, Publication};
use crate::nodes::NodeId;
use crate::slots::{JobName, SlotSet};

/// Current time. The wall clock is only used in gossip and in replies, so that its steps do no harm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    /// Monotonic clock.
    pub steady: SteadyMillis,
    /// Wall clock.
    pub wall: UnixMillis,
}

/// State of a replica's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sync {
    /// It was never synchronised with this primary.
    Waiting,
    /// It loads a snapshot of this primary, which replaces its data, or it has refused a command and needs one.
    Loading,
    /// It lacks a write that it could not apply, until a snapshot replaces its data.
    Incomplete,
    /// It has applied this primary's stream up to the offset. The connection may be lost meanwhile.
    Synced {
        /// Time of the last bytes from the primary.
        received_at: SteadyMillis,
        /// False if the connection is known to be lost.
        is_linked: bool,
    },
}

/// State of the replication.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Replication {
    /// Number of bytes written by a primary, or applied by a replica.
    pub offset: u64,
    /// The version of the data.
    pub version: DataVersion,
    /// The server's state of service: serving, loading, comparing or yielding.
    pub service: Service,
    /// The primary that [`super::Action::Follow`] named last, and the state of the copy. None on a primary.
    pub source: Option<(NodeId, Sync)>,
}

/// Event for the state machine.
#[derive(Clone, Debug)]
pub enum Event<'a> {
    /// Time has passed. Must come every [`super::TICK`] milliseconds.
    Tick,
    /// A requested connection is open.
    Connected {
        /// The link.
        link: LinkId,
        /// Address of this end.
        local: IpAddr,
    },
    /// Another node has connected.
    Accepted {
        /// Name of the new link, an unused [`LinkId::Accepted`].
        link: LinkId,
        /// Address of this end.
        local: IpAddr,
        /// Address of the other end.
        remote: IpAddr,
    },
    /// A link was closed by the other end or by an error, or could not be opened.
    Closed {
        /// The link.
        link: LinkId,
    },
    /// Bytes have arrived, in any pieces.
    Received {
        /// The link.
        link: LinkId,
        /// The bytes.
        bytes: &'a [u8],
    },
    /// A lookup that [`super::Action::Resolve`] requested has ended.
    Resolved {
        /// Name from the action.
        host: &'a str,
        /// Its addresses, or the error.
        result: Result<&'a [IpAddr], &'a str>,
    },
    /// A save is durable.
    Saved(SaveId),
    /// A save has failed.
    NotSaved(SaveId, &'a str),
    /// State of the replication. Must come every [`super::TICK`] milliseconds, and when a manual failover waits for an offset.
    Replication(Replication),
    /// State as a member; None without `replicas-before-reply`. Must precede each [`Event::Replication`].
    Member(Option<super::Member>),
    /// The search indexes or function libraries are loaded, or have changed.
    Definitions(crate::definitions::Summary),
    /// The stored data is loaded, with keys in these slots. Must come once, after an [`Event::Replication`] with its version.
    Loaded(&'a SlotSet),
    /// This replica has connected to the address of its primary, and waits for [`super::Action::Verdict`].
    Reached(Box<Source>),
    /// The server is a primary now, as [`super::Action::Promote`] requested.
    Promoted {
        /// Epoch from the action.
        epoch: u64,
    },
    /// Writes are paused as [`super::Action::PauseWrites`] requested, and all earlier ones are in the stream: its end is final.
    WritesPaused {
        /// End of the stream.
        offset: u64,
    },
    /// Result of [`super::Action::Transfer`].
    Transfer(JobName, Progress),
    /// The configuration has changed.
    Configured(Settings),
    /// An operator's command. Answered with [`super::Action::Reply`].
    Ordered {
        /// Name of the command for the answer.
        client: ClientId,
        /// The command.
        order: Order,
        /// Facts about this node's keys; see [`Order::needs`].
        facts: Facts,
    },
    /// A client has published a message.
    Published {
        /// The message.
        publication: Publication,
        /// It belongs to a sharded channel, so only this node's group gets it.
        is_sharded: bool,
    },
}
