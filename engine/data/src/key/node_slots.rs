//! The hash slots of a cluster node, as commands that read all keys need to know them.

use crate::ids::IdSet;

/// The slots for which a node of a cluster answers.
#[derive(Debug, Default)]
pub struct NodeSlots {
    /// Their numbers.
    pub served: IdSet,
    /// The same without those that move key by key, of which another node may have a part.
    pub stable: IdSet,
    /// The served slots, and those that it imports key by key or is about to serve.
    pub with_keys: IdSet,
    /// The same without those that move to a node which might not be asked.
    pub vouched: IdSet,
    /// Number of the slots that all nodes serve together.
    pub in_cluster: usize,
    /// A digest of the nodes that own them.
    pub owners: u64,
}

impl NodeSlots {
    /// True if this node alone has all keys of the cluster.
    pub fn are_all_stable(&self) -> bool {
        self.stable.len() >= self.in_cluster
    }
}
