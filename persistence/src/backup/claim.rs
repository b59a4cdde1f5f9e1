//! Shows which unfinished directories a running tool uses, so that those of a killed one can be deleted.
//!
//! ```text
//!   .unfinished-NAME/        the files
//!   .unfinished-NAME.lock    locked while the tool runs. It exists before the directory, and is deleted after it
//! ```
//!
//! The lock is on a file because network file systems don't share the locks of a directory between hosts.

use data::ordered::ColdSort;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use crate::disk::folder_of;

/// Start of the name of each unfinished directory.
pub const UNFINISHED: &str = ".unfinished";

/// Time without a change after which a directory counts as abandoned if no lock can show it: some file systems
/// have no locks.
const ABANDONED_AFTER: Duration = Duration::from_secs(24 * 3600);

/// The right to use an unfinished directory. Dropping it deletes the directory.
#[derive(Debug)]
pub struct Claim {
    folder: PathBuf,
    lock: File,
}

/// Result of an attempt to lock.
enum Lock {
    Taken(File),
    /// The file system has no locks.
    Unsupported(File),
    Held,
}

pub(super) fn lock_path(folder: &Path) -> PathBuf {
    folder.with_added_extension("lock")
}

fn lock(folder: &Path, creates: bool) -> io::Result<Lock> {
    let path = lock_path(folder);
    loop {
        let mut options = OpenOptions::new();
        // In a shared directory such as /tmp, another user may have put a link there.
        options
            .write(true)
            .create(creates)
            .truncate(false)
            .custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK);
        let file = options.open(&path)?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Ok(Lock::Held),
            Err(TryLockError::Error(_)) => return Ok(Lock::Unsupported(file)),
        }
        // The former holder may have deleted the file since it was opened, and a lock on that file excludes nobody.
        let inode = file.metadata()?.ino();
        if fs::metadata(&path).is_ok_and(|named| named.ino() == inode) {
            return Ok(Lock::Taken(file));
        }
    }
}

impl Claim {
    /// Claims `folder`, and clears away what a killed tool has left there. The directory does not exist afterwards.
    ///
    /// # Errors
    /// `ResourceBusy` if a running tool uses it.
    pub fn take(folder: &Path) -> io::Result<Claim> {
        let (Lock::Taken(lock) | Lock::Unsupported(lock)) = lock(folder, true)? else {
            return Err(ErrorKind::ResourceBusy.into());
        };
        if lock.metadata()?.len() > 0 {
            finish_moving_up(folder)?;
            lock.set_len(0)?;
        }
        remove_tree(folder)?;
        let folder = folder.to_owned();
        Ok(Claim { folder, lock })
    }

    /// Path of the directory.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Records that the entries of the directory are complete, and are about to be moved to its parent one by one. If the tool is
    /// killed meanwhile, the next claim moves the rest.
    pub(super) fn begin_moving_up(&self) -> io::Result<()> {
        self.lock.set_len(1)?;
        self.lock.sync_all()
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        // After an error the lock file stays, so that a later tool tries again.
        if remove_tree(&self.folder).is_ok() {
            let _ = fs::remove_file(lock_path(&self.folder));
        }
    }
}

fn finish_moving_up(folder: &Path) -> io::Result<()> {
    if !fs::symlink_metadata(folder).is_ok_and(|found| found.is_dir())
        || !folder.ends_with(UNFINISHED)
    {
        return Ok(());
    }
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let target = folder_of(folder).join(entry.file_name());
        // A server may have been started there since.
        if !target.try_exists()? {
            fs::rename(entry.path(), target)?;
        }
    }
    Ok(())
}

fn remove_tree(folder: &Path) -> io::Result<()> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

/// The unfinished directory that stands beside `target` until it gets that name.
pub fn unfinished_beside(target: &Path) -> io::Result<PathBuf> {
    let name = target.file_name().ok_or(ErrorKind::InvalidFilename)?;
    Ok(folder_of(target).join(format!("{UNFINISHED}-{}", name.to_string_lossy())))
}

/// Deletes a backup. After an interruption the rest does not pass for a backup, and [`remove_abandoned`] deletes it.
pub fn discard(backup: &Path) -> io::Result<()> {
    let claim = Claim::take(&unfinished_beside(backup)?)?;
    fs::rename(backup, claim.folder())?;
    remove_tree(claim.folder())
}

/// Deletes the unfinished directories in `parent` whose tools have ended. Calls `report` with each of them, and with the result.
pub fn remove_abandoned(parent: &Path, mut report: impl FnMut(&Path, io::Result<()>)) {
    let entries = fs::read_dir(parent).into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    let mut names: Vec<String> = names
        .filter(|name| {
            name.strip_prefix(UNFINISHED)
                .is_some_and(|rest| rest.starts_with('-'))
        })
        .map(|name| name.strip_suffix(".lock").unwrap_or(&name).to_owned())
        .collect();
    names.cold_sort();
    names.dedup();
    for name in names {
        let folder = parent.join(&name);
        let held = match lock(&folder, false) {
            Ok(Lock::Taken(lock)) => Some(lock),
            Ok(Lock::Unsupported(lock)) if is_stale(&folder) => Some(lock),
            // Without a lock file, only the date in its name shows that the directory is a backup's.
            Err(error)
                if error.kind() == ErrorKind::NotFound && is_dated(&name) && is_stale(&folder) =>
            {
                None
            }
            _ => continue,
        };
        let removed = remove_tree(&folder).and_then(|()| match held {
            Some(_) => fs::remove_file(lock_path(&folder)),
            None => Ok(()),
        });
        report(&folder, removed);
    }
}

fn is_dated(name: &str) -> bool {
    let form = name.replace(|letter: char| letter.is_ascii_digit(), "0");
    form.ends_with("-0000-00-00T00-00-00Z")
}

/// True if nothing at `path` or below it has changed for a long time.
fn is_stale(path: &Path) -> bool {
    let Ok(found) = fs::symlink_metadata(path) else {
        return false;
    };
    let age = found
        .modified()
        .ok()
        .and_then(|changed| SystemTime::elapsed(&changed).ok());
    if age.is_none_or(|age| age < ABANDONED_AFTER) {
        return false;
    }
    let all_are_stale =
        |entries: fs::ReadDir| entries.flatten().all(|entry| is_stale(&entry.path()));
    !found.is_dir() || fs::read_dir(path).is_ok_and(all_are_stale)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(folder: &Path) -> Vec<String> {
        let entries = fs::read_dir(folder).unwrap().flatten();
        let mut names: Vec<_> = entries
            .map(|entry| entry.file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    }

    fn parent(name: &str) -> PathBuf {
        let parent = std::env::temp_dir().join(format!("darter-{name}-{}", std::process::id()));
        fs::create_dir(&parent).unwrap();
        parent
    }

    #[test]
    fn only_directories_without_a_running_tool_are_deleted() {
        let parent = parent("claims");
        let running = Claim::take(&parent.join(".unfinished-running")).unwrap();
        let (old, new) = (
            ".unfinished-2001-01-01T00-00-00Z",
            ".unfinished-2002-01-01T00-00-00Z",
        );
        for name in [
            ".unfinished-running",
            ".unfinished-killed",
            ".unfinished-notes",
            old,
            new,
        ] {
            fs::create_dir(parent.join(name)).unwrap();
            if name != new {
                let folder = File::open(parent.join(name)).unwrap();
                folder.set_modified(SystemTime::UNIX_EPOCH).unwrap();
            }
        }
        File::create(parent.join(".unfinished-killed.lock")).unwrap();
        remove_abandoned(&parent, |_, result| result.unwrap());
        let kept = [
            new,
            ".unfinished-notes",
            ".unfinished-running",
            ".unfinished-running.lock",
        ];
        assert_eq!(names(&parent), kept);
        let second = Claim::take(running.folder()).unwrap_err();
        assert_eq!(second.kind(), ErrorKind::ResourceBusy);
        drop(running);
        assert_eq!(names(&parent), kept[..2]);
        fs::remove_dir_all(parent).unwrap();
    }

    #[test]
    fn an_interrupted_move_of_complete_files_is_finished() {
        let parent = parent("moved-claim");
        let folder = parent.join(UNFINISHED);
        fs::create_dir_all(folder.join("appendonlydir")).unwrap();
        fs::write(parent.join("dump.rdb"), "").unwrap();
        fs::write(lock_path(&folder), [0]).unwrap();
        drop(Claim::take(&folder).unwrap());
        assert_eq!(names(&parent), ["appendonlydir", "dump.rdb"]);
        fs::remove_dir_all(parent).unwrap();
    }
}
