//! The version of a catalog, by which the nodes of a cluster compare their definitions.
//!
//! ```text
//!   0-0 ── FT.CREATE ──> 2-9f3c.. ── FT.ALIASADD ──> 3-07ab.. ── FLUSHALL ──> 2-0 ── FT.CREATE ──> 4-51e0..
//! ```
//!
//! A version follows from the previous version and the change, so a replica or a replayed AOF
//! computes the same one. Only snapshots and a node that catches up have to record it.

use std::fmt;

use data::table::hash::{HashSeed, hash};

/// Begins the argument of the PING that records a version in the log. Redis skips a PING, whereas a command of
/// our own would stop it.
const NOTE: &str = "darter-definitions ";

/// Catalogs with the same version have the same definitions. The greater version is the newer one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    /// Grows with each change.
    pub changes: u64,
    /// Hash of these changes, or 0 if a flush has followed them.
    history: u64,
}

impl Version {
    /// Name of the auxiliary field in a snapshot.
    pub const AUX_FIELD: &str = "darter-definitions";

    /// The version after a change with this digest.
    #[must_use]
    pub fn next(self, change: u64) -> Version {
        // A change after a flush must be newer than any copy from before that flush.
        let step = if self.history == 0 { 2 } else { 1 };
        Version {
            changes: self.changes.saturating_add(step),
            history: hash(&change.to_le_bytes(), HashSeed(self.history)).max(1),
        }
    }

    /// The version after FLUSHALL. A flush of one node must not drop the indexes of the others, which
    /// may lack the last change. So it is lower than the version before that change, too.
    #[must_use]
    pub fn flushed(self) -> Version {
        match self.history {
            0 => self,
            _ => Version {
                changes: self.changes.saturating_sub(1),
                history: 0,
            },
        }
    }

    /// Reads the form that [`fmt::Display`] writes.
    pub fn parse(text: &[u8]) -> Option<Version> {
        let (changes, history) = str::from_utf8(text).ok()?.split_once('-')?;
        Some(Version {
            changes: changes.parse().ok()?,
            history: u64::from_str_radix(history, 16).ok()?,
        })
    }

    /// The argument of the PING that records this version in the log.
    pub fn note(self) -> String {
        format!("{NOTE}{self}")
    }

    /// The version that a PING with this argument records.
    pub fn of_note(argument: &[u8]) -> Option<Version> {
        Version::parse(argument.strip_prefix(NOTE.as_bytes())?)
    }
}

impl fmt::Display for Version {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{:x}", self.changes, self.history)
    }
}

/// A hash of words that is the same on all servers.
pub(super) fn digest<'a>(kind: u64, words: impl IntoIterator<Item = &'a [u8]>) -> u64 {
    let add = |sum: u64, word: &[u8]| hash(word, HashSeed(sum.wrapping_add(word.len() as u64)));
    words.into_iter().fold(kind, add)
}
