//! Client-side caching (CLIENT TRACKING): the keys that connections have read on this shard, the prefixes that they
//! subscribed to, and the invalidations that the server has not sent yet.
//!
//! Invariant: a read is recorded while its command runs, so no later write to the key is missed. As in Redis, a key
//! counts as the same in all databases, which at worst causes needless invalidations.

use crate::ordered::ColdSort;
use std::collections::BTreeMap;

use crate::key::partition::{ByPartition, Partition, Partitioning};
use hashbrown::HashMap;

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

/// The tracked keys of a partition.
#[derive(Default)]
struct Readers {
    /// The readers of each key, sorted and never empty.
    by_key: HashMap<Box<[u8]>, Vec<Origin>, foldhash::fast::RandomState>,
    /// Number of pairs of a key and a reader.
    items: usize,
}

/// Tracked keys and prefixes of a shard, with unsent invalidations.
#[derive(Default)]
pub struct TrackTable {
    readers: ByPartition<Readers>,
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
        if let Some(Readers { by_key, items }) = self.readers.move_to(partition, &mut other.readers)
        {
            (self.keys, other.keys) = (self.keys - by_key.len(), other.keys + by_key.len());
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
        let Readers { by_key, items } = self.readers.at_key(key);
        let readers = match by_key.get_mut(key) {
            Some(readers) => readers,
            None => {
                self.keys += 1;
                by_key.entry(key.into()).or_default()
            }
        };
        if let Err(place) = readers.binary_search(&reader) {
            readers.insert(place, reader);
            *items += 1;
            self.items += 1;
        }
        debug_assert!(readers.is_sorted());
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
        if let Some((key, readers)) = self.readers.at_key(key).by_key.remove_entry(key) {
            self.queue_invalidation(key, readers, writer);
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

    fn queue_invalidation(&mut self, key: Box<[u8]>, readers: Vec<Origin>, writer: Option<Origin>) {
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
        self.readers.take();
        (self.keys, self.items) = (0, 0);
        // The flush invalidates all single keys, too.
        self.invalid.clear();
        self.is_flushed = true;
    }

    /// Forgets up to `most` keys, and sends invalidations to their readers as if the keys had changed.
    pub fn forget_some(&mut self, most: usize) {
        let mut partitions: Vec<_> = self.readers.values_mut().iter_mut().collect();
        partitions.cold_sort_by_key(|it| std::cmp::Reverse(it.by_key.len()));
        let keys = partitions
            .into_iter()
            .flat_map(|it| it.by_key.extract_if(|_, _| true));
        let some: Vec<_> = keys.take(most).collect();
        for (key, readers) in some {
            self.queue_invalidation(key, readers, None);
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

    /// Takes the invalidations for subscribed prefixes.
    pub fn take_broadcast(&mut self) -> Broadcast {
        std::mem::take(&mut self.broadcast)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::driver::{self, NOW, run, shard};
    use crate::shard::Shard;
    use crate::shard::context::Caller;

    fn client(connection: u64) -> Origin {
        Origin {
            core: 3,
            connection,
        }
    }

    fn run_for(shard: &mut Shard, connection: u64, line: &str) {
        let caller = Caller {
            tracks: true,
            ..Caller::default()
        }
        .from_connection(client(connection));
        driver::run_for(shard, caller, line);
    }

    fn invalidations(shard: &mut Shard) -> Vec<(String, Vec<u64>, Option<u64>)> {
        let name = |key: &[u8]| String::from_utf8_lossy(key).into_owned();
        let invalid = shard.tracking.take_invalid().into_iter();
        let shown = invalid.map(|invalid| match invalid {
            Invalidation::Key {
                key,
                readers,
                writer,
            } => (
                name(&key),
                readers.iter().map(|reader| reader.connection).collect(),
                writer.map(|writer| writer.connection),
            ),
            Invalidation::Everything => (String::new(), Vec::new(), None),
        });
        shown.collect()
    }

    #[test]
    fn a_write_invalidates_a_key_once_for_all_readers() {
        let mut shard = shard();
        run_for(&mut shard, 2, "GET k");
        run_for(&mut shard, 1, "GET k");
        run_for(&mut shard, 1, "MGET k other");
        assert_eq!((shard.tracking.keys(), shard.tracking.items()), (2, 3));
        run_for(&mut shard, 9, "SET k 1");
        run_for(&mut shard, 9, "SET k 2");
        assert_eq!(
            invalidations(&mut shard),
            [("k".into(), vec![1, 2], Some(9))]
        );
        assert_eq!((shard.tracking.keys(), shard.tracking.items()), (1, 1));
        run_for(&mut shard, 1, "SET k 2");
        assert_eq!(
            invalidations(&mut shard),
            [],
            "a write does not track the key"
        );
    }

    #[test]
    fn expiry_and_limits_invalidate_without_a_writer() {
        let mut shard = shard();
        run(&mut shard, "SET k 1 PX 1");
        run_for(&mut shard, 1, "GET k");
        let later = crate::time::UnixMillis(NOW.0 + 10);
        assert_eq!(shard.expire_some(later, 10), 1);
        assert_eq!(invalidations(&mut shard), [("k".into(), vec![1], None)]);
        run_for(&mut shard, 1, "MGET a b c");
        shard.tracking.forget_some(2);
        assert_eq!(
            (invalidations(&mut shard).len(), shard.tracking.keys()),
            (2, 1)
        );
    }

    #[test]
    fn a_flush_invalidates_everything_once() {
        let mut shard = shard();
        run_for(&mut shard, 1, "GET k");
        run(&mut shard, "FLUSHALL");
        assert_eq!(shard.tracking.take_invalid(), [Invalidation::Everything]);
        assert_eq!(shard.tracking.keys(), 0);
    }

    #[test]
    fn prefix_subscribers_get_keys_with_their_only_writer() {
        let mut shard = shard();
        shard.tracking.listen(b"a:");
        shard.tracking.listen(b"a:");
        shard.tracking.unlisten(b"a:");
        run_for(&mut shard, 1, "SET a:1 x");
        run_for(&mut shard, 1, "SET b:1 x");
        run_for(&mut shard, 1, "SET a:2 x");
        run_for(&mut shard, 2, "SET a:2 x");
        let broadcast: Vec<_> = shard.tracking.take_broadcast().into_iter().collect();
        assert_eq!(
            broadcast,
            [
                (b"a:1".as_slice().into(), Some(client(1))),
                (b"a:2".as_slice().into(), None)
            ]
        );
        shard.tracking.unlisten(b"a:");
        run_for(&mut shard, 1, "SET a:1 x");
        assert!(shard.tracking.take_broadcast().is_empty() && shard.tracking.prefixes() == 0);
    }
}
