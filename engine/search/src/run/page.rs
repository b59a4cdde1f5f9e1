//! The rows that a sort has kept, while their documents are loaded.
//!
//! In the later reads of a cursor, a row whose document has changed moves to its new place within the page.

use std::collections::BTreeMap;

use super::Job;
use super::loading::Loaded;
use crate::Budget;
use crate::error::Result;
use crate::pipeline::{Pipeline, Role, Row, Sort, check_size};

#[derive(Default)]
pub(super) struct Page {
    /// The rows that are complete, by their ranks.
    rows: BTreeMap<Vec<u8>, Row>,
    /// Their memory.
    pub bytes: usize,
    /// Number of the rows whose documents no longer match.
    pub lost: usize,
}

impl Page {
    pub(super) fn len(&self) -> usize {
        self.rows.len()
    }

    pub(super) fn add(
        &mut self,
        job: &Job,
        sort: &Sort,
        loaded: Loaded,
        budget: &mut Budget,
    ) -> Result {
        let row = match loaded {
            Loaded::Same(row) => Some(row),
            Loaded::Lost => None,
            Loaded::Revised(mut row) => {
                let (_sort, earlier_steps) = job
                    .steps()
                    .split_last()
                    .expect("the steps end with the sort");
                let mut pipeline = Pipeline::new(earlier_steps, Role::default());
                pipeline.push(earlier_steps, &mut row, budget)?;
                pipeline.pop()
            }
        };
        let Some(row) = row else {
            self.lost += 1;
            return Ok(());
        };
        budget.spend(200);
        self.bytes += row.size();
        self.rows.insert(sort.rank(&row), row);
        check_size(self.bytes)
    }

    pub(super) fn pop(&mut self) -> Option<Row> {
        let (_, row) = self.rows.pop_first()?;
        self.bytes -= row.size();
        Some(row)
    }
}
