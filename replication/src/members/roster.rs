//! List of the members of a group. It is a part of the replication stream.

use super::ListAge;
use engine::ordered::{OrderedMap, OrderedSet};

/// Number of a member: 64 random bits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MemberId(pub u64);

impl MemberId {
    /// Largest number of full copies across which a server is recognised.
    const MOST_COPIES: u64 = 1 << 20;

    /// Number of low bits that a server keeps when it restarts from its files.
    const KEPT_BITS: u32 = 40;
    /// Largest number of full syncs across which a restarted server is recognised.
    const MAX_SYNCS_BEFORE_RESTART: u64 = 1 << 10;

    /// Number of the same server after a restart from files that may lack its last writes.
    pub fn after_restart(self, random: MemberId) -> MemberId {
        let step = (random.0 >> Self::KEPT_BITS).max(1) << Self::KEPT_BITS;
        MemberId(self.0.wrapping_add(step))
    }

    /// True if this member and `former` are the same server, with a restart between them.
    pub(super) fn has_files_of(self, former: MemberId) -> bool {
        let syncs = Self::MAX_SYNCS_BEFORE_RESTART;
        let distance = self.0.wrapping_sub(former.0).wrapping_add(syncs);
        distance >> Self::KEPT_BITS != 0 && distance % (1 << Self::KEPT_BITS) <= 2 * syncs
    }

    /// Number of the same server after a full copy.
    pub fn after_copy(self) -> MemberId {
        MemberId(self.0.wrapping_add(1))
    }

    /// Number of the same server after the loss of its data. It continues no member.
    pub(super) fn after_loss(self) -> MemberId {
        MemberId(self.0.wrapping_add(2 * Self::MOST_COPIES))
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
    /// The passive member that takes its place in the next list.
    pub heir: Option<MemberId>,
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
    pub members: OrderedMap<MemberId, Listed>,
}

impl Roster {
    /// The first list of a new group.
    pub(super) fn founded(me: MemberId, term: Term, copies: usize) -> Roster {
        let first = Listed {
            is_active: true,
            ..Listed::default()
        };
        Roster {
            group: me,
            term,
            version: 0,
            copies,
            spared: 0,
            members: OrderedMap::from([(me, first)]),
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

    /// The age together with the group.
    pub fn list_age(&self) -> ListAge {
        ListAge {
            group: self.group,
            term: self.term,
            version: self.version,
        }
    }

    /// True if the member `id` has made this list as the primary, and has promised no other term since. Of a restarted server that
    /// can only be true after a clean shutdown, which keeps its number and its promise.
    pub fn is_current_for(&self, id: MemberId, promised: Term) -> bool {
        self.term.tag == id.0 && self.term == promised
    }

    /// True if a member has this address.
    pub fn has_address(&self, address: &str) -> bool {
        self.members
            .values()
            .any(|listed| listed.address == address)
    }

    /// Number of votes that an election needs.
    pub fn votes(&self) -> usize {
        self.members.len().saturating_sub(self.spared).max(1)
    }

    /// True if `id` is an active member.
    pub fn has_active(&self, id: MemberId) -> bool {
        self.members.get(&id).is_some_and(|listed| listed.is_active)
    }

    /// True if the list has the member `id`, or another one of the same server.
    pub fn has_server_of(&self, id: MemberId) -> bool {
        self.has_witness(id) || self.members.keys().any(|it| it.succeeds(id))
    }

    /// True if the server `id` has the data of a member, or newer data. Without such a server the list
    /// may be outdated, and servers that it lacks may have the writes of its members.
    pub(super) fn has_witness(&self, id: MemberId) -> bool {
        let continues = |it: &MemberId| id == *it || id.succeeds(*it) || id.has_files_of(*it);
        self.members.keys().any(continues)
    }

    /// True if the server `id` at `address` shows that the member `former` has ended: it has the
    /// address or the files of that member.
    pub(super) fn is_displaced(&self, former: MemberId, id: MemberId, address: &str) -> bool {
        let has_address = |listed: &Listed| !address.is_empty() && listed.address == address;
        // A server that has become active beside `former` has started from a copy of its files.
        let has_files = id.has_files_of(former) && !self.has_active(id);
        id != former && (self.members.get(&former).is_some_and(has_address) || has_files)
    }

    /// Begins to replace the active member `former` by `heir`. Both are passive in this list.
    pub(super) fn name_heir(&mut self, former: MemberId, heir: MemberId, address: &str) {
        let listed = self.members.entry(former).or_default();
        (listed.is_active, listed.heir) = (false, Some(heir));
        self.members.entry(heir).or_default().address = address.to_owned();
    }

    /// The list that must follow this one, with each heir in its place. None if there is no heir.
    pub(super) fn with_heirs_in_place(&self) -> Option<Roster> {
        let mut heirs = self
            .members
            .values()
            .filter_map(|listed| listed.heir)
            .peekable();
        heirs.peek()?;
        let mut next = self.clone();
        next.members.retain(|_, listed| listed.heir.is_none());
        heirs.for_each(|heir| next.members.entry(heir).or_default().is_active = true);
        Some(next)
    }

    /// The list with each heir in its place, if all its members vote but the primary that has made
    /// it. That primary can acknowledge nothing without them, so they may take its next step.
    pub(super) fn completed_by(&self, votes: impl Fn(MemberId) -> bool) -> Option<Roster> {
        let next = self.with_heirs_in_place()?;
        let others = next.members.keys().filter(|id| id.0 != self.term.tag);
        let is_unanimous = others.clone().all(|id| votes(*id));
        (is_unanimous && others.count() >= next.votes()).then_some(next)
    }

    /// The same list without the names of heirs, for a server whose data may end before this list.
    pub(super) fn without_heirs(&self) -> Roster {
        let mut plain = self.clone();
        plain.members.values_mut().for_each(|it| it.heir = None);
        plain
    }

    /// The next list on the way to the members `wanted` and the number `copies`. The result equals this list when both are
    /// reached. `holders` are the members besides the primary that have this list, and so everything before it.
    ///
    /// Invariant: members that are active in one of two successive lists are in both, and `copies` of each is at least `spared`
    /// of the other. So replies under one of the lists and elections under the other have a member in common.
    pub(super) fn next(
        &self,
        wanted: &OrderedSet<MemberId>,
        holders: &OrderedSet<MemberId>,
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
                heir: None,
            };
            (*id, listed)
        });
        let members: OrderedMap<MemberId, Listed> = members.collect();
        let holders = holders.iter().filter(|id| members.contains_key(id)).count();
        Roster {
            copies: copies.max(self.spared),
            spared: copies.min(self.copies).min(holders),
            members,
            ..self.clone()
        }
    }
}
