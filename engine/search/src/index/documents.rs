//! The documents of an index. Each has a dense id, which it keeps through updates.

use std::collections::BTreeMap;
use std::num::NonZeroI64;

use data::ids::Column;
use data::key::slot::Slot;
use data::time::UnixMillis;

use super::Write;
use super::names::Names;
use super::ordered::Ordered;

/// Number of neighbouring ids that share an entry in [`Documents::latest`].
const RUN: u32 = 256;

#[derive(Clone, Copy, Debug, Default)]
#[repr(C, packed(4))]
pub(crate) struct Facts {
    /// See [`Write::stamp`].
    pub written: u64,
    pub slot: u16,
    /// Size of the value in units of 64 bytes, from which the work of a copy follows.
    pub size: u16,
}

#[derive(Default)]
pub(crate) struct Documents {
    pub keys: Names,
    pub facts: Column<Facts>,
    /// Empty unless the index has a SCORE_FIELD.
    pub scores: Column<f32>,
    /// Milliseconds since 1970.
    expiries: Column<Option<NonZeroI64>>,
    /// Number of documents with an expiry.
    pub expiring: usize,
    /// The stamp of the last write.
    pub written: u64,
    /// The same for each run of ids.
    latest: Column<u64>,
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
        self.expiring -= usize::from(self.expiries.take(id).is_some());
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

    pub(super) fn note_write(&mut self, id: u32, write: &Write<'_>) {
        self.set_expiry(id, write.expiry);
        let (facts, bytes) = (
            self.facts.at(id),
            write.value.map_or(0, |it| it.collection_bytes()),
        );
        facts.size = (bytes / 64).try_into().unwrap_or(u16::MAX);
        facts.written = write.stamp.max(facts.written);
        for stamp in [self.latest.at(id / RUN), &mut self.written] {
            *stamp = write.stamp.max(*stamp);
        }
    }

    pub(super) fn remove(&mut self, id: u32) {
        self.set_expiry(id, None);
        self.keys.remove(id);
    }

    /// Skips some documents that were last written before `since`.
    pub(crate) fn skip_older(&self, from: u32, since: u64) -> Option<u32> {
        if self.written < since {
            return None;
        }
        let run = self.latest.skip_unwanted(from / RUN, |it| *it >= since)?;
        self.facts
            .skip_unwanted(from.max(run.checked_mul(RUN)?), |it| it.written >= since)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.keys.bytes() + self.facts.bytes() + self.expiries.bytes() + self.scores.bytes()
    }

    pub(super) fn release_some(&mut self, count: usize) -> bool {
        self.keys.release_some(count)
            && self.facts.release_some(count * 16)
            && self.scores.release_some(count * 16)
            && self.expiries.release_some(count * 16)
    }
}

/// The times at which hashes change because a field expires. A replica gets the deletion later,
/// and a primary may be behind with it. A hash that the index has refused may be accepted then.
#[derive(Default)]
pub(super) struct Alarms {
    keys: Names,
    times: BTreeMap<u32, u64>,
    by_time: Ordered,
}

impl Alarms {
    pub(super) fn set(&mut self, key: &[u8], at: Option<UnixMillis>) {
        if !self.times.is_empty()
            && let Some(id) = self.keys.find(key)
            && let Some(old) = self.times.remove(&id)
        {
            self.by_time.remove(old, id);
            self.keys.remove(id);
        }
        if let Some(at) = at {
            let id = self.keys.add(key);
            self.times.insert(id, at.0 as u64);
            self.by_time.insert(at.0 as u64, id);
        }
    }

    pub(super) fn first_due(&self, now: UnixMillis) -> Option<&[u8]> {
        Some(
            self.keys
                .get(self.by_time.range((0, 0), now.0 as u64).next()?.1),
        )
    }

    pub(super) fn bytes(&self) -> usize {
        self.keys.bytes() + 2 * self.by_time.bytes()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.times.is_empty()
    }

    pub(super) fn release_some(&mut self, count: usize) -> bool {
        self.keys.release_some(count)
            && self.by_time.release_some(count)
            && (0..count).any(|_| self.times.pop_last().is_none())
    }
}
