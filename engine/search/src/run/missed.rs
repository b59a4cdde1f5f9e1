//! The documents of a read view that have changed before the scan reached them. They are searched after the index, a few at a time.

use std::ops::Range;
use std::sync::Arc;

use crate::Budget;
use crate::error::Result;
use crate::index::{Contents, FormerDocument, Scratch, UsedParts};
use crate::schema::Definition;
use crate::shared::ReadView;

/// The work of entering one batch of documents. A batch is freed at once, and the query is prepared anew for each.
const BATCH_WORK: usize = 2_000_000;
/// The work of looking at one change of a view.
const CHANGE_WORK: usize = 200;

#[derive(Default)]
pub(super) struct Missed {
    /// The numbers of the view's changes that it has yet to look at.
    changes: Range<usize>,
    /// The ids that it wants of these changes.
    ids: Range<u32>,
    documents: Vec<Arc<FormerDocument>>,
    /// Their memory.
    bytes: usize,
    /// The batch that is being filled or searched.
    pub batch: Option<Box<Contents>>,
    batch_work: usize,
}

impl Missed {
    /// Begins to collect the missed documents among `ids`, which the scan has passed.
    pub(super) fn begin_collecting(&mut self, view: &ReadView, ids: Range<u32>) -> Result {
        debug_assert!(self.changes.is_empty());
        self.changes = 0..view.changes()?;
        self.ids = ids;
        Ok(())
    }

    /// Collects until the budget is spent. Returns true once it no longer needs the view.
    pub(super) fn collect(&mut self, view: &ReadView, leg: usize, budget: &mut Budget) -> bool {
        if let count @ 1.. = self.changes.len().min(1 + budget.left() / CHANGE_WORK) {
            let first = self.changes.start;
            self.changes.start += count;
            budget.spend(count * CHANGE_WORK);
            for document in view.missed(leg, &self.ids, first..first + count) {
                self.bytes += document.bytes();
                self.documents.push(document);
            }
        }
        self.changes.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes + self.batch.as_ref().map_or(0, |batch| batch.bytes())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.documents.is_empty() && self.batch.is_none()
    }

    /// Fills the batch until the budget is spent. Returns it once it is complete.
    pub(super) fn take_batch(
        &mut self,
        definition: &Definition,
        used: &UsedParts,
        budget: &mut Budget,
    ) -> Option<Box<Contents>> {
        let batch = self.batch.get_or_insert_with(|| {
            self.batch_work = 0;
            Contents::of_query(definition).into()
        });
        let mut scratch = Scratch::default();
        while self.batch_work < BATCH_WORK
            && let Some(document) = self.documents.pop()
        {
            self.bytes -= document.bytes();
            let work = batch.enter_copy(&document, used, &mut scratch);
            self.batch_work += work;
            budget.spend(work);
            if budget.is_spent() {
                return None;
            }
        }
        self.batch.take()
    }
}
