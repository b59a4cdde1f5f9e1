//! The files in `tier-dir`. They have no names, so even a killed server leaves nothing behind.

use config::Settings;
use engine::tier::{Buffer, TierFile};
use persistence::disk::overwrite_in_place;
use rustix::fs::{AtFlags, FallocateFlags, Mode, OFlags, StatxFlags};
use std::fs::File;
use std::io;
use std::io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

/// Bytes of the smallest and of the largest unit of direct I/O that the tier can use.
const SECTOR: usize = 512;
const PAGE: usize = 4096;

/// The place of a partition's cold values.
#[derive(Clone)]
pub struct PartitionFile {
    /// The bytes, as the threads of the pool read and write them.
    pub contents: Arc<dyn TierFile>,
    /// The same contents, if the kernel can read them without a thread of ours.
    pub on_disk: Option<Arc<DiskFile>>,
}

impl From<Arc<dyn TierFile>> for PartitionFile {
    fn from(contents: Arc<dyn TierFile>) -> Self {
        PartitionFile {
            contents,
            on_disk: None,
        }
    }
}

/// The file of one partition.
pub struct DiskFile {
    /// The open file, which has no name.
    pub file: Arc<File>,
    /// False if the file system refuses direct I/O.
    pub is_direct: bool,
    alignment: usize,
}

/// Creates a file for each partition; none without `tier-dir`. Errors: a line for the operator.
pub fn create_all(settings: &Settings, partitions: u16) -> Result<Vec<PartitionFile>, String> {
    if let Some((_, why)) = settings.conflict_with_tier() {
        return Err(format!("Can't start: {why}"));
    }
    let Some(folder) = &settings.tier.dir else {
        return Ok(Vec::new());
    };
    let files = (0..partitions)
        .map(|_| DiskFile::create(folder.as_path()).map(Arc::new))
        .collect::<io::Result<Vec<_>>>();
    let files =
        files.map_err(|error| format!("Can't create a file in tier-dir '{folder}': {error}"))?;
    let most = settings.tier_max_bytes();
    tracing::info!(file = %folder, "Rarely used values move to '{folder}', which may take {most} bytes");
    if let Ok(system) = rustix::fs::statfs(folder.as_path()) {
        let free = system
            .f_bavail
            .saturating_mul(system.f_bsize.unsigned_abs());
        if system.f_type == libc::TMPFS_MAGIC {
            tracing::warn!(file = %folder, "tier-dir is on a tmpfs, so its values still take memory");
        } else if free < most {
            tracing::warn!(
                file = %folder, "The disk of tier-dir has only {free} bytes free. Lower tier-max-size, or it may become full"
            );
        }
    }
    if files.iter().any(|file| !file.is_direct) {
        tracing::warn!(
            file = %folder, "The file system of tier-dir refuses direct I/O, so the system caches cold values outside maxmemory"
        );
    }
    let partition_file = |file: Arc<DiskFile>| PartitionFile {
        contents: file.clone(),
        on_disk: Some(file),
    };
    Ok(files.into_iter().map(partition_file).collect())
}

fn open_nameless(folder: &Path) -> io::Result<OwnedFd> {
    let (flags, mode) = (
        OFlags::RDWR | OFlags::CLOEXEC | OFlags::EXCL,
        Mode::RUSR | Mode::WUSR,
    );
    match rustix::fs::open(folder, flags | OFlags::TMPFILE, mode) {
        Err(rustix::io::Errno::OPNOTSUPP) => {
            let path = folder.join(format!("tier-{}", runtime::host::process_id()));
            let file = rustix::fs::open(&path, flags | OFlags::CREATE, mode)?;
            std::fs::remove_file(path).map(|()| file)
        }
        opened => Ok(opened?),
    }
}

/// The alignment in bytes with which I/O on `file` bypasses the page cache. None if the tier can't meet it. A trial would not
/// tell, as some file systems serve a direct read that is too small from the cache.
fn direct_alignment(file: &File) -> Option<usize> {
    let status = rustix::fs::statx(file, "", AtFlags::EMPTY_PATH, StatxFlags::DIOALIGN).ok();
    let needed = match status.filter(|status| status.stx_mask & StatxFlags::DIOALIGN.bits() != 0) {
        Some(status) => status.stx_dio_offset_align as usize,
        None => match rustix::fs::fstatfs(file) {
            Ok(system) if system.f_type == libc::BTRFS_SUPER_MAGIC => system.f_bsize as usize,
            _ => PAGE,
        },
    };
    // The kernel reports 0 for a file without direct I/O.
    (1..=PAGE).contains(&needed).then(|| needed.max(SECTOR))
}

impl DiskFile {
    fn create(folder: &Path) -> io::Result<DiskFile> {
        let file = File::from(open_nameless(folder)?);
        overwrite_in_place(&file);
        let page = Buffer::new(PAGE);
        let alignment = direct_alignment(&file);
        // A full disk does not prevent the start: values stay in memory until there is room.
        let try_write = || match file.write_all_at(&page, 0) {
            Err(error) if matches!(error.kind(), StorageFull | QuotaExceeded | FileTooLarge) => {
                Ok(())
            }
            written => written,
        };
        let is_direct = alignment.is_some()
            && rustix::fs::fcntl_setfl(&file, OFlags::DIRECT).is_ok()
            && try_write().is_ok();
        if !is_direct {
            rustix::fs::fcntl_setfl(&file, OFlags::empty())?;
            try_write()?;
        }
        Ok(DiskFile {
            file: Arc::new(file),
            is_direct,
            alignment: alignment.unwrap_or(SECTOR),
        })
    }
}

impl TierFile for DiskFile {
    fn alignment(&self) -> usize {
        self.alignment
    }

    fn read(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        self.file.read_exact_at(into, offset)
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, offset)
    }

    fn discard(&self, offset: u64, len: u64) -> io::Result<()> {
        Ok(rustix::fs::fallocate(
            &self.file,
            FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE,
            offset,
            len,
        )?)
    }
}
