//! Restores a data folder from a backup, completely or up to a point in time.

use std::fmt;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use super::draft::Draft;
use super::inventory::{BackupFault, Inventory};
use crate::aof::folder::Folder;
use crate::aof::manifest::{Listed, Manifest};
use crate::aof::scanner::{LogFault, LogScanner};
use crate::aof::truncation::Reach;
use crate::disk::{Disk, folder_of};
use crate::moment::Moment;
use crate::snapshot::reader::{Record, SnapshotReader};

/// Names with which a server finds the data in its default configuration.
const LOG_FOLDER: &str = "appendonlydir";
const LOG_NAME: &str = "appendonly.aof";

/// Parameters of a restoration.
pub struct Restoration<'r> {
    /// Disk that contains the backup.
    pub disk: &'r dyn Disk,
    /// Folder of the backup.
    pub folder: &'r Path,
    /// Inventory of the backup.
    pub inventory: &'r Inventory,
    /// True if the data is meant for a server with an append-only file. None if it is for both kinds.
    pub appendonly: Option<bool>,
    /// Point in time: later writes are left out.
    pub until: Option<Moment>,
    /// Called with the file that is being copied, and the number of bytes copied so far.
    pub progress: &'r mut dyn FnMut(&str, u64),
}

/// Reason why a restoration fails.
#[derive(Debug)]
pub enum RestoreFault {
    /// The backup is damaged.
    Backup(BackupFault),
    /// A file cannot be copied.
    Disk(String, io::Error),
    /// The requested time is before the earliest state of the backup, which is of this time.
    TooEarly(Moment),
    /// The requested time is between a snapshot and the start of its recording.
    Unrecorded {
        /// Time of the snapshot.
        from: Moment,
        /// Start of the recording.
        to: Moment,
    },
    /// The log has writes without timestamps, which may be from before or after the requested time.
    NoTimes,
}

impl fmt::Display for RestoreFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RestoreFault::Backup(fault) => write!(f, "{fault}"),
            RestoreFault::Disk(name, error) => write!(f, "can't copy {name}: {error}"),
            RestoreFault::TooEarly(first) => {
                write!(f, "the earliest state in this backup is of {first}")
            }
            RestoreFault::Unrecorded { from, to } => {
                write!(
                    f,
                    "this backup has the states of {from} and {to}, but none in between"
                )
            }
            RestoreFault::NoTimes => write!(
                f,
                "the log of this backup has no timestamps for that time: its server had aof-timestamp-enabled no"
            ),
        }
    }
}

/// Form of the data in a backup.
enum Layout {
    /// A single snapshot of this name.
    Snapshot(String),
    /// An append-only folder, with the name of its manifest.
    Log(String, Manifest),
}

impl Restoration<'_> {
    /// Copies the selected data into `draft`. Returns the path of the manifest in it if the backup has only a log: a server
    /// without an append-only file then needs a snapshot, which only a replay can give.
    pub fn fill(&mut self, draft: &mut Draft<'_>) -> Result<Option<PathBuf>, RestoreFault> {
        match self.layout()? {
            Layout::Snapshot(name) => self.fill_from_snapshot(&name, draft).map(|()| None),
            Layout::Log(name, manifest) => {
                self.fill_log(Path::new(&name), manifest, draft)?;
                Ok(Some(name.into()))
            }
        }
    }

    fn fill_from_snapshot(
        &mut self,
        name: &str,
        draft: &mut Draft<'_>,
    ) -> Result<(), RestoreFault> {
        let Inventory { made, origin, .. } = self.inventory;
        self.check_start(*made)?;
        if self.appendonly != Some(true) {
            self.copy(name, origin.file_name("dbfilename", name), None, draft)?;
        }
        if self.appendonly == Some(false) {
            return Ok(());
        }
        let folder = Folder::new(
            origin.file_name("appenddirname", LOG_FOLDER),
            origin.file_name("appendfilename", LOG_NAME),
        );
        let (base, mut manifest) = (folder.base_name(1, true), Manifest::default());
        let path = folder.file(&base).display().to_string();
        manifest.replace_base(base, 1, 0);
        self.copy(name, &path, None, draft)?;
        write(&folder.manifest_path(), &manifest, draft)
    }

    fn layout(&self) -> Result<Layout, RestoreFault> {
        let lacks = |what: &str| RestoreFault::Backup(BackupFault::Inventory(what.to_owned()));
        let mut names = self.inventory.files.iter().map(|file| &file.name);
        let Some(name) = names.clone().find(|name| name.ends_with(".manifest")) else {
            let name = names.find(|name| !name.contains('/'));
            let name = name.ok_or_else(|| lacks("it lists no data"))?;
            return Ok(Layout::Snapshot(name.clone()));
        };
        let mut bytes = Vec::new();
        let read = self.disk.open(&self.folder.join(name));
        read.and_then(|mut file| file.read_to_end(&mut bytes))
            .map_err(|error| RestoreFault::Disk(name.clone(), error))?;
        let manifest = Manifest::parse(&bytes).map_err(|fault| lacks(fault.what))?;
        Ok(Layout::Log(name.clone(), manifest))
    }

    fn fill_log(
        &mut self,
        path: &Path,
        mut manifest: Manifest,
        draft: &mut Draft<'_>,
    ) -> Result<(), RestoreFault> {
        let path_of = |file: &Listed| folder_of(path).join(&file.name).display().to_string();
        let mut start_is_known = false;
        if let Some(base) = manifest.base.as_ref().map(path_of) {
            if let Some(made) = self.made(&base)? {
                self.check_start(made)?;
                self.check_recording(made)?;
                start_is_known = true;
            } else {
                // A base of commands has its time in an annotation.
                let mut reach = Reach::default();
                start_is_known = self.extend(&mut reach, &base).is_ok()
                    && reach.first.is_some()
                    && reach.end.is_none()
                    && !reach.has_untimed_writes;
            }
            self.copy(&base, &base, None, draft)?;
        }
        let increments: Vec<String> = manifest.increments.iter().map(path_of).collect();
        let mut reach = Reach::default();
        for (index, name) in increments.iter().enumerate() {
            self.extend(&mut reach, name)?;
            if let (Some(first), false) = (reach.first, start_is_known) {
                self.check_start(first)?;
                start_is_known = true;
            }
            self.copy(name, name, reach.end, draft)?;
            if reach.end.is_some() {
                manifest.increments.truncate(index + 1);
                break;
            }
        }
        // Redis does not note in its AOF where the timestamps end.
        let has_untimed_end = self.inventory.origin.timestamps == Some(false)
            && reach.end.is_none()
            && reach.has_last_writes;
        let is_earlier = self.until.is_some_and(|until| until != self.inventory.made);
        if is_earlier && (!start_is_known || reach.has_untimed_writes || has_untimed_end) {
            return Err(RestoreFault::NoTimes);
        }
        write(path, &manifest, draft)
    }

    /// Fails if the backup begins at a later time than the requested one.
    fn check_start(&self, start: Moment) -> Result<(), RestoreFault> {
        match self.until.is_some_and(|until| until < start) {
            true => Err(RestoreFault::TooEarly(start)),
            false => Ok(()),
        }
    }

    /// Fails if the requested time is while the snapshot of the time `made` was on its way. The log does not show which writes
    /// were made until then.
    fn check_recording(&self, made: Moment) -> Result<(), RestoreFault> {
        let recorded_from = self.inventory.origin.recorded_from.as_deref();
        match recorded_from.and_then(|text| text.parse().ok()) {
            Some(start)
                if self
                    .until
                    .is_some_and(|until| made < until && until < start) =>
            {
                Err(RestoreFault::Unrecorded {
                    from: made,
                    to: start,
                })
            }
            _ => Ok(()),
        }
    }

    /// Time at which a base was made, if the file says so before its first key.
    fn made(&self, base: &str) -> Result<Option<Moment>, RestoreFault> {
        let made = self.read_made(&self.folder.join(base));
        made.map_err(|error| RestoreFault::Disk(base.to_owned(), error))
    }

    fn read_made(&self, path: &Path) -> io::Result<Option<Moment>> {
        let (size, source) = (self.disk.size(path)?, self.disk.open(path)?);
        let Ok(mut reader) = SnapshotReader::new(source, size, u32::MAX, false) else {
            return Ok(None);
        };
        loop {
            match reader.next_record() {
                Ok(Record::Aux(name, text)) if name == b"ctime" => {
                    return Ok(String::from_utf8_lossy(&text).parse().ok().map(Moment));
                }
                Ok(
                    Record::Aux(..)
                    | Record::Function(_)
                    | Record::Indexes(_)
                    | Record::Dictionaries(_)
                    | Record::Dropped(..),
                ) => {}
                _ => return Ok(None),
            }
        }
    }

    /// Finds the position in the next file of the log where later writes begin.
    fn extend(&self, reach: &mut Reach, name: &str) -> Result<(), RestoreFault> {
        let fault = |error| RestoreFault::Disk(name.to_owned(), error);
        let Some(until) = self.until else {
            return Ok(());
        };
        let source = self.disk.open(&self.folder.join(name)).map_err(fault)?;
        match reach.extend(&mut LogScanner::new(source, 0), until) {
            Ok(()) => Ok(()),
            Err(LogFault::Disk(error)) => Err(fault(error)),
            Err(LogFault::Damaged(_) | LogFault::CutShort) => {
                Err(RestoreFault::Backup(BackupFault::Changed(name.to_owned())))
            }
        }
    }

    fn copy(
        &mut self,
        from: &str,
        to: &str,
        most: Option<u64>,
        draft: &mut Draft<'_>,
    ) -> Result<(), RestoreFault> {
        let copied = self.disk.open(&self.folder.join(from)).and_then(|source| {
            let mut source = source.take(most.unwrap_or(u64::MAX));
            draft.copy(to, &mut source, &mut |done| (self.progress)(to, done))
        });
        copied.map_err(|error| RestoreFault::Disk(from.to_owned(), error))
    }
}

fn write(path: &Path, manifest: &Manifest, draft: &mut Draft<'_>) -> Result<(), RestoreFault> {
    let (name, text) = (path.display().to_string(), manifest.text());
    let written = draft.write(&name, text.as_bytes());
    written.map_err(|error| RestoreFault::Disk(name, error))
}
