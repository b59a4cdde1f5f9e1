//! Bounded buffer between a thread that produces a snapshot or an older part of the stream, and the replicas that share it. The
//! thread blocks while the slowest replica is too far behind. The heartbeat disconnects replicas that make no progress.
//!
//! ```text
//!   thread ── chunk │ chunk │ chunk ── reader, reader, reader
//!             first                    each with its own next chunk; chunks that all have taken are freed
//! ```
//!
//! Invariant: a reader learns of the end together with the last byte. A replica acknowledges its
//! snapshot at once, and an acknowledgement before the known end would be ignored.

use crate::Storage;
use engine::order::ShardId;
use parking_lot::{Mutex, MutexGuard};
use replication::ReplicationId;
use replication::primary::ReplicaId;
use runtime::thread::Condvar;
use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

/// Bytes buffered for the slowest reader.
const MOST: usize = 4 << 20;
/// Approximate size of a chunk in bytes.
const CHUNK: usize = 64 << 10;
/// Interval at which a blocked thread checks for the end of the process.
const LOOK_AGAIN: Duration = Duration::from_millis(200);

/// Form in which replicas learn the end of the data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The size in bytes is sent before the snapshot.
    Size(u64),
    /// This end mark is sent before and after the snapshot.
    Mark(ReplicationId),
    /// Nothing marks the end: the data is a part of the stream, which continues after it.
    Stream,
}

/// Result of the thread that fills the pipe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Whole,
    Broken,
}

/// Answer to a reader that requests its next chunk.
#[derive(Debug)]
pub enum Next {
    /// The next chunk.
    Chunk {
        /// Its data.
        bytes: Arc<[u8]>,
        /// True if the reader has received everything with it.
        is_last: bool,
    },
    /// No chunk at present; more will follow.
    Nothing,
    /// Error: the thread failed before the end of the data.
    Broken,
}

#[derive(Debug)]
struct ReadPosition {
    id: ReplicaId,
    core: ShardId,
    /// Number of the chunk that the reader takes next.
    next: u64,
}

#[derive(Debug, Default)]
struct State {
    chunks: VecDeque<Arc<[u8]>>,
    /// Number of the first chunk in `chunks`.
    first: u64,
    bytes: usize,
    end: Option<End>,
    readers: Vec<ReadPosition>,
    /// True once there have been readers. When all of them have left, the thread stops.
    is_read: bool,
}

/// Carries one snapshot from its writer thread to several replicas.
pub struct Pipe {
    storage: Arc<Storage>,
    ending: Ending,
    state: Mutex<State>,
    room: Condvar,
}

impl std::fmt::Debug for Pipe {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.state.fmt(formatter)
    }
}

impl Pipe {
    /// An empty pipe.
    pub fn new(storage: Arc<Storage>, ending: Ending) -> Self {
        Pipe {
            storage,
            ending,
            state: Mutex::default(),
            room: Condvar::default(),
        }
    }

    /// True if replicas must acknowledge the whole snapshot before they get the stream. A replica that searches for an end mark
    /// may read beyond it, so no data may follow until then.
    pub fn needs_confirmation(&self) -> bool {
        matches!(self.ending, Ending::Mark(_))
    }

    /// True if the pipe has older parts of the stream, and no snapshot.
    pub fn has_stream(&self) -> bool {
        matches!(self.ending, Ending::Stream)
    }

    /// Registers the readers, each at the first chunk. Called once.
    pub fn open(&self, readers: impl Iterator<Item = (ReplicaId, ShardId)>) {
        let mut state = self.state.lock();
        let place = |(id, core)| ReadPosition { id, core, next: 0 };
        state.readers = readers.map(place).collect();
        state.is_read = true;
        drop(state);
        self.room.notify_all();
    }

    /// Removes a reader.
    pub fn leave(&self, id: ReplicaId) {
        let mut state = self.state.lock();
        state.readers.retain(|place| place.id != id);
        state.free_taken();
        drop(state);
        self.room.notify_all();
    }

    /// Returns the next chunk for a reader.
    pub fn next(&self, id: ReplicaId) -> Next {
        let mut state = self.state.lock();
        let State {
            chunks,
            readers,
            first,
            end,
            ..
        } = &mut *state;
        let Some(place) = readers.iter_mut().find(|place| place.id == id) else {
            return Next::Broken;
        };
        let Some(bytes) = chunks.get((place.next - *first) as usize).cloned() else {
            return match end {
                None => Next::Nothing,
                Some(_) => Next::Broken,
            };
        };
        place.next += 1;
        let is_last = *end == Some(End::Whole) && place.next == *first + chunks.len() as u64;
        state.free_taken();
        drop(state);
        self.room.notify_all();
        Next::Chunk { bytes, is_last }
    }

    /// True if the reader has taken all chunks there are, so that it waits for the thread or for slower readers.
    pub fn is_waited_for(&self, id: ReplicaId) -> bool {
        let state = self.state.lock();
        let all = state.first + state.chunks.len() as u64;
        let mut readers = state.readers.iter();
        readers.any(|place| place.id == id && place.next == all)
    }

    /// True if the thread should stop: all readers have left, the process ends, or the snapshot that is being taken was
    /// cancelled. That cancellation does not affect data from a finished file.
    fn is_unwanted(&self, state: &State) -> bool {
        let is_made = matches!(self.ending, Ending::Mark(_));
        state.is_read && state.readers.is_empty()
            || is_made && self.storage.saves.is_given_up()
            || self.storage.threads.are_ending()
    }

    fn push(&self, bytes: &[u8], end: Option<End>) -> io::Result<()> {
        let mut state = self.state.lock();
        loop {
            if self.is_unwanted(&state) {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
            if state.bytes < MOST {
                break;
            }
            self.room.wait_for(&mut state, LOOK_AGAIN);
        }
        state.bytes += bytes.len();
        state.chunks.push_back(Arc::from(bytes));
        state.end = end;
        self.announce(state);
        Ok(())
    }

    /// Wakes the cores of all readers.
    fn announce(&self, state: MutexGuard<'_, State>) {
        let cores: Vec<ShardId> = state.readers.iter().map(|place| place.core).collect();
        drop(state);
        for core in cores {
            self.storage.replication.wake(core);
        }
    }
}

impl State {
    fn free_taken(&mut self) {
        if !self.is_read {
            return;
        }
        let all = self.first + self.chunks.len() as u64;
        let slowest = self.readers.iter().map(|place| place.next).min();
        while self.first < slowest.unwrap_or(all)
            && let Some(chunk) = self.chunks.pop_front()
        {
            self.first += 1;
            self.bytes -= chunk.len();
        }
    }
}

/// Writing end of a pipe. Readers get an error at the end unless [`PipeWriter::finish`] was called.
pub struct PipeWriter {
    pipe: Arc<Pipe>,
    buffer: Vec<u8>,
}

impl PipeWriter {
    /// A writer for `pipe`, which first sends the size or the end mark.
    pub fn new(pipe: Arc<Pipe>) -> Self {
        let mut buffer = Vec::with_capacity(CHUNK);
        let announcement = match &pipe.ending {
            Ending::Size(size) => format!("${size}\r\n"),
            Ending::Mark(mark) => format!("$EOF:{mark}\r\n"),
            Ending::Stream => String::new(),
        };
        buffer.extend_from_slice(announcement.as_bytes());
        PipeWriter { pipe, buffer }
    }

    /// Completes the data.
    ///
    /// # Errors
    /// The pipe has no readers left, or the process ends.
    pub fn finish(mut self) -> io::Result<()> {
        if let Ending::Mark(mark) = &self.pipe.ending {
            self.buffer.extend_from_slice(mark.as_str().as_bytes());
        }
        self.pipe.push(&self.buffer, Some(End::Whole))
    }
}

impl Write for PipeWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // The newest bytes stay here, as they may be the last ones.
        if self.buffer.len() >= CHUNK {
            self.flush()?;
        }
        self.buffer.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        if !self.buffer.is_empty() {
            self.pipe.push(&self.buffer, None)?;
            self.buffer.clear();
        }
        Ok(())
    }
}

impl Drop for PipeWriter {
    fn drop(&mut self) {
        let mut state = self.pipe.state.lock();
        state.end.get_or_insert(End::Broken);
        self.pipe.announce(state);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use runtime::threads::Threads;

    #[test]
    fn the_end_comes_with_the_last_byte() {
        let storage = Arc::new(Storage::new(Arc::new(Threads::new(1)), "0"));
        for size in [1, CHUNK, 3 * CHUNK] {
            for ending in [Ending::Size(size as u64), Ending::Mark(ReplicationId::NONE)] {
                let pipe = Arc::new(Pipe::new(storage.clone(), ending));
                pipe.open([(ReplicaId(1), ShardId(0))].into_iter());
                let mut writer = PipeWriter::new(pipe.clone());
                for part in vec![0; size].chunks(CHUNK) {
                    writer.write_all(part).unwrap();
                }
                while let Next::Chunk { is_last, .. } = pipe.next(ReplicaId(1)) {
                    assert!(!is_last);
                }
                writer.finish().unwrap();
                let last = pipe.next(ReplicaId(1));
                assert!(matches!(last, Next::Chunk { bytes, is_last: true } if !bytes.is_empty()));
            }
        }
    }
}
