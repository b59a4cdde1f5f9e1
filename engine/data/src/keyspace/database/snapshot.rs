//! A snapshot of a database: its steps, and the entries that it saves before they change; see [`crate::keyspace::walk`].

use std::borrow::Cow;
use std::sync::Arc;

use super::Database;
use crate::key::slot::Slot;
use crate::keyspace::cold::Extent;
use crate::keyspace::entry::{Detached, Entry, EntryMut};
use crate::keyspace::field_wheel::FieldWheel;
use crate::keyspace::key::Key;
use crate::keyspace::long_entries::{Long, Place, Progress, Save};
use crate::keyspace::walk::{Sink, Walk};
use crate::memory::Allocated;
use crate::time::UnixMillis;
use crate::value::ValueRef;
use crate::value::piece::Piece;
use crate::value::string::shared::SHARED_FROM;

/// Memory of saved entries, in bytes, at which a step ends within its bucket.
const STEP_BYTES: usize = 32 << 10;

/// True if a long value can take its save to another key. The reads of cold pieces belong to the shard, and a short string may move
/// into its new entry, where it has no point-in-time read.
fn can_take_save_along(entry: Entry<'_>) -> bool {
    match entry.value() {
        ValueRef::String(string) => string.len() >= SHARED_FROM || !entry.can_keep_past(),
        _ => !entry.may_have_pieces(),
    }
}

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

    /// Tells whether the running snapshot is in the middle of a long entry of this database.
    pub fn walk_progress(&self) -> Progress {
        let walk = self.walk.as_ref();
        walk.map_or(Progress::BetweenEntries, |walk| walk.long.progress())
    }

    /// True if the running snapshot saves this entry in pieces and is not done with it.
    pub fn is_kept_for_walk(&self, key: Key<'_>) -> bool {
        let walk = self.walk.as_ref();
        walk.is_some_and(|walk| {
            self.get(key)
                .is_some_and(|entry| walk.is_kept(entry, self.epoch))
        })
    }

    /// Lets the snapshot save an entry before it visits further ones.
    pub fn prioritize_in_walk(&mut self, key: Key<'_>) {
        self.for_walk(key, Walk::pass_or_queue);
    }

    /// As [`Database::remove`], but a long value that the snapshot has yet to save is not copied. Its save comes with it. The caller
    /// must put the value into a database, and then call [`Database::resume_save`] there.
    pub fn remove_with_save(&mut self, key: Key<'_>) -> Option<(Detached, Option<Save>)> {
        if !self.is_kept_for_walk(key) || !can_take_save_along(self.get(key)?) {
            return Some((self.remove(key)?, None));
        }
        let mut entry = self.take(key)?;
        let walk = self.walk.as_mut().expect("a walk keeps the entry");
        let save = entry.edit(|mut entry| {
            let mut save = walk.take_save(&mut entry);
            save.leave(entry);
            save
        });
        Some((entry.detach(), Some(save)))
    }

    /// Takes over the saving of the value that was just put under `key`. It gives a piece at once if it may, as a value that commands
    /// always borrow is never here when the walk takes its steps.
    pub fn resume_save(&mut self, key: Key<'_>, mut save: Save) {
        let epoch = self.epoch;
        let mut entry = self.get_to_touch(key).expect("the value is here");
        assert!(entry.epoch() == epoch, "the former value is saved or gone");
        entry.set_epoch(!epoch);
        save.enter(entry);
        let walk = self.walk.take();
        let mut walk = walk.unwrap_or_else(|| Box::new(Walk::for_arrivals()));
        let has_turn = walk.long.has_turn_for(&save);
        let place = Place::There(key.bytes().into());
        if has_turn {
            self.hand_piece_over(&mut walk, Long { place, save });
        } else {
            let measure = |last: &[u8]| self.past_bytes(last);
            walk.pasts.turn_to(key.bytes(), measure);
            walk.long.add(Long { place, save });
        }
        self.walk = Some(walk);
    }

    /// Continues the snapshot with some entries, usually those of one bucket, or with a piece of a long entry. Returns
    /// true if there is more.
    pub fn walk_some(&mut self) -> bool {
        let Some(mut walk) = self.walk.take() else {
            return false;
        };
        if let Some(long) = walk.long.take_next() {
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

    /// See [`LongSink::upcoming`](crate::keyspace::long_entries::LongSink::upcoming).
    pub fn upcoming_pieces(&self) -> Vec<Arc<Piece>> {
        let walk = self.walk.as_ref().filter(|walk| !walk.is_cancelled());
        walk.map_or_else(Vec::new, |walk| walk.long.upcoming())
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
        let save = &mut long.save;
        let has_more = match &mut long.place {
            Place::There(key) => {
                walk.pasts.turn_to(key, |last| self.past_bytes(last));
                let entry = self.get_to_touch(Key::new(key, self.seed));
                walk.hand_piece_over(save, entry.expect("a save leaves with its entry"), epoch)
            }
            Place::Gone(entry, _) => entry.edit(|entry| walk.hand_piece_over(save, entry, epoch)),
        };
        if has_more {
            walk.long.add(long);
        } else if let Place::Gone(entry, bytes) = long.place {
            walk.freed(bytes);
            self.discard(entry);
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
