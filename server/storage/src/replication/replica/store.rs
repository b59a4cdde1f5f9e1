//! Queue between core 0, which receives a snapshot, and a thread that writes it to a file or loads it. If the thread is slower
//! than the network, core 0 stops reading from the primary for a while (back-pressure).

use crate::Storage;
use crate::snapshot::job::Purpose;
use crate::snapshot::saves::Running;
use engine::order::ShardId;
use persistence::disk::{Disk, DiskFile};
use persistence::snapshot::LoadFault;
use persistence::snapshot::reader::{Record, SnapshotReader};
use runtime::clock::since_epoch;
use runtime::threads::Threads;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

/// Bytes that may wait in the queue before core 0 stops reading.
const MOST_WAITING: usize = 8 << 20;
/// Bytes written between two syncs, so that the last sync is short.
const SYNC_EVERY: usize = 8 << 20;

enum Part {
    Bytes(Vec<u8>),
    /// End of the snapshot.
    End,
}

/// Sending end of the queue, on core 0.
pub struct Store {
    parts: Sender<Part>,
    waiting: Arc<AtomicUsize>,
}

/// Receiving end of the queue, on the thread.
pub struct Incoming {
    parts: Receiver<Part>,
    waiting: Arc<AtomicUsize>,
}

/// Result of writing a snapshot to a file.
pub enum Stored {
    /// The snapshot is complete, in this file.
    Whole(PathBuf),
    /// The sync ended before the snapshot was complete.
    GivenUp,
    /// A file operation failed.
    Failed(io::Error),
    /// The file is no snapshot that this server can load.
    Foreign(LoadFault),
}

impl Store {
    /// Creates both ends of the queue for a new snapshot.
    pub fn begin() -> (Store, Incoming) {
        let (parts, receiver) = channel();
        let waiting = Arc::new(AtomicUsize::new(0));
        let incoming = Incoming {
            parts: receiver,
            waiting: waiting.clone(),
        };
        (Store { parts, waiting }, incoming)
    }

    /// Adds received bytes.
    pub fn put(&self, bytes: Vec<u8>) {
        self.waiting.fetch_add(bytes.len(), Ordering::Relaxed);
        // If the thread has ended, it has already reported the reason.
        let _ = self.parts.send(Part::Bytes(bytes));
    }

    /// Marks the snapshot as complete.
    pub fn end(&self) {
        let _ = self.parts.send(Part::End);
    }

    /// True if core 0 should stop reading from the primary.
    pub fn is_full(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > MOST_WAITING
    }

    /// True if core 0 may read from the primary again, as half of the limit is free.
    pub fn has_room(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) <= MOST_WAITING / 2
    }
}

impl Incoming {
    /// Returns the next bytes; None at the end of the snapshot.
    ///
    /// # Errors
    /// The sync ended before the snapshot was complete.
    fn next(&self, threads: &Threads) -> io::Result<Option<Vec<u8>>> {
        // This thread has freed the previous bytes, which core 0 had allocated.
        threads.allocations.note_thread();
        let bytes = match runtime::thread::receive(&self.parts) {
            Ok(Part::Bytes(bytes)) => bytes,
            Ok(Part::End) => return Ok(None),
            Err(_) => return Err(io::ErrorKind::UnexpectedEof.into()),
        };
        let before = self.waiting.fetch_sub(bytes.len(), Ordering::Relaxed);
        let is_free = before - bytes.len() <= MOST_WAITING / 2;
        if is_free && before > MOST_WAITING / 2 {
            threads.wake(ShardId(0));
        }
        Ok(Some(bytes))
    }

    /// Writes the snapshot to a temporary file, which the caller passes to [`install`] or [`remove`]. With `has_data` it checks all
    /// records before: this server's data may only be deleted for a snapshot that can be loaded.
    pub fn write_to(self, storage: &Storage, databases: u32, has_data: bool) -> Stored {
        let millis = since_epoch().as_millis();
        let temp = PathBuf::from(format!("temp-{millis}.{}.rdb", runtime::host::process_id()));
        let disk = &*storage.disk;
        let result = disk.create(&temp).and_then(|mut file| {
            if !self.write(&storage.threads, &mut *file)? {
                return Ok(Stored::GivenUp);
            }
            file.sync()?;
            let size = disk.size(&temp)?;
            let begun = SnapshotReader::new(disk.open(&temp)?, size, databases, false);
            let looked = begun.and_then(|reader| {
                if has_data {
                    check_records(reader)
                } else {
                    Ok(())
                }
            });
            if let Err(fault) = looked {
                return Ok(Stored::Foreign(fault));
            }
            Ok(Stored::Whole(temp.clone()))
        });
        self.waiting.store(0, Ordering::Relaxed);
        let stored = result.unwrap_or_else(Stored::Failed);
        if !matches!(stored, Stored::Whole(_)) {
            remove(disk, &temp);
        }
        stored
    }

    /// Returns false if the sync ended before the snapshot was complete.
    fn write(&self, threads: &Threads, file: &mut dyn DiskFile) -> io::Result<bool> {
        let mut unsynced = 0;
        while let Ok(next) = self.next(threads) {
            let Some(bytes) = next else {
                return Ok(true);
            };
            file.write(&bytes)?;
            unsynced += bytes.len();
            if unsynced >= SYNC_EVERY {
                file.sync()?;
                unsynced = 0;
            }
        }
        Ok(false)
    }

    /// Returns a reader of the snapshot, for loading it without a file.
    pub fn reader(self, threads: &Threads) -> IncomingReader<'_> {
        IncomingReader {
            incoming: self,
            threads,
            bytes: Vec::new(),
            at: 0,
        }
    }
}

/// Reader of a snapshot that is still arriving.
pub struct IncomingReader<'p> {
    incoming: Incoming,
    threads: &'p Threads,
    bytes: Vec<u8>,
    /// Number of bytes already read from `bytes`.
    at: usize,
}

impl Read for IncomingReader<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.at == self.bytes.len() {
            let Some(bytes) = self.incoming.next(self.threads)? else {
                return Ok(0);
            };
            (self.bytes, self.at) = (bytes, 0);
        }
        let count = out.len().min(self.bytes.len() - self.at);
        out[..count].copy_from_slice(&self.bytes[self.at..][..count]);
        self.at += count;
        Ok(count)
    }
}

/// Renames a received snapshot to `path`, as soon as no snapshot of the former data can replace it there. The load must have
/// been announced, which keeps further ones from being cut. Blocks.
///
/// # Errors
/// Those of the disk. The snapshot is deleted then, unless it has its new name already.
pub fn install(storage: &Storage, temp: &Path, path: &Path) -> io::Result<()> {
    let may_replace =
        |running: Running| running.purpose.is_dump() && !running.transfer.is_given_up();
    while storage.saves.running().is_some_and(may_replace) && !storage.threads.are_ending() {
        if !storage.saves.give_up(Purpose::is_dump) {
            runtime::thread::sleep(Duration::from_millis(1));
        }
    }
    let disk = &*storage.disk;
    disk.rename_durably(temp, path)
        .inspect_err(|_| remove(disk, temp))
}

/// Deletes a received snapshot that is not loaded. Blocks.
pub fn remove(disk: &dyn Disk, path: &Path) {
    if let Err(error) = disk.remove(path) {
        tracing::debug!(file = %path.display(), "Can't remove {}: {error}", path.display());
    }
}

/// Reads all records of a snapshot.
///
/// # Errors
/// A record is malformed, or of an unknown type.
fn check_records(mut reader: SnapshotReader<impl Read>) -> Result<(), LoadFault> {
    while !matches!(reader.next_record()?, Record::End) {}
    Ok(())
}
