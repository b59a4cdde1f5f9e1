//! Lock on the files in a folder that belong to one name, for processes that share the folder. It creates no file.
//!
//! The kernel can lock single bytes of any file, including those of a folder. Each name is mapped to a byte of the folder. A
//! folder cannot be opened for writing, so its bytes only accept shared locks. Therefore a process takes a shared lock first,
//! and then tests if it could get an exclusive one, which fails if another process holds the byte.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::rdb::crc64::crc64;

/// A held lock.
#[derive(Debug)]
pub struct FilesLock {
    /// The open folder, which holds the lock. `None` for a disk that no other process can access.
    folder: Option<File>,
}

impl FilesLock {
    /// See [`super::Disk::lock_files`]. If two processes try at the same moment, both may fail.
    pub(super) fn take(folder: &Path, name: &str) -> io::Result<Option<FilesLock>> {
        let folder = File::open(folder)?;
        let byte = byte_of(name);
        control(&folder, libc::F_OFD_SETLK, libc::F_RDLCK, byte)?;
        let obstacle = control(&folder, libc::F_OFD_GETLK, libc::F_WRLCK, byte)?;
        let is_free = i32::from(obstacle) == libc::F_UNLCK;
        Ok(is_free.then_some(FilesLock {
            folder: Some(folder),
        }))
    }

    /// Lock for a disk that no other process can access.
    #[cfg(any(test, feature = "simulation"))]
    pub(super) fn unshared() -> FilesLock {
        FilesLock { folder: None }
    }

    /// True if the folder was deleted or replaced since it was locked.
    pub fn is_lost(&self, path: &Path) -> bool {
        let identity = |data: fs::Metadata| (data.dev(), data.ino());
        let Some(folder) = &self.folder else {
            return false;
        };
        folder.metadata().ok().map(identity) != fs::metadata(path).ok().map(identity)
    }
}

/// Byte that represents a name. All versions must compute the same one.
fn byte_of(name: &str) -> i64 {
    (crc64(0, name.as_bytes()) >> 2) as i64
}

/// Calls `fcntl` with `command` for a lock on one byte. Returns the lock type that the kernel reports.
fn control(file: &File, command: i32, kind: i32, byte: i64) -> io::Result<i16> {
    // SAFETY: the structure has only numbers, for which all zeros are valid.
    let mut lock: libc::flock = unsafe { std::mem::zeroed() };
    lock.l_type = kind as i16;
    lock.l_whence = libc::SEEK_SET as i16;
    lock.l_start = byte;
    lock.l_len = 1;
    // SAFETY: the file is open, and both commands read and write one such structure, which lives longer than the call.
    match unsafe { libc::fcntl(file.as_raw_fd(), command, &raw mut lock) } {
        -1 => Err(io::Error::last_os_error()),
        _ => Ok(lock.l_type),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_has_a_lock_until_the_folder_is_replaced() {
        let path = std::env::temp_dir().join(format!("darter-lock-{}", std::process::id()));
        fs::create_dir(&path).expect("the disk has space");
        let lock = |name| FilesLock::take(&path, name);
        let first = lock("a").expect("it exists").expect("it is free");
        assert!(matches!(lock("a"), Ok(None)));
        assert!(
            matches!(lock("b"), Ok(Some(_))),
            "another name has its own lock"
        );
        assert!(!first.is_lost(&path));
        drop(first);
        let second = lock("a").expect("it exists");
        let second = second.expect("refused attempts leave no lock");
        fs::remove_dir(&path).expect("it is empty");
        assert!(second.is_lost(&path) && lock("a").is_err());
        fs::create_dir(&path).expect("the disk has space");
        assert!(matches!(lock("a"), Ok(Some(_))));
        fs::remove_dir(&path).expect("it is empty");
    }
}
