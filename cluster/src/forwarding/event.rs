//! Inputs of the [`Forwarder`](super::Forwarder).

use std::sync::Arc;

use engine::command::args::Args;
use engine::command::route::Merge;
use engine::order::UnblockReason;
use engine::time::SteadyMillis;
use replication::{ReplicationId, ReplicationOffset};

use super::{
    Address, ClientId, Command, Coverage, Division, Goal, Identity, LinkId, Owners, Sender, Split,
    Tls, Writes,
};
use super::{Reach, Topic};

/// Input of the machine. An event about a client's command causes no action for any client, so it
/// may be passed while that client is being served.
pub enum Event<'a> {
    /// The parameters or the owners have changed. This is the first event.
    Configured(Settings, Owners),
    /// A client has connected, or has come from another core.
    Joined(ClientId, Writes),
    /// A client has closed, or has gone to another core.
    Left(ClientId),
    /// A client has closed its sending side after waiting for its jobs. It may repeat them on
    /// another connection, so it is disconnected as soon as one would have to wait for an owner.
    GaveUp(ClientId),
    /// A command for one server, which [`route`](super::Forwarder::route) has not held.
    Forward(Sender<'a>, Command),
    /// A command that was blocked on this server, which no longer owns its data.
    Displaced(Sender<'a>, Command),
    /// A command or transaction that runs in a part for each slot. The client has no jobs.
    Split(Sender<'a>, Split<'a>),
    /// A command for several servers. The client has no jobs.
    Everywhere(Sender<'a>, Command, Merge, Reach),
    /// A command that waits for these numbers of copies of the client's writes. The client has no
    /// jobs.
    Wait(Sender<'a>, Command, Vec<i64>),
    /// This server runs a write of the client itself.
    WroteHere(ClientId),
    /// The client's next command may publish on the server of this goal.
    Publishing(Sender<'a>, &'a Goal),
    /// The timeout of the client's blocked job has passed.
    TimedOut(ClientId),
    /// The client's blocked job is to end early.
    Cancelled(ClientId, UnblockReason),
    /// The client watches keys, which are now those of this goal.
    Watch(ClientId, Goal),
    /// The client watches no keys any more.
    Unwatch(ClientId),
    /// The client has a new subscription.
    Subscribed(Sender<'a>, Topic),
    /// A subscription has ended, perhaps with its client.
    Unsubscribed(ClientId, Topic),
    /// The client has changed [`Identity::tracking`].
    Track(Sender<'a>),
    /// The client's replies after this place wait until the other servers know its subscriptions and prefixes.
    Confirm(ClientId, u32),
    /// A full sync skips a part of the replication stream, although the primary has stayed.
    StreamSkipped,
    /// The answer to [`Action::CheckWay`](super::Action::CheckWay): true if a server on this way has named another one than the next.
    WayChecked(&'a [Arc<Address>], bool),
    /// File descriptors are running out, so unused links are to be closed.
    Crowded,
    /// A read has got [`LocalRead::TooEarly`](super::LocalRead::TooEarly).
    ReadTooEarly(Sender<'a>, &'a dyn Facts),
    /// The answer to [`Action::Cover`](super::Action::Cover).
    Covered(Coverage),
    /// A link is established.
    Connected(LinkId, &'a dyn Facts),
    /// Bytes have arrived on a link.
    Received(LinkId, &'a [u8], &'a dyn Facts),
    /// A link could not be established or has ended, with the reason.
    Closed(LinkId, &'a str),
    /// An empty buffer for the next requests of a link, which saves it an allocation.
    Buffer(LinkId, Vec<u8>),
    /// The end of a tick: the jobs that are due are tried, and all requests are sent.
    Flush(&'a dyn Facts),
    /// The time to look for silent and unused links, some ten times a second.
    Periodic(&'a dyn Facts),
}

/// Parameters of the machine.
#[derive(Clone, Copy, Debug, Default)]
pub struct Settings {
    /// `plain-timeout`, in milliseconds.
    pub timeout: i64,
    /// `plain-ordered`.
    pub is_ordered: bool,
    /// `plain-disconnect-uncertain`.
    pub disconnects_uncertain: bool,
    /// The use of TLS between servers.
    pub tls: Tls,
    /// True if owners delay the replies to writes, as with `replicas-before-reply`.
    pub delays_writes: bool,
    /// The [`process_number`](super::wire::process_number) of this server.
    pub process: u64,
}

impl Settings {
    /// True if `plain-timeout` has passed.
    pub(super) fn is_overdue(&self, since: SteadyMillis, now: SteadyMillis) -> bool {
        now.0 - since.0 >= self.timeout
    }
}

/// State of the server that the machine reads now and then. Events lend it, as copies would cost
/// too much. No call changes anything.
pub trait Facts {
    /// User and password with which this server logs in at others.
    fn account(&self) -> Option<(&[u8], &[u8])>;
    /// The last arguments of FORWARD OPEN, which prove the login of such clients.
    fn credentials(&self, identity: &Identity) -> Vec<Vec<u8>>;
    /// True if a server with this history belongs to another group.
    fn is_foreign(&self, history: ReplicationId) -> bool;
    /// The history of the stream that this replica receives now; None without a link to its primary.
    fn followed_history(&self) -> Option<ReplicationId>;
    /// This server's position in the replication stream.
    fn position(&self) -> (ReplicationId, ReplicationOffset);
    /// Appends FORWARD SCRIPTS with the cached scripts that `requests` name.
    fn write_scripts(&self, requests: &[u8], out: &mut Vec<u8>);

    /// The last milliseconds that don't count as silence of a link, as their input may still be unread.
    fn input_lag(&self) -> i64 {
        0
    }

    /// The way to run a command in parts. None if there is none, or without `plain-split`.
    fn division(&self, args: &Args<'_>) -> Option<Division>;
}
