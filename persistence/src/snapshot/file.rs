//! File of a snapshot. It is written under a temporary name and renamed when it is complete and durable, so the previous
//! snapshot stays available until then.
//!
//! ```text
//! temp file: header, chunks .. ──> EOF, checksum ──> sync ──> rename ──> sync of the folder
//! ```

use std::io;
use std::path::PathBuf;

use super::header::Header;
use crate::disk::{Disk, DiskFile, folder_of};
use crate::rdb::crc64::crc64;
use crate::rdb::format::opcode;

/// Maximum number of unsynced bytes if `syncs_early` is set.
const SYNC_EVERY: usize = 4 << 20;

/// Names and options of a snapshot file.
#[derive(Clone, Debug)]
pub struct Target {
    /// Final name.
    pub path: PathBuf,
    /// Temporary name in the same folder.
    pub temp: PathBuf,
    /// True if a checksum is computed. Otherwise the file contains 0.
    pub has_checksum: bool,
    /// True if the file is synced repeatedly while it is written, which spreads the load on the disk.
    pub syncs_early: bool,
}

/// A snapshot file under construction. Dropping it deletes the temporary file.
pub struct SnapshotFile<'d> {
    disk: &'d dyn Disk,
    target: Target,
    file: Box<dyn DiskFile>,
    crc: u64,
    written: u64,
    unsynced: usize,
    is_done: bool,
}

impl<'d> SnapshotFile<'d> {
    /// Creates the file and writes the header.
    pub fn create(disk: &'d dyn Disk, target: Target, header: &Header) -> io::Result<Self> {
        let file = match disk.create(&target.temp) {
            // The append-only folder can be deleted while its server runs; the next rewrite creates it again.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                disk.create_folder(folder_of(&target.temp))?;
                disk.create(&target.temp)?
            }
            created => created?,
        };
        let mut file = SnapshotFile {
            disk,
            target,
            file,
            crc: 0,
            written: 0,
            unsynced: 0,
            is_done: false,
        };
        file.append(&header.bytes())?;
        Ok(file)
    }

    /// Appends the bytes of a chunk.
    pub fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.target.has_checksum {
            self.crc = crc64(self.crc, bytes);
        }
        self.file.write(bytes)?;
        self.written += bytes.len() as u64;
        self.unsynced += bytes.len();
        if self.target.syncs_early && self.unsynced >= SYNC_EVERY {
            self.unsynced = 0;
            self.file.sync()?;
        }
        Ok(())
    }

    /// Completes the file and renames it. Returns its size. Errors: the previous file stays in place, unless only the sync of
    /// the folder failed.
    pub fn finish(mut self) -> io::Result<u64> {
        let size = self.complete()?;
        self.publish().map(|()| size)
    }

    /// Ends and syncs the file under its temporary name. Returns its size.
    pub fn complete(&mut self) -> io::Result<u64> {
        self.append(&[opcode::EOF])?;
        let crc = self.crc.to_le_bytes();
        self.file.write(&crc)?;
        self.file.sync()?;
        Ok(self.written + crc.len() as u64)
    }

    /// Gives the file its final name, after [`SnapshotFile::complete`].
    pub fn publish(mut self) -> io::Result<()> {
        self.disk.rename(&self.target.temp, &self.target.path)?;
        self.is_done = true;
        self.disk.sync_folder(folder_of(&self.target.path))
    }
}

impl Drop for SnapshotFile<'_> {
    fn drop(&mut self) {
        if !self.is_done {
            // If this fails, the next snapshot overwrites the file.
            let _ = self.disk.remove(&self.target.temp);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::disk::{MemoryDisk, PowerCut};
    use crate::rdb::format::Version;

    const PATH: &str = "data/dump.rdb";
    const TEMP: &str = "data/temp-1.rdb";

    fn save(disk: &MemoryDisk, chunks: &[&[u8]]) -> io::Result<u64> {
        let target = Target {
            path: PATH.into(),
            temp: TEMP.into(),
            has_checksum: true,
            syncs_early: true,
        };
        let header = Header {
            version: Version::V10,
            aux: vec![("redis-bits", "64".to_owned())],
            functions: Vec::new(),
            indexes: Vec::new(),
            dictionaries: Default::default(),
            databases: Vec::new(),
        };
        let mut file = SnapshotFile::create(disk, target, &header)?;
        for chunk in chunks {
            file.append(chunk)?;
        }
        file.finish()
    }

    #[test]
    fn the_file_ends_with_a_checksum() {
        let disk = MemoryDisk::default();
        let size = save(&disk, &[b"\xfe\0", b"\0\x01k\x01v"]).expect("the disk has space");
        let bytes = disk.read(Path::new(PATH)).expect("it has its name");
        assert_eq!(bytes.len() as u64, size);
        assert!(bytes.starts_with(b"REDIS0010\xfa\x0aredis-bits\xc0\x40"));
        let (summed, crc) = bytes.split_at(bytes.len() - 8);
        assert_eq!(crc64(0, summed).to_le_bytes(), crc);
        assert_eq!(disk.names(), [Path::new(PATH)]);
    }

    #[test]
    fn a_power_cut_at_any_step_leaves_the_old_file_or_the_new_one() {
        let new = {
            let disk = MemoryDisk::default();
            save(&disk, &[b"one", b"two"]).expect("the disk has space");
            disk.read(Path::new(PATH)).expect("it has its name")
        };
        let (mut old_seen, mut new_seen) = (0, 0);
        for steps in 0..12 {
            for (names, bytes, torn) in
                [(0, 0, 0), (1, 5, 2), (2, 1000, 0), (3, 1000, 7), (9, 9, 9)]
            {
                let disk = MemoryDisk::default();
                disk.put(Path::new(PATH), b"old");
                disk.fail_after(Some(steps));
                let is_saved = save(&disk, &[b"one", b"two"]).is_ok();
                disk.cut_power(PowerCut { names, bytes, torn });
                let found = disk.read(Path::new(PATH)).expect("there is always a file");
                assert!(found == b"old" || found == new, "{steps}: {found:?}");
                assert!(!is_saved || found == new, "a reported snapshot is durable");
                old_seen += usize::from(found == b"old");
                new_seen += usize::from(found == new);
            }
        }
        assert!(old_seen > 0 && new_seen > 0);
    }

    #[test]
    fn a_failed_save_deletes_its_temporary_file() {
        for steps in 0..6 {
            let disk = MemoryDisk::default();
            disk.put(Path::new(PATH), b"old");
            disk.fail_after(Some(steps));
            assert!(save(&disk, &[b"one", b"two"]).is_err());
            assert_eq!(disk.read(Path::new(PATH)).as_deref(), Some(&b"old"[..]));
        }
    }
}
