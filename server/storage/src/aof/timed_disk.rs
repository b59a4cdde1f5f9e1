//! The disk as the writer thread uses it: reports slow operations to LATENCY.
//!
//! | event | slow operation |
//! |---|---|
//! | `aof-rename` | giving a file its final name at the end of a rewrite |
//! | `aof-fstat` | reading the size of a file |

use crate::Storage;
use persistence::disk::{Disk, DiskFile, FilesLock, Mapping};
use runtime::clock::Instant;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Wrapper of the process's disk that measures some operations.
pub(super) struct TimedDisk {
    storage: Arc<Storage>,
}

impl TimedDisk {
    /// Wraps the disk of `process`.
    pub(super) fn new(storage: &Arc<Storage>) -> Arc<TimedDisk> {
        let storage = storage.clone();
        Arc::new(TimedDisk { storage })
    }

    fn disk(&self) -> &dyn Disk {
        &*self.storage.disk
    }

    fn time<T>(&self, event: &'static str, work: impl FnOnce(&dyn Disk) -> T) -> T {
        let began = Instant::now();
        let result = work(self.disk());
        self.storage.note_latency(event, began.elapsed());
        result
    }
}

impl Disk for TimedDisk {
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.disk().create(path)
    }

    fn append(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.disk().append(path)
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn Read + Send>> {
        self.disk().open(path)
    }

    fn open_at(&self, path: &Path, at: u64) -> io::Result<Box<dyn Read + Send>> {
        self.disk().open_at(path, at)
    }

    fn map(&self, path: &Path, len: usize) -> io::Result<Arc<Mapping>> {
        self.disk().map(path, len)
    }

    fn free_space(&self, folder: &Path) -> io::Result<u64> {
        self.disk().free_space(folder)
    }

    fn size(&self, path: &Path) -> io::Result<u64> {
        self.time("aof-fstat", |disk| disk.size(path))
    }

    fn truncate(&self, path: &Path, size: u64) -> io::Result<()> {
        self.disk().truncate(path, size)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.time("aof-rename", |disk| disk.rename(from, to))
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk().link(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.disk().remove(path)
    }

    fn list(&self, folder: &Path) -> io::Result<Vec<PathBuf>> {
        self.disk().list(folder)
    }

    fn create_folder(&self, path: &Path) -> io::Result<()> {
        self.disk().create_folder(path)
    }

    fn remove_folder(&self, path: &Path) -> io::Result<()> {
        self.disk().remove_folder(path)
    }

    fn sync_folder(&self, path: &Path) -> io::Result<()> {
        self.disk().sync_folder(path)
    }

    fn lock_files(&self, folder: &Path, name: &str) -> io::Result<Option<FilesLock>> {
        self.disk().lock_files(folder, name)
    }
}
