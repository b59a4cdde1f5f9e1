//! Publish and subscribe across all cores.
//!
//! ```text
//!   a shard runs PUBLISH or changes a key ──> the directory names the cores with subscribers at that position ──> their queues
//!                                      all cores have passed the position ──> delivery, in the order of the positions <──┘
//! ```
//!
//! Messages have the positions of their commands, so all subscribers see the order that all other clients see. A subscription
//! begins and ends at a position, too. `README.md` has the reasons.
//!
//! A publisher never waits for subscribers. Messages are queued in the client's output buffer, and clients that exceed
//! `client-output-buffer-limit pubsub` are disconnected.

pub(crate) mod batching;
pub(crate) mod changes;
pub(crate) mod client_state;
pub(crate) mod core_state;
mod delivery;
pub mod directory;
pub(crate) mod gates;
pub(crate) mod listening;
mod notices;
mod patterns;
pub(crate) mod progress;
pub(crate) mod queue;
pub(crate) mod remote;
pub(crate) mod shared;
pub mod subscriptions;

use crate::core::modules::Module;
pub use cluster::forwarding::TopicKind as Kind;
pub use engine::effect::message::Scope;

/// Sends and delivers messages, and ends the delay of batched ones.
pub(crate) const MODULE: Module = Module {
    start: listening::start,
    periodic: listening::stop_if_unused,
    publish: delivery::publish_and_deliver,
    has_work: |core| core.pubsub.batching.is_sending(),
    short_deadline: |core| core.pubsub.batching.next(),
    client_closed: |core, client| changes::end_subscriptions(core, client, changes::Cause::Closed),
    park: |core, _| listening::park(core),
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
