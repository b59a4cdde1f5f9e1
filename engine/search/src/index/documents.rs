//! The documents of an index. Each has an id, which it keeps through updates.

use std::num::NonZeroI64;

use data::defrag::Mover;
use data::ids::Column;
use data::key::slot::Slot;
use data::time::UnixMillis;

use super::names::Names;
use super::sorted::{Numbered, Sorted};

/// Number of neighbouring ids that share an entry in [`Documents::revisions`].
const RUN: u32 = 256;

#[derive(Clone, Copy, Debug, Default, PartialEq)]
#[repr(C, packed(2))]
pub(crate) struct Facts {
    /// See [`crate::Write::stamp`].
    pub written: u64,
    /// The [`Documents::revision`] of its last update.
    pub revision: u64,
    /// See [`super::Extract::fingerprint`].
    pub fingerprint: u64,
    /// See [`super::Update::version`].
    pub version: u64,
    pub slot: u16,
}

#[derive(Default)]
pub(crate) struct Documents {
    pub keys: Names,
    pub facts: Column<Facts>,
    /// Empty unless the index has a SCORE_FIELD.
    pub scores: Column<Option<f32>>,
    /// Milliseconds since 1970.
    expiries: Column<Option<NonZeroI64>>,
    /// Number of documents with an expiry.
    pub expiring: usize,
    /// Grows with each update of a document. It tells a query which documents have changed during its run.
    pub revision: u64,
    /// The highest revision in each run of ids.
    revisions: Column<u64>,
}

impl Documents {
    pub(crate) fn len(&self) -> usize {
        self.keys.ids().len()
    }

    /// The id of a key, which is added if necessary.
    pub(super) fn enter(&mut self, key: &[u8]) -> u32 {
        self.keys.find(key).unwrap_or_else(|| {
            let id = self.keys.add(key);
            *self.facts.at(id) = Facts {
                slot: Slot::of(key).index() as u16,
                ..Facts::default()
            };
            id
        })
    }

    pub(super) fn set_expiry(&mut self, id: u32, expiry: Option<UnixMillis>) {
        if self.expiries.remove(id).is_some() {
            self.expiring -= 1;
        }
        if let Some(expiry) = expiry {
            *self.expiries.at(id) = NonZeroI64::new(expiry.0.max(1));
            self.expiring += 1;
        }
    }

    /// False if the document has expired.
    #[inline]
    pub(crate) fn is_alive(&self, id: u32, now: UnixMillis) -> bool {
        !matches!(self.expiries.get(id), Some(Some(expiry)) if expiry.get() <= now.0)
    }

    pub(super) fn expiry(&self, id: u32) -> Option<NonZeroI64> {
        self.expiries.get(id).copied().flatten()
    }

    /// Adds a document of other contents. Returns its id here.
    pub(super) fn enter_copy(
        &mut self,
        key: &[u8],
        facts: Facts,
        expiry: Option<NonZeroI64>,
    ) -> u32 {
        let id = self.keys.add(key);
        *self.facts.at(id) = facts;
        self.set_expiry(id, expiry.map(|at| UnixMillis(at.get())));
        self.renew_revision(id);
        id
    }

    /// Notes a write. Returns true if it has changed an indexed value.
    pub(super) fn note_write(&mut self, id: u32, update: &super::Update, fingerprint: u64) -> bool {
        let facts = self.facts.at(id);
        let has_changed = facts.revision == 0 || facts.fingerprint != fingerprint;
        facts.written = update.stamp.max(facts.written);
        facts.version = update.version;
        facts.fingerprint = fingerprint;
        self.renew_revision(id);
        has_changed
    }

    pub(super) fn renew_revision(&mut self, id: u32) {
        self.revision += 1;
        self.facts.at(id).revision = self.revision;
        *self.revisions.at(id / RUN) = self.revision;
    }

    /// True if the document has had no update after this revision.
    #[inline]
    pub(crate) fn is_unchanged_since(&self, id: u32, revision: u64) -> bool {
        self.revision <= revision
            || self
                .facts
                .get(id)
                .is_some_and(|facts| facts.revision <= revision)
    }

    pub(super) fn remove(&mut self, id: u32) {
        self.set_expiry(id, None);
        self.scores.remove(id);
        self.facts.remove(id);
        self.keys.remove(id);
        if self.len() == 0 {
            self.revisions = Column::default();
        }
    }

    /// Skips some documents that have last changed before the revision `since`.
    pub(crate) fn skip_older(&self, from: u32, since: u64) -> Option<u32> {
        if self.revision < since {
            return None;
        }
        let run = self
            .revisions
            .skip_unwanted(from / RUN, |revision| *revision >= since)?;
        self.facts
            .skip_unwanted(from.max(run.checked_mul(RUN)?), |facts| {
                facts.revision >= since
            })
    }

    pub(crate) fn bytes(&self) -> usize {
        self.keys.bytes()
            + self.facts.bytes()
            + self.expiries.bytes()
            + self.scores.bytes()
            + self.revisions.bytes()
    }

    pub(super) fn release_some(&mut self, count: usize) -> bool {
        self.keys.release_some(count)
            && self.facts.release_some(count * 16)
            && self.scores.release_some(count * 16)
            && self.expiries.release_some(count * 16)
    }

    /// See [`Column::defrag`].
    pub(super) fn defrag(&mut self, step: u32, mover: &mut Mover<'_>) -> bool {
        self.keys.defrag(step, mover)
            | self.facts.defrag(step, mover, |_, _| ())
            | self.scores.defrag(step, mover, |_, _| ())
            | self.expiries.defrag(step, mover, |_, _| ())
    }
}

/// The times at which hashes change because a field expires. A replica gets the deletion later,
/// and a primary may be behind with it. A hash that the index has refused may be accepted then.
#[derive(Default)]
pub(crate) struct Alarms {
    keys: Names,
    times: Column<u64>,
    by_time: Sorted<Numbered>,
}

impl Alarms {
    pub(super) fn set(&mut self, key: &[u8], at: Option<UnixMillis>) {
        if self.by_time.len() > 0
            && let Some(id) = self.keys.find(key)
        {
            let number = self.times.remove(id);
            self.by_time.remove(Numbered { number, id });
            self.keys.remove(id);
        }
        if let Some(at) = at {
            let id = self.keys.add(key);
            let number = at.0 as u64;
            *self.times.at(id) = number;
            self.by_time.insert(Numbered { number, id });
        }
    }

    /// The keys with a field that has expired since they were indexed.
    pub(crate) fn due(&self, now: UnixMillis) -> impl Iterator<Item = &[u8]> {
        self.by_time
            .ids_within(0, now.0 as u64)
            .map(|id| self.keys.get(id))
    }

    pub(super) fn bytes(&self) -> usize {
        self.keys.bytes() + self.times.bytes() + self.by_time.bytes()
    }

    pub(super) fn release_some(&mut self, count: usize) -> bool {
        self.keys.release_some(count)
            && self.by_time.release_some(count)
            && self.times.release_some(count * 16)
    }

    /// See [`Column::defrag`].
    pub(super) fn defrag(&mut self, step: u32, mover: &mut Mover<'_>) -> bool {
        self.keys.defrag(step, mover)
            | self.by_time.defrag(step, mover)
            | self.times.defrag(step, mover, |_, _| ())
    }
}
