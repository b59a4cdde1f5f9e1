//! Number of subscribers on each core for every channel and pattern, shared by all cores. A publisher takes its reply from here
//! and sends the message only to cores with subscribers.
//!
//! Invariant: a core enters a subscription here before the client gets its confirmation. A message published because of that
//! confirmation therefore reaches the client.

use super::{Kind, Scope};
use engine::key::glob::{self, Case};
use engine::order::{CoreSet, ShardId};
use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::collections::HashMap;
use std::sync::Arc;

/// A channel or a pattern.
pub type Name = Arc<[u8]>;

/// Subscribers of one name by core. A vector, as most names have subscribers on few cores.
#[derive(Debug, Default)]
struct Listeners(Vec<(ShardId, usize)>);

impl Listeners {
    fn change(&mut self, core: ShardId, by: isize) {
        let at = self.0.iter().position(|(of, _)| *of == core);
        let before = at.map_or(0, |at| self.0.swap_remove(at).1);
        debug_assert!(
            before as isize + by >= 0,
            "the subscription was entered before"
        );
        self.0
            .extend(Some((core, before.saturating_add_signed(by))).filter(|it| it.1 > 0));
    }

    fn count(&self) -> usize {
        self.0.iter().map(|(_, count)| count).sum()
    }
}

type Names = HashMap<Name, Listeners>;

/// All channels and patterns with subscribers.
#[derive(Debug, Default)]
pub struct Directory {
    by_kind: [RwLock<Names>; Kind::ALL.len()],
}

/// Recipients of a message.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Audience {
    /// Number of deliveries: a client counts once for the channel and once for each matching pattern.
    pub(super) count: usize,
    /// Cores with at least one recipient.
    pub(super) cores: CoreSet,
    /// Patterns that match the channel.
    pub(super) patterns: Vec<Name>,
}

impl Audience {
    fn add(&mut self, listeners: &Listeners) {
        self.count += listeners.count();
        for (core, _) in &listeners.0 {
            self.cores.insert(*core);
        }
    }
}

impl Directory {
    /// Adds a subscription of a client of `core`.
    pub(super) fn add(&self, core: ShardId, kind: Kind, name: &[u8]) {
        self.change(core, kind, name, 1);
    }

    /// Removes a subscription of a client of `core`.
    pub(super) fn remove(&self, core: ShardId, kind: Kind, name: &[u8]) {
        self.change(core, kind, name, -1);
    }

    /// Adds to the number of subscribers on `core`.
    pub(super) fn change(&self, core: ShardId, kind: Kind, name: &[u8], by: isize) {
        let mut names = self.write(kind);
        let listeners = match names.get_mut(name) {
            Some(listeners) => listeners,
            None => names.entry(name.into()).or_default(),
        };
        listeners.change(core, by);
        if listeners.0.is_empty() {
            names.remove(name);
        }
    }

    /// True if a message in this scope could have recipients.
    pub(super) fn is_any(&self, scope: Scope) -> bool {
        match scope {
            Scope::Global => self.len(Kind::Channel) + self.len(Kind::Pattern) > 0,
            Scope::Shard => self.len(Kind::ShardChannel) > 0,
        }
    }

    /// Finds the recipients of a message on `channel`.
    pub(super) fn audience(&self, scope: Scope, channel: &[u8]) -> Audience {
        let mut audience = Audience::default();
        let kind = match scope {
            Scope::Global => Kind::Channel,
            Scope::Shard => Kind::ShardChannel,
        };
        if let Some(listeners) = self.read(kind).get(channel) {
            audience.add(listeners);
        }
        if scope == Scope::Global {
            for (pattern, listeners) in self.read(Kind::Pattern).iter() {
                if glob::matches(pattern, channel, Case::Exact) {
                    audience.add(listeners);
                    audience.patterns.push(pattern.clone());
                }
            }
        }
        audience
    }

    /// Number of channels or patterns of this kind with subscribers.
    pub fn len(&self, kind: Kind) -> usize {
        self.read(kind).len()
    }

    /// Number of clients that subscribed to exactly this channel or pattern.
    pub fn count(&self, kind: Kind, name: &[u8]) -> usize {
        self.read(kind).get(name).map_or(0, Listeners::count)
    }

    /// Sorted names of this kind that match `pattern`; all if it is None.
    pub fn list(&self, kind: Kind, pattern: Option<&[u8]>) -> Vec<Name> {
        let wanted =
            |name: &[u8]| pattern.is_none_or(|pattern| glob::matches(pattern, name, Case::Exact));
        let names = self.read(kind);
        let mut list: Vec<Name> = names.keys().filter(|name| wanted(name)).cloned().collect();
        drop(names);
        list.sort_unstable();
        list
    }

    fn read(&self, kind: Kind) -> RwLockReadGuard<'_, Names> {
        self.by_kind[kind as usize].read()
    }

    fn write(&self, kind: Kind) -> RwLockWriteGuard<'_, Names> {
        self.by_kind[kind as usize].write()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_sent_to_cores_with_subscribers() {
        let directory = Directory::default();
        directory.add(ShardId(0), Kind::Channel, b"news");
        directory.add(ShardId(2), Kind::Channel, b"news");
        directory.add(ShardId(2), Kind::Channel, b"news");
        directory.add(ShardId(1), Kind::Channel, b"other");
        directory.add(ShardId(2), Kind::Pattern, b"n*");
        directory.add(ShardId(3), Kind::Pattern, b"o*");
        directory.add(ShardId(3), Kind::ShardChannel, b"news");
        let audience = directory.audience(Scope::Global, b"news");
        assert_eq!((audience.count, audience.patterns.len()), (4, 1));
        assert_eq!(
            Vec::from_iter(audience.cores.iter()),
            [ShardId(0), ShardId(2)]
        );
        let audience = directory.audience(Scope::Shard, b"news");
        assert_eq!((audience.count, audience.patterns.len()), (1, 0));
        let nobody = directory.audience(Scope::Global, b"weather");
        assert_eq!(nobody, Audience::default());
    }

    #[test]
    fn names_are_removed_with_their_last_subscriber() {
        let directory = Directory::default();
        let channel = Kind::Channel;
        directory.add(ShardId(1), channel, b"news");
        directory.add(ShardId(1), channel, b"news");
        directory.add(ShardId(0), channel, b"arts");
        assert_eq!(directory.count(channel, b"news"), 2);
        assert_eq!(
            directory.list(channel, None),
            [Name::from(*b"arts"), Name::from(*b"news")]
        );
        directory.remove(ShardId(1), channel, b"news");
        assert_eq!(directory.list(channel, Some(b"n*")).len(), 1);
        directory.remove(ShardId(1), channel, b"news");
        directory.remove(ShardId(0), channel, b"arts");
        assert!(!directory.is_any(Scope::Global));
    }
}
