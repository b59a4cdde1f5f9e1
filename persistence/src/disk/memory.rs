//! In-memory disk for tests, which can simulate power cuts and errors.
//!
//! It keeps two states: the one that programs see, and the durable one. After a power cut, [`PowerCut`] determines how much of
//! the difference survives: some of the name changes, in their order, and a part of each file's unsynced bytes, possibly with
//! garbage at the end.
//!
//! Folders exist implicitly as parts of names.

use data::ordered::OrderedMap;
use std::io::{self, Cursor, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::{
    Disk, DiskFile, FileStatus, FileTime, FilesLock, LocalDisk, LocalFile, LockedFile, Mapping,
};

/// Free space that the disk reports. It is small, so that files which are sized by it can be copied quickly.
const FREE_SPACE: u64 = 64 << 20;

/// Amount of unsynced changes that survive a power cut.
#[derive(Clone, Copy, Debug)]
pub struct PowerCut {
    /// Number of name changes since the last sync of their folder.
    pub names: usize,
    /// Number of unsynced bytes in each file.
    pub bytes: usize,
    /// Number of those bytes, counted from the end, that are garbage.
    pub torn: usize,
}

/// An in-memory disk. Clones share their content.
#[derive(Clone, Default)]
pub struct MemoryDisk(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// See [`MemoryDisk::delay_syncs`].
    sync_delay: Option<Arc<dyn Fn() + Send + Sync>>,
    files: Vec<Contents>,
    names: OrderedMap<PathBuf, usize>,
    safe_names: OrderedMap<PathBuf, usize>,
    /// Name changes since the last sync of their folders.
    pending: Vec<(PathBuf, Option<usize>)>,
    /// Number of further steps that succeed. `None` for no limit.
    steps_left: Option<usize>,
    steps: usize,
}

#[derive(Default)]
struct Contents {
    /// Readers share the bytes until the next change, as a journal is opened once for each of its segments.
    bytes: Arc<Vec<u8>>,
    synced: usize,
    /// Number of the step that has last changed the bytes.
    modified: usize,
    /// Content of a mapped file, in place of `bytes`. A power cut loses all of it.
    mapping: Option<Arc<Mapping>>,
}

impl Contents {
    fn shared(&self) -> Arc<Vec<u8>> {
        match &self.mapping {
            Some(mapping) => Arc::new(mapping.to_vec()),
            None => self.bytes.clone(),
        }
    }
}

/// The content that a file had when it was opened for reading.
#[derive(Debug)]
struct FileBytes(Arc<Vec<u8>>);

impl AsRef<[u8]> for FileBytes {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

struct OpenFile {
    disk: MemoryDisk,
    number: usize,
}

impl MemoryDisk {
    /// Calls `wait` before each sync of a file, so that other threads of a simulation can run meanwhile.
    pub fn delay_syncs(&self, wait: impl Fn() + Send + Sync + 'static) {
        self.state().sync_delay = Some(Arc::new(wait));
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn new_file(&self, path: &Path) -> io::Result<OpenFile> {
        let mut state = self.state();
        state.step()?;
        let number = state.add(Contents::default());
        state.rename(path, Some(number));
        let disk = self.clone();
        Ok(OpenFile { disk, number })
    }

    /// Content of a file, including unsynced bytes.
    pub fn read(&self, path: &Path) -> Option<Vec<u8>> {
        let state = self.state();
        let number = state.names.get(path)?;
        Some(Arc::unwrap_or_clone(state.files[*number].shared()))
    }

    /// Names of all files.
    pub fn names(&self) -> Vec<PathBuf> {
        self.state().names.keys().cloned().collect()
    }

    /// Creates a durable file.
    pub fn put(&self, path: &Path, bytes: &[u8]) {
        let mut state = self.state();
        let number = state.add(Contents {
            bytes: Arc::new(bytes.to_vec()),
            synced: bytes.len(),
            ..Contents::default()
        });
        state.names.insert(path.to_owned(), number);
        state.safe_names.insert(path.to_owned(), number);
    }

    /// An independent disk with the files that a kill of their writer would leave.
    pub fn after_kill(&self) -> MemoryDisk {
        let state = self.state();
        let mut copy = State {
            steps: state.steps,
            ..State::default()
        };
        for (name, number) in &state.names {
            let bytes = state.files[*number].shared();
            let number = copy.add(Contents {
                synced: bytes.len(),
                bytes,
                ..Contents::default()
            });
            copy.names.insert(name.clone(), number);
        }
        copy.safe_names = copy.names.clone();
        MemoryDisk(Arc::new(Mutex::new(copy)))
    }

    /// Number of steps so far. Each write, sync and name change is a step.
    pub fn steps(&self) -> usize {
        self.state().steps
    }

    /// Lets all steps fail after this number of further ones, as if the disk were full.
    pub fn fail_after(&self, steps: Option<usize>) {
        self.state().steps_left = steps;
    }

    /// Simulates a power cut and a restart.
    pub fn cut_power(&self, cut: PowerCut) {
        let mut state = self.state();
        let mut names = std::mem::take(&mut state.safe_names);
        for (name, number) in state.pending.drain(..).take(cut.names) {
            change(&mut names, name, number);
        }
        for file in &mut state.files {
            let kept = (file.bytes.len() - file.synced).min(cut.bytes);
            let bytes = Arc::make_mut(&mut file.bytes);
            bytes.truncate(file.synced + kept);
            let torn = bytes.iter_mut().rev().take(kept.min(cut.torn));
            torn.for_each(|byte| *byte = !*byte);
            file.synced = file.bytes.len();
            file.mapping = None;
        }
        state.safe_names = names.clone();
        state.names = names;
        state.steps_left = None;
    }
}

fn change(names: &mut OrderedMap<PathBuf, usize>, name: PathBuf, number: Option<usize>) {
    match number {
        Some(number) => names.insert(name, number),
        None => names.remove(&name),
    };
}

impl State {
    fn add(&mut self, mut contents: Contents) -> usize {
        contents.modified = self.steps;
        self.files.push(contents);
        self.files.len() - 1
    }

    fn step(&mut self) -> io::Result<()> {
        self.steps += 1;
        match &mut self.steps_left {
            Some(0) => Err(io::ErrorKind::StorageFull.into()),
            Some(left) => {
                *left -= 1;
                Ok(())
            }
            None => Ok(()),
        }
    }

    fn find(&self, path: &Path) -> io::Result<usize> {
        let number = self.names.get(path).copied();
        number.ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    /// Renames all files in a folder.
    fn rename_folder(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let inner = self.names.iter().filter_map(|(path, number)| {
            let rest = path.strip_prefix(from).ok()?;
            Some((path.clone(), to.join(rest), *number))
        });
        let inner: Vec<_> = inner.collect();
        if inner.is_empty() {
            return Err(io::ErrorKind::NotFound.into());
        }
        for (old, new, number) in inner {
            self.rename(&new, Some(number));
            self.rename(&old, None);
        }
        Ok(())
    }

    fn rename(&mut self, path: &Path, number: Option<usize>) {
        change(&mut self.names, path.to_owned(), number);
        self.pending.push((path.to_owned(), number));
    }
}

impl Disk for MemoryDisk {
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(self.new_file(path)?))
    }

    fn append(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let found = self.state().find(path);
        let Ok(number) = found else {
            return self.create(path);
        };
        let disk = self.clone();
        Ok(Box::new(OpenFile { disk, number }))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn Read + Send>> {
        self.open_at(path, 0)
    }

    fn open_at(&self, path: &Path, at: u64) -> io::Result<Box<dyn Read + Send>> {
        let state = self.state();
        let mut bytes = Cursor::new(FileBytes(state.files[state.find(path)?].shared()));
        bytes.set_position(at);
        Ok(Box::new(bytes))
    }

    fn map(&self, path: &Path, len: usize) -> io::Result<Arc<Mapping>> {
        let mut state = self.state();
        state.step()?;
        let mapping = Arc::new(Mapping::anonymous(len)?);
        let number = state.add(Contents {
            mapping: Some(mapping.clone()),
            ..Contents::default()
        });
        state.rename(path, Some(number));
        Ok(mapping)
    }

    fn free_space(&self, _: &Path) -> io::Result<u64> {
        Ok(FREE_SPACE)
    }

    fn size(&self, path: &Path) -> io::Result<u64> {
        let state = self.state();
        let file = &state.files[state.find(path)?];
        let len = file.mapping.as_ref().map(|mapping| mapping.size());
        Ok(len.unwrap_or(file.bytes.len()) as u64)
    }

    fn truncate(&self, path: &Path, size: u64) -> io::Result<()> {
        let (disk, number) = (self.clone(), self.state().find(path)?);
        OpenFile { disk, number }.truncate(size)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.step()?;
        let Ok(number) = state.find(from) else {
            return state.rename_folder(from, to);
        };
        // Adds the new name first: a power cut keeps both changes, none, or only the new name.
        state.rename(to, Some(number));
        state.rename(from, None);
        Ok(())
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.step()?;
        let number = state.find(from)?;
        state.rename(to, Some(number));
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.step()?;
        state.find(path)?;
        state.rename(path, None);
        Ok(())
    }

    fn list(&self, folder: &Path) -> io::Result<Vec<PathBuf>> {
        let state = self.state();
        if state.names.contains_key(folder) {
            return Err(io::ErrorKind::NotADirectory.into());
        }
        let inner = state.names.keys().filter_map(|path| {
            let first = path.strip_prefix(folder).ok()?.components().next()?;
            Some(folder.join(first))
        });
        let mut found: Vec<PathBuf> = inner.collect();
        found.dedup();
        match found.is_empty() {
            true => Err(io::ErrorKind::NotFound.into()),
            false => Ok(found),
        }
    }

    fn create_folder(&self, _: &Path) -> io::Result<()> {
        self.state().step()
    }

    fn remove_folder(&self, _: &Path) -> io::Result<()> {
        self.state().step()
    }

    fn sync_folder(&self, folder: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.step()?;
        let State {
            pending,
            safe_names,
            ..
        } = &mut *state;
        let is_in = |(name, _): &mut (PathBuf, _)| super::folder_of(name) == folder;
        for (name, number) in pending.extract_if(.., is_in) {
            change(safe_names, name, number);
        }
        Ok(())
    }

    fn lock_files(&self, _: &Path, _: &str) -> io::Result<Option<FilesLock>> {
        Ok(Some(FilesLock::unshared()))
    }
}

/// No other process uses this disk, so all its locks are free.
impl LocalDisk for MemoryDisk {
    fn status(&self, path: &Path) -> io::Result<FileStatus> {
        let state = self.state();
        let number = state.find(path)?;
        Ok(FileStatus {
            is_file: true,
            inode: number as u64,
            links: state.names.values().filter(|it| **it == number).count() as u64,
            modified: FileTime {
                seconds: 0,
                nanos: state.files[number].modified as i64,
            },
        })
    }

    fn check_writable(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn create_private(&self, path: &Path, _: &Path) -> io::Result<Box<dyn LocalFile>> {
        if self.state().find(path).is_ok() {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        Ok(Box::new(self.new_file(path)?))
    }

    fn lock_file(&self, path: &Path) -> io::Result<Option<Box<dyn LockedFile>>> {
        let found = self.state().find(path);
        let number = found.or_else(|_| self.new_file(path).map(|file| file.number))?;
        let disk = self.clone();
        Box::new(OpenFile { disk, number }).lock().map(Some)
    }
}

impl LocalFile for OpenFile {
    fn sync_with_metadata(&mut self) -> io::Result<()> {
        self.sync()
    }

    fn lock(self: Box<Self>) -> io::Result<Box<dyn LockedFile>> {
        let bytes = self.disk.state().files[self.number].shared();
        Ok(Box::new(Cursor::new(FileBytes(bytes))))
    }
}

impl DiskFile for OpenFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        let mut state = self.disk.state();
        state.step()?;
        state.files[self.number].modified = state.steps;
        Arc::make_mut(&mut state.files[self.number].bytes).extend_from_slice(bytes);
        Ok(())
    }

    fn truncate(&mut self, size: u64) -> io::Result<()> {
        let mut state = self.disk.state();
        state.step()?;
        let file = &mut state.files[self.number];
        Arc::make_mut(&mut file.bytes).truncate(size as usize);
        file.synced = file.synced.min(size as usize);
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        let delay = self.disk.state().sync_delay.clone();
        if let Some(wait) = delay {
            wait();
        }
        let mut state = self.disk.state();
        state.step()?;
        let file = &mut state.files[self.number];
        file.synced = file.bytes.len();
        Ok(())
    }

    fn second_handle(&self) -> io::Result<Box<dyn DiskFile>> {
        let (disk, number) = (self.disk.clone(), self.number);
        Ok(Box::new(OpenFile { disk, number }))
    }
}
