//! Loads the snapshot of a full resync from its file, which then becomes the base of the AOF if there is one.

use crate::Storage;
use crate::aof::rebase::NextBase;
use crate::snapshot::load::{Brought, Loader, load_front};
use crate::snapshot::loading::{Began, Destination};
use config::Settings;
use persistence::snapshot::LoadFault;
use persistence::snapshot::batch::Duplicates;
use std::path::Path;

/// True if snapshots made for replication are deleted after use: `rdb-del-sync-files` is on, and nothing else is stored on
/// disk.
pub fn deletes_sync_files(settings: &Settings) -> bool {
    settings.snapshot.rdb_del_sync_files && !keeps_files(settings)
}

fn keeps_files(settings: &Settings) -> bool {
    !settings.snapshot.save.0.is_empty() || settings.append_only.appendonly
}

/// True if a full sync must leave no dump file behind, because this server of a group has had none and never saves. Its next start would
/// load that file, however old, and bring deleted keys back to the whole group.
pub fn stays_without_dump(storage: &Storage, settings: &Settings) -> bool {
    let has_version = storage.replication.history().version().is_some();
    has_version
        && !keeps_files(settings)
        && storage.has_file(settings.snapshot.dbfilename.as_path()) == Ok(false)
}

/// The end of a load from the file of a full resync.
pub struct Loaded {
    /// The contents besides the keys, or the fault.
    pub result: Result<Brought, LoadFault>,
    /// True if the snapshot has become the base of the AOF.
    pub is_base: bool,
}

/// Loads the snapshot in `path`, which is the dump file unless it `is_temporary`. Blocks. The caller ends the load.
pub fn load_stored(loader: &Loader<'_>, path: &Path, is_temporary: bool) -> Loaded {
    let storage = loader.storage;
    let settings = loader.settings;
    let size = storage.disk.size(path).unwrap_or(0);
    storage.loading.begin(Began::now(size), Destination::Data);
    let base = NextBase::of(storage, settings, path);
    let result = load_front(loader, path, Duplicates::Replace);
    if is_temporary || result.is_ok() && deletes_sync_files(settings) {
        // If the deletion fails, the remaining file does no harm.
        let _ = storage.disk.remove(path);
    }
    let is_base = base.is_some_and(|base| match result {
        Ok(_) => base.adopt(storage),
        Err(_) => {
            base.discard(storage);
            false
        }
    });
    Loaded { result, is_base }
}
