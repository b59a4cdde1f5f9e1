//! The only way in which a start changes the content of an AOF: it removes a torn end from the last
//! file, and appends the commands that were only in the journal.
//!
//! Invariants:
//! - Removed bytes are synced to a side file first. No server reads or deletes side files.
//! - A repair can be repeated after any failure. Until it succeeds, [`Repair::open_at`] shows its
//!   result, so a server with a full disk can load its data.

use std::io::{self, Read};
use std::path::{Path, PathBuf};

use super::commands::{CommandReader, END_OF_TIMESTAMPS, Next};
use crate::disk::{Disk, folder_of, store};

/// Number of bytes at the end of a file in which [`hides_commands`] searches.
const SEARCHED_BYTES: u64 = 1 << 20;
/// Number of possible beginnings of a command that [`hides_commands`] tries.
const SEARCHED_PLACES: usize = 16;

/// A change to the end of the last listed file.
#[derive(Debug)]
pub struct Repair {
    pub(super) path: PathBuf,
    /// Number of bytes of the file that stay.
    pub(super) kept: u64,
    /// True while the file has a torn end after `kept`.
    pub(super) is_torn: bool,
    /// True if `kept` is within a command or transaction, which `missing` completes.
    pub(super) is_continued: bool,
    /// Bytes that are to follow `kept`.
    pub(super) missing: Vec<u8>,
}

impl Repair {
    /// Removes the incomplete command or transaction that follows the first `kept` bytes of a file.
    pub fn of_torn_end(path: &Path, kept: u64) -> Repair {
        Repair {
            path: path.to_owned(),
            kept,
            is_torn: true,
            is_continued: false,
            missing: Vec::new(),
        }
    }

    /// Keeps the file's last timestamp, which may be hours older, from applying to the appended commands.
    pub fn end_timestamps(&mut self) {
        // An annotation would break a half-written command. That write has a current timestamp anyway.
        if !self.missing.is_empty() && !self.is_continued {
            self.missing.splice(..0, END_OF_TIMESTAMPS.bytes());
        }
    }

    /// The file that is repaired.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Number of bytes that the repair appends.
    pub fn missing_bytes(&self) -> usize {
        self.missing.len()
    }

    /// Reads the file from byte `at` on, as it will be after the repair. `at` is in the kept part.
    pub fn open_at(&self, disk: &dyn Disk, at: u64) -> io::Result<impl Read + use<'_>> {
        let file = disk.open_at(&self.path, at)?;
        let kept = file.take(self.kept.saturating_sub(at));
        Ok(kept.chain(self.missing.as_slice()))
    }

    /// Changes and syncs the file. `report` gets the path of the side file with the torn end.
    pub fn apply(&mut self, disk: &dyn Disk, report: impl FnOnce(&Path)) -> io::Result<()> {
        let mut file = disk.append(&self.path)?;
        if self.is_torn {
            let torn = disk.open_at(&self.path, self.kept)?;
            let side_file = set_aside(disk, &self.path, torn)?;
            disk.truncate(&self.path, self.kept)?;
            self.is_torn = false;
            report(&side_file);
        }
        // An earlier attempt may have written a part.
        let written = disk.size(&self.path)?.checked_sub(self.kept);
        let rest = written.and_then(|written| self.missing.get(written as usize..));
        file.write(rest.ok_or_else(|| io::Error::other("another program has changed the file"))?)?;
        file.sync()
    }
}

/// The first name `FILE.removed.N` that no side file has yet.
pub fn side_file_of(disk: &dyn Disk, file: &Path) -> PathBuf {
    let mut names = (1u64..).map(|number| {
        let mut name = file.as_os_str().to_owned();
        name.push(format!(".removed.{number}"));
        PathBuf::from(name)
    });
    let unused = names.find(|name| disk.size(name).is_err());
    unused.expect("a directory has fewer files than there are numbers")
}

/// Stores bytes that are about to be removed from `file` in a new side file, and returns its path.
pub fn set_aside(disk: &dyn Disk, file: &Path, bytes: impl Read) -> io::Result<PathBuf> {
    let path = side_file_of(disk, file);
    let stored = store(disk, bytes, &path).and_then(|()| disk.sync_folder(folder_of(&path)));
    if stored.is_err() {
        // The bytes are still in `file`.
        let _ = disk.remove(&path);
    }
    stored.map(|()| path)
}

/// True if the file ends with a complete command, although the command at byte `incomplete` seems
/// to extend beyond its end. That is a damaged length, not a torn end.
pub fn hides_commands(disk: &dyn Disk, path: &Path, incomplete: u64) -> io::Result<bool> {
    let from = incomplete.max(disk.size(path)?.saturating_sub(SEARCHED_BYTES));
    let mut end = Vec::new();
    disk.open_at(path, from)?.read_to_end(&mut end)?;
    let places = (2..end.len()).rev();
    let places = places.filter(|at| end[at - 2..].starts_with(b"\r\n*"));
    Ok(places
        .take(SEARCHED_PLACES)
        .any(|at| are_commands(&end[at..])))
}

/// True if `bytes` are complete commands and annotations. They may begin or end within a transaction.
fn are_commands(mut bytes: &[u8]) -> bool {
    let mut reader = CommandReader::default();
    let mut spans = Vec::new();
    while let Ok(Next::Command { consumed } | Next::Annotation { consumed }) =
        reader.next(bytes, &mut spans)
    {
        bytes = &bytes[consumed..];
    }
    bytes.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::MemoryDisk;

    #[test]
    fn a_repair_loses_no_byte_wherever_the_disk_fails() {
        let path = Path::new("incr.aof");
        for steps in 0..10 {
            let disk = MemoryDisk::default();
            disk.put(path, b"kept torn");
            let mut repair = Repair::of_torn_end(path, 5);
            repair.missing = b"missing".to_vec();
            disk.fail_after(Some(steps));
            let mut side_file = PathBuf::new();
            let _ = repair.apply(&disk, |it| side_file = it.to_owned());
            disk.fail_after(None);
            let shown = io::read_to_string(repair.open_at(&disk, 1).unwrap());
            assert_eq!(shown.unwrap(), "ept missing");
            repair.apply(&disk, |it| side_file = it.to_owned()).unwrap();
            assert_eq!(disk.read(path).unwrap(), b"kept missing");
            assert_eq!(disk.read(&side_file).unwrap(), b"torn");
        }
    }

    #[test]
    fn a_damaged_length_is_no_torn_end() {
        let (disk, path) = (MemoryDisk::default(), Path::new("incr.aof"));
        let damaged = b"*2\r\n$3\r\nDEL\r\n$91\r\n*\r\n*2\r\n$3\r\nDEL\r\n$1\r\n*\r\n";
        for len in 0..=damaged.len() {
            disk.put(path, &damaged[..len]);
            assert_eq!(
                hides_commands(&disk, path, 0).unwrap(),
                len == damaged.len()
            );
        }
    }
}
