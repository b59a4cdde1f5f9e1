//! Reads and writes a running server or cluster with the commands that managed services allow. `import`, `backup` and `restore` share this.

pub(crate) mod census;
pub(crate) mod counters;
pub(crate) mod definitions;
pub(crate) mod dump;
pub(crate) mod losses;
mod measure;
pub(crate) mod pieces;
pub(crate) mod scan;
pub(crate) mod seen;
pub(crate) mod selection;
mod series;
pub(crate) mod side;
pub(crate) mod stream_head;
pub(crate) mod throttle;
pub(crate) mod types;

pub(crate) use crate::reach::{Result, Trouble};
use std::fmt;

/// Its database has the number that it has on the source.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Key {
    pub(crate) db: u32,
    pub(crate) name: Vec<u8>,
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", self.name.escape_ascii())?;
        if self.db != 0 {
            write!(f, " in database {}", self.db)?;
        }
        Ok(())
    }
}
