//! The writer thread's part in the journal: creates it, sets its checkpoints, and deletes it.
//!
//! Invariant: the checkpoint is in a listed increment. It is set before cores learn that the file has their entries.

use crate::aof::writer::Writer;
use persistence::aof::journal::{Checkpoint, Journal};
use runtime::address_space::room_for_buffers;

/// The journal needs up to this many bytes for one byte of the log, with the shortest commands and partly used segments.
const OVERHEAD: u64 = 4;

impl Writer {
    /// Creates the journal, unless there is one. Cores must not have journaled entries elsewhere that the file still lacks.
    pub(super) fn open_journal(&mut self) {
        // A postponed repair needs the journal of the last process.
        if self.journal.is_some() || self.repair.is_some() {
            return;
        }
        let (state, folder) = (&self.storage.append_only, self.appender.folder());
        let create = |()| {
            Journal::create(
                &*self.storage.disk,
                folder,
                self.storage.threads.cores,
                room_for_buffers(),
            )
        };
        match self.hold_folder().and_then(create) {
            Ok(journal) => {
                state.pressure.set_ceiling(journal.capacity() / OVERHEAD);
                self.journal = Some(journal);
                self.set_checkpoint();
                let shared = &self.storage.append_only.journal;
                shared.replace(self.journal.clone());
            }
            Err(error) => tracing::warn!(
                file = %folder.journal_path().display(), "Can't create the journal {}: {error}. Replies to writes are slower, as they wait for the append-only file",
                folder.journal_path().display()
            ),
        }
    }

    /// Stops using a journal whose file was deleted, as no start would find it.
    pub(super) fn check_journal(&mut self) {
        let path = self.appender.folder().journal_path();
        if self.journal.is_some() && self.storage.disk.size(&path).is_err() {
            tracing::warn!(
                file = %path.display(), "The journal {} was deleted. Replies to writes are slower until a restart, or until appendonly is turned off and on",
                path.display()
            );
            self.close_journal();
        }
    }

    /// Stops using a journal whose file system has failed. Its file stays until the AOF has all pending writes.
    pub(super) fn drop_failed_journal(&mut self) {
        if !self.journal.as_ref().is_some_and(|it| it.has_failed()) {
            return;
        }
        if self.storage.append_only.journal.current().is_some() {
            self.storage.append_only.journal.replace(None);
            tracing::warn!(
                file = %self.appender.folder().journal_path().display(), "The journal {} can't be written. Replies to writes are slower until a restart, or until appendonly is turned off and on",
                self.appender.folder().journal_path().display()
            );
        }
        if self.pending.is_empty() {
            self.close_journal();
        }
    }

    /// Deletes the journal. The file must have all writes that it is to get.
    pub(super) fn close_journal(&mut self) {
        self.storage.append_only.journal.replace(None);
        if self.journal.take().is_some() {
            // The next start finds that the file lacks nothing.
            let path = self.appender.folder().journal_path();
            let _ = self.storage.disk.remove(&path);
        }
    }

    /// Records that the file has all writes below `written_below`, and ends with them.
    pub(super) fn set_checkpoint(&self) {
        let below = self.written_below;
        if let Some(journal) = &self.journal {
            match self.appender.listed_position() {
                Some((name, size)) => {
                    journal.set_checkpoint(&Checkpoint::new(name, size, below, self.selected));
                }
                None => journal.release_below(below.stamp()),
            }
        }
        if self.storage.append_only.journal.note_written(below) {
            self.storage.threads.wake_all();
        }
    }
}
