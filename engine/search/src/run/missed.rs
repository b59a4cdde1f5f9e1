//! The documents of a read view that have changed before the scan reached them. They are searched after the index, a few at a time.

use std::sync::Arc;

use crate::Budget;
use crate::index::{Contents, FormerDocument, Scratch, UsedParts};
use crate::schema::Definition;

/// The work of entering one batch of documents. A batch is freed at once, and the query is prepared anew for each.
const BATCH_WORK: usize = 2_000_000;

#[derive(Default)]
pub(super) struct Missed {
    documents: Vec<Arc<FormerDocument>>,
    /// Their memory.
    bytes: usize,
    /// The batch that is being filled or searched.
    pub batch: Option<Box<Contents>>,
    batch_work: usize,
}

impl Missed {
    pub(super) fn add(&mut self, documents: Vec<Arc<FormerDocument>>) {
        self.bytes += documents
            .iter()
            .map(|document| document.bytes())
            .sum::<usize>();
        self.documents.extend(documents);
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes + self.batch.as_ref().map_or(0, |batch| batch.bytes())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.documents.is_empty() && self.batch.is_none()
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
