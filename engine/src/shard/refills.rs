//! Remembers when queues were last refilled, and by whom. A blocking pop that runs late can then tell whether it would have found an
//! element at its proper time.
//!
//! The table is small. If several queues that share an entry are refilled, any other one of that entry seems refilled, too, which
//! leaves its elements in place.

use super::context::Caller;
use super::tracking::Origin;
use super::{DbIndex, Shard};
use crate::keyspace::Key;
use crate::time::UnixMillis;

const ENTRIES: usize = 64;

/// A write that has created a list or sorted set, or has added to a stream.
#[derive(Clone, Copy, Debug, Default)]
struct Refill {
    key_hash: u64,
    time: UnixMillis,
    client: Option<Origin>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Entry {
    last: Refill,
    /// No key but that of `last` was refilled after this time.
    others_until: UnixMillis,
}

impl Entry {
    #[inline]
    fn replace(&mut self, refill: Refill) {
        if refill.key_hash != self.last.key_hash {
            self.others_until = self.others_until.max(self.last.time);
        }
        self.last = refill;
    }

    fn is_refilled_by_another(&self, key: Key<'_>, client: Origin, since: UnixMillis) -> bool {
        match self.last.key_hash == key.hash() {
            true => self.last.time > since && self.last.client != Some(client),
            false => self.others_until > since,
        }
    }
}

/// The last refill of each group of keys on a shard.
#[derive(Debug)]
pub(super) struct Refills(Box<[Entry; ENTRIES]>);

impl Default for Refills {
    fn default() -> Self {
        Refills(Box::new([Entry::default(); ENTRIES]))
    }
}

impl Refills {
    #[inline]
    pub(super) fn note(&mut self, key: Key<'_>, time: UnixMillis, caller: Caller) {
        self.0[key.hash() as usize % ENTRIES].replace(Refill {
            key_hash: key.hash(),
            time,
            client: caller.origin(),
        });
    }

    /// Adds the entries of a shard from which keys arrive.
    pub(super) fn merge(&mut self, other: &Refills) {
        for (own, others) in self.0.iter_mut().zip(&*other.0) {
            let mut both = [own.last, others.last];
            both.sort_by_key(|refill| refill.time);
            let [earlier, later] = both;
            own.others_until = own.others_until.max(others.others_until);
            own.last = earlier;
            own.replace(later);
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
        let refills = &self.refills.0[key.hash() as usize % ENTRIES];
        let entry = self.database(db).get(key);
        entry.is_some_and(|entry| entry.expiry().is_none_or(|at| at > now))
            && !refills.is_refilled_by_another(key, client, since)
    }
}
