//! The series of one partition that have labels or rules. It needs none of their values, which may be on a disk.
//!
//! A series keeps its id while its key exists, and ids only grow. So a search that pauses finds each series that it would have found at once.
//! The lists of a filter's labels skip to each other's next id, so the shortest one sets the cost.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::sync::Arc;

use crate::Name;
use crate::directory::{Directory, Registration};
use crate::filter::{Filter, hash};
use crate::settings::Settings;

/// About the nanoseconds of a lookup.
const SEEK_WORK: usize = 200;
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
#[derive(PartialEq, Eq, PartialOrd, Ord)]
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
            member
                .postings()
                .for_each(|posting| drop(self.postings.remove(&posting)));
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

    /// Collects the matches among `ids`, for about `work` nanoseconds. Returns the id at which to go on, if there may be more.
    pub fn search(
        &self,
        filter: &Filter,
        ids: std::ops::Range<u64>,
        work: &mut usize,
        found: &mut Vec<Arc<Settings>>,
    ) -> Option<u64> {
        let mut from = ids.start;
        let mut lists = Vec::new();
        let mut setup = 0;
        for labels in &filter.wanted {
            setup += labels.len() * SEEK_WORK;
            let list =
                BinaryHeap::from_iter(labels.iter().filter_map(|label| self.seek(*label, from)));
            if list.is_empty() {
                *work = work.saturating_sub(setup);
                return None;
            }
            lists.push(list);
        }
        // A step that did less than its setup would make a long list of values cost its square.
        *work = (*work).max(setup + 1);
        while *work > 0 {
            let candidate = from;
            let mut label = 0;
            for list in &mut lists {
                while let Reverse(next) = list.peek()?
                    && next.id < from
                {
                    let later = self.seek(next.label, from);
                    list.pop();
                    list.extend(later);
                    *work = work.saturating_sub(SEEK_WORK);
                }
                let Reverse(next) = list.peek()?;
                from = next.id;
                label = next.label;
            }
            if from >= ids.end {
                return None;
            }
            if from == candidate {
                let settings = self.postings.get(&Posting { label, id: from })?;
                if filter.admits(&settings.labels) {
                    found.push(settings.clone());
                }
                *work = work.saturating_sub(SEEK_WORK * (1 + filter.conditions.len()));
                from += 1;
            }
        }
        Some(from)
    }
}
