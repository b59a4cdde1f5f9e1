//! Batches of undecoded keys, which the loader sends to the shards.

use engine::key::partition::Partition;
use engine::keyspace::key::Key;
use engine::search::schema::Catalog;
use engine::shard::{DbIndex, Shard, access};
use engine::time::UnixMillis;
use engine::value::Value;
use engine::value::hash::SharedNames;
use std::ops::Range;
use std::sync::Arc;

use super::load_fault::LoadFault;
use super::reader::{Portion, RawKey, RawUsage};
use crate::rdb::format::ValueType;
use crate::rdb::reader::Reader;
use crate::rdb::values::{self, Maker, parts};
use crate::rdb::{Fault, FaultKind};

/// Limits at which a batch counts as full: its size in bytes, and its number of keys.
const FULL_BYTES: usize = 256 << 10;
const FULL_KEYS: usize = 2048;

/// Keys in the order of the file.
#[derive(Debug, Default)]
pub struct Batch {
    bytes: Vec<u8>,
    keys: Vec<Item>,
    /// The names that each key shares, up to the last key that shares any.
    names: Vec<Option<SharedNames>>,
    /// The decoded value of the only key, after [`Batch::decode`]. Its encoded bytes are freed.
    made: Option<Value>,
    size: usize,
    /// Search indexes for a partition, instead of keys.
    indexes: Option<(Partition, Arc<Catalog>)>,
}

#[derive(Clone, Copy, Debug)]
struct Item {
    db: u32,
    expiry: Option<UnixMillis>,
    usage: Option<RawUsage>,
    layout: ValueType,
    portion: Portion,
    start: usize,
    key_end: usize,
    end: usize,
    /// Position of the value in the file.
    offset: usize,
}

impl Item {
    /// Gives a fault within the value its position in the file.
    fn locate(&self, fault: Fault) -> Fault {
        Fault {
            offset: self.offset + fault.offset,
            ..fault
        }
    }

    /// Adds nodes to the value that the shard's tier keeps until it is complete.
    fn load_nodes(
        &self,
        key: &[u8],
        reader: &mut Reader<'_>,
        shard: &mut Shard,
    ) -> Result<(), Fault> {
        let lost = reader.fault(FaultKind::Truncated);
        let partition = shard.owned_slots().placement().partitioning().of_key(key);
        let tier = shard.tier.as_mut().ok_or(lost)?;
        let (mut value, progress) = match self.portion {
            Portion::FirstNodes => (parts::begin(self.layout, reader)?, Default::default()),
            _ => tier.take_partial(partition).ok_or(lost)?,
        };
        parts::append(&mut value, reader)?;
        tier.keep_partial(partition, value, progress);
        Ok(())
    }
}

/// Result of loading a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loaded {
    /// The key was stored.
    Kept,
    /// The key has expired and was skipped.
    Expired,
    /// The key held an empty collection and was skipped.
    Empty,
    /// A part of the value was read, and more follow.
    Partial,
}

/// Handling of a key that exists already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Duplicates {
    /// Fails the load.
    Refuse,
    /// Replaces the old value.
    Replace,
}

impl Batch {
    /// A batch that defines indexes, so that a partition's later keys are indexed while they are loaded.
    pub fn of_indexes(partition: Partition, catalog: Arc<Catalog>) -> Batch {
        Batch {
            indexes: Some((partition, catalog)),
            size: size_of::<Batch>(),
            ..Batch::default()
        }
    }

    /// Adds these indexes, if it has any.
    pub fn load_indexes(&mut self, shard: &mut Shard) -> Result<(), LoadFault> {
        self.indexes
            .take()
            .map_or(Ok(()), |it| shard.load_indexes(it.0, &it.1))
            .map_err(|why| LoadFault::Indexes(why.0))
    }

    /// Appends a key.
    pub fn push(&mut self, key: &RawKey<'_>) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(&key.key);
        let key_end = self.bytes.len();
        self.bytes.extend_from_slice(key.value);
        self.size = self.bytes.len();
        self.keys.push(Item {
            db: key.db,
            expiry: key.expiry,
            usage: key.usage,
            layout: key.layout,
            portion: key.portion,
            start,
            key_end,
            end: self.bytes.len(),
            offset: key.offset as usize,
        });
    }

    /// Lets the last key share these field names.
    pub fn share_names(&mut self, names: SharedNames) {
        self.names.resize(self.keys.len() - 1, None);
        self.names.push(Some(names));
    }

    /// Decodes the value of a batch with a single key, to relieve its shard. Errors are ignored here; [`Batch::load`] reports
    /// them.
    pub fn decode(&mut self, maker: &mut Maker<'_>) {
        if let [item] = self.keys[..] {
            let mut reader = Reader::new(&self.bytes[item.key_end..item.end]);
            if let Ok(value) = values::read(item.layout, &mut reader, maker) {
                self.made = Some(value);
                self.bytes.truncate(item.key_end);
                self.bytes.shrink_to_fit();
            }
        }
    }

    /// Approximate memory in bytes. Decoding does not change it.
    pub fn size(&self) -> usize {
        self.size + size_of_val(&self.keys[..]) + size_of_val(&self.names[..])
    }

    /// Number of keys.
    pub fn len(&self) -> usize {
        self.keys.len()
    }

    /// Name of a key, for messages.
    pub fn name(&self, index: usize) -> std::borrow::Cow<'_, str> {
        let item = &self.keys[index];
        String::from_utf8_lossy(&self.bytes[item.start..item.key_end])
    }

    /// True if there is nothing to load.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty() && self.indexes.is_none()
    }

    /// True if the batch should be sent.
    pub fn is_full(&self) -> bool {
        self.bytes.len() >= FULL_BYTES || self.keys.len() >= FULL_KEYS
    }

    /// Prefetches the places in `shard` of the keys with these indices.
    pub fn prefetch(&self, indices: Range<usize>, shard: &Shard) {
        shard.prefetch(self.keys[indices].iter().map(|item| {
            let key = Key::new(&self.bytes[item.start..item.key_end], shard.seed());
            (DbIndex(item.db), key.into())
        }));
    }

    /// Decodes a key and stores it in `shard`, unless it has expired at `due_by`.
    pub fn load(
        &mut self,
        index: usize,
        shard: &mut Shard,
        now: UnixMillis,
        due_by: UnixMillis,
        duplicates: Duplicates,
    ) -> Result<Loaded, LoadFault> {
        let item = self.keys[index];
        let key = &self.bytes[item.start..item.key_end];
        let reader = &mut Reader::new(self.bytes.get(item.key_end..item.end).unwrap_or_default());
        let partial = match item.portion {
            Portion::Whole => None,
            Portion::FirstNodes | Portion::Nodes => {
                item.load_nodes(key, reader, shard)
                    .map_err(|fault| item.locate(fault))?;
                return Ok(Loaded::Partial);
            }
            Portion::End => {
                let partition = shard.owned_slots().placement().partitioning().of_key(key);
                let partial = shard
                    .tier
                    .as_mut()
                    .and_then(|tier| tier.take_partial(partition));
                Some(
                    partial
                        .ok_or(item.locate(reader.fault(FaultKind::Truncated)))?
                        .0,
                )
            }
        };
        if item.expiry.is_some_and(|at| at < due_by) {
            shard.load_expired(item.db, key);
            return Ok(Loaded::Expired);
        }
        let limits = shard.limits;
        shard.expect_names(self.names.get_mut(index).and_then(Option::take));
        let mut maker = Maker::from(shard.hash_rules(due_by));
        let read = || match partial {
            Some(value) => parts::finish(value, item.layout, reader, &maker),
            None => values::read(item.layout, reader, &mut maker),
        };
        let made = self.made.take().map_or_else(read, Ok);
        shard.expect_names(None);
        let value = match made {
            Ok(value) => value,
            Err(Fault {
                kind: FaultKind::Empty,
                ..
            }) => return Ok(Loaded::Empty),
            Err(fault) => return Err(item.locate(fault).into()),
        };
        let access = item.usage.and_then(|usage| usage.access(&limits, now));
        let access = access.unwrap_or_else(|| access::fresh(&limits, now));
        let was_there = shard.load(item.db, key, value, item.expiry, access);
        if was_there && duplicates == Duplicates::Refuse {
            let key = String::from_utf8_lossy(key).into_owned();
            return Err(LoadFault::DuplicateKey(key, item.db));
        }
        Ok(Loaded::Kept)
    }
}
