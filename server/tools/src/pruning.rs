//! `darter backup --keep`: deletes the backups that enough newer ones have replaced.
//!
//! Invariants:
//! 1. Only backups of the same source count, or are deleted.
//! 2. Only a complete and intact backup counts as kept. The files of each have their sizes. To read them all each time would cost
//!    as much as that many restores, so checksums are verified where a backup enters the kept ones and where it is their oldest.
//! 3. A backup stays beyond the count while all newer ones are much worse: they have less than half of its keys or a tenth of
//!    its bytes, as after a FLUSHALL, or they all have accepted gaps, and it has none.

use super::check::count_keys;
use super::lineage::{origins, source_name};
use super::place::Place;
use super::progress::ProgressLine;
use super::reach::reply::printable;
use super::{complain, say};
use data::ordered::OrderedSet;
use persistence::backup::inventory::{BackupFault, Inventory, Origin};
use persistence::backup::listing::{Backup, backups, time_in_name};
use persistence::disk::Disk;
use std::io;
use std::path::Path;

/// The best among the backups that stay.
#[derive(Default)]
struct Best {
    keys: u64,
    bytes: u64,
    is_gapless: bool,
}

impl Best {
    fn add(&mut self, inventory: &Inventory, keys: u64) {
        self.keys = self.keys.max(keys);
        self.bytes = self.bytes.max(inventory.bytes());
        self.is_gapless |= inventory.origin.gaps().is_empty();
    }

    /// The reason why these backups don't replace an older one with this many keys.
    fn shortcoming(&self, older: &Inventory, keys: u64) -> Option<&'static str> {
        if self.keys < keys.div_ceil(2) {
            Some("all newer backups have less than half of its keys")
        } else if self.bytes < older.bytes() / 10 {
            // One key can hold most of the data, and the keys in a log are not counted.
            Some("all newer backups have less than a tenth of its size")
        } else if !self.is_gapless && older.origin.gaps().is_empty() {
            Some("all newer backups were read key by key beside writers")
        } else {
            None
        }
    }
}

/// Keeps `count` backups before `newest`, which has the origin `own` and was just verified. A backup that was renamed is neither
/// counted nor deleted. Nor is a later one: the tool that has made it may delete `newest` at this moment.
pub(super) fn remove_older(
    place: &Place,
    folder: &Path,
    newest: &Path,
    own: &Origin,
    count: usize,
) -> io::Result<()> {
    let disk = place.disk();
    let all = backups(disk, folder)?;
    tell_other_sources(folder, own, &all);
    let older = older_backups(folder, newest, own, &all);
    let has_surplus = older.len() > count;
    let mut best = Best::default();
    if let Some(Backup {
        inventory: Ok(inventory),
        ..
    }) = all.iter().find(|backup| backup.path == newest)
    {
        best.add(inventory, own.keys.unwrap_or(0));
    }
    let mut kept = 0;
    for (path, inventory) in older {
        let origin = &inventory.origin;
        if kept < count {
            let reads_all = has_surplus && (kept == 0 || kept + 1 == count);
            if is_intact(disk, path, inventory, reads_all) && origin.is_complete() {
                kept += 1;
                best.add(inventory, origin.keys.unwrap_or(0));
            }
            continue;
        }
        // A stored backup may lack the number. A backup that can't be read now may still be the only one with data.
        let counted = || count_keys(disk, path, &inventory.files, &mut ProgressLine::new());
        let keys = origin.keys.unwrap_or_else(|| counted().unwrap_or(1));
        if let Some(why) = best.shortcoming(inventory, keys) {
            say(format_args!("{}: kept, as {why}", path.display()));
            if is_intact(disk, path, inventory, true) {
                best.add(inventory, keys);
            }
        } else {
            place.discard(path)?;
            say(format_args!("{}: deleted", path.display()));
        }
    }
    Ok(())
}

/// The backups before `newest` that have the source of `own`, the latest first.
fn older_backups<'b>(
    folder: &Path,
    newest: &Path,
    own: &Origin,
    all: &'b [Backup],
) -> Vec<(&'b Path, &'b Inventory)> {
    let before = all
        .iter()
        .skip_while(|backup| backup.path != newest)
        .skip(1);
    let dated =
        before.filter(|backup| backup.path != folder && time_in_name(&backup.path).is_some());
    let mut older = Vec::new();
    for Backup { path, inventory } in dated {
        match inventory {
            Ok(inventory) if source_name(&inventory.origin, all) == source_name(own, all) => {
                older.push((path.as_path(), inventory));
            }
            Ok(_) => {}
            // Without its inventory nothing shows whose backup it is.
            Err(fault) => tell_uncounted(path, fault),
        }
    }
    older
}

fn tell_other_sources(folder: &Path, own: &Origin, all: &[Backup]) {
    let mut others = OrderedSet::from_iter(origins(all).map(|origin| source_name(origin, all)));
    others.remove(&source_name(own, all));
    for name in others {
        say(format_args!(
            "{}: --keep leaves the backups of '{}' alone. If that is this server, give that name to --source-name",
            folder.display(),
            printable(name.as_bytes())
        ));
    }
}

fn tell_uncounted(backup: &Path, fault: &BackupFault) {
    complain(format_args!(
        "{}: does not count for --keep: {fault}",
        backup.display()
    ));
}

/// Checks the sizes of a backup's files, and with `reads_all` their checksums. Reports a fault.
fn is_intact(disk: &dyn Disk, backup: &Path, inventory: &Inventory, reads_all: bool) -> bool {
    let mut checked = check_sizes(disk, backup, inventory);
    if reads_all {
        checked = checked.and_then(|()| check_contents(disk, backup, inventory));
    }
    checked
        .inspect_err(|fault| tell_uncounted(backup, fault))
        .is_ok()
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
