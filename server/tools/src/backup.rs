//! `darter backup`: a dated, verified copy of a running server's data.

use super::for_version::{TargetArguments, convert, report_settings};
use super::lineage::Lineage;
use super::place::{Place, UploadArguments};
use super::progress::ProgressLine;
use super::pruning::remove_older;
use super::reach::client::{Client, Credentials, text_of};
use super::reach::endpoint::{LoginArguments, Reached};
use super::reach::identity::{ATTEMPTS, Identity, Mode, Role, is_plain_port, others_at, reach};
use super::reach::location::{Address, Location};
use super::reach::nodes::{Coverage, own_id};
use super::reach::primaries::Finder;
use super::source::{BackupOptions, Brought, Failure, Method, check_room, source};
use super::{complain, look_at, now, say, settings};
use data::resp::info::field;
use persistence::backup::INVENTORY;
use persistence::backup::draft::Draft;
use persistence::backup::inventory::{Inventory, Origin};
use std::io::{self, ErrorKind};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

const DETAILS: &str = "\
Writes to DIR/DATE-TIME/ a snapshot, or a base file with the log after it, and backup.toml with checksums, parameters and users.
Everything is synced and verified value by value before the folder gets its final name.

Without --files, the data is received as by a replica, from any host. A server that does not support replication is
copied by its files if its process is seen to use them. Else, or if it can't save or is too full for a snapshot, it is read key by key.

A directory belongs to the server, group or cluster whose backups it has. The tool recognizes that source by its address or its IDs.

Exit status: 0 the backup is complete, 1 it failed, 3 it lacks what is listed: the slots of a cluster's other nodes without --cluster, data
that --for-version leaves out, or items that moved while it was read key by key. Only a complete backup lets --keep delete others.";

/// Longest wait for a second whose name no other backup has.
const MAX_NAME_WAIT_SECONDS: u32 = 30;

#[derive(Debug, clap::Args)]
#[command(after_help = DETAILS)]
pub(super) struct Arguments {
    /// Folder for the backups, or s3://BUCKET/PREFIX
    dir: PathBuf,
    /// Address of the server: HOST, HOST:PORT, the path of a socket, or a URL. It may be that of a Sentinel
    #[arg(long, value_name = "ADDRESS", default_value_t)]
    from: Location,
    /// Copies the files of a server on this machine, including the history in its append-only folder
    #[arg(long)]
    files: bool,
    /// Copies the whole cluster of that server into one snapshot, also while slots move
    #[arg(long, conflicts_with_all = ["files", "seconds"])]
    cluster: bool,
    /// Names the source, which is otherwise recognized by its address or its IDs. Backups with the same name replace each other
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    source_name: Option<String>,
    /// Counts a backup as complete that was read key by key beside writers, although it may lack items that were renamed or moved
    #[arg(long)]
    accept_scan: bool,
    /// Reads a large value key by key although its elements can't be measured, and one of them may make the server evict keys
    #[arg(long)]
    risk_evictions: bool,
    /// Then deletes all but this number of the source's newest complete and intact backups in DIR. It spares one that has much more data
    #[arg(long, value_name = "COUNT")]
    keep: Option<NonZeroUsize>,
    /// Also records writes for this time, for restore --to. Ctrl-C ends it early
    #[arg(long = "for", default_value_t)]
    seconds: u64,
    #[command(flatten)]
    uploads: UploadArguments,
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
        endpoint: arguments.login.endpoint(&arguments.from)?,
        method: if arguments.files {
            Method::Files
        } else {
            Method::Replication
        },
        avoids_backlog: arguments.seconds == 0,
        whole_cluster: arguments.cluster,
        target: arguments.target.target(),
        follow: Duration::from_secs(arguments.seconds),
        accepts_scan: arguments.accept_scan,
        risks_evictions: arguments.risk_evictions,
        source_name: arguments.source_name.clone(),
    };
    let folder = &arguments.dir;
    let place = Place::of(folder, &arguments.uploads)?;
    if let Err(error) = place.remove_leftovers(folder) {
        complain(format_args!("can't delete unfinished backups: {error}"));
    }
    let mut progress = ProgressLine::new();
    let (path, origin) = write_in_any_way(&place, folder, &wanted, &mut progress)?;
    progress.clear();
    let gaps = origin.gaps();
    if gaps.is_empty() {
        say(format_args!(
            "{}: the backup is whole and verified",
            path.display()
        ));
    } else {
        say(format_args!(
            "{}: the backup is verified, but lacks\n  {}",
            path.display(),
            gaps.join("\n  ")
        ));
    }
    if let Some(target) = wanted.target {
        report_settings(&origin, target);
    }
    if !origin.is_complete() {
        return Ok(ExitCode::from(3));
    }
    if let Err(why) = announce(&wanted) {
        complain(format_args!(
            "the server's metrics don't show this backup: {why}"
        ));
    }
    if let Some(count) = arguments.keep {
        remove_older(&place, folder, &path, &origin, count.get() - 1)
            .map_err(|error| format!("can't delete older backups: {error}"))?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Tells the servers that they have a good backup, for their metrics.
fn announce(wanted: &BackupOptions) -> Result<(), String> {
    let tell = |client: &mut Client| {
        if let Ok(Some(_)) = client.info("server", "darter_version") {
            text_of(client.ask(&["REPLCONF", "BACKUP", "VERIFIED"])?)?;
        }
        Ok(())
    };
    let mut client = wanted.endpoint.connect()?.client;
    if !wanted.whole_cluster {
        return tell(&mut client);
    }
    let mut primaries = Finder::new(&mut client, &wanted.endpoint.credentials)?.primaries()?;
    primaries
        .iter_mut()
        .try_for_each(|primary| tell(&mut primary.client))
}

/// As [`write()`], but takes another method if the server gives no snapshot.
fn write_in_any_way(
    place: &Place,
    folder: &Path,
    wanted: &BackupOptions,
    progress: &mut ProgressLine,
) -> Result<(PathBuf, Origin), String> {
    let with = |method| BackupOptions {
        method,
        avoids_backlog: false,
        ..wanted.clone()
    };
    let is_replicated = wanted.method == Method::Replication;
    let mut result = write(place, folder, wanted, progress);
    if let Err(Failure::NoRoom(why)) = &result {
        progress.say(format_args!("No snapshot: {why}"));
        let scan = BackupOptions {
            method: Method::Scan,
            ..wanted.clone()
        };
        match write(place, folder, &scan, progress) {
            Ok(written) => return Ok(written),
            Err(Failure::NoRoom(why)) => {
                progress.say(format_args!("Asking for a snapshot after all, as {why}"))
            }
            Err(later) => return Err(format!("{why}. Key by key: {}", String::from(later))),
        }
        result = write(place, folder, &with(Method::Replication), progress);
    }
    let failure = match result {
        Ok(written) => return Ok(written),
        Err(Failure::Other(why))
            if is_replicated && wanted.follow.is_zero() && has_failed_to_save(wanted) =>
        {
            Failure::NoSnapshot(format!("{why}, and the server can't save"))
        }
        Err(Failure::Other(why)) => return Err(why),
        Err(failure) => failure,
    };
    let suits_files = matches!(failure, Failure::NoReplication)
        && wanted.target.is_none()
        && !wanted.whole_cluster;
    let why = String::from(failure);
    if !is_replicated {
        return Err(why);
    }
    if !wanted.follow.is_zero() {
        return Err(format!("{why}: leave out --for"));
    }
    if suits_files && let Ok(written) = write(place, folder, &with(Method::ProvenFiles), progress) {
        return Ok(written);
    }
    progress.say(format_args!("No snapshot: {why}"));
    write(place, folder, &with(Method::Scan), progress)
        .map_err(|later| format!("{why}. Key by key: {}", String::from(later)))
}

/// True if the last snapshot of one of the servers has failed. A server that sends snapshots from its disk then can't send any.
fn has_failed_to_save(wanted: &BackupOptions) -> bool {
    let has_failed = |client: &mut Client| {
        let status = client.info("persistence", "rdb_last_bgsave_status");
        status.is_ok_and(|status| status.as_deref() == Some("err"))
    };
    let Ok(Reached { mut client, .. }) = wanted.endpoint.connect() else {
        return false;
    };
    has_failed(&mut client)
        || wanted.whole_cluster
            && Finder::new(&mut client, &wanted.endpoint.credentials)
                .and_then(|mut finder| finder.primaries())
                .is_ok_and(|mut all| {
                    all.iter_mut()
                        .any(|primary| has_failed(&mut primary.client))
                })
}

/// Fails if the server can't be copied by the wanted method.
fn check_server(client: &mut Client, wanted: &BackupOptions) -> Result<(), Failure> {
    let info = client
        .info_section("default")?
        .required()
        .unwrap_or_default();
    // Dragonfly takes REPLCONF for the start of its own protocol, and writes its own files.
    if field(&info, "dragonfly_version").is_some() {
        return if wanted.method == Method::Scan {
            Ok(())
        } else {
            Err(Failure::NoReplication)
        };
    }
    if is_plain_port(client)? {
        let address = client.address();
        return Err(Failure::Other(format!(
            "{address} is a plain-port, which hides the server's role: use its main port"
        )));
    }
    if wanted.method == Method::Replication {
        check_room(client.address(), &info, wanted)?;
    }
    Ok(())
}

/// Writes a backup into `folder`. Returns its path, and its description.
fn write(
    place: &Place,
    folder: &Path,
    wanted: &BackupOptions,
    progress: &mut ProgressLine,
) -> Result<(PathBuf, Origin), Failure> {
    let Reached {
        mut client, mode, ..
    } = wanted.endpoint.connect()?;
    let address = &client.address().clone();
    let credentials = &wanted.endpoint.credentials;
    check_server(&mut client, wanted)?;
    let mut coverage = match (mode, wanted.whole_cluster) {
        (Mode::Single, true) => {
            return Err(Failure::Other(format!("{address} is no node of a cluster")));
        }
        (_, true) => Coverage::Standalone,
        (_, false) => Coverage::of(&mut client, mode)?,
    };
    if let Some(server) = client.identify()? {
        if mode == Mode::Single {
            check_data_set(&server, address, credentials)?;
        }
        progress.observe(|| client.another());
    }
    let node = match coverage {
        Coverage::Slots(_) => Some(own_id(&mut client)?),
        Coverage::Standalone | Coverage::Hidden => None,
    };
    let mut lineage = Lineage::of(&mut client, mode, &wanted.endpoint)?;
    match &wanted.source_name {
        Some(name) => lineage.name.clone_from(name),
        None => lineage.inherit_name(place.disk(), folder, address)?,
    }
    let cannot = |error| format!("can't write to {}: {error}", folder.display());
    let mut draft = begin_draft(place, folder).map_err(cannot)?;
    let mut brought = pour(client, wanted, &mut draft, progress)?;
    let fault = brought.fault.take();
    // Slots may have left meanwhile. A recording also ends when its server does, and stays valid.
    if let Some(node) = node {
        let again = reach(
            std::slice::from_ref(address),
            credentials,
            ATTEMPTS,
            |client| Ok(own_id(client)? == node),
        );
        match again.and_then(|mut client| Coverage::of(&mut client, mode)) {
            Ok(later) => coverage = coverage.and(later),
            Err(_) if !wanted.follow.is_zero() => {}
            Err(why) => {
                return Err(Failure::Other(format!(
                    "can't confirm the slots of the node {node}: {why}"
                )));
            }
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
    lineage.record_in(&mut brought.origin);
    let mut inventory = inventory(brought, address, &draft);
    let keys = verify(&inventory, &draft, progress)?;
    inventory.origin.keys.get_or_insert(keys);
    let text = inventory.text().map_err(cannot)?;
    draft.write(INVENTORY, text.as_bytes()).map_err(cannot)?;
    let path = place.finish(draft).map_err(cannot)?;
    match fault {
        None => Ok((path, inventory.origin)),
        Some(fault) => Err(Failure::Other(format!(
            "{} has only the writes before a command that no Darter could restore: {fault}",
            path.display()
        ))),
    }
}

/// Copies the data, and notes the parameters that its restore needs.
fn pour(
    mut client: Client,
    wanted: &BackupOptions,
    draft: &mut Draft<'_>,
    progress: &mut ProgressLine,
) -> Result<Brought, Failure> {
    // A joined or converted snapshot is for another server.
    let settings = if wanted.whole_cluster || wanted.target.is_some() {
        Vec::new()
    } else {
        settings::read(&mut client)?
    };
    let (configuration, users) = (
        settings::read_configuration(&mut client),
        settings::read_user_lines(&mut client),
    );
    let mut brought = source(wanted).pour(client, draft, progress)?;
    // The data is worth keeping without them, and a managed service shows neither.
    let mut or_none = |what: &str, lines: Result<Vec<String>, String>| {
        lines.unwrap_or_else(|why| {
            progress.clear();
            complain(format_args!("the backup has no {what}, as {why}"));
            Vec::new()
        })
    };
    brought.origin.configuration = or_none("parameters", configuration);
    brought.origin.users = or_none("users", users);
    brought.origin.settings = settings;
    Ok(brought)
}

/// Reads all files of a draft back. Returns the number of keys in its snapshots.
fn verify(
    inventory: &Inventory,
    draft: &Draft<'_>,
    progress: &mut ProgressLine,
) -> Result<u64, String> {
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
