//! The series of one partition that have labels or rules. It needs none of their values, which may be on a disk.
//!
//! A series keeps its id while its key exists, and ids only grow. So a search that pauses finds each series that it would have found at once.
//! The lists of a filter's labels skip to each other's next id, so the shortest one sets the cost.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::sync::Arc;

use crate::Name;
use crate::directory::{Directory, Registration};
use crate::filter::{Check, Filter, hash};
use crate::settings::Settings;

/// About the nanoseconds of a lookup.
const SEEK_WORK: usize = 200;
/// Conditions with at most this many values are looked up before a search begins, as most partitions lack a rare label.
const FEW_VALUES: usize = 8;
/// Bytes of a posting, a member and a registration, with their shares of tree nodes.
const POSTING_BYTES: usize = 48;
const MEMBER_BYTES: usize = 112;
const REGISTRATION_BYTES: usize = 160;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Posting {
    /// The hash of a label. A collision only costs time, as each candidate is checked.
    label: u64,
    id: u64,
}

/// The next series with a label.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Next {
    id: u64,
    label: u64,
}

#[derive(Debug)]
struct Member {
    id: u64,
    settings: Arc<Settings>,
    registrations: Box<[Registration]>,
}

impl Member {
    fn postings(&self) -> impl Iterator<Item = Posting> {
        self.settings.labels.iter().map(|label| Posting {
            label: hash(label),
            id: self.id,
        })
    }

    fn bytes(&self) -> usize {
        MEMBER_BYTES
            + self.settings.key.len()
            + self.settings.labels.iter().count() * POSTING_BYTES
            + self.registrations.len() * REGISTRATION_BYTES
    }
}

/// The state of a search between its steps. It may miss a series that gets other labels meanwhile.
#[derive(Debug)]
pub struct Search {
    /// The ids that it has yet to pass. Series that were added after its start have higher ones.
    pub ids: std::ops::Range<u64>,
    /// For each wanted condition, the next series with each of its labels.
    lists: Vec<BinaryHeap<Reverse<Next>>>,
    /// The list that is being filled, and the number of the labels that were looked up for it.
    new_list: BinaryHeap<Reverse<Next>>,
    looked_up: usize,
    /// The series with the first of the `ids`, while its labels are checked.
    candidate: Option<Arc<Settings>>,
    check: Check,
}

/// The index.
#[derive(Debug, Default)]
pub struct Index {
    members: BTreeMap<Name, Member>,
    postings: BTreeMap<Posting, Arc<Settings>>,
    next_id: u64,
    bytes: usize,
}

impl Index {
    /// Its memory in bytes, without the settings that it shares with the series.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds or replaces a series, and keeps its related keys in the directory.
    pub fn set(&mut self, settings: &Arc<Settings>, directory: &Arc<Directory>) {
        // The new registrations come first, so that no core misses a relation that stays.
        let registrations: Box<[_]> = settings
            .related()
            .map(|other| directory.register(&settings.key, other))
            .collect();
        let id = self
            .members
            .get(&settings.key)
            .map_or(self.next_id, |member| member.id);
        self.next_id += 1;
        self.remove(&settings.key);
        if !(settings.labels.packed.is_empty() && registrations.is_empty()) {
            let member = Member {
                id,
                settings: settings.clone(),
                registrations,
            };
            for posting in member.postings() {
                self.postings.insert(posting, settings.clone());
            }
            self.bytes += member.bytes();
            self.members.insert(settings.key.clone(), member);
        }
    }

    /// Removes a series, if it is there.
    pub fn remove(&mut self, key: &[u8]) {
        // Each write of another type asks, and most of their keys have other prefixes.
        let ends = self
            .members
            .first_key_value()
            .zip(self.members.last_key_value());
        if ends.is_some_and(|((first, _), (last, _))| **first <= *key && *key <= **last)
            && let Some(member) = self.members.remove(key)
        {
            self.bytes -= member.bytes();
            for posting in member.postings() {
                self.postings.remove(&posting);
            }
        }
    }

    /// Frees a small part of an index that is no longer used. Returns false if nothing was left.
    pub fn release_one(&mut self) -> bool {
        self.postings.pop_last().is_some() || self.members.pop_last().is_some()
    }

    fn seek(&self, label: u64, id: u64) -> Option<Reverse<Next>> {
        let (posting, _) = self.postings.range(Posting { label, id }..).next()?;
        (posting.label == label).then_some(Reverse(Next {
            id: posting.id,
            label,
        }))
    }

    /// Series that are added later get at least this id.
    pub fn next_id(&self) -> u64 {
        self.next_id
    }

    /// The id and the settings of a series.
    pub fn get(&self, key: &[u8]) -> Option<(u64, &Arc<Settings>)> {
        self.members
            .get(key)
            .map(|member| (member.id, &member.settings))
    }

    /// Begins a search, unless it is plain that no series matches.
    #[inline]
    pub fn begin_search(&self, filter: &Filter) -> Option<Box<Search>> {
        let may_hold = |labels: &Vec<u64>| {
            labels.len() > FEW_VALUES || labels.iter().any(|label| self.seek(*label, 0).is_some())
        };
        filter.wanted.iter().all(may_hold).then(|| {
            Box::new(Search {
                ids: 0..self.next_id,
                lists: Vec::new(),
                new_list: BinaryHeap::new(),
                looked_up: 0,
                candidate: None,
                check: Check::default(),
            })
        })
    }

    /// Collects matches for about `work` nanoseconds. At its end, the search has no ids left.
    pub fn search(
        &self,
        filter: &Filter,
        search: &mut Search,
        work: &mut usize,
        found: &mut Vec<Arc<Settings>>,
    ) {
        while *work > 0 && !search.ids.is_empty() {
            if let Some(candidate) = &search.candidate {
                if let Some(is_match) = filter.check(&candidate.labels, &mut search.check, work) {
                    found.extend(search.candidate.take().filter(|_| is_match));
                    search.check = Check::default();
                    search.ids.start += 1;
                }
                continue;
            }
            let spent = match filter.wanted.get(search.lists.len()) {
                Some(labels) => self.fill_list(labels, search),
                None => self.advance(search),
            };
            match spent {
                Some(spent) => *work = work.saturating_sub(spent),
                None => search.ids = 0..0,
            }
        }
    }

    /// Looks up one label of a condition. Returns the work, or None if no series meets the condition.
    fn fill_list(&self, labels: &[u64], search: &mut Search) -> Option<usize> {
        let label = *labels.get(search.looked_up)?;
        search.new_list.extend(self.seek(label, 0));
        search.looked_up += 1;
        if search.looked_up == labels.len() && !search.new_list.is_empty() {
            search.lists.push(std::mem::take(&mut search.new_list));
            search.looked_up = 0;
        }
        Some(SEEK_WORK)
    }

    /// Moves one list on, or takes the series that all lists have next as the candidate. Returns the work, or None if a list has ended.
    fn advance(&self, search: &mut Search) -> Option<usize> {
        let mut candidate = Posting {
            label: 0,
            id: search.ids.start,
        };
        for list in &search.lists {
            let Reverse(Next { id, label }) = *list.peek()?;
            candidate = Posting {
                label,
                id: id.max(candidate.id),
            };
        }
        search.ids.start = Some(candidate.id).filter(|id| *id < search.ids.end)?;
        for list in &mut search.lists {
            let Reverse(Next { id, label }) = *list.peek()?;
            if id < candidate.id {
                list.pop();
                list.extend(self.seek(label, candidate.id));
                return Some(SEEK_WORK);
            }
        }
        // The series may have gone during a pause.
        let Some(settings) = self.postings.get(&candidate) else {
            search.ids.start += 1;
            return Some(SEEK_WORK);
        };
        search.candidate = Some(settings.clone());
        Some(2 * SEEK_WORK + settings.key.len())
    }
}
