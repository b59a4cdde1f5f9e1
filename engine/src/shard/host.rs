//! Services that the server provides to commands: a steady clock, permission checks, and the slots of a cluster node.

use std::sync::Arc;
use std::time::Duration;

use super::DbIndex;
use super::caller::{Caller, UserTicket};
use crate::key::node_slots::NodeSlots;
use crate::resp::args::Args;

/// At most this many denials are logged in one tick. A script could cause any number.
const MAX_DENIALS: usize = 1024;

type PermitsKey = dyn Fn(UserTicket, &Args<'_>, DbIndex, &[u8]) -> bool + Send + Sync;
type PermitsPrefix = dyn Fn(UserTicket, &Args<'_>, &[u8], bool) -> bool + Send + Sync;

/// The server, as a shard sees it.
pub struct Host {
    /// A steady clock.
    pub clock: fn() -> Duration,
    /// True if a user's command may read all keys with a prefix, or with true, also change them.
    pub permits_prefix: Box<PermitsPrefix>,
    /// True if a user's command may read a key that it does not name.
    pub permits_key: Box<PermitsKey>,
    /// The failed permission checks. The server takes them for ACL LOG.
    pub denials: Vec<Denial>,
    /// The slots of this node. None outside a cluster.
    pub slots: Option<Arc<NodeSlots>>,
}

/// A failed permission check.
pub struct Denial {
    /// The client that was denied access.
    pub caller: Caller,
    /// The pattern of the keys that the client may not use.
    pub pattern: Vec<u8>,
}

impl Default for Host {
    fn default() -> Host {
        Host {
            clock: Duration::default,
            permits_prefix: Box::new(|_, _, _, _| false),
            permits_key: Box::new(|_, _, _, _| false),
            denials: Vec::new(),
            slots: None,
        }
    }
}

impl Host {
    /// True if other nodes of a cluster have further keys.
    pub fn has_other_nodes(&self) -> bool {
        let slots = self.slots.as_ref();
        slots.is_some_and(|slots| slots.served.len() < slots.in_cluster)
    }

    /// Keeps a refusal for ACL LOG.
    pub fn note_denial(&mut self, caller: Caller, pattern: Vec<u8>) {
        if self.denials.len() < MAX_DENIALS {
            self.denials.push(Denial { caller, pattern });
        }
    }
}
