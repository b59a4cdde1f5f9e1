//! Links: the keys that a blocked command needs together. Every core finds them in the [directory](super::link_directory), so a
//! write to one key locks the others, too, and serves the command under these locks ([`super::turns`]).
//!
//! ```text
//!   found nothing ──> into the directory ──> barrier to all cores ──> barrier to its own ──> second look, then into the queues
//! ```
//!
//! A command needs a link if its keys are in several partitions, wherever these are. A move within a partition has a local link, as
//! its element may unblock such a command. That link alone changes nothing for writes. The commands of one core share equal
//! links, so only the first of a queue's workers has to look twice. Other cores get no barrier if their writes take the link's
//! locks already. While one shard has all keys, links are only entered, for the time when the keys are spread.
//!
//! Invariants:
//! - A write that comes after a command's last look at its keys, and before its end, has the locks of the command's link.
//! - An outdated link costs unneeded locks, but never an element.

use std::sync::Arc;

use hashbrown::{HashMap, HashSet};

use super::CoreSet;
use super::block::{OpKind, ReplyTo};
use super::core::Core;
use super::link_directory::{LinkDirectory, Registration};
use super::lock_table::{ALL_TIED, LockKey, LockKeys};
use super::serving::waits_of;
use super::stamp::ShardId;
use super::transaction::Transaction;
use super::turns::Linked;
use crate::command::args::Args;
use crate::command::execute::{Positions, key_positions};
use crate::command::flags::Flags;
use crate::command::payload::Payload;
use crate::command::spec::{Command, Run};
use crate::command::table::{CommandId, table};
use crate::command::traits::Traits;
use crate::command::waits::BlockingKind;
use crate::key::placement::Placement;
use crate::shard::DbIndex;
use crate::shard::context::Caller;
use crate::shard::waiting::WaiterId;

/// Number of local links that a core keeps announced while none of its clients uses them.
const MOST_IDLE: usize = 256;

/// The shard and the lock of a key.
pub(super) type PlacedLock = (ShardId, LockKey);
pub(super) type Set<T> = HashSet<T, foldhash::fast::RandomState>;
type Map<K, V> = HashMap<K, V, foldhash::fast::RandomState>;

/// The keys of a blocking command.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Link {
    /// The keys on which it blocks, in ascending order.
    pub sources: LockKeys,
    /// The key to which it moves an element.
    pub target: Option<LockKey>,
    /// True if a shard serves it without a transaction under any placement.
    pub is_local: bool,
}

impl Link {
    pub(super) fn keys(&self) -> impl Iterator<Item = LockKey> {
        self.sources.iter().copied().chain(self.target)
    }

    pub(super) fn shards(&self, placement: &Placement) -> CoreSet {
        self.keys()
            .map(|key| placement.of_slot(key.slot()))
            .collect()
    }

    /// True if the command can't block without an entry in the directory.
    pub(super) fn is_needed(&self, placement: &Placement) -> bool {
        !self.is_local || self.target.is_some() && placement.partitioning().count() > 1
    }
}

/// The links as they concern a core's writes.
pub(super) struct Links {
    pub directory: Arc<LinkDirectory>,
    /// True if several shards have keys.
    pub is_spread: bool,
}

impl Links {
    /// True if no write needs further locks. Writes check only this in the common case.
    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        !self.is_spread || !self.directory.has_distant()
    }

    /// See [`LinkDirectory::leads_away`].
    pub(super) fn lead_away(&self, key: LockKey) -> bool {
        self.directory.leads_away(key)
    }
}

/// A link of a core's own clients.
struct Announcement {
    registration: Arc<Registration>,
    users: usize,
    /// The first command that was submitted after all cores knew the link. `None` until they do.
    known_from: Option<WaiterId>,
    /// The commands that look at their keys again as soon as all cores know it.
    pending: Vec<WaiterId>,
    /// Number of cores that have not answered.
    unanswered: usize,
}

/// The links of a core's own clients.
#[derive(Default)]
pub(super) struct Announcements {
    all: Map<Arc<Link>, Announcement>,
    /// Those without users, oldest first.
    idle: Vec<Arc<Link>>,
}

impl Announcements {
    /// The first command that was submitted after all cores knew `link`.
    pub(super) fn known_from(&self, link: &Link) -> Option<WaiterId> {
        self.all.get(link)?.known_from
    }

    /// Adds a user to a link. Returns false if this core does not have the link.
    pub(super) fn join(&mut self, link: &Link) -> bool {
        let Some(announcement) = self.all.get_mut(link) else {
            return false;
        };
        if announcement.users == 0
            && let Some(at) = self.idle.iter().rposition(|idle| **idle == *link)
        {
            self.idle.remove(at);
        }
        announcement.users += 1;
        true
    }

    /// Adds a link with its first user.
    fn add(&mut self, registration: Registration) -> &mut Announcement {
        let entry = self.all.entry(registration.link.clone());
        entry.or_insert(Announcement {
            registration: Arc::new(registration),
            users: 1,
            known_from: None,
            pending: Vec::new(),
            unanswered: 0,
        })
    }
}

/// The indices of the keys at which a command may unblock another one.
pub(super) fn filled_keys(row: &Command, args: &Args<'_>) -> Positions {
    if !row.flags.contains(Flags::WRITE) || row.has(Traits::UNBLOCKS_NOBODY) {
        return Positions::new();
    }
    let keys = key_positions(row.keys, args);
    match row.run {
        Run::Blocking(waits) if waits.kind == BlockingKind::Move => {
            keys.into_iter().skip(1).collect()
        }
        Run::Blocking(_) => Positions::new(),
        _ => keys,
    }
}

/// True if a command may change all keys, as SWAPDB and FLUSHALL do.
fn changes_all(row: &Command) -> bool {
    row.flags.contains(Flags::WRITE) && matches!(row.run, Run::EveryShard { .. })
}

impl Core {
    /// True if a blocked command of any core needs a transaction while the keys are spread.
    pub fn has_distant_links(&self) -> bool {
        self.participant.links.directory.has_distant()
    }

    pub(super) fn placed_lock(&self, key: &[u8]) -> PlacedLock {
        (self.placement().of_key(key), self.participant.lock_key(key))
    }

    /// True if a command may unblock another one that only a transaction can serve.
    #[inline]
    pub fn is_linked(&self, row: &Command, args: &Args<'_>) -> bool {
        self.has_links() && self.meets_link(row, args)
    }

    /// False if no command is linked.
    #[inline]
    pub fn has_links(&self) -> bool {
        !self.participant.links.is_empty()
    }

    #[inline(never)]
    fn meets_link(&self, row: &Command, args: &Args<'_>) -> bool {
        changes_all(row) || self.are_linked(&filled_keys(row, args), args)
    }

    /// As [`Core::is_linked`], for writes to the keys with these indices.
    pub(super) fn are_linked(&self, keys: &[usize], args: &Args<'_>) -> bool {
        let links = &self.participant.links;
        let leads_away = |at: &usize| links.lead_away(self.participant.lock_key(args.at(*at)));
        !links.is_empty() && keys.iter().any(leads_away)
    }

    /// Returns the additional locks that a transaction needs, and the shards on which it serves blocked clients.
    pub(super) fn links_behind(&self, transaction: &Transaction) -> Linked {
        if self.participant.links.is_empty() {
            return Linked::default();
        }
        let mut keys = Vec::new();
        for unit in &transaction.units {
            let Some(row) = unit.row() else { continue };
            // A command with invalid arguments has its reply already, and locks nothing.
            if changes_all(row) && unit.reply.is_empty() {
                let mut linked = Linked::default();
                linked.look_at(ShardId::first(self.placement.shards()));
                return linked;
            }
            let args = unit.args.as_args();
            let filled = filled_keys(row, &args).into_iter();
            keys.extend(filled.map(|at| self.participant.lock_key(args.at(at))));
        }
        self.links_behind_keys(&keys)
    }

    /// As [`Core::links_behind`], for writes to `keys`.
    pub(super) fn links_behind_keys(&self, keys: &[LockKey]) -> Linked {
        let mut linked = self.locks_behind(keys.to_vec(), false);
        if !linked.has_links() {
            return Linked::default();
        }
        linked.look_at(keys.iter().map(|key| self.placement.of_slot(key.slot())));
        linked
    }

    /// Finds the locks that a write to `keys` needs, these included.
    pub(super) fn locks_behind(&self, keys: Vec<LockKey>, is_script: bool) -> Linked {
        let links = &self.participant.links;
        let place = |key: &LockKey| (self.placement.of_slot(key.slot()), *key);
        if links.is_empty() || !keys.iter().any(|key| links.lead_away(*key)) {
            return Linked::of(keys.iter().map(place).collect(), None);
        }
        let Some(mut reached) = links.directory.follow(&keys, is_script) else {
            let wide = ShardId::first(self.placement.shards()).map(|shard| (shard, ALL_TIED));
            let locks = keys.iter().map(place).chain(wide).collect();
            return Linked::of(locks, Some(keys.into_iter().collect()));
        };
        reached.locks.sort_unstable();
        reached.locks.dedup();
        Linked::of(
            reached.locks.iter().map(place).collect(),
            Some(reached.filled),
        )
    }

    /// The keys of a blocking command.
    pub(super) fn link_of(&self, command: CommandId, args: &Args<'_>) -> Link {
        let row = table().row(command);
        let keys = key_positions(row.keys, args).into_iter();
        let mut sources: LockKeys = keys
            .map(|at| self.participant.lock_key(args.at(at)))
            .collect();
        let partition = |key: &LockKey| key.partition(self.placement.partitioning());
        // A move needs a transaction, too, if it may unblock a command that does.
        let is_local = sources
            .iter()
            .all(|key| partition(key) == partition(&sources[0]))
            && !self.is_linked(row, args);
        let moves = waits_of(command).is_some_and(|waits| waits.kind == BlockingKind::Move);
        let target = if moves { sources.pop() } else { None };
        sources.sort_unstable();
        sources.dedup();
        Link {
            sources,
            target,
            is_local,
        }
    }

    pub(super) fn register(&self, link: &Link) -> Registration {
        self.participant
            .links
            .directory
            .register(Arc::new(link.clone()))
    }

    /// Adds a user to a link that no write can have missed.
    pub(super) fn link_at_once(&mut self, link: &Link) {
        if !self.announcements.join(link) {
            let registration = self.register(link);
            registration.confirm();
            self.announcements.add(registration).known_from = Some(WaiterId(self.next_waiter));
        }
    }

    /// Adds a user to a link that not all cores know yet. The first user sends the barriers.
    pub(super) fn announce(&mut self, id: WaiterId, link: &Link) {
        if let Some(announcement) = self.announcements.all.get_mut(link) {
            announcement.users += 1;
            return announcement.pending.push(id);
        }
        let registration = self.register(link);
        let announcement = self.announcements.add(registration);
        announcement.pending.push(id);
        if announcement.registration.is_respected {
            return self.send_own_barrier(id);
        }
        announcement.unanswered = self.active.len();
        let cores = self.active.clone().into_members();
        self.send_to_shards(cores, OpKind::LinkBarrier(id), ReplyTo::Waiter(id));
    }

    /// After this barrier, the core's logical time is later than all writes that have missed the link.
    fn send_own_barrier(&mut self, id: WaiterId) {
        self.send_to_shards([self.me()], OpKind::LinkBarrier(id), ReplyTo::Waiter(id));
    }

    /// Counts an answer to the barriers that `id` has sent. Returns the commands that can look at their keys now.
    pub(super) fn confirm(&mut self, id: WaiterId) -> Vec<WaiterId> {
        let Some(announcement) = self.announcements.all.get_mut(&self.waits[&id].link) else {
            return Vec::new();
        };
        if announcement.unanswered == 0 {
            announcement.registration.confirm();
            announcement.known_from = Some(WaiterId(self.next_waiter));
            return std::mem::take(&mut announcement.pending);
        }
        announcement.unanswered -= 1;
        if announcement.unanswered == 0 {
            self.send_own_barrier(id);
        }
        Vec::new()
    }

    /// Removes a user of a link. A local link stays for the next command, as it costs writes nothing.
    pub(super) fn unlink(&mut self, link: &Link) {
        let Announcements { all, idle } = &mut self.announcements;
        let Some(announcement) = all.get_mut(link) else {
            return;
        };
        announcement.users -= 1;
        if announcement.users > 0 {
            return;
        }
        if self.placement.shards() == 1 {
            all.remove(link);
        } else if link.is_local {
            idle.push(announcement.registration.link.clone());
            if idle.len() > MOST_IDLE {
                all.remove(&idle.remove(0));
            }
        } else if let Some(ended) = all.remove(link) {
            // A shard may not have reached the end of the command yet. Until then the writes of its own clients need the link.
            self.requests.begin();
            for shard in link.shards(&self.placement).iter() {
                let block = &mut self.requests[shard];
                let words = std::iter::empty();
                block.push(
                    OpKind::Unlink,
                    DbIndex(0),
                    Caller::default(),
                    ReplyTo::Nobody,
                    words,
                );
                block.attach(Payload::Link(ended.registration.clone()));
            }
        }
    }
}
