//! Tells whether the append-only folder or the snapshot has the later data, after `appendonly` has changed.
//!
//! The times of the files can't tell: a copy of the directory has arbitrary ones, and a server that appends also ends with a
//! snapshot. So the folder records two facts:
//! - The **outdated snapshot**: the fingerprint of the last snapshot that the folder has gone on from.
//! - That it is **abandoned**: a server has taken writes without it. This outlasts the deletion of that server's snapshot.
//!
//! Each record describes the files that it is about. So it lapses when Redis, which keeps no such records, has changed them.

use super::state::Phase;
use crate::Storage;
use persistence::aof::folder::{Folder, Marker};
use persistence::aof::manifest::Manifest;
use persistence::aof::repair::side_file_of;
use persistence::disk::{Disk, LocalDisk};
use persistence::rdb::crc64::crc64;
use std::io::{self, Read};
use std::path::Path;

/// Bytes at each end of a snapshot that tell it from others. The beginning has its time, and the end its checksum.
const END_BYTES: u64 = 256;

/// A line that describes this snapshot, also in a copy of the directory. None if there is no snapshot.
fn fingerprint(disk: &dyn Disk, snapshot: &Path) -> Option<String> {
    let size = disk.size(snapshot).ok().filter(|size| *size > 0)?;
    let mut ends = Vec::new();
    for start in [0, size.saturating_sub(END_BYTES)] {
        let file = disk.open_at(snapshot, start).ok()?;
        file.take(END_BYTES).read_to_end(&mut ends).ok()?;
    }
    let (name, checksum) = (snapshot.display(), crc64(0, &ends));
    Some(format!("{name} {size} {checksum:016x}\n"))
}

/// True if the folder has gone on from this snapshot.
pub(crate) fn is_outdated(disk: &dyn Disk, folder: &Folder, snapshot: &Path) -> bool {
    let recorded = disk.open(&folder.outdated_snapshot_path());
    let recorded = recorded.and_then(io::read_to_string);
    recorded.is_ok_and(|recorded| Some(recorded) == fingerprint(disk, snapshot))
}

/// True if a listed file was modified after the snapshot. That is only a hint.
pub(crate) fn seems_newer(
    disk: &dyn LocalDisk,
    folder: &Folder,
    manifest: &Manifest,
    snapshot: &Path,
) -> bool {
    let modified = |path: &Path| disk.status(path).map(|file| file.modified).ok();
    let mut files = manifest.files();
    files.any(|file| modified(&folder.file(&file.name)) > modified(snapshot))
}

/// Records that the folder has all that the snapshot has, if there is a snapshot.
pub(super) fn outdate(disk: &dyn Disk, folder: &Folder, snapshot: &Path) {
    let Some(line) = fingerprint(disk, snapshot) else {
        return;
    };
    // Without this record a start only follows `appendonly`, and warns. That is worth neither a sync nor a message.
    let file = disk.create(&folder.outdated_snapshot_path());
    let _ = file.and_then(|mut file| file.write(line.as_bytes()));
}

/// A line with the name and the size of each listed file.
fn listing(disk: &dyn Disk, folder: &Folder) -> String {
    let manifest = folder.read_manifest(disk).ok().flatten();
    let files = manifest.iter().flat_map(Manifest::files);
    let lines = files.map(|file| {
        let size = disk.size(&folder.file(&file.name)).unwrap_or(0);
        format!("{} {size}\n", file.name)
    });
    lines.collect()
}

/// True if the folder was abandoned, and no server has appended to it since.
pub(crate) fn is_abandoned(disk: &dyn Disk, folder: &Folder) -> bool {
    let recorded = disk.open(&folder.marker_path(Marker::Abandoned));
    let recorded = recorded.and_then(io::read_to_string);
    recorded.is_ok_and(|recorded| recorded == listing(disk, folder))
}

/// Records that the folder is abandoned. Its files must be closed.
pub(super) fn abandon(disk: &dyn Disk, folder: &Folder) {
    if is_abandoned(disk, folder) {
        return;
    }
    let record = || {
        let mut file = disk.create(&folder.marker_path(Marker::Abandoned))?;
        file.write(listing(disk, folder).as_bytes())?;
        file.sync()?;
        disk.sync_folder(folder.path())
    };
    if let Err(error) = record() {
        let path = folder.path().display();
        tracing::warn!(file = %path, "Can't mark the append-only folder {path} as abandoned: {error}. Move it away, or a start may load its old data");
    }
}

/// Records that the folder gets all writes again.
pub(super) fn resume(disk: &dyn Disk, folder: &Folder) {
    if let Err(error) = folder.remove_marker(disk, Marker::Abandoned) {
        let path = folder.path().display();
        tracing::warn!(file = %path, "Can't mark the append-only folder {path} as in use: {error}. Delete its file that ends in .abandoned");
    }
}

/// A folder that this server does not append to.
#[derive(Clone, Debug)]
pub(crate) struct LeftBehind {
    pub(crate) folder: Folder,
    /// True if the folder has later data than that with which this server has started.
    pub(crate) is_later: bool,
}

/// Records what a snapshot that was just saved means for the folder. The snapshot has `changes` since the start of the server.
pub(crate) fn note_snapshot(storage: &Storage, snapshot: &Path, changes: u64) {
    let (disk, state) = (&*storage.disk, &storage.append_only);
    match state.phase() {
        Phase::On => outdate(disk, &super::load::folder(&state.settings()), snapshot),
        Phase::Beginning => {}
        Phase::Off => {
            let Some(LeftBehind { folder, is_later }) = state.left_behind.lock().clone() else {
                return;
            };
            // Another server may have begun to append meanwhile.
            let Ok(Some(_lock)) = folder.lock(disk) else {
                return;
            };
            // The start may have passed over the folder by mistake. Without a write, the next start can still correct that.
            if changes > 0 {
                abandon(disk, &folder);
            } else if is_later {
                outdate(disk, &folder, snapshot);
            }
        }
    }
}

/// Gives a file that a start passes over a second name, as it is going to be replaced. Only an operator may delete stored data.
pub(super) fn keep_file(disk: &dyn LocalDisk, path: &Path) -> io::Result<()> {
    // An earlier start has kept it.
    if disk.status(path).is_ok_and(|file| file.links > 1) {
        return Ok(());
    }
    let side_file = side_file_of(disk, path);
    match disk.link(path, &side_file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        linked => linked.or_else(|_| super::start::copy(disk, path, &side_file))?,
    }
    let (path, side_file) = (path.display(), side_file.display());
    tracing::warn!(file = %side_file, "{path} is outdated and not loaded. It is kept as {side_file}");
    Ok(())
}
