//! The operations that a machine's own file system has beyond those of any [`Disk`]: metadata, permissions and locks of single files.

use std::fs::{self, File, Permissions, TryLockError};
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::Path;

use rustix::fs::{Access, access};

use super::lock::is_at;
use super::{Disk, DiskFile, RealDisk};

/// The mode of a file that only its owner can read and write.
const PRIVATE: u32 = 0o600;

/// The file system of the machine on which a server runs. All calls block; their errors are those of the operating system.
pub trait LocalDisk: Disk {
    /// The whole content of a file.
    fn read_all(&self, path: &Path) -> io::Result<Vec<u8>> {
        let mut content = Vec::new();
        self.open(path)?.read_to_end(&mut content)?;
        Ok(content)
    }

    /// Metadata of a file or folder.
    fn status(&self, path: &Path) -> io::Result<FileStatus>;

    /// Succeeds if this process may write to the file or folder.
    fn check_writable(&self, path: &Path) -> io::Result<()>;

    /// Creates a file that must not exist, and that other users can't read. It gets the group and the mode of the file `model` if
    /// that file keeps all others out, as such a mode was chosen on purpose.
    fn create_private(&self, path: &Path, model: &Path) -> io::Result<Box<dyn LocalFile>>;

    /// Opens or creates a file, and locks it as [`LocalFile::lock`] does. None if another process holds the lock.
    fn lock_file(&self, path: &Path) -> io::Result<Option<Box<dyn LockedFile>>>;
}

/// Metadata of a file or folder.
#[derive(Clone, Copy, Debug, Default)]
pub struct FileStatus {
    /// False for a folder or a special file.
    pub is_file: bool,
    /// Number of the file, which differs in a copy.
    pub inode: u64,
    /// Number of its names.
    pub links: u64,
    /// Time of the last write.
    pub modified: FileTime,
}

/// A time since 1970.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileTime {
    /// Whole seconds.
    pub seconds: i64,
    /// The rest in nanoseconds.
    pub nanos: i64,
}

/// A new file of [`LocalDisk::create_private`].
pub trait LocalFile: DiskFile {
    /// Makes the data durable, and also the mode and the group.
    fn sync_with_metadata(&mut self) -> io::Result<()>;

    /// Keeps other processes from locking this file, whatever its name becomes. Errors: also if another process holds the lock.
    fn lock(self: Box<Self>) -> io::Result<Box<dyn LockedFile>>;
}

/// A file that is locked until this value is dropped, or the process ends. Some file systems let only this handle read it.
pub trait LockedFile: Read + Send + std::fmt::Debug {}

impl<T: Read + Send + std::fmt::Debug> LockedFile for T {}

impl LocalDisk for RealDisk {
    fn status(&self, path: &Path) -> io::Result<FileStatus> {
        let metadata = fs::metadata(path)?;
        Ok(FileStatus {
            is_file: metadata.is_file(),
            inode: metadata.ino(),
            links: metadata.nlink(),
            modified: FileTime {
                seconds: metadata.mtime(),
                nanos: metadata.mtime_nsec(),
            },
        })
    }

    fn check_writable(&self, path: &Path) -> io::Result<()> {
        Ok(access(path, Access::WRITE_OK)?)
    }

    fn create_private(&self, path: &Path, model: &Path) -> io::Result<Box<dyn LocalFile>> {
        let mut options = File::options();
        options.read(true).write(true).create_new(true);
        let file = options.mode(PRIVATE).open(path)?;
        if let Ok(model) = fs::metadata(model)
            && model.mode() & 0o007 == 0
            && fchown(&file, None, Some(model.gid())).is_ok()
        {
            // After a failure the file stays private.
            let _ = file.set_permissions(Permissions::from_mode(model.mode() & 0o770));
        }
        Ok(Box::new(file))
    }

    fn lock_file(&self, path: &Path) -> io::Result<Option<Box<dyn LockedFile>>> {
        Ok(open_locked(path)?.map(|file| Box::new(file) as _))
    }
}

impl LocalFile for File {
    fn sync_with_metadata(&mut self) -> io::Result<()> {
        self.sync_all()
    }

    fn lock(self: Box<Self>) -> io::Result<Box<dyn LockedFile>> {
        self.try_lock()?;
        Ok(self)
    }
}

/// See [`LocalDisk::lock_file`].
pub(super) fn open_locked(path: &Path) -> io::Result<Option<File>> {
    let mut options = File::options();
    options.read(true).append(true).create(true);
    let file = options.mode(super::FILE_MODE).open(path)?;
    match file.try_lock() {
        // The former holder may have deleted or replaced the file since it was opened here.
        Ok(()) => Ok(is_at(&file, path).then_some(file)),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => Err(error),
    }
}
