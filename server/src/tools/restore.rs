//! `darter restore`: creates a data directory from a backup, or writes its keys to a server.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use persistence::backup::draft::Draft;
use persistence::backup::inventory::Inventory;
use persistence::backup::restoration::{Restoration, backups};
use persistence::disk::{Disk, RealDisk};
use persistence::moment::Moment;
use persistence::snapshot::LoadFault;
use persistence::snapshot::reader::SnapshotReader;

use super::client::Address;
use super::login::LoginArguments;
use super::progress::ProgressLine;
use super::replay::add_snapshot;
use super::upload::Upload;
use super::{look_at, say};

const DETAILS: &str = "\
Checksums are verified first. Nothing is overwritten without --replace.

--to needs a backup whose log has timestamps: backup --for, or backup --files of a server with aof-timestamp-enabled yes.
To make the snapshot from a log, the data is loaded into memory; --appendonly yes avoids that.

Exit status: 0 the data was restored, 1 it was not.";

#[derive(Debug, clap::Args)]
#[command(after_help = DETAILS)]
pub(super) struct Arguments {
    /// A backup, or a folder of backups, of which the latest that covers TIME is used
    backup: PathBuf,
    /// Restores the state at the end of this second: 2026-11-21T21:06:43Z, or seconds since 1970
    #[arg(long, value_name = "TIME")]
    to: Option<Moment>,
    /// A new or empty folder; ./restored-DATE-TIME by default
    #[arg(long, value_name = "FOLDER", allow_hyphen_values = true)]
    into: Option<PathBuf>,
    /// Prepares the data only for a server with or without an append-only file; by default for both
    #[arg(long, value_name = "yes|no", value_parser = ["yes", "no"], hide_possible_values = true)]
    appendonly: Option<String>,
    /// Writes the keys to this running server instead, or to its whole cluster, which may have any size
    #[arg(long, value_name = "ADDRESS", conflicts_with_all = ["into", "appendonly"])]
    server: Option<Address>,
    /// Accepts a server that has keys, and overwrites those that are in the backup
    #[arg(long, requires = "server")]
    replace: bool,
    #[command(flatten)]
    login: LoginArguments,
}

/// Newest version of snapshots that Redis 7.0 loads.
const NEWEST_OF_REDIS_7_0: u32 = 10;

pub(super) fn run(arguments: &Arguments) -> Result<(), String> {
    let folder = &arguments.backup;
    let appendonly = arguments.appendonly.as_ref().map(|word| word == "yes");
    let found = backups(&RealDisk, folder);
    let found = found.map_err(|error| format!("can't read {}: {error}", folder.display()))?;
    let mut last = Err(format!("{}: there is no backup here", folder.display()));
    for backup in found {
        let target = match &arguments.into {
            Some(target) => target.clone(),
            None => default_target(&backup),
        };
        let result = match &arguments.server {
            Some(server) => upload(&backup, server, arguments),
            None => rebuild(&backup, &target, arguments.to, appendonly)
                .map(|restored| tell(&target, &restored)),
        };
        match result {
            Ok(()) => return Ok(()),
            Err(Failed::Without(why)) => last = Err(why),
            Err(Failed::For(why)) => return Err(why),
        }
    }
    last
}

fn default_target(backup: &Path) -> PathBuf {
    let name = backup.file_name().unwrap_or_default().to_string_lossy();
    PathBuf::from(format!("restored-{name}"))
}

fn tell(
    target: &Path,
    Restored {
        options,
        version,
        gaps,
    }: &Restored,
) {
    for gap in gaps {
        say(format_args!("The backup lacks {gap}"));
    }
    if let Some(version) = version.filter(|version| *version > NEWEST_OF_REDIS_7_0) {
        say(format_args!(
            "The snapshot has version {version}: Darter loads it, but Redis 7.0 reads only versions up to {NEWEST_OF_REDIS_7_0}"
        ));
    }
    let path = std::path::absolute(target).unwrap_or_else(|_| target.to_owned());
    let path = path.display();
    say(format_args!(
        "{path}: the data is there. Start a server on it: darter --dir {path} {options}"
    ));
}

/// A data folder that was created.
struct Restored {
    /// Options for a server on it.
    options: String,
    /// Highest version of its snapshots; None if it has only a log of commands.
    version: Option<u32>,
    /// The parts of the data set that the backup lacks.
    gaps: Vec<String>,
}

/// Reason why a backup was not restored.
enum Failed {
    /// It does not contain the requested state. An earlier backup may do.
    Without(String),
    /// An error that occurs with any other backup, too.
    For(String),
}

/// The inventory of a backup whose files are unchanged.
fn verified(backup: &Path, progress: &mut ProgressLine) -> Result<Inventory, Failed> {
    let place = backup.display();
    let inventory = Inventory::read(&RealDisk, backup)
        .map_err(|fault| Failed::For(format!("{place}: {fault}")))?;
    let all = inventory.bytes();
    let verified = inventory.verify(&RealDisk, backup, &mut |name, done| {
        progress.show(format_args!("verifying {name}"), done, all);
    });
    verified.map_err(|fault| Failed::For(format!("{place}: {fault}; take another backup")))?;
    Ok(inventory)
}

/// Writes the keys of a backup to a server. A log first becomes a snapshot in a temporary directory.
fn upload(backup: &Path, server: &Address, arguments: &Arguments) -> Result<(), Failed> {
    let (credentials, mut progress) = (
        arguments.login.credentials().map_err(Failed::For)?,
        ProgressLine::new(),
    );
    let upload = Upload::begin(server, &credentials, arguments.replace).map_err(Failed::For)?;
    let inventory = verified(backup, &mut progress)?;
    if inventory.origin.missing_slots.is_some() && backup != arguments.backup {
        return Err(Failed::For(format!(
            "{} has only a part of a cluster. Name the directory of the backup that you want",
            backup.display()
        )));
    }
    let keys = match (&inventory.files[..], arguments.to) {
        ([_], Some(time)) if time < inventory.made => {
            return Err(Failed::Without(format!(
                "{}: it is from {}",
                backup.display(),
                inventory.made
            )));
        }
        ([snapshot], _) => upload.run(&backup.join(&snapshot.name), &mut progress),
        _ => {
            let scratch =
                std::env::temp_dir().join(format!("darter-restore-{}", std::process::id()));
            rebuild(backup, &scratch, arguments.to, Some(false))?;
            let keys = upload.run(&scratch.join("dump.rdb"), &mut progress);
            if let Err(error) = std::fs::remove_dir_all(&scratch) {
                super::complain(format_args!("can't delete {}: {error}", scratch.display()));
            }
            keys
        }
    };
    let keys = keys.map_err(Failed::For)?;
    progress.clear();
    for gap in inventory.origin.gaps() {
        say(format_args!("The backup lacks {gap}"));
    }
    say(format_args!(
        "{}: {keys} keys are restored to {server}",
        backup.display()
    ));
    Ok(())
}

/// Creates the data folder.
fn rebuild(
    backup: &Path,
    target: &Path,
    until: Option<Moment>,
    appendonly: Option<bool>,
) -> Result<Restored, Failed> {
    let place = backup.display();
    let (mut progress, disk) = (ProgressLine::new(), &RealDisk);
    let inventory = verified(backup, &mut progress)?;
    let all = inventory.bytes();
    let mut draft =
        Draft::begin(disk, target).map_err(|error| Failed::For(cannot_begin(target, &error)))?;
    let mut restoration = Restoration {
        disk,
        folder: backup,
        inventory: &inventory,
        appendonly,
        until,
        progress: &mut |name, done| progress.show(format_args!("copying {name}"), done, all),
    };
    let only_log = restoration
        .fill(&mut draft)
        .map_err(|fault| Failed::Without(format!("{place}: {fault}")))?;
    look_at(draft.folder(), &mut progress).map_err(Failed::For)?;
    if let Some(manifest) = only_log.filter(|_| appendonly != Some(true)) {
        add_snapshot(&mut draft, &manifest, &mut progress).map_err(|why| {
            Failed::For(format!(
                "can't make a snapshot from the log: {why}. --appendonly yes restores only the log"
            ))
        })?;
    }
    let options = options_for(&draft, appendonly.unwrap_or(inventory.origin.appendonly));
    let version = snapshot_version(&draft)
        .map_err(|fault| Failed::For(format!("can't read {}: {fault}", target.display())))?;
    let finished = draft.finish();
    finished.map_err(|error| Failed::For(format!("can't write {}: {error}", target.display())))?;
    Ok(Restored {
        options,
        version,
        gaps: inventory.origin.gaps(),
    })
}

/// Highest version of the snapshots in `draft`, including one at the start of a log.
fn snapshot_version(draft: &Draft<'_>) -> Result<Option<u32>, LoadFault> {
    let mut highest = None;
    for file in draft.files() {
        let source = RealDisk.open(&draft.folder().join(&file.name))?;
        match SnapshotReader::new(source, file.bytes, u32::MAX, false) {
            Ok(reader) => highest = highest.max(Some(u32::from(reader.version().0))),
            Err(fault @ LoadFault::Disk(_)) => return Err(fault),
            // The files are checked, so this one is a manifest or a log.
            Err(_) => {}
        }
    }
    Ok(highest)
}

/// Options with which a server finds the files of `draft`.
fn options_for(draft: &Draft<'_>, appendonly: bool) -> String {
    let mut options = format!("--appendonly {}", if appendonly { "yes" } else { "no" });
    let mut add = |option: &str, name: &str, default: &str| {
        if name != default {
            options += &format!(" --{option} {name}");
        }
    };
    for file in draft.files() {
        let log = file.name.strip_suffix(".manifest");
        match log.and_then(|log| log.split_once('/')) {
            Some((folder, name)) => {
                add("appenddirname", folder, "appendonlydir");
                add("appendfilename", name, "appendonly.aof");
            }
            None if !file.name.contains('/') => add("dbfilename", &file.name, "dump.rdb"),
            None => {}
        }
    }
    options
}

fn cannot_begin(target: &Path, error: &std::io::Error) -> String {
    let path = target.display();
    match error.kind() {
        ErrorKind::AlreadyExists => {
            format!(
                "{path} is there already and not empty, and nothing is overwritten: give another folder with --into"
            )
        }
        _ => format!("can't write {path}: {error}"),
    }
}
