//! Appends the log to the last increment of the append-only folder, and replaces old files by a new base after a rewrite.
//!
//! ```text
//!   rewrite      ..incr.3 │ mark: incr.4 is listed ──> base.2 is written ──> lists base.2 and incr.4, deletes the others
//!   enabled      mark: an unlisted increment ──> base.2 is written ──> lists base.2 and incr.4, deletes all others
//! ```
//!
//! Invariants:
//! - The file contains complete batches: the rest of a failed batch is cut off before the next attempt.
//! - The listed files always lead to a state that the shards were in, even after a power cut.
//! - The exception is a failed sync. Linux reports it once and forgets the pages, so later syncs succeed without them. Only a base
//!   that was cut after that file mends the folder, see [`Appender::needs_base`].

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::folder::{Folder, FolderFault, Marker};
use super::manifest::Manifest;
use crate::disk::{Disk, DiskFile};

/// The increment to which the log is appended.
struct Current {
    /// Number of the opened file. Distinguishes it from earlier and later files of the same name.
    number: u64,
    path: PathBuf,
    file: Box<dyn DiskFile>,
    size: u64,
    /// Number of bytes that survive a power cut.
    synced: u64,
    /// True if a failed write may have left bytes after `size`.
    is_torn: bool,
}

/// A second handle of the current file, to sync it on another thread during further writes.
pub struct SeparateSync {
    file: Box<dyn DiskFile>,
    number: u64,
    size: u64,
}

impl SeparateSync {
    /// Syncs all data that was appended before this value was created. Blocks.
    ///
    /// # Errors
    /// Those of the disk.
    pub fn run(&mut self) -> io::Result<()> {
        self.file.sync()
    }
}

/// Writer of the append-only folder.
pub struct Appender {
    disk: Arc<dyn Disk>,
    folder: Folder,
    manifest: Manifest,
    current: Option<Current>,
    /// Number of files opened so far.
    opened: u64,
    /// True if the current increment is not listed yet.
    is_apart: bool,
    /// True if history files are kept.
    keeps_history: bool,
    /// Size of the listed files before the current one, in bytes.
    before: u64,
    /// Number of the last file whose sync has failed, until a base replaces that file.
    failed_file: Option<u64>,
}

impl Appender {
    /// Creates an appender for a folder with this manifest. An increment must be opened or begun before the first write.
    pub fn new(disk: Arc<dyn Disk>, folder: Folder, manifest: Manifest) -> Self {
        Appender {
            disk,
            folder,
            manifest,
            current: None,
            opened: 0,
            is_apart: false,
            keeps_history: false,
            before: 0,
            failed_file: None,
        }
    }

    /// Sets whether obsolete files are kept. If not, deletes those that were kept.
    pub fn keep_history(&mut self, keeps: bool) {
        self.keeps_history = keeps;
        if !keeps {
            // Files that cannot be deleted now are deleted after the next rewrite.
            let _ = self.folder.forget_history(&*self.disk, &mut self.manifest);
        }
    }

    /// Restarts the numbering of files, as if the folder had just been opened.
    pub fn count_anew(&mut self) {
        self.manifest.count_anew();
    }

    /// Reads the manifest again, as another server may have used the folder while it was closed.
    pub fn reread_manifest(&mut self) -> io::Result<()> {
        match self.folder.read_manifest(&*self.disk) {
            Ok(Some(found)) if !found.files().eq(self.manifest.files()) => self.manifest = found,
            Err(FolderFault::Disk(_, error)) => return Err(error),
            // The next base replaces a missing or damaged one.
            Ok(_) | Err(FolderFault::Manifest(_)) => {}
        }
        Ok(())
    }

    /// The folder.
    pub fn folder(&self) -> &Folder {
        &self.folder
    }

    /// The manifest.
    pub fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// True if there is a file to append to.
    pub fn is_open(&self) -> bool {
        self.current.is_some()
    }

    /// True if the current increment is not listed yet.
    pub fn is_apart(&self) -> bool {
        self.is_apart
    }

    /// Size of all listed files in bytes.
    pub fn size(&self) -> u64 {
        self.before + self.current.as_ref().map_or(0, |current| current.size)
    }

    /// Path of the current file and its size in bytes.
    pub fn position(&self) -> Option<(&Path, u64)> {
        let current = self.current.as_ref()?;
        Some((&current.path, current.size))
    }

    /// Name of the current increment and its size in bytes, if it is listed.
    pub fn listed_position(&self) -> Option<(&str, u64)> {
        let current = self.current.as_ref().filter(|_| !self.is_apart)?;
        Some((&self.manifest.increments.last()?.name, current.size))
    }

    /// Number of bytes that a power cut could lose.
    pub fn unsynced(&self) -> u64 {
        let Some(current) = &self.current else {
            return 0;
        };
        debug_assert!(
            current.synced <= current.size,
            "only written bytes are synced"
        );
        current.size - current.synced
    }

    /// True if the disk may lack a part of the files. Nothing that is appended is durable then, whatever later syncs report.
    pub fn needs_base(&self) -> bool {
        self.failed_file.is_some()
    }

    /// Opens the last listed increment, or creates a first one. Returns its name, and true if it is new.
    pub fn open(&mut self) -> io::Result<(String, bool)> {
        let opened = self.open_last()?;
        if self.folder.has_marker(&*self.disk, Marker::FailedSync) {
            self.failed_file = Some(self.opened);
        }
        Ok(opened)
    }

    fn open_last(&mut self) -> io::Result<(String, bool)> {
        let Some(last) = self.manifest.increments.last() else {
            return self.begin().map(|name| (name, true));
        };
        let (name, path) = (last.name.clone(), self.folder.file(&last.name));
        let file = self.disk.append(&path)?;
        let size = self.disk.size(&path)?;
        self.current = Some(Current {
            number: self.next_number(),
            path,
            file,
            size,
            synced: size,
            is_torn: false,
        });
        self.before = self.size_of_listed() - size;
        Ok((name, false))
    }

    fn size_of_listed(&self) -> u64 {
        let files = self.manifest.files();
        files
            .map(|file| self.disk.size(&self.folder.file(&file.name)).unwrap_or(0))
            .sum()
    }

    /// Creates a new increment and lists it. Returns its name.
    pub fn begin(&mut self) -> io::Result<String> {
        if self.current.is_none() {
            self.folder.create(&*self.disk)?;
        }
        self.sync()?;
        let number = self.manifest.next_increment();
        let name = self.folder.increment_name(number);
        let current = self.create(&name)?;
        let mut manifest = self.manifest.clone();
        manifest.push_increment(name.clone(), number);
        self.folder.write_manifest(&*self.disk, &manifest)?;
        self.manifest = manifest;
        self.before = self.size_of_listed();
        self.current = Some(current);
        Ok(name)
    }

    /// Creates an increment that is listed only together with its base. Until then the listed files stay as they are. Returns
    /// its temporary name.
    pub fn begin_apart(&mut self) -> io::Result<String> {
        self.folder.create(&*self.disk)?;
        let name = self.folder.unlisted_name();
        self.current = Some(self.create(&name)?);
        self.is_apart = true;
        self.before = 0;
        Ok(name)
    }

    fn next_number(&mut self) -> u64 {
        self.opened += 1;
        self.opened
    }

    fn create(&mut self, name: &str) -> io::Result<Current> {
        let path = self.folder.file(name);
        Ok(Current {
            number: self.next_number(),
            file: self.disk.create(&path)?,
            path,
            size: 0,
            synced: 0,
            is_torn: false,
        })
    }

    /// Appends `bytes`. Errors: those of the disk. None of the bytes count then.
    pub fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.append_slices(&mut [io::IoSlice::new(bytes)])
    }

    /// As [`Appender::append`], for bytes that lie in several places.
    pub fn append_slices(&mut self, slices: &mut [io::IoSlice<'_>]) -> io::Result<()> {
        let len: usize = slices.iter().map(|slice| slice.len()).sum();
        let Some(current) = &mut self.current else {
            return Err(io::Error::other("no file is open"));
        };
        if current.is_torn {
            current.file.truncate(current.size)?;
            current.is_torn = false;
        }
        if let Err(error) = current.file.write_slices(slices) {
            current.is_torn = true;
            return Err(error);
        }
        current.size += len as u64;
        Ok(())
    }

    /// Syncs all appended data.
    pub fn sync(&mut self) -> io::Result<()> {
        match &mut self.current {
            Some(current) if current.synced < current.size => {
                if let Err(error) = current.file.sync() {
                    let number = current.number;
                    self.note_failed_file(number);
                    return Err(error);
                }
                current.synced = current.size;
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Returns a handle that syncs all data appended so far on another thread. `None` if everything is synced.
    ///
    /// # Errors
    /// The system cannot open a second handle of the file.
    pub fn separate_sync(&self) -> io::Result<Option<SeparateSync>> {
        let Some(current) = self.current.as_ref().filter(|_| self.unsynced() > 0) else {
            return Ok(None);
        };
        Ok(Some(SeparateSync {
            file: current.file.second_handle()?,
            number: current.number,
            size: current.size,
        }))
    }

    /// Records a failed [`SeparateSync`].
    pub fn note_failed_sync(&mut self, sync: &SeparateSync) {
        self.note_failed_file(sync.number);
    }

    fn note_failed_file(&mut self, number: u64) {
        self.failed_file = self.failed_file.max(Some(number));
        // The next process would read the lost pages from the cache, and append behind them. For that process the marker need not
        // reach the disk, and the caller reports that the disk fails.
        let _ = self.folder.set_marker(&*self.disk, Marker::FailedSync);
    }

    /// Records a successful [`SeparateSync`]. Has no effect if a new file was begun since.
    pub fn note_synced(&mut self, sync: &SeparateSync) {
        if let Some(current) = &mut self.current
            && current.number == sync.number
        {
            current.synced = current.synced.max(sync.size.min(current.size));
        }
    }

    /// Lists the complete and synced base at `temp` together with the increment that continues it. Returns both names. All
    /// files listed before become history, and are deleted unless they are kept.
    pub fn adopt_base(&mut self, temp: &Path, is_snapshot: bool) -> io::Result<(String, String)> {
        self.sync()?;
        if self.manifest.files().next().is_none() {
            self.folder.prepare_first_manifest(&*self.disk)?;
        }
        let mut manifest = self.manifest.clone();
        let number = manifest.next_base();
        let base = self.folder.base_name(number, is_snapshot);
        self.disk.rename(temp, &self.folder.file(&base))?;
        let goes_on = !self.is_apart && self.current.is_some();
        manifest.replace_base(base.clone(), number, usize::from(goes_on));
        if self.is_apart {
            let number = manifest.next_increment();
            let name = self.folder.increment_name(number);
            let path = self.folder.file(&name);
            self.disk
                .rename(&self.folder.file(&self.folder.unlisted_name()), &path)?;
            if let Some(current) = &mut self.current {
                current.path = path;
            }
            manifest.push_increment(name, number);
        }
        self.disk.sync_folder(self.folder.path())?;
        self.folder.write_manifest(&*self.disk, &manifest)?;
        self.is_apart = false;
        self.manifest = manifest;
        let kept_file = self.current.as_ref().map(|current| current.number);
        self.failed_file
            .take_if(|failed| Some(*failed) != kept_file);
        if !self.needs_base() {
            // A marker that stays only costs a rewrite after the next start.
            let _ = self.folder.remove_marker(&*self.disk, Marker::FailedSync);
        }
        self.keep_history(self.keeps_history);
        let increment = self.manifest.increments.last();
        let increment = increment.map_or_else(String::new, |file| file.name.clone());
        self.before =
            self.size_of_listed() - self.current.as_ref().map_or(0, |current| current.size);
        Ok((base, increment))
    }

    /// Syncs and closes the file. Closes it even if the sync fails.
    pub fn close(&mut self) -> io::Result<()> {
        let result = self.sync();
        self.current = None;
        if std::mem::take(&mut self.is_apart) {
            let _ = self
                .disk
                .remove(&self.folder.file(&self.folder.unlisted_name()));
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::{MemoryDisk, PowerCut};
    use std::io::Read;

    fn folder() -> Folder {
        Folder::new("appendonlydir", "appendonly.aof")
    }

    /// Content of all listed files, as a server would read it. `None` without a manifest.
    fn found(disk: &MemoryDisk) -> Option<String> {
        let manifest = folder().read_manifest(disk).expect("the data is valid")?;
        let mut text = String::new();
        for file in manifest.files() {
            let path = folder().file(&file.name);
            let mut reader = disk.open(&path).expect("what is listed is there");
            let mut bytes = Vec::new();
            reader.read_to_end(&mut bytes).expect("it can be read");
            text.push_str(&String::from_utf8_lossy(&bytes));
        }
        Some(text)
    }

    fn write_base(disk: &MemoryDisk, text: &str) -> io::Result<PathBuf> {
        let path = folder().file("temp-base");
        let mut file = disk.create(&path)?;
        file.write(text.as_bytes())?;
        file.sync()?;
        Ok(path)
    }

    /// Enables the log, appends, rewrites, and appends again. Each step adds a letter to the state. Calls `safe` with each
    /// state that must survive a power cut.
    fn live(disk: &Arc<MemoryDisk>, mut safe: impl FnMut(&str)) -> io::Result<()> {
        let mut appender = Appender::new(disk.clone(), folder(), Manifest::default());
        appender.begin_apart()?;
        appender.append(b"b")?;
        let base = write_base(disk, "a")?;
        appender.adopt_base(&base, true)?;
        safe("ab");
        appender.append(b"c")?;
        appender.sync()?;
        safe("abc");
        appender.begin()?;
        appender.append(b"d")?;
        appender.sync()?;
        safe("abcd");
        let base = write_base(disk, "abc")?;
        appender.adopt_base(&base, true)?;
        safe("abcd");
        appender.append(b"e")?;
        appender.sync()?;
        safe("abcde");
        appender.close()
    }

    #[test]
    fn base_and_increments_have_the_names_of_redis() {
        let disk = Arc::new(MemoryDisk::default());
        live(&disk, |_| {}).expect("the disk works");
        let manifest = folder()
            .read_manifest(&*disk)
            .expect("the data is valid")
            .expect("it exists");
        let names: Vec<&str> = manifest.files().map(|file| file.name.as_str()).collect();
        assert_eq!(
            names,
            ["appendonly.aof.2.base.rdb", "appendonly.aof.2.incr.aof"]
        );
        assert_eq!(
            disk.names().len(),
            3,
            "all other files are deleted: {:?}",
            disk.names()
        );
    }

    #[test]
    fn history_files_stay_while_they_are_kept() {
        let disk = Arc::new(MemoryDisk::default());
        let mut appender = Appender::new(disk.clone(), folder(), Manifest::default());
        appender.keep_history(true);
        for number in 1..4 {
            appender.begin().expect("the disk works");
            let base = write_base(&disk, "a").expect("the disk works");
            appender.adopt_base(&base, true).expect("the disk works");
            assert_eq!(disk.names().len(), 1 + 2 * number, "{:?}", disk.names());
        }
        // Without an increment, the numbering restarts, and a history file has the same name as a new one.
        appender.close().expect("the disk works");
        let base = write_base(&disk, "a").expect("the disk works");
        appender.adopt_base(&base, true).expect("the disk works");
        appender.count_anew();
        appender.begin().expect("the disk works");
        appender.append(b"b").expect("the disk works");
        appender.keep_history(false);
        assert_eq!(disk.names().len(), 3, "{:?}", disk.names());
        assert_eq!(found(&disk).as_deref(), Some("ab"));
    }

    #[test]
    fn a_power_cut_at_any_step_leaves_a_valid_state() {
        let cuts = [(0, 0, 0), (1, 5, 2), (2, 1000, 0), (3, 1000, 7), (9, 9, 9)];
        for steps in 0..64 {
            for (names, bytes, torn) in cuts {
                let disk = Arc::new(MemoryDisk::default());
                disk.create_folder(Path::new("appendonlydir"))
                    .expect("it can be made");
                disk.fail_after(Some(steps));
                let mut last_safe = String::new();
                let _ = live(&disk, |state| last_safe = state.to_owned());
                disk.cut_power(PowerCut { names, bytes, torn });
                let Some(found) = found(&disk) else {
                    assert_eq!(
                        (&*last_safe, folder().find_orphan(&*disk)),
                        ("", None),
                        "{steps}"
                    );
                    disk.fail_after(None);
                    live(&disk, |_| {}).expect("the next start begins anew");
                    assert_eq!(found(&disk).as_deref(), Some("abcde"));
                    disk.remove(&folder().manifest_path()).expect("it exists");
                    assert!(folder().find_orphan(&*disk).is_some());
                    continue;
                };
                // Unsynced bytes at the end may be damaged.
                let found = found.trim_end_matches(|char: char| !char.is_ascii_lowercase());
                assert!("abcde".starts_with(found), "{steps}: {found}");
                assert!(
                    found.len() >= last_safe.len(),
                    "{steps}: {found} after {last_safe}"
                );
            }
        }
    }

    #[test]
    fn a_separate_sync_covers_the_data_appended_before_it() {
        let disk = Arc::new(MemoryDisk::default());
        let mut appender = Appender::new(disk, folder(), Manifest::default());
        appender.open().expect("the disk works");
        appender.append(b"one").expect("the disk works");
        let mut sync = appender
            .separate_sync()
            .expect("there are handles")
            .expect("there is something to sync");
        appender.append(b"three").expect("the disk works");
        sync.run().expect("the disk works");
        appender.note_synced(&sync);
        assert_eq!(appender.unsynced(), 5);
        // A sync of the previous file does not count for the next one.
        appender.begin().expect("the disk works");
        appender.append(b"four").expect("the disk works");
        appender.note_synced(&sync);
        assert_eq!(appender.unsynced(), 4);
    }

    #[test]
    fn a_failed_batch_leaves_no_bytes() {
        let disk = Arc::new(MemoryDisk::default());
        let mut appender = Appender::new(disk.clone(), folder(), Manifest::default());
        let (name, is_new) = appender.open().expect("the disk works");
        assert!(is_new);
        appender.append(b"one").expect("the disk works");
        disk.fail_after(Some(0));
        assert!(appender.append(b"two").is_err());
        disk.fail_after(None);
        // After CONFIG SET dir, too, its path does not lead to the file any more.
        let path = PathBuf::from("moved");
        disk.rename(&folder().file(&name), &path)
            .expect("it exists");
        appender.append(b"three").expect("the disk works again");
        assert_eq!(disk.read(&path).as_deref(), Some(&b"onethree"[..]));
        assert_eq!(appender.size(), 8);
    }
}
