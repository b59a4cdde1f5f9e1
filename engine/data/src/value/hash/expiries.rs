//! The expiry times of a large hash's fields in ascending order, each with the hash of its name.

use super::leaves::{FULL, Leaves, insert_sorted};
use crate::defrag::Mover;
use crate::table::size_class::{buffer_bytes, size_class};
use crate::time::UnixMillis;
use std::sync::{Mutex, PoisonError};

pub(super) type Expiry = (UnixMillis, u64);

/// A set of expiries.
#[derive(Clone)]
pub(super) enum Expiries {
    /// One long value makes a hash large, so many have only a few fields.
    Few(Vec<Expiry>),
    Many(Box<Tree>),
}

/// Many expiries. Each is counted once when it becomes due, and not by every read.
pub(super) struct Tree {
    all: Leaves,
    /// Reads update it. A `Cell` would keep threads from sharing values.
    counted: Mutex<Counted>,
}

/// The number of expiries at or before a time.
struct Counted {
    until: UnixMillis,
    count: usize,
}

impl Tree {
    fn new(all: Leaves) -> Tree {
        let until = UnixMillis(i64::MIN);
        let count = all.iter().take_while(|(at, _)| *at <= until).count();
        Tree {
            all,
            counted: Mutex::new(Counted { until, count }),
        }
    }

    /// Notes that an expiry was added or removed.
    fn note(&mut self, (at, _): Expiry, change: isize) {
        let counted = self
            .counted
            .get_mut()
            .unwrap_or_else(PoisonError::into_inner);
        if at <= counted.until {
            counted.count = counted.count.wrapping_add_signed(change);
        }
    }

    fn count_until(&self, now: UnixMillis) -> usize {
        // On a replica nothing is due for the primary's commands. They must not reset the count.
        if self.all.first().is_none_or(|(at, _)| at > now) {
            return 0;
        }
        let mut counted = self.counted.lock().unwrap_or_else(PoisonError::into_inner);
        let until = std::mem::replace(&mut counted.until, now);
        if now < until {
            counted.count -= self.all.count_between(now, until);
        } else {
            counted.count += self.all.count_between(until, now);
        }
        counted.count
    }
}

impl Clone for Tree {
    fn clone(&self) -> Tree {
        Tree::new(self.all.clone())
    }
}

impl Default for Expiries {
    fn default() -> Self {
        Expiries::Few(Vec::new())
    }
}

impl Expiries {
    pub(super) fn insert(&mut self, expiry: Expiry) {
        match self {
            Expiries::Many(tree) => {
                if tree.all.insert(expiry) {
                    tree.note(expiry, 1);
                }
            }
            Expiries::Few(few) if few.len() == FULL => {
                let all = few.iter().copied().chain([expiry]).collect();
                *self = Expiries::Many(Box::new(Tree::new(all)));
            }
            Expiries::Few(few) => _ = insert_sorted(few, expiry),
        }
    }

    pub(super) fn remove(&mut self, expiry: Expiry) {
        match self {
            Expiries::Many(tree) => {
                if tree.all.remove(expiry) {
                    tree.note(expiry, -1);
                }
            }
            Expiries::Few(few) => {
                if let Ok(index) = few.binary_search(&expiry) {
                    few.remove(index);
                }
            }
        }
    }

    pub(super) fn first(&self) -> Option<Expiry> {
        match self {
            Expiries::Many(tree) => tree.all.first(),
            Expiries::Few(few) => few.first().copied(),
        }
    }

    pub(super) fn remove_first(&mut self) {
        if let Some(first) = self.first() {
            self.remove(first);
        }
    }

    /// The expiries up to `now`, the earliest first.
    pub(super) fn until(&self, now: UnixMillis) -> impl Iterator<Item = Expiry> {
        let (few, tree) = match self {
            Expiries::Few(few) => (&few[..], None),
            Expiries::Many(tree) => (&[][..], Some(&tree.all)),
        };
        few.iter()
            .copied()
            .chain(tree.into_iter().flat_map(Leaves::iter))
            .take_while(move |(at, _)| *at <= now)
    }

    /// The number of expiries up to `now`.
    pub(super) fn count_until(&self, now: UnixMillis) -> usize {
        match self {
            Expiries::Many(tree) => tree.count_until(now),
            Expiries::Few(few) => few.partition_point(|(at, _)| *at <= now),
        }
    }

    /// Takes a step of defragmentation beside one in the table of fields. A bucket has fewer fields than a leaf has expiries, so the
    /// table's steps suffice for all leaves.
    pub(super) fn defrag(&mut self, is_first: bool, mover: &mut Mover<'_>) {
        match self {
            Expiries::Many(tree) => tree.all.defrag_leaf(is_first, mover),
            Expiries::Few(few) if is_first => mover.vec(few),
            Expiries::Few(_) => {}
        }
    }

    /// Heap memory in bytes.
    pub(super) fn allocated(&self) -> usize {
        match self {
            Expiries::Many(tree) => size_class(size_of::<Tree>()) + tree.all.allocated(),
            Expiries::Few(few) => buffer_bytes(few),
        }
    }
}
