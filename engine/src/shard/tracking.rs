//! Client-side caching (CLIENT TRACKING): the keys that connections have read on this shard, the prefixes that they
//! subscribed to, and the invalidations that the server has not sent yet.
//!
//! Invariant: a read is recorded while its command runs, so no later write to the key is missed. As in Redis, a key
//! counts as the same in all databases, which at worst causes needless invalidations.

use crate::ordered::ColdSort;
use std::collections::{BTreeMap, btree_map};
use std::hash::BuildHasher;

use crate::key::partition::{ByPartition, Partition, Partitioning};

/// A connection: its core, and its number there, which is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Origin {
    /// The core that serves the connection.
    pub core: u16,
    /// The connection's number on that core.
    pub connection: u64,
}

/// An invalidation for clients that cache keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Invalidation {
    /// A key has changed.
    Key {
        /// The key.
        key: Box<[u8]>,
        /// The connections that have read it, sorted.
        readers: Vec<Origin>,
        /// The connection that has changed it, if it was one.
        writer: Option<Origin>,
    },
    /// A whole database was emptied. Every shard of the process reports it.
    Everything,
}

/// Changed keys with a subscribed prefix. The value is the connection that has changed the key, if it was only one.
pub type Broadcast = BTreeMap<Box<[u8]>, Option<Origin>>;

/// Number of readers from which a key is checked for closed ones.
const CROWDED_FROM: usize = 8;
/// Most keys that wait for this check. Further ones are checked when their lists grow again.
const MAX_CROWDED_KEYS: usize = 16_384;

struct TrackedKey {
    key: Box<[u8]>,
    /// Sorted, and never empty.
    readers: Vec<Origin>,
}

/// The tracked keys of a partition.
#[derive(Default)]
struct Readers {
    /// A tree, as a hash table would stop all clients whenever it grows.
    by_hash: BTreeMap<u64, TrackedKey>,
    hasher: foldhash::fast::RandomState,
    /// The hash at which eviction goes on. With a fixed start it would take the same keys again as soon as they are read.
    cursor: u64,
    /// Number of pairs of a key and a reader.
    items: usize,
}

impl Readers {
    fn find(&mut self, key: &[u8]) -> Option<btree_map::OccupiedEntry<'_, u64, TrackedKey>> {
        match self.by_hash.entry(self.hasher.hash_one(key)) {
            btree_map::Entry::Occupied(entry) if *entry.get().key == *key => Some(entry),
            _ => None,
        }
    }

    fn evict(&mut self) -> Option<TrackedKey> {
        let next = self.by_hash.range(self.cursor..).next();
        let hash = *next.or_else(|| self.by_hash.first_key_value())?.0;
        self.cursor = hash.wrapping_add(1);
        self.by_hash.remove(&hash)
    }
}

/// Tracked keys and prefixes of a shard, with unsent invalidations.
#[derive(Default)]
pub struct TrackTable {
    readers: ByPartition<Readers>,
    /// The keys from before a flush, which are freed in slices.
    garbage: Vec<btree_map::IntoIter<u64, TrackedKey>>,
    /// Sum of [`Readers::items`].
    items: usize,
    /// Number of keys in all partitions.
    keys: usize,
    /// The number of listeners of each prefix.
    prefixes: BTreeMap<Box<[u8]>, usize>,
    /// The connection that runs the current command.
    writer: Option<Origin>,
    /// True if a database was emptied; that comes before the entries of `invalid`.
    is_flushed: bool,
    invalid: Vec<Invalidation>,
    /// The keys whose lists of readers have grown since [`TrackTable::thin_out`].
    crowded: Vec<Box<[u8]>>,
    broadcast: Broadcast,
}

impl TrackTable {
    pub(super) fn new(partitioning: Partitioning) -> Self {
        TrackTable {
            readers: ByPartition::new(partitioning),
            ..TrackTable::default()
        }
    }

    pub(super) fn move_readers(&mut self, partition: Partition, other: &mut TrackTable) {
        if let Some(Readers { by_hash, items, .. }) =
            self.readers.move_to(partition, &mut other.readers)
        {
            (self.keys, other.keys) = (self.keys - by_hash.len(), other.keys + by_hash.len());
            (self.items, other.items) = (self.items - items, other.items + items);
        }
    }

    pub(super) fn copy_prefixes(&mut self, other: &TrackTable) {
        self.prefixes.clone_from(&other.prefixes);
    }

    /// Number of keys that connections have read.
    pub fn keys(&self) -> usize {
        self.keys
    }

    /// Number of pairs of a key and a connection that has read it.
    pub fn items(&self) -> usize {
        self.items
    }

    /// Number of different prefixes.
    pub fn prefixes(&self) -> usize {
        self.prefixes.len()
    }

    /// Sets the connection that changes keys from now on. Returns the previous one.
    #[inline]
    pub(crate) fn begin(&mut self, writer: Option<Origin>) -> Option<Origin> {
        std::mem::replace(&mut self.writer, writer)
    }

    /// The connection that runs the current command.
    pub(super) fn writer(&self) -> Option<Origin> {
        self.writer
    }

    /// True if a client's command is running.
    #[inline]
    pub(crate) fn is_of_client(&self) -> bool {
        self.writer.is_some()
    }

    /// Records that `reader` has read `key`.
    pub fn remember(&mut self, key: &[u8], reader: Origin) {
        // New keys must not outrun the freeing of old ones.
        self.free_some(1);
        let Readers {
            by_hash,
            hasher,
            items,
            ..
        } = self.readers.at_key(key);
        let readers = match by_hash.entry(hasher.hash_one(key)) {
            btree_map::Entry::Occupied(entry) if *entry.get().key == *key => {
                &mut entry.into_mut().readers
            }
            // Another key has the same hash. It is evicted as from a full table.
            btree_map::Entry::Occupied(entry) => {
                let other = entry.remove();
                self.queue_invalidation(other, None);
                return self.remember(key, reader);
            }
            btree_map::Entry::Vacant(entry) => {
                self.keys += 1;
                let tracked = TrackedKey {
                    key: key.into(),
                    readers: Vec::new(),
                };
                &mut entry.insert(tracked).readers
            }
        };
        if let Err(place) = readers.binary_search(&reader) {
            if readers.len() == readers.capacity().max(CROWDED_FROM)
                && self.crowded.len() < MAX_CROWDED_KEYS
            {
                self.crowded.push(key.into());
            }
            readers.insert(place, reader);
            *items += 1;
            self.items += 1;
        }
        debug_assert!(readers.is_sorted());
    }

    /// True if [`TrackTable::thin_out`] has keys to check.
    #[inline]
    pub fn has_crowded_keys(&self) -> bool {
        !self.crowded.is_empty()
    }

    /// Removes closed connections from the keys that have gained many readers. Begins no further key after `budget` keys
    /// and readers.
    pub fn thin_out(&mut self, budget: usize, is_closed: impl Fn(&Origin) -> bool) {
        let mut checked = 0;
        while checked < budget
            && let Some(key) = self.crowded.pop()
        {
            checked += 1;
            let partition = self.readers.at_key(&key);
            let Some(mut entry) = partition.find(&key) else {
                continue;
            };
            let readers = &mut entry.get_mut().readers;
            checked += readers.len();
            let removed = readers.extract_if(.., |reader| is_closed(reader)).count();
            self.items -= removed;
            readers.shrink_to(CROWDED_FROM.max(2 * readers.len()));
            if readers.is_empty() {
                entry.remove();
                self.keys -= 1;
            }
            partition.items -= removed;
        }
        self.crowded.shrink_to(2 * self.crowded.len());
    }

    /// True if a change of a key may cause an invalidation.
    #[inline]
    pub(crate) fn is_used(&self) -> bool {
        self.keys > 0 || !self.prefixes.is_empty()
    }

    /// Records a change of a key.
    #[inline]
    pub(crate) fn touch(&mut self, key: &[u8]) {
        if self.is_used() {
            self.invalidate(key);
        }
    }

    #[cold]
    fn invalidate(&mut self, key: &[u8]) {
        let writer = self.writer;
        if let Some(entry) = self.readers.at_key(key).find(key) {
            let tracked = entry.remove();
            self.queue_invalidation(tracked, writer);
        }
        if self.prefixes.keys().any(|prefix| key.starts_with(prefix)) {
            // With NOLOOP a client gets no invalidations for its own changes, but still those for changes that others
            // made to the same key.
            self.broadcast
                .entry(key.into())
                .and_modify(|first| *first = first.filter(|first| Some(*first) == writer))
                .or_insert(writer);
        }
    }

    fn queue_invalidation(&mut self, tracked: TrackedKey, writer: Option<Origin>) {
        let TrackedKey { key, readers } = tracked;
        debug_assert!(!readers.is_empty(), "a tracked key has readers");
        debug_assert!(readers.len() <= self.items);
        self.readers.at_key(&key).items -= readers.len();
        self.items -= readers.len();
        self.keys -= 1;
        self.invalid.push(Invalidation::Key {
            key,
            readers,
            writer,
        });
    }

    /// Records that a database was emptied, or that many keys have left for another server.
    pub fn flushed(&mut self) {
        for partition in self.readers.take().values_mut() {
            if !partition.by_hash.is_empty() {
                self.garbage
                    .push(std::mem::take(&mut partition.by_hash).into_iter());
            }
        }
        (self.keys, self.items) = (0, 0);
        // The flush invalidates all single keys, too.
        self.invalid.clear();
        self.is_flushed = true;
    }

    /// Frees up to `most` keys from before a flush. Returns true if there are more.
    #[inline]
    pub fn free_some(&mut self, most: usize) -> bool {
        if let Some(keys) = self.garbage.last_mut() {
            keys.take(most).for_each(drop);
            if keys.len() == 0 {
                self.garbage.pop();
            }
        }
        !self.garbage.is_empty()
    }

    /// Forgets up to `most` keys, and sends invalidations to their readers as if the keys had changed.
    pub fn forget_some(&mut self, most: usize) {
        let mut partitions: Vec<_> = self.readers.values_mut().iter_mut().collect();
        partitions.cold_sort_by_key(|it| std::cmp::Reverse(it.by_hash.len()));
        let keys = partitions
            .into_iter()
            .flat_map(|partition| std::iter::from_fn(move || partition.evict()));
        let some: Vec<_> = keys.take(most).collect();
        for tracked in some {
            self.queue_invalidation(tracked, None);
        }
        debug_assert_eq!(self.items == 0, self.keys == 0);
    }

    /// Adds a subscription to keys that begin with `prefix`.
    pub fn listen(&mut self, prefix: &[u8]) {
        *self.prefixes.entry(prefix.into()).or_default() += 1;
    }

    /// Removes such a subscription.
    pub fn unlisten(&mut self, prefix: &[u8]) {
        match self.prefixes.get_mut(prefix) {
            Some(listeners) if *listeners > 1 => *listeners -= 1,
            _ => _ = self.prefixes.remove(prefix),
        }
    }

    /// True if there are invalidations to send.
    #[inline]
    pub fn has_invalid(&self) -> bool {
        self.is_flushed || !self.invalid.is_empty()
    }

    /// Takes the invalidations for the readers of keys, in the order of the changes.
    pub fn take_invalid(&mut self) -> Vec<Invalidation> {
        let mut invalid = std::mem::take(&mut self.invalid);
        if std::mem::take(&mut self.is_flushed) {
            invalid.insert(0, Invalidation::Everything);
        }
        invalid
    }

    /// True if there are invalidations for subscribed prefixes.
    #[inline]
    pub fn has_broadcast(&self) -> bool {
        !self.broadcast.is_empty()
    }

    /// Takes the invalidations for subscribed prefixes.
    pub fn take_broadcast(&mut self) -> Broadcast {
        std::mem::take(&mut self.broadcast)
    }
}
