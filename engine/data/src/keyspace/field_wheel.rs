//! Schedule of expiring hash fields: a timing wheel of positions, like [`super::expiry_wheel`] for keys.
//!
//! Invariant: a hash with expiring fields has an alarm time ([`Hash::take_alarm`](Collection::take_alarm)) that is not
//! later than its next field expiry, and the wheel has a position at that time. All other positions are stale: their
//! key was removed or replaced, or their alarm was replaced by an earlier one. Stale positions are dropped when they
//! are due or swept.

use super::entry::EntryMut;
use super::expiry_wheel::{Due, KeyId, Step, is_crowded};
use super::wheels::Wheels;
use crate::key::partition::{Partition, Partitioning};
use crate::time::UnixMillis;
use crate::value::ValueMut;
use crate::value::collection::Collection;
use crate::value::hash::Hash;

/// Maximum number of positions for which no sweep runs.
const STALE_ALLOWED: usize = 4096;
/// Number of insertions after which a chunk of 128 positions is swept. Thus sweeping keeps up with insertions.
const SWEEP_EVERY: u32 = 128;
/// The same for a crowded wheel, which has to shrink.
const SWEEP_CROWDED_EVERY: u32 = 32;

/// Schedule of expiring hash fields.
pub(super) struct FieldWheel {
    wheel: Wheels,
    since_sweep: u32,
}

impl FieldWheel {
    pub(super) fn new(partitioning: Partitioning) -> Self {
        FieldWheel {
            wheel: Wheels::new(partitioning),
            since_sweep: 0,
        }
    }

    /// Bytes without the positions.
    pub(super) fn overhead(&self) -> usize {
        self.wheel.overhead()
    }

    pub(super) fn move_to(&mut self, partition: Partition, other: &mut FieldWheel) {
        self.wheel.move_to(partition, &mut other.wheel);
    }

    pub(super) fn insert(&mut self, key: KeyId, at: UnixMillis) {
        self.wheel.insert(key, at);
        self.since_sweep += 1;
    }

    pub(super) fn step(&mut self, now: UnixMillis) -> Step {
        self.wheel.step(now)
    }

    pub(super) fn has_work(&self, now: UnixMillis) -> bool {
        self.wheel.has_work(now)
    }

    pub(super) fn turn_back(&mut self, now: UnixMillis) {
        self.wheel.turn_back(now);
    }

    pub(super) fn len(&self) -> usize {
        self.wheel.len()
    }

    /// Removes a chunk of positions for inspection if a sweep is due. The caller passes them to
    /// [`FieldWheel::put_back`], which keeps the valid ones. The database has `keys` keys.
    pub(super) fn sweep_now_and_then(&mut self, keys: usize) -> Vec<Due> {
        let period = if is_crowded(self.len(), keys) {
            SWEEP_CROWDED_EVERY
        } else {
            SWEEP_EVERY
        };
        if self.since_sweep < period || self.wheel.len() <= STALE_ALLOWED {
            return Vec::new();
        }
        self.since_sweep = 0;
        self.wheel.take_for_sweep(keys)
    }

    /// Removes a chunk of positions for inspection, like [`FieldWheel::sweep_now_and_then`], but always.
    pub(super) fn sweep(&mut self, keys: usize) -> Vec<Due> {
        self.wheel.take_for_sweep(keys)
    }

    /// Inserts a swept position again if it is the valid one of this entry. Returns true if the entry is a hash with
    /// expiring fields.
    pub(super) fn put_back(&mut self, due: &Due, entry: EntryMut<'_>) -> bool {
        if let Some(alarm) = entry.entry().stored_alarm() {
            if due.is_for(alarm) || alarm <= self.wheel.time_of(due.key) {
                self.wheel.put_back(due, alarm);
            }
            return true;
        }
        let Some(hash) = hash(entry) else {
            return false;
        };
        if !hash.has_expiries() {
            hash.set_alarm(None);
            return false;
        }
        let alarm = hash.alarm();
        if let Some(alarm) = alarm
            && (due.is_for(alarm) || alarm <= self.wheel.time_of(due.key))
        {
            self.wheel.put_back(due, alarm);
        }
        true
    }

    /// Checks an entry that may belong to a due position. If it is a hash with due fields, stores its key in `found`.
    /// If `found` is set already, schedules the hash again instead.
    pub(super) fn look_up(
        &mut self,
        due: &Due,
        now: UnixMillis,
        entry: EntryMut<'_>,
        found: &mut Option<Box<[u8]>>,
    ) {
        let key: Box<[u8]> = entry.key().into();
        match entry.entry().stored_alarm() {
            Some(alarm) if alarm <= now && found.is_none() => return *found = Some(key),
            // An entry may be visited twice.
            Some(_) if found.as_ref() == Some(&key) => {}
            Some(alarm) if alarm <= now || due.is_for(alarm) => self.wheel.insert(due.key, alarm),
            _ => {}
        }
        let Some(hash) = hash(entry) else {
            return;
        };
        let Some(alarm) = hash
            .alarm()
            .filter(|alarm| *alarm <= now || due.is_for(*alarm))
        else {
            return;
        };
        if !hash.has_due(now) {
            hash.set_alarm(None);
            if let Some(next) = hash.take_alarm() {
                self.wheel.insert(due.key, next);
            }
        } else if found.is_none() {
            hash.set_alarm(None);
            *found = Some(key);
        } else {
            self.wheel.insert(due.key, alarm);
        }
    }
}

pub(super) fn hash(entry: EntryMut<'_>) -> Option<&mut Hash> {
    match entry.into_value_mut() {
        Some(ValueMut::Hash(hash)) => Some(hash),
        _ => None,
    }
}
