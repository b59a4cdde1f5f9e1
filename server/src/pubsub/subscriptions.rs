//! Subscriptions of one core's clients, stored both by channel and by client.
//!
//! Invariant: both agree, except for the changes that are still in the core's queue.

use super::Kind;
use super::directory::Change;
use runtime::net::ConnId;
use std::collections::{HashMap, HashSet};

type Names = HashMap<Box<[u8]>, HashSet<ConnId>, foldhash::fast::RandomState>;

/// Clients by the channels and patterns they subscribed to.
#[derive(Debug, Default)]
pub struct Subscriptions {
    by_kind: [Names; Kind::ALL.len()],
}

impl Subscriptions {
    fn names(&self, kind: Kind) -> &Names {
        &self.by_kind[kind as usize]
    }

    fn names_mut(&mut self, kind: Kind) -> &mut Names {
        &mut self.by_kind[kind as usize]
    }

    pub(super) fn add(&mut self, kind: Kind, name: &[u8], conn: ConnId) {
        let names = self.names_mut(kind);
        match names.get_mut(name) {
            Some(clients) => clients.insert(conn),
            None => names.entry(name.into()).or_default().insert(conn),
        };
    }

    pub(super) fn remove(&mut self, kind: Kind, name: &[u8], conn: ConnId) {
        let names = self.names_mut(kind);
        let Some(clients) = names.get_mut(name) else {
            return;
        };
        let was_subscribed = clients.remove(&conn);
        debug_assert!(was_subscribed, "both views of the subscriptions agree");
        if clients.is_empty() {
            names.remove(name);
        }
    }

    pub(super) fn change(&mut self, conn: ConnId, change: &Change) {
        match change.added > 0 {
            true => self.add(change.kind, &change.name, conn),
            false => self.remove(change.kind, &change.name, conn),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_kind.iter().all(Names::is_empty)
    }

    /// Clients that subscribed to exactly this channel or pattern.
    pub fn subscribers(&self, kind: Kind, name: &[u8]) -> impl Iterator<Item = ConnId> + '_ {
        self.names(kind).get(name).into_iter().flatten().copied()
    }
}

/// Subscriptions of one client.
#[derive(Clone, Debug, Default)]
pub struct Subscribed {
    by_kind: [HashSet<Box<[u8]>>; Kind::ALL.len()],
    /// Total length of all names in bytes.
    name_bytes: usize,
}

impl Subscribed {
    fn names_mut(&mut self, kind: Kind) -> &mut HashSet<Box<[u8]>> {
        &mut self.by_kind[kind as usize]
    }

    pub(super) fn names(&self, kind: Kind) -> &HashSet<Box<[u8]>> {
        &self.by_kind[kind as usize]
    }

    /// Adds a subscription. Returns true if it is new.
    pub(super) fn add(&mut self, kind: Kind, name: &[u8]) -> bool {
        let names = self.names_mut(kind);
        let is_new = !names.contains(name) && names.insert(name.into());
        if is_new {
            self.name_bytes += name.len();
        }
        is_new
    }

    /// Removes a subscription. Returns true if it existed.
    pub(super) fn remove(&mut self, kind: Kind, name: &[u8]) -> bool {
        let has_existed = self.names_mut(kind).remove(name);
        if has_existed {
            self.name_bytes -= name.len();
        }
        has_existed
    }

    /// Number of subscriptions of this kind.
    pub fn len(&self, kind: Kind) -> usize {
        self.names(kind).len()
    }

    /// True if there are no subscriptions of any kind.
    pub fn is_empty(&self) -> bool {
        Kind::ALL.into_iter().all(|kind| self.len(kind) == 0)
    }

    /// Count reported in a confirmation: shard channels alone, or channels and patterns together.
    pub fn confirmed_count(&self, kind: Kind) -> usize {
        match kind {
            Kind::Channel | Kind::Pattern => self.len(Kind::Channel) + self.len(Kind::Pattern),
            Kind::ShardChannel => self.len(kind),
        }
    }

    /// Channels or patterns of this kind.
    pub fn list(&self, kind: Kind) -> Vec<Box<[u8]>> {
        self.names(kind).iter().cloned().collect()
    }

    /// Approximate memory in bytes.
    pub fn memory(&self) -> usize {
        const PLACE: usize = 32;
        self.name_bytes + PLACE * self.by_kind.iter().map(HashSet::len).sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn channels_are_removed_with_their_last_subscriber() {
        let mut all = Subscriptions::default();
        let (one, two) = (ConnId::from_bits(1), ConnId::from_bits(2));
        all.add(Kind::Channel, b"news", one);
        all.add(Kind::Channel, b"news", two);
        all.add(Kind::Channel, b"news", two);
        let listeners = |all: &Subscriptions, kind| all.subscribers(kind, b"news").count();
        assert_eq!(listeners(&all, Kind::Channel), 2);
        assert_eq!(listeners(&all, Kind::ShardChannel), 0);
        all.remove(Kind::Channel, b"news", one);
        all.remove(Kind::Channel, b"news", two);
        assert!(all.names(Kind::Channel).is_empty());
    }

    #[test]
    fn confirmations_count_channels_and_patterns_together() {
        let mut own = Subscribed::default();
        assert!(own.add(Kind::Channel, b"a") && !own.add(Kind::Channel, b"a"));
        assert!(own.add(Kind::Pattern, b"a*") && own.add(Kind::ShardChannel, b"a"));
        assert_eq!(
            (
                own.confirmed_count(Kind::Pattern),
                own.confirmed_count(Kind::ShardChannel)
            ),
            (2, 1)
        );
        assert!(own.remove(Kind::Channel, b"a") && !own.remove(Kind::Channel, b"a"));
        assert!(!own.is_empty());
    }
}
