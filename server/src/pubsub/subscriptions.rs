//! Subscriptions of one core's clients, stored both by channel and by client.
//!
//! Invariant: both agree, except for the changes that are still in the core's queue.

use super::Kind;
use super::directory::{Change, Name};
use engine::spares::room_for;
use engine::split_map::SplitMap;
use foldhash::fast::FixedState;
use runtime::net::ConnId;
use std::collections::HashSet;

type Names = SplitMap<Name, Clients>;

/// The subscribers of one name. Where there are many names, most have only one.
#[derive(Debug)]
enum Clients {
    One(ConnId),
    /// Messages are sent in the order of this set. With a random hash, a seed of the simulation would not repeat its run.
    #[expect(
        clippy::box_collection,
        reason = "a name with one subscriber needs no room for a set"
    )]
    Several(Box<HashSet<ConnId, FixedState>>),
}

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

    pub(super) fn add(&mut self, kind: Kind, name: &Name, conn: ConnId) {
        let names = self.names_mut(kind);
        let clients = names.get_or_insert_with(name.clone(), || Clients::One(conn));
        match clients {
            Clients::One(only) if *only == conn => {}
            Clients::One(first) => {
                *clients = Clients::Several(Box::new(HashSet::from_iter([*first, conn])))
            }
            Clients::Several(all) => _ = all.insert(conn),
        }
    }

    pub(super) fn remove(&mut self, kind: Kind, name: &[u8], conn: ConnId) {
        let names = self.names_mut(kind);
        let Some(clients) = names.get_mut(name) else {
            return;
        };
        let (was_subscribed, was_last) = match clients {
            Clients::One(only) => (*only == conn, *only == conn),
            Clients::Several(all) => {
                let was_subscribed = all.remove(&conn);
                all.shrink_to(room_for(all.len()));
                (was_subscribed, all.is_empty())
            }
        };
        debug_assert!(was_subscribed, "both views of the subscriptions agree");
        if was_last {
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
        let (one, several) = match self.names(kind).get(name) {
            Some(Clients::One(only)) => (Some(only), Default::default()),
            Some(Clients::Several(all)) => (None, all.iter()),
            None => Default::default(),
        };
        several.chain(one).copied()
    }
}

/// Subscriptions of one client.
#[derive(Clone, Debug, Default)]
pub struct Subscribed {
    by_kind: [SplitMap<Name, ()>; Kind::ALL.len()],
    /// Total length of all names in bytes.
    name_bytes: usize,
}

impl Subscribed {
    fn names_mut(&mut self, kind: Kind) -> &mut SplitMap<Name, ()> {
        &mut self.by_kind[kind as usize]
    }

    pub(super) fn names(&self, kind: Kind) -> &SplitMap<Name, ()> {
        &self.by_kind[kind as usize]
    }

    /// Adds a subscription. Returns true if it is new.
    pub(super) fn add(&mut self, kind: Kind, name: &Name) -> bool {
        let is_new = !self.names(kind).contains_key(name);
        if is_new {
            self.names_mut(kind).get_or_insert_with(name.clone(), || ());
            self.name_bytes += name.len();
        }
        is_new
    }

    /// Removes a subscription. Returns true if it existed.
    pub(super) fn remove(&mut self, kind: Kind, name: &[u8]) -> bool {
        let has_existed = self.names_mut(kind).remove(name).is_some();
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
    pub fn list(&self, kind: Kind) -> Vec<Name> {
        self.names(kind)
            .iter()
            .map(|(name, ())| name.clone())
            .collect()
    }

    /// Approximate memory in bytes, with their places in the tables of the core and of the server.
    pub fn memory(&self) -> usize {
        const PLACE: usize = 224;
        self.name_bytes + PLACE * self.by_kind.iter().map(SplitMap::len).sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn channels_are_removed_with_their_last_subscriber() {
        let mut all = Subscriptions::default();
        let (one, two) = (ConnId::from_bits(1), ConnId::from_bits(2));
        all.add(Kind::Channel, &Name::from(*b"news"), one);
        all.add(Kind::Channel, &Name::from(*b"news"), two);
        all.add(Kind::Channel, &Name::from(*b"news"), two);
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
        assert!(
            own.add(Kind::Channel, &Name::from(*b"a"))
                && !own.add(Kind::Channel, &Name::from(*b"a"))
        );
        assert!(
            own.add(Kind::Pattern, &Name::from(*b"a*"))
                && own.add(Kind::ShardChannel, &Name::from(*b"a"))
        );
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
