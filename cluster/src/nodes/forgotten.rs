//! Nodes that were removed with CLUSTER FORGET. For a minute they are not added again when other nodes mention them.

use engine::ordered::OrderedMap;
use engine::time::SteadyMillis;

use super::NodeId;

/// Removed nodes, with the time at which they may be added again.
#[derive(Clone, Debug, Default)]
pub struct Forgotten(OrderedMap<NodeId, SteadyMillis>);

impl Forgotten {
    /// Time in milliseconds for which a removed node is not added again.
    pub const TIME: i64 = 60_000;

    /// Adds a node. If it is there already, the later time counts.
    pub fn add(&mut self, id: NodeId, until: SteadyMillis) {
        let time = self.0.entry(id).or_insert(until);
        *time = until.max(*time);
    }

    /// True if the node may not be added yet.
    pub fn contains(&self, id: &NodeId, now: SteadyMillis) -> bool {
        self.0.get(id).is_some_and(|until| now < *until)
    }

    /// Removes nodes whose time is over.
    pub fn expire(&mut self, now: SteadyMillis) {
        self.0.retain(|_, until| now < *until);
    }

    /// Removes a node, because an operator adds it again. Returns false if it was not there.
    pub fn remove(&mut self, id: &NodeId) -> bool {
        self.0.remove(id).is_some()
    }

    /// Removes all nodes.
    pub fn clear(&mut self) {
        self.0.clear();
    }

    /// The nodes, with the number of seconds for which they may not be added, rounded up.
    pub fn seconds_left(&self, now: SteadyMillis) -> Vec<(NodeId, u64)> {
        let left = |until: &SteadyMillis| until.since(now).as_millis().div_ceil(1000) as u64;
        let all = self.0.iter().map(|(id, until)| (*id, left(until)));
        all.filter(|(_, seconds)| *seconds > 0).collect()
    }
}
