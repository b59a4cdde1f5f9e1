//! The **census** of a database: the count of its keys with a [protected prefix](Prefixes). While few keys are candidates for
//! eviction, it also lists these, as samples of the tables would miss them. A database has a census only while prefixes are set.
//!
//! Each change of a key updates the census. The keys that were there before are added by a scan in steps.
//!
//! Invariant: a partition's count and its list each include exactly the keys before the cursor of their scan.

use std::collections::BTreeSet;
use std::mem::take;

use super::{Database, split};
use crate::key::partition::{ByPartition, Partition, Partitioning};
use crate::key::slot::Slot;
use crate::keyspace::large_keys::LARGE_ENTRY;
use crate::keyspace::protection::Prefixes;
use crate::keyspace::{Entry, HashSeed, Retired};
use crate::table::segment::tag;

/// Candidates are sparse if fewer than one of this many keys is one. Their lists are dropped at twice that share.
pub const SPARSEST: usize = 16;
/// Number of keys that a step of a scan visits.
const SCAN_STEP: usize = 128;
/// Average bytes of a key in a list.
const LISTED_BYTES: usize = 16;

/// Selects the keys that a census counts and lists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CensusRule {
    /// Keys with these prefixes are protected.
    pub prefixes: Prefixes,
    /// True if only keys with an expiry are candidates.
    pub needs_expiry: bool,
}

/// The figures of protected keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProtectedKeys {
    /// Number of keys.
    pub keys: usize,
    /// Number of keys with an expiry.
    pub expiring: usize,
    pub(super) large: usize,
    /// Memory of the entries, without their tables.
    pub(super) bytes: usize,
}

impl ProtectedKeys {
    /// The figures of one entry. With 0 bytes it does not exist.
    fn of_entry(bytes: usize, has_expiry: bool) -> ProtectedKeys {
        ProtectedKeys {
            keys: (bytes > 0).into(),
            expiring: (bytes > 0 && has_expiry).into(),
            large: (bytes >= LARGE_ENTRY).into(),
            bytes,
        }
    }

    fn replace(&mut self, old: ProtectedKeys, new: ProtectedKeys) {
        self.keys = self.keys + new.keys - old.keys;
        self.expiring = self.expiring + new.expiring - old.expiring;
        self.large = self.large + new.large - old.large;
        self.bytes = self.bytes + new.bytes - old.bytes;
    }

    fn add(&mut self, more: ProtectedKeys) {
        self.replace(ProtectedKeys::default(), more);
    }
}

/// A candidate: the first 42 bits of its hash, its tag and its slot. In this order any range is a uniform sample.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::keyspace) struct Listed(u64);

impl Listed {
    const SLOT_BITS: u32 = 14;
    const TAG_AND_SLOT: u64 = (1 << (8 + Listed::SLOT_BITS)) - 1;

    fn new(slot: usize, hash: u64) -> Listed {
        Listed(
            hash & !Listed::TAG_AND_SLOT | u64::from(tag(hash)) << Listed::SLOT_BITS | slot as u64,
        )
    }
}

/// The candidates of a partition.
pub(in crate::keyspace) type CandidateList = BTreeSet<Listed>;

/// A partition's share of a census. The default is right for a partition without keys.
#[derive(Default)]
struct CensusShare {
    protected: ProtectedKeys,
    list: Option<CandidateList>,
    /// The cursors of the scans that are under way.
    count_cursor: Option<u64>,
    list_cursor: Option<u64>,
}

/// The census of a database.
pub(super) struct Census {
    rule: CensusRule,
    seed: HashSeed,
    /// The sum of the shares.
    protected: ProtectedKeys,
    shares: ByPartition<CensusShare>,
    /// Lists that are still to be freed in steps.
    unused: Vec<CandidateList>,
}

impl Census {
    fn new(rule: CensusRule, seed: HashSeed, partitioning: Partitioning) -> Box<Census> {
        Box::new(Census {
            rule,
            seed,
            protected: ProtectedKeys::default(),
            shares: ByPartition::new(partitioning),
            unused: Vec::new(),
        })
    }

    /// The census of the same database without keys.
    pub(super) fn emptied(&self) -> Box<Census> {
        Census::new(self.rule.clone(), self.seed, self.shares.partitioning())
    }

    pub(super) fn overhead(&self) -> usize {
        let listed: usize = self.lists().map(CandidateList::len).sum();
        size_of_val(self.shares.values()) + listed * LISTED_BYTES
    }

    fn lists(&self) -> impl Iterator<Item = &CandidateList> {
        self.shares.values().iter().flat_map(|share| &share.list)
    }

    pub(super) fn take_lists(&mut self) -> Vec<CandidateList> {
        for share in self.shares.values_mut() {
            share.list_cursor = None;
            self.unused.extend(share.list.take());
        }
        take(&mut self.unused)
    }

    /// Notes the growth of an entry that had `before` bytes. A new entry had none, and a removed one loses all.
    #[cold]
    pub(super) fn note_size(&mut self, slot: Slot, entry: Entry<'_>, before: usize, growth: isize) {
        let with = |bytes| ProtectedKeys::of_entry(bytes, entry.expiry().is_some());
        self.note(
            slot,
            entry,
            with(before),
            with(before.wrapping_add_signed(growth)),
        );
    }

    /// Notes that an entry is about to have an expiry, or none.
    #[cold]
    pub(super) fn note_expiry(&mut self, slot: Slot, entry: Entry<'_>, has_expiry: bool) {
        if entry.expiry().is_some() != has_expiry {
            let with = |has_expiry| ProtectedKeys::of_entry(entry.own_bytes(), has_expiry);
            self.note(slot, entry, with(!has_expiry), with(has_expiry));
        }
    }

    fn note(&mut self, slot: Slot, entry: Entry<'_>, old: ProtectedKeys, new: ProtectedKeys) {
        let share = self.shares.at_slot(slot);
        let hash = || entry.hash(self.seed);
        let is_scanned = |cursor: Option<u64>| {
            cursor.is_none_or(|cursor| ((slot.index() as u64) << 48 | hash() >> 16) < cursor)
        };
        let is_candidate =
            |state: ProtectedKeys| state.expiring > 0 || state.keys > 0 && !self.rule.needs_expiry;
        if self.rule.prefixes.cover(entry.key()) {
            if is_scanned(share.count_cursor) {
                share.protected.replace(old, new);
                self.protected.replace(old, new);
            }
        } else if let Some(list) = &mut share.list
            && is_candidate(old) != is_candidate(new)
            && is_scanned(share.list_cursor)
        {
            let listed = Listed::new(slot.index(), hash());
            if is_candidate(new) {
                list.insert(listed);
            } else {
                list.remove(&listed);
            }
        }
    }

    /// Moves the share of a partition. It is counted anew if a CONFIG SET has reached only one of the two shards.
    pub(super) fn move_share(
        partition: Partition,
        from: Option<&mut Census>,
        to: Option<&mut Census>,
    ) {
        let mut moved = CensusShare {
            count_cursor: Some(0),
            ..CensusShare::default()
        };
        if let Some(from) = from {
            let share = take(from.shares.at(partition));
            from.protected
                .replace(share.protected, ProtectedKeys::default());
            if to.as_ref().is_some_and(|to| to.rule == from.rule) {
                moved = share;
            } else {
                from.unused.extend(share.list);
            }
        }
        if let Some(to) = to {
            to.protected.add(moved.protected);
            *to.shares.at(partition) = moved;
        }
    }

    /// Takes a step of the first scan that is under way. Returns false if there is none.
    fn scan_some(&mut self, database: &Database) -> bool {
        let CensusRule {
            prefixes,
            needs_expiry,
        } = &self.rule;
        for (partition, share) in database.partitioning().all().zip(self.shares.values_mut()) {
            if let Some(cursor) = share.count_cursor {
                share.count_cursor = database.scan_partition(partition, cursor, &mut |entry| {
                    if prefixes.cover(entry.key()) {
                        let found =
                            ProtectedKeys::of_entry(entry.own_bytes(), entry.expiry().is_some());
                        share.protected.add(found);
                        self.protected.add(found);
                    }
                });
                return true;
            }
            if let (Some(cursor), Some(list)) = (share.list_cursor, &mut share.list) {
                share.list_cursor = database.scan_partition(partition, cursor, &mut |entry| {
                    if (!needs_expiry || entry.expiry().is_some()) && !prefixes.cover(entry.key()) {
                        list.insert(Listed::new(
                            Slot::of(entry.key()).index(),
                            entry.hash(self.seed),
                        ));
                    }
                });
                return true;
            }
        }
        false
    }

    /// Begins or drops the lists, by the share of candidates. Invariant: the count is complete.
    fn adjust_lists(&mut self, database: &Database) {
        let candidates = if self.rule.needs_expiry {
            database.expiring - self.protected.expiring
        } else {
            database.len - self.protected.keys
        };
        if candidates * SPARSEST > 2 * database.len {
            self.unused = self.take_lists();
        } else if candidates * SPARSEST < database.len {
            for partition in database.partitioning().all() {
                let share = self.shares.at(partition);
                if share.list.is_none() {
                    share.list = Some(CandidateList::new());
                    share.list_cursor =
                        (candidates > 0 && database.partition_len(partition) > 0).then_some(0);
                }
            }
        }
    }
}

impl Database {
    /// Begins a census by a new rule, or ends it. Returns the lists of the former census, for the caller to free.
    #[must_use]
    pub fn set_census_rule(&mut self, rule: Option<&CensusRule>) -> Option<Retired> {
        if self.bytes.census().map(|census| &census.rule) == rule {
            return None;
        }
        let census = rule.map(|rule| {
            let mut census = Census::new(rule.clone(), self.seed, self.partitioning());
            for partition in self.partitioning().all() {
                if self.partition_len(partition) > 0 {
                    census.shares.at(partition).count_cursor = Some(0);
                }
            }
            census
        });
        let mut former = std::mem::replace(&mut self.bytes.settled().census, census)?;
        Retired::of_lists(former.take_lists())
    }

    /// Takes a step of the census, and adds the lists that it has dropped to `garbage`. Returns false if it was complete.
    pub fn advance_census(&mut self, garbage: &mut Vec<Retired>) -> bool {
        let Some(mut census) = self.bytes.settled().census.take() else {
            return false;
        };
        let has_scanned = census.scan_some(self) || {
            census.adjust_lists(self);
            census.scan_some(self)
        };
        garbage.extend(Retired::of_lists(take(&mut census.unused)));
        self.bytes.settled().census = Some(census);
        has_scanned
    }

    /// Visits the next keys of a partition. Returns the next cursor, or None at the end.
    fn scan_partition(
        &self,
        partition: Partition,
        cursor: u64,
        visit: &mut dyn FnMut(Entry<'_>),
    ) -> Option<u64> {
        let mut visited = 0;
        for run in self.partitioning().runs(partition, (cursor >> 48) as u16) {
            let from = cursor.max(u64::from(run.start) << 48);
            if visited >= SCAN_STEP {
                return Some(from);
            }
            let next = self.scan_segments(from, run.end, SCAN_STEP, &mut |entry| {
                visited += 1;
                visit(entry);
            });
            if (1..u64::from(run.end) << 48).contains(&next) {
                return Some(next);
            }
        }
        None
    }

    /// The keys with a protected prefix, as far as they [are counted](Database::is_counting_protected).
    #[inline]
    pub fn protected(&self) -> ProtectedKeys {
        self.bytes
            .census()
            .map_or_else(ProtectedKeys::default, |census| census.protected)
    }

    /// True while the census has yet to count some of the keys that are older than its rule.
    pub fn is_counting_protected(&self) -> bool {
        self.bytes.census().is_some_and(|census| {
            census
                .shares
                .values()
                .iter()
                .any(|share| share.count_cursor.is_some())
        })
    }

    /// True if the census has a complete list of the candidates.
    pub fn lists_candidates(&self) -> bool {
        self.bytes.census().is_some_and(|census| {
            let shares = census.shares.values();
            !shares.is_empty()
                && shares
                    .iter()
                    .all(|share| share.list.is_some() && share.list_cursor.is_none())
        })
    }

    /// Visits each listed candidate with the probability `share`. `random` has 64 random bits.
    pub fn sample_listed(&mut self, share: f64, random: u64, visit: &mut dyn FnMut(Entry<'_>)) {
        let width = (share * u64::MAX as f64) as u64;
        let lists = self.bytes.census().into_iter().flat_map(Census::lists);
        let sample = lists.flat_map(|list| {
            let circle = list
                .range(Listed(random)..)
                .chain(list.range(..Listed(random)));
            circle.take_while(|Listed(bits)| bits.wrapping_sub(random) <= width)
        });
        for &Listed(bits) in sample {
            let slot = bits as usize % usize::from(Slot::COUNT);
            let (chunk, place) = split(slot);
            let Some(table) = self
                .chunks
                .get_mut(chunk)
                .and_then(|chunk| chunk.table_mut(place))
            else {
                continue;
            };
            let first = bits & !Listed::TAG_AND_SLOT;
            let tag = (bits >> Listed::SLOT_BITS) as u8;
            table.of_tag(first, first | Listed::TAG_AND_SLOT, tag, &mut |entry| {
                if Listed::new(slot, entry.entry().hash(self.seed)) == Listed(bits) {
                    visit(entry.entry());
                }
            });
        }
    }

    /// For debug builds: compares a complete count with the entries.
    pub(super) fn check_census(&self) {
        if let Some(census) = self
            .bytes
            .census()
            .filter(|_| !self.is_counting_protected())
        {
            let mut found = ProtectedKeys::default();
            self.for_each(&mut |entry| {
                if census.rule.prefixes.cover(entry.key()) {
                    found.add(ProtectedKeys::of_entry(
                        entry.own_bytes(),
                        entry.expiry().is_some(),
                    ));
                }
            });
            assert_eq!(census.protected, found, "every protected key is counted");
        }
    }
}
