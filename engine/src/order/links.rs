//! Links: the keys that a blocked command needs together. Every core knows them, so a write to one key locks the others,
//! too, and serves the command under these locks ([`super::turns`]).
//!
//! ```text
//!   found nothing ──> Link to all cores ──> all have answered ──> second look, then into the queues
//! ```
//!
//! A command needs a link if its keys are on several shards. A move within one of several shards has one, too, as its
//! element may unblock such a command. That link alone changes nothing for writes. The commands of one core share equal
//! links, so only the first of a queue's workers has to look twice.
//!
//! Invariants:
//! - Every core knows of a link before the linked command looks at its keys for the last time, and until it has ended.
//! - An outdated link costs unneeded locks, but never an element.

use crate::ordered::OrderedMap;
use std::sync::Arc;

use hashbrown::{HashMap, HashSet};

use super::block::{OpKind, ReplyTo};
use super::core::Core;
use super::lock_table::LockKey;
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
use crate::shard::DbIndex;
use crate::shard::context::Caller;
use crate::shard::waiting::WaiterId;

/// Number of links within one shard that a core keeps announced while none of its clients uses them.
const MOST_IDLE: usize = 256;

/// The shard and the lock of a key.
pub(super) type PlacedLock = (ShardId, LockKey);
pub(super) type Set<T> = HashSet<T, foldhash::fast::RandomState>;
type Map<K, V> = HashMap<K, V, foldhash::fast::RandomState>;

/// The keys of a blocked command.
#[derive(Debug, PartialEq, Eq, Hash)]
pub struct Link {
    /// The keys on which it is blocked, in ascending order.
    pub(super) sources: Vec<PlacedLock>,
    /// The key to which it moves an element.
    target: Option<PlacedLock>,
    /// True if its shard serves it without a transaction.
    is_local: bool,
}

struct Known {
    number: u64,
    /// Number of cores that have announced the link.
    homes: usize,
}

/// The links of all cores.
#[derive(Default)]
pub(super) struct Links {
    known: Map<Arc<Link>, Known>,
    by_source: Map<LockKey, OrderedMap<u64, Arc<Link>>>,
    /// Number of links that are not local.
    distant: usize,
    next: u64,
}

impl Links {
    /// True if no write needs further locks. Writes check only this in the common case.
    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.distant == 0
    }

    pub(super) fn add(&mut self, link: Arc<Link>) {
        if let Some(known) = self.known.get_mut(&link) {
            known.homes += 1;
            return;
        }
        let number = self.next;
        self.next += 1;
        self.distant += usize::from(!link.is_local);
        for (_, source) in &link.sources {
            let links = self.by_source.entry(*source).or_default();
            links.insert(number, link.clone());
        }
        self.known.insert(link, Known { number, homes: 1 });
    }

    pub(super) fn remove(&mut self, link: &Arc<Link>) {
        let Some(known) = self.known.get_mut(link) else {
            return;
        };
        known.homes -= 1;
        if known.homes > 0 {
            return;
        }
        for (_, source) in &link.sources {
            if let Some(links) = self.by_source.get_mut(source) {
                links.remove(&known.number);
                if links.is_empty() {
                    self.by_source.remove(source);
                }
            }
        }
        self.distant -= usize::from(!link.is_local);
        self.known.remove(link);
    }

    /// True if a write to `key` may unblock a command that only a transaction can serve, directly or through moves.
    pub(super) fn lead_away(&self, key: LockKey) -> bool {
        if !self.by_source.contains_key(&key) {
            return false;
        }
        let (mut open, mut seen) = (vec![key], Set::default());
        while let Some(key) = open.pop() {
            for (_, link) in self.by_source.get(&key).into_iter().flatten() {
                if !link.is_local {
                    return true;
                }
                let target = link.target.map(|(_, target)| target);
                open.extend(target.filter(|target| seen.insert(*target)));
            }
        }
        false
    }

    /// Finds the locks that a write to `keys` needs, these included: it unblocks a command, which may fill its target, which
    /// may unblock the next command. A script may write to any key that it has locked, declared or not.
    pub(super) fn behind(&self, keys: Vec<PlacedLock>, is_script: bool) -> Linked {
        if self.is_empty() || !keys.iter().any(|(_, key)| self.lead_away(*key)) {
            return Linked::of(keys, None);
        }
        let (mut filled, mut followed) = (Set::default(), Set::default());
        let (mut locks, mut open) = (keys.clone(), keys);
        while let Some((_, key)) = open.pop() {
            let links = self.by_source.get(&key);
            let is_new = filled.insert(key);
            for (number, link) in links.filter(|_| is_new).into_iter().flatten() {
                if followed.insert(*number) {
                    locks.extend(link.sources.iter().chain(&link.target));
                    open.extend(link.target);
                    if is_script {
                        open.extend(&link.sources);
                    }
                }
            }
        }
        locks.sort_unstable();
        locks.dedup();
        Linked::of(locks, Some(filled))
    }
}

/// A link that a core has sent to all.
#[derive(Default)]
struct Announcement {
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
    pub(super) fn known_from(&self, link: &Arc<Link>) -> Option<WaiterId> {
        self.all.get(link)?.known_from
    }

    /// Adds a user of a link that all cores know, or learn without a message. Returns true if they have to learn it.
    pub(super) fn join(&mut self, link: &Arc<Link>) -> bool {
        let announcement = self.all.entry(link.clone()).or_default();
        if announcement.users == 0
            && let Some(at) = self.idle.iter().rposition(|idle| idle == link)
        {
            self.idle.remove(at);
        }
        announcement.users += 1;
        let is_new = announcement.known_from.is_none();
        announcement.known_from.get_or_insert(WaiterId(0));
        is_new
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
    pub(super) fn placed_lock(&self, key: &[u8]) -> PlacedLock {
        (self.placement().of_key(key), self.participant.lock_key(key))
    }

    /// True if a command may unblock another one that only a transaction can serve.
    #[inline]
    pub(super) fn is_linked(&self, row: &Command, args: &Args<'_>) -> bool {
        !self.participant.links.is_empty() && self.meets_link(row, args)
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
            keys.extend(filled.map(|at| self.placed_lock(args.at(at))));
        }
        self.links_behind_keys(&keys)
    }

    /// As [`Core::links_behind`], for writes to `keys`.
    pub(super) fn links_behind_keys(&self, keys: &[PlacedLock]) -> Linked {
        let mut linked = self.participant.links.behind(keys.to_vec(), false);
        if !linked.has_links() {
            return Linked::default();
        }
        linked.look_at(keys.iter().map(|(shard, _)| *shard));
        linked
    }

    /// The link that a command needs in order to block, if it needs one.
    pub(super) fn link_of(
        &self,
        command: CommandId,
        args: &Args<'_>,
        is_local: bool,
    ) -> Option<Arc<Link>> {
        let moves = waits_of(command)?.kind == BlockingKind::Move;
        if is_local && (!moves || self.placement.shards() == 1) {
            return None;
        }
        let keys = key_positions(table().row(command).keys, args).into_iter();
        let mut sources: Vec<_> = keys.map(|at| self.placed_lock(args.at(at))).collect();
        let target = sources.pop_if(|_| moves);
        sources.sort_unstable();
        sources.dedup();
        Some(Arc::new(Link {
            sources,
            target,
            is_local,
        }))
    }

    /// Adds a user to a link that not all cores know yet. The first user sends it to them.
    pub(super) fn announce(&mut self, id: WaiterId, link: &Arc<Link>) {
        let announcement = self.announcements.all.entry(link.clone()).or_default();
        announcement.users += 1;
        announcement.pending.push(id);
        if announcement.users == 1 {
            announcement.unanswered = self.active.iter().count();
            self.send_link(link, OpKind::Link(id), ReplyTo::Waiter(id));
        }
    }

    /// Counts an answer to the announcement that `id` has sent. Returns the commands that can look at their keys now.
    pub(super) fn confirm(&mut self, id: WaiterId, link: &Arc<Link>) -> Vec<WaiterId> {
        let Some(announcement) = self.announcements.all.get_mut(link) else {
            return Vec::new();
        };
        if announcement.unanswered == 0 {
            announcement.known_from = Some(WaiterId(self.next_waiter));
            return std::mem::take(&mut announcement.pending);
        }
        announcement.unanswered -= 1;
        if announcement.unanswered == 0 {
            self.send_to_shards(&[self.me()], OpKind::LinkBarrier(id), ReplyTo::Waiter(id));
        }
        Vec::new()
    }

    /// Removes a user of a link. A local link stays for the next command, as it costs writes nothing.
    pub(super) fn unlink(&mut self, mut link: Arc<Link>) {
        let Announcements { all, idle } = &mut self.announcements;
        let Some(announcement) = all.get_mut(&link) else {
            return;
        };
        announcement.users -= 1;
        if announcement.users > 0 {
            return;
        }
        if link.is_local {
            idle.push(link);
            if idle.len() <= MOST_IDLE {
                return;
            }
            link = idle.remove(0);
        }
        all.remove(&link);
        self.send_link(&link, OpKind::Unlink, ReplyTo::Nobody);
    }

    fn send_link(&mut self, link: &Arc<Link>, kind: OpKind, reply_to: ReplyTo) {
        self.requests.begin();
        for core in self.active.iter() {
            let (block, words) = (&mut self.requests[core], std::iter::empty());
            block.push(kind, DbIndex(0), Caller::default(), reply_to, words);
            block.attach(Payload::Link(link.clone()));
        }
    }
}
