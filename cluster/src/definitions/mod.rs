//! Agreement of the primaries on their search indexes, without I/O.
//!
//! The definitions of a node have a [`Version`], and are part of its data: replicas and files have
//! them, too. Two mechanisms keep them equal:
//!
//! ```text
//!   a client's change:  all have one version? ─> check ─> delete documents ─> first primary ─> all primaries ─> reply
//!                                ^────────── another change came first ────────────┘
//!   catching up:        the bus says that an owner of slots has a greater version ─> fetch all its definitions
//! ```
//!
//! Invariants:
//! 1. A change is made only on the version against which it was checked. The owner of the first slot
//!    gets it first, so of two concurrent changes one is checked again after the other.
//! 2. A change begins only when all primaries have the same version and know the same owners, and is
//!    acknowledged only when all have it. So any primary that keeps its data has every acknowledged change.
//! 3. Documents are deleted only for the index that the first check has found, and never by catching up.
//! 4. The version of an owner only grows, except by a flush or a loss of data. A primary without
//!    slots follows the owners, as its own version may stem from another cluster.
//!
//! Function libraries have no version. Redis's clients load them on each primary, and would get
//! "already exists" if they spread. A primary copies them only before its first slot, and after a
//! restart that has left it without any.

mod change;
pub mod wire;

use std::fmt;

pub use change::{Answer, Change, Extent, Progress, Request};
pub use engine::search::schema::Version;

use crate::slots::SlotSet;
use crate::view::{Target, View};

/// The state of a node's search indexes and function libraries, as sent in its heartbeats.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// The version of its search indexes.
    pub version: Version,
    /// True if it has a function library.
    pub has_libraries: bool,
}

impl Summary {
    /// Reads the form that [`fmt::Display`] writes. Further words are left for later releases.
    pub fn parse(text: &[u8]) -> Option<Summary> {
        let mut words = text.split(|byte| *byte == b' ');
        Some(Summary {
            version: Version::parse(words.next()?)?,
            has_libraries: words.next()? == b"1",
        })
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "{} {}",
            self.version,
            u8::from(self.has_libraries)
        )
    }
}

/// A request to copy the definitions of an owner of slots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fetch {
    /// The owner.
    pub from: Target,
    /// True if this node owns slots.
    pub is_owner: bool,
    /// True to copy the function libraries, too.
    pub wants_libraries: bool,
}

impl Fetch {
    /// The fetch that a primary needs before it gets these slots, if they are its first ones.
    pub fn for_first_slots(view: &View, slots: &SlotSet) -> Option<Fetch> {
        if view.replica_of.is_some() || !view.mine.is_empty() || !view.importing.is_empty() {
            return None;
        }
        let is_up = |owner: &&_| view.members.iter().any(|(member, _)| member == *owner);
        // Slots without an owner are served like those of any other primary.
        let all = SlotSet::all();
        let owners = slots
            .iter()
            .chain(all.iter())
            .filter_map(|slot| view.owner(slot));
        let from = owners
            .filter(|owner| Some(owner.id) != view.me)
            .find(is_up)?;
        Some(Fetch {
            from: from.clone(),
            is_owner: false,
            wants_libraries: true,
        })
    }

    /// True if the search indexes that the owner turns out to have replace those of this node (invariant 4).
    pub fn replaces(&self, own: Version, found: Version) -> bool {
        if self.is_owner {
            found > own
        } else {
            found != own
        }
    }
}
