//! All indexes of a server, and their background work.
//!
//! A change of a definition runs on each shard at its own pace. The first partition to get there makes the new [`Edition`], and the others
//! take the same one. An index lives until the last partition has left the last edition with it.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::{Arc, Weak};

use data::defrag::Mover;
use data::ids::IdSet;
use data::key::partition::Partition;
use data::ordered::OrderedMap;
use parking_lot::{Mutex, RwLock};

use super::index::{Access, Delay, Patience, SharedIndex};
use super::linker::Saved;
use super::totals::{Chore, Counts, Queue, Totals};
use crate::index::saved_graph::{self, Chunk, Restoration};
use crate::schema::{Catalog, Index, Serial, Version};
use crate::{Budget, NodeSlots};

/// Number of entries of garbage that are freed at once, and the work of that.
const GARBAGE_SLICE: usize = 256;
const GARBAGE_WORK: usize = 10_000;

/// Keeps the contents of an index. Queries and cursors have no lease, so they can't keep a dropped index in memory.
pub(super) struct Lease {
    pub shared: Arc<SharedIndex>,
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.shared.discard();
    }
}

pub(super) struct Entry {
    pub index: Arc<Index>,
    pub lease: Arc<Lease>,
}

/// A catalog with the contents of its indexes.
#[derive(Default)]
pub struct Edition {
    catalog: Arc<Catalog>,
    /// In the order of their serials.
    pub(super) entries: Vec<Entry>,
}

impl Edition {
    /// The definitions.
    pub fn catalog(&self) -> &Arc<Catalog> {
        &self.catalog
    }

    /// The edition that FLUSHALL leaves of this one.
    pub(super) fn flushed(&self) -> Edition {
        Edition {
            catalog: Arc::new(self.catalog.flushed()),
            entries: Vec::new(),
        }
    }

    fn first_from(&self, serial: Serial) -> Option<&Entry> {
        self.entries.get(
            self.entries
                .partition_point(|entry| entry.index.serial < serial),
        )
    }

    pub(super) fn entry(&self, serial: Serial) -> Option<&Entry> {
        self.first_from(serial)
            .filter(|entry| entry.index.serial == serial)
    }

    /// The contents of an index.
    pub fn shared(&self, serial: Serial) -> Option<&Arc<SharedIndex>> {
        Some(&self.entry(serial)?.lease.shared)
    }
}

/// An edition that not all partitions have taken yet.
struct Proposal {
    edition: Arc<Edition>,
    takers: IdSet,
    /// The catalog of a snapshot from which it stems. A load that fails does not reach all partitions.
    loaded: Option<Weak<Catalog>>,
}

/// The indexes of a server.
#[derive(Default)]
pub struct Registry {
    pub(super) totals: Arc<Totals>,
    /// The edition of the first partition, for cores that hold none.
    current: RwLock<Arc<Edition>>,
    slots: RwLock<Option<Arc<NodeSlots>>>,
    /// By the version of their catalog. One shard may be a whole pipeline ahead of another.
    proposals: Mutex<OrderedMap<Version, Vec<Proposal>>>,
    /// Parts of saved graphs, until the data is loaded.
    offered: Queue<Chunk>,
    was_used: AtomicBool,
}

impl std::fmt::Debug for Registry {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.counts().fmt(formatter)
    }
}

/// The position of a pass of [defragmentation](data::defrag).
#[derive(Debug, Default)]
pub struct DefragPass {
    serial: Serial,
    step: u32,
}

/// The position of [`Registry::export_graphs`].
#[derive(Debug, Default)]
pub struct GraphExport {
    serial: Serial,
    field: usize,
    id: u32,
}

impl Registry {
    /// Memory in bytes.
    #[inline]
    pub fn bytes(&self) -> u64 {
        self.totals.sums.bytes.load(Relaxed).max(0) as u64
    }

    /// True from the first index on. It stays so, as the results of a query may outlive their index.
    #[inline]
    pub fn was_used(&self) -> bool {
        self.was_used.load(Relaxed)
    }

    /// The figures of all indexes.
    pub fn counts(&self) -> Counts {
        self.totals.counts()
    }

    /// Number of the nodes that graphs have got so far. It tells how stale an export is.
    pub fn linked(&self) -> usize {
        self.totals.linked.load(Relaxed)
    }

    /// Number of those that have come from a saved graph.
    pub fn restored(&self) -> usize {
        self.totals.restored.load(Relaxed)
    }

    /// Notes that a command at this position has asked a shard for locks.
    pub fn note_locks(&self, position: u64) {
        self.totals.hidden_writes.note_locks(position);
    }

    /// Counts blocks with writes on which other commands may depend, before they are sent.
    pub fn note_sent_writes(&self, blocks: usize) {
        self.totals.hidden_writes.blocks.fetch_add(blocks, SeqCst);
    }

    /// Notes that all commands of this many such blocks have run.
    pub fn note_finished_writes(&self, blocks: usize) {
        self.totals.hidden_writes.blocks.fetch_sub(blocks, SeqCst);
    }

    /// True if [`Feed::keepers`](super::Feed::keepers) may find some.
    #[inline]
    pub fn has_keepers(&self) -> bool {
        self.totals.keeping_views.load(SeqCst) > 0
    }

    /// Memory in bytes of the former documents that running queries need.
    pub fn copy_bytes(&self) -> usize {
        self.totals.copy_bytes.load(Relaxed)
    }

    /// Number of times that an index has ceased to be congested.
    pub fn reliefs(&self) -> u64 {
        self.totals.reliefs.load(SeqCst)
    }

    /// In a cluster, the newest slots of this node. An index may already show the moves of keys that a core's own view does not explain.
    pub fn slots(&self) -> Option<Arc<NodeSlots>> {
        self.slots.read().clone()
    }

    /// Sets them, before any core acts on them.
    pub fn set_slots(&self, slots: Arc<NodeSlots>) {
        *self.slots.write() = Some(slots);
    }

    /// True if any index [is congested](SharedIndex::is_congested).
    #[inline]
    pub fn has_congestion(&self) -> bool {
        self.totals.congested.load(Relaxed) > 0
    }

    /// The edition of the first partition.
    pub fn current(&self) -> Arc<Edition> {
        self.current.read().clone()
    }

    /// Sets that edition. Its synonyms and dictionaries count as memory, and other editions share them.
    pub fn set_current(&self, edition: Arc<Edition>) {
        let bytes = edition.catalog.word_bytes() as i64;
        // It is dropped after the lock is released.
        let former = std::mem::replace(&mut *self.current.write(), edition);
        let growth = bytes - former.catalog.word_bytes() as i64;
        self.totals.sums.bytes.fetch_add(growth, Relaxed);
    }

    /// The edition with the definitions of `catalog`, to which one of `partitions` changes from `old`. They are those of
    /// a command, or were `loaded`.
    pub fn next_edition(
        &self,
        partition: Partition,
        partitions: u16,
        old: &Edition,
        catalog: &Catalog,
        loaded: Option<&Arc<Catalog>>,
    ) -> Arc<Edition> {
        let mut by_version = self.proposals.lock();
        let proposals = by_version.entry(catalog.version()).or_default();
        let is_next = |proposal: &Proposal| {
            !proposal.takers.contains(partition.0.into())
                && proposal.loaded.as_ref().map(Weak::as_ptr) == loaded.map(Arc::as_ptr)
        };
        let at = proposals.iter().position(is_next).unwrap_or_else(|| {
            proposals.push(Proposal {
                edition: self.make_edition(old, catalog, partitions).into(),
                takers: IdSet::default(),
                loaded: loaded.map(Arc::downgrade),
            });
            proposals.len() - 1
        });
        proposals[at].takers.insert(partition.0.into());
        if proposals[at].takers.len() < partitions.into() {
            return proposals[at].edition.clone();
        }
        let edition = proposals.remove(at).edition;
        if proposals.is_empty() {
            by_version.remove(&catalog.version());
        }
        edition
    }

    fn make_edition(&self, old: &Edition, catalog: &Catalog, partitions: u16) -> Edition {
        let entry = |index: &Arc<Index>| {
            self.was_used.store(true, Relaxed);
            let former = old.entry(index.serial);
            let lease = match former {
                Some(former) => former.lease.clone(),
                None => Arc::new(Lease {
                    shared: SharedIndex::new(index, self.totals.clone()),
                }),
            };
            if former.is_none_or(|former| !Arc::ptr_eq(&former.index, index)) {
                lease.shared.define(index, partitions);
            }
            Entry {
                index: index.clone(),
                lease,
            }
        };
        Edition {
            entries: catalog.all().map(entry).collect(),
            catalog: Arc::new(catalog.clone()),
        }
    }

    /// Drops the indexes that a failed load has brought to only some partitions.
    pub fn forget_failed_loads(&self) {
        let is_awaited = |proposal: &Proposal| {
            proposal
                .loaded
                .as_ref()
                .is_none_or(|loaded| loaded.strong_count() > 0)
        };
        self.proposals.lock().retain(|_, proposals| {
            proposals.retain(is_awaited);
            !proposals.is_empty()
        });
    }

    /// True if [`Registry::apply_some`] may have something to do.
    pub fn has_updates(&self) -> bool {
        self.totals.busy[Chore::Updates as usize].len() > 0
    }

    /// True if that or [`Registry::link_some`] may have something to do.
    pub fn has_work(&self) -> bool {
        self.has_updates()
            || self.totals.busy[Chore::Links as usize].len()
                + self.totals.garbage.len()
                + self.offered.len()
                > 0
    }

    /// Applies updates until the budget is spent, or the others have to wait. A flooded index gets as much time as it needs,
    /// which slows the source of its updates down.
    pub fn apply_some(&self, access: Access<'_>, budget: &mut Budget) {
        let step = *budget;
        self.take_turns(Chore::Updates, budget, &|index, budget| {
            while index.is_flooded() {
                match index.apply(u64::MAX, access, &mut { step }) {
                    Ok(()) => {}
                    Err(Delay::Locked) => _ = index.lock(Patience::Transaction)?,
                    Err(delay) => return Err(delay),
                }
            }
            index.apply(u64::MAX, access, budget)
        });
    }

    /// Frees garbage and adds vectors to their graphs, until the budget is spent.
    pub fn link_some(&self, budget: &mut Budget) {
        while !budget.is_spent() && self.free_some(GARBAGE_SLICE) {
            budget.spend(GARBAGE_WORK);
        }
        // Vectors may yet get their saved links.
        if self.offered.len() > 0 {
            return;
        }
        self.take_turns(Chore::Links, budget, &|index, budget| {
            index.link_some(budget)
        });
    }

    fn take_turns(&self, chore: Chore, budget: &mut Budget, work: &Work<'_>) {
        let mut delayed = 0;
        while !budget.is_spent()
            && delayed < self.totals.busy[chore as usize].len()
            && let Some(index) = self.totals.next(chore)
        {
            if work(&index, budget).is_err() {
                delayed += 1;
            }
        }
    }

    /// Frees about `count` entries of dropped indexes. Returns false if there were none.
    #[inline]
    pub fn free_some(&self, count: usize) -> bool {
        self.totals.garbage.len() > 0 && self.totals.free_some(count)
    }

    /// Takes a step of a pass. Returns false at its end.
    pub fn defrag(&self, pass: &mut DefragPass, mover: &mut Mover<'_>) -> bool {
        let edition = self.current();
        let Some(entry) = edition.first_from(pass.serial) else {
            return false;
        };
        match entry.lease.shared.change(Patience::Brief, |state| {
            state.contents.defrag(pass.step, mover)
        }) {
            Ok(true) => pass.step += 1,
            Err(Delay::Locked) => {}
            Ok(false) | Err(_) => {
                *pass = DefragPass {
                    serial: Serial(entry.index.serial.0 + 1),
                    step: 0,
                }
            }
        }
        true
    }

    /// The next part of the links of all graphs, for [`Registry::offer_graph`] of this or another server.
    pub fn export_graphs(&self, export: &mut GraphExport) -> Option<Vec<u8>> {
        let edition = self.current();
        loop {
            let Entry { index, lease } = edition.first_from(export.serial)?;
            if index.serial != export.serial {
                *export = GraphExport {
                    serial: index.serial,
                    field: 0,
                    id: 0,
                };
            }
            while export.field < index.definition.fields.len() {
                if let Some(label) = saved_graph::label(&index.definition, export.field)
                    && let Ok(reading) = lease.shared.lock(Patience::Transaction)
                    && let chunk @ Some(_) = saved_graph::write_chunk(
                        reading.contents.vectors(export.field),
                        label,
                        &mut export.id,
                    )
                {
                    return chunk;
                }
                export.field += 1;
                export.id = 0;
            }
            *export = GraphExport {
                serial: Serial(index.serial.0 + 1),
                field: 0,
                id: 0,
            };
        }
    }

    /// Keeps a part of an export until the data is loaded. Returns false if it is damaged, or has another format.
    pub fn offer_graph(&self, bytes: Vec<u8>) -> bool {
        Chunk::check(bytes)
            .map(|chunk| self.offered.push(chunk))
            .is_some()
    }

    /// Begins to restore the offered graphs, unless data `is_loading`. That is asked while no graph can be offered.
    pub fn restore_graphs(&self, is_loading: impl FnOnce() -> bool) {
        if self.offered.len() > 0 {
            self.offered.change(|chunks| {
                if !is_loading() {
                    self.hand_out(std::mem::take(chunks).into());
                }
            });
        }
    }

    /// Gives each field the last graph that was offered for it.
    fn hand_out(&self, chunks: Vec<Chunk>) {
        let mut graphs = OrderedMap::<u64, Vec<Chunk>>::new();
        for chunk in chunks {
            let graph = graphs.entry(chunk.label).or_default();
            if chunk.is_first {
                graph.clear();
            }
            graph.push(chunk);
        }
        for Entry { index, lease } in &self.current().entries {
            let shared = &lease.shared;
            for field in 0..index.definition.fields.len() {
                if let Some(chunks) = saved_graph::label(&index.definition, field)
                    .and_then(|label| graphs.remove(&label))
                    && (shared.is_scanning()
                        || shared.has(Chore::Updates)
                        || shared.has(Chore::Links))
                {
                    shared.linker.lock().saved.push(Saved {
                        field,
                        position: shared.last_position(),
                        restoration: Restoration::new(chunks),
                    });
                }
            }
        }
    }
}

/// A [`Chore`] on one index.
type Work<'a> = dyn Fn(&Arc<SharedIndex>, &mut Budget) -> Result<(), Delay> + 'a;
