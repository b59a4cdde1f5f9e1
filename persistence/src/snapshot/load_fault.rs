//! Errors of loading a snapshot. Their texts are those of Redis, because monitoring tools search for them.

use std::fmt;
use std::io;

use crate::rdb::{Fault, FaultKind};
use engine::user_data::UserData;

/// Reason why a snapshot cannot be loaded.
#[derive(Debug)]
pub enum LoadFault {
    /// The file cannot be read.
    Disk(io::Error),
    /// The file is not a snapshot.
    Signature,
    /// The file has an unsupported version.
    Version(String),
    /// The file is damaged at this position.
    Broken(Fault),
    /// The checksum in the file, and the different one of its content.
    Checksum(u64, u64),
    /// The file uses a database number that is not configured. Contains the number of configured databases.
    Databases(u32),
    /// The file contains a value of this module.
    Module(String),
    /// A function library can't be created, for this reason.
    Library(String),
    /// The search indexes can't be read or added, for this reason.
    Indexes(String),
    /// A key occurs twice in this database.
    DuplicateKey(String, u32),
}

impl fmt::Display for LoadFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LoadFault::Disk(error) => write!(f, "{error}"),
            LoadFault::Signature => write!(f, "Wrong signature trying to load DB from file"),
            LoadFault::Version(version) => write!(f, "Can't handle RDB format version {version}"),
            LoadFault::Broken(Fault {
                kind: FaultKind::Truncated,
                offset,
            }) => write!(
                f,
                "Short read or OOM loading DB. Unrecoverable error, aborting now. (offset {offset})"
            ),
            LoadFault::Broken(fault) => write!(
                f,
                "Internal error in RDB reading offset {}: {}",
                fault.offset, fault.kind
            ),
            LoadFault::Checksum(expected, found) => write!(
                f,
                "Wrong RDB checksum expected: ({expected:x}) but got ({found:x}). Aborting now. RDB CRC error"
            ),
            LoadFault::Databases(most) => write!(
                f,
                "FATAL: Data file was created with a Redis server configured to handle more than {most} databases. Exiting"
            ),
            LoadFault::Module(name) => write!(
                f,
                "The RDB file contains module data I can't load: no matching module type '{name}'"
            ),
            LoadFault::Indexes(why) => write!(
                f,
                "Failed creating the search indexes: {why}. `darter import` copies the keys without them"
            ),
            LoadFault::Library(why) => write!(f, "Failed creating the functions library: {why}"),
            LoadFault::DuplicateKey(key, db) => {
                write!(f, "RDB has duplicated key '{}' in DB {db}", UserData(key))
            }
        }
    }
}

impl std::error::Error for LoadFault {}

impl From<io::Error> for LoadFault {
    fn from(error: io::Error) -> Self {
        LoadFault::Disk(error)
    }
}

impl From<Fault> for LoadFault {
    fn from(fault: Fault) -> Self {
        LoadFault::Broken(fault)
    }
}
