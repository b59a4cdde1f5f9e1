//! Incremental snapshot of a database with copy on write. Every entry that existed at the cut, the moment when the
//! snapshot began, is passed to a [`Sink`] exactly once and as it was at the cut, while commands continue.
//!
//! At the cut the database flips its epoch. Entries with the old epoch are still to be saved; new entries get the new
//! epoch. The walk visits all entries in hash order. A command that is about to change or remove an entry with the old
//! epoch first passes it to the sink. In both cases the entry then gets the new epoch.
//!
//! Entries that the sink considers [long](super::long_entries) are passed in pieces. Meanwhile commands may change
//! them if their value supports point-in-time reads ([`crate::value::past`]), and may delete them: a deleted entry is
//! stored here until it has been passed. A value that moves is passed on where it arrives, even if the walk has ended there.
//!
//! The walk skips cold entries. Afterwards the owner of the database reads all cold values in the order of their file, and
//! offers each. Of a cold entry that changes before, a note stays here.
//!
//! Invariants:
//! - While no walk runs, all entries of a database have its epoch, and no value has an active point-in-time read.
//!   Therefore a cancelled walk still runs to its end, without a sink.
//! - An entry behind the cursor has the new epoch, is cold, or has a save. Growth does not change the order of keys.
//! - An entry with a save has the old epoch.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::cold::Extent;
use super::entry::{Entry, EntryBox, EntryMut, PlainCopy};
use super::long_entries::{Footprint, Long, LongEntries, LongSink, Place, Save};
use crate::key::slot::Slot;
use crate::time::UnixMillis;

/// The parts of an entry that a snapshot saves besides its value.
#[derive(Clone, Copy, Debug)]
pub struct Head<'a> {
    /// The key.
    pub key: &'a [u8],
    /// Its expiry.
    pub expiry: Option<UnixMillis>,
    /// Its access clock.
    pub access: u32,
}

impl<'a> From<Entry<'a>> for Head<'a> {
    fn from(entry: Entry<'a>) -> Self {
        Head {
            key: entry.key(),
            expiry: entry.expiry(),
            access: entry.access(),
        }
    }
}

/// Approximate memory of a note, in bytes.
const NOTE_BYTES: usize = 64;

/// Receiver of the entries of one database as they were at the cut.
pub trait Sink: Send {
    /// Receives an entry, once. If its value has an active point-in-time read, the sink must read that to its end
    /// instead of the current value.
    fn entry(&mut self, entry: EntryMut<'_>);

    /// True if the entry must be passed in pieces.
    fn is_long(&self, entry: Entry<'_>) -> bool;

    /// Returns the receiver for the pieces of a long entry. That may outlast this one.
    fn begin_long(&mut self, head: Head<'_>) -> Box<dyn LongSink>;

    /// Receives a cold entry with its value in the stored form. Returns false if it can't use that form.
    fn cold(&mut self, _head: Head<'_>, _stored: Cow<'_, [u8]>) -> bool {
        false
    }

    /// Called in place of [`Sink::end`] if a cold value is missing.
    fn fail(self: Box<Self>) {}

    /// Called after the last entry that is not long. A sink that is dropped without this call was cancelled.
    fn end(self: Box<Self>);
}

/// The memory of the point-in-time reads of values that are in the database. The end of a change is not reported, so the
/// value that was used last is measured on demand.
#[derive(Default)]
pub(super) struct Pasts {
    last: Option<Box<[u8]>>,
    /// Bytes of the other values, by key.
    others: BTreeMap<Box<[u8]>, usize>,
    other_bytes: usize,
}

impl Pasts {
    /// To be called before the value of `key` is changed, or a part of it is saved.
    pub(super) fn turn_to(&mut self, key: &[u8], measure: impl FnOnce(&[u8]) -> usize) {
        if self.last.as_deref() == Some(key) {
            return;
        }
        self.forget(key);
        if let Some(last) = self.last.replace(key.into())
            && let bytes @ 1.. = measure(&last)
        {
            self.other_bytes += bytes;
            self.others.insert(last, bytes);
        }
    }

    fn forget(&mut self, key: &[u8]) {
        self.other_bytes -= self.others.remove(key).unwrap_or(0);
    }

    pub(super) fn bytes(&self, measure: impl FnOnce(&[u8]) -> usize) -> usize {
        self.other_bytes + self.last.as_deref().map_or(0, measure)
    }
}

/// The cursor after the last entry.
const END: u64 = (Slot::COUNT as u64) << 48;

/// The entries that a walk still has to save.
enum Duty {
    /// The entries that its database had at the cut, and long values that arrive.
    Entries(Box<dyn Sink>),
    /// Only long values that arrive. The database was empty at the cut, or its entries are saved.
    Arrivals,
    /// Nothing, as the snapshot was cancelled.
    Cancelled,
}

/// Running snapshot of a database.
pub(super) struct Walk {
    /// Position where the walk continues, as a SCAN cursor.
    pub cursor: u64,
    pub long: LongEntries,
    duty: Duty,
    /// Memory in bytes of the entries that were removed from the database and are still to be passed.
    gone_bytes: usize,
    /// Bytes of their pieces on the disk.
    pub gone_piece_bytes: usize,
    pub pasts: Pasts,
    /// Number of cold values that are still to be passed.
    cold_left: usize,
    /// Expiry and access clock at the cut, for those of them whose entry has changed.
    notes: BTreeMap<Extent, (Option<UnixMillis>, u32)>,
}

impl Walk {
    pub(super) fn new(sink: Box<dyn Sink>, cold_left: usize) -> Walk {
        Walk {
            cursor: 0,
            duty: Duty::Entries(sink),
            cold_left,
            ..Walk::for_arrivals()
        }
    }

    /// A walk for a database that has nothing of its own to save.
    pub(super) fn for_arrivals() -> Walk {
        Walk {
            cursor: END,
            long: LongEntries::default(),
            duty: Duty::Arrivals,
            gone_bytes: 0,
            gone_piece_bytes: 0,
            pasts: Pasts::default(),
            cold_left: 0,
            notes: BTreeMap::new(),
        }
    }

    /// Cancels the snapshot: the sinks receive no more entries or pieces.
    pub(super) fn give_up(&mut self) {
        self.duty = Duty::Cancelled;
        self.notes.clear();
        if std::mem::take(&mut self.cold_left) > 0 {
            // The entries that were skipped need the new epoch, too.
            self.cursor = 0;
        }
    }

    /// Cancels the snapshot, and reports a failure to the sink.
    pub(super) fn fail(&mut self) {
        if let Duty::Entries(sink) = std::mem::replace(&mut self.duty, Duty::Cancelled) {
            sink.fail();
        }
        self.give_up();
    }

    pub(super) fn has_sink(&self) -> bool {
        matches!(self.duty, Duty::Entries(_))
    }

    pub(super) fn is_cancelled(&self) -> bool {
        matches!(self.duty, Duty::Cancelled)
    }

    /// True if all entries in memory have been passed.
    pub(super) fn has_passed_table(&self) -> bool {
        self.long.is_empty() && self.cursor >> 48 == END >> 48
    }

    pub(super) fn lacks_cold(&self) -> bool {
        self.cold_left > 0
    }

    /// Prepares an entry for becoming cold. It keeps its epoch, so offloading adds nothing to the memory of a slow sink.
    pub(super) fn before_offload(&mut self, entry: &mut EntryMut<'_>, epoch: bool) {
        match self.has_sink() {
            true => self.cold_left += usize::from(entry.epoch() != epoch),
            false => self.hand_over(entry, epoch),
        }
    }

    /// Passes a cold value to the sink if there is a note for it.
    pub(super) fn save_cold(&mut self, key: &[u8], extent: Extent, stored: Cow<'_, [u8]>) {
        if let Some((expiry, access)) = self.notes.remove(&extent)
            && let Duty::Entries(sink) = &mut self.duty
            && sink.cold(
                Head {
                    key,
                    expiry,
                    access,
                },
                stored,
            )
        {
            self.cold_left -= 1;
        }
    }

    pub(super) fn end(self) {
        assert!(
            self.long.is_empty(),
            "long entries are handed over to their end"
        );
        if let Duty::Entries(sink) = self.duty {
            sink.end();
        }
    }

    /// Passes an entry to the sink that is about to be removed, unless it has been passed already.
    pub(super) fn last_look(&mut self, entry: &mut EntryMut<'_>, epoch: bool) {
        if entry.epoch() == epoch {
            return;
        }
        if let Some(cold) = entry.entry().cold()
            && self.has_sink()
        {
            self.notes
                .insert(cold.extent, (entry.expiry(), entry.access()));
            return;
        }
        self.pasts.forget(entry.key());
        match (&mut self.duty, self.long.take(entry.key())) {
            (Duty::Cancelled, _) => entry.end_past_read(),
            (_, Some(mut save)) => while save.piece(entry.reborrow()) {},
            (Duty::Entries(sink), None) if entry.entry().is_compressed() => {
                let PlainCopy(mut copy) = entry.entry().plain_copy();
                copy.edit(|copy| sink.entry(copy));
            }
            (Duty::Entries(sink), None) => sink.entry(entry.reborrow()),
            (Duty::Arrivals, None) => unreachable!("a value arrives with its save"),
        }
    }

    /// Passes an entry to the sink that stays in the database, unless it has been passed already. Marks it as passed.
    pub(super) fn hand_over(&mut self, entry: &mut EntryMut<'_>, epoch: bool) {
        if entry.epoch() != epoch {
            self.last_look(entry, epoch);
            entry.set_epoch(epoch);
        }
    }

    /// Prepares an entry for a change of its value in place: starts a point-in-time read or passes the entry to the
    /// sink.
    pub(super) fn before_change(&mut self, entry: &mut EntryMut<'_>, epoch: bool) {
        if entry.entry().can_keep_past() && self.is_kept(entry.entry(), epoch) {
            entry.begin_past_read();
        } else {
            self.hand_over(entry, epoch);
        }
    }

    /// Passes a short entry to the sink, and gives a long one its save. Its expiry may change afterwards.
    pub(super) fn pass_or_queue(&mut self, entry: &mut EntryMut<'_>, epoch: bool) {
        if !self.is_kept(entry.entry(), epoch) {
            self.hand_over(entry, epoch);
        } else if !self.long.has(entry.key()) {
            let save = self.new_save(entry);
            let place = Place::There(entry.key().into());
            self.long.add(Long { place, save });
        }
    }

    /// Invariant: the entry [is kept](Walk::is_kept), and has no save.
    fn new_save(&mut self, entry: &mut EntryMut<'_>) -> Save {
        let Duty::Entries(sink) = &mut self.duty else {
            unreachable!("a value arrives with its save")
        };
        entry.begin_past_read();
        Save::new(sink.begin_long(entry.entry().into()))
    }

    /// Returns the save of an entry that leaves the table. Invariant: the entry [is kept](Walk::is_kept).
    pub(super) fn take_save(&mut self, entry: &mut EntryMut<'_>) -> Save {
        self.pasts.forget(entry.key());
        let save = self.long.take(entry.key());
        save.unwrap_or_else(|| self.new_save(entry))
    }

    /// Takes an entry that was deleted from the database. Returns it if the snapshot does not need it any longer.
    pub(super) fn part_with(&mut self, mut entry: EntryBox, epoch: bool) -> Option<EntryBox> {
        if !self.is_kept(entry.entry(), epoch) {
            entry.edit(|mut entry| self.last_look(&mut entry, epoch));
            return Some(entry);
        }
        let save = entry.edit(|mut entry| self.take_save(&mut entry));
        let bytes = Footprint::of(entry.entry());
        self.gone_bytes += bytes.memory;
        self.gone_piece_bytes += bytes.pieces;
        let place = Place::Gone(entry, bytes);
        self.long.add(Long { place, save });
        None
    }

    /// Memory in bytes of the entries that were removed from the database and are still to be passed.
    pub(super) fn gone_bytes(&self) -> usize {
        self.gone_bytes + self.notes.len() * NOTE_BYTES
    }

    /// Records that all entries, which take `bytes` bytes, were removed from the live database and are stored for this
    /// snapshot only.
    pub(super) fn put_aside(&mut self, bytes: usize) {
        self.gone_bytes += bytes;
    }

    /// Records that an entry of `bytes` bytes that was stored for this snapshot only is freed.
    pub(super) fn freed(&mut self, bytes: Footprint) {
        self.gone_bytes = self.gone_bytes.saturating_sub(bytes.memory);
        self.gone_piece_bytes -= bytes.pieces;
    }

    /// Handles an entry that the walk visits.
    pub(super) fn pass(&mut self, entry: &mut EntryMut<'_>, epoch: bool) {
        if !(entry.entry().is_cold() && self.has_sink()) {
            self.pass_or_queue(entry, epoch);
        }
    }

    /// True if the entry must be passed in pieces and is not complete yet.
    pub(super) fn is_kept(&self, entry: Entry<'_>, epoch: bool) -> bool {
        if entry.epoch() == epoch || !entry.is_hot() {
            return false;
        }
        match &self.duty {
            Duty::Entries(sink) => {
                entry.past_read_left().is_some()
                    || sink.is_long(entry)
                    || self.long.has(entry.key())
            }
            Duty::Arrivals => true,
            Duty::Cancelled => false,
        }
    }

    /// Passes the next piece of a long entry to its sink. Returns true if there are more.
    pub(super) fn hand_piece_over(
        &self,
        save: &mut Save,
        mut entry: EntryMut<'_>,
        epoch: bool,
    ) -> bool {
        assert!(entry.epoch() != epoch, "an entry with a save is unsaved");
        if self.is_cancelled() {
            entry.end_past_read();
        } else if save.piece(entry.reborrow()) {
            return true;
        }
        entry.set_epoch(epoch);
        false
    }
}
