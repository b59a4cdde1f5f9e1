//! Keeps the files that the tools write from other users, and usable by their server.

use rustix::fs::Mode;
use rustix::process::{geteuid, umask};
use std::fs::{self, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown};
use std::path::Path;

/// From now on only its owner can use a file or directory that this process or its children create.
pub(super) fn make_new_files_private() {
    umask(Mode::RWXG | Mode::RWXO);
}

/// Gives `path` and all below it the owner of `model`, if the tool runs as root. A server under that user could not read the
/// tool's private files otherwise. If `model` belongs to root, the server can only be in a group that may write to it.
pub(super) fn hand_over(path: &Path, model: &Metadata) -> io::Result<()> {
    let is_for_group = model.uid() == 0;
    let has_writing_group = model.gid() != 0 && model.mode() & Mode::WGRP.bits() != 0;
    if !geteuid().is_root() || is_for_group && !has_writing_group {
        return Ok(());
    }
    let own = fs::symlink_metadata(path)?;
    if own.is_dir() {
        for entry in fs::read_dir(path)? {
            hand_over(&entry?.path(), model)?;
        }
    }
    lchown(path, Some(model.uid()), Some(model.gid()))?;
    if is_for_group && !own.is_symlink() {
        let as_owner = (own.mode() & Mode::RWXU.bits()) >> 3;
        fs::set_permissions(path, Permissions::from_mode(own.mode() | as_owner))?;
    }
    Ok(())
}
