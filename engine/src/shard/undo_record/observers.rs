//! Tells WATCH, compare-and-swap and client-side caching of the uses of keys. None of them can take that back, so the
//! uses of a script that may be undone wait in its record until it commits.

use std::ops::Range;

use super::UndoRecord;
use crate::keyspace::key::Key;
use crate::shard::tracking::Origin;
use crate::shard::{DbIndex, Shard};

/// A use of a key that is not reported yet.
pub(super) struct HeldUse {
    key: Range<usize>,
    kind: Use,
}

/// A write that a full record holds only once, so that an endless script does not fill the memory.
#[derive(PartialEq, Eq, Hash)]
pub(super) struct LateWrite {
    key: Box<[u8]>,
    kind: Use,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Use {
    Read(Origin),
    Write {
        db: DbIndex,
        /// True if the key existed afterwards.
        exists: bool,
        writer: Option<Origin>,
    },
}

impl Shard {
    /// Reports a read of a client that caches keys.
    pub(in crate::shard) fn report_read(&mut self, key: &[u8], reader: Origin) {
        match &mut self.undo {
            // An endless script must not fill the memory. An early report costs at most a needless invalidation.
            Some(record) if !record.is_full() => record.hold(key, Use::Read(reader)),
            _ => self.tracking.remember(key, reader),
        }
    }

    /// Reports a change of a key.
    #[inline]
    pub(in crate::shard) fn report_write(&mut self, db: DbIndex, key: Key<'_>) {
        let holds_uses = self
            .undo
            .as_ref()
            .is_some_and(|record| !record.uses.is_empty());
        if holds_uses || !self.watch.is_empty() || self.tracking.is_used() {
            self.report_observed_write(db, key);
        }
    }

    #[inline(never)]
    fn report_observed_write(&mut self, db: DbIndex, key: Key<'_>) {
        let write = Use::Write {
            db,
            // Only watches depend on it, so others need no lookup.
            exists: self.watch.is_empty() || self.database(db).get(key).is_some(),
            writer: self.tracking.writer(),
        };
        match &mut self.undo {
            Some(record) => record.hold(key.bytes(), write),
            None => self.report(key.bytes(), write),
        }
    }

    /// Reports the uses of a script that commits, in their order.
    pub(crate) fn report_held_uses(&mut self, record: &UndoRecord) {
        for held in &record.uses {
            self.report(&record.bytes[held.key.clone()], held.kind);
        }
    }

    fn report(&mut self, key: &[u8], kind: Use) {
        match kind {
            Use::Read(reader) => self.tracking.remember(key, reader),
            Use::Write { db, exists, writer } => {
                self.watch.touch(db, key, exists);
                let running = self.tracking.begin(writer);
                self.tracking.touch(key);
                self.tracking.begin(running);
            }
        }
    }
}

impl UndoRecord {
    fn hold(&mut self, key: &[u8], kind: Use) {
        if self.is_full() {
            if !self.late_writes.insert(LateWrite {
                key: key.into(),
                kind,
            }) {
                return;
            }
            self.part_bytes += size_of::<LateWrite>() + key.len();
        }
        let key = self.store(key);
        self.part_bytes += size_of::<HeldUse>();
        self.uses.push(HeldUse { key, kind });
    }
}
