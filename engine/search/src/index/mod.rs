//! The indexes over one part of the keys.
//!
//! Invariant: if the caller reports each change of a key, and has finished the [scans](Store::scans),
//! an index has exactly the keys that its definition covers, as they are now.

mod dictionary;
mod documents;
mod halves;
mod names;
mod numbers;
mod ordered;
mod part;
mod postings;
mod tight;
mod vectors;

use data::ordered::{OrderedMap, OrderedSet};
use std::sync::Arc;

use data::time::UnixMillis;
use data::value::ValueRef;

use crate::Budget;
use crate::document::Document;
use crate::schema::{Catalog, Index, Serial};
pub(crate) use dictionary::{Dictionary, Occurrence};
pub(crate) use numbers::Numbers;
use part::Scratch;
pub(crate) use part::{EXACT_TAG, FOLDED_TAG, Failures, Part, Values};
pub(crate) use postings::Reader;
pub(crate) use vectors::Probe;

/// Buffers are not kept after a value of this many bytes.
const LARGE_VALUE: usize = 16 << 10;

/// The new state of a key.
#[derive(Clone, Copy)]
pub struct Write<'a> {
    /// Its name.
    pub key: &'a [u8],
    /// None if the key does not exist.
    pub value: Option<ValueRef<'a>>,
    /// Queries skip the key from this time on.
    pub expiry: Option<UnixMillis>,
    /// Grows from write to write, and orders documents with equal ranks. 0 if the key has not changed.
    pub stamp: u64,
    /// Fields that have expired at this time are left out.
    pub now: UnixMillis,
}

/// Dropped indexes, which are freed in slices.
#[derive(Default)]
pub struct Garbage(Vec<Part>);

impl Garbage {
    /// Frees about `count` entries. Returns true if there are more.
    pub fn free_some(&mut self, count: usize) -> bool {
        self.0.pop_if(|part| part.release_some(count));
        !self.0.is_empty()
    }
}

/// All indexes over one part of the keys, with their definitions.
#[derive(Default)]
pub struct Store {
    catalog: Arc<Catalog>,
    /// The indexes that have yet to read existing keys, each with a cursor of the caller that begins at 0.
    pub scans: OrderedMap<Serial, u64>,
    /// The number of queries, and the stamp of the last one.
    pub(crate) uses: OrderedMap<Serial, (u64, u64)>,
    /// Number of times that all was replaced. The ids of a paused query mean nothing after that.
    pub(crate) generation: u64,
    parts: Parts,
}

#[derive(Default)]
struct Parts {
    /// An index that has had no document here has no entry.
    all: OrderedMap<Serial, Box<Part>>,
    /// The parts that may have vectors to link.
    linking: OrderedSet<Serial>,
    bytes: usize,
    counts: Counts,
    scratch: Scratch,
    /// The storage of parts that have lost their last document.
    emptied: Garbage,
}

/// Figures of one index or of several.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    /// Indexed documents.
    pub documents: u64,
    /// Writes that could not be indexed.
    pub failures: u64,
    /// Vectors that wait for their links.
    pub unlinked: u64,
}

impl Counts {
    fn add(&mut self, part: &Part) {
        self.documents += part.documents.len() as u64;
        self.failures += part.failures.count;
        self.unlinked += part.unlinked() as u64;
    }

    fn remove(&mut self, part: &Part) {
        self.documents -= part.documents.len() as u64;
        self.failures -= part.failures.count;
        self.unlinked -= part.unlinked() as u64;
    }
}

impl Parts {
    /// The only way to change a part, so that `bytes`, `counts` and `linking` stay true. It gets new fields first.
    fn change(&mut self, index: &Index, change: impl FnOnce(&mut Part, &mut Scratch)) {
        let part = self.all.entry(index.serial).or_default();
        self.bytes -= part.bytes();
        self.counts.remove(part);
        part.add_fields(&index.definition);
        change(part, &mut self.scratch);
        if part.documents.len() == 0 && part.bytes() > 0 {
            let storage = part.take_storage(&index.definition);
            self.emptied
                .0
                .extend(Some(storage).filter(|it| it.bytes() > LARGE_VALUE));
        }
        self.bytes += part.bytes();
        self.counts.add(part);
        match part.unlinked() {
            0 => self.linking.remove(&index.serial),
            _ => self.linking.insert(index.serial),
        };
        debug_assert_eq!(
            self.bytes,
            self.all.values().map(|it| it.bytes()).sum::<usize>()
        );
    }

    fn set(&mut self, index: &Index, write: &Write<'_>) -> usize {
        // A write after the end of a temporary index saves its key from the deletion.
        let document = write
            .value
            .filter(|_| index.ended_at.is_none())
            .and_then(|it| Document::of(it, write.now))
            .filter(|it| matches!(it, Document::Json(_)) == index.definition.is_json);
        if document.is_some() || self.all.contains_key(&index.serial) {
            self.change(index, |part, scratch| {
                part.set(index, write, document, scratch)
            });
        }
        let work =
            std::mem::take(&mut self.scratch.work) + 500 + 300 * index.definition.fields.len();
        if write
            .value
            .is_some_and(|it| it.collection_bytes() > LARGE_VALUE)
        {
            self.scratch = Scratch::default();
        }
        work
    }
}

impl Store {
    /// The definitions.
    pub fn catalog(&self) -> &Arc<Catalog> {
        &self.catalog
    }

    /// Memory of the indexes in bytes.
    pub fn bytes(&self) -> usize {
        self.parts.bytes
    }

    pub(crate) fn part(&self, serial: Serial) -> Option<&Part> {
        self.parts.all.get(&serial).map(|it| &**it)
    }

    /// An empty store with the catalog that FLUSHALL leaves of this one's.
    #[must_use]
    pub fn flushed(&self) -> Store {
        Store {
            catalog: Arc::new(self.catalog.flushed()),
            ..Store::default()
        }
    }

    /// Drops all indexes with their definitions, and takes those of `new`.
    pub fn replace(&mut self, new: Store, garbage: &mut Garbage) {
        let old = std::mem::replace(
            self,
            Store {
                generation: self.generation + 1,
                ..new
            },
        );
        garbage.0.extend(old.parts.emptied.0);
        garbage.0.extend(old.parts.all.into_values().map(|it| *it));
    }

    /// Puts a later state of its catalog into force. If there are keys, new indexes and fields begin their scans.
    pub fn adopt(&mut self, catalog: Arc<Catalog>, has_keys: bool, garbage: &mut Garbage) {
        let old = std::mem::replace(&mut self.catalog, catalog);
        // Both lists are sorted, and new indexes come last.
        let mut new = self.catalog.all().peekable();
        for former in old.all() {
            let serial = former.serial;
            match new.next_if(|it| it.serial == serial) {
                Some(index) if Arc::ptr_eq(index, former) => {}
                Some(index) => {
                    if self.parts.all.contains_key(&serial) {
                        self.parts.change(index, |_, _| ());
                    }
                    if has_keys && index.scans > former.scans {
                        self.scans.insert(serial, 0);
                    }
                }
                None => {
                    self.scans.remove(&serial);
                    self.uses.remove(&serial);
                    self.parts.linking.remove(&serial);
                    if let Some(part) = self.parts.all.remove(&serial) {
                        self.parts.bytes -= part.bytes();
                        self.parts.counts.remove(&part);
                        garbage.0.push(*part);
                    }
                }
            }
        }
        self.scans.extend(
            new.filter(|it| has_keys && it.scans > 0)
                .map(|it| (it.serial, 0)),
        );
    }

    /// Reports the state of a key to all indexes with a prefix of it, or to `only` one of them. Returns
    /// the work for a [`Budget`].
    pub fn set(&mut self, write: &Write<'_>, only: Option<Serial>) -> usize {
        let mut work = 0;
        for index in self
            .catalog
            .of_key(write.key)
            .filter(|it| only.is_none_or(|only| only == it.serial))
        {
            work += self.parts.set(index, write);
        }
        work
    }

    /// Reports that nothing but the expiry of a key has changed.
    pub fn set_expiry(&mut self, key: &[u8], expiry: Option<UnixMillis>) {
        for index in self.catalog.of_key(key) {
            if let Some(part) = self.part(index.serial)
                && let Some(id) = part.documents.keys.find(key)
            {
                self.parts
                    .change(index, |part, _| part.documents.set_expiry(id, expiry));
            }
        }
    }

    /// Counts a key whose value could not be read among the failures of an index.
    pub fn note_failure(&mut self, serial: Serial, write: &Write<'_>, why: &str) {
        if let Some(index) = self.catalog.get(serial) {
            self.parts
                .change(index, |part, _| part.note_failure(write, why));
        }
    }

    /// True if [`Store::take_outdated`] has a key.
    pub fn is_outdated(&self, serial: Serial, now: UnixMillis) -> bool {
        self.part(serial)
            .is_some_and(|it| it.alarms.first_due(now).is_some())
    }

    /// Takes a key with a field that has expired since it was indexed. The caller has to report it again.
    pub fn take_outdated(&mut self, serial: Serial, now: UnixMillis) -> Option<Vec<u8>> {
        let key = self.part(serial)?.alarms.first_due(now)?.to_vec();
        self.parts.change(self.catalog.get(serial)?, |part, _| {
            part.alarms.set(&key, None)
        });
        Some(key)
    }

    /// The keys that go with an index: those that have not expired, and were not written after its end.
    pub fn keys(&self, serial: Serial, now: UnixMillis) -> impl Iterator<Item = &[u8]> {
        let ended_at = self.catalog.get(serial).and_then(|index| index.ended_at);
        self.part(serial).into_iter().flat_map(move |part| {
            let documents = &part.documents;
            let is_doomed = move |id: &u32| {
                let written = documents.facts.get(*id).map_or(0, |facts| facts.written);
                documents.is_alive(*id, now) && ended_at.is_none_or(|end| written <= end)
            };
            let ids = documents.keys.ids().iter().filter(is_doomed);
            ids.map(|id| documents.keys.get(id))
        })
    }

    /// Notes a use by this number of queries.
    pub fn note_use(&mut self, serial: Serial, queries: u64, stamp: u64) {
        let uses = self.uses.entry(serial).or_default();
        *uses = (uses.0 + queries, stamp);
    }

    /// The stamp of the last query or write.
    pub fn last_use(&self, serial: Serial) -> u64 {
        self.uses
            .get(&serial)
            .map_or(0, |it| it.1)
            .max(self.part(serial).map_or(0, |it| it.documents.written))
    }

    /// The figures of all indexes.
    pub fn counts(&self) -> Counts {
        self.parts.counts
    }

    /// True if a scan is unfinished, or [`Store::link_some`] has work.
    pub fn has_work(&self) -> bool {
        !self.scans.is_empty() || !self.parts.linking.is_empty() || !self.parts.emptied.0.is_empty()
    }

    /// Frees unused storage and adds vectors to their graphs, until the budget is spent.
    pub fn link_some(&mut self, budget: &mut Budget) {
        while !budget.is_spent() && self.parts.emptied.free_some(256) {
            budget.spend(1000);
        }
        while !budget.is_spent()
            && let Some(index) = self
                .parts
                .linking
                .first()
                .and_then(|it| self.catalog.get(*it))
        {
            self.parts.change(index, |part, _| {
                for (values, _) in &mut part.fields {
                    if let Values::Vectors(vectors) = values {
                        vectors.link_some(budget);
                    }
                }
            });
        }
    }
}
