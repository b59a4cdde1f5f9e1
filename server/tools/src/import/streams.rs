//! The names of the source's streams. Their consumer groups change without an announcement, so they have to be read again.

use super::changes::KEY_OVERHEAD;
use super::feed::Way;
use crate::live::Key;
use crate::live::types::Hidden;
use persistence::rdb::payload::consumer_groups;
use std::collections::HashSet;

/// Memory for the names of each kind.
const MAX_BYTES: usize = 24 << 20;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    WithGroups,
    All,
}

#[derive(Default)]
pub(super) struct Streams {
    with_groups: Names,
    without_groups: Names,
}

#[derive(Default)]
struct Names {
    keys: HashSet<Key>,
    bytes: usize,
    has_overflowed: bool,
}

impl Scope {
    /// The streams that these commands may have changed, without a word in the feed.
    pub(super) fn of(writes: &[String], way: Way) -> Option<Scope> {
        writes
            .iter()
            .filter_map(|name| match (name.as_str(), way) {
                (_, Way::Passes) | ("xadd" | "xdel" | "xtrim", _) => None,
                ("xgroup" | "xgroup|create" | "xsetid", Way::Tracking)
                | ("xcfgset" | "xidmprecord", Way::Tracking | Way::Events) => Some(Scope::All),
                (name, _) => name.starts_with('x').then_some(Scope::WithGroups),
            })
            .max()
    }
}

impl Names {
    fn add(&mut self, key: &Key) {
        self.has_overflowed |= self.bytes > MAX_BYTES;
        if !self.has_overflowed && self.keys.insert(key.clone()) {
            self.bytes += key.name.len() + KEY_OVERHEAD;
        }
    }
}

impl Streams {
    pub(super) fn note_payload(&mut self, key: &Key, payload: &[u8]) {
        match consumer_groups(payload) {
            None => {}
            Some(0) => self.without_groups.add(key),
            Some(_) => self.with_groups.add(key),
        }
    }

    /// Notes a value that is read in pieces.
    pub(super) fn note_hidden(&mut self, key: &Key, hidden: Hidden) {
        if hidden == Hidden::Groups {
            self.with_groups.add(key);
        }
    }

    pub(super) fn forget(&mut self, key: &Key) {
        for names in [&mut self.with_groups, &mut self.without_groups] {
            if names.keys.remove(key) {
                names.bytes -= key.name.len() + KEY_OVERHEAD;
            }
        }
    }

    pub(super) fn len(&self, scope: Scope) -> usize {
        self.with_groups.keys.len()
            + if scope == Scope::All {
                self.without_groups.keys.len()
            } else {
                0
            }
    }

    /// False if there are too many, so that only a pass finds them.
    pub(super) fn knows(&self, scope: Scope) -> bool {
        !self.with_groups.has_overflowed
            && (scope == Scope::WithGroups || !self.without_groups.has_overflowed)
    }

    pub(super) fn names(&self, scope: Scope) -> Vec<Key> {
        match scope {
            Scope::WithGroups => self.with_groups.keys.iter().cloned().collect(),
            Scope::All => self
                .with_groups
                .keys
                .union(&self.without_groups.keys)
                .cloned()
                .collect(),
        }
    }
}
