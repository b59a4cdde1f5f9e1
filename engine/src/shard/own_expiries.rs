//! On a replica, the keys that got an expiry from the replica's own clients. The primary does not know them, so the
//! replica deletes them itself. All other expired keys are only hidden until the primary deletes them.
//!
//! An entry is not removed when its key changes. Instead, the key's expiry is compared when the entry is due.

use std::collections::BTreeSet;

use super::Shard;
use crate::key::partition::{ByPartition, Partition, Partitioning};
use crate::keyspace::DbIndex;
use crate::keyspace::key::Key;
use crate::time::UnixMillis;

type Due = (UnixMillis, DbIndex, Box<[u8]>);

/// Keys that a replica expires by itself.
#[derive(Debug, Default)]
pub struct OwnExpiries {
    is_kept: bool,
    due: ByPartition<BTreeSet<Due>>,
}

impl OwnExpiries {
    /// Switches the recording on for replicas. On a primary all keys expire, so nothing is recorded.
    pub fn keep(&mut self, is_kept: bool) {
        self.is_kept = is_kept;
        if !is_kept {
            self.due.take();
        }
    }

    pub(super) fn new(partitioning: Partitioning) -> Self {
        OwnExpiries {
            is_kept: false,
            due: ByPartition::new(partitioning),
        }
    }

    pub(super) fn is_kept(&self) -> bool {
        self.is_kept
    }

    pub(super) fn move_to(&mut self, partition: Partition, other: &mut OwnExpiries) {
        self.due.move_to(partition, &mut other.due);
    }

    fn take_due(&mut self, now: UnixMillis) -> Option<Due> {
        let mut partitions = self.due.values_mut().iter_mut();
        partitions
            .find(|due| due.first().is_some_and(|(at, ..)| *at <= now))?
            .pop_first()
    }
}

impl Shard {
    /// Records the expiry of a key that a client has written.
    #[inline]
    pub(super) fn note_own_expiry(&mut self, db: DbIndex, key: Key<'_>) {
        if self.own_expiries.is_kept && self.tracking.is_of_client() {
            let expiry = self.database(db).get(key).and_then(|entry| entry.expiry());
            let due = expiry.map(|at| (at, db, key.bytes().into()));
            self.own_expiries.due.at_slot(key.slot()).extend(due);
        }
    }

    /// Deletes up to `most` of the recorded keys that are due. Returns the number of entries checked.
    pub(super) fn expire_own(
        &mut self,
        now: UnixMillis,
        most: usize,
        is_free: &impl Fn(&[u8]) -> bool,
    ) -> usize {
        let (mut seen, mut kept) = (0, Vec::new());
        while seen < most
            && let Some((at, db, bytes)) = self.own_expiries.take_due(now)
        {
            seen += 1;
            if !is_free(&bytes) {
                kept.push((at, db, bytes));
                continue;
            }
            let key = Key::new(&bytes, self.seed);
            let expiry = self.database(db).get(key).and_then(|entry| entry.expiry());
            if expiry == Some(at) {
                self.expire(db, key);
            }
        }
        seen -= kept.len();
        for due in kept {
            self.own_expiries.due.at_key(&due.2).insert(due);
        }
        seen
    }
}
