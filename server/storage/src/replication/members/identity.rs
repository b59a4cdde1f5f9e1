//! The files by which a restarted server knows which member it was (rule 7 of [`replication::members`]).
//!
//! | File | Content |
//! |---|---|
//! | `NAME.member` | the member's number. Without it the origin in the data is ignored, as that of a backup must be |
//! | `NAME.stopped` | after a clean shutdown: the promised term, the host, and the end of the data |
//!
//! `NAME` is `appendfilename`, or without an AOF `dbfilename`. It stays `dbfilename` if the AOF is turned on later beside save points,
//! because the next start may be with or without the AOF.
//!
//! Invariant: `NAME.stopped` is durably deleted before the member promises or acknowledges anything.

use super::guests::Guest;
use crate::Storage;
use config::Settings;
use parking_lot::Mutex;
use persistence::disk::{Disk, folder_of, store};
use replication::members::stored::Note;
use replication::members::{MemberId, Membership, Origin, Term};
use replication::{ReplicationId, ReplicationOffset};
use runtime::clock::steady_now;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// State of the file with the member's number. Its lock is held while the file is written.
#[derive(Debug, Default)]
pub(super) struct MemberFile(Mutex<Saved>);

#[derive(Debug, Default)]
struct Saved {
    /// Path and content of the file, if there is one.
    file: Option<(PathBuf, MemberId)>,
    /// True if the last attempt has failed, which was logged.
    has_failed: bool,
    /// The end of the loaded data and the state at the last shutdown, if that shutdown was clean.
    last_stop: Option<(ReplicationOffset, String)>,
}

/// The paths that the file with the member's number may have, the preferred one first. A server that stores no data has none.
fn member_paths(settings: &Settings) -> Vec<PathBuf> {
    let (aof, snapshot) = (&settings.append_only, &settings.snapshot);
    let names = [
        aof.appendonly.then_some(aof.appendfilename.as_path()),
        (!snapshot.save.0.is_empty()).then_some(snapshot.dbfilename.as_path()),
    ];
    let directory = settings.general.dir.as_path();
    let paths = names.into_iter().flatten().map(|name| directory.join(name));
    paths
        .map(|path| path.with_added_extension("member"))
        .collect()
}

impl Saved {
    /// Path and content that the file should have. None if this server is no member, or stores no data.
    fn wanted_file(&self, storage: &Storage, settings: &Settings) -> Option<(PathBuf, MemberId)> {
        let me = storage.replication.members.lock().membership.as_ref()?.me();
        let paths = member_paths(settings);
        let present = self.file.as_ref().map(|(path, _)| path);
        let path = present.filter(|path| paths.contains(path));
        Some((path.or(paths.first())?.clone(), me))
    }
}

/// True for a member that has files, and so is the same member after a clean shutdown.
pub fn outlasts_stop(storage: &Storage, settings: &Settings) -> bool {
    Saved::default().wanted_file(storage, settings).is_some()
}

fn replace(disk: &dyn Disk, path: &Path, text: &str) -> io::Result<()> {
    let temp = path.with_added_extension("temp");
    store(disk, text.as_bytes(), &temp)?;
    disk.rename_durably(&temp, path)
}

fn remove(disk: &dyn Disk, path: &Path) -> io::Result<()> {
    match disk.remove(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| disk.sync_folder(folder_of(path))),
    }
}

/// Brings the file with the member's number up to date, and returns its path and content. Blocks.
fn save_number(storage: &Storage, settings: &Settings) -> Option<(PathBuf, MemberId)> {
    let mut saved = runtime::thread::lock(&storage.replication.members.file.0);
    let (disk, wanted) = (&*storage.disk, saved.wanted_file(storage, settings));
    if saved.file == wanted {
        return wanted;
    }
    let is_obsolete = |path: &&PathBuf| wanted.as_ref().is_none_or(|it| it.0 != **path);
    let mut obsolete = saved.file.iter().map(|it| &it.0).filter(is_obsolete);
    let written = wanted
        .iter()
        .try_for_each(|(path, me)| replace(disk, path, &format!("{me}\n")));
    match written.and_then(|()| obsolete.try_for_each(|path| remove(disk, path))) {
        Ok(()) => (saved.file, saved.has_failed) = (wanted.clone(), false),
        Err(_) if std::mem::replace(&mut saved.has_failed, true) => {}
        Err(error) => {
            let path = wanted.as_ref().or(saved.file.as_ref())?.0.display();
            tracing::warn!(
                file = %path, "Can't update {path}: {error}. Until that works, a restart may not recognize this server's group"
            );
        }
    }
    wanted
}

/// On core 0: saves the member's number on another thread, if it has changed.
pub fn keep_number_saved(storage: &Arc<Storage>, settings: &Arc<Settings>) {
    let saved = storage.replication.members.file.0.try_lock();
    let is_outdated = saved.is_some_and(|saved| saved.file != saved.wanted_file(storage, settings));
    if is_outdated && !storage.replication.following.is_starting() {
        let (shared, settings) = (storage.clone(), settings.clone());
        // Without a thread, the next period tries again.
        let _ = storage
            .threads
            .workers
            .run(move || drop(save_number(&shared, &settings)));
    }
}

/// The state at a clean shutdown, as text. A start that finds the same has all that this member had.
/// The text differs on another host and in a copy of the directory, which must not pass for the member.
fn state_at_stop(
    settings: &Settings,
    (path, me): (&Path, MemberId),
    (id, offset): (ReplicationId, ReplicationOffset),
    origin: &Origin,
) -> String {
    let host = match &settings.replication.announce_ip {
        Some(name) => name.to_string(),
        None => runtime::host::name(),
    };
    let file = runtime::host::disk().status(path);
    let file = file.unwrap_or_default();
    let (inode, written) = (file.inode, file.modified.nanos);
    let port = settings.replication_port();
    format!("{me} {host}:{port} {inode} {written}\n{id} {offset}\n{origin}\n")
}

/// Records a clean shutdown, after the cores have ended and the data is saved.
pub fn record_stop(storage: &Storage) {
    let (state, settings) = (&storage.replication, storage.append_only.settings());
    let membership = state.members.lock().membership.clone();
    let known = membership.and_then(|it| Some((it.origin()?, it.promised())));
    let Some((origin, promised)) = known else {
        return;
    };
    let Some((path, me)) = save_number(storage, &settings) else {
        return;
    };
    let history = state.history().clone();
    let mut text = state_at_stop(
        &settings,
        (&path, me),
        (history.id(), history.offset()),
        &origin,
    );
    // A shutdown at the very end of the load leaves the files as they were, although the history has a new name by then.
    let last_stop = runtime::thread::lock(&state.members.file.0)
        .last_stop
        .take();
    let last_stop = last_stop.filter(|(end, last)| *end == history.offset() && *last != text);
    text.extend(last_stop.map(|(_, last)| last));
    let path = path.with_extension("stopped");
    if let Err(error) = replace(&*storage.disk, &path, &format!("{promised}\n{text}")) {
        let path = path.display();
        tracing::warn!(
            file = %path, "Can't write {path}: {error}. The group will take this shutdown for a crash"
        );
    }
}

/// The files of the member that this server was before its start.
#[derive(Debug)]
pub struct FormerMember {
    number: MemberId,
    /// Path of the file with that number.
    path: PathBuf,
    /// Content of the file that a clean shutdown has left.
    stopped: Option<String>,
}

impl FormerMember {
    /// Reads the files, before the cores start. None if this server was no member, or can be none now.
    ///
    /// # Errors
    /// The member's number can't be read. The text is the server's last log line.
    pub fn take(storage: &Storage, settings: &Settings) -> Result<Option<Self>, String> {
        let mut paths = member_paths(settings).into_iter();
        let Some(path) = paths.find(|path| storage.has_file(path) != Ok(false)) else {
            return Ok(None);
        };
        let disk = &*storage.disk;
        let is_member = settings.replication.replicas_before_reply > 0;
        let read = |path: &Path| disk.open(path).and_then(io::read_to_string);
        let parse = |text: String| {
            text.trim()
                .parse()
                .map_err(|_| ErrorKind::InvalidData.into())
        };
        let number = match read(&path).and_then(parse) {
            Ok(number) => number,
            Err(_) if !is_member => return Ok(None),
            Err(error) => {
                let path = path.display();
                return Err(format!(
                    "Can't read {path}: {error}. Delete it to start as a new member, whose data any primary may replace"
                ));
            }
        };
        let stopped = read(&path.with_extension("stopped")).ok();
        storage.replication.members.file.0.lock().file = Some((path.clone(), number));
        // A primary that has lost the parameter still has to end its group.
        let is_needed = is_member || stopped.is_some() && settings.replication.replicaof.is_none();
        let mut member = FormerMember {
            number,
            path,
            stopped,
        };
        if !is_needed {
            member.use_up_stop(storage);
        }
        Ok(is_needed.then_some(member))
    }

    /// Removes the mark of a clean shutdown, which is wrong as soon as this server promises or acknowledges anything. Until the end of the
    /// load it does neither, so a start that is interrupted keeps the vote.
    fn use_up_stop(&mut self, storage: &Storage) {
        let path = self.path.with_extension("stopped");
        if self.stopped.is_some()
            && let Err(error) = remove(&*storage.disk, &path)
        {
            let path = path.display();
            tracing::warn!(
                file = %path, "Can't delete {path}: {error}. The group will take the last shutdown for a crash"
            );
            self.stopped = None;
        }
    }

    /// True if `note` describes data that this member has stored, and not a backup of another group.
    pub(crate) fn has_stored(&self, note: &Note) -> bool {
        note.origin.roster.has_server_of(self.number)
    }

    /// Continues as a member with the loaded data, which `note` describes. Clients must still wait.
    pub(crate) fn resume(mut self, storage: &Storage, settings: &Settings, note: &Note) {
        self.use_up_stop(storage);
        let replication = &storage.replication;
        let (me, promised) = match self.promise_at_clean_stop(settings, note) {
            Some((promised, state)) => {
                let mut saved = runtime::thread::lock(&replication.members.file.0);
                saved.last_stop = Some((note.offset, state));
                (self.number, promised)
            }
            None => (
                self.number.after_restart(replication.new_member()),
                Term::default(),
            ),
        };
        let copies = settings.replication.replicas_before_reply as usize;
        let was_elected = note.origin.roster.is_current_for(me, promised);
        if copies == 0 && (!was_elected || replication.following.is_replica()) {
            return;
        }
        let (group, offset) = (note.origin.roster.group, note.offset);
        let standing = match me == self.number {
            true => "The last shutdown was clean, so this server keeps its vote",
            false => "Its last writes may be missing, so this server is a new member",
        };
        tracing::info!("The data belongs to the group {group}, up to offset {offset}. {standing}");
        let mut state = replication.members.lock();
        let origin = Arc::unwrap_or_clone(note.origin.clone());
        state.membership = Some(Membership::restored(me, promised, origin));
        if !replication.following.is_replica() {
            if copies == 0 {
                state.guest = Some(Guest::Promoted(steady_now()));
            }
            replication.members.lead(&mut state, |member| {
                member.resume_leading(copies, offset, steady_now())
            });
        }
    }

    /// The promised term and the state at the last shutdown, if that was clean and has left the loaded data.
    fn promise_at_clean_stop(&self, settings: &Settings, note: &Note) -> Option<(Term, String)> {
        let (promised, text) = self.stopped.as_ref()?.split_once('\n')?;
        let found = state_at_stop(
            settings,
            (&self.path, self.number),
            (note.history?.0, note.offset),
            &note.origin,
        );
        let promised = promised.parse().ok().filter(|_| text.contains(&found))?;
        Some((promised, found))
    }
}
