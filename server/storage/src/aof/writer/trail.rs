//! Updates the trail, the index in which the replication finds parts of its stream in log files.
//!
//! Invariant: a file name in the trail is never reused for another file. File numbers only grow, and the trail is cleared where
//! the numbering restarts.

use crate::aof::writer::Writer;
use replication::excerpt::Excerpt;
use std::path::Path;
use std::sync::Arc;

impl Writer {
    /// Records that the last `len` bytes of the file are these parts of the stream.
    pub(super) fn lengthen_trail(&mut self, len: usize, excerpt: Option<Excerpt>) {
        let Some((excerpt, (file, size))) = excerpt.zip(self.appender.position()) else {
            return;
        };
        let file = match &self.trail_file {
            Some(known) if **known == *file => known.clone(),
            _ => Arc::from(file),
        };
        let passage = excerpt.written(size - len as u64);
        self.storage.replication.primary().filed(&file, passage);
        self.trail_file = Some(file);
    }

    /// Removes all files but the current one from the trail, after a base was adopted. `file` is the former name of the current
    /// file.
    pub(super) fn shorten_trail(&mut self, file: Option<&Path>) {
        let name: Option<Arc<Path>> = self.appender.position().map(|(name, _)| Arc::from(name));
        let mut primary = self.storage.replication.primary();
        match file.zip(name.as_ref()) {
            Some((file, name)) => primary.keep_file(file, name),
            None => primary.forget_files(),
        }
        drop(primary);
        self.trail_file = name;
    }

    /// Clears the trail, as its file names may be reused from now on.
    pub(super) fn forget_trail(&self) {
        self.storage.replication.primary().forget_files();
    }
}
