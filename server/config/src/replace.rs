//! Atomic replacement of the small files that a server rewrites: its configuration, its users, its state as a node or Sentinel.
//!
//! Invariant: such files hold passwords, so other users can read neither the new file nor its draft.

use parking_lot::Mutex;
use persistence::disk::{Disk, RealDisk, folder_of};
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::Path;
use std::time::Duration;

/// The mode of a file that only its owner can read and write.
const PRIVATE: u32 = 0o600;

/// Held while a temporary file exists. All threads of a process use the same name for it.
static REPLACING: Mutex<()> = Mutex::new(());

/// Longest delay of the exit by a disk that does not respond.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Replaces a file atomically by a new one with this text, and syncs it.
///
/// # Errors
/// The file has its old or its new content, but the new one may not be durable.
pub fn replace(path: &Path, text: &[u8]) -> io::Result<()> {
    let _replacing = REPLACING.lock();
    let draft = path.with_added_extension(format!("{}.tmp", std::process::id()));
    replace_through(&draft, path, text, &mut |_| Ok(()))?.synced
}

/// Waits for the file that is being replaced, and lets no other replacement begin. The exit of the process follows, which would
/// leave a temporary file behind.
pub fn end_replacements() {
    match REPLACING.try_lock_for(EXIT_TIMEOUT) {
        Some(for_good) => std::mem::forget(for_good),
        None => tracing::warn!("A configuration file is still being saved. Exiting anyway."),
    }
}

/// A file that has taken the place of the old one.
#[derive(Debug)]
pub struct Replaced {
    /// The new file.
    pub file: File,
    /// An error if a power cut can bring the old file back.
    pub synced: io::Result<()>,
}

/// Writes and syncs the file `draft`, passes it to `before_rename`, and renames it to `path`.
///
/// # Errors
/// The old file is unchanged.
pub fn replace_through(
    draft: &Path,
    path: &Path,
    text: &[u8],
    before_rename: &mut dyn FnMut(&File) -> io::Result<()>,
) -> io::Result<Replaced> {
    // Someone may have opened the draft of an earlier attempt, so it is not used again.
    let _ = fs::remove_file(draft);
    let mut options = File::options();
    let mut file = options
        .write(true)
        .create_new(true)
        .mode(PRIVATE)
        .open(draft)?;
    keep_group(&file, path);
    let renamed = file
        .write_all(text)
        .and_then(|()| file.sync_all())
        .and_then(|()| before_rename(&file))
        .and_then(|()| fs::rename(draft, path));
    if renamed.is_err() {
        let _ = fs::remove_file(draft);
    }
    renamed?;
    let synced = RealDisk.sync_folder(folder_of(path));
    Ok(Replaced { file, synced })
}

/// Gives `draft` the group and the mode of the old file, if that one keeps all others out. Such a mode was chosen on purpose.
fn keep_group(draft: &File, path: &Path) {
    if let Ok(old) = fs::metadata(path)
        && old.mode() & 0o007 == 0
        && fchown(draft, None, Some(old.gid())).is_ok()
    {
        // After a failure the file stays private.
        let _ = draft.set_permissions(Permissions::from_mode(old.mode() & 0o770));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn others_can_never_read_the_new_file() {
        let path = std::env::temp_dir().join(format!("darter-replace-{}", std::process::id()));
        let mode_after_replacing = || {
            replace(&path, b"new").expect("the file can be written");
            fs::metadata(&path).expect("the file exists").mode() & 0o777
        };
        assert_eq!(mode_after_replacing(), 0o600);
        for (old, new) in [(0o644, 0o600), (0o666, 0o600), (0o640, 0o640)] {
            fs::set_permissions(&path, Permissions::from_mode(old)).expect("the test owns it");
            assert_eq!(mode_after_replacing(), new);
        }
        fs::remove_file(&path).expect("the file exists");
    }
}
