//! Facts from the cluster that let a primary accept writes without absent replicas: which are gone for good, and which can no
//! longer be elected (rules 8 and 9 of [`super`]). Sentinels supply no such facts.

use super::{MemberId, Term};
use engine::ordered::OrderedSet;

/// Names one version of the list of a group. Within a group, newer lists are greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ListAge {
    /// Name of the group.
    pub group: MemberId,
    /// Term of the primary that made the list.
    pub term: Term,
    /// Number of the list within the term.
    pub version: u64,
}

/// Knowledge of the cluster for the primary of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Advice {
    /// Addresses of members that are gone for good.
    pub gone: OrderedSet<String>,
    /// True if a majority of the cluster can be asked for a fence.
    pub can_fence: bool,
    /// The cluster has promoted no other member since this primary, and will promote none whose list is older than this list.
    pub fence: Option<ListAge>,
}
