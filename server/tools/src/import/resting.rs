//! Puts off the values that were copied lately. A small write makes the tool read a whole value, so a busy key would otherwise
//! cost the source many times what its writers do.

use crate::live::Key;
use runtime::clock::Instant;
use std::collections::HashMap;
use std::time::Duration;

/// Work that is repeated for as long as the source changes rests this many times as long as it has taken.
pub(super) const REST: u32 = 10;
/// Smaller values never rest.
const MIN_BYTES: u64 = 4 << 10;
/// A busy key costs at most this many bytes a second, up to a rest of [`LONG_REST`].
const BYTES_PER_SECOND: u64 = 25 << 10;
const LONG_REST: Duration = Duration::from_secs(10);
/// Least time between two searches for rests that are over.
const SEARCH_INTERVAL: Duration = Duration::from_millis(100);

struct Rest {
    until: Instant,
    /// The time of its last copy.
    took: Duration,
    has_changed: bool,
}

pub(super) struct Resting {
    keys: HashMap<Key, Rest>,
    searched: Instant,
}

impl Resting {
    pub(super) fn new() -> Resting {
        Resting {
            keys: HashMap::new(),
            searched: Instant::now(),
        }
    }

    /// Notes that a value of this size was copied.
    pub(super) fn begin(&mut self, key: &Key, bytes: u64, took: Duration) {
        if bytes >= MIN_BYTES {
            let by_size = Duration::from_millis(bytes / (BYTES_PER_SECOND / 1000)).min(LONG_REST);
            let until = Instant::now() + by_size.max(took * REST);
            self.keys.entry(key.clone()).or_insert(Rest {
                until,
                took,
                has_changed: false,
            });
        }
    }

    /// Notes a key whose copy has to be repeated.
    pub(super) fn repeat_soon(&mut self, key: &Key) {
        let rest = Rest {
            until: Instant::now(),
            took: Duration::ZERO,
            has_changed: true,
        };
        self.keys.insert(key.clone(), rest);
    }

    /// Takes a key that has changed. Returns true if it rests, and so is put off.
    pub(super) fn puts_off(&mut self, key: &Key) -> bool {
        self.keys
            .get_mut(key)
            .map(|rest| rest.has_changed = true)
            .is_some()
    }

    /// Ends the rests that are over. Returns the keys that have changed meanwhile.
    pub(super) fn take_due(&mut self) -> Vec<Key> {
        if self.searched.elapsed() < SEARCH_INTERVAL {
            return Vec::new();
        }
        self.searched = Instant::now();
        let due = self.keys.extract_if(|_, rest| rest.until <= self.searched);
        due.filter(|(_, rest)| rest.has_changed)
            .map(|(key, _)| key)
            .collect()
    }

    /// Ends all rests. Returns the keys that have changed meanwhile.
    pub(super) fn take_all(&mut self) -> Vec<Key> {
        self.keys
            .drain()
            .filter(|(_, rest)| rest.has_changed)
            .map(|(key, _)| key)
            .collect()
    }

    /// The time that the values which are put off will take. None if there are none.
    pub(super) fn put_off_time(&self) -> Option<Duration> {
        let changed = self.keys.values().filter(|rest| rest.has_changed);
        changed.map(|rest| rest.took).reduce(|sum, took| sum + took)
    }
}
