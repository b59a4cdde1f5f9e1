//! The replicas that were dropped because they can't run a write of the stream.

use data::ordered::OrderedMap;
use parking_lot::Mutex;
use replication::primary::screen::Need;

/// Most dropped replicas that are remembered. Their addresses come from clients.
const MAX_DROPPED: usize = 256;

/// The dropped replicas by their addresses, each with what it lacks and the reason in words.
#[derive(Debug, Default)]
pub struct Dropped(Mutex<OrderedMap<String, (Need, String)>>);

impl Dropped {
    /// Forgets another replica if there are too many. That one is dropped again if it returns.
    pub fn insert(&self, name: String, need: Need, reason: String) {
        let mut dropped = self.0.lock();
        if dropped.len() >= MAX_DROPPED {
            dropped.pop_first();
        }
        dropped.insert(name, (need, reason));
    }

    /// The feature that a dropped replica lacks, and the reason in words.
    pub fn get(&self, name: &str) -> Option<(Need, String)> {
        self.0.lock().get(name).cloned()
    }

    /// Admits a replica again.
    pub fn remove(&self, name: &str) {
        self.0.lock().remove(name);
    }
}
