//! `darter check --truncate-to-timestamp`: removes the writes after a point in time from an AOF.

use super::check::Outcome;
use super::ownership::hand_over;
use super::{complain, say};
use persistence::aof::folder::{Folder, FolderFault};
use persistence::aof::truncation::{Truncation, TruncationFault, truncate_file, truncate_folder};
use persistence::backup::INVENTORY;
use persistence::disk::{Disk, RealDisk, folder_of};
use persistence::moment::Moment;
use std::fs::{self, Metadata};
use std::io;
use std::path::{Path, PathBuf};

/// Reason why nothing was cut, and the exit status for it.
struct Failure {
    why: String,
    outcome: Outcome,
}

impl Failure {
    fn refusal(why: &str) -> Failure {
        Failure {
            why: why.to_owned(),
            outcome: Outcome::Broken,
        }
    }
}

impl From<TruncationFault> for Failure {
    fn from(fault: TruncationFault) -> Failure {
        let outcome = match fault {
            TruncationFault::Disk(_) => Outcome::Unreadable,
            _ => Outcome::Broken,
        };
        Failure {
            why: fault.to_string(),
            outcome,
        }
    }
}

/// Cuts the AOF at `path`, and reports the result.
pub(super) fn run(path: &Path, until: Moment) -> Outcome {
    let shown = path.display();
    let truncation = match truncate(path, until) {
        Ok(truncation) => truncation,
        Err(Failure { why, outcome }) => {
            complain(format_args!(
                "{shown}: can't be truncated to {until}: {why}"
            ));
            return outcome;
        }
    };
    if let Some(side_file) = &truncation.of_journal {
        say(format_args!(
            "{shown}: the last writes of a killed server were only in its journal, which has no timestamps. They are removed, and kept in {}",
            side_file.display()
        ));
    }
    if truncation.side_files.is_empty() {
        say(format_args!(
            "{shown}: has no timestamp after {until}, and is not truncated"
        ));
        return Outcome::Whole;
    }
    say(format_args!(
        "Successfully truncated AOF {shown} to timestamp {} ({until})",
        until.0
    ));
    for side_file in &truncation.side_files {
        say(format_args!(
            "Removed commands are kept in {}",
            side_file.display()
        ));
    }
    Outcome::Whole
}

fn truncate(path: &Path, until: Moment) -> Result<Truncation, Failure> {
    let mut folders = folders_of(path);
    if folders.len() > 1 || folders.is_empty() && path.is_dir() {
        return Err(Failure::refusal("name the manifest of one AOF"));
    }
    let Some(folder) = folders.pop() else {
        return Ok(truncate_file(&RealDisk, path, until)?);
    };
    if folder.path().join("..").join(INVENTORY).exists() {
        return Err(Failure::refusal(
            "it belongs to a backup: use `darter restore --to`",
        ));
    }
    // On a file system without locks, a server goes on without one, too.
    let lock = folder.lock(&RealDisk);
    if let Ok(None) = lock {
        return Err(Failure::refusal("a server uses it"));
    }
    match folder.read_manifest(&RealDisk) {
        Ok(Some(manifest)) => {
            // The tool replaces the manifest with a private file, which the server must still be able to read.
            let manifest_path = folder.manifest_path();
            let former = manifest_path.metadata().map_err(TruncationFault::Disk)?;
            let truncation = truncate_folder(&RealDisk, &folder, manifest, until);
            hand_over(&manifest_path, &former)
                .and_then(|()| keep_permissions(&manifest_path, &former))
                .map_err(TruncationFault::Disk)?;
            Ok(truncation?)
        }
        Ok(None) => Err(TruncationFault::Disk(io::ErrorKind::NotFound.into()).into()),
        Err(FolderFault::Disk(_, error)) => Err(TruncationFault::Disk(error).into()),
        Err(FolderFault::Manifest(_)) => {
            Err(TruncationFault::Damaged(folder.manifest_path()).into())
        }
    }
}

/// Changes nothing if the file has the `former` permissions, as only its owner may set them.
fn keep_permissions(path: &Path, former: &Metadata) -> io::Result<()> {
    if path.metadata()?.permissions() == former.permissions() {
        return Ok(());
    }
    fs::set_permissions(path, former.permissions())
}

/// The AOFs that `path` stands for: as their manifest, as a file that it lists, or as a directory around it. A listed file must
/// not be cut alone, as later files and the journal continue it.
fn folders_of(path: &Path) -> Vec<Folder> {
    if let Some(folder) = of_manifest(path) {
        return vec![folder];
    }
    let entries = |folder: &Path| RealDisk.list(folder).unwrap_or_default();
    if path.is_dir() {
        let mut all: Vec<PathBuf> = entries(path);
        all.extend(entries(path).iter().flat_map(|inner| entries(inner)));
        return all.iter().filter_map(|entry| of_manifest(entry)).collect();
    }
    let lists_path = |folder: &Folder| {
        let manifest = folder.read_manifest(&RealDisk).ok().flatten();
        manifest.is_some_and(|manifest| manifest.files().any(|file| path.ends_with(&file.name)))
    };
    let beside = entries(folder_of(path));
    beside
        .iter()
        .filter_map(|entry| of_manifest(entry))
        .filter(lists_path)
        .collect()
}

fn of_manifest(path: &Path) -> Option<Folder> {
    let name = path.file_name()?.to_str()?.strip_suffix(".manifest")?;
    (!name.starts_with("temp-")).then(|| Folder::new(folder_of(path), name))
}
