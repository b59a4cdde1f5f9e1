//! Consumer groups: the last delivered id, and the entries that were delivered but not acknowledged.
//!
//! Invariant: an id is pending in the group for a consumer exactly if it is in that consumer's own set, and in no other
//! consumer's. An entry that XNACK has released is pending for no consumer, and counts as delivered at the time 0.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use super::consumer::{ConsumerNumber, Consumers};
use super::id::StreamId;
use super::id_map::IdMap;
use crate::memory::Allocated;
use crate::table::size_class::tree_bytes;
use crate::time::UnixMillis;

/// Entry that was delivered and is not acknowledged.
#[derive(Clone, Copy, Debug)]
pub struct Pending {
    /// Time of the last delivery.
    pub delivered: UnixMillis,
    /// Number of deliveries of the entry.
    pub deliveries: u64,
    consumer: ConsumerNumber,
    /// Orders the deliveries of one millisecond, and the releases. It wraps around.
    turn: u32,
}

/// Greatest number of deliveries.
pub const MOST_DELIVERIES: u64 = i64::MAX as u64;

/// Sort key of a pending entry: released ones first, then by the time of delivery.
type IdleRank = (bool, UnixMillis, u32, StreamId);

impl Pending {
    /// True if no consumer owns the entry.
    pub fn is_released(&self) -> bool {
        self.consumer == ConsumerNumber::NOBODY
    }

    /// True if the entry is released, or was not delivered for at least `least` milliseconds.
    pub fn is_idle_for(&self, least: i64, now: UnixMillis) -> bool {
        least == 0 || self.is_released() || self.idle(now) >= least
    }

    fn rank(&self, id: StreamId) -> IdleRank {
        (!self.is_released(), self.delivered, self.turn, id)
    }

    /// Time since the last delivery in milliseconds.
    pub fn idle(&self, now: UnixMillis) -> i64 {
        now.0.saturating_sub(self.delivered.0)
    }
}

/// Change of the delivery counter when an entry is claimed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deliveries {
    /// Increments the counter.
    Count,
    /// Keeps the counter.
    Keep,
    /// Sets the counter to this number.
    Set(u64),
}

/// What a read changes in a group besides its pending entries.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    last_delivered: StreamId,
    entries_read: Option<u64>,
    /// The times at which the consumer was seen and active, if it exists.
    consumer: Option<(UnixMillis, Option<UnixMillis>)>,
}

/// Consumer group.
#[derive(Clone, Debug)]
pub struct Group {
    name: Box<[u8]>,
    /// Greatest id that was delivered to any consumer.
    pub last_delivered: StreamId,
    /// Number of entries, counted from the first one ever added, that the group has read. None if it cannot be
    /// determined.
    pub entries_read: Option<u64>,
    pending: IdMap<Pending>,
    consumers: Consumers,
    /// Index of the pending entries. It is built at its first use, so other groups don't pay for it.
    by_idle: OnceLock<BTreeSet<IdleRank>>,
    /// True if `by_idle` counts in the group's memory. A read builds it, but the count may only change in a write.
    counts_index: bool,
    /// The last turn that a pending entry got.
    turn: u32,
}

impl Allocated for Pending {
    fn allocated(&self) -> usize {
        0
    }
}

impl Allocated for Group {
    #[inline]
    fn allocated(&self) -> usize {
        let indexed = if self.counts_index {
            self.pending.len()
        } else {
            0
        };
        // A pending entry also has its ID at its consumer.
        size_of::<Group>()
            + tree_bytes::<IdleRank>(indexed)
            + self.name.len()
            + self.pending.allocated()
            + self.pending.len() * size_of::<StreamId>()
            + self.consumers.len() * IdMap::<()>::CHUNK_BYTES
            + self.consumers.allocated()
    }
}

impl Group {
    /// Creates a group without consumers.
    pub fn new(name: &[u8], last_delivered: StreamId, entries_read: Option<u64>) -> Group {
        Group {
            name: name.into(),
            last_delivered,
            entries_read,
            pending: IdMap::default(),
            consumers: Consumers::default(),
            by_idle: OnceLock::new(),
            counts_index: false,
            turn: 0,
        }
    }

    /// Returns a copy that shares the pending entries until they change.
    pub(super) fn share(&mut self) -> Group {
        self.pending.share();
        Group {
            pending: self.pending.clone(),
            consumers: self.consumers.share(),
            turn: self.turn,
            ..Group::new(&self.name, self.last_delivered, self.entries_read)
        }
    }

    /// Returns the name.
    pub fn name(&self) -> &[u8] {
        &self.name
    }

    /// Returns all entries that were delivered and are not acknowledged.
    pub fn pending(&self) -> &IdMap<Pending> {
        &self.pending
    }

    /// Returns the consumers.
    pub fn consumers(&self) -> &Consumers {
        &self.consumers
    }

    /// Returns the name of the consumer for which an entry is pending; it is empty for a released entry.
    pub fn owner(&self, pending: &Pending) -> &[u8] {
        match pending.is_released() {
            true => b"",
            false => self.consumers.at(pending.consumer).name(),
        }
    }

    /// Iterates over the pending entries, from the one that has been idle for longest.
    pub fn longest_idle(&self) -> impl Iterator<Item = (StreamId, &Pending)> {
        let build = || {
            self.pending
                .iter()
                .map(|(id, pending)| pending.rank(id))
                .collect()
        };
        let ranks = self.by_idle.get_or_init(build).iter();
        ranks.map(|(.., id)| {
            (
                *id,
                self.pending
                    .get(*id)
                    .expect("the index has pending entries"),
            )
        })
    }

    /// Number of released entries.
    pub fn released_len(&self) -> usize {
        let owned = self.consumers.iter().map(|consumer| consumer.pending.len());
        self.pending.len() - owned.sum::<usize>()
    }

    /// The numbers that order the deliveries of one millisecond. Snapshots don't have them.
    pub fn turns(&self) -> impl Iterator<Item = u32> {
        std::iter::once(self.turn).chain(self.pending.iter().map(|(_, pending)| pending.turn))
    }

    /// Takes the [`Group::turns`] of an equal group. Invariant: this one was just loaded. `None` if there are too few.
    pub fn set_turns(&mut self, turns: &mut impl Iterator<Item = u32>) -> Option<()> {
        self.turn = turns.next()?;
        let mut next = self.pending.first();
        while let Some(place) = next {
            self.pending.at_mut(place).turn = turns.next()?;
            next = self.pending.next(place);
        }
        Some(())
    }

    /// Returns the released entries in the order of their release.
    pub fn released(&self) -> Vec<StreamId> {
        let released = self
            .pending
            .iter()
            .filter(|(_, pending)| pending.is_released());
        let mut turns: Vec<_> = released
            .take(self.released_len())
            .map(|(id, pending)| (pending.turn, id))
            .collect();
        turns.sort_unstable();
        turns.into_iter().map(|(_, id)| id).collect()
    }

    /// Makes an entry pending for no consumer.
    pub fn release(&mut self, id: StreamId, deliveries: u64) {
        self.assign(id, ConsumerNumber::NOBODY, UnixMillis(0), deliveries);
    }

    #[inline]
    fn assign(
        &mut self,
        id: StreamId,
        consumer: ConsumerNumber,
        delivered: UnixMillis,
        deliveries: u64,
    ) -> Pending {
        self.turn = self.turn.wrapping_add(1);
        let pending = Pending {
            delivered,
            deliveries,
            consumer,
            turn: self.turn,
        };
        self.store(id, pending);
        pending
    }

    #[inline]
    fn store(&mut self, id: StreamId, pending: Pending) {
        let old = self.pending.insert(id, pending);
        self.reindex(id, old, Some(pending));
        if old.map(|old| old.consumer) == Some(pending.consumer) {
            return;
        }
        if let Some(old) = old.filter(|old| !old.is_released()) {
            self.consumers.at_mut(old.consumer).pending.remove(id);
        }
        if !pending.is_released() {
            self.consumers
                .at_mut(pending.consumer)
                .pending
                .insert(id, ());
        }
    }

    #[inline]
    fn reindex(&mut self, id: StreamId, old: Option<Pending>, new: Option<Pending>) {
        if let Some(index) = self.by_idle.get_mut() {
            self.counts_index = true;
            if let Some(old) = old {
                index.remove(&old.rank(id));
            }
            index.extend(new.map(|new| new.rank(id)));
        }
    }

    pub(super) fn consumers_mut(&mut self) -> &mut Consumers {
        &mut self.consumers
    }

    /// Creates a consumer. Returns None if the name is taken.
    pub fn create_consumer(&mut self, name: &[u8], now: UnixMillis) -> Option<ConsumerNumber> {
        self.consumers.create(name, now)
    }

    /// Returns the consumer that sends a request at `now`, creating it if necessary. Also returns true if it was
    /// created.
    pub fn visit(&mut self, name: &[u8], now: UnixMillis) -> (ConsumerNumber, bool) {
        self.counts_index = self.by_idle.get().is_some();
        match self.consumers.find(name) {
            Some(number) => {
                self.consumers.at_mut(number).seen = now;
                (number, false)
            }
            None => {
                let number = self.consumers.create(name, now);
                (number.expect("the name was not found"), true)
            }
        }
    }

    /// Removes a consumer together with its pending entries. Returns their number, or None if there is no such
    /// consumer.
    pub fn remove_consumer(&mut self, name: &[u8]) -> Option<usize> {
        let consumer = self.consumers.remove(name)?;
        for (id, ()) in consumer.pending.iter() {
            let old = self.pending.remove(id);
            self.reindex(id, old, None);
        }
        Some(consumer.pending.len())
    }

    /// Records the delivery of a new entry to a consumer. The entry can be pending already if the group's last
    /// delivered id was set back.
    #[inline]
    pub fn deliver(&mut self, id: StreamId, consumer: ConsumerNumber, now: UnixMillis) -> Pending {
        self.consumers.at_mut(consumer).active = Some(now);
        self.assign(id, consumer, now, 1)
    }

    /// Records that a consumer has read one of its pending entries again.
    pub fn deliver_again(&mut self, id: StreamId, now: UnixMillis) {
        if let Some(pending) = self.pending.get_mut(id) {
            let old = *pending;
            self.turn = self.turn.wrapping_add(1);
            (pending.delivered, pending.turn) = (now, self.turn);
            pending.deliveries = one_more(old.deliveries);
            let new = *pending;
            self.reindex(id, Some(old), Some(new));
        }
    }

    /// Makes an entry pending for `consumer`, taking it from its previous consumer. Returns the new state.
    pub fn claim(
        &mut self,
        id: StreamId,
        consumer: ConsumerNumber,
        delivered: UnixMillis,
        deliveries: Deliveries,
        now: UnixMillis,
    ) -> Pending {
        let before = self.pending.get(id).map_or(1, |old| old.deliveries);
        let deliveries = match deliveries {
            Deliveries::Count => one_more(before),
            Deliveries::Keep => before,
            Deliveries::Set(count) => count,
        };
        self.consumers.at_mut(consumer).active = Some(now);
        self.assign(id, consumer, delivered, deliveries)
    }

    /// Removes an entry from the pending ones. Returns its last state if it was pending.
    pub fn acknowledge(&mut self, id: StreamId) -> Option<Pending> {
        let pending = self.pending.remove(id)?;
        self.reindex(id, Some(pending), None);
        if !pending.is_released() {
            self.consumers.at_mut(pending.consumer).pending.remove(id);
        }
        Some(pending)
    }

    /// Returns the position of the group and the times of a consumer.
    pub fn progress(&self, consumer: &[u8]) -> Progress {
        let consumer = self.consumers.find(consumer);
        let consumer = consumer.map(|number| self.consumers.at(number));
        Progress {
            last_delivered: self.last_delivered,
            entries_read: self.entries_read,
            consumer: consumer.map(|consumer| (consumer.seen, consumer.active)),
        }
    }

    /// Returns to an earlier [`Group::progress`]. Removes or creates the consumer if necessary.
    pub fn restore_progress(&mut self, consumer: &[u8], progress: Progress) {
        self.last_delivered = progress.last_delivered;
        self.entries_read = progress.entries_read;
        if let Some((seen, _)) = progress.consumer {
            self.consumers.create(consumer, seen);
        }
        match progress.consumer.zip(self.consumers.find(consumer)) {
            Some((times, number)) => {
                let consumer = self.consumers.at_mut(number);
                (consumer.seen, consumer.active) = times;
            }
            None => drop(self.remove_consumer(consumer)),
        }
    }

    /// Returns an entry to an earlier state. Invariant: its consumer of that time still has its number.
    pub fn restore_pending(&mut self, id: StreamId, pending: Option<Pending>) {
        self.acknowledge(id);
        if let Some(pending) = pending {
            self.store(id, pending);
        }
    }
}

fn one_more(deliveries: u64) -> u64 {
    deliveries.saturating_add(1).min(MOST_DELIVERIES)
}
