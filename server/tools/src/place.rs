//! The place of backups: a file system, or a bucket.
//!
//! A bucket has no locks. There an empty object named `.unfinished-*` marks a backup that is being written or deleted.

use super::leftovers::remove_leftovers;
use super::{now, say};
use persistence::backup::INVENTORY;
use persistence::backup::claim::{UNFINISHED, discard};
use persistence::backup::draft::Draft;
use persistence::disk::{Disk, RealDisk};
use persistence::moment::Moment;
use s3::Bucket;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Default size of an upload's parts, in MiB.
pub(super) const PART_SIZE: u16 = 16;
/// Age in seconds from which a marked backup counts as that of a killed tool.
const ABANDONED: i64 = 7 * 86_400;

pub(super) enum Place {
    Local,
    Bucket(Bucket),
}

fn is_mark(path: &Path) -> bool {
    path.file_name()
        .is_some_and(|name| name.as_encoded_bytes().starts_with(UNFINISHED.as_bytes()))
}

fn random() -> u64 {
    RandomState::new().hash_one(0)
}

fn mark(bucket: &Bucket, backup: &Path) -> io::Result<PathBuf> {
    let path = backup.join(format!("{UNFINISHED}-{:x}", random()));
    bucket.create(&path)?.close().map(|()| path)
}

/// Deletes an object or a folder, the marks last.
fn remove_all(bucket: &Bucket, path: &Path) -> io::Result<()> {
    match bucket.list(path) {
        Ok(entries) => {
            let (marks, others): (Vec<_>, Vec<_>) =
                entries.iter().partition(|entry| is_mark(entry));
            others
                .iter()
                .chain(&marks)
                .try_for_each(|entry| remove_all(bucket, entry))?;
        }
        Err(error) if error.kind() == ErrorKind::NotADirectory => {}
        Err(error) => return Err(error),
    }
    bucket.remove(path)
}

impl Place {
    pub(super) fn of(path: &Path, part_size: u16) -> Result<Place, String> {
        if !s3::is_url(path) {
            let text = path.to_string_lossy().to_lowercase();
            return match text.starts_with("s3:") || text.contains("://") {
                true => Err(format!(
                    "{} is no folder, and a bucket has the form s3://BUCKET/PREFIX",
                    path.display()
                )),
                false => Ok(Place::Local),
            };
        }
        Bucket::open(path, usize::from(part_size) << 20)
            .map(Place::Bucket)
            .map_err(|error| format!("can't open {}: {error}", path.display()))
    }

    pub(super) fn disk(&self) -> &dyn Disk {
        match self {
            Place::Local => &RealDisk,
            Place::Bucket(bucket) => bucket,
        }
    }

    /// Begins a backup. Errors: `AlreadyExists` or `ResourceBusy` if another one has that name.
    pub(super) fn begin(&self, backup: &Path) -> io::Result<Draft<'_>> {
        let Place::Bucket(bucket) = self else {
            return Draft::claim(backup);
        };
        let own = mark(bucket, backup)?;
        if bucket.list(backup)?.iter().all(|entry| *entry == own) {
            return Ok(Draft::in_place(bucket, backup));
        }
        bucket.remove(&own)?;
        // Two tools that have seen each other must not try again in step.
        std::thread::sleep(Duration::from_millis(random() % 1000));
        Err(ErrorKind::AlreadyExists.into())
    }

    /// Ends a draft that has its inventory.
    pub(super) fn finish(&self, draft: Draft<'_>) -> io::Result<PathBuf> {
        let backup = draft.finish()?;
        if let Place::Bucket(bucket) = self {
            // Beside an inventory a mark means nothing, and a policy may forbid deletions.
            for mark in bucket
                .list(&backup)
                .unwrap_or_default()
                .iter()
                .filter(|entry| is_mark(entry))
            {
                let _ = bucket.remove(mark);
            }
        }
        Ok(backup)
    }

    /// Deletes a backup, which stops counting as one before any of its data is gone.
    pub(super) fn discard(&self, backup: &Path) -> io::Result<()> {
        let Place::Bucket(bucket) = self else {
            return discard(backup);
        };
        mark(bucket, backup)?;
        bucket.remove(&backup.join(INVENTORY))?;
        remove_all(bucket, backup)
    }

    /// Deletes what killed tools have left in a folder of backups.
    pub(super) fn remove_leftovers(&self, folder: &Path) -> io::Result<()> {
        let Place::Bucket(bucket) = self else {
            remove_leftovers(folder);
            return Ok(());
        };
        let limit = folder.join(Moment(now().0 - ABANDONED).as_name());
        for backup in bucket
            .list(folder)?
            .iter()
            .filter(|backup| is_dated(backup) && **backup < limit)
        {
            if is_unfinished(bucket, backup)? {
                remove_all(bucket, backup)?;
                say(format_args!(
                    "{}: deleted, as it was never finished",
                    backup.display()
                ));
            }
        }
        Ok(())
    }
}

/// True for a name that `darter backup` gives.
pub(super) fn is_dated(backup: &Path) -> bool {
    let form = |name: &str| name.replace(|letter: char| letter.is_ascii_digit(), "0");
    backup
        .file_name()
        .is_some_and(|name| form(&name.to_string_lossy()) == form(&Moment(0).as_name()))
}

/// True for a folder in a bucket that a tool is writing or deleting, or was when it was killed.
pub(super) fn is_unfinished(bucket: &dyn Disk, backup: &Path) -> io::Result<bool> {
    let entries = bucket.list(backup)?;
    Ok(entries.iter().any(|entry| is_mark(entry)) && !entries.contains(&backup.join(INVENTORY)))
}
