//! Recovery at the start of the server: selects the stored data to load, and continues the append-only file.
//!
//! | `appendonly` | append-only folder | snapshot | loaded |
//! |---|---|---|---|
//! | yes | in use | | the folder, which is appended to |
//! | yes | abandoned | outdated, or none | the folder, which is appended to |
//! | yes | abandoned, or none | not outdated | the snapshot, which becomes the folder's first base |
//! | no | in use | outdated | the folder; nothing is appended |
//! | no | in use | none | the same, if there are save points |
//! | no | any other case | | the snapshot, if there is one |
//!
//! `aof/succession.rs` says when a folder is abandoned, and a snapshot outdated.
//!
//! Several servers can share a folder if their `appendfilename` differs. A second server that appends to the same files would
//! damage them, so it does not start.
//!
//! Redis looks only at the files that `appendonly` names. After a change of it, Redis starts with old data or with none.

use crate::aof::load::LogEnd;
use crate::aof::succession::{self, LeftBehind};
use crate::replication::members::identity::FormerMember;
use crate::snapshot::load::{Loader, load_front};
use crate::snapshot::{leftovers, load};
use crate::{Storage, aof};
use config::Settings;
use engine::shard::DbIndex;
use persistence::aof::manifest::Manifest;
use persistence::snapshot::LoadFault;
use persistence::snapshot::batch::Duplicates;
use replication::members::stored::{Note, Notes};
use replication::position::Position;
use replication::version::label::Label;
use replication::version::{Counter, adapter};
use runtime::clock::{Instant, steady_now};
use std::io::ErrorKind;
use std::sync::Arc;

/// Stored data that a start loads.
#[derive(Debug)]
pub enum Recovery {
    /// No data.
    Nothing,
    /// The snapshot.
    Snapshot,
    /// The snapshot, which becomes the first base of the append-only folder, in place of these abandoned files.
    FirstBase(Manifest),
    /// The append-only folder, which is appended to afterwards.
    Log(Manifest),
    /// The append-only folder of a server that does not append.
    LogOnce(Manifest),
}

impl Recovery {
    /// Selects the data to load. Creates the append-only folder if it is needed and there is no data. Must be called before the
    /// cores start.
    ///
    /// # Errors
    /// The append-only folder is broken, or another server appends to the same files. The text is the server's last log line.
    pub fn choose(storage: &Arc<Storage>, settings: &Arc<Settings>) -> Result<Recovery, String> {
        leftovers::remove(storage, settings, ".".as_ref());
        let has_snapshot = storage.has_file(settings.snapshot.dbfilename.as_path());
        if !settings.append_only.appendonly {
            warn_of_lost_manifest(storage, settings);
            let recovery = choose_without_log(storage, settings, has_snapshot?);
            if !recovery.has_data() {
                refuse_dragonfly_files(storage)?;
            }
            return Ok(recovery);
        }
        let folder = aof::load::folder(settings);
        storage.append_only.hold_folder(&*storage.disk, &folder)?;
        leftovers::remove(storage, settings, folder.path());
        let manifest = aof::load::manifest(storage, settings)?;
        if let Some(manifest) = manifest.filter(|manifest| manifest.files().next().is_some()) {
            let snapshot = settings.snapshot.dbfilename.as_path();
            let is_superseded = succession::is_abandoned(&*storage.disk, &folder)
                && has_snapshot == Ok(true)
                && !succession::is_outdated(&*storage.disk, &folder, snapshot);
            return Ok(if is_superseded {
                Recovery::FirstBase(manifest)
            } else {
                Recovery::Log(manifest)
            });
        }
        if has_snapshot? {
            return Ok(Recovery::FirstBase(Manifest::default()));
        }
        refuse_dragonfly_files(storage)?;
        aof::start::begin_empty(storage, settings)?;
        Ok(Recovery::Nothing)
    }

    /// True if there is data to load.
    pub fn has_data(&self) -> bool {
        !matches!(self, Recovery::Nothing)
    }

    /// Continues the replication history of the snapshot, so that replicas of the primary that wrote it can continue with a
    /// partial resync. Must be called before the cores start, as all of them record the writes that follow.
    pub fn continue_history(&self, storage: &Storage, settings: &Settings) {
        let is_snapshot = matches!(self, Recovery::Snapshot | Recovery::FirstBase(_));
        if !is_snapshot || settings.replication.replicaof.is_some() {
            return;
        }
        let path = settings.snapshot.dbfilename.as_path();
        if let Some(position) = load::position(storage, settings, path) {
            let limit = settings.replication.backlog_size;
            storage
                .replication
                .restore_history(position, limit, steady_now());
        }
    }

    /// Loads the selected data. The cores must be running; clients wait meanwhile.
    ///
    /// # Errors
    /// The data can't be loaded, or the append-only file can't be opened for writing. The text is the server's last log line.
    pub fn run(self, loader: &Loader<'_>, member: Option<FormerMember>) -> Result<(), String> {
        let storage = loader.storage;
        let result = match self {
            Recovery::Nothing => Ok(()),
            Recovery::Snapshot => load_snapshot(loader, member).map(drop),
            Recovery::FirstBase(former) => load_first_base(loader, former, member),
            Recovery::Log(manifest) => load_log(loader, manifest, member),
            Recovery::LogOnce(manifest) => load_log_once(loader, &manifest),
        };
        match result {
            Err(_) if storage.threads.are_ending() => Ok(()),
            Ok(()) => {
                storage.loading.end();
                Ok(())
            }
            failed => failed,
        }
    }
}

fn warn_of_lost_manifest(storage: &Storage, settings: &Settings) {
    let (disk, folder) = (&*storage.disk, aof::load::folder(settings));
    if matches!(folder.read_manifest(disk), Ok(None))
        && let Some(part) = folder.find_orphan(disk)
    {
        tracing::warn!(
            file = %part.display(), "{}. Starting without its data",
            aof::load::unlisted(&folder, &part)
        );
    }
}

/// Selects the data of a server with `appendonly no`.
fn choose_without_log(storage: &Storage, settings: &Settings, has_snapshot: bool) -> Recovery {
    let (disk, folder) = (&*storage.disk, aof::load::folder(settings));
    let (path, snapshot) = (folder.path().display(), &settings.snapshot.dbfilename);
    let without_log = if has_snapshot {
        Recovery::Snapshot
    } else {
        Recovery::Nothing
    };
    let manifest = match folder.read_manifest(disk) {
        Ok(Some(manifest)) if manifest.files().next().is_some() => manifest,
        Err(fault) if !has_snapshot => {
            tracing::warn!(
                file = %path, "{}. Starting without data, as there is no snapshot either; `darter check` shows what the folder {path} holds",
                aof::load::unreadable(&folder, &fault)
            );
            return without_log;
        }
        Ok(_) | Err(_) => return without_log,
    };
    let lock = folder.lock(disk);
    if matches!(lock, Ok(None)) {
        tracing::info!(
            file = %path, "The append-only folder {path} belongs to another server that runs: starting without its data"
        );
        return without_log;
    }
    let file = snapshot.as_path();
    let is_later = !has_snapshot || succession::is_outdated(disk, &folder, file);
    let leave_behind = |is_later| {
        let folder = folder.clone();
        *storage.append_only.left_behind.lock() = Some(LeftBehind { folder, is_later });
    };
    if succession::is_abandoned(disk, &folder) {
        if is_later {
            tracing::warn!(
                file = %path, "The append-only folder {path} is abandoned, as appendonly was turned off. Starting without its data"
            );
        }
        leave_behind(is_later);
        return without_log;
    }
    // Without save points no snapshot would ever supersede the folder, so each start would bring deleted keys back.
    if !has_snapshot && settings.snapshot.save.0.is_empty() {
        tracing::warn!(
            file = %path, "There is an append-only folder {path}, but persistence is off. Starting without its data"
        );
        return without_log;
    }
    leave_behind(has_snapshot && is_later);
    if !has_snapshot {
        return Recovery::LogOnce(manifest);
    }
    // An older snapshot is loaded all the same, as that is how a backup is restored.
    if succession::seems_newer(disk, &folder, &manifest, file) {
        tracing::warn!(
            file = %path, "The append-only folder {path} is newer than {snapshot}, but appendonly is no: its later writes are not loaded"
        );
    }
    Recovery::Snapshot
}

/// Returns the length of the unpacked snapshot in bytes. Its file may be longer.
fn load_snapshot(loader: &Loader<'_>, member: Option<FormerMember>) -> Result<u64, String> {
    let storage = loader.storage;
    let settings = loader.settings;
    let (path, began) = (settings.snapshot.dbfilename.as_path(), Instant::now());
    load::begin(storage, path);
    match load_front(loader, path, Duplicates::Refuse) {
        Ok(brought) => {
            let counter = brought.position.counter(None, brought.has_data);
            take_counter(storage, settings, counter);
            let position = brought.position.position();
            if position.is_none() && settings.replication.replicaof.is_none() {
                storage.replication.descend_from(counter.version.estimate);
            }
            let note = position.as_ref().and_then(Position::to_note);
            if settings.replication.replicaof.is_some() {
                if let Some(position) = position {
                    storage.replication.restore_on_replica(position);
                }
                let following = &storage.replication.following;
                following.set_json_source(brought.author.of_stream());
            }
            if let Some((member, note)) = member.zip(note).filter(|(it, note)| it.has_stored(note))
            {
                member.resume(storage, settings, &note);
            }
            let seconds = began.elapsed().as_secs_f64();
            tracing::info!(file = %path.display(), "DB loaded from disk: {seconds:.3} seconds");
            Ok(brought.length)
        }
        // The file was deleted after the server had found it.
        Err(LoadFault::Disk(error)) if error.kind() == ErrorKind::NotFound => Ok(0),
        Err(fault) => {
            let file = settings.general.dir.as_path().join(path);
            Err(format!(
                "Fatal error loading the DB from {}: {fault}. Terminating server after rdb file reading failure.",
                file.display()
            ))
        }
    }
}

/// Loads the snapshot, which becomes the first base of a new append-only folder. The folder is created after the load, so that
/// a broken snapshot leaves none behind.
fn load_first_base(
    loader: &Loader<'_>,
    former: Manifest,
    member: Option<FormerMember>,
) -> Result<(), String> {
    let storage = loader.storage;
    let settings = loader.settings;
    let path = settings.snapshot.dbfilename.as_path().display();
    tracing::info!(
        file = %path, "appendonly is on and there is no current append-only file: loading {path}, which becomes its first base"
    );
    let length = load_snapshot(loader, member)?;
    if storage.threads.are_ending() {
        return Ok(());
    }
    let mut end = LogEnd::default();
    end.found.label = Label(storage.replication.history().counter());
    let manifest = aof::start::adopt_snapshot(storage, settings, length, end.found.label, former)?;
    aof::start::go_on(storage, manifest, end)
}

/// Gives the server the version of the data that it has loaded.
fn take_counter(storage: &Storage, settings: &Settings, mut counter: Counter) {
    // A primary's own writes belong to a new term.
    counter.is_running &= settings.replication.replicaof.is_some();
    storage.replication.history().set_counter(counter);
}

/// The version of the data in a loaded AOF.
fn counter_of_log(end: &LogEnd) -> Counter {
    end.found.label.0.unwrap_or(Counter {
        version: adapter::of_unknown_age(end.found.has_data),
        is_running: true,
    })
}

fn load_log(
    loader: &Loader<'_>,
    manifest: Manifest,
    member: Option<FormerMember>,
) -> Result<(), String> {
    let storage = loader.storage;
    let settings = loader.settings;
    let is_abandoned = succession::is_abandoned(&*storage.disk, &aof::load::folder(settings));
    let mut end = apply_journal(storage, settings, &manifest)?;
    aof::load::load_files(loader, &manifest, &mut end)?;
    if storage.threads.are_ending() {
        return Ok(());
    }
    match member
        .zip(end.found.notes.last())
        .filter(|(it, note)| it.has_stored(note))
    {
        Some((member, note)) => {
            continue_noted_history(storage, settings, note);
            member.resume(storage, settings, note);
        }
        None => end.found.notes = Notes::default(),
    }
    let mut counter = counter_of_log(&end);
    if !is_abandoned && settings.replication.replicaof.is_none() {
        counter.version = adapter::of_own_aof(counter.version);
        storage.replication.life.lock().has_own_aof = true;
    }
    take_counter(storage, settings, counter);
    aof::start::go_on(storage, manifest, end)
}

/// Continues the replication history at which a member's AOF ends. Data that goes beyond its last note
/// gets a new replication ID, so that no partial resync builds on it.
fn continue_noted_history(storage: &Storage, settings: &Settings, note: &Note) {
    let state = &storage.replication;
    let (id, db) = note.history.unwrap_or_else(|| (state.new_id(), DbIndex(0)));
    let position = Position {
        id,
        offset: note.offset,
        db,
        origin: None,
    };
    match state.following.is_replica() {
        true => state.restore_on_replica(position),
        false => state.restore_history(position, settings.replication.backlog_size, steady_now()),
    }
}

fn apply_journal(
    storage: &Storage,
    settings: &Settings,
    manifest: &Manifest,
) -> Result<LogEnd, String> {
    let folder = aof::load::folder(settings);
    let has_timestamps = settings.append_only.aof_timestamp_enabled;
    let repair = aof::repair::apply_journal(&*storage.disk, &folder, manifest, has_timestamps)?;
    Ok(LogEnd {
        repair,
        ..LogEnd::default()
    })
}

fn load_log_once(loader: &Loader<'_>, manifest: &Manifest) -> Result<(), String> {
    let storage = loader.storage;
    let settings = loader.settings;
    let folder = aof::load::folder(settings);
    let path = folder.path().display();
    storage.append_only.hold_folder(&*storage.disk, &folder)?;
    let mut end = apply_journal(storage, settings, manifest)?;
    storage.append_only.release_folder();
    tracing::warn!(
        file = %path, "There is no snapshot, but an append-only folder: loading {path}. With appendonly no it is not written to, and \
         the next snapshot supersedes it"
    );
    aof::load::load_files(loader, manifest, &mut end).map_err(|why| {
        format!("{why}. The folder {path} is only read because there is no snapshot: move it away to start without data")
    })?;
    take_counter(storage, settings, counter_of_log(&end));
    Ok(())
}

/// Fails if a server without data of its own is started on that of Dragonfly, which it can't read.
fn refuse_dragonfly_files(storage: &Storage) -> Result<(), String> {
    let files = storage.disk.list(".".as_ref()).unwrap_or_default();
    match files
        .iter()
        .find(|file| file.extension().is_some_and(|kind| kind == "dfs"))
    {
        None => Ok(()),
        Some(file) => Err(format!(
            "{} is a snapshot in Dragonfly's own format. Run `SAVE RDB dump.rdb` in Dragonfly, or use `darter import`. \
             To start empty, move the .dfs files away.",
            file.display()
        )),
    }
}
