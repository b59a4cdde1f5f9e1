//! State of publish and subscribe that all cores share.

use super::Scope;
use super::directory::Directory;
use crate::core::process::Process;
use engine::effect::message::{Audience, MessagePosition, Subscribers};
use std::sync::atomic::{AtomicUsize, Ordering};
use storage::log::horizon::Horizon;

/// Subscriptions of all cores, and the cores' progress.
pub(crate) struct SharedPubsub {
    /// Subscribers of this server.
    pub(crate) directory: Directory,
    /// Subscribers of `plain-port` on other servers, by the core of their feed.
    pub(crate) remote: Directory,
    /// The [progress](super::progress) of all cores.
    pub(crate) horizon: Horizon,
    /// Number of cores that are [listening](super::listening).
    pub(super) listening_cores: AtomicUsize,
    /// Number of cores whose queues are full.
    pub(super) full_queues: AtomicUsize,
    /// Number of cores whose messages may be waiting for room in the mesh.
    pub(super) blocked_senders: AtomicUsize,
}

impl SharedPubsub {
    /// Creates the state for a server with this number of cores.
    pub(crate) fn new(cores: u16) -> Self {
        SharedPubsub {
            directory: Directory::default(),
            remote: Directory::default(),
            horizon: Horizon::new(cores),
            listening_cores: AtomicUsize::new(0),
            full_queues: AtomicUsize::new(0),
            blocked_senders: AtomicUsize::new(0),
        }
    }

    /// True if any core may have subscribers.
    #[inline]
    pub(crate) fn has_listeners(&self) -> bool {
        self.listening_cores.load(Ordering::Acquire) > 0
    }

    /// True if the sources of messages have to wait. All cores are woken when that ends.
    #[inline]
    pub(crate) fn has_full_queue(&self) -> bool {
        self.full_queues.load(Ordering::Acquire) > 0
    }
}

impl Subscribers for Process {
    fn audience(&self, scope: Scope, channel: &[u8], position: MessagePosition) -> Audience {
        match self.pubsub.has_listeners() {
            true => self.pubsub.directory.audience(scope, channel, position),
            false => Audience::default(),
        }
    }

    fn remote_count(&self, scope: Scope, channel: &[u8]) -> usize {
        self.pubsub
            .remote
            .audience(scope, channel, MessagePosition::default())
            .count
    }

    fn has_bus(&self) -> bool {
        self.cluster.is_some()
    }
}
