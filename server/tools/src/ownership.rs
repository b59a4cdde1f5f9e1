//! Keeps the files that the tools write from other users, and usable by their server.

use rustix::fs::Mode;
use rustix::process::{geteuid, umask};
use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::Path;

/// From now on only its owner can use a file or directory that this process or its children create.
pub(super) fn make_new_files_private() {
    umask(Mode::RWXG | Mode::RWXO);
}

/// Gives `path` and all below it the owner of `model`, if the tool runs as root. A server under that user could not read the
/// tool's private files otherwise.
pub(super) fn hand_over(path: &Path, model: &Metadata) -> io::Result<()> {
    if !geteuid().is_root() || model.uid() == 0 {
        return Ok(());
    }
    if fs::symlink_metadata(path)?.is_dir() {
        for entry in fs::read_dir(path)? {
            hand_over(&entry?.path(), model)?;
        }
    }
    lchown(path, Some(model.uid()), Some(model.gid()))
}
