//! The separate state file of one Sentinel among several that share their folder and the name of their configuration file.
//!
//! The files are `NAME.state`, `NAME.2.state` and so on. A Sentinel holds the lock of `FILE.lock` while it uses one. The ID and the
//! votes are in the same file, so it is safe for a Sentinel to continue with the file of another one that has ended.

use crate::overlay;
use config::directive::{Directive, Origin};
use config::redis_file;
use data::ordered::ColdSort;
use persistence::disk::LockedFile;
use runtime::host::disk;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Most Sentinels that share a folder.
const MOST: usize = 64;

/// A state file that no other Sentinel uses.
#[derive(Debug)]
pub(crate) struct ClaimedFile {
    pub(crate) path: PathBuf,
    /// None if the folder can't be written, or if its file system has no locks.
    _lock: Option<Box<dyn LockedFile>>,
}

/// Paths of all state files. `first` is that of the configuration file's name in the folder.
fn paths(first: &Path) -> impl Iterator<Item = PathBuf> {
    (1..=MOST).map(|number| match number {
        1 => first.with_added_extension("state"),
        _ => first.with_added_extension(format!("{number}.state")),
    })
}

impl ClaimedFile {
    /// Takes the file at `path`. None if another Sentinel uses it. Without locks that is assumed unless `is_likely_free`.
    fn take(path: PathBuf, is_likely_free: bool) -> Option<ClaimedFile> {
        let lock = match disk().lock_file(&path.with_added_extension("lock")) {
            Ok(lock) => Some(lock?),
            Err(_) if is_likely_free => None,
            Err(_) => return None,
        };
        Some(ClaimedFile { path, _lock: lock })
    }

    /// Takes an existing state that no running Sentinel uses, preferably one that was saved with this port. One of another
    /// port must fit the `sentinel` lines `written`.
    ///
    /// # Errors
    /// A state can't be read.
    pub(crate) fn existing(
        first: &Path,
        port: u16,
        written: &[Directive],
    ) -> Result<Option<(ClaimedFile, Vec<Directive>)>, String> {
        let mut found = Vec::new();
        for path in paths(first).filter(|path| exists(path)) {
            let state = read(&path)?;
            let is_others = overlay::port(&state).is_some_and(|other| other != port);
            if !is_others || overlay::fits(written, &state) {
                found.push((is_others, path));
            }
        }
        found.cold_sort_by_key(|(is_others, _)| *is_others);
        let mut free = found.into_iter();
        let place = free.find_map(|(is_others, path)| ClaimedFile::take(path, !is_others));
        // Its last owner may have saved again before it ended.
        let with_state = |place: ClaimedFile| read(&place.path).map(|state| (place, state));
        place.map(with_state).transpose()
    }

    /// Takes a name that has no file yet.
    ///
    /// # Errors
    /// All names are in use.
    pub(crate) fn unused(first: &Path) -> io::Result<ClaimedFile> {
        let places = paths(first).filter(|path| !exists(path));
        let mut places = places.filter_map(|path| ClaimedFile::take(path, true));
        let place = places.find(|place| !exists(&place.path));
        place.ok_or_else(|| io::Error::other("too many Sentinels share the folder `dir`"))
    }

    /// Removes the state, because the configuration file has it now.
    ///
    /// # Errors
    /// It still exists.
    pub(crate) fn remove(&self) -> io::Result<()> {
        match disk().remove(&self.path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }
}

fn exists(path: &Path) -> bool {
    disk().status(path).is_ok()
}

fn read(path: &Path) -> Result<Vec<Directive>, String> {
    let text = disk().read_all(path);
    let text = text.map_err(|error| format!("{} can't be read: {error}", path.display()))?;
    let lines = redis_file::directives(&text, Origin::File(Arc::from(path)));
    let lines: Result<Vec<Directive>, _> = lines.collect();
    lines.map_err(|fault| fault.to_string())
}
