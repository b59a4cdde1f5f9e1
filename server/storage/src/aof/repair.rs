//! Repairs of the AOF at a start: the writes of a journal are appended, and a torn end is removed.
//!
//! A repair that fails, as on a full disk, is **postponed**. The server loads the data as if it had
//! succeeded, and refuses writes until the writer thread has completed it.
//!
//! Invariant: the old journal stays until the AOF or a side file has its writes.

use persistence::aof::folder::Folder;
use persistence::aof::journal::{JournalFault, needed_repair};
use persistence::aof::manifest::Manifest;
use persistence::aof::repair::{Repair, set_aside, side_file_of};
use persistence::disk::Disk;
use std::io::{self, ErrorKind};

/// Appends the writes that a killed server has left in its journal to the listed files. Returns the
/// repair if it is postponed. The caller holds the folder's lock. Errors: the message with which the
/// process exits.
pub(crate) fn apply_journal(
    disk: &dyn Disk,
    folder: &Folder,
    manifest: &Manifest,
    has_timestamps: bool,
) -> Result<Option<Repair>, String> {
    let path = folder.journal_path();
    let shown = path.display();
    match needed_repair(disk, folder, manifest) {
        Ok(mut repair) => {
            if has_timestamps && let Some(repair) = &mut repair {
                repair.end_timestamps();
            }
            if let Some(postponed) = repair.and_then(|it| apply_or_postpone(disk, it)) {
                return Ok(Some(postponed));
            }
        }
        Err(fault @ (JournalFault::Disk(_) | JournalFault::UnknownFormat)) => {
            return Err(format!(
                "Can't complete the AOF from the journal {shown}: {fault}. Delete the journal to start without the last \
                 writes of the server that left it"
            ));
        }
        Err(fault) => {
            let commands = match &fault {
                JournalFault::OtherFiles(commands) => set_aside(disk, &path, &commands[..]).ok(),
                _ => None,
            };
            // A new name for the whole journal needs no room on the disk.
            let rename = || {
                let side_file = side_file_of(disk, &path);
                disk.rename(&path, &side_file).map(|()| side_file)
            };
            let side_file = commands.map_or_else(rename, Ok);
            let side_file = side_file.map_err(|error| format!("Can't rename {shown}: {error}"))?;
            tracing::warn!(
                file = %shown, "The journal {shown} is not applied, so the last writes of the server that left it may be missing: {fault}. \
                 Its content is kept in {}",
                side_file.display()
            );
        }
    }
    match disk.remove(&path) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            tracing::warn!(file = %shown, "Can't delete the journal {shown}: {error}");
        }
        _ => {}
    }
    Ok(None)
}

/// Carries out a repair. Returns it if it is postponed.
pub(super) fn apply_or_postpone(disk: &dyn Disk, mut repair: Repair) -> Option<Repair> {
    let error = apply(disk, &mut repair).err()?;
    let file = repair.path().display();
    tracing::warn!(%file, "Can't repair the end of the AOF {file} now: {error}. All its data is loaded");
    Some(repair)
}

/// Carries out a repair, and logs its changes.
pub(super) fn apply(disk: &dyn Disk, repair: &mut Repair) -> io::Result<()> {
    repair.apply(disk, |side_file| {
        let side_file = side_file.display();
        tracing::warn!(file = %side_file, "The incomplete end of the AOF was removed, and is kept in {side_file}");
    })?;
    if let bytes @ 1.. = repair.missing_bytes() {
        tracing::info!(
            file = %repair.path().display(), "The last server did not shut down: {bytes} bytes of commands were appended to the AOF from its journal"
        );
    }
    Ok(())
}
