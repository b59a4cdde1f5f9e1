//! Checks folders, and manifests with their files.

use std::ffi::OsStr;
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};

use super::finding::{Cause, Finding};
use super::{Checked, Contents, Inspector, ManifestPosition, Verdict};
use crate::aof::folder::FIRST_MANIFEST;
use crate::aof::manifest::{Listed, Manifest};
use crate::backup::INVENTORY;
use crate::backup::inventory::Inventory;
use crate::disk::folder_of;

/// Called with the result for each file.
pub type Found<'f> = dyn FnMut(Checked) + 'f;

impl Inspector<'_> {
    /// Checks a path: a file, a manifest with its files, or the data in a folder. Reports nothing for a folder without data.
    pub fn path(&mut self, path: &Path, found: &mut Found<'_>) {
        match self.disk.list(path) {
            Ok(entries) => {
                let is_backup = entries.iter().any(|entry| entry.ends_with(INVENTORY));
                let snapshot = is_backup.then(|| self.backup(path, found)).flatten();
                self.folder(&entries, snapshot.as_deref(), found);
                let inner: Vec<_> = entries
                    .iter()
                    .filter_map(|inner| self.disk.list(inner).ok())
                    .collect();
                for entries in inner
                    .iter()
                    .filter(|entries| entries.iter().any(|entry| is_of_log(entry)))
                {
                    self.folder(entries, None, found);
                }
            }
            Err(error) if error.kind() != ErrorKind::NotADirectory => {
                let (path, verdict) = (path.to_owned(), Verdict::Unreadable(error));
                found(Checked { path, verdict });
            }
            Err(_) if has_kind(path, "manifest") => self.manifest(path, found),
            Err(_) => self.single_file(path, found),
        }
    }

    /// Compares the files of a backup with its inventory. Returns its file if it has only one, which has the server's `dbfilename`.
    fn backup(&mut self, folder: &Path, found: &mut Found<'_>) -> Option<PathBuf> {
        let path = folder.join(INVENTORY);
        let (disk, progress) = (self.disk, &mut self.progress);
        let verified = Inventory::read(disk, folder).and_then(|inventory| {
            let all = inventory.bytes();
            inventory.verify(disk, folder, &mut |name, done| {
                progress(&folder.join(name), done, all)
            })?;
            Ok(inventory)
        });
        let only_file = match verified.as_ref().map(|inventory| &inventory.files[..]) {
            Ok([file]) => Some(folder.join(&file.name)),
            _ => None,
        };
        let verdict = match verified {
            Ok(inventory) => Verdict::Whole {
                bytes: inventory.text().map_or(0, |text| text.len() as u64),
                contents: Contents::Backup(Box::new(inventory)),
            },
            Err(fault) => Verdict::Broken(Finding::new(0, Cause::Backup(fault))),
        };
        found(Checked { path, verdict });
        only_file
    }

    /// Checks the snapshots, manifests and logs in a folder. If there is a manifest, AOF files that it does not list are ignored.
    /// `known` is a snapshot, whatever its name.
    fn folder(
        &mut self,
        entries: &[impl AsRef<Path>],
        known: Option<&Path>,
        found: &mut Found<'_>,
    ) {
        let entries = || entries.iter().map(AsRef::as_ref);
        let of_kind = |kind| entries().filter(move |entry| has_kind(entry, kind));
        let mut manifests = of_kind("manifest")
            .filter(|entry| !is_temporary(entry))
            .peekable();
        if manifests.peek().is_some() {
            for path in
                entries().filter(|entry| has_snapshot_name(entry) && !has_end(entry, ".base.rdb"))
            {
                self.single_file(path, found);
            }
            return manifests.for_each(|manifest| self.manifest(manifest, found));
        }
        // The folder was never finished, and a server begins it anew.
        if entries().any(|entry| has_end(entry, FIRST_MANIFEST)) {
            return;
        }
        let logs: Vec<&Path> = of_kind("aof")
            .filter(|entry| !is_temporary(entry))
            .collect();
        let is_part = |log: &&&Path| {
            [".incr.aof", ".base.aof"]
                .iter()
                .any(|end| has_end(log, end))
        };
        if let Some(part) = logs.iter().find(is_part) {
            let verdict = Verdict::Broken(Finding::new(0, Cause::NoManifest));
            let path = folder_of(part).to_owned();
            found(Checked { path, verdict });
        }
        let snapshots = entries().filter(|entry| {
            known == Some(*entry) && !logs.contains(entry) || has_snapshot_name(entry)
        });
        for path in snapshots.chain(logs.iter().copied()) {
            self.single_file(path, found);
        }
    }

    fn single_file(&mut self, path: &Path, found: &mut Found<'_>) {
        let verdict = self.file(path, ManifestPosition::Alone);
        let path = path.to_owned();
        found(Checked { path, verdict });
    }

    fn manifest(&mut self, path: &Path, found: &mut Found<'_>) {
        let mut bytes = Vec::new();
        let read = self.disk.open(path);
        let parsed = match read.and_then(|mut file| file.read_to_end(&mut bytes)) {
            Err(error) => Err(Verdict::Unreadable(error)),
            Ok(_) => Manifest::parse(&bytes).map_err(|fault| {
                let offset = fault
                    .line
                    .as_ref()
                    .map_or(0, |line| start_of(&bytes, line.0));
                let cause = Cause::Manifest(fault.what, fault.line);
                Verdict::Broken(Finding::new(offset, cause))
            }),
        };
        let manifest = match parsed {
            Ok(manifest) => manifest,
            Err(verdict) => {
                let path = path.to_owned();
                return found(Checked { path, verdict });
            }
        };
        let missing = manifest.files().find(|file| self.is_missing(path, file));
        let verdict = match missing {
            Some(file) => {
                let offset = find(&bytes, file.name.as_bytes());
                Verdict::Broken(Finding::new(offset, Cause::Missing(file.name.clone())))
            }
            None => Verdict::Whole {
                contents: Contents::Manifest(
                    manifest.base.iter().count(),
                    manifest.increments.len(),
                ),
                bytes: bytes.len() as u64,
            },
        };
        let path = path.to_owned();
        self.listed(&path, &manifest, found);
        found(Checked { path, verdict });
    }

    fn is_missing(&self, manifest: &Path, file: &Listed) -> bool {
        let size = self.disk.size(&folder_of(manifest).join(&file.name));
        matches!(size, Err(error) if error.kind() == ErrorKind::NotFound)
    }

    fn listed(&mut self, path: &Path, manifest: &Manifest, found: &mut Found<'_>) {
        let last = manifest.files().last();
        for file in manifest.files() {
            if self.is_missing(path, file) {
                continue;
            }
            let position = match last == Some(file) {
                true => ManifestPosition::Last,
                false => ManifestPosition::Inner,
            };
            let path = folder_of(path).join(&file.name);
            let verdict = self.file(&path, position);
            found(Checked { path, verdict });
        }
    }
}

fn has_kind(path: &Path, kind: &str) -> bool {
    path.extension() == Some(OsStr::new(kind))
}

fn has_snapshot_name(path: &Path) -> bool {
    !is_temporary(path)
        && [".rdb", ".rdb.gz", ".rdb.zst"]
            .iter()
            .any(|end| has_end(path, end))
}

/// True for a file of an append-only folder.
fn is_of_log(path: &Path) -> bool {
    has_kind(path, "manifest") || has_kind(path, "aof")
}

pub(super) fn has_end(path: &Path, end: &str) -> bool {
    path.as_os_str()
        .as_encoded_bytes()
        .ends_with(end.as_bytes())
}

/// True for the temporary file of an interrupted write.
fn is_temporary(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default();
    name.as_encoded_bytes().starts_with(b"temp-")
}

/// Position of a line, whose number starts at 1.
fn start_of(bytes: &[u8], number: usize) -> u64 {
    let lines = bytes.split_inclusive(|byte| *byte == b'\n');
    lines.take(number - 1).map(|line| line.len() as u64).sum()
}

fn find(bytes: &[u8], word: &[u8]) -> u64 {
    let at = bytes
        .windows(word.len().max(1))
        .position(|part| part == word);
    at.unwrap_or(0) as u64
}
