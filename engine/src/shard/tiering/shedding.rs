//! Moves the middle of long values to the file, in [pieces](crate::value::piece). A queue
//! is used at its ends, so the age of its key says nothing about the rest.

use std::collections::VecDeque;
use std::sync::atomic::Ordering::Relaxed;

use super::{Fill, Tier, tier_of};
use crate::key::partition::Partition;
use crate::keyspace::{Database, DbIndex, Entry, Key};
use crate::ordered::OrderedMap;
use crate::shard::Shard;
use crate::tier::LARGE;
use crate::value::Type;
use crate::value::piece::{Middle, Progress, Shedder};
use crate::value::sketches::Pages;
use crate::value::{Value, ValueMut, ValueRef};

/// Number of nodes in a piece with `tier-always`, so that the short values of tests have several.
const FEW_NODES: usize = 3;
/// An array or sketch of this many bytes leaves in pieces, however large `maxmemory` is.
const DIVIDED_FROM: usize = 16 << 20;
/// The index of cold cells takes about one part in this many of their bytes.
const INDEX_SHARE: u64 = 25;
/// A value of medium size leaves as a whole if more than one part in this many would stay.
const ENDS_SHARE: usize = 16;

/// The values that are giving up pieces.
#[derive(Default)]
pub(super) struct Passes {
    /// Keys with the number of their database; those of the stage follow the others.
    keys: VecDeque<(u32, Box<[u8]>, Progress)>,
    /// The values that a load has read in part. The batches of several partitions may alternate.
    partial: OrderedMap<Partition, (Value, Progress)>,
    /// Bytes of loaded pieces that the last unloading outside a pass has left, or fewer.
    left_loaded: usize,
}

impl Passes {
    pub(super) fn move_partition(&mut self, partition: Partition, other: &mut Passes) {
        // The next lap finds these keys again, on whichever shard they are.
        self.keys.clear();
        if let Some(partial) = self.partial.remove(&partition) {
            other.partial.insert(partition, partial);
        }
    }
}

pub(super) fn value_of<'a>(database: &'a mut Database, key: Key<'_>) -> Option<ValueMut<'a>> {
    database.get_to_resize(key)?.into_value_mut()
}

impl Tier {
    /// Size of the largest node that leaves. It is in memory four times while it does.
    pub(super) fn largest_node(&self) -> usize {
        match self.policy.is_always {
            true => 1 << 30,
            false => (self.policy.max_memory / 8).min(1 << 30) as usize,
        }
    }

    /// True if a value of this size moves as a whole at little cost.
    fn is_medium(&self, bytes: usize) -> bool {
        bytes < self.largest_node().min(DIVIDED_FROM)
    }

    /// True for an array or sketch of medium size. In pieces its index and its ends would stay, and many such values would fill memory.
    pub(super) fn keeps_whole(&self, value: ValueRef<'_>) -> bool {
        value.divisible().is_some()
            && !value.may_have_pieces()
            && !self.policy.is_always
            && self.is_medium(value.collection_bytes())
    }

    /// True if even the index of these cells would exceed `maxmemory`. They then stay hot, where blank pages are not allocated.
    pub(super) fn is_beyond_index(&self, cells: &Pages<u8>) -> bool {
        (1..cells.reserved_bytes() as u64 / INDEX_SHARE).contains(&self.policy.max_memory)
    }

    /// True if the entry's value leaves in pieces, and not as a whole.
    pub(super) fn goes_in_pieces(&self, entry: Entry<'_>) -> bool {
        let Some(value) = entry.hot_value().filter(|value| {
            matches!(value.value_type(), Type::List | Type::Stream | Type::Series)
                || value.divisible().is_some()
        }) else {
            return false;
        };
        let (bytes, policy) = (value.collection_bytes(), self.policy);
        let is_large =
            bytes >= policy.min_value && (bytes >= LARGE || value.may_have_compressed_nodes());
        (is_large || policy.is_always || value.may_have_pieces())
            && !self.keeps_whole(value)
            && match value.middle(self.largest_node()) {
                Middle::Long => true,
                Middle::Hot(0) => false,
                Middle::Hot(_) if policy.is_always || bytes as u64 > policy.max_memory / 2 => true,
                // Its ends and groups would stay in memory for good.
                Middle::Hot(movable) if self.is_medium(bytes) && !value.may_have_pieces() => {
                    is_large && movable >= bytes - bytes / ENDS_SHARE
                }
                Middle::Hot(movable) => is_large && movable >= bytes / 2,
            }
    }

    /// Bytes of data that no database counts: the values that a load has read in part.
    pub fn data_bytes(&self) -> usize {
        let mut bytes = 0;
        if !self.passes.partial.is_empty() {
            for (value, _) in self.passes.partial.values() {
                bytes += value.as_ref().collection_bytes();
            }
        }
        bytes
    }

    /// Bytes of the pieces that commands have read. They make values leave and writers wait. Eviction does not count them, as
    /// the disk has them, too: a read must not cost keys.
    pub fn loaded_bytes(&self) -> usize {
        let inherited = self.inherited.iter().map(|account| account.load(Relaxed));
        self.loaded.load(Relaxed) + inherited.sum::<usize>()
    }

    /// True if loaded pieces pile up, and the next pass may come too late: their readers may keep the
    /// keys locked all the time, or the file may take no more.
    pub(super) fn is_crowded(&self) -> bool {
        let is_short = match self.policy.memory {
            Fill::Ample => false,
            Fill::Tight => self.policy.files == Fill::Exceeded || self.is_failing(),
            Fill::Exceeded => true,
        };
        // Unloading visits all nodes of a value, so it has to be worth that.
        is_short
            && self.loaded_bytes()
                > self.passes.left_loaded + (self.policy.max_memory / 64) as usize
    }

    /// True if offloading has to go on although the file takes nothing, as loaded pieces would pile up.
    pub(super) fn must_unload(&self) -> bool {
        self.policy.is_stuck && self.loaded_bytes() as u64 > self.policy.max_memory / 64
    }

    /// Lets a value give up its pieces in the next steps of offloading.
    pub(super) fn begin_pass(&mut self, db: u32, key: &[u8]) {
        self.passes
            .keys
            .push_back((db, key.into(), Progress::default()));
    }

    /// Takes a step of a pass. Returns the freed bytes, and true if there is more.
    pub(super) fn shed(
        &mut self,
        partition: Partition,
        value: &mut ValueMut<'_>,
        progress: &mut Progress,
        mut largest: usize,
    ) -> (usize, bool) {
        if let ValueMut::Paged(paged) = value
            && paged
                .contents
                .cells()
                .is_some_and(|cells| self.is_beyond_index(cells))
        {
            largest = 0;
        }
        self.with_shedder(partition, largest, |shedder| value.shed(progress, shedder))
    }

    /// Lets `step` write pieces to the file of a partition. Returns the freed bytes, and the result of `step`.
    pub(super) fn with_shedder<T>(
        &mut self,
        partition: Partition,
        largest: usize,
        step: impl FnOnce(&mut Shedder<'_>) -> T,
    ) -> (usize, T) {
        let mut shedder = Shedder {
            store: &mut |bytes| {
                self.hand.has_moved = true;
                self.store
                    .add_piece(partition, bytes, self.files[partition.index()].clone())
            },
            largest,
            most_nodes: if self.policy.is_always {
                FEW_NODES
            } else {
                usize::MAX
            },
            freed: 0,
        };
        let result = step(&mut shedder);
        (shedder.freed, result)
    }

    /// Drops the values that a load has read in part.
    pub fn drop_partial(&mut self) {
        self.passes.partial.clear();
    }

    /// Takes the value of a partition that a load has read in part.
    pub fn take_partial(&mut self, partition: Partition) -> Option<(Value, Progress)> {
        self.passes.partial.remove(&partition)
    }

    /// Keeps such a value until its next part. Its middle leaves if memory is tight.
    pub fn keep_partial(&mut self, partition: Partition, mut value: Value, mut progress: Progress) {
        if (self.policy.memory >= Fill::Tight || self.policy.is_always)
            && !self.keeps_whole(value.as_ref())
            && let Some(mut value) = value.collection_mut()
        {
            while self.has_room()
                && self
                    .shed(partition, &mut value, &mut progress, self.largest_node())
                    .1
            {}
        }
        self.passes.partial.insert(partition, (value, progress));
    }
}

impl Shard {
    /// Takes a step of the first pass, if there is one. Returns the freed bytes.
    pub(super) fn shed_some(&mut self, is_free: impl Fn(Key<'_>) -> bool) -> Option<usize> {
        let tier = tier_of(&mut self.tier);
        let (db, name, mut progress) = tier.passes.keys.pop_front()?;
        let key = Key::new(&name, self.seed);
        let database = self
            .databases
            .all_mut()
            .chain(self.stage.all_mut())
            .nth(db as usize);
        if !is_free(key) {
            // It can move when its lock ends.
            let own = database
                .and_then(|it| it.get(key))
                .map_or(0, |entry| entry.allocated());
            tier.hand.movable += (own + tier.loaded_bytes()) as u64;
            return Some(0);
        }
        let Some(mut value) = database.and_then(|it| value_of(it, key)) else {
            return Some(0);
        };
        let partition = self
            .owned_slots
            .placement()
            .partitioning()
            .of_slot(key.slot());
        let largest = if tier.has_room() {
            tier.largest_node()
        } else {
            0
        };
        let (freed, has_more) = tier.shed(partition, &mut value, &mut progress, largest);
        if has_more {
            tier.passes.keys.push_front((db, name, progress));
        }
        tier.hand.movable += freed as u64;
        Some(freed)
    }

    /// Unloads the pieces of a key if they crowd memory. Invariant: no command is half done with it.
    pub(super) fn unload_pieces_if_crowded(&mut self, db: DbIndex, key: &[u8]) {
        let (tier, key) = (tier_of(&mut self.tier), Key::new(key, self.seed));
        tier.passes.left_loaded = tier.passes.left_loaded.min(tier.loaded_bytes());
        if tier.is_crowded()
            && let Some(mut value) = value_of(&mut self.databases[db.0 as usize], key)
        {
            let partition = self
                .owned_slots
                .placement()
                .partitioning()
                .of_slot(key.slot());
            let mut progress = Progress::default();
            while tier.shed(partition, &mut value, &mut progress, 0).1 {}
            tier.passes.left_loaded = tier.loaded_bytes();
        }
    }
}
