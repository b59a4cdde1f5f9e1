//! The place of backups: a file system, or a bucket.
//!
//! A bucket has no locks. There an empty object named `.unfinished-*` marks a backup that is being written or deleted.

use super::leftovers::remove_leftovers;
use super::{now, say};
use persistence::backup::INVENTORY;
use persistence::backup::claim::{UNFINISHED, discard};
use persistence::backup::draft::Draft;
use persistence::backup::listing::{has_unfinished_name as is_mark, time_in_name};
use persistence::disk::{Disk, RealDisk};
use persistence::moment::Moment;
use s3::{Bucket, UploadOptions};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Default size of an upload's parts, in MiB.
const PART_SIZE: u16 = 16;
/// Age in seconds from which a marked backup counts as that of a killed tool.
const ABANDONED: i64 = 7 * 86_400;

pub(super) enum Place {
    Local,
    Bucket(Bucket),
}

#[derive(Debug, clap::Args)]
pub(super) struct UploadArguments {
    /// Size of the parts of an upload to S3, of which a file has at most 10,000
    #[arg(long, value_name = "MIB", default_value_t = PART_SIZE, value_parser = clap::value_parser!(u16).range(5..=5120))]
    part_size: u16,
    /// Asks the store to encrypt the objects in this way
    #[arg(long, value_name = "KIND", value_parser = ["AES256", "aws:kms", "aws:kms:dsse"])]
    sse: Option<String>,
    /// The key of KMS for that. It implies --sse aws:kms
    #[arg(long, value_name = "ID")]
    sse_kms_key_id: Option<String>,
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
    pub(super) fn for_reading(path: &Path) -> Result<Place, String> {
        let unused = UploadArguments {
            part_size: PART_SIZE,
            sse: None,
            sse_kms_key_id: None,
        };
        Place::of(path, &unused)
    }

    pub(super) fn of(path: &Path, uploads: &UploadArguments) -> Result<Place, String> {
        let kms_key = uploads.sse_kms_key_id.clone();
        let encryption = uploads
            .sse
            .clone()
            .or_else(|| kms_key.as_ref().map(|_| "aws:kms".to_owned()));
        if kms_key.is_some() && encryption.as_deref() == Some("AES256") {
            return Err("--sse AES256 takes no key".to_owned());
        }
        if !s3::is_url(path) {
            if encryption.is_some() {
                return Err("only a bucket encrypts: --sse needs s3://BUCKET/PREFIX".to_owned());
            }
            let text = path.to_string_lossy().to_lowercase();
            return match text.starts_with("s3:") || text.contains("://") {
                true => Err(format!(
                    "{} is no folder, and a bucket has the form s3://BUCKET/PREFIX",
                    path.display()
                )),
                false => Ok(Place::Local),
            };
        }
        let options = UploadOptions {
            part_bytes: usize::from(uploads.part_size) << 20,
            encryption,
            kms_key,
        };
        Bucket::open(path, options)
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
        let limit = Moment(now().0 - ABANDONED);
        for backup in bucket
            .list(folder)?
            .iter()
            .filter(|backup| time_in_name(backup).is_some_and(|time| time < limit))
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

/// True for a folder in a bucket that a tool is writing or deleting, or was when it was killed.
pub(super) fn is_unfinished(bucket: &dyn Disk, backup: &Path) -> io::Result<bool> {
    let entries = bucket.list(backup)?;
    Ok(entries.iter().any(|entry| is_mark(entry)) && !entries.contains(&backup.join(INVENTORY)))
}
