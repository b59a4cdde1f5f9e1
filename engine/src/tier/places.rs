//! The places of pieces in the file. A list takes its pieces along to another shard, so any thread
//! can read and drop them, while the store of their file moves and frees them.
//!
//! A read pins nothing. If compaction overtakes it, a checksum fails, and it follows the piece.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};

use super::jobs::{Buffer, TierFile};
use super::record::{Record, UNIT};
use super::segments::{SegmentId, bytes_of, locate};
use crate::keyspace::cold::Extent;
use crate::value::piece::Stored;

/// A record with a part of a piece.
#[derive(Clone, PartialEq)]
pub(super) struct Fragment {
    pub(super) extent: Extent,
    pub(super) seed: u64,
    /// A copy of the record until it is in the file.
    pub(super) unwritten: Option<Arc<[u8]>>,
}

impl Fragment {
    fn read(&self, file: &dyn TierFile, out: &mut Vec<u8>) -> io::Result<()> {
        let mut buffer;
        let bytes = if let Some(bytes) = &self.unwritten {
            &bytes[..]
        } else {
            let lead = locate(self.extent).1 % file.alignment();
            buffer = Buffer::new((lead + bytes_of(self.extent)).next_multiple_of(file.alignment()));
            file.read(self.extent.address * UNIT as u64 - lead as u64, &mut buffer)?;
            &buffer[lead..]
        };
        let record =
            Record::read(self.seed, bytes).ok_or_else(|| io::Error::other("wrong checksum"))?;
        out.extend_from_slice(record.bytes);
        Ok(())
    }
}

#[derive(Default)]
struct Place(Mutex<Vec<Fragment>>);

impl Place {
    fn fragments(&self) -> MutexGuard<'_, Vec<Fragment>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The owner of a long item's only reference.
struct StoredPiece {
    id: u64,
    file: Arc<dyn TierFile>,
    place: Arc<Place>,
    dropped: mpsc::Sender<u64>,
}

impl Stored for StoredPiece {
    fn read(&self) -> io::Result<Vec<u8>> {
        let mut failed = None;
        loop {
            let fragments = self.place.fragments().clone();
            let mut bytes =
                Vec::with_capacity(fragments.iter().map(|it| bytes_of(it.extent)).sum());
            match fragments
                .iter()
                .try_for_each(|it| it.read(&*self.file, &mut bytes))
            {
                Ok(()) => return Ok(bytes),
                Err(error) if failed.as_ref() == Some(&*self.place.fragments()) => {
                    return Err(error);
                }
                Err(_) => failed = Some(fragments),
            }
        }
    }
}

impl Drop for StoredPiece {
    fn drop(&mut self) {
        // Without a receiver, the file is about to be closed.
        let _ = self.dropped.send(self.id);
    }
}

/// The pieces that keep copies of their records in one segment.
#[derive(Default)]
struct Copies {
    ids: Vec<u64>,
    /// Includes the copies of pieces that were dropped meanwhile.
    bytes: usize,
}

/// The long items of a file that are pieces, by their ids.
pub(super) struct Places {
    all: BTreeMap<u64, Arc<Place>>,
    /// The pieces in each segment that is not written yet.
    unwritten: BTreeMap<SegmentId, Copies>,
    dropped: (mpsc::Sender<u64>, mpsc::Receiver<u64>),
}

impl Default for Places {
    fn default() -> Places {
        Places {
            all: BTreeMap::new(),
            unwritten: BTreeMap::new(),
            dropped: mpsc::channel(),
        }
    }
}

impl Places {
    /// Makes a long item a piece. [`Places::set`] has to follow.
    pub(super) fn add(&mut self, id: u64, file: Arc<dyn TierFile>) -> Arc<dyn Stored> {
        let (place, dropped) = (
            self.all.entry(id).or_default().clone(),
            self.dropped.0.clone(),
        );
        Arc::new(StoredPiece {
            id,
            file,
            place,
            dropped,
        })
    }

    pub(super) fn contains(&self, id: u64) -> bool {
        self.all.contains_key(&id)
    }

    pub(super) fn set(&mut self, id: u64, fragments: Vec<Fragment>) {
        for fragment in fragments.iter().filter(|it| it.unwritten.is_some()) {
            let copies = self.unwritten.entry(locate(fragment.extent).0).or_default();
            copies.ids.push(id);
            copies.bytes += bytes_of(fragment.extent);
        }
        *self.all[&id].fragments() = fragments;
    }

    /// Bytes of the copies of records that are not in the file yet.
    pub(super) fn copy_bytes(&self) -> usize {
        self.unwritten.values().map(|copies| copies.bytes).sum()
    }

    /// Frees the copies of the records in a segment.
    pub(super) fn written(&mut self, segment: SegmentId) {
        let copies = self.unwritten.remove(&segment).unwrap_or_default();
        for place in copies.ids.iter().filter_map(|id| self.all.get(id)) {
            for fragment in place.fragments().iter_mut() {
                fragment
                    .unwritten
                    .take_if(|_| locate(fragment.extent).0 == segment);
            }
        }
    }

    /// Takes a piece to which nothing refers any more.
    pub(super) fn take_dropped(&mut self) -> Option<u64> {
        let id = self.dropped.1.try_recv().ok()?;
        self.all.remove(&id).map(|_| id)
    }
}
