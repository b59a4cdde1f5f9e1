//! Long-running snapshots during a simulated run. Each entry is written in several pieces, between which commands may rename it or
//! lend it to another core.

use std::borrow::Cow;
use std::collections::BTreeMap;

use engine::keyspace::entry::{Entry, EntryMut};
use engine::keyspace::long_entries::LongSink;
use engine::keyspace::walk::Head;
use engine::keyspace::walk::Sink;
use engine::keyspace::{DbIndex, HashSeed};
use engine::order::core::Core;
use engine::random::Random;
use engine::value::ValueRef;
use persistence::tier::CODEC;

use super::disk::uncounted;

/// Number of pieces per entry.
const PIECES: usize = 3;

/// Checks that each entry is saved once, as it was at the cut.
struct Watchful {
    unsaved: BTreeMap<Vec<u8>, String>,
}

/// Checks that an entry is as it was at the cut for each of its pieces.
struct WatchfulOfEntry {
    at_cut: Option<String>,
    pieces_left: usize,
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

    fn begin_long(&mut self, head: Head<'_>) -> Box<dyn LongSink> {
        Box::new(WatchfulOfEntry {
            at_cut: self.unsaved.remove(head.key),
            pieces_left: PIECES,
        })
    }

    fn end(self: Box<Self>) {
        let unsaved = self.unsaved;
        assert!(unsaved.is_empty(), "the snapshot lacks {unsaved:?}");
    }
}

impl LongSink for WatchfulOfEntry {
    fn piece(&mut self, entry: EntryMut<'_>) -> bool {
        let value = Some(format!("{:?}", entry.value()));
        assert_eq!(value, self.at_cut, "the snapshot has another value");
        self.pieces_left -= 1;
        self.pieces_left > 0
    }
}

/// Continues the snapshot of a core's shard, or sometimes starts one.
pub(super) fn go_on(core: &mut Core, dice: &mut Random) {
    if core.shard_ref().is_walking() {
        for _ in 0..dice.below(3) {
            core.shard().walk_some();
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
                unsaved: unsaved.clone(),
            })
        });
    }
}
