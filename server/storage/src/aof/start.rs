//! Start of the append-only file. An existing folder is continued after it was loaded. Otherwise a folder with an empty base is
//! created before any core runs.

use super::orders::Order;
use super::state::Phase;
use super::timed_disk::TimedDisk;
use super::{load, succession, writer};
use crate::Storage;
use config::Settings;
use engine::order::ShardId;
use persistence::aof::appender::Appender;
use persistence::aof::manifest::Manifest;
use persistence::aof::translation::translate;
use persistence::disk::{Disk, store};
use persistence::rdb::format::Version;
use persistence::snapshot::file::{SnapshotFile, Target};
use persistence::snapshot::header::Header;
use persistence::snapshot::{LoadFault, unpacked};
use replication::version::label::Label;
use runtime::clock::unix_now;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::channel;

/// Continues a folder that was loaded: waits until the manifest lists the increment to append to, and until core 0 records
/// changes. Errors: the message with which the process exits.
pub fn go_on(storage: &Arc<Storage>, manifest: Manifest, end: load::LogEnd) -> Result<(), String> {
    open_writer(storage, manifest)?;
    let (done, is_open) = channel();
    let end = Box::new(end);
    storage.append_only.order(Order::Open { end, done });
    let _ = runtime::thread::receive(&is_open);
    storage
        .append_only
        .begin_and_wait(|| storage.threads.wake(ShardId(0)));
    Ok(())
}

/// Creates a folder with an empty base, before any core runs. Errors: the message with which the process exits.
pub fn begin_empty(storage: &Arc<Storage>, settings: &Arc<Settings>) -> Result<(), String> {
    storage.append_only.set_settings(settings);
    let folder = load::folder(settings);
    let mut appender = Appender::new(TimedDisk::new(storage), folder, Manifest::default());
    create_and_hold(storage, settings)?;
    let (base, increment) = write_empty(storage, settings, &mut appender)
        .map_err(|error| cannot_begin(settings, error))?;
    tracing::info!(file = %base, "Creating AOF base file {base} on server start");
    tracing::info!(file = %increment, "Creating AOF incr file {increment} on server start");
    start_writer(storage, appender)?;
    storage.append_only.take_log(true);
    storage.append_only.report().phase = Phase::On;
    Ok(())
}

/// Creates the folder if it does not exist, and locks its files before the first one is written. Errors: the message with which
/// the process exits.
fn create_and_hold(storage: &Storage, settings: &Settings) -> Result<(), String> {
    let folder = load::folder(settings);
    let created = folder.create(&*storage.disk);
    created.map_err(|error| cannot_begin(settings, error))?;
    storage.append_only.hold_folder(&*storage.disk, &folder)
}

fn cannot_begin(settings: &Settings, why: impl std::fmt::Display) -> String {
    let folder = load::folder(settings);
    let path = folder.path().display();
    format!("Can't begin the append-only folder {path}: {why}")
}

fn write_empty(
    storage: &Storage,
    settings: &Settings,
    appender: &mut Appender,
) -> io::Result<(String, String)> {
    appender.begin_apart()?;
    let target = target(settings);
    let (path, is_snapshot) = (
        target.path.clone(),
        settings.append_only.aof_use_rdb_preamble,
    );
    if is_snapshot {
        let header =
            Header::empty(Version(settings.snapshot.rdb_version).where_fields_expire(false));
        SnapshotFile::create(&*storage.disk, target, &header)?.finish()?;
    } else {
        storage.disk.create(&path)?.sync()?;
    }
    succession::resume(&*storage.disk, appender.folder());
    appender.adopt_base(&path, is_snapshot)
}

/// Makes the loaded snapshot the first base of the folder, in place of the `former` files. Copies it, as the next save replaces the snapshot,
/// or converts it to commands if `aof-use-rdb-preamble` is off. Errors: the message with which the process exits.
pub fn adopt_snapshot(
    storage: &Storage,
    settings: &Settings,
    length: u64,
    label: Label,
    former: Manifest,
) -> Result<Manifest, String> {
    create_and_hold(storage, settings)?;
    let (disk, temp) = (&*storage.disk, target(settings).temp);
    let snapshot = settings.snapshot.dbfilename.as_path();
    let wanted = &settings.append_only;
    let adopt = || -> Result<Manifest, LoadFault> {
        if wanted.aof_use_rdb_preamble {
            // Bytes after its `length`, as `redis-cli --rdb -` leaves them, would be read as commands.
            store(disk, unpacked(disk.open(snapshot)?)?.take(length), &temp)?;
        } else {
            let second = wanted
                .aof_timestamp_enabled
                .then(|| unix_now().seconds() as u64);
            translate(disk, snapshot, &temp, second, settings.tier.dir.is_some())?;
        }
        let folder = load::folder(settings);
        for file in former.files() {
            succession::keep_file(disk, &folder.file(&file.name))?;
        }
        let mut appender = Appender::new(storage.disk.clone(), folder, former);
        // A base of commands has no version of its own.
        if label != Label(None) {
            appender.begin_apart()?;
            appender.append(label.line_after(Label(None)).as_bytes())?;
        }
        let (base, _) = appender.adopt_base(&temp, wanted.aof_use_rdb_preamble)?;
        tracing::info!(file = %base, "Creating AOF base file {base} from {}", snapshot.display());
        Ok(appender.manifest().clone())
    };
    adopt().map_err(|fault| cannot_begin(settings, format!("{}: {fault}", snapshot.display())))
}

pub(super) fn copy(disk: &dyn Disk, from: &Path, to: &Path) -> io::Result<()> {
    store(disk, disk.open(from)?, to)
}

/// Returns the temporary paths of a new base, and the options for writing it.
pub fn target(settings: &Settings) -> Target {
    let name = format!("temp-rewriteaof-bg-{}.aof", runtime::host::process_id());
    let temp: PathBuf = load::folder(settings).file(&name);
    Target {
        path: temp.with_extension("rdb"),
        temp,
        has_checksum: settings.snapshot.rdbchecksum,
        syncs_early: settings.append_only.aof_rewrite_incremental_fsync,
    }
}

/// Checks that the file can be turned on: its folder is sound, is used by no other server, and takes new files. Errors: the
/// message for the log.
pub fn check_folder(storage: &Storage, settings: &Settings) -> Result<(), String> {
    // A writer thread knows the manifest, and may be replacing it.
    if !storage.append_only.has_writer() {
        load::manifest(storage, settings)?;
    }
    create_and_hold(storage, settings)?;
    let name = format!("temp-rewriteaof-{}.aof", runtime::host::process_id());
    let probe = load::folder(settings).file(&name);
    let created = storage.disk.create(&probe).map(drop);
    // If this fails, the next start deletes the file.
    let _ = storage.disk.remove(&probe);
    created.map_err(|error| cannot_begin(settings, error))
}

/// Starts the writer thread for a folder with this manifest. Creates the folder if it does not exist. Errors: the message with
/// which the process exits.
pub fn open_writer(storage: &Arc<Storage>, manifest: Manifest) -> Result<(), String> {
    let folder = load::folder(&storage.append_only.settings());
    let path = folder.path().display().to_string();
    let created = folder.create(&*storage.disk);
    created.map_err(|error| format!("Can't open or create append-only dir {path}: {error}"))?;
    storage.append_only.hold_folder(&*storage.disk, &folder)?;
    let appender = Appender::new(TimedDisk::new(storage), folder, manifest);
    start_writer(storage, appender)
}

fn start_writer(storage: &Arc<Storage>, appender: Appender) -> Result<(), String> {
    let orders = writer::start(storage, appender);
    let orders = orders.map_err(|error| format!("Can't start a thread: {error}"))?;
    storage.append_only.set_writer(Some(orders));
    Ok(())
}
