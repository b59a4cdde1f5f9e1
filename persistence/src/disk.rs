//! File operations of persistence: sequential writes, syncs and renames. Everything durable goes through a [`Disk`], so that
//! tests can simulate a power cut after any step.
//!
//! Invariant: written data is durable after [`DiskFile::sync`]; a file's name is durable after [`Disk::sync_folder`].

mod local;
mod lock;
mod mapping;
#[cfg(any(test, feature = "simulation"))]
mod memory;

use data::ordered::ColdSort;
use rustix::io::Errno;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use local::{FileStatus, FileTime, LocalDisk, LocalFile, LockedFile};
pub use lock::FilesLock;
pub use mapping::Mapping;
#[cfg(any(test, feature = "simulation"))]
pub use memory::{MemoryDisk, PowerCut};

/// Block size of [`store`], in bytes.
const COPIED_AT_ONCE: usize = 1 << 20;
/// Permissions of new files. Other users can't use them, even if the umask is 0.
const FILE_MODE: u32 = 0o640;
/// The same for new directories.
const FOLDER_MODE: u32 = 0o755;

/// A file system. All calls block; their errors are those of the operating system.
pub trait Disk: Send + Sync {
    /// Creates an empty file and replaces any file of that name.
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>>;

    /// Opens a file to append to it. Creates it if it does not exist.
    fn append(&self, path: &Path) -> io::Result<Box<dyn DiskFile>>;

    /// Opens a file for reading.
    fn open(&self, path: &Path) -> io::Result<Box<dyn Read + Send>>;

    /// Opens a file for reading from byte `at` on.
    fn open_at(&self, path: &Path, at: u64) -> io::Result<Box<dyn Read + Send>>;

    /// Creates a file of `len` zeros whose space is reserved, and maps it into memory. Replaces any file of that name.
    fn map(&self, path: &Path, len: usize) -> io::Result<Arc<Mapping>>;

    /// Number of bytes that further files in `folder` can take.
    fn free_space(&self, folder: &Path) -> io::Result<u64>;

    /// Size of a file in bytes.
    fn size(&self, path: &Path) -> io::Result<u64>;

    /// Shortens a file to `size` bytes.
    fn truncate(&self, path: &Path, size: u64) -> io::Result<()>;

    /// Renames a file and replaces any file of the new name.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// As [`Disk::rename`], and makes the new name durable. Otherwise a power cut could bring back the file that was replaced.
    fn rename_durably(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.rename(from, to)?;
        self.sync_folder(folder_of(to))
    }

    /// Gives a file a second name, which must not exist. Errors: also if the file system has no hard links.
    fn link(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Deletes a file.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Entries of a folder, sorted by name.
    fn list(&self, folder: &Path) -> io::Result<Vec<PathBuf>>;

    /// Creates a folder if it does not exist.
    fn create_folder(&self, path: &Path) -> io::Result<()>;

    /// Deletes an empty folder.
    fn remove_folder(&self, path: &Path) -> io::Result<()>;

    /// Makes creations, renames and deletions in a folder durable.
    fn sync_folder(&self, path: &Path) -> io::Result<()>;

    /// Locks the files in `folder` that belong to `name` against other processes, until the returned value is dropped or the
    /// process ends. `None` if another process holds the lock. Errors: the folder can't be opened, or its file system does not
    /// support locks.
    fn lock_files(&self, folder: &Path, name: &str) -> io::Result<Option<FilesLock>>;
}

/// A file open for writing. Writes always go to its end, also after [`Disk::truncate`].
pub trait DiskFile: Send {
    /// Appends all of `bytes`. After an error, the file may contain a part of them.
    fn write(&mut self, bytes: &[u8]) -> io::Result<()>;

    /// As [`DiskFile::write`], for several slices. None of them is empty.
    fn write_slices(&mut self, slices: &mut [io::IoSlice<'_>]) -> io::Result<()> {
        slices.iter().try_for_each(|slice| self.write(slice))
    }

    /// Shortens the file to `size` bytes, whatever its path leads to by now. An object store can't.
    fn truncate(&mut self, _size: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Makes all written data durable.
    fn sync(&mut self) -> io::Result<()>;

    /// Ends the file, and makes it durable. An object store shows it only from then on.
    fn close(&mut self) -> io::Result<()> {
        self.sync()
    }

    /// Opens a second handle of the same file, so that another thread can sync it during writes.
    fn second_handle(&self) -> io::Result<Box<dyn DiskFile>>;
}

/// The file system of the machine.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealDisk;

impl Disk for RealDisk {
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(true);
        drop(options.mode(FILE_MODE).open(path)?);
        // Opens the file in append mode, so that writes still go to its end after it was truncated through another handle.
        self.append(path)
    }

    fn append(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let mut options = OpenOptions::new();
        options.append(true).create(true).mode(FILE_MODE);
        let file = options.open(path)?;
        let mode = file.metadata()?.permissions().mode();
        if mode & 0o007 != 0 {
            // A file of Redis may be readable for all, but gets new data now. Only its owner can change that.
            let _ = file.set_permissions(fs::Permissions::from_mode(mode & !0o007));
        }
        Ok(Box::new(file))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn Read + Send>> {
        self.open_at(path, 0)
    }

    fn open_at(&self, path: &Path, at: u64) -> io::Result<Box<dyn Read + Send>> {
        let mut file = File::open(path)?;
        // Doubles the kernel's read-ahead. A file that refuses the hint, such as a pipe, is read all the same.
        let _ = rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::Sequential);
        if at > 0 {
            file.seek(SeekFrom::Start(at))?;
        }
        Ok(Box::new(file))
    }

    fn map(&self, path: &Path, len: usize) -> io::Result<Arc<Mapping>> {
        Mapping::of_new_file(path, len).map(Arc::new)
    }

    fn free_space(&self, folder: &Path) -> io::Result<u64> {
        let system = rustix::fs::statvfs(folder)?;
        Ok(system.f_bavail.saturating_mul(system.f_frsize))
    }

    fn size(&self, path: &Path) -> io::Result<u64> {
        Ok(fs::metadata(path)?.len())
    }

    fn truncate(&self, path: &Path, size: u64) -> io::Result<()> {
        OpenOptions::new().write(true).open(path)?.set_len(size)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::hard_link(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn list(&self, folder: &Path) -> io::Result<Vec<PathBuf>> {
        let entries = fs::read_dir(folder)?.map(|entry| entry.map(|entry| entry.path()));
        let mut entries = entries.collect::<io::Result<Vec<_>>>()?;
        entries.cold_sort();
        Ok(entries)
    }

    fn create_folder(&self, path: &Path) -> io::Result<()> {
        match fs::DirBuilder::new().mode(FOLDER_MODE).create(path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
            result => result,
        }
    }

    fn remove_folder(&self, path: &Path) -> io::Result<()> {
        fs::remove_dir(path)
    }

    fn sync_folder(&self, path: &Path) -> io::Result<()> {
        match rustix::fs::fsync(File::open(path)?) {
            // Some file systems can't sync a directory.
            Err(Errno::INVAL | Errno::BADF) => Ok(()),
            result => Ok(result?),
        }
    }

    fn lock_files(&self, folder: &Path, name: &str) -> io::Result<Option<FilesLock>> {
        FilesLock::take(folder, name)
    }
}

impl DiskFile for File {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.write_all(bytes)
    }

    fn write_slices(&mut self, mut slices: &mut [io::IoSlice<'_>]) -> io::Result<()> {
        if let [only] = slices {
            return self.write_all(only);
        }
        while !slices.is_empty() {
            match self.write_vectored(slices) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => io::IoSlice::advance_slices(&mut slices, written),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn truncate(&mut self, size: u64) -> io::Result<()> {
        self.set_len(size)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.sync_data()
    }

    fn second_handle(&self) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(self.try_clone()?))
    }
}

/// Writes all bytes of `source` to a new file, and syncs it.
pub fn store(disk: &dyn Disk, mut source: impl Read, path: &Path) -> io::Result<()> {
    let (mut file, mut block) = (disk.create(path)?, vec![0; COPIED_AT_ONCE]);
    loop {
        match source.read(&mut block)? {
            0 => return file.sync(),
            length => file.write(&block[..length])?,
        }
    }
}

/// Asks btrfs to overwrite an empty file's blocks in place from now on. Otherwise each overwrite needs free space, and direct I/O
/// passes through the page cache for the sake of checksums and compression.
pub fn overwrite_in_place(file: &File) {
    use rustix::fs::{IFlags, ioctl_getflags, ioctl_setflags};
    // Other file systems refuse the flag.
    let _ = ioctl_getflags(file).and_then(|flags| ioctl_setflags(file, flags | IFlags::NOCOW));
}

/// The folder that contains a file.
pub fn folder_of(path: &Path) -> &Path {
    match path.parent() {
        Some(folder) if !folder.as_os_str().is_empty() => folder,
        _ => Path::new("."),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_durable_rename_outlasts_a_power_cut() {
        let (disk, temp, path) = (MemoryDisk::default(), Path::new("temp"), Path::new("dump"));
        disk.put(path, b"old");
        store(&disk, &b"new"[..], temp).expect("the disk has space");
        disk.rename_durably(temp, path).expect("it exists");
        disk.cut_power(PowerCut {
            names: 0,
            bytes: 0,
            torn: 0,
        });
        assert_eq!(disk.read(path), Some(b"new".to_vec()));
    }

    #[test]
    fn writes_go_to_the_end_of_a_truncated_file() {
        let path = std::env::temp_dir().join(format!("darter-disk-{}", std::process::id()));
        for (disk, path) in [
            (&RealDisk as &dyn Disk, path.as_path()),
            (&MemoryDisk::default(), Path::new("file")),
        ] {
            let mut file = disk.create(path).expect("the disk has space");
            file.write(b"whole, torn").expect("the disk has space");
            disk.truncate(path, 7).expect("it exists");
            file.write(b"again").expect("the disk has space");
            let mut found = String::new();
            let read = disk
                .open(path)
                .expect("it exists")
                .read_to_string(&mut found);
            read.expect("it is text");
            assert_eq!(found, "whole, again");
            found.clear();
            let read = disk
                .open_at(path, 7)
                .expect("it exists")
                .read_to_string(&mut found);
            read.expect("it is text");
            assert_eq!(found, "again");
            disk.remove(path).expect("it exists");
        }
    }
}
