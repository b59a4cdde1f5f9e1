//! A snapshot of a database: its steps, and the entries that it saves before they change; see [`crate::keyspace::walk`].

use std::borrow::Cow;
use std::sync::Arc;

use super::Database;
use crate::key::slot::Slot;
use crate::keyspace::cold::Extent;
use crate::keyspace::entry::{Detached, EntryBox, EntryMut};
use crate::keyspace::field_wheel::FieldWheel;
use crate::keyspace::key::Key;
use crate::keyspace::walk::{Long, Sink, Walk};
use crate::memory::Allocated;
use crate::time::UnixMillis;
use crate::value::piece::Piece;

/// Memory of saved entries, in bytes, at which a step ends within its bucket.
const STEP_BYTES: usize = 32 << 10;

impl Database {
    /// Starts a snapshot: the current entries are passed to `sink` step by step. Invariant: no other snapshot is
    /// running.
    pub fn begin_walk(&mut self, sink: Box<dyn Sink>) {
        assert!(self.walk.is_none(), "one walk at a time");
        self.epoch = !self.epoch;
        debug_assert!(
            self.discarded.is_empty(),
            "discarded values are collected after each change"
        );
        self.walk = Some(Box::new(Walk::new(sink, self.cold.len)));
    }

    /// Takes part in a snapshot without any keys. The epoch must change all the same, as keys of
    /// other shards may move here later.
    pub fn skip_walk(&mut self) {
        assert!(self.is_empty() && self.walk.is_none());
        self.epoch = !self.epoch;
    }

    /// True while a snapshot is running.
    pub fn is_walking(&self) -> bool {
        self.walk.is_some()
    }

    /// Cancels the snapshot. [`Database::walk_some`] must still be called until it ends, see [`crate::keyspace::walk`].
    pub fn give_up_walk(&mut self) {
        if let Some(walk) = &mut self.walk {
            walk.give_up();
        }
    }

    /// True if a part of a long entry has been saved and other parts are missing.
    pub fn is_within_entry(&self) -> bool {
        self.walk
            .as_ref()
            .is_some_and(|walk| walk.is_within_entry())
    }

    /// True if the running snapshot saves this entry in pieces and is not done with it. A change that needs the
    /// complete value would now save all missing pieces at once.
    pub fn is_kept_for_walk(&self, key: Key<'_>) -> bool {
        let walk = self.walk.as_ref();
        walk.is_some_and(|walk| {
            self.get(key)
                .is_some_and(|entry| walk.is_kept(entry, self.epoch))
        })
    }

    /// True if [`Database::remove`] would have to save a long value at once, now or when it is back from its loan.
    pub fn owes_to_walk(&self, key: Key<'_>) -> bool {
        self.walk.as_ref().is_some_and(|walk| match self.get(key) {
            // A value with pieces leaves a copy behind instead.
            Some(entry) => walk.is_kept(entry, self.epoch) && !entry.may_have_pieces(),
            None => walk.is_lent(key.bytes()),
        })
    }

    /// Moves an entry to the front of the snapshot's queue because a command waits for it.
    pub fn prioritize_in_walk(&mut self, key: Key<'_>) {
        if let Some(walk) = &mut self.walk {
            walk.prioritize(key.bytes());
        }
    }

    /// As [`Database::remove`], but a snapshot saves a long value after its return. The caller must put it back unchanged, and
    /// then call [`Database::end_loan`].
    pub fn begin_loan(&mut self, key: Key<'_>) -> Option<Detached> {
        if !self.is_kept_for_walk(key) || self.get(key)?.may_have_pieces() {
            return self.remove(key);
        }
        self.for_walk(key, |walk, entry, _| walk.begin_loan(entry.key()));
        self.take(key).map(EntryBox::detach)
    }

    /// Tells the snapshot that a lent value is back. A missed step is made up for at once, as the next loan may be waiting.
    pub fn end_loan(&mut self, key: Key<'_>) {
        let Some(walk) = &self.walk else {
            return;
        };
        let owes_step = walk.has_missed_step && walk.awaited_loan() == Some(key.bytes());
        self.for_walk(key, Walk::end_loan);
        if owes_step {
            self.walk_some();
        }
    }

    /// True if the snapshot can't go on before a lent value is back.
    pub fn awaits_loan(&self) -> bool {
        self.walk
            .as_ref()
            .is_some_and(|walk| walk.awaited_loan().is_some())
    }

    /// Continues the snapshot with some entries, usually those of one bucket, or with a piece of a long entry. Returns
    /// true if there is more.
    pub fn walk_some(&mut self) -> bool {
        let Some(mut walk) = self.walk.take() else {
            return false;
        };
        walk.has_missed_step = walk.awaited_loan().is_some();
        if walk.has_missed_step {
            self.walk = Some(walk);
            return true;
        }
        if let Some(long) = walk.take_long() {
            self.hand_piece_over(&mut walk, long);
            self.walk = Some(walk);
            return true;
        }
        walk.cursor = self.step(walk.cursor, &mut walk);
        if walk.has_passed_table() && !walk.lacks_cold() {
            walk.end();
            return false;
        }
        self.walk = Some(walk);
        true
    }

    /// See [`Sink::upcoming`].
    pub fn upcoming_pieces(&self) -> Vec<Arc<Piece>> {
        self.walk
            .as_ref()
            .map_or_else(Vec::new, |walk| walk.upcoming())
    }

    /// True if the running snapshot has saved everything except for cold values.
    pub fn awaits_cold(&self) -> bool {
        self.walk
            .as_ref()
            .is_some_and(|walk| walk.has_passed_table() && walk.lacks_cold())
    }

    /// Passes the value at `extent` to the running snapshot, if `key` had it at the cut.
    pub fn save_cold(&mut self, key: Key<'_>, extent: Extent, stored: Cow<'_, [u8]>) {
        let (Some(mut walk), epoch) = (self.walk.take(), self.epoch) else {
            return;
        };
        if let Some(mut entry) = self.get_to_touch(key)
            && entry
                .entry()
                .cold()
                .is_some_and(|cold| cold.extent == extent)
        {
            walk.hand_over(&mut entry, epoch);
        }
        walk.save_cold(key.bytes(), extent, stored);
        self.walk = Some(walk);
    }

    /// Lets the running snapshot fail, as the remaining cold values can't be read. Returns some of their keys.
    pub fn fail_walk(&mut self) -> Vec<Box<[u8]>> {
        const MOST: usize = 10;
        // The search delays all clients.
        const MOST_STEPS: usize = 20_000;
        let (mut keys, mut cursor) = (Vec::new(), 0);
        for _ in 0..MOST_STEPS {
            cursor = self.scan(cursor, Slot::COUNT, &mut |entry| {
                keys.extend(self.is_unsaved(entry).then(|| entry.key().into()))
            });
            if cursor == 0 || keys.len() >= MOST {
                break;
            }
        }
        if let Some(walk) = &mut self.walk {
            walk.fail();
        }
        keys
    }

    /// Passes the next piece of a long entry to the snapshot.
    fn hand_piece_over(&mut self, walk: &mut Walk, mut long: Long) {
        let epoch = self.epoch;
        let has_more = match &mut long {
            Long::There(key) => {
                walk.pasts.turn_to(key, |last| self.past_bytes(last));
                let entry = self.get_to_touch(Key::new(key, self.seed));
                entry.is_some_and(|entry| walk.hand_piece_over(entry, epoch))
            }
            Long::Gone(entry, _) => entry.edit(|entry| walk.hand_piece_over(entry, epoch)),
        };
        match long {
            long if has_more => walk.put_back(long),
            Long::There(_) => {}
            Long::Gone(entry, bytes) => {
                walk.freed(bytes);
                self.discard(entry);
            }
        }
    }

    /// Passes the entries of the next bucket to the snapshot. Returns the next cursor, or the same if some are left.
    fn step(&mut self, cursor: u64, walk: &mut Walk) -> u64 {
        let (seed, epoch) = (self.seed, self.epoch);
        let mut bytes = 0;
        let next = Database::step_tables(&mut self.chunks, cursor, |table, from| {
            let mut visited = false;
            let next = table.scan_step_mut(from, seed, &mut |mut entry| {
                visited = true;
                if bytes < STEP_BYTES && entry.epoch() != epoch {
                    walk.pass(&mut entry, epoch);
                    if entry.epoch() == epoch {
                        bytes += entry.entry().allocated();
                    }
                }
            });
            (next, visited)
        });
        if bytes < STEP_BYTES { next } else { cursor }
    }

    /// Memory in bytes of removed entries and former elements that are kept only until the running snapshot has saved them.
    pub fn bytes_for_walk(&self) -> usize {
        self.walk.as_ref().map_or(0, |walk| {
            walk.gone_bytes() + walk.pasts.bytes(|key| self.past_bytes(key))
        })
    }

    fn past_bytes(&self, key: &[u8]) -> usize {
        self.get(Key::new(key, self.seed))
            .map_or(0, |entry| entry.past_bytes())
    }

    /// Bytes on the disk of the pieces of removed entries that the running snapshot has yet to save.
    pub fn piece_bytes_for_walk(&self) -> usize {
        self.walk.as_ref().map_or(0, |walk| walk.gone_piece_bytes)
    }

    /// Moves all entries, and the running snapshot of them, into a new database.
    pub fn set_aside(&mut self) -> Database {
        let mut aside = Database::partitioned(self.seed, self.partitioning());
        aside.epoch = self.epoch;
        aside.cold = std::mem::take(&mut self.cold);
        if let Some(mut walk) = self.walk.take() {
            walk.put_aside(self.allocated());
            aside.walk = Some(walk);
        }
        aside.bytes = self.take_count();
        aside.chunks = std::mem::take(&mut self.chunks);
        aside.shares = self.shares.take();
        aside.wheel = self.wheel.take();
        self.field_wheel = FieldWheel::new(self.partitioning());
        debug_assert!(self.walk.is_none() && self.chunks.values().is_empty());
        (self.len, self.expiring) = (0, 0);
        aside
    }

    /// Calls `show` with the running snapshot and the entry of a key that is about to change.
    #[cold]
    pub(super) fn for_walk(
        &mut self,
        key: Key<'_>,
        show: impl FnOnce(&mut Walk, &mut EntryMut<'_>, bool),
    ) {
        let epoch = self.epoch;
        let Some(mut walk) = self.walk.take() else {
            return;
        };
        if let Some(mut entry) = self.get_to_touch(key) {
            show(&mut walk, &mut entry, epoch);
        }
        self.walk = Some(walk);
    }

    /// Prepares a key for a change of its value in place while a snapshot is running.
    #[cold]
    pub(super) fn prepare_change(&mut self, key: Key<'_>) {
        let mut has_past = false;
        self.for_walk(key, |walk, entry, epoch| {
            walk.before_change(entry, epoch);
            has_past = entry.epoch() != epoch;
        });
        if has_past && let Some(mut walk) = self.walk.take() {
            walk.pasts
                .turn_to(key.bytes(), |last| self.past_bytes(last));
            self.walk = Some(walk);
        }
    }

    /// Prepares a key for being overwritten while a snapshot is running. If the snapshot saves the old entry in pieces,
    /// moves the entry there and returns its expiry and access clock. Otherwise saves it at once.
    #[cold]
    pub(super) fn prepare_overwrite(&mut self, key: Key<'_>) -> Option<(Option<UnixMillis>, u32)> {
        let mut kept = None;
        self.for_walk(key, |walk, entry, epoch| {
            if walk.is_kept(entry.entry(), epoch) {
                kept = Some((entry.expiry(), entry.access()));
            } else {
                walk.hand_over(entry, epoch);
            }
        });
        if kept.is_some() {
            self.delete(key);
        }
        kept
    }
}
