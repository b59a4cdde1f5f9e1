//! Checks files without a server: decodes the values of snapshots, parses the commands of logs, and compares folders with their
//! manifests.
//!
//! Memory contains one value or command at a time. Therefore a key that occurs twice in a snapshot is not detected. Commands
//! are not run.

mod finding;
mod folder;
mod log;
mod snapshot;

use std::io::{self, Read};
use std::path::{Path, PathBuf};

use engine::command::args::Args;

pub use finding::{Finding, Remedy};
pub use folder::Found;
pub use log::LogFacts;
pub use snapshot::SnapshotFacts;

use crate::backup::inventory::Inventory;
use crate::disk::Disk;
use crate::snapshot::reader::{is_empty_or_mark, is_snapshot};

/// Contents of a valid file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Contents {
    /// A snapshot.
    Snapshot(SnapshotFacts),
    /// A log, with the snapshot that precedes the commands in some files.
    Log(Option<SnapshotFacts>, LogFacts),
    /// The inventory of a backup; all listed files are unchanged.
    Backup(Box<Inventory>),
    /// The manifest of an append-only folder, with its number of bases and of increments.
    Manifest(usize, usize),
}

/// Result of a check.
#[derive(Debug)]
pub enum Verdict {
    /// The file is valid.
    Whole {
        /// Summary of its contents.
        contents: Contents,
        /// Size in bytes.
        bytes: u64,
    },
    /// The file is damaged. Contains the first error.
    Broken(Finding),
    /// The file cannot be read.
    Unreadable(io::Error),
}

/// Result for one file.
#[derive(Debug)]
pub struct Checked {
    /// Path of the file.
    pub path: PathBuf,
    /// Result of its check.
    pub verdict: Verdict,
}

/// Position of a file among those that a manifest lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ManifestPosition {
    /// The file is not listed.
    Alone,
    /// Other files follow.
    Inner,
    /// The last file. It may be truncated if the server was killed.
    Last,
}

/// Called with a file, the number of bytes checked, and the total number.
pub type Progress<'p> = dyn FnMut(&Path, u64, u64) + 'p;

/// Checks files.
pub struct Inspector<'i> {
    /// Disk that contains the files.
    pub disk: &'i dyn Disk,
    /// Checks that servers can run a command. Errors: the command and the reason, as a text.
    pub admits: fn(&Args<'_>) -> Result<(), String>,
    /// Called regularly during a check.
    pub progress: &'i mut Progress<'i>,
}

impl Inspector<'_> {
    /// Checks a file: a snapshot, a log, or a log that begins with a snapshot.
    pub fn file(&mut self, path: &Path, position: ManifestPosition) -> Verdict {
        let opened = self.disk.size(path).and_then(|bytes| {
            let mut start = Vec::new();
            self.disk.open(path)?.take(5).read_to_end(&mut start)?;
            Ok((self.disk.open(path)?, bytes, start))
        });
        let (source, bytes, start) = match opened {
            Ok(opened) => opened,
            Err(error) => return Verdict::Unreadable(error),
        };
        let is_empty_snapshot = bytes == 0 && path.extension().is_some_and(|kind| kind == "rdb");
        let result = match is_snapshot(&start) || is_empty_snapshot {
            true => self.snapshot(path, source, bytes, position),
            false => self
                .log(path, source, 0, bytes, position)
                .map(|facts| Contents::Log(None, facts)),
        };
        match result {
            Ok(contents) => Verdict::Whole { contents, bytes },
            Err(Finding {
                cause: finding::Cause::Disk(error),
                ..
            }) => Verdict::Unreadable(error),
            Err(finding) => Verdict::Broken(finding),
        }
    }

    fn snapshot(
        &mut self,
        path: &Path,
        source: Box<dyn Read + Send>,
        bytes: u64,
        position: ManifestPosition,
    ) -> Result<Contents, Finding> {
        let (facts, reader) = self.read_snapshot(path, source, bytes)?;
        let end = reader.offset();
        let (read, source) = reader.into_rest();
        // In a file of a manifest, a server would take the mark for commands. An error of the disk shows again below.
        let has_only_mark = || {
            position == ManifestPosition::Alone
                && matches!(
                    self.disk.open_at(path, end).and_then(is_empty_or_mark),
                    Ok(true)
                )
        };
        if end == bytes || has_only_mark() {
            return Ok(Contents::Snapshot(facts));
        }
        let rest = io::Cursor::new(read).chain(source);
        self.log(path, rest, end, bytes, position)
            .map(|log| Contents::Log(Some(facts), log))
    }
}

#[cfg(test)]
mod tests;
