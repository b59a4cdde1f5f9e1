//! Long-running snapshots during a simulated run. Each entry is written in several pieces, so an operation that renames it has
//! to wait.

use std::borrow::Cow;
use std::collections::BTreeMap;

use engine::keyspace::entry::{Entry, EntryMut};
use engine::keyspace::walk::Head;
use engine::keyspace::walk::Sink;
use engine::keyspace::{DbIndex, HashSeed};
use engine::order::core::Core;
use engine::random::Random;
use engine::value::ValueRef;
use persistence::tier::CODEC;

use super::client::NOW;
use super::disk::uncounted;

/// Number of pieces per entry.
const PIECES: usize = 3;

/// Checks that an entry does not change between its first and its last piece, and that each is saved once, as it was at the cut.
struct Watchful {
    /// Current entry with its original value, and the number of remaining pieces.
    open: Option<(Vec<u8>, String, usize)>,
    unsaved: BTreeMap<Vec<u8>, String>,
}

impl Watchful {
    fn save(&mut self, key: &[u8], value: ValueRef<'_>) {
        assert_eq!(
            self.unsaved.remove(key),
            Some(format!("{value:?}")),
            "the snapshot has another value"
        );
    }
}

impl Sink for Watchful {
    fn entry(&mut self, entry: EntryMut<'_>) {
        self.save(entry.key(), entry.value());
    }

    fn cold(&mut self, head: Head<'_>, stored: Cow<'_, [u8]>) -> bool {
        (CODEC.decode)(&stored, HashSeed(1))
            .map(|value| self.save(head.key, value.as_ref()))
            .is_some()
    }

    fn fail(self: Box<Self>) {
        panic!("the scan has not found {:?}", self.unsaved);
    }

    fn is_long(&self, _: Entry<'_>) -> bool {
        true
    }

    fn piece(&mut self, entry: EntryMut<'_>) -> bool {
        let now = (entry.key(), format!("{:?}", entry.value().to_owned()));
        let begin = || (now.0.to_vec(), now.1.clone(), PIECES);
        let (key, value, left) = self.open.take().unwrap_or_else(begin);
        assert_eq!(
            (key.as_slice(), &value),
            (now.0, &now.1),
            "an entry changed between its pieces"
        );
        let left = left - 1;
        if left > 0 {
            self.open = Some((key, value, left));
        } else {
            self.entry(entry);
        }
        left > 0
    }

    fn end(self: Box<Self>) {
        assert!(self.open.is_none(), "the last entry lacks pieces");
        assert!(
            self.unsaved.is_empty(),
            "the snapshot lacks {:?}",
            self.unsaved
        );
    }
}

/// Continues the snapshot of a core's shard, or sometimes starts one.
pub(super) fn go_on(core: &mut Core, dice: &mut Random) {
    if core.shard_ref().is_walking() {
        for _ in 0..dice.below(3) {
            core.walk_some(NOW);
        }
    } else if dice.below(16) == 0 {
        let (shard, mut keys) = (core.shard(), Vec::new());
        shard
            .database(DbIndex(0))
            .for_each(&mut |entry| keys.push(entry.key().to_vec()));
        let read = |key: &Vec<u8>| {
            uncounted(shard, |shard| {
                shard
                    .inspect(DbIndex(0), key, |_, value| {
                        (key.clone(), format!("{value:?}"))
                    })
                    .ok()?
            })
        };
        let unsaved: BTreeMap<_, _> = keys.iter().filter_map(read).collect();
        shard.begin_snapshot(|_| {
            Box::new(Watchful {
                open: None,
                unsaved: unsaved.clone(),
            })
        });
    }
}
