//! State of client-side caching on one core.

use super::limit::Share;
use super::listeners::Listeners;

/// Client tracking of one core.
#[derive(Default)]
pub(crate) struct CoreTracking {
    /// Clients by the prefixes of keys that they track.
    pub(super) listeners: Listeners,
    /// This core's share of the table of tracked keys.
    pub(super) share: Share,
}
