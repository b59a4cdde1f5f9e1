//! The modes of the files that the server creates. Snapshots, logs and most others hold users' data, so all are private by default.

use rustix::fs::Mode;
use rustix::process::umask;
use std::sync::OnceLock;

/// The umask with which the process has started.
static INHERITED: OnceLock<Mode> = OnceLock::new();

/// Makes new files private to their owner, unless the umask keeps others out already. Such a umask was chosen on purpose, as
/// 027 is for a group that reads backups or logs. The process must have a single thread.
pub fn make_private() {
    let inherited = umask(Mode::RWXG | Mode::RWXO);
    if inherited.contains(Mode::RWXO) {
        umask(inherited);
    }
    INHERITED.get_or_init(|| inherited);
}

/// The mode that the inherited umask leaves of `requested`, for a file without data that other programs use. None if that umask
/// still applies.
pub(crate) fn inherited(requested: u32) -> Option<u32> {
    INHERITED.get().map(|umask| requested & !umask.bits())
}
