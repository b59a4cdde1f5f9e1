//! Remembers when queues were last refilled, and by whom. A blocking pop that runs late can then tell whether it would have found an
//! element at its proper time.
//!
//! Keys share entries by their hash. So a queue may seem refilled although another one was, which leaves its elements in place.

use super::context::Caller;
use super::tracking::Origin;
use super::{DbIndex, Shard};
use crate::keyspace::Key;
use crate::time::UnixMillis;

const ENTRIES: usize = 64;

/// A write that has created a list or sorted set, or has added to a stream.
#[derive(Clone, Copy, Debug, Default)]
struct Refill {
    time: UnixMillis,
    client: Option<Origin>,
}

/// The last refill of each group of keys on a shard.
#[derive(Debug)]
pub(super) struct Refills(Box<[Refill; ENTRIES]>);

impl Default for Refills {
    fn default() -> Self {
        Refills(Box::new([Refill::default(); ENTRIES]))
    }
}

impl Refills {
    #[inline]
    pub(super) fn note(&mut self, key: Key<'_>, time: UnixMillis, caller: Caller) {
        let client = caller.origin();
        self.0[key.hash() as usize % ENTRIES] = Refill { time, client };
    }

    /// Takes over the later entries of a shard from which keys arrive.
    pub(super) fn merge(&mut self, other: &Refills) {
        for (own, others) in self.0.iter_mut().zip(&*other.0) {
            if others.time > own.time {
                *own = *others;
            }
        }
    }
}

impl Shard {
    /// True if `key` exists at `now`, and no client but `client` has refilled it after `since`.
    pub fn has_held_since(
        &self,
        db: DbIndex,
        key: &[u8],
        client: Origin,
        since: UnixMillis,
        now: UnixMillis,
    ) -> bool {
        let key = Key::new(key, self.seed());
        let refill = self.refills.0[key.hash() as usize % ENTRIES];
        let entry = self.database(db).get(key);
        entry.is_some_and(|entry| entry.expiry().is_none_or(|at| at > now))
            && (refill.time <= since || refill.client == Some(client))
    }
}
