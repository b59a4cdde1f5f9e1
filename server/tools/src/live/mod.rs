//! Reads a running server or cluster with the commands that managed services allow. `import` and `backup` share these readers.

pub(crate) mod definitions;
pub(crate) mod dump;
pub(crate) mod layout;
pub(crate) mod losses;
pub(crate) mod pieces;
pub(crate) mod reply;
pub(crate) mod scan;
mod series;
pub(crate) mod side;
pub(crate) mod stream_head;

use std::fmt;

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

/// A reason why work stops.
#[derive(Debug)]
pub(crate) enum Trouble {
    /// New connections may succeed: after a cut, a failover or a move of slots.
    Passing(String),
    /// The user has to act.
    Final(String),
    /// A key was deleted or replaced while it was read in several steps.
    Replaced,
}

pub(crate) type Result<T, E = Trouble> = std::result::Result<T, E>;

/// The errors of a client are those of its connection.
impl From<String> for Trouble {
    fn from(why: String) -> Self {
        Trouble::Passing(why)
    }
}

impl From<Trouble> for String {
    fn from(trouble: Trouble) -> Self {
        match trouble {
            Trouble::Passing(why) | Trouble::Final(why) => why,
            Trouble::Replaced => "a key was replaced while it was read".to_owned(),
        }
    }
}
