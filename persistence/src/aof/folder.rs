//! The append-only folder: names of its files, and updates of its manifest.
//!
//! Invariants:
//! - The manifest is replaced by renaming a complete, synced file. So it always lists a complete state.
//! - A file is listed before it receives data that must not be lost, and deleted only after it is no longer listed.
//! - The first manifest exists under a temporary name before any base does. So files without either have lost their manifest,
//!   and must not be overwritten.

use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

use super::manifest::{Manifest, ManifestFault};
use crate::disk::{Disk, FilesLock, folder_of};

/// End of the temporary name of a folder's first manifest.
pub(crate) const FIRST_MANIFEST: &str = ".first.manifest";

/// A fact about the listed files, which a file beside them records. Redis would not keep it in the manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Marker {
    /// A server has gone on without the files, so they may lack later writes.
    Abandoned,
    /// A sync has failed, so the disk may lack a part of the files, even while the page cache still has it.
    FailedSync,
}

/// Path of the folder, and the common beginning of its file names.
#[derive(Clone, Debug)]
pub struct Folder {
    path: PathBuf,
    name: String,
}

/// Error when reading the manifest.
#[derive(Debug)]
pub enum FolderFault {
    /// The file cannot be read.
    Disk(PathBuf, io::Error),
    /// The content is invalid.
    Manifest(ManifestFault),
}

impl Folder {
    /// The folder `path`, with files whose names begin with `name`.
    pub fn new(path: impl Into<PathBuf>, name: &str) -> Folder {
        Folder {
            path: path.into(),
            name: name.to_owned(),
        }
    }

    /// Path of a file in the folder.
    pub fn file(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// Path of the folder.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Name of a base file.
    pub fn base_name(&self, number: u64, is_snapshot: bool) -> String {
        let format = if is_snapshot { "rdb" } else { "aof" };
        format!("{}.{number}.base.{format}", self.name)
    }

    /// Name of an increment.
    pub fn increment_name(&self, number: u64) -> String {
        format!("{}.{number}.incr.aof", self.name)
    }

    /// Temporary name of an increment that is not listed before its base is complete.
    pub fn unlisted_name(&self) -> String {
        format!("temp-{}.incr", self.name)
    }

    /// Path of the manifest.
    pub fn manifest_path(&self) -> PathBuf {
        self.file(&format!("{}.manifest", self.name))
    }

    fn first_manifest_path(&self) -> PathBuf {
        self.file(&format!("temp-{}{FIRST_MANIFEST}", self.name))
    }

    /// True between [`Folder::prepare_first_manifest`] and that manifest.
    fn awaits_first_manifest(&self, disk: &dyn Disk) -> bool {
        disk.size(&self.first_manifest_path()).is_ok()
    }

    /// Path of the [journal](super::journal), which no manifest lists.
    pub fn journal_path(&self) -> PathBuf {
        self.file(&format!("{}.journal", self.name))
    }

    /// Path of the file that describes the last snapshot which the listed files have gone on from.
    pub fn outdated_snapshot_path(&self) -> PathBuf {
        self.file(&format!("{}.after", self.name))
    }

    /// Path of a marker's file.
    pub fn marker_path(&self, marker: Marker) -> PathBuf {
        let extension = match marker {
            Marker::Abandoned => "abandoned",
            Marker::FailedSync => "unsynced",
        };
        self.file(&format!("{}.{extension}", self.name))
    }

    /// True if the marker is set.
    pub fn has_marker(&self, disk: &dyn Disk, marker: Marker) -> bool {
        disk.size(&self.marker_path(marker)).is_ok()
    }

    /// Sets a marker. Errors: those of the disk.
    pub fn set_marker(&self, disk: &dyn Disk, marker: Marker) -> io::Result<()> {
        if self.has_marker(disk, marker) {
            return Ok(());
        }
        disk.create(&self.marker_path(marker))?;
        disk.sync_folder(&self.path)
    }

    /// Removes a marker if it is set. Errors: those of the disk.
    pub fn remove_marker(&self, disk: &dyn Disk, marker: Marker) -> io::Result<()> {
        if !self.has_marker(disk, marker) {
            return Ok(());
        }
        disk.remove(&self.marker_path(marker))?;
        disk.sync_folder(&self.path)
    }

    /// Reads the manifest. `None` if there is none. Errors: the file cannot be read, or is invalid.
    pub fn read_manifest(&self, disk: &dyn Disk) -> Result<Option<Manifest>, FolderFault> {
        let path = self.manifest_path();
        let mut bytes = Vec::new();
        match disk
            .open(&path)
            .and_then(|mut file| file.read_to_end(&mut bytes))
        {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(FolderFault::Disk(path, error)),
            Ok(_) => Manifest::parse(&bytes)
                .map(Some)
                .map_err(FolderFault::Manifest),
        }
    }

    /// Replaces the manifest. Errors: those of the disk; the previous manifest stays in place, unless only the last sync
    /// failed.
    pub fn write_manifest(&self, disk: &dyn Disk, manifest: &Manifest) -> io::Result<()> {
        let path = self.manifest_path();
        let temp = match self.awaits_first_manifest(disk) {
            true => self.first_manifest_path(),
            false => self.file(&format!("temp-{}.manifest", self.name)),
        };
        let mut file = disk.create(&temp)?;
        file.write(manifest.text().as_bytes())?;
        file.sync()?;
        disk.rename(&temp, &path)?;
        disk.sync_folder(&self.path)
    }

    /// Marks a folder without a manifest as unfinished, and deletes the files of an earlier attempt.
    pub(super) fn prepare_first_manifest(&self, disk: &dyn Disk) -> io::Result<()> {
        match disk.size(&self.manifest_path()) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            found => return found.map(drop),
        }
        if self.awaits_first_manifest(disk) {
            self.parts(disk)?
                .iter()
                .try_for_each(|part| disk.remove(part))?;
        }
        disk.create(&self.first_manifest_path())?.sync()?;
        disk.sync_folder(&self.path)
    }

    /// In a folder without a manifest: any base or increment that a lost one may have listed.
    pub fn find_orphan(&self, disk: &dyn Disk) -> Option<PathBuf> {
        let part = self.parts(disk).ok()?.into_iter().next();
        part.filter(|_| !self.awaits_first_manifest(disk))
    }

    /// All bases and increments, listed or not.
    fn parts(&self, disk: &dyn Disk) -> io::Result<Vec<PathBuf>> {
        let prefix = format!("{}.", self.name);
        let is_part = |path: &PathBuf| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let kind = name
                .strip_prefix(&prefix)
                .and_then(|rest| rest.split_once('.'));
            kind.is_some_and(|(_, kind)| ["base.rdb", "base.aof", "incr.aof"].contains(&kind))
        };
        Ok(disk.list(&self.path)?.into_iter().filter(is_part).collect())
    }

    /// Creates the folder if it does not exist.
    pub fn create(&self, disk: &dyn Disk) -> io::Result<()> {
        disk.create_folder(&self.path)?;
        disk.sync_folder(folder_of(&self.path))
    }

    /// Locks the files against other servers, see [`Disk::lock_files`]. Servers with other file names can share the folder.
    ///
    /// # Errors
    /// The folder does not exist, or its file system does not support locks.
    pub fn lock(&self, disk: &dyn Disk) -> io::Result<Option<FilesLock>> {
        disk.lock_files(&self.path, &self.name)
    }

    /// Completes an interrupted [`Folder::adopt_single_file`]: moves a listed file into the folder if it is still beside it.
    pub fn end_adoption(&self, disk: &dyn Disk, manifest: &Manifest) -> io::Result<()> {
        let is_listed = manifest
            .base
            .as_ref()
            .is_some_and(|base| base.name == self.name);
        let (from, to) = (
            folder_of(&self.path).join(&self.name),
            self.file(&self.name),
        );
        if is_listed && disk.size(&to).is_err() && disk.size(&from).is_ok() {
            disk.rename(&from, &to)?;
            disk.sync_folder(&self.path)?;
        }
        Ok(())
    }

    /// Makes the single append-only file of an earlier version the base of the folder, and moves it there.
    pub fn adopt_single_file(&self, disk: &dyn Disk) -> io::Result<Manifest> {
        self.create(disk)?;
        let mut manifest = Manifest::default();
        manifest.replace_base(self.name.clone(), manifest.next_base(), 0);
        self.write_manifest(disk, &manifest)?;
        self.end_adoption(disk, &manifest)?;
        Ok(manifest)
    }

    /// Deletes the history files and removes them from the manifest.
    pub fn forget_history(&self, disk: &dyn Disk, manifest: &mut Manifest) -> io::Result<()> {
        if manifest.history.is_empty() {
            return Ok(());
        }
        for file in std::mem::take(&mut manifest.history) {
            // After a restart of the numbering, a current file can have the same name as an old one.
            if manifest.files().all(|listed| listed.name != file.name) {
                // A file that cannot be deleted does no harm.
                let _ = disk.remove(&self.file(&file.name));
            }
        }
        self.write_manifest(disk, manifest)
    }
}
