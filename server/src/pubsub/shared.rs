//! State of publish and subscribe that all cores share.

use super::Scope;
use super::directory::Directory;
use crate::core::process::Process;
use engine::effect::message::{Audience, MessagePosition, Subscribers};
use engine::order::ShardId;
use std::sync::Arc;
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
    /// Number of cores that are [listening](super::listening), plus one while there are search indexes, which need the horizon, too.
    pub(crate) listening_cores: AtomicUsize,
    /// Number of cores whose queues are full.
    pub(super) full_queues: AtomicUsize,
}

impl SharedPubsub {
    /// Creates the state for a server with this number of cores.
    pub(crate) fn new(cores: u16) -> Self {
        SharedPubsub {
            directory: Directory::new(cores),
            remote: Directory::new(cores),
            horizon: Horizon::new(cores),
            listening_cores: AtomicUsize::new(0),
            full_queues: AtomicUsize::new(0),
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

/// The way of one core's shard to the directories.
pub(super) struct Lookup {
    pub(super) process: Arc<Process>,
    pub(super) core: ShardId,
}

impl Subscribers for Lookup {
    fn audience(&self, scope: Scope, channel: &[u8], position: MessagePosition) -> Audience {
        let shared = &self.process.pubsub;
        match shared.has_listeners() {
            true => shared
                .directory
                .audience(self.core, scope, channel, position),
            false => Audience::default(),
        }
    }

    fn remote_count(&self, scope: Scope, channel: &[u8]) -> usize {
        let remote = &self.process.pubsub.remote;
        remote
            .audience(self.core, scope, channel, MessagePosition::default())
            .count
    }

    fn has_bus(&self) -> bool {
        self.process.cluster.is_some()
    }
}
