//! `darter restore`: creates a data directory from a backup, or writes its keys to a server.

use super::leftovers::{remove_leftovers, scratch};
use super::lineage::source_name;
use super::live::selection::Selection;
use super::ownership::hand_over;
use super::place::Place;
use super::progress::ProgressLine;
use super::reach::endpoint::LoginArguments;
use super::reach::location::Location;
use super::reach::reply::printable;
use super::replay::add_snapshot;
use super::settings::{configuration_file, replay_options, snapshot_name};
use super::upload::{Upload, Uploaded};
use super::{look_at, say};
use cluster::slots::SlotSet;
use data::ordered::OrderedMap;
use persistence::backup::draft::Draft;
use persistence::backup::inventory::{Inventory, Origin};
use persistence::backup::listing::{Backup, backups};
use persistence::backup::restoration::{Restoration, RestoreFault};
use persistence::disk::{Disk, RealDisk, folder_of};
use persistence::moment::Moment;
use persistence::snapshot::LoadFault;
use persistence::snapshot::reader::SnapshotReader;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

const DETAILS: &str = "\
Checksums are verified first. Nothing is overwritten without --replace.
In a folder with backups of several servers, or whose latest backup is incomplete, name the one that you want.

--to needs a backup whose log has timestamps: backup --for, or backup --files of a server with aof-timestamp-enabled yes.
It fails for a time that no backup covers, and names the newest earlier one.
To make the snapshot from a log, the data is loaded into memory; --appendonly yes avoids that.

Exit status: 0 the data was restored, 1 it was not, 3 --server has restored all but what is listed.";

#[derive(Debug, clap::Args)]
#[command(after_help = DETAILS)]
pub(super) struct Arguments {
    /// A backup, or a folder of backups, of which the latest that covers TIME is used; also s3://BUCKET/PREFIX. With --server, also an RDB file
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
    /// Writes the keys to this running server instead, or to its whole cluster, which may have any size: an address or a URL
    #[arg(long, value_name = "ADDRESS", conflicts_with_all = ["into", "appendonly"])]
    server: Option<Location>,
    /// Accepts a server that has data, and overwrites the keys, indexes, aliases and libraries that are in the backup
    #[arg(long, requires = "server")]
    replace: bool,
    /// Restores only the keys of these slots, such as 0-5460,9000, and neither functions nor indexes. Other slots may have keys
    #[arg(long, value_name = "RANGES", requires = "server", value_parser = parse_slots)]
    slots: Option<Box<SlotSet>>,
    #[command(flatten)]
    login: LoginArguments,
}

/// The name of the configuration file in a restored directory.
const CONFIGURATION: &str = "restored.conf";
/// Newest version of snapshots that Redis 7.0 loads.
const NEWEST_OF_REDIS_7_0: u32 = 10;

fn parse_slots(text: &str) -> Result<Box<SlotSet>, &'static str> {
    let slots = SlotSet::parse(text).filter(|slots| !slots.is_empty());
    slots
        .map(Box::new)
        .ok_or("slots have the form 0-5460,9000, with numbers up to 16383")
}

fn begin_upload(server: &Location, arguments: &Arguments) -> Result<Upload, String> {
    let selection = Selection::of_slots(arguments.slots.as_deref());
    Upload::begin(
        arguments.login.endpoint(server)?,
        selection,
        arguments.replace,
    )
}

/// The slots of which a backup may lack keys.
fn lacking_slots(origin: &Origin) -> SlotSet {
    let lists = origin.unowned_slots.iter().chain(&origin.missing_slots);
    // A node may have hidden its slots.
    let sets = lists.map(|list| SlotSet::parse(list).unwrap_or_else(SlotSet::all));
    sets.fold(SlotSet::default(), |all, slots| all.union(&slots))
}

/// Those of the slots in `--slots` of which a backup may lack keys. None if there are none.
fn lacking_wanted_slots(origin: &Origin, arguments: &Arguments) -> Option<SlotSet> {
    let lacking = arguments
        .slots
        .as_ref()?
        .intersection(&lacking_slots(origin));
    (!lacking.is_empty()).then_some(lacking)
}

/// True if a backup has all that the user wants. With `--slots` it may lack the other slots.
fn is_complete_for(origin: &Origin, arguments: &Arguments) -> bool {
    if arguments.slots.is_none() {
        return origin.is_complete();
    }
    // Slots without an owner have a line among what is left out.
    let lines_about_slots = usize::from(origin.unowned_slots.is_some());
    origin.left_out.len() <= lines_about_slots && lacking_wanted_slots(origin, arguments).is_none()
}

/// False for a mere snapshot from after the wanted time.
fn may_cover(inventory: &Inventory, until: Option<Moment>) -> bool {
    inventory.files.len() > 1 || until.is_none_or(|until| until >= inventory.made)
}

/// Fails if backups of several sources could serve, as the latest may then have another server's data.
fn check_single_source(all: &[Backup], arguments: &Arguments) -> Result<(), String> {
    let mut latest = OrderedMap::new();
    for Backup { path, inventory } in all {
        if let Ok(Inventory { origin, .. }) = inventory
            && lacking_wanted_slots(origin, arguments).is_none()
        {
            latest.entry(source_name(origin, all)).or_insert(path);
        }
    }
    if latest.len() < 2 {
        return Ok(());
    }
    let mut text = format!(
        "{} has backups of several servers. Name the directory of the one that you want. The latest are:",
        arguments.backup.display()
    );
    for (name, path) in latest.iter() {
        text += &format!("\n  {} of {}", path.display(), printable(name.as_bytes()));
    }
    Err(text)
}

pub(super) fn run(arguments: &Arguments) -> Result<ExitCode, String> {
    let folder = &arguments.backup;
    let place = Place::for_reading(folder)?;
    let disk = place.disk();
    if let (Some(server), None) = (&arguments.server, arguments.to)
        && disk
            .list(folder)
            .is_err_and(|error| error.kind() == ErrorKind::NotADirectory)
    {
        let upload = begin_upload(server, arguments)?;
        let uploaded = upload.run(disk, folder, &mut ProgressLine::new())?;
        return Ok(tell_upload(folder, &uploaded, server));
    }
    let found = backups(disk, folder);
    let found = found.map_err(|error| format!("can't read {}: {error}", folder.display()))?;
    check_single_source(&found, arguments)?;
    let is_complete = |backup: &Backup| {
        let inventory = backup.inventory.as_ref();
        inventory.is_ok_and(|inventory| is_complete_for(&inventory.origin, arguments))
    };
    let has_complete_backup = found.iter().any(is_complete);
    remove_leftovers(&std::env::temp_dir());
    let mut reasons = Vec::new();
    let mut newest_earlier = None;
    for Backup {
        path: backup,
        inventory,
    } in found
    {
        let place = backup.display();
        let inventory = inventory.map_err(|fault| {
            format!("{place}: {fault}. It may be the backup that you want. To restore another one, name its directory")
        })?;
        if let Some(lacking) = lacking_wanted_slots(&inventory.origin, arguments) {
            reasons.push(format!("{place}: it lacks the slots {}", lacking.text(",")));
        } else if arguments.to.is_some_and(|time| time > inventory.made) {
            newest_earlier = newest_earlier.max(Some(inventory.made));
        } else if has_complete_backup
            && backup != *folder
            && !is_complete_for(&inventory.origin, arguments)
            && may_cover(&inventory, arguments.to)
        {
            return Err(format!(
                "{place} has only a part of the data, as it lacks {}. Name its directory, or that of a complete backup",
                inventory.origin.gaps().join(", and ")
            ));
        } else {
            match restore(disk, &backup, &inventory, arguments) {
                Ok(status) => return Ok(status),
                Err(Failed::Without(why)) => reasons.push(why),
                Err(Failed::For(why)) => return Err(why),
            }
        }
    }
    // The last reason is that of the oldest backup that ends after the time.
    let reason = reasons.pop();
    Err(match (arguments.to.zip(newest_earlier), reason) {
        (Some((time, made)), reason) => format!(
            "no backup covers {time}. {}The newest backup before it ends at {made}: restore that state with --to {made}",
            reason.map(|reason| reason + ". ").unwrap_or_default()
        ),
        (None, Some(reason)) => reason,
        (None, None) => format!("{}: there is no backup here", folder.display()),
    })
}

fn restore(
    disk: &dyn Disk,
    backup: &Path,
    inventory: &Inventory,
    arguments: &Arguments,
) -> Result<ExitCode, Failed> {
    if let Some(server) = &arguments.server {
        return upload(disk, backup, inventory, server, arguments);
    }
    let target = arguments
        .into
        .clone()
        .unwrap_or_else(|| default_target(backup));
    let appendonly = arguments.appendonly.as_ref().map(|word| word == "yes");
    remove_leftovers(folder_of(&target));
    let restored = rebuild(disk, backup, inventory, &target, arguments.to, appendonly)?;
    tell_content(inventory, arguments.to);
    tell(&target, &restored);
    Ok(ExitCode::SUCCESS)
}

/// Prints the time of the restored data, and what it lacks.
fn tell_content(inventory: &Inventory, until: Option<Moment>) {
    let time = until.unwrap_or(inventory.made);
    match &inventory.origin.copied_from {
        Some(start) if *start == time.to_string() => say(format_args!(
            "The slots are from different times, between the start and the end of the second {time}"
        )),
        Some(start) => say(format_args!(
            "The slots are from different times, between {} and {time}",
            start.escape_debug()
        )),
        None => say(format_args!("The data is from {time}")),
    }
    for gap in inventory.origin.gaps() {
        say(format_args!("The backup lacks {gap}"));
    }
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
        has_configuration,
    }: &Restored,
) {
    if let Some(version) = version.filter(|version| *version > NEWEST_OF_REDIS_7_0) {
        say(format_args!(
            "The snapshot has version {version}: Darter loads it, but Redis 7.0 reads only versions up to {NEWEST_OF_REDIS_7_0}"
        ));
    }
    let path = std::path::absolute(target).unwrap_or_else(|_| target.to_owned());
    let path = path.display();
    if *has_configuration {
        say(format_args!(
            "{path}/{CONFIGURATION} has the server's parameters and users"
        ));
    }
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
    has_configuration: bool,
}

/// Reason why a backup was not restored.
enum Failed {
    /// It does not contain the requested state. An earlier backup may do.
    Without(String),
    /// An error that occurs with any other backup, too.
    For(String),
}

/// Fails if a file of the backup has changed.
fn verify(
    disk: &dyn Disk,
    backup: &Path,
    inventory: &Inventory,
    progress: &mut ProgressLine,
) -> Result<(), Failed> {
    let all = inventory.bytes();
    let verified = inventory.verify(disk, backup, &mut |name, done| {
        progress.show(format_args!("verifying {name}"), done, all);
    });
    verified.map_err(|fault| {
        Failed::For(format!(
            "{}: {fault}; take another backup",
            backup.display()
        ))
    })
}

/// Writes the keys of a backup to a server. A log first becomes a snapshot in a temporary directory.
fn upload(
    disk: &dyn Disk,
    backup: &Path,
    inventory: &Inventory,
    server: &Location,
    arguments: &Arguments,
) -> Result<ExitCode, Failed> {
    let place = backup.display();
    let slots = arguments.slots.as_deref();
    let upload = begin_upload(server, arguments).map_err(Failed::For)?;
    if inventory.origin.missing_slots.is_some() && backup != arguments.backup && slots.is_none() {
        return Err(Failed::For(format!(
            "{place} has only a part of a cluster. Name the directory of the backup that you want"
        )));
    }
    let mut progress = ProgressLine::new();
    let uploaded = match (&inventory.files[..], arguments.to) {
        ([_], Some(time)) if time < inventory.made => {
            return Err(Failed::Without(format!(
                "{place}: it is from {}",
                inventory.made
            )));
        }
        ([snapshot], _) => {
            verify(disk, backup, inventory, &mut progress)?;
            upload.run(disk, &backup.join(&snapshot.name), &mut progress)
        }
        _ => {
            let scratch = scratch().map_err(|error| {
                Failed::For(format!("can't make a temporary directory: {error}"))
            })?;
            let data = scratch.folder().join("data");
            rebuild(disk, backup, inventory, &data, arguments.to, Some(false))?;
            upload.run(
                &RealDisk,
                &data.join(snapshot_name(&inventory.origin)),
                &mut progress,
            )
        }
    };
    let uploaded = uploaded.map_err(Failed::For)?;
    progress.clear();
    tell_content(inventory, arguments.to);
    Ok(tell_upload(backup, &uploaded, server))
}

/// Returns the exit status.
fn tell_upload(backup: &Path, uploaded: &Uploaded, server: &Location) -> ExitCode {
    let Uploaded { keys, left_out } = uploaded;
    let noun = if *keys == 1 { "key is" } else { "keys are" };
    say(format_args!(
        "{}: {keys} {noun} restored to {server}",
        backup.display()
    ));
    for what in left_out {
        say(format_args!("Not restored: {what}"));
    }
    ExitCode::from(if left_out.is_empty() { 0 } else { 3 })
}

/// Creates the data folder.
fn rebuild(
    disk: &dyn Disk,
    backup: &Path,
    inventory: &Inventory,
    target: &Path,
    until: Option<Moment>,
    appendonly: Option<bool>,
) -> Result<Restored, Failed> {
    let place = backup.display();
    let mut progress = ProgressLine::new();
    verify(disk, backup, inventory, &mut progress)?;
    let all = inventory.bytes();
    let mut draft =
        Draft::claim(target).map_err(|error| Failed::For(cannot_begin(target, &error)))?;
    let mut restoration = Restoration {
        disk,
        folder: backup,
        inventory,
        appendonly,
        until,
        progress: &mut |name, done| progress.show(format_args!("copying {name}"), done, all),
    };
    let only_log = restoration.fill(&mut draft).map_err(|fault| match fault {
        // After these an older backup must not take this one's place unnoticed.
        RestoreFault::Backup(_) | RestoreFault::Disk(..) => {
            Failed::For(format!("{place}: {fault}"))
        }
        RestoreFault::TooEarly(_) | RestoreFault::Unrecorded { .. } | RestoreFault::NoTimes => {
            Failed::Without(format!("{place}: {fault}"))
        }
    })?;
    look_at(&draft, &mut progress).map_err(Failed::For)?;
    if let Some(manifest) = only_log.filter(|_| appendonly != Some(true)) {
        add_snapshot(&mut draft, &manifest, &inventory.origin, &mut progress).map_err(|why| {
            Failed::For(format!(
                "can't make a snapshot from the log: {why}. --appendonly yes restores only the log"
            ))
        })?;
    }
    let loads_log = appendonly.unwrap_or(inventory.origin.appendonly);
    let of_files = options_for(&draft, loads_log);
    let mut options = Vec::from_iter(
        of_files
            .iter()
            .map(|(name, value)| format!("--{name} {value}")),
    )
    .join(" ");
    if loads_log {
        for word in replay_options(&inventory.origin).map_err(Failed::For)? {
            options.push(' ');
            options.push_str(&word);
        }
    }
    let version = snapshot_version(&draft)
        .map_err(|fault| Failed::For(format!("can't read {}: {fault}", target.display())))?;
    let configuration = configuration_file(&inventory.origin, &of_files);
    if let Some(text) = &configuration {
        let written = draft.write(CONFIGURATION, text.as_bytes());
        written
            .map_err(|error| Failed::For(format!("can't write {}: {error}", target.display())))?;
    }
    // A directory that exists already has been prepared for the server's user.
    let handed_over = match target.metadata() {
        Ok(prepared) => hand_over(draft.folder(), &prepared),
        Err(_) => Ok(()),
    };
    let finished = handed_over.and_then(|()| draft.finish());
    finished.map_err(|error| Failed::For(format!("can't write {}: {error}", target.display())))?;
    Ok(Restored {
        options,
        version,
        has_configuration: configuration.is_some(),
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
fn options_for(draft: &Draft<'_>, appendonly: bool) -> Vec<(&'static str, String)> {
    let mut options = vec![(
        "appendonly",
        if appendonly { "yes" } else { "no" }.to_owned(),
    )];
    let mut add = |option, name: &str, default: &str| {
        if name != default {
            options.push((option, name.to_owned()));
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
        ErrorKind::ResourceBusy => format!("another restore is writing to {path}"),
        _ => format!("can't write {path}: {error}"),
    }
}
