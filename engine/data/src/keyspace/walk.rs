//! Incremental snapshot of a database with copy on write. Every entry that existed at the cut, the moment when the
//! snapshot began, is passed to a [`Sink`] exactly once and as it was at the cut, while commands continue.
//!
//! At the cut the database flips its epoch. Entries with the old epoch are still to be saved; new entries get the new
//! epoch. The walk visits all entries in hash order. A command that is about to change or remove an entry with the old
//! epoch first passes it to the sink. In both cases the entry then gets the new epoch.
//!
//! Entries that the sink considers long are passed in pieces, one entry after the other. Meanwhile commands may change
//! them if their value supports point-in-time reads ([`crate::value::past`]), and may delete them: a deleted entry is
//! stored here until it has been passed. A command that needs such a value elsewhere either waits (see `Walk::prioritize`)
//! or makes the entry be passed completely at once. A value that is only lent keeps its place in the queue, and the walk
//! waits there for its return.
//!
//! The walk skips cold entries. Afterwards the owner of the database reads all cold values in the order of their file, and
//! offers each. Of a cold entry that changes before, a note stays here.
//!
//! Invariants:
//! - While no walk runs, all entries of a database have its epoch, and no value has an active point-in-time read.
//!   Therefore a cancelled walk still runs to its end, without a sink.
//! - An entry behind the cursor has the new epoch, is cold, or is queued as a long entry. Growth does not change the
//!   order of keys.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::cold::Extent;
use super::entry::{Entry, EntryBox, EntryMut, PlainCopy};
use super::slabs::Slabs;
use crate::key::slot::Slot;
use crate::time::UnixMillis;
use crate::value::piece::{Piece, Wants};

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

    /// Receives the next piece of a long entry. Returns true if there are more; the next call then continues with the
    /// same entry. If the value supports point-in-time reads, the sink reads a part of that in each call. Otherwise the
    /// value does not change before the last piece. Only the first call shows the expiry that the entry had at the cut.
    fn piece(&mut self, entry: EntryMut<'_>) -> bool;

    /// The cold pieces of the current long entry that come next. Unless the first one is loaded, the
    /// next call of [`Sink::piece`] waits for the disk.
    fn upcoming(&self) -> Vec<Arc<Piece>> {
        Vec::new()
    }

    /// Receives a cold entry with its value in the stored form. Returns false if it can't use that form.
    fn cold(&mut self, _head: Head<'_>, _stored: Cow<'_, [u8]>) -> bool {
        false
    }

    /// Called in place of [`Sink::end`] if a cold value is missing.
    fn fail(self: Box<Self>) {}

    /// Called after the last entry. A sink that is dropped without this call was cancelled.
    fn end(self: Box<Self>);
}

/// Long entry that is queued for the sink.
pub(super) enum Long {
    /// The entry is in the database under this key, unless it was passed to the sink meanwhile.
    There(Box<[u8]>),
    /// The entry was removed from the database.
    Gone(EntryBox, Footprint),
}

/// The bytes that a removed entry takes.
#[derive(Clone, Copy)]
pub(super) struct Footprint {
    memory: usize,
    /// Its pieces on the disk.
    pieces: usize,
}

impl Footprint {
    fn of(entry: Entry<'_>) -> Footprint {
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

impl Long {
    fn is_there_as(&self, wanted: &[u8]) -> bool {
        matches!(self, Long::There(key) if **key == *wanted)
    }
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

/// Running snapshot of a database.
pub(super) struct Walk {
    /// Position where the walk continues, as a SCAN cursor.
    pub cursor: u64,
    /// Queue of the long entries.
    long: VecDeque<Long>,
    /// True if a part of the first queued entry has been passed to the sink.
    has_begun: bool,
    /// Keys of the queued entries whose values are lent.
    lent: BTreeSet<Box<[u8]>>,
    /// True if the last step did nothing, as the value of the first queued entry was lent.
    pub has_missed_step: bool,
    /// Expiry at the cut of queued entries whose expiry has changed since. Entries that have begun are not recorded.
    expiries: BTreeMap<Box<[u8]>, Option<UnixMillis>>,
    sink: Option<Box<dyn Sink>>,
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

/// Calls `show` with an entry that temporarily has its expiry of the cut.
fn with_former_expiry<R>(
    expiries: &mut BTreeMap<Box<[u8]>, Option<UnixMillis>>,
    entry: &mut EntryMut<'_>,
    show: impl FnOnce(EntryMut<'_>) -> R,
) -> R {
    let Some(former) = expiries.remove(entry.key()) else {
        return show(entry.reborrow());
    };
    let (now, mark, no_slabs) = (entry.expiry(), entry.mark(), Slabs::default());
    entry.set_expiry(former, mark, &no_slabs);
    let result = show(entry.reborrow());
    entry.set_expiry(now, mark, &no_slabs);
    result
}

impl Walk {
    pub(super) fn new(sink: Box<dyn Sink>, cold_left: usize) -> Walk {
        Walk {
            cold_left,
            notes: BTreeMap::new(),
            cursor: 0,
            long: VecDeque::new(),
            has_begun: false,
            lent: BTreeSet::new(),
            has_missed_step: false,
            expiries: BTreeMap::new(),
            sink: Some(sink),
            gone_bytes: 0,
            gone_piece_bytes: 0,
            pasts: Pasts::default(),
        }
    }

    /// Cancels the snapshot: the sink receives no more entries.
    pub(super) fn give_up(&mut self) {
        self.sink = None;
        self.has_begun = false;
        self.notes.clear();
        if std::mem::take(&mut self.cold_left) > 0 {
            // The entries that were skipped need the new epoch, too.
            self.cursor = 0;
        }
    }

    /// Cancels the snapshot, and reports a failure to the sink.
    pub(super) fn fail(&mut self) {
        if let Some(sink) = self.sink.take() {
            sink.fail();
        }
        self.give_up();
    }

    pub(super) fn upcoming(&self) -> Vec<Arc<Piece>> {
        self.sink
            .as_ref()
            .map_or_else(Vec::new, |sink| sink.upcoming())
    }

    pub(super) fn has_sink(&self) -> bool {
        self.sink.is_some()
    }

    /// True if all entries in memory have been passed.
    pub(super) fn has_passed_table(&self) -> bool {
        self.long.is_empty() && self.cursor >> 48 == u64::from(Slot::COUNT)
    }

    pub(super) fn lacks_cold(&self) -> bool {
        self.cold_left > 0
    }

    /// Prepares an entry for becoming cold. It keeps its epoch, so offloading adds nothing to the memory of a slow sink.
    pub(super) fn before_offload(&mut self, entry: &mut EntryMut<'_>, epoch: bool) {
        match self.sink {
            Some(_) => self.cold_left += usize::from(entry.epoch() != epoch),
            None => self.hand_over(entry, epoch),
        }
    }

    /// Passes a cold value to the sink if there is a note for it.
    pub(super) fn save_cold(&mut self, key: &[u8], extent: Extent, stored: Cow<'_, [u8]>) {
        if let (Some((expiry, access)), Some(sink)) = (self.notes.remove(&extent), &mut self.sink)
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
        debug_assert!(!self.has_begun);
        if let Some(sink) = self.sink {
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
        let has_begun = self.has_begun(entry.key());
        match &mut self.sink {
            None => entry.end_past_read(),
            Some(sink) if entry.entry().is_compressed() => {
                let PlainCopy(mut copy) = entry.entry().plain_copy();
                copy.edit(|copy| sink.entry(copy));
            }
            Some(sink) if has_begun => while sink.piece(entry.reborrow()) {},
            Some(sink) => with_former_expiry(&mut self.expiries, entry, |entry| sink.entry(entry)),
        }
        self.has_begun &= !has_begun;
    }

    /// True if a part of this entry has been passed to the sink.
    fn has_begun(&self, key: &[u8]) -> bool {
        let first = self.long.front();
        self.has_begun && first.is_some_and(|long| long.is_there_as(key))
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

    /// Prepares an entry for a change of its expiry.
    pub(super) fn before_expiry(&mut self, entry: &mut EntryMut<'_>, epoch: bool) {
        if !self.is_kept(entry.entry(), epoch) {
            self.hand_over(entry, epoch);
        } else if !self.has_begun(entry.key()) {
            let former = self.expiries.entry(entry.key().into());
            former.or_insert(entry.expiry());
        }
    }

    /// Takes an entry that was deleted from the database. Returns it if the snapshot does not need it any longer.
    pub(super) fn part_with(&mut self, mut entry: EntryBox, epoch: bool) -> Option<EntryBox> {
        if !self.is_kept(entry.entry(), epoch) {
            entry.edit(|mut entry| self.last_look(&mut entry, epoch));
            return Some(entry);
        }
        self.pasts.forget(entry.entry().key());
        let bytes = Footprint::of(entry.entry());
        self.gone_bytes += bytes.memory;
        self.gone_piece_bytes += bytes.pieces;
        if self.has_begun(entry.entry().key()) {
            self.long[0] = Long::Gone(entry, bytes);
        } else {
            self.long.push_back(Long::Gone(entry, bytes));
        }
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

    /// Handles an entry that the walk visits: passes a short one to the sink and queues a long one.
    pub(super) fn pass(&mut self, entry: &mut EntryMut<'_>, epoch: bool) {
        if self.is_kept(entry.entry(), epoch) {
            self.long.push_back(Long::There(entry.key().into()));
        } else if !(entry.entry().is_cold() && self.has_sink()) {
            self.hand_over(entry, epoch);
        }
    }

    /// True if the entry must be passed in pieces and is not complete yet.
    pub(super) fn is_kept(&self, entry: Entry<'_>, epoch: bool) -> bool {
        let sink = self
            .sink
            .as_ref()
            .filter(|_| entry.epoch() != epoch && entry.is_hot());
        sink.is_some_and(|sink| entry.past_read_left().is_some() || sink.is_long(entry))
    }

    /// Moves a long entry to the front of the queue because a command waits for it. An entry that has begun is
    /// completed first.
    pub(super) fn prioritize(&mut self, key: &[u8]) {
        let at = usize::from(self.has_begun).min(self.long.len());
        let is_next = |next: &Long| next.is_there_as(key);
        if !self.long.iter().take(at + 1).any(is_next) {
            self.long.insert(at, Long::There(key.into()));
        }
    }

    /// True if a part of an entry has been passed to the sink and other parts are missing.
    pub(super) fn is_within_entry(&self) -> bool {
        self.has_begun
    }

    /// Queues a long entry that leaves the table for a while, as the cursor may pass its place meanwhile.
    pub(super) fn begin_loan(&mut self, key: &[u8]) {
        if !self.long.iter().any(|long| long.is_there_as(key)) {
            self.long.push_back(Long::There(key.into()));
        }
        self.lent.insert(key.into());
    }

    /// Marks an entry that has returned as still to be passed, if it was so before its loan.
    pub(super) fn end_loan(&mut self, entry: &mut EntryMut<'_>, epoch: bool) {
        if self.lent.remove(entry.key()) {
            entry.set_epoch(!epoch);
        }
    }

    pub(super) fn is_lent(&self, key: &[u8]) -> bool {
        self.lent.contains(key)
    }

    /// The key of the first queued entry, if its value is lent.
    pub(super) fn awaited_loan(&self) -> Option<&[u8]> {
        match self.long.front()? {
            Long::There(key) if self.lent.contains(key) => Some(&key[..]),
            Long::There(_) | Long::Gone(..) => None,
        }
    }

    /// Removes the first long entry from the queue. The caller passes it to [`Walk::hand_piece_over`].
    pub(super) fn take_long(&mut self) -> Option<Long> {
        self.long.pop_front()
    }

    /// Puts an entry that is not complete yet back to the front of the queue.
    pub(super) fn put_back(&mut self, long: Long) {
        self.long.push_front(long);
    }

    /// Passes the next piece of a long entry to the sink. Returns true if there are more.
    pub(super) fn hand_piece_over(&mut self, mut entry: EntryMut<'_>, epoch: bool) -> bool {
        self.has_begun = match &mut self.sink {
            _ if entry.epoch() == epoch => false,
            Some(sink) => {
                entry.begin_past_read();
                with_former_expiry(&mut self.expiries, &mut entry, |entry| sink.piece(entry))
            }
            None => {
                entry.end_past_read();
                false
            }
        };
        if !self.has_begun {
            entry.set_epoch(epoch);
        }
        self.has_begun
    }
}
