//! The keys that a copy has to leave out, wholly or in part.

use super::Key;
use crate::key_list::KeyList;
use data::ordered::{OrderedMap, OrderedSet};

/// Number of keys that are counted for one reason.
pub(super) const MAX_COUNTED: usize = 10_000;

/// The keys by their reasons. A key may be added any number of times.
#[derive(Default)]
pub(crate) struct Losses {
    reasons: OrderedMap<String, Lost>,
}

#[derive(Default)]
struct Lost {
    keys: OrderedSet<Key>,
    has_more: bool,
}

/// A line that names the kind of a loss and its keys.
pub(crate) fn line(what: &str, keys: &OrderedSet<Key>) -> String {
    let mut list = KeyList::default();
    keys.iter().for_each(|key| list.add(&key.name, key.db));
    let more = if keys.len() == MAX_COUNTED {
        " (no more were counted)"
    } else {
        ""
    };
    format!("{what}{list}{more}")
}

impl Losses {
    pub(crate) fn add(&mut self, what: String, key: &Key) {
        let lost = self.reasons.entry(what).or_default();
        lost.has_more |= lost.keys.len() == MAX_COUNTED;
        if !lost.has_more {
            lost.keys.insert(key.clone());
        }
    }

    /// Takes back the losses of a key that was deleted, or has another value now.
    pub(crate) fn forget(&mut self, key: &Key) {
        self.reasons.retain(|_, lost| {
            lost.keys.remove(key);
            lost.has_more || !lost.keys.is_empty()
        });
    }

    /// False only if the key is known to be whole.
    pub(crate) fn may_have(&self, key: &Key) -> bool {
        self.reasons
            .values()
            .any(|lost| lost.has_more || lost.keys.contains(key))
    }

    /// A bound on the number of the keys.
    pub(crate) fn max_keys(&self) -> u64 {
        let count = |lost: &Lost| {
            if lost.has_more {
                u64::MAX
            } else {
                lost.keys.len() as u64
            }
        };
        self.reasons
            .values()
            .map(count)
            .fold(0, u64::saturating_add)
    }

    /// A line for each reason.
    pub(crate) fn lines(&self) -> Vec<String> {
        self.news(&mut OrderedSet::new())
    }

    /// The lines of the reasons that are not in `told`. Adds these reasons to it.
    pub(crate) fn news(&self, told: &mut OrderedSet<String>) -> Vec<String> {
        let untold = self
            .reasons
            .iter()
            .filter(|(what, _)| told.insert((*what).clone()));
        untold.map(|(what, lost)| line(what, &lost.keys)).collect()
    }
}
