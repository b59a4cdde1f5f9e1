//! State of publish and subscribe on one core.

use super::batching::Batching;
use super::directory::Change;
use super::listening::Listening;
use super::progress::Progress;
use super::queue::{Entry, Queue};
use super::remote::RemoteSubscribers;
use super::subscriptions::Subscriptions;
use cluster::forwarding::{Identity, Topic};
use config::topic::events::EventClasses;
use engine::effect::notice::Notice;
use engine::order::ShardId;
use runtime::net::ConnId;
use std::sync::Arc;

/// Subscriptions and delayed messages of one core.
#[derive(Default)]
pub(crate) struct CorePubsub {
    /// Pending notifications from before a change of the configuration, with the classes of that time.
    pub(super) set_aside: Vec<(EventClasses, Vec<Notice>)>,
    /// Readiness of this core to run SUBSCRIBE and its variants.
    pub(super) listening: Listening,
    /// The work of this core that messages wait for, and its knowledge of the other cores' work.
    pub(crate) progress: Progress,
    /// Messages that wait for earlier ones.
    pub(super) queue: Queue,
    /// True if writers wait because of the size of the queue.
    pub(super) is_full: bool,
    /// Messages for other cores, by the number of the core.
    pub(super) outboxes: Vec<Vec<Entry>>,
    /// The cores whose outboxes are not empty.
    pub(super) receivers: Vec<ShardId>,
    /// Changes of subscriptions that the running command has made.
    pub(super) uncommitted: Vec<Change>,
    /// Subscriptions of this core's clients, at the position up to which the queue was delivered.
    pub(super) subscriptions: Subscriptions,
    /// Delays messages to send several of them together.
    pub(crate) batching: Batching,
    /// Subscriptions that other servers have reported to this core.
    pub(crate) remote: RemoteSubscribers,
    /// Subscriptions of `plain-port` that forwarding has yet to take: with the client's identity if they have begun, without if they have ended.
    pub(crate) plain_changes: Vec<(ConnId, Topic, Option<Arc<Identity>>)>,
}
