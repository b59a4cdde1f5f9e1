//! Remembers when queues were last refilled, and by whom. A blocking pop that runs late can then tell whether it would have found an
//! element at its proper time.
//!
//! The table is small. If several queues that share an entry are refilled, the past of the others is unknown.

use super::context::Caller;
use super::tracking::Origin;
use super::{DbIndex, Shard};
use crate::keyspace::Key;
use crate::time::UnixMillis;
use crate::value::ValueRef;
use crate::value::stream::id::StreamId;

const ENTRIES: usize = 64;

/// The outcome that a pop would have had on arrival. Of several keys, the greatest value counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Past {
    /// The queue was empty then, or has been since.
    Blocked,
    /// The queue has an element, which may have come later.
    Unknown,
    /// The pop would have got an element or an error.
    Answered,
}

/// A blocking pop that runs late.
pub struct LatePop {
    /// The selected database.
    pub db: DbIndex,
    /// Its client, whose own refills precede it.
    pub client: Origin,
    /// The consumer group, if it reads streams.
    pub group: Option<Box<[u8]>>,
    /// Time at which it was received.
    pub arrival: UnixMillis,
    /// The present time.
    pub now: UnixMillis,
}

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

    /// The past of a key that exists.
    fn past(&self, key: Key<'_>, pop: &LatePop) -> Past {
        let is_last = self.last.key_hash == key.hash();
        if is_last && self.last.time > pop.arrival && self.last.client != Some(pop.client) {
            Past::Blocked
        } else if !is_last && self.others_until > pop.arrival {
            Past::Unknown
        } else {
            Past::Answered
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
    /// The outcome that `pop` would have had at `key`.
    pub fn past_of_queue(&self, key: &[u8], pop: &LatePop) -> Past {
        let key = Key::new(key, self.seed());
        let past = self.refills.0[key.hash() as usize % ENTRIES].past(key, pop);
        let entry = self
            .database(pop.db)
            .get(key)
            .filter(|entry| entry.expiry().is_none_or(|at| at > pop.now));
        let Some(group) = &pop.group else {
            return entry.map_or(Past::Blocked, |_| past);
        };
        let Some(entry) = entry.filter(|_| past != Past::Answered) else {
            return Past::Answered;
        };
        if !entry.is_hot() {
            return Past::Unknown;
        }
        let ValueRef::Stream(stream) = entry.value() else {
            return Past::Answered;
        };
        let Some(group) = stream.group(group) else {
            return Past::Answered;
        };
        // The entries may be on the disk.
        if self.tier.is_some() {
            return Past::Unknown;
        }
        // Each XADD is a refill, also of a stream that has older entries for the group.
        let next = group.last_delivered.next();
        let first = next.and_then(|next| stream.range(next, StreamId::MAX).next());
        let is_later = |id: StreamId| {
            past == Past::Blocked && id == stream.last_id()
                || (pop.arrival.0..=pop.now.0).contains(&(id.ms as i64))
        };
        if first.is_none_or(|first| is_later(first.id)) {
            Past::Blocked
        } else {
            Past::Unknown
        }
    }
}
