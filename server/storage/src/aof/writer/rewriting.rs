//! The writer thread's part in a rewrite: begins a new increment at the mark in the log, and later adopts the base.
//!
//! Invariant: a base is adopted only after its increment has begun. Otherwise no listed file would contain the writes since the
//! snapshot was cut. If the increment cannot be created, the rewrite fails, and the log continues in the old file.

use crate::aof::orders::WholeBase;
use crate::aof::writer::{Increment, Writer};
use crate::snapshot::job::Purpose;
use replication::version::label::Label;
use std::io;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::mpsc::Sender;

/// Finished rewrite, see [`crate::aof::writer::Order::EndRewrite`].
pub(super) struct Ending {
    pub(super) mark: Option<u64>,
    pub(super) base: Option<WholeBase>,
    pub(super) done: Sender<bool>,
}

impl Writer {
    /// Completes a finished rewrite once its increment has begun. The log may reach the mark after the base is complete: all
    /// cores contribute to it, a small base is written quickly, and the disk may be slow.
    pub(super) fn end_rewrite(&mut self) {
        let has_begun = |ending: &mut Ending| {
            let is_to_come = |mark| self.marks.iter().any(|(known, _)| *known == mark);
            let is_listed = self.pending.is_empty() && !ending.mark.is_some_and(is_to_come);
            // A rewrite without a base need not wait until a failing disk takes the pending bytes.
            is_listed || ending.base.is_none() && self.failed_at.is_some()
        };
        let ending = self.ending.take_if(has_begun);
        let awaits = &self.storage.append_only.awaits_mark;
        // The cores ask each other without a pause meanwhile, which does not help while the disk refuses writes.
        awaits.store(
            self.ending.is_some() && self.failed_at.is_none(),
            Ordering::Relaxed,
        );
        let Some(Ending { mark, base, done }) = ending else {
            return;
        };
        let is_refused = mark.is_some() && mark == self.refused_mark;
        if mark.is_some()
            && !is_refused
            && !self.appender.is_open()
            && let Some(base) = &base
        {
            // The file was turned off, and the base would replace the increment with the writes since its cut. Dropping `done`
            // cancels the rewrite. A file that cannot be deleted is overwritten by the next one.
            let _ = self.storage.disk.remove(&base.temp);
            return;
        }
        let is_adopted = base.is_some_and(|base| self.adopt_base(&base, is_refused));
        // Reports the size first: when the rewrite has ended, growth is measured from it.
        self.report();
        let _ = done.send(is_adopted);
    }

    fn adopt_base(&mut self, base: &WholeBase, is_refused: bool) -> bool {
        self.note_change_of_files();
        self.await_sync();
        let file = self.appender.position().map(|(file, _)| file.to_owned());
        let result = match is_refused {
            true => Err(io::Error::other("what comes behind it has no file")),
            false => self
                .reclaim_folder()
                .and_then(|()| self.appender.adopt_base(&base.temp, base.is_snapshot)),
        };
        if result.is_ok() {
            self.record_use();
        }
        if !self.is_open && self.journal.is_none() {
            self.storage.append_only.release_folder();
        }
        match &result {
            Ok(_) => {
                self.set_checkpoint();
                self.shorten_trail(file.as_deref());
            }
            Err(error) => {
                tracing::warn!(file = %base.temp.display(), "Error trying to adopt the AOF base file: {error}");
                // A file that cannot be deleted is overwritten by the next rewrite.
                let _ = self.storage.disk.remove(&base.temp);
            }
        }
        result.is_ok()
    }

    /// See [`crate::aof::writer::Order::Rebase`].
    pub(super) fn rebase(&mut self, temp: &Path) -> io::Result<()> {
        self.reclaim_folder()?;
        self.appender.begin_apart()?;
        self.repeat_annotations()?;
        self.appender.adopt_base(temp, true)?;
        self.record_use();
        (self.is_open, self.noted_at, self.selected) = (true, 0, None);
        self.open_journal();
        self.storage.append_only.report().base_size = self.appender.size();
        Ok(())
    }

    /// Begins a new increment with a member's last note and the last label, as the earlier files are about to be deleted.
    fn repeat_annotations(&mut self) -> io::Result<()> {
        let mut lines = self.notes.repetition();
        lines.push_str(&self.label.line_after(Label(None)));
        self.appender.append(lines.as_bytes())
    }

    /// Deletes an increment whose base will never exist, or cancels it if it has not begun.
    pub(super) fn abandon_increment(&mut self) {
        self.marks.clear();
        self.pending
            .iter_mut()
            .for_each(|pending| pending.begins = None);
        if !self.appender.is_apart() {
            return;
        }
        let name = self.appender.folder().unlisted_name();
        tracing::info!(file = %name, "Removing the temp incr aof file {name} in the background");
        if let Err(error) = self.appender.close() {
            tracing::warn!(file = %name, "Fail to fsync the AOF file: {error}");
        }
        self.is_open = false;
        self.forget_trail();
    }

    /// Prepares for a new base. Unless a listed file is open, another server may use the folder, or may have used it.
    fn reclaim_folder(&mut self) -> io::Result<()> {
        if self.appender.listed_position().is_some() {
            return Ok(());
        }
        self.hold_folder()?;
        self.appender.reread_manifest()
    }

    /// Locks the folder again. Its lock may have been released with the file, or an operator may have deleted the folder.
    pub(super) fn hold_folder(&self) -> io::Result<()> {
        let (disk, folder) = (&*self.storage.disk, self.appender.folder());
        folder.create(disk)?;
        let held = self.storage.append_only.hold_folder(disk, folder);
        held.map_err(io::Error::other)
    }

    /// Begins a new increment after the bytes that were just written, if their mark requires one.
    pub(super) fn begin_increment(&mut self) {
        let front = self.pending.front_mut();
        let Some((mark, increment)) = front.and_then(|pending| pending.begins.take()) else {
            return;
        };
        let begun = self.hold_folder().and_then(|()| match increment {
            Increment::Listed => self.appender.begin(),
            Increment::Apart => self.appender.begin_apart(),
        });
        match begun.and_then(|name| self.repeat_annotations().map(|()| name)) {
            Ok(name) => {
                tracing::info!(file = %name, "Creating AOF incr file {name} on background rewrite");
                self.is_open = true;
                self.noted_at = 0;
            }
            Err(error) => {
                let folder = self.appender.folder().path().display();
                tracing::warn!(file = %folder, "Can't begin a new AOF incr file in {folder}: {error}");
                self.refused_mark = Some(mark);
                let saves = &self.storage.saves;
                saves.fail(|purpose| purpose == Purpose::Rewrite);
            }
        }
    }
}
