//! Number of subscribers on each core for every channel and pattern, shared by all cores. A publisher takes its reply from here
//! and sends the message only to cores with subscribers.
//!
//! A shard may run a PUBLISH some time after its position. So the directory remembers each change until all cores have passed
//! it, and answers for the position of the message.
//!
//! Invariant: no message with a later position than a change was looked up before the change was entered.

use super::patterns::Patterns;
use super::{Kind, Scope};
use engine::effect::message::{Audience, MessagePosition};
use engine::key::glob::{self, Case};
use engine::order::{LogPosition, ShardId, Stamp};
use engine::split_map::SplitMap;
use runtime::cutoff::Cutoff;
use runtime::read_mostly::ReadMostly;
use std::collections::VecDeque;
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

/// The position from which a change counts.
#[derive(Clone, Debug)]
pub(super) enum Start {
    /// That of a transaction with all locks, during which no other client publishes.
    At(MessagePosition),
    /// One that is chosen after the change was entered.
    Future(Cutoff),
}

impl Start {
    /// Chooses the position, unless it is given. To be called once, after the change was entered.
    pub(super) fn fix(&self) -> MessagePosition {
        match self {
            Start::At(position) => *position,
            Start::Future(cutoff) => position_at(cutoff.fix()),
        }
    }

    fn fixed(&self) -> Option<MessagePosition> {
        match self {
            Start::At(position) => Some(*position),
            Start::Future(cutoff) => cutoff.fixed().map(position_at),
        }
    }

    fn is_after(&self, message: MessagePosition) -> bool {
        match self {
            Start::At(position) => *position > message,
            // A message precedes the position at its horizon, and no earlier one.
            Start::Future(cutoff) => {
                cutoff.is_after(Stamp(message.unit.horizon().0.saturating_sub(1)))
            }
        }
    }
}

fn position_at(time: Stamp) -> MessagePosition {
    MessagePosition::new(LogPosition::after_all_local(time), 0)
}

/// A change that earlier messages must not see.
#[derive(Debug)]
struct Recent {
    start: Start,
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
    #[expect(clippy::box_collection, reason = "few names have recent changes")]
    recent: Option<Box<VecDeque<Recent>>>,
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
            self.cores.reserve_exact(1);
            self.cores.push(OnCore { core, count });
        } else {
            // A subscriber that moves has been on two cores.
            self.cores.shrink_to_fit();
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
            .as_deref()
            .into_iter()
            .flatten()
            .filter(|change| change.start.is_after(position))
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
    listeners: SplitMap<Name, Listeners>,
    /// Number of names that have subscribers, and not only recent changes.
    subscribed: usize,
    /// The names of `listeners`, if they are patterns.
    patterns: Patterns,
}

impl Names {
    fn edit(&mut self, change: &Change, edit: impl FnOnce(&mut Listeners)) {
        let name = &change.name;
        if change.kind == Kind::Pattern {
            self.patterns.insert(name);
        }
        let listeners = self
            .listeners
            .get_or_insert_with(name.clone(), Listeners::default);
        if !listeners.cores.is_empty() {
            self.subscribed -= 1;
        }
        edit(listeners);
        if !listeners.cores.is_empty() {
            self.subscribed += 1;
        } else if listeners.recent.is_none() {
            self.listeners.remove(name);
            self.patterns.remove(name);
        }
    }
}

/// All channels and patterns with subscribers.
#[derive(Debug)]
pub struct Directory {
    by_kind: ReadMostly<[Names; Kind::ALL.len()]>,
}

impl Directory {
    pub(super) fn new(cores: u16) -> Self {
        Directory {
            by_kind: ReadMostly::new(cores),
        }
    }

    /// Enters changes on `core` for all messages that are looked up from now on, whatever their positions.
    pub(super) fn change_at_once(&self, core: ShardId, changes: &[Change]) {
        self.by_kind.write(|by_kind| {
            for change in changes {
                by_kind[change.kind as usize]
                    .edit(change, |listeners| listeners.change(core, change.added));
            }
        });
    }

    /// Enters changes on `core` that count from `start` on. If the subscribers come from a `former` core, it gets the opposite
    /// changes. [`Directory::settle`] has to follow on each of these cores.
    pub(super) fn change_from(
        &self,
        start: &Start,
        core: ShardId,
        former: Option<ShardId>,
        changes: &[Change],
    ) {
        let enter = |listeners: &mut Listeners, core, added| {
            listeners.change(core, added);
            listeners.recent.get_or_insert_default().push_back(Recent {
                start: start.clone(),
                core,
                added,
            });
        };
        self.by_kind.write(|by_kind| {
            for change in changes {
                by_kind[change.kind as usize].edit(change, |listeners| {
                    enter(listeners, core, change.added);
                    if let Some(former) = former {
                        enter(listeners, former, -change.added);
                    }
                });
            }
        });
    }

    /// Forgets the state before changes, as all earlier messages have been looked up.
    pub(super) fn settle(&self, core: ShardId, changes: &[Change], position: MessagePosition) {
        self.by_kind.write(|by_kind| {
            for change in changes {
                let is_settled = |recent: &Recent| {
                    recent.core == core
                        && recent.added == change.added
                        && recent.start.fixed() == Some(position)
                };
                by_kind[change.kind as usize].edit(change, |listeners| {
                    let recent = listeners.recent.get_or_insert_default();
                    let index = recent.iter().position(is_settled);
                    recent.remove(index.expect("a change is settled once"));
                    if recent.is_empty() {
                        listeners.recent = None;
                    }
                });
            }
        });
    }

    /// Lets changes skip a core that is parked.
    pub(super) fn remove_reader(&self, core: ShardId) {
        self.by_kind.remove_reader(core);
    }

    /// True if a keyspace notification of the core `reader` could have recipients.
    pub(crate) fn has_global_names(&self, reader: ShardId) -> bool {
        self.by_kind.read(reader, |by_kind| {
            [Kind::Channel, Kind::Pattern]
                .into_iter()
                .any(|kind| !by_kind[kind as usize].listeners.is_empty())
        })
    }

    /// Finds the recipients of a message on `channel` at `position`, for the core `reader`.
    pub(super) fn audience(
        &self,
        reader: ShardId,
        scope: Scope,
        channel: &[u8],
        position: MessagePosition,
    ) -> Audience {
        let mut audience = Audience::default();
        self.by_kind.read(reader, |by_kind| {
            let channels = &by_kind[kind_of_channel(scope) as usize];
            if let Some(listeners) = channels.listeners.get(channel) {
                listeners.add_to(&mut audience, position);
            }
            if scope == Scope::Global {
                let names = &by_kind[Kind::Pattern as usize];
                for pattern in names.patterns.candidates(channel) {
                    if glob::matches(pattern, channel, Case::Exact)
                        && let Some(listeners) = names.listeners.get(pattern)
                    {
                        listeners.add_to(&mut audience, position);
                        // With a clone, all publishers would write to the pattern's count of references.
                        audience.patterns.push(Name::from(&pattern[..]));
                    }
                }
            }
        });
        if !audience.patterns.is_empty() {
            audience.cores.sort_unstable();
            audience.cores.dedup();
        }
        audience
    }

    /// Number of channels or patterns of this kind with subscribers.
    pub fn len(&self, kind: Kind) -> usize {
        self.by_kind
            .read_locked(|by_kind| by_kind[kind as usize].subscribed)
    }

    /// Number of clients that subscribed to exactly this channel or pattern.
    pub fn count(&self, kind: Kind, name: &[u8]) -> usize {
        self.by_kind.read_locked(|by_kind| {
            let names = &by_kind[kind as usize];
            names.listeners.get(name).map_or(0, Listeners::count)
        })
    }

    /// Sorted names of this kind that match `pattern`; all if it is None.
    pub fn list(&self, kind: Kind, pattern: Option<&[u8]>) -> Vec<Name> {
        let mut list = Vec::new();
        self.by_kind.read_locked(|by_kind| {
            for (name, listeners) in by_kind[kind as usize].listeners.iter() {
                if !listeners.cores.is_empty()
                    && pattern.is_none_or(|pattern| glob::matches(pattern, name, Case::Exact))
                {
                    list.push(name.clone());
                }
            }
        });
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

    const READER: ShardId = ShardId(0);

    fn at(time: u64) -> MessagePosition {
        position_at(Stamp(time))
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
        let directory = Directory::new(4);
        let add =
            |core, kind, name| directory.change_at_once(ShardId(core), &[change(kind, name, 1)]);
        add(0, Kind::Channel, b"news");
        add(2, Kind::Channel, b"news");
        add(2, Kind::Channel, b"news");
        add(1, Kind::Channel, b"other");
        add(2, Kind::Pattern, b"n*");
        add(3, Kind::Pattern, b"o*");
        add(3, Kind::ShardChannel, b"news");
        let audience = directory.audience(READER, Scope::Global, b"news", at(1));
        assert_eq!((audience.count, audience.patterns.len()), (4, 1));
        assert_eq!(
            Arc::strong_count(&audience.patterns[0]),
            1,
            "publishers share no count"
        );
        assert_eq!(audience.cores[..], [ShardId(0), ShardId(2)]);
        let audience = directory.audience(READER, Scope::Shard, b"news", at(1));
        assert_eq!((audience.count, audience.patterns.len()), (1, 0));
        let nobody = directory.audience(READER, Scope::Global, b"weather", at(1));
        assert_eq!(nobody, Audience::default());
    }

    #[test]
    fn names_are_removed_with_their_last_subscriber() {
        let directory = Directory::new(4);
        let channel = Kind::Channel;
        let add = |core, name, added| {
            directory.change_at_once(ShardId(core), &[change(channel, name, added)])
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
        assert!(!directory.has_global_names(READER));
    }

    #[test]
    fn a_late_lookup_finds_the_subscribers_of_its_position() {
        let directory = Directory::new(4);
        let core = ShardId(1);
        let [begin, end] = [1, -1].map(|added| [change(Kind::Channel, b"news", added)]);
        directory.change_from(&Start::At(at(10)), core, None, &begin);
        directory.change_from(&Start::At(at(20)), core, None, &end);
        let audience = |time| directory.audience(READER, Scope::Global, b"news", at(time));
        assert_eq!([5, 15, 25].map(|time| audience(time).count), [0, 1, 0]);
        assert_eq!(audience(15).cores[..], [core]);
        assert_eq!(directory.len(Kind::Channel), 0);
        assert!(directory.list(Kind::Channel, None).is_empty());
        directory.settle(core, &begin, at(10));
        assert_eq!(audience(15).count, 1);
        directory.settle(core, &end, at(20));
        assert!(!directory.has_global_names(READER));
    }
}
