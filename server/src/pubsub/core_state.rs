//! State of publish and subscribe on one core.

use super::batching::Batching;
use super::remote::RemoteSubscribers;
use super::subscriptions::Subscriptions;
use cluster::forwarding::{Identity, Topic};
use config::topic::events::EventClasses;
use engine::effect::notice::Notice;
use runtime::net::ConnId;
use std::sync::Arc;

/// Subscriptions and delayed messages of one core.
#[derive(Default)]
pub(crate) struct CorePubsub {
    /// Pending notifications from before a change of the configuration, with the classes of that time.
    pub(super) set_aside: Vec<(EventClasses, Vec<Notice>)>,
    /// Subscriptions of this core's clients.
    pub(super) subscriptions: Subscriptions,
    /// Delays messages to send several of them together.
    pub(crate) batching: Batching,
    /// Subscriptions that other servers have reported to this core.
    pub(crate) remote: RemoteSubscribers,
    /// Subscriptions of `plain-port` that forwarding has yet to take: with the client's identity if they have begun, without if they have ended.
    pub(crate) plain_changes: Vec<(ConnId, Topic, Option<Arc<Identity>>)>,
}
