//! The contents of an index behind their lock, and the application of its inbox.

use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::time::Duration;

use data::key::partition::Partition;
use data::key::slot::Slot;
use data::time::UnixMillis;
use parking_lot::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::inbox::{Inbox, Pending};
use super::linker::Linker;
use super::read_view::{ReadView, ReadViews, copy_before_update};
use super::scans::Scans;
use super::totals::{Chore, Counts, Garbage, HiddenWrites, Totals};
use crate::Budget;
use crate::index::{Contents, KeyState, Scratch};
use crate::pipeline::Pipeline;
use crate::schema::Index;

/// Longest [`Patience::Brief`] wait. It is about two steps, so it only ends if the holder has lost its processor.
const LOCK_WAIT: Duration = Duration::from_micros(250);
/// Work in an inbox from which writers wait, until half of it is done. A query has to wait for that work, too.
const CONGESTED_WORK: usize = 2_000_000;
/// The first position of an empty inbox.
const NO_POSITION: u64 = u64::MAX;
/// About the bytes of a definition with its entries in the catalog, and the bytes that each field adds.
const DEFINITION_BYTES: usize = 1200;
const FIELD_BYTES: usize = 160;
/// Most documents that one call of [`SharedIndex::keys_to_delete`] examines.
const DELETION_STEP: usize = 20_000;

/// The way in which a core waits for other cores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Patience {
    /// Not at all, as it has other clients to serve first.
    None,
    /// Until their present steps end.
    Brief,
    /// For as long as it takes. It runs a transaction or script, and so also sees updates that are not settled.
    Transaction,
}

/// A core's access to the indexes.
#[derive(Clone, Copy)]
pub struct Access<'a> {
    /// Finds the latest position that is settled.
    pub settled: &'a dyn Fn() -> u64,
    /// Its way to wait.
    pub patience: Patience,
}

/// The reason why an index can't be read now.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Delay {
    /// Updates have taken the budget.
    Spent,
    Locked,
    /// Another shard has yet to finish an earlier command.
    Unsettled,
    Dropped,
}

pub(crate) struct State {
    pub contents: Contents,
    /// A definition with all fields.
    pub(super) index: Arc<Index>,
    /// Its part of the totals.
    counted: Counts,
}

pub(crate) type Reading<'a> = RwLockReadGuard<'a, State>;

/// An index with its contents.
pub struct SharedIndex {
    state: RwLock<State>,
    /// Held by the core that changes the contents, or waits to. A queue of writers would only keep readers out for longer.
    writer: Mutex<()>,
    inbox: Mutex<Inbox>,
    /// Copies of the inbox's figures, which spare queries its lock.
    first_position: AtomicU64,
    last_position: AtomicU64,
    last_version: AtomicU64,
    scan_backlog: AtomicUsize,
    is_congested: AtomicBool,
    is_flooded: AtomicBool,
    /// The latest position of which an update was applied.
    applied: AtomicU64,
    /// The same for updates that a transaction has applied before they were settled, or 0.
    unsettled: AtomicU64,
    pub(super) views: ReadViews,
    /// The mean work of the latest removals of documents, or 0 before the first.
    pub(super) removal_work: AtomicUsize,
    /// Later changes of documents get at least this revision.
    next_revision: AtomicU64,
    /// Bytes for a mean document.
    pub(super) document_bytes: AtomicUsize,
    has_unlinked: AtomicBool,
    pub(super) linker: Mutex<Linker>,
    scans: Mutex<Scans>,
    is_scanning: AtomicBool,
    queries: AtomicU64,
    last_use: AtomicU64,
    is_dropped: AtomicBool,
    pub(super) is_listed: [AtomicBool; 2],
    /// For the fingerprints of extracts.
    pub(crate) hasher: foldhash::quality::RandomState,
    pub(super) totals: Arc<Totals>,
}

/// A result of [`SharedIndex::keys_to_delete`].
pub struct KeysToDelete {
    /// Their names.
    pub keys: Vec<Vec<u8>>,
    /// The cursor for the next call. None after the last document.
    pub next: Option<u32>,
}

impl SharedIndex {
    pub(super) fn new(index: &Arc<Index>, totals: Arc<Totals>) -> Arc<SharedIndex> {
        let state = State {
            contents: Contents::default(),
            index: index.clone(),
            counted: Counts::default(),
        };
        Arc::new(SharedIndex {
            state: RwLock::new(state),
            writer: Mutex::default(),
            inbox: Mutex::default(),
            first_position: NO_POSITION.into(),
            last_position: 0.into(),
            last_version: 0.into(),
            scan_backlog: 0.into(),
            is_congested: false.into(),
            is_flooded: false.into(),
            applied: 0.into(),
            unsettled: 0.into(),
            views: ReadViews::default(),
            removal_work: 0.into(),
            next_revision: 0.into(),
            document_bytes: 0.into(),
            has_unlinked: false.into(),
            linker: Mutex::default(),
            scans: Mutex::default(),
            is_scanning: false.into(),
            queries: 0.into(),
            last_use: 0.into(),
            is_dropped: false.into(),
            is_listed: Default::default(),
            hasher: Default::default(),
            totals,
        })
    }

    /// Takes the first definition or a later one, before any partition uses that.
    pub(super) fn define(self: &Arc<Self>, index: &Arc<Index>, partitions: u16) {
        self.change_scans(|scans| scans.define(index, partitions));
        _ = self.change(Patience::Transaction, |state| {
            if index.definition.fields.len() >= state.contents.fields.len() {
                state.contents.add_fields(&index.definition);
                state.index = index.clone();
            }
        });
    }

    /// Turns the contents into garbage. Queries that are under way then fail.
    pub(super) fn discard(&self) {
        let mut state = self.state.write();
        self.is_dropped.store(true, SeqCst);
        self.has_unlinked.store(false, SeqCst);
        while self.take_update(&mut self.inbox.lock()).is_some() {}
        self.totals
            .recount(std::mem::take(&mut state.counted), Counts::default());
        self.totals.garbage.push(Garbage::Contents(
            std::mem::take(&mut state.contents).into(),
        ));
    }

    pub(super) fn change_scans<T>(&self, change: impl FnOnce(&mut Scans) -> T) -> T {
        let mut scans = self.scans.lock();
        let result = change(&mut scans);
        self.is_scanning.store(scans.are_running(), SeqCst);
        result
    }

    /// True while a partition has existing keys to read.
    pub fn is_scanning(&self) -> bool {
        self.is_scanning.load(SeqCst)
    }

    /// The partitions for whose scans a query on these fields has to wait.
    pub(crate) fn awaited_scans(&self, fields: &[usize]) -> Vec<Partition> {
        self.scans.lock().awaited(fields)
    }

    /// The share of the existing keys that it has read. None after the last one.
    pub(crate) fn scanned_share(&self) -> Option<f32> {
        self.scans.lock().share()
    }

    /// Notes a use by this number of queries.
    pub fn note_use(&self, queries: u64, stamp: u64) {
        self.queries.fetch_add(queries, Relaxed);
        self.last_use.fetch_max(stamp, Relaxed);
    }

    /// The stamp of the last query or write.
    pub fn last_use(&self) -> u64 {
        self.last_use.load(Relaxed)
    }

    pub(crate) fn hidden_writes(&self) -> &HiddenWrites {
        &self.totals.hidden_writes
    }

    /// Takes the rows of a query that has ended early, if they are too many to free at once.
    pub(crate) fn discard_rows(&self, pipeline: &mut Pipeline) {
        const FREED_AT_ONCE_BYTES: usize = 256 << 10;
        if pipeline.bytes > FREED_AT_ONCE_BYTES {
            self.totals
                .garbage
                .push(Garbage::Rows(std::mem::take(pipeline)));
        }
    }

    pub(crate) fn queries(&self) -> u64 {
        self.queries.load(Relaxed)
    }

    pub(super) fn has(&self, chore: Chore) -> bool {
        match chore {
            Chore::Updates => self.first_position.load(SeqCst) != NO_POSITION,
            Chore::Links => self.has_unlinked.load(SeqCst),
        }
    }

    /// True if clients should wait before they write its documents.
    pub fn is_congested(&self) -> bool {
        self.is_congested.load(Relaxed)
    }

    /// True if scans should wait. Only their own updates count, or a scan would never end beside busy writers.
    pub fn holds_scans(&self) -> bool {
        self.scan_backlog.load(Relaxed) > CONGESTED_WORK / 8
    }

    /// True if the inbox is far beyond its limit, by writes that can't be held: those of a primary, a file or a script.
    pub(super) fn is_flooded(&self) -> bool {
        self.is_flooded.load(Relaxed)
    }

    /// The position up to which a query that begins now needs the updates.
    pub(crate) fn last_position(&self) -> u64 {
        self.last_position.load(SeqCst)
    }

    /// True if no update up to `position` waits.
    pub(super) fn has_applied(&self, position: u64) -> bool {
        self.first_position.load(SeqCst) > position
    }

    /// Grows with each update. No [version](crate::index::Update::version) is higher.
    pub(crate) fn last_version(&self) -> u64 {
        self.last_version.load(SeqCst)
    }

    /// A revision above those of all documents in `reading`, and not above any later one. It is at least `stamp`,
    /// so the revisions of several nodes are comparable.
    pub(crate) fn begin_revision(&self, reading: &Reading<'_>, stamp: u64) -> u64 {
        let revision = stamp.max(reading.contents.documents.revision + 1);
        self.next_revision.fetch_max(revision, Relaxed);
        revision
    }

    /// Adds an update to the inbox. If its version is 0, it gets a new one. Returns the version.
    pub(super) fn push(self: &Arc<Self>, position: u64, mut pending: Box<Pending>) -> u64 {
        self.totals.sums.bytes.fetch_add(pending.bytes, Relaxed);
        self.totals.sums.pending.fetch_add(1, Relaxed);
        let mut inbox = self.inbox.lock();
        if pending.update.version == 0 {
            pending.update.version = inbox.arrivals + 1;
        }
        let version = pending.update.version;
        let pushed = inbox.push(position.max(1), pending);
        self.copy_figures(&inbox);
        self.last_position.fetch_max(pushed.position, SeqCst);
        self.last_version.store(inbox.arrivals, SeqCst);
        drop(inbox);
        if let Some(cancelled) = pushed.cancelled {
            self.uncount(&cancelled);
        }
        self.totals.list(self, Chore::Updates);
        version
    }

    fn take_update(&self, inbox: &mut Inbox) -> Option<Box<Pending>> {
        let pending = inbox.pop()?;
        self.copy_figures(inbox);
        self.uncount(&pending);
        Some(pending)
    }

    fn uncount(&self, pending: &Pending) {
        self.totals.sums.bytes.fetch_sub(pending.bytes, Relaxed);
        self.totals.sums.pending.fetch_sub(1, Relaxed);
    }

    fn copy_figures(&self, inbox: &Inbox) {
        self.first_position
            .store(inbox.first_position().unwrap_or(NO_POSITION), SeqCst);
        self.scan_backlog.store(inbox.scan_work, Relaxed);
        self.is_flooded.store(inbox.excess > 0, Relaxed);
        if !self.is_congested() && inbox.work > CONGESTED_WORK {
            self.is_congested.store(true, Relaxed);
            self.totals.congested.fetch_add(1, Relaxed);
        } else if self.is_congested() && inbox.work < CONGESTED_WORK / 2 {
            self.is_congested.store(false, Relaxed);
            self.totals.congested.fetch_sub(1, Relaxed);
            self.totals.reliefs.fetch_add(1, SeqCst);
        }
    }

    /// The only way to change the contents, so that the totals stay true.
    pub(super) fn change<T>(
        self: &Arc<Self>,
        patience: Patience,
        change: impl FnOnce(&mut State) -> T,
    ) -> Result<T, Delay> {
        let writer = self.writer.try_lock();
        let mut state = match patience {
            Patience::Transaction => Some(self.state.write()),
            _ if writer.is_none() => None,
            Patience::Brief => self.state.try_write_for(LOCK_WAIT),
            Patience::None => self.state.try_write(),
        }
        .ok_or(Delay::Locked)?;
        if self.is_dropped.load(SeqCst) {
            return Err(Delay::Dropped);
        }
        let result = change(&mut state);
        self.recount(&mut state);
        drop(writer);
        // Otherwise a bulk load could take the lock again before waiting queries have woken up.
        RwLockWriteGuard::unlock_fair(state);
        Ok(result)
    }

    fn recount(self: &Arc<Self>, state: &mut State) {
        let contents = &state.contents;
        let bytes = contents.bytes();
        let definition = DEFINITION_BYTES + contents.fields.len() * FIELD_BYTES;
        let counts = Counts {
            bytes: (size_of::<Self>() + definition + contents.fixed_bytes() + bytes) as u64,
            documents: contents.documents.len() as u64,
            failures: contents.failures.count,
            unlinked: contents.unlinked() as u64,
            pending: 0,
        };
        self.document_bytes
            .store(bytes / contents.documents.len().max(1), Relaxed);
        self.totals
            .recount(std::mem::replace(&mut state.counted, counts), counts);
        self.has_unlinked.store(counts.unlinked > 0, SeqCst);
        if counts.unlinked > 0 {
            self.totals.list(self, Chore::Links);
        }
    }

    /// Applies settled updates up to the position `last`, until the budget is spent.
    pub(super) fn apply(
        self: &Arc<Self>,
        last: u64,
        access: Access<'_>,
        budget: &mut Budget,
    ) -> Result<(), Delay> {
        let is_transaction = access.patience == Patience::Transaction;
        let settled = (access.settled)();
        let last = if is_transaction {
            last
        } else {
            last.min(settled)
        };
        match self.first_position.load(SeqCst) {
            NO_POSITION => return Ok(()),
            first if first > last => return Err(Delay::Unsettled),
            _ => {}
        }
        self.change(
            access.patience,
            |State {
                 contents, index, ..
             }| {
                let revision = &mut contents.documents.revision;
                *revision = self.next_revision.load(Relaxed).max(*revision);
                let mut scratch = Scratch::default();
                let views = self.views.all();
                while !budget.is_spent() {
                    let mut inbox = self.inbox.lock();
                    let Some(next) = inbox.first_position().filter(|next| *next <= last) else {
                        break;
                    };
                    // A busy index is hardly ever between two positions when a query gets its lock.
                    let complete = settled.min(next - 1);
                    if self.applied.fetch_max(next, SeqCst) <= complete {
                        let due = views.iter().filter(|view| view.position() <= complete);
                        due.for_each(|view| view.begin(contents, self));
                    }
                    if is_transaction {
                        self.unsettled.fetch_max(next, SeqCst);
                    }
                    let Pending { update, .. } = &*self
                        .take_update(&mut inbox)
                        .expect("it has a first position");
                    drop(inbox);
                    if !views.is_empty() {
                        budget.spend(copy_before_update(
                            &views,
                            contents,
                            &update.key,
                            &self.totals,
                        ));
                    }
                    let work = contents.apply(&index.definition, update, &mut scratch);
                    if let KeyState::Absent = update.state {
                        let mean = self.removal_work.load(Relaxed);
                        self.removal_work.store(
                            if mean == 0 {
                                work
                            } else {
                                (7 * mean + work) / 8
                            },
                            Relaxed,
                        );
                    }
                    budget.spend(work);
                }
            },
        )
    }

    /// Reads the contents as they are.
    pub(super) fn lock(&self, patience: Patience) -> Result<Reading<'_>, Delay> {
        let reading = match patience {
            Patience::None => self.state.try_read(),
            Patience::Brief => self.state.try_read_for(LOCK_WAIT),
            Patience::Transaction => Some(self.state.read()),
        };
        match self.is_dropped.load(SeqCst) {
            true => Err(Delay::Dropped),
            false => reading.ok_or(Delay::Locked),
        }
    }

    /// Reads the contents for a view, which has begun then. Invariant: the inbox has all writes that the view needs.
    pub(crate) fn read(
        self: &Arc<Self>,
        view: &ReadView,
        access: Access<'_>,
        budget: &mut Budget,
    ) -> Result<Reading<'_>, Delay> {
        if view.beginning().is_some() {
            return self.lock(access.patience);
        }
        let needed = || view.position().max(self.applied.load(SeqCst));
        let mut delay = Delay::Locked;
        if !self.has_applied(needed()) {
            match self.apply(needed(), access, budget) {
                Ok(()) if budget.is_spent() => delay = Delay::Spent,
                // The read lock waits for the core that applies them.
                Ok(()) | Err(Delay::Locked) => {}
                Err(other) => delay = other,
            }
        }
        let reading = self.lock(access.patience)?;
        if view.beginning().is_none() {
            let unsettled = self.unsettled.load(SeqCst);
            if unsettled > 0 && access.patience != Patience::Transaction {
                if (access.settled)() < unsettled {
                    return Err(Delay::Unsettled);
                }
                self.unsettled.store(0, SeqCst);
            }
            if !self.has_applied(needed()) {
                return Err(delay);
            }
            view.begin(&reading.contents, self);
        }
        Ok(reading)
    }

    /// Up to `count` keys that go with the index, from `cursor` on, which begins at 0. They are in slots for which
    /// `is_own` holds, have not expired, and were not written after the [end](Index::ended_at) of the index.
    pub fn keys_to_delete(
        self: &Arc<Self>,
        index: &Index,
        cursor: u32,
        count: usize,
        now: UnixMillis,
        is_own: &dyn Fn(Slot) -> bool,
    ) -> KeysToDelete {
        let access = Access {
            settled: &|| 0,
            patience: Patience::Transaction,
        };
        let mut found = KeysToDelete {
            keys: Vec::new(),
            next: None,
        };
        _ = self.apply(self.last_position(), access, &mut Budget::new(usize::MAX));
        let Ok(reading) = self.lock(access.patience) else {
            return found;
        };
        let documents = &reading.contents.documents;
        found.next = documents.keys.ids().next(cursor);
        for _ in 0..DELETION_STEP {
            let Some(id) = found.next.filter(|_| found.keys.len() < count) else {
                break;
            };
            let facts = documents.facts[id];
            if Slot::new(facts.slot).is_some_and(is_own)
                && documents.is_alive(id, now)
                && index.ended_at.is_none_or(|end| facts.written <= end)
            {
                found.keys.push(documents.keys.get(id).into());
            }
            found.next = documents.keys.ids().next(id + 1);
        }
        found
    }
}
