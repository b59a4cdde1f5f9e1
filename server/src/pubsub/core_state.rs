//! State of publish and subscribe on one core.

use super::batching::Batching;
use super::subscriptions::Subscriptions;
use config::topic::events::EventClasses;
use engine::effect::notice::Notice;

/// Subscriptions and delayed messages of one core.
#[derive(Default)]
pub(crate) struct CorePubsub {
    /// Pending notifications from before a change of the configuration, with the classes of that time.
    pub(super) set_aside: Vec<(EventClasses, Vec<Notice>)>,
    /// Subscriptions of this core's clients.
    pub(super) subscriptions: Subscriptions,
    /// Delays messages to send several of them together.
    pub(crate) batching: Batching,
}
