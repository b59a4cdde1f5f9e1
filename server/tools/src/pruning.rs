//! `darter backup --keep`: deletes the backups that enough newer ones have replaced.
//!
//! Invariant: only a complete and intact backup counts as kept. The files of each have their sizes. To read them all each time
//! would cost as much as that many restores, so checksums are verified where a backup enters the kept ones and where it is their oldest.

use super::place::Place;
use super::progress::ProgressLine;
use super::reach::reply::printable;
use super::{complain, say};
use persistence::backup::inventory::{BackupFault, Inventory};
use persistence::backup::listing::{Backup, backups, time_in_name};
use persistence::disk::Disk;
use std::io;
use std::path::Path;

/// Keeps `count` backups before `newest`, which was just verified. A backup that was renamed is neither counted nor deleted. Nor is a
/// later one: the tool that has made it may delete `newest` at this moment.
pub(super) fn remove_older(
    place: &Place,
    folder: &Path,
    newest: &Path,
    count: usize,
) -> io::Result<()> {
    let mut all = backups(place.disk(), folder)?.into_iter();
    let own = all.find(|backup| backup.path == newest);
    let own_source = own.and_then(|backup| Some(backup.inventory.ok()?.origin.source));
    let older = Vec::from_iter(
        all.filter(|backup| backup.path != folder && time_in_name(&backup.path).is_some()),
    );
    let has_surplus = older.len() > count;
    let mut kept = 0;
    for Backup { path, inventory } in older {
        if kept == count {
            // Without an inventory nothing shows that the directory is this tool's.
            if !matches!(inventory, Err(BackupFault::Disk(..))) {
                place.discard(&path)?;
                let source = inventory.ok().map(|inventory| inventory.origin.source);
                match source.filter(|source| own_source.as_ref() != Some(source)) {
                    None => say(format_args!("{}: deleted", path.display())),
                    Some(source) => complain(format_args!(
                        "{}: deleted. It was from {}: if that is another server, give each its own directory",
                        path.display(),
                        printable(source.as_bytes())
                    )),
                }
            }
            continue;
        }
        let counts = inventory.and_then(|inventory| {
            check_sizes(place.disk(), &path, &inventory)?;
            if has_surplus && (kept == 0 || kept + 1 == count) {
                check_contents(place.disk(), &path, &inventory)?;
            }
            Ok(inventory.origin.gaps().is_empty())
        });
        match counts {
            Ok(true) => kept += 1,
            Ok(false) => {}
            Err(fault) => complain(format_args!(
                "{}: does not count for --keep: {fault}",
                path.display()
            )),
        }
    }
    Ok(())
}

fn check_sizes(disk: &dyn Disk, backup: &Path, inventory: &Inventory) -> Result<(), BackupFault> {
    for file in &inventory.files {
        match disk.size(&backup.join(&file.name)) {
            Ok(bytes) if bytes == file.bytes => {}
            Ok(bytes) => return Err(BackupFault::Length(file.name.clone(), bytes, file.bytes)),
            Err(error) => return Err(BackupFault::Disk(file.name.clone(), error)),
        }
    }
    Ok(())
}

fn check_contents(
    disk: &dyn Disk,
    backup: &Path,
    inventory: &Inventory,
) -> Result<(), BackupFault> {
    let mut progress = ProgressLine::new();
    let all = inventory.bytes();
    inventory.verify(disk, backup, &mut |_, done| {
        progress.show(format_args!("verifying {}", backup.display()), done, all);
    })
}
