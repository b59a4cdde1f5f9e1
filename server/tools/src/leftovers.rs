//! Temporary directories of the tools, and the removal of those that a killed tool has left.

use super::{complain, say};
use persistence::backup::claim::{Claim, UNFINISHED, remove_abandoned};
use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

/// Number of names that [`scratch`] tries. Tools of other users or containers may have taken some.
const SCRATCH_NAMES: u32 = 100;

/// Deletes the unfinished directories of killed tools in `parent`.
pub(super) fn remove_leftovers(parent: &Path) {
    remove_abandoned(parent, |path, result| {
        let path = path.display();
        match result {
            Ok(()) => say(format_args!("{path}: deleted, as its tool has ended")),
            Err(error) => complain(format_args!("can't delete {path}: {error}")),
        }
    });
}

/// Creates a private directory among the system's temporary files. It is deleted with its claim.
pub(super) fn scratch() -> io::Result<Claim> {
    let create = |number: u32| {
        let name = format!("{UNFINISHED}-darter-{}-{number}", std::process::id());
        let claim = Claim::take(&std::env::temp_dir().join(name))?;
        DirBuilder::new().mode(0o700).create(claim.folder())?;
        Ok(claim)
    };
    (1..SCRATCH_NAMES).fold(create(0), |last, number| {
        last.or_else(|_: io::Error| create(number))
    })
}
