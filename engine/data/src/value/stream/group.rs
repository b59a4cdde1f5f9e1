//! Consumer groups: the last delivered id, and the entries that were delivered but not acknowledged.
//!
//! Invariant: an id is pending in the group for a consumer exactly if it is in that consumer's own set, and in no other
//! consumer's.

use super::consumer::{Consumer, ConsumerNumber, Consumers};
use super::id::StreamId;
use super::id_map::IdMap;
use crate::time::UnixMillis;

/// Entry that was delivered and is not acknowledged.
#[derive(Clone, Copy, Debug)]
pub struct Pending {
    /// Time of the last delivery.
    pub delivered: UnixMillis,
    /// Number of deliveries of the entry.
    pub deliveries: u64,
    consumer: ConsumerNumber,
}

impl Pending {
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

    /// Returns the consumer for which an entry is pending.
    pub fn owner(&self, pending: &Pending) -> &Consumer {
        self.consumers.at(pending.consumer)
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
            self.pending.remove(id);
        }
        Some(consumer.pending.len())
    }

    /// Records the delivery of a new entry to a consumer. The entry can be pending already if the group's last
    /// delivered id was set back.
    #[inline]
    pub fn deliver(&mut self, id: StreamId, consumer: ConsumerNumber, now: UnixMillis) -> &Pending {
        let pending = Pending {
            delivered: now,
            deliveries: 1,
            consumer,
        };
        if let Some(old) = self.pending.insert(id, pending) {
            self.consumers.at_mut(old.consumer).pending.remove(id);
        }
        let consumer = self.consumers.at_mut(consumer);
        consumer.pending.insert(id, ());
        consumer.active = Some(now);
        self.pending.get(id).expect("it was just put there")
    }

    /// Records that a consumer has read one of its pending entries again.
    pub fn deliver_again(&mut self, id: StreamId, now: UnixMillis) {
        if let Some(pending) = self.pending.get_mut(id) {
            pending.delivered = now;
            pending.deliveries += 1;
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
        let old = self.pending.get(id).copied();
        let before = old.map_or(1, |old| old.deliveries);
        let pending = Pending {
            delivered,
            deliveries: match deliveries {
                Deliveries::Count => before.saturating_add(1),
                Deliveries::Keep => before,
                Deliveries::Set(count) => count,
            },
            consumer,
        };
        self.pending.insert(id, pending);
        if old.map(|old| old.consumer) != Some(consumer) {
            if let Some(old) = old {
                self.consumers.at_mut(old.consumer).pending.remove(id);
            }
            self.consumers.at_mut(consumer).pending.insert(id, ());
        }
        self.consumers.at_mut(consumer).active = Some(now);
        pending
    }

    /// Removes an entry from the pending ones. Returns its last state if it was pending.
    pub fn acknowledge(&mut self, id: StreamId) -> Option<Pending> {
        let pending = self.pending.remove(id)?;
        self.consumers.at_mut(pending.consumer).pending.remove(id);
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

    /// Returns to an earlier [`Group::progress`]. Removes the consumer if it did not exist then.
    pub fn restore_progress(&mut self, consumer: &[u8], progress: Progress) {
        self.last_delivered = progress.last_delivered;
        self.entries_read = progress.entries_read;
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
            self.pending.insert(id, pending);
            let consumer = self.consumers.at_mut(pending.consumer);
            consumer.pending.insert(id, ());
        }
    }

    /// Memory in bytes, including the group itself.
    pub fn allocated(&self) -> usize {
        size_of::<Group>() + self.name.len() + self.pending.allocated() + self.consumers.allocated()
    }
}
