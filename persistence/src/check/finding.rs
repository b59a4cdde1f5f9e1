//! Errors in checked files, with their position and advice for operators.

use std::fmt;
use std::io;

use super::ManifestPosition;
use crate::aof::units::Damage;
use crate::backup::inventory::BackupFault;
use engine::user_data::UserData;

use crate::rdb::{Fault, FaultKind};
use crate::snapshot::LoadFault;

/// The first error in a file.
#[derive(Debug)]
pub struct Finding {
    /// Position in bytes from the start of the file.
    pub offset: u64,
    pub(super) cause: Cause,
    /// End of the last whole command, if the file is the last increment of a log, which may be truncated there.
    pub whole: Option<u64>,
    /// Key whose value contains the error, and its database.
    key: Option<(String, u32)>,
}

/// Kind of error.
#[derive(Debug)]
pub(super) enum Cause {
    /// The file cannot be read.
    Disk(io::Error),
    /// An error in a snapshot.
    Snapshot(LoadFault),
    /// The file is neither a snapshot nor a log.
    NeitherKind,
    /// A command of a log is damaged or misplaced.
    Damaged(Damage),
    /// A length of the command reaches beyond later commands, to the end of the file.
    WrongLength,
    /// The file ends within the command or transaction that begins at the position.
    CutShort {
        in_transaction: bool,
        position: ManifestPosition,
    },
    /// A command that servers can't run, and the reason.
    Refused(String),
    /// An invalid line of a manifest, with its number and text.
    Manifest(&'static str, Option<(usize, String)>),
    /// A damaged backup.
    Backup(BackupFault),
    /// A file that the manifest lists is missing.
    Missing(String),
    /// A folder contains log files but no manifest.
    NoManifest,
}

/// Advice for the operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Remedy(&'static str);

impl fmt::Display for Remedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

impl Finding {
    pub(super) fn new(offset: u64, cause: Cause) -> Self {
        Finding {
            offset,
            cause,
            whole: None,
            key: None,
        }
    }

    /// An error in a snapshot. `offset` is used if the error does not contain a position.
    pub(super) fn of_snapshot(fault: LoadFault, offset: u64) -> Self {
        match fault {
            LoadFault::Disk(error) => Finding::new(offset, Cause::Disk(error)),
            LoadFault::Broken(fault) => {
                Finding::new(fault.offset as u64, Cause::Snapshot(fault.into()))
            }
            fault => Finding::new(offset, Cause::Snapshot(fault)),
        }
    }

    /// The same in a log that is whole up to there, and may end there.
    pub(super) fn whole_up_to(mut self, whole: Option<u64>) -> Self {
        self.whole = whole;
        self
    }

    pub(super) fn in_value_of(mut self, key: &[u8], db: u32) -> Self {
        self.key = Some((key.escape_ascii().to_string(), db));
        self
    }

    /// Returns advice for the operator.
    pub fn remedy(&self) -> Remedy {
        Remedy(match &self.cause {
            Cause::Disk(_) => "Check the disk, and the permissions of the file.",
            Cause::Snapshot(fault) => of_snapshot(fault),
            Cause::NeitherKind => "It is another kind of file, or its beginning was overwritten.",
            Cause::Damaged(Damage::NoCommand) | Cause::WrongLength => {
                "Bytes were changed or lost there. Everything before that position is valid: truncate a copy of the file there, \
                 or restore a backup."
            }
            Cause::CutShort {
                position: ManifestPosition::Inner,
                ..
            } => {
                "Later files depend on the lost part, so no server loads the folder. Restore a backup, or truncate the file in \
                 a copy of the folder and remove the later files from its manifest."
            }
            Cause::CutShort { .. } => {
                "The writer was stopped there, or the disk was full. With aof-load-truncated yes, the default, a server loads \
                 the file up to there and cuts off the rest."
            }
            Cause::Damaged(_) => {
                "Commands were lost, or added by hand. Everything before that position is valid."
            }
            Cause::Refused(_) => {
                "A server refuses to load it: it was written by a later version, by one with modules, or one that renames \
                 commands."
            }
            Cause::Manifest(..) => {
                "Correct the line by hand: file NAME seq NUMBER type b|h|i, with at most one base and ascending numbers."
            }
            Cause::Backup(BackupFault::Inventory(_)) => {
                "It was changed or damaged. The other files of the backup may still be valid."
            }
            Cause::Backup(_) => "The backup was changed after it was made. Use another one.",
            Cause::Missing(_) => {
                "Restore it from a backup: without it, the other files can't be loaded."
            }
            Cause::NoManifest => {
                "A server can't load the folder. Restore the manifest from a backup, or write it by hand: file NAME seq \
                 NUMBER type b (the base) or i (increments), one line each."
            }
        })
    }
}

fn of_snapshot(fault: &LoadFault) -> &'static str {
    match fault {
        LoadFault::Disk(_) => "Check the disk, and the permissions of the file.",
        LoadFault::Signature => "It is another kind of file, or its beginning was overwritten.",
        LoadFault::Version(_) => {
            "A later version wrote it. Load it with that version, or let that version save in an older format."
        }
        LoadFault::Broken(Fault {
            kind: FaultKind::Truncated,
            ..
        }) => {
            "It was not written or copied completely. Copy it from its source again, or use an earlier one."
        }
        LoadFault::Broken(Fault {
            kind: FaultKind::ValueType(_) | FaultKind::ModuleType(_),
            ..
        }) => {
            "A later version wrote it, or bytes were changed. Load it with the version that wrote it, or use an earlier one."
        }

        LoadFault::Broken(_) => {
            "Bytes were changed after it was written. Copy it from its source again, or use an earlier one."
        }
        LoadFault::Checksum(..) => {
            "All of it can be decoded, but some bytes have changed. Copy it from its source again, or use an earlier one. A \
             server with rdbchecksum no loads it as it is."
        }
        LoadFault::Databases(_) => "Load it with a higher `databases` setting.",
        LoadFault::Indexes(_) => {
            "Copy its keys with `darter import`, and create the indexes again. Or drop them on the server that wrote it, and \
             save a new snapshot."
        }
        LoadFault::Library(_) => {
            "Delete the library on the server that wrote it, and save a new snapshot."
        }
        LoadFault::Module(_) => "Only a server with that module can load it.",
        LoadFault::DuplicateKey(..) => {
            "The program that wrote it has an error. Use an earlier one."
        }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.cause {
            Cause::Disk(error) => write!(f, "{error}"),
            Cause::Snapshot(fault) => snapshot_line(fault, f),
            Cause::NeitherKind => write!(f, "this is neither a snapshot nor an append-only file"),
            Cause::Damaged(damage) => write!(f, "{damage}"),
            Cause::WrongLength => {
                write!(f, "a length in this command reaches beyond later commands")
            }
            Cause::CutShort {
                in_transaction: true,
                ..
            } => write!(f, "the file ends within the transaction that begins here"),
            Cause::CutShort { .. } => {
                write!(f, "the file ends within the command that begins here")
            }
            Cause::Refused(text) => f.write_str(text),
            Cause::Manifest(what, None) => f.write_str(what),
            Cause::Manifest(what, Some((number, line))) => {
                write!(f, "{what}, at line {number}: {line}")
            }
            Cause::Backup(fault) => write!(f, "{fault}"),
            Cause::Missing(name) => write!(f, "it lists {name}, which is not there"),
            Cause::NoManifest => write!(f, "the folder has append-only files, but no manifest"),
        }?;
        match &self.key {
            Some((key, db)) => write!(
                f,
                ", in the value of key \"{}\" in database {db}",
                UserData(key)
            ),
            None => Ok(()),
        }
    }
}

fn snapshot_line(fault: &LoadFault, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match fault {
        LoadFault::Broken(Fault {
            kind: FaultKind::Truncated,
            ..
        }) => write!(f, "the file ends here, within the snapshot"),
        LoadFault::Broken(fault) => write!(f, "{}", fault.kind),
        LoadFault::Signature => write!(f, "it does not begin like a snapshot"),
        LoadFault::Version(version) => write!(f, "version {version} of the format is not known"),
        LoadFault::Checksum(expected, found) => write!(
            f,
            "the checksum is {expected:016x}, but that of the content is {found:016x}"
        ),
        LoadFault::Module(name) => write!(f, "a value of the module {name}, which Darter lacks"),
        LoadFault::Indexes(why) => write!(f, "search indexes that can't be read ({why})"),
        fault => write!(f, "{fault}"),
    }
}
