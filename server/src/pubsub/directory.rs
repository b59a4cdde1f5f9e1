//! Number of subscribers on each core for every channel and pattern, shared by all cores. A publisher takes its reply from here
//! and sends the message only to cores with subscribers.
//!
//! A shard may run a PUBLISH some time after its position. So the directory remembers each change until all cores have passed
//! it, and answers for the position of the message.
//!
//! Invariant: no message with a later position than a change was looked up before the change was entered.

use super::{Kind, Scope};
use engine::effect::message::{Audience, MessagePosition};
use engine::key::glob::{self, Case};
use engine::order::ShardId;
use parking_lot::RwLock;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

/// A channel or a pattern.
pub type Name = Arc<[u8]>;

/// The beginning or end of subscriptions to one name.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    pub(super) kind: Kind,
    pub(super) name: Name,
    /// Number of added subscribers; negative if they leave.
    pub(super) added: isize,
}

/// A change that earlier messages must not see.
#[derive(Debug, PartialEq, Eq)]
struct Recent {
    position: MessagePosition,
    core: ShardId,
    added: isize,
}

/// The subscribers of one name on one core.
#[derive(Debug)]
struct OnCore {
    core: ShardId,
    count: usize,
}

/// Subscribers of one name.
#[derive(Debug, Default)]
struct Listeners {
    /// The state after all changes. A vector, as most names have subscribers on few cores.
    cores: Vec<OnCore>,
    recent: VecDeque<Recent>,
}

impl Listeners {
    fn change(&mut self, core: ShardId, added: isize) {
        let index = self.cores.iter().position(|entry| entry.core == core);
        let before = index.map_or(0, |index| self.cores.swap_remove(index).count);
        debug_assert!(
            before as isize + added >= 0,
            "the subscription was entered before"
        );
        let count = before.saturating_add_signed(added);
        if count > 0 {
            self.cores.push(OnCore { core, count });
        }
    }

    fn count(&self) -> usize {
        self.cores.iter().map(|entry| entry.count).sum()
    }

    /// Adds the clients that are subscribed at `position`.
    fn add_to(&self, audience: &mut Audience, position: MessagePosition) {
        let mut count = self.count() as isize;
        audience
            .cores
            .extend(self.cores.iter().map(|entry| entry.core));
        for later in self
            .recent
            .iter()
            .filter(|change| change.position > position)
        {
            count -= later.added;
            if !audience.cores.contains(&later.core) {
                audience.cores.push(later.core);
            }
        }
        audience.count += count.max(0) as usize;
    }
}

/// The channels or patterns of one kind.
#[derive(Debug, Default)]
struct Names {
    listeners: HashMap<Name, Listeners, foldhash::fast::RandomState>,
    /// Number of names that have subscribers, and not only recent changes.
    subscribed: usize,
}

impl Names {
    fn edit(&mut self, name: &Name, edit: impl FnOnce(&mut Listeners)) {
        let listeners = self.listeners.entry(name.clone()).or_default();
        if !listeners.cores.is_empty() {
            self.subscribed -= 1;
        }
        edit(listeners);
        if !listeners.cores.is_empty() {
            self.subscribed += 1;
        } else if listeners.recent.is_empty() {
            self.listeners.remove(name);
        }
    }
}

/// All channels and patterns with subscribers.
///
/// Each PUBLISH writes to the lock, which must not share its cache line with words that each tick reads.
#[derive(Debug, Default)]
#[repr(align(64))]
pub struct Directory {
    by_kind: RwLock<[Names; Kind::ALL.len()]>,
}

impl Directory {
    /// Enters a change on `core` for all messages that are looked up from now on, whatever their positions.
    pub(super) fn change_at_once(&self, core: ShardId, change: &Change) {
        let names = &mut self.by_kind.write()[change.kind as usize];
        names.edit(&change.name, |listeners| {
            listeners.change(core, change.added)
        });
    }

    /// Enters changes on `core`, and returns their position. No message is looked up while `position` chooses that.
    /// [`Directory::settle`] has to follow.
    pub(super) fn change_at(
        &self,
        core: ShardId,
        changes: &[Change],
        position: impl FnOnce() -> MessagePosition,
    ) -> MessagePosition {
        let mut by_kind = self.by_kind.write();
        let position = position();
        for &Change {
            kind,
            ref name,
            added,
        } in changes
        {
            by_kind[kind as usize].edit(name, |listeners| {
                listeners.change(core, added);
                listeners.recent.push_back(Recent {
                    position,
                    core,
                    added,
                });
            });
        }
        position
    }

    /// Forgets the state before changes, as all earlier messages have been looked up.
    pub(super) fn settle(&self, core: ShardId, changes: &[Change], position: MessagePosition) {
        let mut by_kind = self.by_kind.write();
        for &Change {
            kind,
            ref name,
            added,
        } in changes
        {
            let settled = Recent {
                position,
                core,
                added,
            };
            by_kind[kind as usize].edit(name, |Listeners { recent, .. }| {
                let index = recent.iter().position(|change| *change == settled);
                recent.remove(index.expect("a change is settled once"));
                if recent.is_empty() {
                    *recent = VecDeque::new();
                }
            });
        }
    }

    /// True if a keyspace notification could have recipients.
    pub(super) fn has_global_names(&self) -> bool {
        let by_kind = self.by_kind.read();
        [Kind::Channel, Kind::Pattern]
            .into_iter()
            .any(|kind| !by_kind[kind as usize].listeners.is_empty())
    }

    /// Finds the recipients of a message on `channel` at `position`.
    pub(super) fn audience(
        &self,
        scope: Scope,
        channel: &[u8],
        position: MessagePosition,
    ) -> Audience {
        let mut audience = Audience::default();
        let by_kind = self.by_kind.read();
        if let Some(listeners) = by_kind[kind_of_channel(scope) as usize]
            .listeners
            .get(channel)
        {
            listeners.add_to(&mut audience, position);
        }
        if scope == Scope::Global {
            for (pattern, listeners) in &by_kind[Kind::Pattern as usize].listeners {
                if glob::matches(pattern, channel, Case::Exact) {
                    listeners.add_to(&mut audience, position);
                    audience.patterns.push(pattern.clone());
                }
            }
        }
        drop(by_kind);
        if !audience.patterns.is_empty() {
            audience.cores.sort_unstable();
            audience.cores.dedup();
        }
        audience
    }

    /// Number of channels or patterns of this kind with subscribers.
    pub fn len(&self, kind: Kind) -> usize {
        self.by_kind.read()[kind as usize].subscribed
    }

    /// Number of clients that subscribed to exactly this channel or pattern.
    pub fn count(&self, kind: Kind, name: &[u8]) -> usize {
        let names = &self.by_kind.read()[kind as usize];
        names.listeners.get(name).map_or(0, Listeners::count)
    }

    /// Sorted names of this kind that match `pattern`; all if it is None.
    pub fn list(&self, kind: Kind, pattern: Option<&[u8]>) -> Vec<Name> {
        let mut list = Vec::new();
        for (name, listeners) in &self.by_kind.read()[kind as usize].listeners {
            if !listeners.cores.is_empty()
                && pattern.is_none_or(|pattern| glob::matches(pattern, name, Case::Exact))
            {
                list.push(name.clone());
            }
        }
        list.sort_unstable();
        list
    }
}

/// The kind of the subscriptions that name a message's channel.
pub(super) fn kind_of_channel(scope: Scope) -> Kind {
    match scope {
        Scope::Global => Kind::Channel,
        Scope::Shard => Kind::ShardChannel,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::order::{LogPosition, Stamp};

    fn at(time: u64) -> MessagePosition {
        MessagePosition::new(LogPosition::after_all_local(Stamp(time)), 0)
    }

    fn change(kind: Kind, name: &[u8], added: isize) -> Change {
        Change {
            kind,
            name: name.into(),
            added,
        }
    }

    #[test]
    fn messages_are_sent_to_cores_with_subscribers() {
        let directory = Directory::default();
        let add =
            |core, kind, name| directory.change_at_once(ShardId(core), &change(kind, name, 1));
        add(0, Kind::Channel, b"news");
        add(2, Kind::Channel, b"news");
        add(2, Kind::Channel, b"news");
        add(1, Kind::Channel, b"other");
        add(2, Kind::Pattern, b"n*");
        add(3, Kind::Pattern, b"o*");
        add(3, Kind::ShardChannel, b"news");
        let audience = directory.audience(Scope::Global, b"news", at(1));
        assert_eq!((audience.count, audience.patterns.len()), (4, 1));
        assert_eq!(audience.cores[..], [ShardId(0), ShardId(2)]);
        let audience = directory.audience(Scope::Shard, b"news", at(1));
        assert_eq!((audience.count, audience.patterns.len()), (1, 0));
        let nobody = directory.audience(Scope::Global, b"weather", at(1));
        assert_eq!(nobody, Audience::default());
    }

    #[test]
    fn names_are_removed_with_their_last_subscriber() {
        let directory = Directory::default();
        let channel = Kind::Channel;
        let add = |core, name, added| {
            directory.change_at_once(ShardId(core), &change(channel, name, added))
        };
        add(1, b"news", 2);
        add(0, b"arts", 1);
        assert_eq!(directory.count(channel, b"news"), 2);
        assert_eq!(
            directory.list(channel, None),
            [Name::from(*b"arts"), Name::from(*b"news")]
        );
        add(1, b"news", -1);
        assert_eq!(directory.list(channel, Some(b"n*")).len(), 1);
        add(1, b"news", -1);
        add(0, b"arts", -1);
        assert!(!directory.has_global_names());
    }

    #[test]
    fn a_late_lookup_finds_the_subscribers_of_its_position() {
        let directory = Directory::default();
        let core = ShardId(1);
        let [begin, end] = [1, -1].map(|added| [change(Kind::Channel, b"news", added)]);
        directory.change_at(core, &begin, || at(10));
        directory.change_at(core, &end, || at(20));
        let audience = |time| directory.audience(Scope::Global, b"news", at(time));
        assert_eq!([5, 15, 25].map(|time| audience(time).count), [0, 1, 0]);
        assert_eq!(audience(15).cores[..], [core]);
        assert_eq!(directory.len(Kind::Channel), 0);
        assert!(directory.list(Kind::Channel, None).is_empty());
        directory.settle(core, &begin, at(10));
        assert_eq!(audience(15).count, 1);
        directory.settle(core, &end, at(20));
        assert!(!directory.has_global_names());
    }
}
