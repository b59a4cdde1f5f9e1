//! Replicas that have newer data than their primary.

use engine::ordered::OrderedMap;
use engine::time::SteadyMillis;

/// Largest number of replicas that a primary remembers. Their addresses come from clients.
pub(super) const MAX_REPLICAS: usize = 64;

/// Host and port at which a replica accepts connections.
pub type ReplicaAddress = (String, u16);

/// The replicas with newer data. Each has the time at which it counts as gone, and what else the primary knows about it.
#[derive(Clone, Debug)]
pub struct Claims<T = ()>(OrderedMap<ReplicaAddress, (SteadyMillis, T)>);

impl<T> Default for Claims<T> {
    fn default() -> Self {
        Claims(OrderedMap::new())
    }
}

impl<T> Claims<T> {
    /// Records or renews a claim. If there are too many, the claim that ends first is dropped.
    pub fn insert(&mut self, replica: ReplicaAddress, until: SteadyMillis, details: T) {
        self.0.insert(replica, (until, details));
        if self.0.len() > MAX_REPLICAS
            && let Some((first, _)) = self.0.iter().min_by_key(|(_, (until, _))| *until)
        {
            self.0.remove(&first.clone());
        }
    }

    /// Returns true if the replica had a claim.
    pub fn remove(&mut self, replica: &ReplicaAddress) -> bool {
        self.0.remove(replica).is_some()
    }

    /// True if one of the replicas does not count as gone yet.
    pub fn has_current(&self, now: SteadyMillis) -> bool {
        self.0.values().any(|(until, _)| now < *until)
    }

    /// The replicas, including those that count as gone.
    pub fn replicas(&self) -> impl Iterator<Item = &ReplicaAddress> {
        self.0.keys()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&ReplicaAddress, &T)> + Clone {
        let all = self.0.iter();
        all.map(|(replica, (_, details))| (replica, details))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn drop_ended(&mut self, now: SteadyMillis) {
        self.0.retain(|_, (until, _)| now < *until);
    }
}
