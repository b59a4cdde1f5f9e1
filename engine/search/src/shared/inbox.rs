//! The updates of an index that are not applied yet.

use std::collections::BTreeMap;

use crate::index::Update;

/// Number of keys for which an empty inbox keeps room.
const KEPT_ROOM: usize = 16;

/// An update with the estimates that count for it while it waits.
pub(super) struct Pending {
    pub update: Update,
    pub key_hash: u64,
    pub work: usize,
    /// Negative for a deletion. Otherwise eviction would go on until the index has caught up.
    pub bytes: i64,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Turn {
    position: u64,
    arrival: u64,
}

#[derive(Default)]
pub(super) struct Inbox {
    updates: BTreeMap<Turn, Box<Pending>>,
    /// The last update of each key, by the key's hash.
    last_turns: foldhash::HashMap<u64, Turn>,
    arrivals: u64,
    /// Sum of the updates' work.
    pub work: usize,
}

impl Inbox {
    /// Adds an update at `position`, but not before an earlier one of its key. Returns the position that it got.
    pub(super) fn push(&mut self, position: u64, pending: Box<Pending>) -> u64 {
        self.arrivals += 1;
        self.work += pending.work;
        let last = self.last_turns.entry(pending.key_hash).or_default();
        *last = Turn {
            position: position.max(last.position),
            arrival: self.arrivals,
        };
        self.updates.insert(*last, pending);
        last.position
    }

    pub(super) fn first_position(&self) -> Option<u64> {
        self.updates
            .first_key_value()
            .map(|(turn, _)| turn.position)
    }

    pub(super) fn pop(&mut self) -> Option<Box<Pending>> {
        let (turn, pending) = self.updates.pop_first()?;
        self.work -= pending.work;
        if self.last_turns.get(&pending.key_hash) == Some(&turn) {
            self.last_turns.remove(&pending.key_hash);
        }
        if self.updates.is_empty() {
            debug_assert!(self.last_turns.is_empty() && self.work == 0);
            self.last_turns.shrink_to(KEPT_ROOM);
        }
        Some(pending)
    }
}
