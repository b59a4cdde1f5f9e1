//! Consumers of a group: their names, times of activity, and pending entries.
//!
//! Invariant: `order` contains the numbers of all consumers, sorted by name. A consumer keeps its number until it is
//! removed.

use super::id_map::IdMap;
use crate::time::UnixMillis;

/// Consumer of a group.
#[derive(Clone, Debug)]
pub struct Consumer {
    name: Box<[u8]>,
    /// Time of its last request.
    pub seen: UnixMillis,
    /// Time of the last request that returned entries to it, if there was one.
    pub active: Option<UnixMillis>,
    /// Ids that were delivered to it and are not acknowledged. Their details are in the group's map.
    pub pending: IdMap<()>,
}

/// Number that identifies a consumer within its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConsumerNumber(u32);

impl ConsumerNumber {
    /// The owner of a released entry.
    pub(super) const NOBODY: ConsumerNumber = ConsumerNumber(u32::MAX);
}

/// All consumers of a group.
#[derive(Clone, Debug, Default)]
pub struct Consumers {
    /// Length of all names in bytes.
    name_bytes: usize,
    slots: Vec<Option<Consumer>>,
    /// The empty slots. The last is used first, so a consumer gets its number back when changes are undone in reverse order.
    free: Vec<ConsumerNumber>,
    order: Vec<ConsumerNumber>,
}

impl Consumer {
    /// Returns the name.
    pub fn name(&self) -> &[u8] {
        &self.name
    }
}

impl Consumers {
    /// Number of consumers.
    pub fn len(&self) -> usize {
        self.order.len()
    }

    /// True if there are no consumers.
    pub fn is_empty(&self) -> bool {
        self.order.is_empty()
    }

    fn search(&self, name: &[u8]) -> Result<usize, usize> {
        self.order
            .binary_search_by(|number| self.at(*number).name().cmp(name))
    }

    /// Returns the number of the consumer with this name.
    pub fn find(&self, name: &[u8]) -> Option<ConsumerNumber> {
        self.search(name).ok().map(|index| self.order[index])
    }

    /// Returns the consumer with this number. Invariant: it belongs to this group and was not removed.
    #[inline]
    pub fn at(&self, number: ConsumerNumber) -> &Consumer {
        self.slots[number.0 as usize]
            .as_ref()
            .expect("a number in use has its consumer")
    }

    /// Like [`Consumers::at`], for changes.
    #[inline]
    pub fn at_mut(&mut self, number: ConsumerNumber) -> &mut Consumer {
        self.slots[number.0 as usize]
            .as_mut()
            .expect("a number in use has its consumer")
    }

    /// Creates a consumer. Returns None if the name is taken.
    pub fn create(&mut self, name: &[u8], now: UnixMillis) -> Option<ConsumerNumber> {
        let Err(index) = self.search(name) else {
            return None;
        };
        let slot = match self.free.pop() {
            Some(free) => free.0 as usize,
            None => {
                // Many groups have one consumer, and a vector would begin with room for four.
                self.slots.reserve_exact(usize::from(self.slots.is_empty()));
                self.slots.push(None);
                self.slots.len() - 1
            }
        };
        self.slots[slot] = Some(Consumer {
            name: name.into(),
            seen: now,
            active: None,
            pending: IdMap::default(),
        });
        let number = ConsumerNumber(slot as u32);
        self.name_bytes += name.len();
        self.order.insert(index, number);
        Some(number)
    }

    /// Removes a consumer and returns it.
    pub fn remove(&mut self, name: &[u8]) -> Option<Consumer> {
        let index = self.search(name).ok()?;
        self.name_bytes -= name.len();
        let number = self.order.remove(index);
        self.free.push(number);
        self.slots[number.0 as usize].take()
    }

    /// Returns a copy that shares the pending IDs.
    pub(super) fn share(&mut self) -> Consumers {
        for consumer in self.slots.iter_mut().flatten() {
            consumer.pending.share();
        }
        self.clone()
    }

    /// Iterates over all consumers, ordered by name.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Consumer> {
        self.order.iter().map(|number| self.at(*number))
    }

    /// Heap memory in bytes, without the pending IDs.
    pub fn allocated(&self) -> usize {
        self.slots.capacity() * size_of::<Option<Consumer>>()
            + (self.order.capacity() + self.free.capacity()) * size_of::<ConsumerNumber>()
            + self.name_bytes
    }
}
