//! List of the members of a group. It is a part of the replication stream.

use std::collections::{BTreeMap, BTreeSet};

/// Number of a member: 64 random bits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MemberId(pub u64);

impl MemberId {
    /// Largest number of full copies across which a server is recognised.
    const MOST_COPIES: u64 = 1 << 20;

    /// Number of the same server after a full copy.
    pub fn after_copy(self) -> MemberId {
        MemberId(self.0.wrapping_add(1))
    }

    /// True if full copies have made this member out of `former`, so that it has kept the promises of that one.
    pub(super) fn succeeds(self, former: MemberId) -> bool {
        (1..=Self::MOST_COPIES).contains(&self.0.wrapping_sub(former.0))
    }
}

/// Time in which a server is the primary. Later primaries have higher terms.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Term {
    /// Number of the term.
    pub number: u64,
    /// Random bits that make the term unique: those of the primary's number, or of a Sentinel.
    pub tag: u64,
}

impl Term {
    /// A higher term of the member `by`.
    pub fn next(self, by: MemberId) -> Term {
        Term {
            number: self.number.saturating_add(1),
            tag: by.0,
        }
    }
}

/// Entry of a [`Roster`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listed {
    /// True if its acknowledgements count for replies.
    pub is_active: bool,
    /// Address at which it accepts connections; empty if unknown.
    pub address: String,
}

/// One version of the list of members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Roster {
    /// Name of the group: the number of its first member.
    pub group: MemberId,
    /// Term of the primary that made the list.
    pub term: Term,
    /// Number of the list within the term.
    pub version: u64,
    /// Number of active members besides the primary that must have a write before its reply.
    pub copies: usize,
    /// Number of members that an election can do without, as others have all that they have. It is lower than `copies` while
    /// there are too few copies, or while that number changes.
    pub spared: usize,
    /// The members, with the primary.
    pub members: BTreeMap<MemberId, Listed>,
}

impl Roster {
    /// The first list of a new group.
    pub(super) fn founded(me: MemberId, term: Term, copies: usize) -> Roster {
        let first = Listed {
            is_active: true,
            address: String::new(),
        };
        Roster {
            group: me,
            term,
            version: 0,
            copies,
            spared: 0,
            members: BTreeMap::from([(me, first)]),
        }
    }

    /// The same list, made by the primary of another term.
    pub(super) fn in_term(&self, term: Term) -> Roster {
        Roster {
            term,
            version: 0,
            ..self.clone()
        }
    }

    /// Order of lists: newer ones are greater.
    pub fn age(&self) -> (Term, u64) {
        (self.term, self.version)
    }

    /// Number of votes that an election needs.
    pub fn votes(&self) -> usize {
        self.members.len().saturating_sub(self.spared).max(1)
    }

    /// True if `id` is an active member.
    pub fn has_active(&self, id: MemberId) -> bool {
        self.members.get(&id).is_some_and(|listed| listed.is_active)
    }

    /// The next list on the way to the members `wanted` and the number `copies`. The result equals this list when both are
    /// reached. `holders` are the members besides the primary that have this list, and so everything before it.
    ///
    /// Invariant: members that are active in one of two successive lists are in both, and `copies` of each is at least `spared`
    /// of the other. So replies under one of the lists and elections under the other have a member in common.
    pub(super) fn next(
        &self,
        wanted: &BTreeSet<MemberId>,
        holders: &BTreeSet<MemberId>,
        copies: usize,
    ) -> Roster {
        let listed = self
            .members
            .keys()
            .filter(|id| wanted.contains(id) || self.has_active(**id));
        let members = listed.chain(wanted).map(|id| {
            let known = self.members.get(id);
            let listed = Listed {
                is_active: known.is_some() && wanted.contains(id),
                address: known.map(|known| known.address.clone()).unwrap_or_default(),
            };
            (*id, listed)
        });
        let members: BTreeMap<MemberId, Listed> = members.collect();
        let holders = holders.iter().filter(|id| members.contains_key(id)).count();
        Roster {
            copies: copies.max(self.spared),
            spared: copies.min(self.copies).min(holders),
            members,
            ..self.clone()
        }
    }
}
