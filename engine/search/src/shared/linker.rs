//! Adds waiting vectors to their graphs. Nearly all of that work is the search for neighbours, which several cores do at once
//! beside queries. Only the new links need the write lock.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::index::{Delay, Patience, SharedIndex};
use super::totals::Chore;
use crate::Budget;
use crate::index::saved_graph::Restoration;
use crate::index::{Contents, Linking};

/// A graph gets one concurrent search for this many nodes. Vectors that are linked at once can't become neighbours.
const NODES_FOR_A_SEARCH: usize = 256;
/// The work of adding the links of a node.
const LINK_WORK: usize = 4000;

#[derive(Clone, Copy, PartialEq)]
struct Node {
    field: usize,
    id: u32,
}

struct Job {
    node: Node,
    linking: Linking,
}

/// The saved graph of a field.
pub(super) struct Saved {
    pub field: usize,
    /// The updates up to this position have the loaded vectors.
    pub position: u64,
    pub restoration: Restoration,
}

/// The jobs of an index. Any core can continue each of them.
#[derive(Default)]
pub(super) struct Linker {
    /// The nodes of all jobs, also of those that a core has taken.
    claimed: Vec<Node>,
    paused: Vec<Job>,
    /// Jobs that have found their neighbours.
    ready: Vec<Job>,
    last_id: u32,
    pub saved: Vec<Saved>,
}

impl Linker {
    fn next_job(&mut self, contents: &Contents) -> Option<Job> {
        if let Some(job) = self.paused.pop() {
            return Some(job);
        }
        let field = contents
            .graph_fields()
            .max_by_key(|field| contents.vectors(*field).waiting.len())?;
        let vectors = contents.vectors(field);
        if self.claimed.len() > vectors.graph().nodes().len() / NODES_FOR_A_SEARCH {
            return None;
        }
        let first_free = |from| {
            let ids = std::iter::successors(vectors.waiting.next(from), |id| {
                vectors.waiting.next(id + 1)
            });
            ids.map(|id| Node { field, id })
                .find(|node| !self.claimed.contains(node))
        };
        let node = first_free(self.last_id).or_else(|| first_free(0))?;
        self.last_id = node.id;
        self.claimed.push(node);
        Some(Job {
            node,
            linking: vectors.begin_linking(node.id),
        })
    }
}

impl SharedIndex {
    /// Links vectors until the budget is spent, or other cores have all that are left.
    pub(super) fn link_some(self: &Arc<Self>, budget: &mut Budget) -> Result<(), Delay> {
        if !self.linker.lock().saved.is_empty() {
            return self.restore_some(budget);
        }
        loop {
            self.add_ready_links(budget);
            if budget.is_spent() || !self.has(Chore::Links) {
                return Ok(());
            }
            let reading = self.lock(Patience::Brief)?;
            let mut job = self
                .linker
                .lock()
                .next_job(&reading.contents)
                .ok_or(Delay::Locked)?;
            let vectors = reading.contents.vectors(job.node.field);
            match vectors.continue_linking(&mut job.linking, budget) {
                true => self.linker.lock().ready.push(job),
                false => self.linker.lock().paused.push(job),
            }
        }
    }

    /// If the lock is taken, the links are left for the next call on any core.
    fn add_ready_links(self: &Arc<Self>, budget: &mut Budget) {
        if self.linker.lock().ready.is_empty() {
            return;
        }
        _ = self.change(Patience::Brief, |state| {
            let Linker { claimed, ready, .. } = &mut *self.linker.lock();
            for Job { node, linking } in ready.drain(..) {
                state
                    .contents
                    .vectors_mut(node.field)
                    .finish_linking(linking);
                claimed.retain(|other| *other != node);
                budget.spend(LINK_WORK);
                self.totals.linked.fetch_add(1, Relaxed);
            }
        });
    }

    fn restore_some(self: &Arc<Self>, budget: &mut Budget) -> Result<(), Delay> {
        // The nodes of vectors that the index has yet to read would be lost.
        let is_scanning = self.is_scanning();
        for saved in &mut self.linker.lock().saved {
            if is_scanning {
                saved.position = self.last_position();
            }
            if is_scanning || !self.has_applied(saved.position) {
                return Err(Delay::Unsettled);
            }
        }
        self.change(Patience::Brief, |state| {
            let is_done = |saved: &mut Saved| {
                saved
                    .restoration
                    .step(state.contents.vectors_mut(saved.field), budget)
            };
            if let Some(Saved { restoration, .. }) = self.linker.lock().saved.pop_if(is_done) {
                self.totals.linked.fetch_add(restoration.accepted, Relaxed);
                self.totals
                    .restored
                    .fetch_add(restoration.accepted, Relaxed);
            }
        })
    }
}
