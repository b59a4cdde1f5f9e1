//! Finds the backups in a directory, and orders them by their time.
//!
//! Invariant: whatever may be a backup is listed, also if it can't be read. Otherwise an older backup would pass for the latest.

use std::cmp::Reverse;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use engine::ordered::ColdSort;

use super::INVENTORY;
use super::claim::UNFINISHED;
use super::inventory::{BackupFault, Inventory};
use crate::disk::Disk;
use crate::moment::Moment;

/// A directory that is a backup, or may be one.
#[derive(Debug)]
pub struct Backup {
    /// The directory.
    pub path: PathBuf,
    /// Its inventory, or the reason why that can't be read.
    pub inventory: Result<Inventory, BackupFault>,
}

impl Backup {
    /// The time of its data, or else the time in its name.
    pub fn time(&self) -> Option<Moment> {
        let made = self.inventory.as_ref().ok().map(|inventory| inventory.made);
        made.or_else(|| time_in_name(&self.path))
    }
}

/// The time in a name that `darter backup` gives. None for any other name.
pub fn time_in_name(path: &Path) -> Option<Moment> {
    let name = path.file_name()?.to_str()?;
    let (date, time) = name.split_once('T')?;
    let moment: Moment = format!("{date}T{}", time.replace('-', ":")).parse().ok()?;
    (moment.as_name() == name).then_some(moment)
}

/// True for a directory that a tool is writing or deleting, or for the object that marks such a prefix in a bucket.
pub fn has_unfinished_name(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default();
    name.as_encoded_bytes().starts_with(UNFINISHED.as_bytes())
}

/// The directory itself if it is a backup, and the backups in it. The latest is first, after those whose time is unknown.
///
/// # Errors
/// The directory can't be read.
pub fn backups(disk: &dyn Disk, directory: &Path) -> io::Result<Vec<Backup>> {
    let entries = disk.list(directory)?;
    let mut found = Vec::from_iter(examine(disk, directory, &entries));
    let is_own = |entry: &Path| {
        let files = found
            .iter()
            .flat_map(|backup| &backup.inventory)
            .flat_map(|inventory| &inventory.files);
        files
            .map(|file| directory.join(&file.name))
            .any(|file| file.starts_with(entry))
    };
    // Only root may read `lost+found`.
    let is_foreign = |entry: &Path| entry.ends_with(INVENTORY) || entry.ends_with("lost+found");
    let inner = Vec::from_iter(
        entries
            .into_iter()
            .filter(|entry| !has_unfinished_name(entry) && !is_own(entry) && !is_foreign(entry)),
    );
    for path in inner {
        match disk.list(&path) {
            Ok(entries) => found.extend(examine(disk, &path, &entries)),
            Err(error)
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {}
            Err(error) => found.push(Backup {
                path,
                inventory: Err(BackupFault::Disk(INVENTORY.to_owned(), error)),
            }),
        }
    }
    found.cold_sort_by_key(|backup| {
        Reverse((
            backup.time().unwrap_or(Moment(i64::MAX)),
            backup.path.clone(),
        ))
    });
    Ok(found)
}

/// None if a directory with these entries is no backup. A dated one with data counts even if it has lost its inventory.
fn examine(disk: &dyn Disk, path: &Path, entries: &[PathBuf]) -> Option<Backup> {
    let is_data = |entry: &PathBuf| {
        entry
            .extension()
            .is_some_and(|extension| extension == "rdb")
            || entry.ends_with("appendonlydir")
    };
    let is_finished_with_data =
        entries.iter().any(is_data) && !entries.iter().any(|entry| has_unfinished_name(entry));
    let is_backup = entries.iter().any(|entry| entry.ends_with(INVENTORY))
        || time_in_name(path).is_some() && is_finished_with_data;
    is_backup.then(|| Backup {
        path: path.to_owned(),
        inventory: Inventory::read(disk, path),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::MemoryDisk;

    #[test]
    fn backups_are_ordered_by_their_time_and_unreadable_ones_are_listed() {
        let disk = MemoryDisk::default();
        let inventory = |year: u32| {
            let file = format!(
                "[[file]]\nname = 'dump.rdb'\nbytes = 1\nsha256 = '{}'",
                "0".repeat(64)
            );
            format!("format = 1\nmade = '{year}-01-01'\nsource = ''\nversion = ''\n{file}")
        };
        for (path, text) in [
            ("before-upgrade/backup.toml", inventory(2001)),
            ("1999-01-01T00-00-00Z/backup.toml", inventory(2003)),
            ("backup.toml", inventory(2000)),
            ("2002-01-01T00-00-00Z/dump.rdb", String::new()),
            ("damaged/backup.toml", "[".to_owned()),
            ("2005-01-01T00-00-00Z/dump.rdb", String::new()),
            ("2005-01-01T00-00-00Z/.unfinished-1", String::new()),
            ("2006-01-01T00-00-00Z/notes", String::new()),
            ("other/dump.rdb", String::new()),
        ] {
            disk.put(&Path::new("b").join(path), text.as_bytes());
        }
        let found = backups(&disk, Path::new("b")).unwrap();
        let shown = found
            .iter()
            .map(|backup| format!("{} {}", backup.path.display(), backup.inventory.is_ok()));
        assert_eq!(
            Vec::from_iter(shown),
            [
                "b/damaged false",
                "b/1999-01-01T00-00-00Z true",
                "b/2002-01-01T00-00-00Z false",
                "b/before-upgrade true",
                "b true"
            ]
        );
    }
}
