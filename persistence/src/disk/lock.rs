//! Lock on the files in a folder that belong to one name, for processes that share the folder.
//!
//! The kernel can lock single bytes of any file, including those of a folder. Each name is mapped to a byte of the folder. A
//! folder cannot be opened for writing, so its bytes only accept shared locks. Therefore a process takes a shared lock first,
//! and then tests if it could get an exclusive one, which fails if another process holds the byte.
//!
//! A network file system keeps the locks of a folder on one machine. There, and wherever a folder can't be locked, the file
//! `NAME.lock` is locked, too. It exists only while it is needed, or after a kill.

use super::local::open_locked;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::rdb::crc64::crc64;

/// The types that statfs(2) reports for file systems which several machines can share: NFS, CIFS, SMB2, FUSE, 9P, Ceph, AFS, GFS2,
/// OCFS2, Lustre and GPFS.
const SHARED_FILE_SYSTEMS: [u32; 11] = [
    0x6969,
    0xff53_4d42,
    0xfe53_4d42,
    0x6573_5546,
    0x0102_1997,
    0x00c3_6400,
    0x6b41_4653,
    0x0116_1970,
    0x7461_636f,
    0x0bd0_0bd0,
    0x4750_4653,
];

/// A held lock.
#[derive(Debug)]
pub struct FilesLock {
    /// The open folder, which holds the lock. `None` for a disk that no other process can access.
    folder: Option<File>,
    /// The locked file and its path, where the lock of the folder does not suffice.
    file: Option<(File, PathBuf)>,
}

impl Drop for FilesLock {
    fn drop(&mut self) {
        if let Some((file, path)) = &self.file
            && is_at(file, path)
        {
            // A file that stays keeps nobody out.
            let _ = fs::remove_file(path);
        }
    }
}

impl FilesLock {
    /// See [`super::Disk::lock_files`]. If two processes try at the same moment, both may fail.
    pub(super) fn take(path: &Path, name: &str) -> io::Result<Option<FilesLock>> {
        let folder = File::open(path)?;
        let needs_file = match lock_folder(&folder, name) {
            Ok(false) => return Ok(None),
            Ok(true) => is_shared(&folder),
            Err(_) => true,
        };
        let mut file = None;
        if needs_file {
            let path = path.join(format!("{name}.lock"));
            // The kind of the error must not suggest that the folder can't be opened.
            let Some(locked) = open_locked(&path).map_err(io::Error::other)? else {
                return Ok(None);
            };
            file = Some((locked, path));
        }
        let folder = Some(folder);
        Ok(Some(FilesLock { folder, file }))
    }

    /// Lock for a disk that no other process can access.
    #[cfg(any(test, feature = "simulation"))]
    pub(super) fn unshared() -> FilesLock {
        FilesLock {
            folder: None,
            file: None,
        }
    }

    /// True if the folder was deleted or replaced since it was locked.
    pub fn is_lost(&self, path: &Path) -> bool {
        self.folder
            .as_ref()
            .is_some_and(|folder| !is_at(folder, path))
    }
}

/// True if `path` still leads to the open file.
pub(super) fn is_at(file: &File, path: &Path) -> bool {
    let identity = |data: fs::Metadata| (data.dev(), data.ino());
    file.metadata().ok().map(identity) == fs::metadata(path).ok().map(identity)
}

fn is_shared(folder: &File) -> bool {
    rustix::fs::fstatfs(folder)
        .is_ok_and(|system| SHARED_FILE_SYSTEMS.contains(&(system.f_type as u32)))
}

/// Returns false if another process holds the lock.
fn lock_folder(folder: &File, name: &str) -> io::Result<bool> {
    let byte = byte_of(name);
    control(folder, libc::F_OFD_SETLK, libc::F_RDLCK, byte)?;
    let obstacle = control(folder, libc::F_OFD_GETLK, libc::F_WRLCK, byte)?;
    Ok(i32::from(obstacle) == libc::F_UNLCK)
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
    fn a_lock_file_has_one_holder_and_is_deleted_with_the_lock() {
        let path = std::env::temp_dir().join(format!("darter-{}.lock", std::process::id()));
        let file = open_locked(&path).expect("the disk has space");
        let lock = FilesLock {
            folder: None,
            file: Some((file.expect("it is free"), path.clone())),
        };
        assert!(matches!(open_locked(&path), Ok(None)));
        drop(lock);
        assert!(!path.exists());
    }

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
