//! Atomic replacement of the small files that a server rewrites: its configuration, its users, its state as a node or Sentinel.
//!
//! Invariant: such files hold passwords, so other users can read neither the new file nor its draft.

use parking_lot::Mutex;
use persistence::disk::{LocalFile, folder_of};
use runtime::host::{self, ProcessLocal};
use runtime::thread::{lock, lock_within};
use std::io;
use std::path::Path;
use std::time::Duration;

/// Held while a temporary file exists. All threads of a process use the same name for it.
static REPLACING: ProcessLocal<Mutex<()>> = ProcessLocal::new(Mutex::new(()));

/// Longest delay of the exit by a disk that does not respond.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Replaces a file atomically by a new one with this text, and syncs it.
///
/// # Errors
/// The file has its old or its new content, but the new one may not be durable.
pub fn replace(path: &Path, text: &[u8]) -> io::Result<()> {
    let _replacing = lock(REPLACING.get());
    let draft = path.with_added_extension(format!("{}.tmp", host::process_id()));
    replace_through(&draft, path, text, |_| Ok(()))?.synced
}

/// Waits for the file that is being replaced, and lets no other replacement begin. The exit of the process follows, which would
/// leave a temporary file behind.
pub fn end_replacements() {
    match lock_within(REPLACING.get(), EXIT_TIMEOUT) {
        Some(for_good) => std::mem::forget(for_good),
        None => tracing::warn!("A configuration file is still being saved. Exiting anyway."),
    }
}

/// The outcome of a replacement whose new file has taken the place of the old one.
#[derive(Debug)]
pub struct Replaced<T> {
    /// The result of the step before the rename.
    pub prepared: T,
    /// An error if a power cut can bring the old file back.
    pub synced: io::Result<()>,
}

/// Writes and syncs the file `draft`, passes it to `before_rename`, and renames it to `path`.
///
/// # Errors
/// The old file is unchanged.
pub fn replace_through<T>(
    draft: &Path,
    path: &Path,
    text: &[u8],
    before_rename: impl FnOnce(Box<dyn LocalFile>) -> io::Result<T>,
) -> io::Result<Replaced<T>> {
    let disk = host::disk();
    // Someone may have opened the draft of an earlier attempt, so it is not used again.
    let _ = disk.remove(draft);
    let mut file = disk.create_private(draft, path)?;
    let renamed = file
        .write(text)
        .and_then(|()| file.sync_with_metadata())
        .and_then(|()| before_rename(file))
        .and_then(|prepared| disk.rename(draft, path).map(|()| prepared));
    if renamed.is_err() {
        let _ = disk.remove(draft);
    }
    Ok(Replaced {
        prepared: renamed?,
        synced: disk.sync_folder(folder_of(path)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{self, Permissions};
    use std::os::unix::fs::{MetadataExt, PermissionsExt};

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
