//! Appends items to the file, and counts the references to them.
//!
//! A short item is one record, and its extent is that of the record. A long one is cut into fragments, which a table lists. Its
//! extent has the size 0, and its id as the address.
//!
//! Invariant: the bytes of an item stay in memory until their write has succeeded. So an item can be read from the moment at
//! which it has an extent, and a failed write loses nothing.

use crate::ordered::OrderedMap;
use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, LazyLock};

use smallvec::SmallVec;

use super::jobs::{Buffer, Ended, Job, PAGE, TierFile};
use super::places::{Fragment, Places};
use super::record::{FRAGMENT_HEAD, Record};
use super::segments::{SEGMENT, Segments, bytes_of, locate};
use crate::keyspace::cold::Extent;
use crate::time::SteadyMillis;
use crate::value::piece::Stored;

/// Largest short item in bytes. It bounds the unused end of a segment.
const SHORT: usize = 16 << 10;
/// Number of unwritten segments from which no value is offloaded.
pub(crate) const MOST_UNWRITTEN: usize = 4;
/// Milliseconds until a failed write is tried again.
const RETRY: i64 = 1000;

/// The bytes of a large item. The first thread that needs them encodes its value.
pub(super) type Encoding = Arc<LazyLock<Vec<u8>, Box<dyn FnOnce() -> Vec<u8> + Send>>>;
pub(super) type Extents = SmallVec<[Extent; 1]>;

/// Location of an item's bytes.
pub(super) enum Source {
    Records(Extents),
    Memory(Encoding),
}

struct LongItem {
    fragments: Extents,
    references: u32,
}

/// The large item that is on its way into the buffers.
struct Incoming {
    id: u64,
    bytes: Encoding,
    /// Memory that its value took.
    memory: usize,
    /// Number of its bytes that are in fragments; `None` while it is being encoded.
    appended: Option<usize>,
}

/// A sealed segment that is not in the file yet.
struct Unwritten {
    buffer: Arc<Buffer>,
    /// Start of the last attempt.
    since: SteadyMillis,
    is_writing: bool,
    has_failed: bool,
}

/// The writing side of a file.
#[derive(Default)]
pub(crate) struct Store {
    pub(crate) segments: Segments,
    pub(crate) jobs: VecDeque<Job>,
    pub(crate) clock: SteadyMillis,
    /// The segment that is being filled.
    open: Option<(u32, Buffer)>,
    unwritten: OrderedMap<u32, Unwritten>,
    spare: Vec<Buffer>,
    long: OrderedMap<u64, LongItem>,
    places: Places,
    next_id: u64,
    incoming: Option<Incoming>,
    /// True while room is being returned, and for good if the file system can't take it.
    is_discarding: bool,
}

/// True for the extent of a long item.
pub(crate) fn is_long(extent: Extent) -> bool {
    extent.units == 0
}

impl Store {
    /// Stores an item, with one reference.
    pub(crate) fn add(&mut self, item: &[u8]) -> Extent {
        if item.len() <= SHORT {
            return self.append(Record {
                part_of: None,
                bytes: item,
            });
        }
        let fragments = self.append_fragments(self.next_id, item);
        self.add_long(fragments)
    }

    /// Stores a piece of a list or stream. It is a long item, which compaction moves without a key.
    pub(crate) fn add_piece(&mut self, bytes: &[u8], file: Arc<dyn TierFile>) -> Arc<dyn Stored> {
        let fragments = self.append_fragments(self.next_id, bytes);
        let id = self.add_long(fragments).address;
        let stored = self.places.add(id, file);
        self.publish_place(id);
        stored
    }

    fn publish_place(&mut self, id: u64) {
        let fragments = self.long[&id].fragments.iter().map(|&extent| Fragment {
            extent,
            seed: self.segments.seed(extent),
            unwritten: self.buffered(extent).map(Arc::from),
        });
        self.places.set(id, fragments.collect());
    }

    fn add_long(&mut self, fragments: Extents) -> Extent {
        self.long.insert(
            self.next_id,
            LongItem {
                fragments,
                references: 1,
            },
        );
        self.next_id += 1;
        Extent {
            address: self.next_id - 1,
            units: 0,
        }
    }

    /// Returns the extent for a large item. [`Store::encode_large`] has to follow.
    pub(crate) fn add_large(&mut self) -> Extent {
        self.add_long(Extents::new())
    }

    /// Stores the item that `encode` makes of a value with this much memory. Invariant: the store has room.
    pub(crate) fn encode_large(
        &mut self,
        extent: Extent,
        memory: usize,
        encode: impl FnOnce() -> Vec<u8> + Send + 'static,
    ) {
        let bytes: Encoding = Arc::new(LazyLock::new(Box::new(encode)));
        let other = self.incoming.replace(Incoming {
            id: extent.address,
            bytes: bytes.clone(),
            memory,
            appended: None,
        });
        assert!(other.is_none(), "one large item at a time");
        self.jobs.push_back(Job::compute(move || {
            LazyLock::force(&bytes);
            Ended::Encoded
        }));
    }

    pub(crate) fn encoded(&mut self) {
        if let Some(incoming) = &mut self.incoming {
            incoming.appended = Some(0);
        }
    }

    fn room_in_open(&self) -> usize {
        self.open.as_ref().map_or(0, |(number, _)| {
            SEGMENT - bytes_of(self.segments.filled(*number))
        })
    }

    fn append(&mut self, record: Record<'_>) -> Extent {
        if record.room() > self.room_in_open() {
            self.seal();
        }
        let fresh = || {
            (
                self.segments.open(),
                self.spare.pop().unwrap_or_else(|| Buffer::new(SEGMENT)),
            )
        };
        let (number, buffer) = self.open.get_or_insert_with(fresh);
        let extent = self.segments.append(*number, record);
        record.write(self.segments.seed(extent), &mut buffer[locate(extent).1..]);
        extent
    }

    /// Appends as many bytes as fit one segment, and removes them from `rest`.
    fn append_fragment(&mut self, id: u64, rest: &mut &[u8]) -> Extent {
        let room = Some(self.room_in_open())
            .filter(|room| *room >= PAGE)
            .unwrap_or(SEGMENT);
        let (bytes, later) = rest.split_at(rest.len().min(room - FRAGMENT_HEAD));
        *rest = later;
        self.append(Record {
            part_of: Some(id),
            bytes,
        })
    }

    fn append_fragments(&mut self, id: u64, mut rest: &[u8]) -> Extents {
        std::iter::from_fn(|| (!rest.is_empty()).then(|| self.append_fragment(id, &mut rest)))
            .collect()
    }

    /// Copies a fragment to the open segment. Returns false if it is dead.
    pub(crate) fn move_fragment(&mut self, id: u64, extent: Extent, bytes: &[u8]) -> bool {
        let Some(at) = self
            .long
            .get(&id)
            .and_then(|item| item.fragments.iter().position(|it| *it == extent))
        else {
            return false;
        };
        let moved = self.append_fragments(id, bytes);
        let fragments = &mut self.long_mut(id).fragments;
        fragments.remove(at);
        fragments.insert_many(at, moved);
        if self.places.contains(id) {
            self.publish_place(id);
        }
        self.segments.release(extent);
        true
    }

    fn long_mut(&mut self, id: u64) -> &mut LongItem {
        self.long
            .get_mut(&id)
            .expect("an item exists while something refers to it")
    }

    /// Adds a reference to an item.
    pub(crate) fn retain(&mut self, extent: Extent) {
        match is_long(extent) {
            true => self.long_mut(extent.address).references += 1,
            false => self.segments.retain(extent),
        }
    }

    /// Adds a reference to each long item that is a whole value, and returns them.
    pub(crate) fn retain_long_items(&mut self) -> VecDeque<Extent> {
        self.long
            .iter_mut()
            .filter(|(id, _)| !self.places.contains(**id))
            .map(|(id, item)| {
                item.references += 1;
                Extent {
                    address: *id,
                    units: 0,
                }
            })
            .collect()
    }

    /// Ends a reference to an item.
    pub(crate) fn release(&mut self, extent: Extent) {
        if !is_long(extent) {
            return self.segments.release(extent);
        }
        let item = self.long_mut(extent.address);
        item.references -= 1;
        if item.references == 0
            && let Some(item) = self.long.remove(&extent.address)
        {
            item.fragments
                .into_iter()
                .for_each(|fragment| self.segments.release(fragment));
        }
    }

    fn incoming_at(&self, extent: Extent) -> Option<&Incoming> {
        self.incoming
            .as_ref()
            .filter(|it| is_long(extent) && it.id == extent.address)
    }

    pub(super) fn source(&self, extent: Extent) -> Source {
        match self.incoming_at(extent) {
            Some(incoming) => Source::Memory(incoming.bytes.clone()),
            None if is_long(extent) => {
                Source::Records(self.long[&extent.address].fragments.clone())
            }
            None => Source::Records([extent].into()),
        }
    }

    /// Size of an item in bytes; an estimate until it is stored.
    pub(crate) fn size_of(&self, extent: Extent) -> usize {
        match self.incoming_at(extent) {
            Some(incoming) => incoming.memory,
            None if is_long(extent) => self.long[&extent.address]
                .fragments
                .iter()
                .copied()
                .map(bytes_of)
                .sum(),
            None => bytes_of(extent),
        }
    }

    /// The bytes of an extent, if they are not in the file yet.
    pub(super) fn buffered(&self, extent: Extent) -> Option<&[u8]> {
        let (segment, offset) = locate(extent);
        let buffer = match &self.open {
            Some((open, buffer)) if *open == segment => buffer,
            _ => &*self.unwritten.get(&segment)?.buffer,
        };
        Some(&buffer[offset..][..bytes_of(extent)])
    }

    /// Ends the open segment, and has it written.
    pub(crate) fn seal(&mut self) {
        if let Some((number, buffer)) = self.open.take() {
            self.write(number, Arc::new(buffer), false);
        }
    }

    fn write(&mut self, number: u32, buffer: Arc<Buffer>, has_failed: bool) {
        let len = bytes_of(self.segments.filled(number)).next_multiple_of(PAGE);
        self.jobs.push_back(Job::Write(number, buffer.clone(), len));
        self.unwritten.insert(
            number,
            Unwritten {
                buffer,
                since: self.clock,
                is_writing: true,
                has_failed,
            },
        );
    }

    /// Ends a write. Returns the number of its bytes.
    pub(crate) fn written(&mut self, number: u32, result: io::Result<()>) -> io::Result<usize> {
        let unwritten = self.unwritten.remove(&number).expect("a write ends once");
        if let Err(error) = result {
            self.unwritten.insert(
                number,
                Unwritten {
                    is_writing: false,
                    has_failed: true,
                    ..unwritten
                },
            );
            return Err(error);
        }
        if self.spare.len() + self.unwritten.len() < MOST_UNWRITTEN {
            self.spare.extend(Arc::into_inner(unwritten.buffer));
        }
        self.places.written(number);
        let bytes = bytes_of(self.segments.filled(number));
        self.segments.unpin(number);
        Ok(bytes)
    }

    pub(crate) fn discarded(&mut self, number: u32, result: &io::Result<()>) {
        self.segments.discarded(number, result.is_ok());
        self.is_discarding = result.is_err();
    }

    pub(crate) fn unwritten(&self) -> usize {
        self.unwritten.len()
    }

    /// True if the disk has kept up, so that another value may be offloaded.
    pub(crate) fn has_room(&self) -> bool {
        self.unwritten.len() < MOST_UNWRITTEN && self.incoming.is_none()
    }

    /// Bytes of memory that become free when the disk has caught up.
    pub(crate) fn backlog(&self) -> usize {
        (self.unwritten.len() + self.spare.len()) * SEGMENT
            + self.incoming.as_ref().map_or(0, |it| it.memory)
    }

    /// True if a segment could not be written, or not within `timeout` milliseconds.
    pub(crate) fn is_failing(&self, timeout: i64) -> bool {
        self.unwritten
            .values()
            .any(|it| it.has_failed || self.clock.0 - it.since.0 > timeout)
    }

    /// Continues with the large item, and returns room to the file system.
    pub(crate) fn advance(&mut self) {
        while let Some(address) = self.places.take_dropped() {
            self.release(Extent { address, units: 0 });
        }
        while self.unwritten.len() < MOST_UNWRITTEN
            && let Some(mut incoming) = self.incoming.take_if(|it| it.appended.is_some())
            && self.long.contains_key(&incoming.id)
        {
            let mut rest = &incoming.bytes[incoming.appended.unwrap_or(0)..];
            let fragment = self.append_fragment(incoming.id, &mut rest);
            self.long_mut(incoming.id).fragments.push(fragment);
            incoming.appended = Some(incoming.bytes.len() - rest.len());
            self.incoming = (!rest.is_empty()).then_some(incoming);
        }
        if !self.is_discarding
            && let Some(number) = self.segments.take_surplus(self.is_failing(i64::MAX))
        {
            self.is_discarding = true;
            self.jobs.push_back(Job::Discard(number));
        }
    }

    /// Repeats failed writes, and frees idle buffers. To be called a few times a second.
    pub(crate) fn tend(&mut self) {
        self.spare.pop();
        let is_due =
            |_: &u32, it: &mut Unwritten| !it.is_writing && self.clock.0 - it.since.0 >= RETRY;
        for (number, unwritten) in self.unwritten.extract_if(is_due).collect::<Vec<_>>() {
            match self.segments.is_only_pinned(number) {
                true => self.segments.unpin(number),
                false => self.write(number, unwritten.buffer, true),
            }
        }
    }
}
