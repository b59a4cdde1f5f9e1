//! Point-in-time reads of a collection while commands change it (copy on write).
//!
//! A reader visits the items in an order that growth does not change; for tables, that is hash order. Before a command
//! changes or removes an item that the reader has not reached yet, the collection saves a copy of it here. For an item
//! that is inserted ahead of the reader, it saves the key. The reader receives the saved copies, and skips the items in
//! the collection whose keys are saved. So it receives every item of that moment exactly once and unchanged.

use super::bare_table::BareTable;
use super::hash::{HashSeed, Probe};
use super::item::{Item, look, measured};
use super::member::Member;
use super::segment::order;

/// Collection that supports point-in-time reads.
pub trait PastReads {
    /// Starts a point-in-time read of the current contents. Until it ends, changes cost memory for copies.
    fn begin_past_read(&mut self);

    /// Number of items that the reader has not received yet, or None if no point-in-time read is active.
    fn past_read_left(&self) -> Option<usize>;

    /// Estimate of the memory in bytes that only the point-in-time read needs, in constant time.
    fn past_bytes(&self) -> usize;

    /// Ends the point-in-time read and frees the copies.
    fn end_past_read(&mut self);
}

/// Maximum number of saved copies that one call passes to the reader.
const BATCH: usize = 16;
/// Approximate memory of a noted key in bytes, without its text.
const KEY_BYTES: usize = 24;

/// Record of the changes ahead of a reader.
pub(crate) struct Former<I: Item> {
    /// Original copies of items that were changed or removed.
    copies: Vec<I>,
    /// Keys of the changed and inserted items that are ahead of the reader.
    keys: BareTable<Member>,
    /// Memory of both in bytes.
    bytes: usize,
    seed: HashSeed,
}

impl<I: Item> Former<I> {
    pub(crate) fn new(seed: HashSeed) -> Former<I> {
        Former {
            copies: Vec::new(),
            keys: BareTable::EMPTY,
            bytes: 0,
            seed,
        }
    }

    /// Records that the item of `key` is about to be changed, removed or inserted ahead of the reader. `copy` returns a
    /// copy of the current item, if there is one. It is called only before the first change of a key.
    pub(crate) fn note(&mut self, key: &[u8], copy: impl FnOnce() -> Option<I>) {
        let probe = Probe::new(key, self.seed);
        let make = || Member::new(key);
        if self.keys.get_or_insert(probe, self.seed, make).is_none() {
            self.bytes += KEY_BYTES + key.len();
            if let Some((copy, bytes)) = copy().map(measured) {
                self.bytes += bytes;
                self.copies.push(copy);
            }
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Called when the reader reaches an item in the collection. Returns true if the item is unchanged, so the reader
    /// must receive it from there. Also called for an item that the reader will not meet any more.
    pub(crate) fn pass(&mut self, key: &[u8]) -> bool {
        let is_noted = self.keys.len() > 0
            && self
                .keys
                .remove(Probe::new(key, self.seed), self.seed)
                .is_some();
        if is_noted {
            self.bytes -= KEY_BYTES + key.len();
        }
        !is_noted
    }

    /// Passes some saved copies to `reader` and frees them. Returns their number.
    pub(crate) fn read_some(&mut self, reader: &mut dyn FnMut(I::Ref<'_>)) -> usize {
        let some = self.copies.len().saturating_sub(BATCH)..;
        let passed = self.copies.drain(some);
        let count = passed.len();
        for (copy, bytes) in passed.map(measured) {
            self.bytes -= bytes;
            look(copy, &mut *reader);
        }
        count
    }

    /// True if the reader has received all saved copies.
    pub(crate) fn is_drained(&self) -> bool {
        self.copies.is_empty()
    }
}

/// Point-in-time read of a table.
pub(super) struct Past<I: Item> {
    /// Number of items that the reader has not received yet.
    left: usize,
    /// Reader's position in hash order; None after the last item.
    at: Option<u64>,
    former: Former<I>,
}

impl<I: Item + Clone> Past<I> {
    /// Starts to read the current contents of `table`.
    pub(super) fn of(table: &BareTable<I>, seed: HashSeed) -> Past<I> {
        Past {
            left: table.len(),
            at: Some(0),
            former: Former::new(seed),
        }
    }

    pub(super) fn left(&self) -> usize {
        self.left
    }

    /// Records that the item with this key is about to be changed, inserted or removed.
    #[cold]
    pub(super) fn note(&mut self, probe: Probe<'_>, table: &BareTable<I>) {
        if self.at.is_some_and(|at| order(probe.hash()) >= at) {
            self.former.note(probe.bytes(), || table.copy(probe));
        }
    }

    /// As [`Past::note`], for a removal. Only the copy stays, so items that come and go leave nothing behind.
    #[cold]
    pub(super) fn note_removal(&mut self, probe: Probe<'_>, table: &BareTable<I>) {
        self.note(probe, table);
        self.former.pass(probe.bytes());
    }

    pub(super) fn bytes(&self) -> usize {
        self.former.bytes()
    }

    /// Passes some items to `reader`. Returns true if there are more.
    pub(super) fn read_some(
        &mut self,
        table: &BareTable<I>,
        seed: HashSeed,
        reader: &mut dyn FnMut(I::Ref<'_>),
    ) -> bool {
        self.left -= self.former.read_some(reader);
        if let Some(at) = self.at {
            let (left, former) = (&mut self.left, &mut self.former);
            self.at = table.scan_step(at, 1, seed, &mut |item| {
                if former.pass(I::key(&item)) {
                    *left -= 1;
                    reader(item);
                }
            });
        }
        let has_more = self.at.is_some() || !self.former.is_drained();
        assert!(
            has_more || self.left == 0,
            "{} items were not passed to the reader",
            self.left
        );
        has_more
    }
}
