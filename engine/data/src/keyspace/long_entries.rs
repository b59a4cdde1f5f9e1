//! The long entries of a database that a snapshot has yet to save, and the order in which it does.
//!
//! Each has a [`Save`], which knows the name, database and expiry that the entry had at the cut. So the value may be renamed, or
//! leave for another database or core, and takes its save along. No command has to wait for the snapshot.
//!
//! Invariant: a database begins an entry only if it has no other begun one. It has several if begun ones have arrived from elsewhere.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::entry::{Entry, EntryBox, EntryMut};
use crate::value::ValueMut;
use crate::value::piece::{Piece, Wants};
use crate::value::string::long::Past;

/// Receiver of one long entry, see [`super::walk::Sink::begin_long`]. It may change its thread. If it is dropped before the last
/// piece, the snapshot is incomplete.
pub trait LongSink: Send {
    /// Receives the next piece, from the value alone: the entry may have another key or expiry by now. Returns true if there are
    /// more. If the value supports point-in-time reads, the sink reads a part of that in each call. Otherwise the value does not
    /// change before the last piece.
    fn piece(&mut self, entry: EntryMut<'_>) -> bool;

    /// False if the next piece should wait for the writer. Once the entry has begun, only its own pieces count, as the writer
    /// may hold all others back until it is complete.
    fn has_room(&self) -> bool {
        true
    }

    /// The cold pieces that come next. Unless the first one is loaded, the next call of [`LongSink::piece`] waits for the disk.
    fn upcoming(&self) -> Vec<Arc<Piece>> {
        Vec::new()
    }
}

/// The unfinished saving of a long value. It stays with that value.
pub struct Save {
    sink: Box<dyn LongSink>,
    has_begun: bool,
    /// The point-in-time read of a string that is between two keys. Other values keep theirs.
    string_past: Option<Box<Past>>,
}

impl std::fmt::Debug for Save {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Save").finish_non_exhaustive()
    }
}

impl Save {
    pub(super) fn new(sink: Box<dyn LongSink>) -> Save {
        Save {
            sink,
            has_begun: false,
            string_past: None,
        }
    }

    /// Passes the next piece to the sink. Returns true if there are more.
    pub(super) fn piece(&mut self, entry: EntryMut<'_>) -> bool {
        self.has_begun = true;
        self.sink.piece(entry)
    }

    /// To be called before the value leaves its entry.
    pub(super) fn leave(&mut self, entry: EntryMut<'_>) {
        if let Some(ValueMut::String(string)) = entry.into_value_mut() {
            self.string_past = string.exchange_past(None);
        }
    }

    /// To be called when the value has an entry again.
    pub(super) fn enter(&mut self, entry: EntryMut<'_>) {
        if let Some(ValueMut::String(string)) = entry.into_value_mut() {
            string.exchange_past(self.string_past.take());
        }
        assert!(self.string_past.is_none(), "a long string stays long");
    }
}

/// Tells whether a snapshot is in the middle of a long entry. A shard continues with the database whose variant comes first here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Progress {
    /// An entry is saved in part, and its sink has room.
    WithinEntry,
    /// Entries are saved in part, and their sinks have no room.
    AwaitsWriter,
    /// No entry is saved in part.
    BetweenEntries,
}

/// Where a long entry is.
pub(super) enum Place {
    /// In the database, under this key.
    There(Box<[u8]>),
    /// It was deleted or overwritten.
    Gone(EntryBox, Footprint),
}

pub(super) struct Long {
    pub place: Place,
    pub save: Save,
}

impl Long {
    fn is_there_as(&self, wanted: &[u8]) -> bool {
        matches!(&self.place, Place::There(key) if **key == *wanted)
    }
}

/// The bytes that a removed entry takes.
#[derive(Clone, Copy)]
pub(super) struct Footprint {
    pub memory: usize,
    /// Its pieces on the disk.
    pub pieces: usize,
}

impl Footprint {
    pub(super) fn of(entry: Entry<'_>) -> Footprint {
        let mut wants = Wants::default();
        if entry.may_have_pieces() {
            entry.value().want_all_pieces(&mut wants);
        }
        Footprint {
            memory: entry.allocated() + entry.past_bytes(),
            pieces: wants.touched_bytes(),
        }
    }
}

/// The long entries that have a save.
#[derive(Default)]
pub(super) struct LongEntries {
    begun: Vec<Long>,
    /// These go before `there`, as their memory can be freed afterwards.
    gone: VecDeque<Long>,
    there: BTreeMap<Box<[u8]>, Save>,
}

impl LongEntries {
    pub(super) fn is_empty(&self) -> bool {
        self.begun.is_empty() && self.gone.is_empty() && self.there.is_empty()
    }

    /// True if the entry that is in the database under `key` has a save.
    pub(super) fn has(&self, key: &[u8]) -> bool {
        self.begun.iter().any(|long| long.is_there_as(key)) || self.there.contains_key(key)
    }

    pub(super) fn add(&mut self, long: Long) {
        match long.place {
            _ if long.save.has_begun => self.begun.push(long),
            Place::Gone(..) => self.gone.push_back(long),
            Place::There(key) => {
                let other = self.there.insert(key, long.save);
                assert!(other.is_none(), "an entry has one save");
            }
        }
    }

    /// Takes the save of the entry that is in the database under `key`.
    pub(super) fn take(&mut self, key: &[u8]) -> Option<Save> {
        match self.begun.iter().position(|long| long.is_there_as(key)) {
            Some(at) => Some(self.begun.remove(at).save),
            None => self.there.remove(key),
        }
    }

    /// Index of the begun entry whose piece is due. The writer takes one of them, so sooner or later that one has room.
    fn next_begun(&self) -> usize {
        let with_room = self.begun.iter().position(|long| long.save.sink.has_room());
        with_room.unwrap_or(0)
    }

    /// Takes the entry whose next piece is due.
    pub(super) fn take_next(&mut self) -> Option<Long> {
        if !self.begun.is_empty() {
            return Some(self.begun.remove(self.next_begun()));
        }
        self.gone.pop_front().or_else(|| {
            let (key, save) = self.there.pop_first()?;
            let place = Place::There(key);
            Some(Long { place, save })
        })
    }

    /// True if a value that arrives with this save may give a piece at once.
    pub(super) fn has_turn_for(&self, save: &Save) -> bool {
        (save.has_begun || self.begun.is_empty()) && save.sink.has_room()
    }

    pub(super) fn progress(&self) -> Progress {
        if self.begun.is_empty() {
            Progress::BetweenEntries
        } else if self.begun.iter().any(|long| long.save.sink.has_room()) {
            Progress::WithinEntry
        } else {
            Progress::AwaitsWriter
        }
    }

    /// See [`LongSink::upcoming`]. Those of the entry that is due come first.
    pub(super) fn upcoming(&self) -> Vec<Arc<Piece>> {
        let (others, due) = self.begun.split_at(self.next_begun());
        let begun = due.iter().chain(others);
        begun.flat_map(|long| long.save.sink.upcoming()).collect()
    }
}
