//! Publish and subscribe across all cores.
//!
//! Each core knows the subscriptions of its own clients ([`subscriptions`]). All cores share the number of subscribers per core
//! for each channel ([`directory`]). A message is sent to the cores with subscribers in the global order, and each core
//! delivers it to its own clients ([`delivery`]). Messages of one publisher therefore arrive in order, and a client that has
//! received a message sees all writes that the publisher made before it.
//!
//! A publisher never waits for subscribers. Messages are queued in the client's output buffer, and clients that exceed
//! `client-output-buffer-limit pubsub` are disconnected.

pub(crate) mod batching;
pub(crate) mod client_state;
pub(crate) mod core_state;
pub mod delivery;
pub mod directory;
pub(crate) mod gates;
mod notices;
pub(crate) mod remote;
pub mod subscriptions;

use crate::core::modules::Module;
pub use cluster::forwarding::TopicKind as Kind;

/// Publishes keyspace notifications, and ends the delay of batched messages.
pub(crate) const MODULE: Module = Module {
    publish: |core| core.pubsub.publish_notices(&mut core.context),
    has_work: |core| core.pubsub.batching.is_sending(),
    short_deadline: |core| core.pubsub.batching.next(),
    client_closed: |core, client| core.pubsub.unsubscribe_from_all(&mut core.context, client),
    ..Module::IDLE
};

/// The subscribers that get a message. Clients of `plain-port` get keyspace notifications, and the
/// sharded messages of a cluster, only from the server where these arise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ports {
    /// All of this server. Replication or the bus takes the message to the others.
    All,
    /// Those of this server, and of `plain-port` on the others.
    WithFeeds,
    /// Those of this server, except on `plain-port`.
    Main,
}

/// Namespace in which a message is published.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// PUBLISH: reaches channels and patterns.
    Global,
    /// SPUBLISH: reaches shard channels.
    Shard,
}
