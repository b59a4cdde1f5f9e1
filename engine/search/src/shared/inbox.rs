//! The updates of an index that are not applied yet.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use crate::index::{KeyState, Update};

/// Number of keys for which an empty inbox keeps room.
const KEPT_ROOM: usize = 16;
/// Work beyond which the cores make up for further updates at once. One large transaction does not count, as its client can be held afterwards.
const FLOOD_WORK: usize = 16_000_000;

/// An update with the estimates that count for it while it waits.
pub(super) struct Pending {
    pub update: Update,
    pub key_hash: u64,
    pub work: usize,
    /// Negative for a deletion. Otherwise eviction would go on until the index has caught up.
    pub bytes: i64,
}

impl Pending {
    fn is_write(&self) -> bool {
        self.update.stamp > 0
    }
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Turn {
    position: u64,
    arrival: u64,
}

struct Queued {
    pending: Box<Pending>,
    /// The turn of the key's previous update.
    previous: Turn,
}

/// The waiting updates of a key.
#[derive(Default)]
struct KeyTurns {
    last: Turn,
    /// The position of its last write. Other updates, such as those of a scan, only repeat the key's state.
    written_at: u64,
}

#[derive(Default)]
pub(super) struct Inbox {
    updates: BTreeMap<Turn, Queued>,
    /// By the hashes of the keys.
    turns: foldhash::HashMap<u64, KeyTurns>,
    /// Number of all updates so far.
    pub arrivals: u64,
    /// Sum of the updates' work.
    pub work: usize,
    /// The part of it that no write has caused.
    pub scan_work: usize,
    /// The position of the latest arrivals, and their work.
    latest_position: u64,
    latest_work: usize,
    /// Work that was added while earlier positions had more than [`FLOOD_WORK`], less the work that was taken since.
    pub excess: usize,
}

/// The result of [`Inbox::push`].
pub(super) struct Pushed {
    pub position: u64,
    /// A deletion of the key that no query could have seen.
    pub cancelled: Option<Box<Pending>>,
}

impl Inbox {
    /// Adds an update at `position`, but not before an earlier write of its key.
    pub(super) fn push(&mut self, position: u64, pending: Box<Pending>) -> Pushed {
        self.arrivals += 1;
        let turns = self.turns.entry(pending.key_hash).or_default();
        let position = position.max(turns.written_at);
        if pending.is_write() {
            turns.written_at = position;
        }
        let turn = Turn {
            position,
            arrival: self.arrivals,
        };
        let mut previous = std::mem::replace(&mut turns.last, turn);
        self.bring_forward(previous, position);
        previous.position = previous.position.min(position);

        // A key that a transaction replaces keeps its id, so a cursor finds it once.
        let mut cancelled = None;
        if previous.position == position
            && matches!(pending.update.state, KeyState::Present(_))
            && let Entry::Occupied(earlier) = self.updates.entry(previous)
            && let Update {
                state: KeyState::Absent,
                key,
                ..
            } = &earlier.get().pending.update
            && *key == pending.update.key
        {
            let deletion = earlier.remove();
            previous = deletion.previous;
            self.remove_work(&deletion.pending);
            cancelled = Some(deletion.pending);
        }
        self.add_work(position, &pending);
        self.updates.insert(turn, Queued { pending, previous });
        Pushed {
            position,
            cancelled,
        }
    }

    /// Moves the later updates of a key to `position`, beginning with its `last` one. A scan may read a key that an earlier transaction has yet to
    /// write, and delaying that write instead would split the transaction.
    fn bring_forward(&mut self, mut last: Turn, position: u64) {
        while last.position > position
            && let Some(mut queued) = self.updates.remove(&last)
        {
            let turn = Turn { position, ..last };
            last = queued.previous;
            queued.previous.position = last.position.min(position);
            self.updates.insert(turn, queued);
        }
    }

    fn add_work(&mut self, position: u64, pending: &Pending) {
        let work = pending.work;
        if !pending.is_write() {
            self.scan_work += work;
        }
        if std::mem::replace(&mut self.latest_position, position) != position {
            self.latest_work = 0;
        }
        if self.work.saturating_sub(self.latest_work) > FLOOD_WORK {
            self.excess += work;
        }
        self.latest_work += work;
        self.work += work;
    }

    fn remove_work(&mut self, pending: &Pending) {
        let work = pending.work;
        if !pending.is_write() {
            self.scan_work -= work;
        }
        self.work -= work;
        self.excess = self.excess.saturating_sub(work);
    }

    pub(super) fn first_position(&self) -> Option<u64> {
        self.updates
            .first_key_value()
            .map(|(turn, _)| turn.position)
    }

    pub(super) fn pop(&mut self) -> Option<Box<Pending>> {
        let (turn, Queued { pending, .. }) = self.updates.pop_first()?;
        self.remove_work(&pending);
        if self
            .turns
            .get(&pending.key_hash)
            .is_some_and(|turns| turns.last == turn)
        {
            self.turns.remove(&pending.key_hash);
        }
        if self.updates.is_empty() {
            debug_assert!(self.turns.is_empty() && self.work == 0);
            self.turns.shrink_to(KEPT_ROOM);
        }
        Some(pending)
    }
}
