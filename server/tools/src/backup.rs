//! `darter backup`: a dated, verified copy of a running server's data.

use super::client::{Address, Client, Credentials};
use super::cluster::primaries::own_id;
use super::coverage::Coverage;
use super::for_version::{TargetArguments, convert};
use super::identity::{ATTEMPTS, Identity, Role, is_plain_port, others_at, reach};
use super::login::LoginArguments;
use super::place::{PART_SIZE, Place, is_dated};
use super::progress::ProgressLine;
use super::source::{BackupOptions, Brought, Method, refuses_replication, source};
use super::{UNKNOWN_COMMAND, complain, look_at, now, say};
use persistence::backup::INVENTORY;
use persistence::backup::draft::Draft;
use persistence::backup::inventory::Inventory;
use persistence::backup::restoration::backups;
use std::io::{self, ErrorKind};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

const DETAILS: &str = "\
Writes to DIR/DATE-TIME/ a snapshot, or a base file with the log after it, and backup.toml with sizes and checksums.
Everything is synced and verified value by value before the folder gets its final name.

Without --files, the data is received as by a replica, from any host. A server that does not support replication is
copied by its files if they are on this machine, and else key by key.

Exit status: 0 the backup is complete, 1 it failed, 3 it lacks what is listed: the slots of a cluster's other nodes without --cluster, or data
that --for-version leaves out. Only a complete backup lets --keep delete others.";

/// Longest wait for a second whose name no other backup has.
const MAX_NAME_WAIT_SECONDS: u32 = 30;

#[derive(Debug, clap::Args)]
#[command(after_help = DETAILS)]
pub(super) struct Arguments {
    /// Folder for the backups, or s3://BUCKET/PREFIX
    dir: PathBuf,
    /// Address of the server: HOST, HOST:PORT, or the path of a socket
    #[arg(long, value_name = "ADDRESS", default_value_t)]
    from: Address,
    /// Copies the files of a server on this machine, including the history in its append-only folder
    #[arg(long)]
    files: bool,
    /// Copies the whole cluster of that server into one snapshot, also while slots move
    #[arg(long, conflicts_with_all = ["files", "seconds"])]
    cluster: bool,
    /// Then deletes all but this number of the newest complete backups in DIR
    #[arg(long, value_name = "COUNT")]
    keep: Option<NonZeroUsize>,
    /// Also records writes for this time, for restore --to. Ctrl-C ends it early
    #[arg(long = "for", default_value_t)]
    seconds: u64,
    /// Size of the parts of an upload to S3, of which a file has at most 10,000
    #[arg(long, value_name = "MIB", default_value_t = PART_SIZE, value_parser = clap::value_parser!(u16).range(5..=5120))]
    part_size: u16,
    #[command(flatten)]
    target: TargetArguments,
    #[command(flatten)]
    login: LoginArguments,
}

pub(super) fn run(arguments: &Arguments) -> Result<ExitCode, String> {
    if arguments.files && arguments.seconds > 0 {
        return Err("--files and --for don't go together".to_owned());
    }
    let wanted = BackupOptions {
        address: arguments.from.clone(),
        method: if arguments.files {
            Method::Files
        } else {
            Method::Replication
        },
        whole_cluster: arguments.cluster,
        target: arguments.target.target(),
        follow: Duration::from_secs(arguments.seconds),
    };
    let (folder, credentials) = (&arguments.dir, arguments.login.credentials()?);
    let place = Place::of(folder, arguments.part_size)?;
    if let Err(error) = place.remove_leftovers(folder) {
        complain(format_args!("can't delete unfinished backups: {error}"));
    }
    let mut progress = ProgressLine::new();
    let mut copy = |method| {
        write(
            &place,
            folder,
            &BackupOptions {
                method,
                ..wanted.clone()
            },
            &credentials,
            &mut progress,
        )
    };
    let (path, losses) = match copy(wanted.method) {
        Err(why) if arguments.files || !refuses_replication(&why) => Err(why),
        Err(why) if !wanted.follow.is_zero() => Err(format!("{why}: leave out --for")),
        Err(why) if why == UNKNOWN_COMMAND && wanted.target.is_none() && !wanted.whole_cluster => {
            copy(Method::Files).or_else(|_| copy(Method::Scan))
        }
        Err(why) => copy(Method::Scan).map_err(|later| format!("{why}. Key by key: {later}")),
        result => result,
    }?;
    progress.clear();
    if !losses.is_empty() {
        say(format_args!(
            "{}: the backup is verified, but lacks\n  {}",
            path.display(),
            losses.join("\n  ")
        ));
        return Ok(ExitCode::from(3));
    }
    say(format_args!(
        "{}: the backup is whole and verified",
        path.display()
    ));
    if let Some(count) = arguments.keep {
        remove_older(&place, folder, &path, count.get() - 1)
            .map_err(|error| format!("can't delete older backups: {error}"))?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Writes a backup into `folder`. Returns its path, and what it lacks.
fn write(
    place: &Place,
    folder: &Path,
    wanted: &BackupOptions,
    credentials: &Credentials,
    progress: &mut ProgressLine,
) -> Result<(PathBuf, Vec<String>), String> {
    let mut client = Client::connect(&wanted.address, credentials)?;
    // Dragonfly takes REPLCONF for the start of its own protocol, and writes its own files.
    let is_dragonfly = matches!(client.info("server", "dragonfly_version"), Ok(Some(_)));
    if is_dragonfly && wanted.method != Method::Scan {
        return Err(UNKNOWN_COMMAND.to_owned());
    }
    if !is_dragonfly && is_plain_port(&mut client)? {
        return Err(format!(
            "{} is a plain-port, which hides the server's role: use its main port",
            wanted.address
        ));
    }
    let mut coverage = match (Coverage::of(&mut client)?, wanted.whole_cluster) {
        (Coverage::Standalone, true) => {
            return Err(format!("{} is no node of a cluster", wanted.address));
        }
        (_, true) => Coverage::Standalone,
        (coverage, false) => coverage,
    };
    if let Some(server) = Identity::of(&mut client)? {
        if coverage == Coverage::Standalone && !wanted.whole_cluster {
            check_data_set(&server, &wanted.address, credentials)?;
        }
        progress.observe(|| server.reconnect(&wanted.address, credentials));
    }
    let node = match coverage {
        Coverage::Slots(_) => Some(own_id(&mut client)?),
        Coverage::Standalone | Coverage::Hidden => None,
    };
    let cannot = |error| format!("can't write to {}: {error}", folder.display());
    let mut draft = begin_draft(place, folder).map_err(cannot)?;
    let mut brought = source(wanted, credentials).pour(&mut client, &mut draft, progress)?;
    let fault = brought.fault.take();
    drop(client);
    // Slots may have left meanwhile. A recording also ends when its server does, and stays valid.
    if let Some(node) = node {
        let address = std::slice::from_ref(&wanted.address);
        let again = reach(address, credentials, ATTEMPTS, |client| {
            Ok(own_id(client)? == node)
        });
        match again.and_then(|mut client| Coverage::of(&mut client)) {
            Ok(later) => coverage = coverage.and(later),
            Err(_) if !wanted.follow.is_zero() => {}
            Err(why) => return Err(format!("can't confirm the slots of the node {node}: {why}")),
        }
    }
    brought.origin.missing_slots = coverage.missing();
    let converted = wanted
        .target
        .map(|target| convert(&mut draft, target, progress))
        .transpose();
    let left_out = converted
        .map_err(|fault| format!("can't convert the snapshot: {fault}"))?
        .unwrap_or_default();
    brought.origin.left_out.extend(left_out);
    let inventory = inventory(brought, &wanted.address, &draft);
    verify(&inventory, &draft, progress)?;
    let text = inventory.text().map_err(cannot)?;
    draft.write(INVENTORY, text.as_bytes()).map_err(cannot)?;
    let path = place.finish(draft).map_err(cannot)?;
    match fault {
        None => Ok((path, inventory.origin.gaps())),
        Some(fault) => Err(format!(
            "{} has only the writes before a command that no Darter could restore: {fault}",
            path.display()
        )),
    }
}

/// Reads all files of a draft back.
fn verify(
    inventory: &Inventory,
    draft: &Draft<'_>,
    progress: &mut ProgressLine,
) -> Result<(), String> {
    let all = inventory.bytes();
    let verified = inventory.verify(draft.disk(), draft.folder(), &mut |name, done| {
        progress.show(format_args!("verifying {name}"), done, all);
    });
    verified.map_err(|fault| format!("it can't be read back: {fault}"))?;
    look_at(draft, progress)
}

/// Fails if `address` also leads to servers with other data than `server`. Nothing would show which data the user means.
fn check_data_set(
    server: &Identity,
    address: &Address,
    credentials: &Credentials,
) -> Result<(), String> {
    // A replica without a link may just have started.
    let has_other_data = |other: &Identity| {
        other.role != Role::DetachedReplica && other.replication_id != server.replication_id
    };
    if others_at(address, credentials, server)
        .iter()
        .any(has_other_data)
    {
        return Err(format!(
            "{address} leads to several servers with different data: name one by its own address"
        ));
    }
    if server.role != Role::Primary {
        say(format_args!(
            "{address} has reached a replica, which may lack the last writes of its primary"
        ));
    }
    Ok(())
}

/// Begins a backup that is named after the present second, or after a later one if other backups have taken that name.
fn begin_draft<'p>(place: &'p Place, folder: &Path) -> io::Result<Draft<'p>> {
    let mut seconds = 0;
    loop {
        match place.begin(&folder.join(now().as_name())) {
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::AlreadyExists | ErrorKind::ResourceBusy
                ) && seconds < MAX_NAME_WAIT_SECONDS => {}
            result => return result,
        }
        std::thread::sleep(Duration::from_secs(1));
        seconds += 1;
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

/// Deletes the dated backups besides `newest`, except for the last `kept` of them.
fn remove_older(place: &Place, folder: &Path, newest: &Path, mut kept: usize) -> io::Result<()> {
    let dated = backups(place.disk(), folder)?
        .into_iter()
        .filter(|it| it != newest && it != folder && is_dated(it));
    for backup in dated {
        if kept > 0 {
            let is_partial =
                Inventory::read(place.disk(), &backup).is_ok_and(|it| !it.origin.gaps().is_empty());
            kept -= usize::from(!is_partial);
            continue;
        }
        place.discard(&backup)?;
        say(format_args!("{}: deleted", backup.display()));
    }
    Ok(())
}
