//! Data of a simulated server: a log of writes, with the name of its history as in replication.

use cluster::slots::{Slot, SlotSet};
use replication::DataVersion;
use replication::id::GroupMark;
use replication::members::Notice;
use replication::version::{LastWrite, adapter};

use super::definitions::Indexes;

/// Entry of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Entry {
    Write { number: u32, slot: Slot },
    Remove { number: u32 },
    Delete(Box<SlotSet>),
    Notice(Box<Notice>),
    Define(Box<Indexes>),
    Term(LastWrite),
}

/// Data of a server.
#[derive(Clone, Debug, Default)]
pub(super) struct Data {
    log: Vec<Entry>,
    /// Numbers of the writes in the log whose slots were not deleted later, as bits.
    present: Vec<u64>,
    /// The last definitions in the log.
    indexes: Indexes,
    /// Acknowledged writes that are not in the log yet.
    unlogged: Vec<Entry>,
    /// Name of the history, and that of the former one with the length up to which they are equal.
    history: u64,
    former: (u64, usize),
    last_write: Option<LastWrite>,
    /// True if this server has written since it has become a primary.
    has_own_term: bool,
    /// The shard and the time, which a new term records.
    pub(super) circumstances: Option<(GroupMark, u64)>,
}

impl Data {
    pub(super) fn new(history: u64) -> Self {
        Data {
            history,
            ..Data::default()
        }
    }

    /// Replication offset. It is above 0 even if there are no writes.
    pub(super) fn offset(&self) -> u64 {
        self.log.len() as u64 + 1
    }

    pub(super) fn version(&self) -> DataVersion {
        let mut version = adapter::of_offset(self.offset());
        version.last_write = self.last_write;
        version.estimate.has_data = self.last_write.is_some();
        version
            .estimate
            .offset
            .take_if(|_| self.last_write.is_none());
        version
    }

    pub(super) fn has_own_term(&self) -> bool {
        self.has_own_term
    }

    /// Makes the version blank until the next term or copy.
    pub(super) fn drop_version(&mut self) {
        self.last_write = None;
    }

    /// Ends this server's term, as at a start.
    pub(super) fn end_term(&mut self) {
        self.has_own_term = false;
    }

    /// True if there is no write.
    pub(super) fn is_empty(&self) -> bool {
        self.unlogged.is_empty() && self.present.iter().all(|word| *word == 0)
    }

    pub(super) fn write(&mut self, number: u32, slot: Slot) {
        self.unlogged.push(Entry::Write { number, slot });
    }

    /// Deletes the key of one write.
    pub(super) fn remove(&mut self, number: u32) {
        self.unlogged.push(Entry::Remove { number });
    }

    /// Numbers and slots of the logged writes that are not deleted.
    pub(super) fn writes(&self) -> impl Iterator<Item = (u32, Slot)> {
        self.log.iter().filter_map(|entry| match entry {
            Entry::Write { number, slot } if self.has(*number) => Some((*number, *slot)),
            _ => None,
        })
    }

    /// Numbers of the writes to a slot.
    pub(super) fn writes_in(&self, slot: Slot) -> Vec<u32> {
        let writes = self.writes().filter(|write| write.1 == slot);
        writes.map(|(number, _)| number).collect()
    }

    /// Slots that have keys.
    pub(super) fn slots(&self) -> SlotSet {
        self.writes().map(|(_, slot)| slot).collect()
    }

    /// Keeps the beginning of the log, as an older snapshot does, and begins a new history there.
    pub(super) fn keep_share(&mut self, percent: usize, history: u64) {
        let mut older = Data::new(self.history);
        older.append(&self.log[..self.log.len() * percent / 100]);
        older.begin(history);
        *self = older;
    }

    pub(super) fn delete(&mut self, slots: SlotSet) {
        self.unlogged.push(Entry::Delete(Box::new(slots)));
    }

    pub(super) fn indexes(&self) -> Indexes {
        self.indexes.clone()
    }

    /// Replaces the search indexes.
    pub(super) fn define(&mut self, indexes: Indexes) {
        self.unlogged.push(Entry::Define(Box::new(indexes)));
        self.flush();
    }

    /// Appends a notice to the members. Returns its end.
    pub(super) fn put_notice(&mut self, notice: Notice) -> u64 {
        self.unlogged.push(Entry::Notice(Box::new(notice)));
        self.flush();
        self.offset()
    }

    pub(super) fn notices_from(&self, offset: u64) -> Vec<Notice> {
        let notices = self.log[offset as usize - 1..]
            .iter()
            .filter_map(|entry| match entry {
                Entry::Notice(notice) => Some((**notice).clone()),
                _ => None,
            });
        notices.collect()
    }

    /// Loses all beyond an offset.
    pub(super) fn truncate(&mut self, offset: u64) {
        let log = std::mem::take(&mut self.log);
        self.present.clear();
        self.last_write = None;
        self.indexes = Indexes::default();
        self.append(&log[..offset as usize - 1]);
    }

    /// Moves all writes to the log.
    pub(super) fn flush(&mut self) {
        let entries = std::mem::take(&mut self.unlogged);
        if !self.has_own_term
            && entries
                .iter()
                .any(|entry| !matches!(entry, Entry::Notice(_)))
        {
            let (group, now) = self.circumstances.unwrap_or((GroupMark::of(b""), 0));
            let term = now.max(self.last_write.map_or(0, |last| last.term + 1));
            self.append(&[Entry::Term(LastWrite {
                group,
                term,
                number: 0,
                origin: None,
            })]);
            self.has_own_term = true;
        }
        self.append(&entries);
    }

    fn append(&mut self, entries: &[Entry]) {
        for entry in entries {
            if let Some(last) = &mut self.last_write {
                last.number += u64::from(!matches!(entry, Entry::Notice(_)));
            }
            match entry {
                Entry::Term(first) => self.last_write = Some(*first),
                Entry::Write { number, .. } => self.set(*number, true),
                Entry::Remove { number } => self.set(*number, false),
                Entry::Notice(_) => {}
                Entry::Define(indexes) => self.indexes = (**indexes).clone(),
                Entry::Delete(slots) => {
                    for index in 0..self.log.len() {
                        if let Entry::Write { number, slot } = self.log[index]
                            && slots.contains(slot)
                        {
                            self.set(number, false);
                        }
                    }
                }
            }
            self.log.push(entry.clone());
        }
    }

    fn set(&mut self, number: u32, is_present: bool) {
        let (word, bit) = (number as usize / 64, number % 64);
        if self.present.len() <= word {
            self.present.resize(word + 1, 0);
        }
        self.present[word] &= !(1 << bit);
        self.present[word] |= u64::from(is_present) << bit;
    }

    /// Begins a new history, as a replica that becomes a primary does.
    pub(super) fn begin(&mut self, history: u64) {
        self.former = (self.history, self.log.len());
        self.history = history;
        self.end_term();
    }

    /// True if this data is a beginning of the other, so that the rest is enough.
    pub(super) fn continues_in(&self, other: &Data) -> bool {
        let len = self.log.len();
        let is_same = self.history == other.history && len <= other.log.len();
        let is_former = self.history == other.former.0 && len <= other.former.1;
        let continues = is_same || is_former;
        debug_assert!(!continues || other.log.starts_with(&self.log));
        continues
    }

    /// Copies at most `most` entries. Returns true if nothing is missing.
    pub(super) fn follow(&mut self, other: &Data, most: usize) -> bool {
        debug_assert!(self.continues_in(other));
        let from = self.log.len();
        let to = other.log.len().min(from + most);
        self.append(&other.log[from..to]);
        (self.history, self.former) = (other.history, other.former);
        to == other.log.len()
    }

    /// Replaces everything by a snapshot of another server.
    pub(super) fn load(&mut self, other: &Data) {
        *self = Data {
            unlogged: Vec::new(),
            has_own_term: false,
            ..other.clone()
        };
    }

    /// True if the log contains a write, and no later deletion of its slot.
    pub(super) fn has(&self, number: u32) -> bool {
        let word = self.present.get(number as usize / 64);
        word.is_some_and(|word| word >> (number % 64) & 1 != 0)
    }
}
