//! Deletes temporary files that a killed server left in the data directory. They are useless, and each can be as large as the
//! data.
//!
//! Files whose name contains the process id of a running process are kept, as another server may be saving to the same
//! directory.

use crate::Storage;
use config::Settings;
use std::path::{Path, PathBuf};

/// Limit of process ids in Linux. A larger number in a name is something else, such as a date.
const PID_LIMIT: u32 = 1 << 22;

/// Deletes unfinished snapshots and rewrites in `folder` whose processes have ended.
pub(super) fn remove(storage: &Storage, settings: &Settings, folder: &Path) {
    let disk = &*storage.disk;
    // An unreadable folder is reported when its data is loaded.
    let files = disk.list(folder).unwrap_or_default();
    let left: Vec<PathBuf> = files
        .into_iter()
        .filter(|path| !path.ends_with(settings.snapshot.dbfilename.as_path()))
        .filter(|path| writer_of(path).is_some_and(is_gone))
        .collect();
    let mut open = Vec::new();
    for path in left {
        // An open file keeps its blocks, so that removing the name is fast. A thread frees the blocks when it closes the file.
        open.extend(disk.open(&path).ok());
        match disk.remove(&path) {
            Ok(()) => tracing::info!(
                file = %path.display(), "Removed {}, which an earlier process left unfinished",
                path.display()
            ),
            Err(error) => tracing::warn!(
                file = %path.display(), "Can't remove {}, which an earlier process left unfinished: {error}",
                path.display()
            ),
        }
    }
    if !open.is_empty() {
        // If no thread can be started, the files are closed here, which only takes longer.
        let _ = storage.threads.workers.run(move || drop(open));
    }
}

/// Returns the id of the process that wrote the file, if the name is that of an unfinished file: `temp-PID.rdb` for a snapshot,
/// `temp-TIME.PID.rdb` for a snapshot received from a primary, `temp-rewriteaof-PID.aof` and `temp-rewriteaof-bg-PID.aof` or
/// `.rdb` for a rewrite.
fn writer_of(path: &Path) -> Option<u32> {
    let name = path.file_name()?.to_str()?.strip_prefix("temp-")?;
    let (stem, kind) = name.rsplit_once('.')?;
    let rewrite = stem.strip_prefix("rewriteaof-");
    let pid = match (rewrite, kind) {
        (Some(rest), "aof" | "rdb") => rest.strip_prefix("bg-").unwrap_or(rest),
        (None, "rdb") => match stem.split_once('.') {
            Some((seconds, pid)) if is_number(seconds) => pid,
            _ => stem,
        },
        _ => return None,
    };
    pid.parse()
        .ok()
        .filter(|id| is_number(pid) && *id <= PID_LIMIT)
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// True if the process has ended. Its own id counts as ended, as this process has written nothing yet: in containers every
/// server may have the same id.
fn is_gone(pid: u32) -> bool {
    pid == runtime::host::process_id() || !runtime::host::has_process(pid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_of_unfinished_files_have_a_writer() {
        for (name, pid) in [
            ("temp-12.rdb", Some(12)),
            ("data/temp-1792000000.12.rdb", Some(12)),
            ("temp-rewriteaof-bg-7.aof", Some(7)),
            ("temp-rewriteaof-bg-7.rdb", Some(7)),
            ("temp-rewriteaof-7.aof", Some(7)),
            ("temp-.rdb", None),
            ("temp-12.aof", None),
            ("temp-12a.rdb", None),
            ("temp-sales.12.rdb", None),
            ("temp-12.rdb.gz", None),
            ("temp-99999999999.rdb", None),
            ("temp-20270102.rdb", None),
            ("dump.rdb", None),
            ("temp-appendonly.aof.incr", None),
        ] {
            assert_eq!(writer_of(Path::new(name)), pid, "{name}");
        }
    }

    #[test]
    fn running_processes_are_not_gone() {
        assert!(is_gone(std::process::id()) && !is_gone(1) && is_gone(u32::MAX));
    }
}
