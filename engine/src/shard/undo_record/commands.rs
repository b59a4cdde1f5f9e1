//! What has to be saved before a command runs, and which commands can't be undone at a bounded cost.

use super::super::{DbIndex, Shard};
use crate::command::args::Args;
use crate::command::head::Undo;
use crate::command::keys::KeyFlags;
use crate::command::spec::Command;
use crate::keyspace::key::Key;
use crate::value::ValueRef;

/// Maximum number of elements of a collection that is copied.
const MOST_ELEMENTS: usize = 512;
/// Maximum number of bytes of a collection that is copied.
const MOST_COLLECTION_BYTES: usize = 1 << 20;
/// Maximum number of bytes of a string that is copied.
const MOST_BYTES: usize = 64 << 10;

/// True if a value is too large to be copied.
pub fn is_too_large(value: ValueRef<'_>) -> bool {
    match value {
        ValueRef::String(string) => string.len() > MOST_BYTES,
        // A copy shares its memory with the original.
        ValueRef::Json(_) => false,
        ValueRef::Paged(_) => value.may_have_pieces(),
        _ => {
            value.elements() > MOST_ELEMENTS
                || value.collection_bytes() > MOST_COLLECTION_BYTES
                || value.may_have_pieces()
        }
    }
}

/// The copies that a script under all locks may make for one command.
#[derive(Clone, Copy)]
pub(crate) struct CopyLimit {
    /// Bytes for large values.
    pub room: usize,
    /// Size up to which a command that replaces or moves a large value copies it.
    pub max_value_bytes: usize,
}

impl Shard {
    /// Prepares the record for a command: for all its keys, or for the one with the index `key` among the words. Returns
    /// false if the command can't be undone, or only by a large copy.
    pub fn keep_for_command(
        &mut self,
        row: &Command,
        db: DbIndex,
        args: &Args<'_>,
        key: Option<usize>,
    ) -> bool {
        let Some(undo) = row.effect().map(|effect| effect.undo) else {
            return true;
        };
        let limit = self.limits.script_undo_bytes;
        if undo == Undo::Impossible
            || self
                .undo
                .as_ref()
                .is_some_and(|record| record.is_full() || record.used_bytes() > limit)
        {
            return false;
        }
        if undo == Undo::InPlace || (undo == Undo::Deletion && !self.is_walking()) {
            return true;
        }
        if let Some(at) = key {
            return self.keep_key(undo, db, args.at(at));
        }
        let mut is_kept = true;
        for spec in row.keys {
            if !spec.flags.contains(KeyFlags::RO) {
                spec.each(args, &mut |at| {
                    is_kept &= self.keep_key(undo, db, args.at(at));
                });
            }
        }
        is_kept
    }

    /// As [`Shard::keep_for_command`], for a script under all locks. A full record refuses nothing: it copies the value, whose
    /// further changes then need no steps.
    pub(crate) fn keep_within(
        &mut self,
        mut limit: CopyLimit,
        row: &Command,
        db: DbIndex,
        args: &Args<'_>,
        only: Option<usize>,
    ) -> bool {
        let Some(undo) = row.effect().map(|effect| effect.undo) else {
            return true;
        };
        let is_in_place = undo == Undo::InPlace;
        if is_in_place && !self.undo.as_ref().is_some_and(|record| record.is_full()) {
            return true;
        }
        let mut is_kept = undo != Undo::Impossible;
        for spec in row
            .keys
            .iter()
            .filter(|spec| !spec.flags.contains(KeyFlags::RO))
        {
            spec.each(args, &mut |at| {
                if only.is_some_and(|only| only != at) || self.keep_key(undo, db, args.at(at)) {
                    return;
                }
                let key = Key::new(args.at(at), self.seed);
                let bytes = self
                    .database(db)
                    .get(key)
                    .map_or(0, |entry| entry.allocated());
                if (is_in_place || bytes <= limit.max_value_bytes) && bytes < limit.room {
                    limit.room -= bytes;
                    self.keep_whole(db, key);
                } else {
                    // Without the copy, a change in place still saves its parts.
                    is_kept &= is_in_place;
                }
            });
        }
        is_kept
    }

    /// Copies the entry of a key. Returns false if its value is too large.
    fn keep_key(&mut self, undo: Undo, db: DbIndex, key: &[u8]) -> bool {
        let key = Key::new(key, self.seed);
        // A snapshot that saves the value in pieces keeps the original.
        let is_moved = undo == Undo::Deletion && !self.is_kept_for_walk(db, key);
        if is_moved || self.record_for(db, key).is_none() {
            return true;
        }
        let entry = self.database(db).get(key);
        let copied = entry.filter(|entry| entry.shared_string().is_none());
        if copied
            .and_then(|entry| entry.hot_value())
            .is_some_and(is_too_large)
        {
            return false;
        }
        self.keep_whole(db, key);
        true
    }
}
