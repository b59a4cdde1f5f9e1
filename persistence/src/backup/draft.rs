//! Creates a folder of files atomically: a backup, or a data folder restored from one.
//!
//! ```text
//!   .unfinished-NAME/  files ─> each synced ─> folders synced ─> renamed to NAME/ ─> parent folder synced
//! ```
//!
//! An empty folder that exists already may be a mount point, and has its owner and mode. It stays: the draft is made in it, and
//! its entries are moved up at the end.
//!
//! An object store can't rename. There a draft has its final name from the start, and its last file, the inventory, makes it a backup.
//!
//! Invariant: on a file system, a folder or file with its final name is complete. Dropping an unfinished draft deletes it.

use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

use super::checksum::{Summing, blocks};
use super::claim::{Claim, UNFINISHED, lock_path, unfinished_beside};
use super::inventory::Kept;
use crate::disk::{Disk, DiskFile, RealDisk, folder_of};

/// A folder under construction.
pub struct Draft<'d> {
    disk: &'d dyn Disk,
    /// Temporary and final path.
    temp: PathBuf,
    target: PathBuf,
    /// Subfolders.
    folders: Vec<PathBuf>,
    files: Vec<Kept>,
    /// File that reserves disk space for the last small files, see [`Draft::reserve`].
    reserve: Option<PathBuf>,
    /// Keeps other tools away from the temporary folder. None on a disk that no other process can access.
    claim: Option<Claim>,
    is_done: bool,
}

/// Size of the reserved space in bytes, several times that of a manifest and an inventory.
const RESERVED: usize = 64 << 10;

/// A file under construction.
pub struct DraftFile {
    file: Box<dyn DiskFile>,
    path: PathBuf,
    name: String,
    summing: Summing,
}

/// The temporary folder for `target`. Creates the parent folder if necessary. Errors: `target` exists, and is no empty folder.
fn temporary_folder(disk: &dyn Disk, target: &Path) -> io::Result<PathBuf> {
    // A new file system has lost+found at its root. The others are those of a draft and its claim.
    let ignored = ["lost+found", UNFINISHED, &format!("{UNFINISHED}.lock")];
    let is_ignored = |entry: &PathBuf| ignored.iter().any(|name| entry.ends_with(name));
    match disk.list(target) {
        Ok(entries) if entries.iter().all(is_ignored) => Ok(target.join(UNFINISHED)),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            let temp = unfinished_beside(target)?;
            disk.create_folder(folder_of(target))?;
            Ok(temp)
        }
        Err(error) if error.kind() != ErrorKind::NotADirectory => Err(error),
        _ => Err(ErrorKind::AlreadyExists.into()),
    }
}

impl Draft<'static> {
    /// As [`Draft::begin`], on the machine's file system, where other tools may run or may have been killed.
    ///
    /// # Errors
    /// Also `ResourceBusy`, if a running tool writes to `target`.
    pub fn claim(target: &Path) -> io::Result<Self> {
        let above_target = folder_of(target).ancestors();
        let is_missing = |folder: &&Path| !folder.as_os_str().is_empty() && !folder.exists();
        let missing = Vec::from_iter(above_target.take_while(is_missing));
        if let Some(above) = folder_of(target).parent() {
            std::fs::create_dir_all(above)?;
        }
        let inside = target.join(UNFINISHED);
        let temp = match inside.exists() || lock_path(&inside).exists() {
            // A killed tool may have moved a part of its files up, so that `target` is not empty.
            true => inside,
            false => temporary_folder(&RealDisk, target)?,
        };
        let claim = Claim::take(&temp)?;
        let mut draft = Draft::begin(&RealDisk, target)?;
        draft.claim = Some(claim);
        // A power cut could otherwise take away a new directory, with the finished draft in it.
        for folder in missing {
            RealDisk.sync_folder(folder_of(folder))?;
        }
        Ok(draft)
    }
}

impl<'d> Draft<'d> {
    /// Creates the temporary folder for `target`, and the parent folder if necessary. Errors: `target` exists, and is no empty
    /// folder.
    pub fn begin(disk: &'d dyn Disk, target: &Path) -> io::Result<Draft<'d>> {
        let temp = temporary_folder(disk, target)?;
        disk.create_folder(&temp)?;
        let mut draft = Draft::in_place(disk, target);
        draft.temp = temp;
        Ok(draft)
    }

    /// A draft in an object store. The caller has made sure that no other tool writes to `target`.
    pub fn in_place(disk: &'d dyn Disk, target: &Path) -> Draft<'d> {
        Draft {
            disk,
            temp: target.to_owned(),
            target: target.to_owned(),
            folders: Vec::new(),
            files: Vec::new(),
            reserve: None,
            claim: None,
            is_done: false,
        }
    }

    fn is_in_place(&self) -> bool {
        self.temp == self.target
    }

    /// The disk that has the folder.
    pub fn disk(&self) -> &'d dyn Disk {
        self.disk
    }

    /// Reserves disk space, so that a draft can still be finished after a long file has filled the disk. The space must be
    /// released with [`Draft::release_reserve`] before the last small files are written.
    pub fn reserve(&mut self) -> io::Result<()> {
        let path = self.temp.join("reserve");
        let mut file = self.disk.create(&path)?;
        self.reserve = Some(path);
        file.write(&[0; RESERVED])?;
        file.sync()
    }

    /// Releases the reserved space.
    pub fn release_reserve(&mut self) -> io::Result<()> {
        match self.reserve.take() {
            Some(path) => self.disk.remove(&path),
            None => Ok(()),
        }
    }

    /// Temporary path.
    pub fn folder(&self) -> &Path {
        &self.temp
    }

    /// Completed files.
    pub fn files(&self) -> &[Kept] {
        &self.files
    }

    /// Creates the file `name`, which may be in a subfolder.
    pub fn create(&mut self, name: &str) -> io::Result<DraftFile> {
        let path = self.temp.join(name);
        let folder = folder_of(&path).to_owned();
        if folder != self.temp && !self.folders.contains(&folder) {
            self.disk.create_folder(&folder)?;
            self.folders.push(folder);
        }
        Ok(DraftFile {
            file: self.disk.create(&path)?,
            path,
            name: name.to_owned(),
            summing: Summing::default(),
        })
    }

    /// Syncs a file and adds it to the completed ones.
    pub fn keep(&mut self, mut file: DraftFile) -> io::Result<()> {
        file.file.close()?;
        self.files.push(Kept {
            name: file.name,
            bytes: file.summing.bytes(),
            checksum: file.summing.finish(),
        });
        Ok(())
    }

    /// After a failed write: completes the file with the data of all successful writes.
    pub fn keep_whole_writes(&mut self, file: DraftFile) -> io::Result<()> {
        // A failed write adds nothing to an object.
        if !self.is_in_place() {
            self.disk.truncate(&file.path, file.bytes())?;
        }
        self.keep(file)
    }

    /// Removes the last completed file. Returns its description, and a reader by which it can be read once more.
    pub fn take_last(&mut self) -> io::Result<(Kept, Box<dyn Read + Send>)> {
        let kept = self.files.pop().ok_or(ErrorKind::NotFound)?;
        let path = self.temp.join(&kept.name);
        let reader = self.disk.open(&path)?;
        // An object can't be read after its deletion. It stays until its successor is closed.
        if !self.is_in_place() {
            self.disk.remove(&path)?;
        }
        Ok((kept, reader))
    }

    /// Writes a file with this content.
    pub fn write(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let mut file = self.create(name)?;
        file.write(bytes)?;
        self.keep(file)
    }

    /// Copies `source` to its end. Calls `progress` with the number of bytes written so far.
    pub fn copy(
        &mut self,
        name: &str,
        source: &mut dyn Read,
        progress: &mut dyn FnMut(u64),
    ) -> io::Result<()> {
        let mut file = self.create(name)?;
        blocks(source, |block| {
            file.write(block)?;
            progress(file.bytes());
            Ok(())
        })?;
        self.keep(file)
    }

    /// Syncs the folder and gives it its final name.
    pub fn finish(mut self) -> io::Result<PathBuf> {
        self.release_reserve()?;
        for folder in &self.folders {
            self.disk.sync_folder(folder)?;
        }
        self.disk.sync_folder(&self.temp)?;
        match self.temp.parent() == Some(&self.target) {
            _ if self.is_in_place() => {}
            true => self.move_up()?,
            false => self.disk.rename(&self.temp, &self.target)?,
        }
        self.is_done = true;
        self.disk.sync_folder(folder_of(&self.temp))?;
        Ok(self.target.clone())
    }

    fn move_up(&self) -> io::Result<()> {
        if let Some(claim) = &self.claim {
            claim.begin_moving_up()?;
        }
        for entry in self.disk.list(&self.temp)? {
            let name = entry.file_name().ok_or(ErrorKind::InvalidFilename)?;
            self.disk.rename(&entry, &self.target.join(name))?;
        }
        self.disk.remove_folder(&self.temp)
    }
}

impl DraftFile {
    /// Appends bytes.
    pub fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write(bytes)?;
        self.summing.add(bytes);
        Ok(())
    }

    /// Syncs the file.
    pub fn sync(&mut self) -> io::Result<()> {
        self.file.sync()
    }

    /// Size in bytes.
    pub fn bytes(&self) -> u64 {
        self.summing.bytes()
    }
}

impl Drop for Draft<'_> {
    fn drop(&mut self) {
        if self.is_done {
            return;
        }
        // The store may have taken an inventory without confirming it. Then its files must stay.
        if self.is_in_place() && self.disk.remove(&self.temp.join(super::INVENTORY)).is_err() {
            return;
        }
        // The claim, or a later one, deletes what remains after an error.
        for folder in self.folders.iter().chain([&self.temp]) {
            for path in self.disk.list(folder).unwrap_or_default() {
                let _ = self.disk.remove(&path);
            }
        }
        for folder in self.folders.iter().chain([&self.temp]) {
            let _ = self.disk.remove_folder(folder);
        }
    }
}

impl io::Write for DraftFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        DraftFile::write(self, bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
