//! `darter backup`: a dated, verified copy of a running server's data.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use persistence::backup::INVENTORY;
use persistence::backup::draft::Draft;
use persistence::backup::inventory::Inventory;
use persistence::disk::RealDisk;

use super::client::{Address, Client, Credentials};
use super::options::{Flag, Options};
use super::progress::ProgressLine;
use super::source::{BackupOptions, Brought, source};
use super::{UNKNOWN_COMMAND, ended, look_at, now, say};

pub(super) const USAGE: &str = "\
Usage: darter backup DIR [--from HOST:PORT|SOCKET] [--user NAME] [--password-file FILE] [--files] [--for SECONDS]

Writes the data of a running server to DIR/DATE-TIME/: a snapshot, or a base file with the log after it, and backup.toml with
sizes and checksums. Everything is synced and verified value by value before the folder gets its final name.

  --from           address of the server; 127.0.0.1:6379 by default
  --user           user name; the password is read from FILE or from the environment variable DARTER_PASSWORD
  --files          copies the files of a server on this machine, including the history in its append-only folder;
                   without it, the data is received as by a replica, from any host
  --for SECONDS    also records writes for this time, with timestamps: restore --to can return to any second. Ctrl-C ends it early

A server that does not support replication is always copied by its files.
Exit status: 0 the backup is complete, 1 it failed.";

const FLAGS: [Flag; 5] = [
    Flag::Value("from"),
    Flag::Value("user"),
    Flag::Value("password-file"),
    Flag::Switch("files"),
    Flag::Value("for"),
];

pub(super) fn run(arguments: &[OsString]) -> ExitCode {
    ended(back_up(arguments))
}

fn back_up(arguments: &[OsString]) -> Result<(), String> {
    let options = Options::parse(arguments, &FLAGS)?;
    let folder = options.only_word("folder for the backups")?;
    let (wanted, credentials) = (wanted(&options)?, credentials(&options)?);
    let mut progress = ProgressLine::new();
    let path = match write(folder, &wanted, &credentials, &mut progress) {
        Err(why) if why == UNKNOWN_COMMAND && wanted.follow.is_zero() => {
            let from_files = true;
            write(
                folder,
                &BackupOptions {
                    from_files,
                    ..wanted
                },
                &credentials,
                &mut progress,
            )
        }
        Err(why) if why == UNKNOWN_COMMAND => {
            Err("the server does not replicate: leave out --for".to_owned())
        }
        result => result,
    }?;
    progress.clear();
    say(format_args!(
        "{}: the backup is whole and verified",
        path.display()
    ));
    Ok(())
}

fn wanted(options: &Options) -> Result<BackupOptions, String> {
    let from = options
        .text("from")?
        .map_or(Ok(Address::default()), str::parse)?;
    let seconds = options.text("for")?.map_or(Ok(0), str::parse);
    let seconds: u64 = seconds.map_err(|_| "--for takes a number of seconds")?;
    let from_files = options.has("files");
    if from_files && seconds > 0 {
        return Err("--files and --for don't go together".to_owned());
    }
    Ok(BackupOptions {
        address: from,
        from_files,
        follow: Duration::from_secs(seconds),
    })
}

fn credentials(options: &Options) -> Result<Credentials, String> {
    let password = match options.get("password-file") {
        Some(path) => {
            let path = Path::new(path);
            let read = std::fs::read(path);
            let bytes = read.map_err(|error| format!("can't read {}: {error}", path.display()))?;
            Some(bytes.trim_ascii_end().to_vec())
        }
        None => std::env::var("DARTER_PASSWORD")
            .ok()
            .map(String::into_bytes),
    };
    let user = options.text("user")?.map(str::to_owned);
    match user.is_some() && password.is_none() {
        true => Err(
            "--user needs a password: --password-file, or DARTER_PASSWORD in the environment"
                .to_owned(),
        ),
        false => Ok(Credentials { user, password }),
    }
}

/// Writes a backup into `folder`. Returns its path.
fn write(
    folder: &Path,
    wanted: &BackupOptions,
    credentials: &Credentials,
    progress: &mut ProgressLine,
) -> Result<PathBuf, String> {
    let mut client = Client::connect(&wanted.address, credentials)?;
    let target = folder.join(now().as_name());
    let cannot = |error| format!("can't write {}: {error}", target.display());
    let mut draft = Draft::begin(&RealDisk, &target).map_err(cannot)?;
    let mut brought = source(wanted).pour(&mut client, &mut draft, progress)?;
    let refusal = brought.refusal.take();
    drop(client);
    let inventory = inventory(brought, &wanted.address, &draft);
    let all = inventory.bytes();
    let verified = inventory.verify(&RealDisk, draft.folder(), &mut |name, done| {
        progress.show(format_args!("verifying {name}"), done, all);
    });
    verified.map_err(|fault| format!("it can't be read back: {fault}"))?;
    look_at(draft.folder(), progress)?;
    let text = inventory.text().map_err(cannot)?;
    draft.write(INVENTORY, text.as_bytes()).map_err(cannot)?;
    let path = draft.finish().map_err(cannot)?;
    match refusal {
        None => Ok(path),
        Some(refusal) => Err(format!(
            "{} has only the writes before a command that no Darter could restore: {refusal}",
            path.display()
        )),
    }
}

fn inventory(brought: Brought, address: &Address, draft: &Draft<'_>) -> Inventory {
    let mut origin = brought.origin;
    origin.source = address.to_string();
    Inventory {
        made: brought.made,
        origin,
        files: draft.files().to_vec(),
    }
}
