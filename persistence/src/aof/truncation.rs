//! Cuts an AOF at a point in time, as `redis-check-aof --truncate-to-timestamp` does: before the first `#TS` annotation of a later
//! second, or before the transaction that contains this annotation.
//!
//! Invariants:
//! - No file changes unless the whole cut is possible.
//! - Removed bytes stay in side files, as those of a [repair](super::repair) do.
//! - The journal goes first, as a start would append its writes again. So a cut can be repeated after any failure.
//!
//! The notes of a member need no change: each describes only the commands before it.

use std::fmt;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use super::commands::{END_OF_TIMESTAMPS, timestamp};
use super::folder::Folder;
use super::journal::{JournalFault, needed_repair};
use super::manifest::Manifest;
use super::repair::{Repair, set_aside, side_file_of};
use super::scanner::{LogFault, LogScanner, Unit};
use super::units::Role;
use crate::disk::Disk;
use crate::moment::Moment;
use crate::snapshot::LoadFault;
use crate::snapshot::reader::{Record, SnapshotReader, is_snapshot};

/// Reason why an AOF is not cut.
#[derive(Debug)]
pub enum TruncationFault {
    /// A file can't be read or changed.
    Disk(io::Error),
    /// This file is damaged before the cut.
    Damaged(PathBuf),
    /// The AOF begins later, at this time.
    TooEarly(Moment),
    /// It has writes without timestamps, which may be from before or after that time.
    NoTimestamps,
}

impl From<io::Error> for TruncationFault {
    fn from(error: io::Error) -> Self {
        TruncationFault::Disk(error)
    }
}

impl fmt::Display for TruncationFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TruncationFault::Disk(error) => error.fmt(f),
            TruncationFault::Damaged(path) => {
                write!(
                    f,
                    "{} is damaged: `darter check` says where",
                    path.display()
                )
            }
            TruncationFault::TooEarly(first) => write!(
                f,
                "it has nothing before {first}, when it was begun or rewritten. Restore a backup"
            ),
            TruncationFault::NoTimestamps => f.write_str(
                "it has no timestamps for that time: its server had aof-timestamp-enabled no",
            ),
        }
    }
}

/// Result of a cut.
#[derive(Debug, Default)]
pub struct Truncation {
    /// The side files with the removed commands of the AOF. Empty if it has none after that time.
    pub side_files: Vec<PathBuf>,
    /// The side file with the writes that only the journal had. They have no timestamps.
    pub of_journal: Option<PathBuf>,
}

/// The result of reading an AOF up to its first timestamp after a given time.
#[derive(Debug, Default)]
pub(crate) struct Reach {
    /// Position at which later writes begin. None if there are none.
    pub(crate) end: Option<u64>,
    /// First timestamp.
    pub(crate) first: Option<Moment>,
    /// True if there are writes after the last timestamp up to the given time.
    pub(crate) has_last_writes: bool,
    /// True if no timestamp applies to some of these writes, so that they may be later.
    pub(crate) has_untimed_writes: bool,
    has_open_timestamp: bool,
}

impl Reach {
    /// Reads up to the position at which the writes after `until` begin.
    pub(crate) fn extend(
        &mut self,
        scanner: &mut LogScanner<impl Read>,
        until: Moment,
    ) -> Result<(), LogFault> {
        while self.end.is_none() {
            let time = match scanner.next_unit()? {
                Unit::Command(Role::Alone(_) | Role::Exec, _) => {
                    self.has_last_writes = true;
                    self.has_untimed_writes |= !self.has_open_timestamp;
                    continue;
                }
                Unit::Command(..) => continue,
                Unit::Annotation(line) if line == END_OF_TIMESTAMPS.as_bytes() => {
                    self.has_open_timestamp = false;
                    continue;
                }
                Unit::Annotation(line) => timestamp(line).map(Moment),
                Unit::End => break,
            };
            self.first = self.first.or(time);
            if time.is_some_and(|time| time > until) {
                // Leaves out a transaction that is not complete at that time.
                self.end = Some(scanner.offset().min(scanner.whole()));
            } else if time.is_some() {
                self.has_open_timestamp = true;
                self.has_last_writes = false;
                self.has_untimed_writes = false;
            }
        }
        Ok(())
    }
}

/// The first position of later writes.
struct Cut {
    /// Index of the file.
    file: usize,
    offset: u64,
}

/// Removes the writes after the second `until` from a single file.
///
/// # Errors
/// See [`TruncationFault`].
pub fn truncate_file(
    disk: &dyn Disk,
    path: &Path,
    until: Moment,
) -> Result<Truncation, TruncationFault> {
    let mut truncation = Truncation::default();
    if let Some(cut) = find_cut(disk, &[path.to_owned()], until)? {
        truncation.side_files.push(shorten(disk, path, cut.offset)?);
    }
    Ok(truncation)
}

/// Removes the writes after the second `until` from the files of a manifest, and from the journal. The caller holds the folder's lock.
///
/// # Errors
/// See [`TruncationFault`].
pub fn truncate_folder(
    disk: &dyn Disk,
    folder: &Folder,
    mut manifest: Manifest,
    until: Moment,
) -> Result<Truncation, TruncationFault> {
    let paths: Vec<PathBuf> = manifest
        .files()
        .map(|file| folder.file(&file.name))
        .collect();
    let cut = find_cut(disk, &paths, until)?;
    let mut truncation = Truncation {
        side_files: Vec::new(),
        of_journal: remove_journal(disk, folder, &manifest)?,
    };
    let Some(cut) = cut else {
        return Ok(truncation);
    };
    let later = &paths[cut.file + 1..];
    if !later.is_empty() {
        manifest
            .increments
            .truncate(manifest.increments.len() - later.len());
        folder.write_manifest(disk, &manifest)?;
    }
    truncation
        .side_files
        .push(shorten(disk, &paths[cut.file], cut.offset)?);
    for path in later {
        truncation.side_files.push(rename_to_side_file(disk, path)?);
    }
    disk.sync_folder(folder.path())?;
    Ok(truncation)
}

fn find_cut(
    disk: &dyn Disk,
    paths: &[PathBuf],
    until: Moment,
) -> Result<Option<Cut>, TruncationFault> {
    let mut reach = Reach::default();
    let mut base_time = None;
    for (file, path) in paths.iter().enumerate() {
        let preamble = preamble(disk, path)?;
        base_time = base_time.or(preamble.made);
        if let Some(made) = base_time.filter(|made| *made > until) {
            return Err(TruncationFault::TooEarly(made));
        }
        let mut scanner = LogScanner::new(disk.open_at(path, preamble.end)?, preamble.end);
        match reach.extend(&mut scanner, until) {
            Ok(()) => {}
            // A start removes a torn end.
            Err(LogFault::CutShort) if file + 1 == paths.len() => {}
            Err(LogFault::Disk(error)) => return Err(error.into()),
            Err(_) => return Err(TruncationFault::Damaged(path.clone())),
        }
        match (reach.end, reach.first) {
            (Some(0), Some(first)) if first > until && base_time.is_none() => {
                return Err(TruncationFault::TooEarly(first));
            }
            (Some(_), _) if reach.has_untimed_writes => break,
            (Some(offset), _) => return Ok(Some(Cut { file, offset })),
            (None, _) => {}
        }
    }
    if reach.has_untimed_writes {
        return Err(TruncationFault::NoTimestamps);
    }
    Ok(None)
}

/// The snapshot with which a file may begin.
#[derive(Default)]
struct Preamble {
    end: u64,
    made: Option<Moment>,
}

fn preamble(disk: &dyn Disk, path: &Path) -> Result<Preamble, TruncationFault> {
    let mut preamble = Preamble::default();
    let mut start = Vec::new();
    disk.open(path)?.take(5).read_to_end(&mut start)?;
    if !is_snapshot(&start) {
        return Ok(preamble);
    }
    let unreadable = |fault| match fault {
        LoadFault::Disk(error) => TruncationFault::Disk(error),
        _ => TruncationFault::Damaged(path.to_owned()),
    };
    let mut reader = SnapshotReader::new(disk.open(path)?, disk.size(path)?, u32::MAX, true)
        .map_err(unreadable)?;
    loop {
        match reader.next_record().map_err(unreadable)? {
            Record::Aux(name, text) if name == b"ctime" => {
                preamble.made = String::from_utf8_lossy(&text).parse().ok().map(Moment);
            }
            Record::End => break,
            _ => {}
        }
    }
    preamble.end = reader.offset();
    Ok(preamble)
}

/// Removes the journal of a killed server. Returns the side file with the writes that the AOF lacks, if there may be any.
fn remove_journal(
    disk: &dyn Disk,
    folder: &Folder,
    manifest: &Manifest,
) -> io::Result<Option<PathBuf>> {
    let path = folder.journal_path();
    let missing = match needed_repair(disk, folder, manifest) {
        Ok(repair) => repair.map(|repair| repair.missing).unwrap_or_default(),
        Err(JournalFault::OtherFiles(commands)) => commands,
        Err(JournalFault::Disk(error)) => return Err(error),
        Err(JournalFault::Damaged | JournalFault::UnknownFormat) => {
            return rename_to_side_file(disk, &path).map(Some);
        }
    };
    let mut side_file = None;
    if !missing.is_empty() {
        side_file = Some(set_aside(disk, &path, &missing[..])?);
    }
    match disk.remove(&path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => disk.sync_folder(folder.path())?,
    }
    Ok(side_file)
}

/// Shortens a file to `kept` bytes. Returns the side file with the rest.
fn shorten(disk: &dyn Disk, path: &Path, kept: u64) -> io::Result<PathBuf> {
    let mut side_file = PathBuf::new();
    Repair::of_torn_end(path, kept).apply(disk, |stored| side_file = stored.to_owned())?;
    Ok(side_file)
}

fn rename_to_side_file(disk: &dyn Disk, path: &Path) -> io::Result<PathBuf> {
    let side_file = side_file_of(disk, path);
    disk.rename(path, &side_file).map(|()| side_file)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::MemoryDisk;

    /// An empty snapshot, made at second 50.
    const BASE: &[u8] = b"REDIS0010\xfa\x05ctime\xc0\x32\xff\0\0\0\0\0\0\0\0";
    const FIRST: &str = "#TS:100\r\n*1\r\n$4\r\nPING\r\n#TS:200\r\n*1\r\n$4\r\nPING\r\n";
    const SECOND: &str = "*1\r\n$5\r\nMULTI\r\n#TS:300\r\n*1\r\n$4\r\nPING\r\n*1\r\n$4\r\nEXEC\r\n";
    const MANIFEST: &str = "file a.1.base.rdb seq 1 type b\nfile a.1.incr.aof seq 1 type i\nfile a.2.incr.aof seq 2 type i\n";

    fn disk() -> MemoryDisk {
        let disk = MemoryDisk::default();
        disk.put(Path::new("d/a.1.base.rdb"), BASE);
        disk.put(Path::new("d/a.1.incr.aof"), FIRST.as_bytes());
        disk.put(Path::new("d/a.2.incr.aof"), SECOND.as_bytes());
        disk.put(Path::new("d/a.manifest"), MANIFEST.as_bytes());
        disk
    }

    /// Cuts the folder, and returns the commands of its listed increments.
    fn truncated(disk: &MemoryDisk, until: i64) -> Result<String, TruncationFault> {
        let folder = Folder::new("d", "a");
        let manifest = || folder.read_manifest(disk).unwrap().unwrap();
        truncate_folder(disk, &folder, manifest(), Moment(until))?;
        let increments = manifest().increments.into_iter();
        let bytes = increments.flat_map(|file| disk.read(&folder.file(&file.name)).unwrap());
        Ok(String::from_utf8(bytes.collect()).unwrap())
    }

    #[test]
    fn a_cut_is_before_the_first_later_unit() {
        let all = format!("{FIRST}{SECOND}");
        for (until, kept) in [(300, &all[..]), (299, FIRST), (199, &FIRST[..23]), (50, "")] {
            assert_eq!(truncated(&disk(), until).unwrap(), kept, "{until}");
        }
        let early = truncated(&disk(), 49);
        assert!(matches!(early, Err(TruncationFault::TooEarly(Moment(50)))));
    }

    #[test]
    fn a_cut_can_be_repeated_wherever_the_disk_fails() {
        for steps in 0..25 {
            let disk = disk();
            disk.fail_after(Some(steps));
            let _ = truncated(&disk, 199);
            disk.fail_after(None);
            assert_eq!(truncated(&disk, 199).unwrap(), FIRST[..23], "{steps}");
        }
    }

    #[test]
    fn a_file_without_an_earlier_state_stays_as_it_is() {
        let (disk, path) = (MemoryDisk::default(), Path::new("f"));
        for (log, reason) in [
            (FIRST, "nothing before"),
            ("*1\r\n$4\r\nPING\r\n", "no timestamps"),
            ("*1\r\n$4\r\nPING\r\n#TS:200\r\n", "no timestamps"),
            ("#TS:1\r\n#NO-TS\r\n*1\r\n$4\r\nPING\r\n", "no timestamps"),
            ("#TS:1\r\n?#TS:200\r\n", "is damaged"),
        ] {
            disk.put(path, log.as_bytes());
            let fault = truncate_file(&disk, path, Moment(99)).unwrap_err();
            assert!(fault.to_string().contains(reason), "{fault}");
            assert_eq!(disk.read(path).unwrap(), log.as_bytes());
        }
    }
}
