//! `darter check`: reports one line for each file.

use super::check_config::{self, is_config};
use super::place::{Place, is_unfinished};
use super::progress::ProgressLine;
use super::reach::endpoint::LoginArguments;
use super::reach::location::Location;
use super::{complain, say};
use engine::command::args::Args;
use persistence::aof::folder::Folder;
use persistence::aof::journal::needed_repair;
use persistence::backup::INVENTORY;
use persistence::backup::inventory::{BackupFault, Kept};
use persistence::backup::listing::{Backup, backups};
use persistence::check::{
    Checked, Contents, Found, Inspector, LogFacts, Progress, SnapshotFacts, Verdict,
};
use persistence::disk::{Disk, FilesLock, RealDisk, folder_of};
use persistence::moment::Moment;
use persistence::snapshot::conversion::Target;
use std::cell::RefCell;
use std::ffi::OsStr;
use std::fmt::{self, Write};
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use storage::log::recorded::{Refusal, admit_anywhere};

const DETAILS: &str = "\
Reports for each file whether it is intact and what it contains, or the first error with its position in bytes and a remedy.
Needs no server, changes nothing without --fix or --truncate-to-timestamp, and holds one value at a time in memory.

Exit status: 0 all files are intact, 1 an error was found, 2 a file can't be read. With --from: 0 nothing is lacking, 1 something is,
2 a part could not be checked.";

#[derive(Debug, clap::Args)]
#[command(after_help = DETAILS)]
pub(super) struct Arguments {
    /// A snapshot, an append-only file, a manifest with the files that it lists, a folder of these, or a backup; also s3://BUCKET/PREFIX.
    /// A file named *.conf, *.toml or *.acl is checked as a configuration or a list of users
    #[arg(value_name = "FILE", required_unless_present = "from")]
    paths: Vec<PathBuf>,
    /// Truncates an append-only file after its last complete command. Asks before, and refuses a file that a server uses
    #[arg(long)]
    fix: bool,
    /// Removes the writes after this second from an append-only file with timestamps, and keeps them in a side file. Does not ask
    #[arg(long, value_name = "TIME", conflicts_with_all = ["fix", "from"])]
    truncate_to_timestamp: Option<Moment>,
    /// Lists the types, commands and settings of this running Redis or Valkey that Darter lacks: HOST, HOST:PORT, a socket, or a URL
    #[arg(long, value_name = "ADDRESS", conflicts_with_all = ["paths", "fix"])]
    from: Option<Location>,
    /// Also reports the lines of a configuration that this server would refuse, such as redis-7.2 or valkey-9.1
    #[arg(long, value_name = "SERVER", conflicts_with_all = ["fix", "from", "truncate_to_timestamp"])]
    for_version: Option<Target>,
    #[command(flatten)]
    login: LoginArguments,
}

/// Result of a check, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Outcome {
    Whole = 0,
    Broken = 1,
    Unreadable = 2,
}

pub(super) fn run(
    Arguments {
        paths,
        fix,
        truncate_to_timestamp,
        from,
        for_version,
        login,
    }: &Arguments,
) -> ExitCode {
    if let Some(address) = from {
        return super::check_server::run(address, login);
    }
    let outcomes = paths.iter().map(|path| match truncate_to_timestamp {
        _ if s3::is_url(path) && (*fix || truncate_to_timestamp.is_some()) => {
            complain("files in a bucket can't be changed");
            Outcome::Unreadable
        }
        None if is_config(path) && !s3::is_url(path) => check_config::run(path, *for_version),
        _ if for_version.is_some() => {
            complain(format_args!("{}: --for-version checks a configuration. For data, use darter backup --for-version", path.display()));
            Outcome::Unreadable
        }
        // A check needs the size of a file, and opens it more than once.
        _ if path
            .metadata()
            .is_ok_and(|entry| !entry.is_file() && !entry.is_dir()) =>
        {
            complain(format_args!(
                "{}: a pipe or device can't be checked: copy it to a file",
                path.display()
            ));
            Outcome::Unreadable
        }
        Some(until) => super::truncate::run(path, *until),
        None => match Place::for_reading(path) {
            Ok(place) => check(place.disk(), path, *fix),
            Err(why) => {
                complain(why);
                Outcome::Unreadable
            }
        },
    });
    ExitCode::from(outcomes.max().unwrap_or(Outcome::Whole) as u8)
}

/// Checks that the server can run this command of a log.
fn admits(args: &Args<'_>) -> Result<(), String> {
    admit_anywhere(args).map_err(|Refusal { command, error }| match error {
        None => format!("unknown command {command}"),
        Some(error) => format!("unsupported command {command} ({error})"),
    })
}

/// Checks a path and the backups in it, and reports the results. With `fixes`, truncates append-only files that are cut short.
fn check(disk: &dyn Disk, path: &Path, fixes: bool) -> Outcome {
    let mut worst = check_files(disk, path, fixes);
    match backups(disk, path) {
        Ok(found) => {
            for backup in found {
                let outcome = match &backup.inventory {
                    Err(BackupFault::Disk(_, error)) => Some(tell_unlisted(&backup, error)),
                    _ if backup.path == path => None,
                    _ => check_files(disk, &backup.path, fixes),
                };
                worst = worst.max(outcome);
            }
        }
        // It is a file, or its error was reported.
        Err(error)
            if error.kind() == io::ErrorKind::NotADirectory
                || worst == Some(Outcome::Unreadable) => {}
        Err(error) => {
            complain(format_args!("{}: can't be read: {error}", path.display()));
            return Outcome::Unreadable;
        }
    }
    worst.unwrap_or_else(|| {
        complain(format_args!(
            "{}: there is no data in this folder",
            path.display()
        ));
        Outcome::Unreadable
    })
}

/// Reports a backup whose inventory is missing, or can't be read.
fn tell_unlisted(backup: &Backup, error: &io::Error) -> Outcome {
    let path = backup.path.display();
    if error.kind() == io::ErrorKind::NotFound {
        say(format_args!(
            "{path}: FAULT: this backup has lost its backup.toml"
        ));
        Outcome::Broken
    } else {
        complain(format_args!("{path}: can't be read: {error}"));
        Outcome::Unreadable
    }
}

/// Checks a file, or the files of one data directory or backup. None if there are none.
fn check_files(disk: &dyn Disk, path: &Path, fixes: bool) -> Option<Outcome> {
    if s3::is_url(path) && is_unfinished(disk, path).unwrap_or(false) {
        say(format_args!(
            "{}: FAULT: this backup was not finished",
            path.display()
        ));
        return Some(Outcome::Broken);
    }
    let (line, mut worst) = (RefCell::new(ProgressLine::new()), None);
    let mut progress = |path: &Path, done, all| line.borrow_mut().show(path.display(), done, all);
    inspect(disk, path, &mut progress, &mut |checked| {
        line.borrow_mut().clear();
        let outcome = match (tell(&checked), whole_part(&checked)) {
            (Outcome::Broken, Some(whole)) if fixes => cut_off(&checked.path, whole),
            (Outcome::Broken, Some(whole)) => {
                say(format_args!(
                    "{}: `darter check --fix` truncates it to its first {whole} bytes",
                    checked.path.display()
                ));
                Outcome::Broken
            }
            (outcome, _) => outcome,
        };
        worst = worst.max(Some(outcome)).max(tell_journal(&checked.path));
    });
    worst
}

/// Checks the data in a folder that has these files. Returns the number of keys in its snapshots.
///
/// # Errors
/// The first fault, as one line.
pub(super) fn count_keys(
    disk: &dyn Disk,
    folder: &Path,
    files: &[Kept],
    line: &mut ProgressLine,
) -> Result<u64, String> {
    // The check of a folder knows a snapshot by its extension, and `dbfilename` may have any.
    let names = files.iter().map(|file| &file.name);
    let unusual =
        names.filter(|name| !name.contains('/') && !name.ends_with(".rdb") && *name != INVENTORY);
    let files = Vec::from_iter(unusual.map(|name| folder.join(name)));
    let (mut first, mut is_empty) = (None, true);
    let mut keys = 0;
    let name = |path: &Path| {
        path.strip_prefix(folder)
            .unwrap_or(path)
            .display()
            .to_string()
    };
    let mut progress =
        |path: &Path, done, all| line.show(format_args!("checking {}", name(path)), done, all);
    let mut found = |Checked { path, verdict }| {
        is_empty = false;
        let fault = match verdict {
            Verdict::Whole { contents, .. } => {
                keys = keys.max(match contents {
                    Contents::Snapshot(facts) | Contents::Log(Some(facts), _) => facts.keys,
                    // Only a server can tell what its commands leave. They may have created a key.
                    Contents::Log(None, facts) => facts.commands.min(1),
                    Contents::Backup(_) | Contents::Manifest(..) => 0,
                });
                return;
            }
            Verdict::Broken(finding) => format!("at byte {}: {finding}", finding.offset),
            Verdict::Unreadable(error) => error.to_string(),
        };
        first.get_or_insert_with(|| format!("{} can't be loaded {fault}", name(&path)));
    };
    for path in files.iter().map(PathBuf::as_path).chain([folder]) {
        inspect(disk, path, &mut progress, &mut found);
    }
    if is_empty {
        return Err("there is no data".to_owned());
    }
    first.map_or(Ok(keys), Err)
}

fn inspect<'i>(
    disk: &'i dyn Disk,
    path: &Path,
    progress: &'i mut Progress<'i>,
    found: &mut Found<'_>,
) {
    let mut inspector = Inspector {
        disk,
        admits,
        progress,
    };
    inspector.path(path, found);
}

fn tell(Checked { path, verdict }: &Checked) -> Outcome {
    let path = path.display();
    match verdict {
        Verdict::Whole { contents, bytes } => {
            say(format_args!(
                "{path}: OK, {}, {bytes} bytes",
                described(contents)
            ));
            if let Contents::Backup(inventory) = contents {
                for gap in inventory.origin.gaps() {
                    say(format_args!("{path}: the backup lacks {gap}"));
                }
            }
            Outcome::Whole
        }
        Verdict::Broken(finding) => {
            let (offset, remedy) = (finding.offset, finding.remedy());
            say(format_args!(
                "{path}: FAULT at byte {offset}: {finding}. {remedy}"
            ));
            Outcome::Broken
        }
        Verdict::Unreadable(error) => {
            complain(format_args!("{path}: can't be read: {error}"));
            Outcome::Unreadable
        }
    }
}

/// If `path` is a manifest, reports the writes that a killed server has left in the journal beside it.
fn tell_journal(path: &Path) -> Option<Outcome> {
    let name = path.file_name()?.to_str()?.strip_suffix(".manifest")?;
    let folder = Folder::new(folder_of(path), name);
    // The journal of a running server changes while it is read.
    let _lock = folder.lock(&RealDisk).ok()??;
    let manifest = folder.read_manifest(&RealDisk).ok()??;
    let path = folder.journal_path();
    let path = path.display();
    match needed_repair(&RealDisk, &folder, &manifest).map(|it| Some(it?.missing_bytes())) {
        Ok(None) => {}
        Ok(Some(bytes)) => say(format_args!(
            "{path}: has the last {bytes} bytes of commands of a killed server. Darter appends them at its next start; Redis does not"
        )),
        Err(fault) => {
            say(format_args!("{path}: can't be applied: {fault}"));
            return Some(Outcome::Broken);
        }
    }
    Some(Outcome::Whole)
}

/// Length of the intact part of a damaged append-only file.
fn whole_part(checked: &Checked) -> Option<u64> {
    match &checked.verdict {
        Verdict::Broken(finding) => finding.whole,
        _ => None,
    }
}

/// Truncates an append-only file to its intact part, if the operator agrees.
fn cut_off(path: &Path, whole: u64) -> Outcome {
    let shown = path.display();
    let lock = lock(path);
    if let Ok(None) = lock {
        complain(format_args!("{shown}: a server uses this file"));
        return Outcome::Broken;
    }
    let cut = RealDisk.size(path).and_then(|size| {
        let lost = size.saturating_sub(whole);
        say(format_args!(
            "This will shrink {shown} from {size} bytes, with {lost} bytes, to {whole} bytes\nContinue? [y/N]: "
        ));
        let mut answer = String::new();
        io::stdin().read_line(&mut answer)?;
        if !answer.trim_start().starts_with(['y', 'Y']) {
            return Ok(false);
        }
        RealDisk.truncate(path, whole).map(|()| true)
    });
    match cut {
        Ok(true) => {
            say(format_args!("{shown}: truncated, and whole now"));
            Outcome::Whole
        }
        Ok(false) => Outcome::Broken,
        Err(error) => {
            complain(format_args!("{shown}: can't be truncated: {error}"));
            Outcome::Unreadable
        }
    }
}

/// Locks the files of an append-only folder against servers. Returns `None` if a server uses them.
///
/// # Errors
/// It is another kind of file, or the file system has no locks.
fn lock(path: &Path) -> io::Result<Option<FilesLock>> {
    let name = path.file_name().and_then(OsStr::to_str);
    let numbered = name.and_then(|name| name.strip_suffix(".incr.aof"));
    let (name, _) = numbered
        .and_then(|name| name.rsplit_once('.'))
        .ok_or(io::ErrorKind::NotFound)?;
    RealDisk.lock_files(folder_of(path), name)
}

/// Contents of a file, as one line.
fn described(contents: &Contents) -> String {
    let mut text = String::new();
    // Writing to a string can't fail.
    let _ = match contents {
        Contents::Snapshot(facts) => snapshot(facts, &mut text),
        Contents::Log(None, facts) => log(facts, &mut text),
        Contents::Log(Some(base), facts) => snapshot(base, &mut text)
            .and_then(|()| text.write_str(", then "))
            .and_then(|()| log(facts, &mut text)),
        Contents::Backup(inventory) => {
            let (files, source) = (
                count(inventory.files.len() as u64, "file"),
                &inventory.origin.source,
            );
            write!(
                text,
                "backup of {}, {}: {files}",
                source.escape_debug(),
                inventory.made
            )
        }
        Contents::Manifest(bases, increments) => {
            let (bases, increments) = (
                count(*bases as u64, "base"),
                count(*increments as u64, "increment"),
            );
            write!(text, "manifest: {bases}, {increments}")
        }
    };
    text
}

fn snapshot(facts: &SnapshotFacts, text: &mut String) -> fmt::Result {
    write!(text, "snapshot of version {}", facts.version)?;
    if let Some(writer) = &facts.writer {
        write!(text, " by {}", writer.escape_debug())?;
    }
    if let Some(made) = facts.made {
        write!(text, ", {made}")?;
    }
    write!(text, ": {}", count(facts.keys, "key"))?;
    if facts.expiring > 0 {
        write!(text, " ({} of them expire)", facts.expiring)?;
    }
    for what in &facts.dropped {
        write!(text, ", {what} (which Darter drops)")?;
    }
    match facts.indexes {
        0 => {}
        1 => write!(text, ", 1 search index")?,
        number => write!(text, ", {number} search indexes")?,
    }
    match facts.functions {
        0 => Ok(()),
        number => write!(
            text,
            ", {}",
            match number {
                1 => "1 library of functions".to_owned(),
                _ => format!("{number} libraries of functions"),
            }
        ),
    }
}

fn log(facts: &LogFacts, text: &mut String) -> fmt::Result {
    write!(text, "log: {}", count(facts.commands, "command"))?;
    match facts.times {
        Some((first, last)) => write!(text, " from {first} to {last}"),
        None => Ok(()),
    }
}

fn count(number: u64, what: &str) -> String {
    format!("{number} {what}{}", if number == 1 { "" } else { "s" })
}
