//! The data that a copy has to leave out.

use super::Key;
use crate::key_list::KeyList;
use data::ordered::{OrderedMap, OrderedSet};

/// Number of keys that are counted for one reason.
const COUNTED: usize = 10_000;

/// The keys by their reasons. A key may be added any number of times.
#[derive(Default)]
pub(crate) struct Losses {
    reasons: OrderedMap<String, OrderedSet<Key>>,
    told: OrderedSet<String>,
}

fn line(what: &str, keys: &OrderedSet<Key>) -> String {
    let mut list = KeyList::default();
    keys.iter().for_each(|key| list.add(&key.name, key.db));
    format!(
        "{what}{list}{}",
        if keys.len() == COUNTED {
            " (no more were counted)"
        } else {
            ""
        }
    )
}

impl Losses {
    pub(crate) fn add(&mut self, what: String, key: Option<&Key>) {
        let keys = self.reasons.entry(what).or_default();
        if let Some(key) = key.filter(|_| keys.len() < COUNTED) {
            keys.insert(key.clone());
        }
    }

    /// A line for each reason.
    pub(crate) fn lines(&self) -> Vec<String> {
        self.reasons
            .iter()
            .map(|(what, keys)| line(what, keys))
            .collect()
    }

    /// The lines of the reasons that were added since the last call.
    pub(crate) fn news(&mut self) -> Vec<String> {
        self.reasons
            .iter()
            .filter(|(what, _)| self.told.insert((*what).clone()))
            .map(|(what, keys)| line(what, keys))
            .collect()
    }
}
