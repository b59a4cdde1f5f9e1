//! The memory of a database's keys, values and tables: the only memory that causes eviction.

use super::Database;
use crate::keyspace::chunk::Chunk;
use crate::keyspace::entry::{EntryHandle, EntryMut};
use crate::keyspace::key::Key;
use crate::memory::Allocated;

/// Size of a position in an expiry wheel in bytes.
const POSITION_BYTES: usize = 8;

/// The memory of all entries and of their tables.
///
/// Handlers change values in place, and don't report that. So the entry that was borrowed last is left out of the sum, and is
/// measured whenever the total is needed.
///
/// Invariant: [`ByteCount::settled`] is called before an entry is inserted or removed, or a table is moved.
#[derive(Default)]
pub(super) struct ByteCount {
    sum: usize,
    borrowed: Option<EntryHandle>,
}

// SAFETY: the handle points into a table of the same database, with which it changes threads.
unsafe impl Send for ByteCount {}

impl ByteCount {
    #[inline]
    fn total(&self) -> usize {
        // SAFETY: the handle is valid by the invariant above, and the entry is only read during this call.
        let measure = |handle: EntryHandle| unsafe { handle.entry() }.own_bytes();
        self.sum + self.borrowed.map_or(0, measure)
    }

    /// Adds the borrowed entry to the sum again, and returns the sum for changes.
    #[inline]
    pub(super) fn settled(&mut self) -> &mut usize {
        if self.borrowed.is_some() {
            self.sum = self.total();
            self.borrowed = None;
        }
        &mut self.sum
    }

    /// Lends an entry of this database for changes of its size.
    #[inline]
    pub(super) fn lend<'a>(&mut self, mut entry: EntryMut<'a>) -> EntryMut<'a> {
        let handle = entry.reborrow().handle();
        if self.borrowed != Some(handle) {
            *self.settled() -= entry.entry().own_bytes();
            self.borrowed = Some(handle);
        }
        entry
    }
}

impl Allocated for Database {
    /// Leaves out what no eviction could free: the stale positions that every wheel may have, and the list of chunks of an
    /// empty database.
    #[inline]
    fn allocated(&self) -> usize {
        if self.len == 0 {
            return 0;
        }
        let positions =
            self.wheel.len().min(2 * self.expiring) + self.field_wheel.len().min(2 * self.len);
        self.bytes.total() + size_of_val(self.chunks.as_slice()) + positions * POSITION_BYTES
    }
}

impl Database {
    /// Returns the entry of a key for changes of its size that keep its contents, and that a snapshot therefore ignores.
    #[inline]
    pub fn get_to_resize(&mut self, key: Key<'_>) -> Option<EntryMut<'_>> {
        super::find(&mut self.chunks, key).map(|entry| self.bytes.lend(entry))
    }

    /// Memory in bytes of tables and expiry wheels, without the entries. Takes time in proportion to the number of
    /// slots in use.
    pub fn table_bytes(&self) -> usize {
        self.chunks.iter().map(Chunk::bytes).sum::<usize>()
            + size_of_val(self.chunks.as_slice())
            + (self.wheel.len() + self.field_wheel.len()) * POSITION_BYTES
    }

    /// Takes the count along with all entries. Debug builds compare it with their sizes, so every test checks it.
    pub(super) fn take_count(&mut self) -> ByteCount {
        if cfg!(debug_assertions) && !std::thread::panicking() {
            let mut measured: usize = self.chunks.iter().map(Chunk::bytes).sum();
            self.for_each(&mut |entry| measured += entry.own_bytes());
            assert_eq!(self.bytes.total(), measured, "every change is counted");
        }
        std::mem::take(&mut self.bytes)
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        self.take_count();
    }
}
