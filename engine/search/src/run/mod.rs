//! Runs plans. A [`Query`] consists of **rounds**, in each of which every store is read once:
//!
//! | Round | Finds | Only if |
//! |---|---|---|
//! | statistics | counts of terms, and the terms of patterns | scores or patterns need them |
//! | bounds | the ranks of a page's first and last row | the page is deep, so that earlier rows need not be loaded |
//! | rows | the results | |
//!
//! A round keeps no state in a store, so another node of a cluster can run it, too. The caller divides
//! it into [`Task`]s and runs their steps. Data may change between two steps.
//!
//! Invariants:
//! - A query sees all writes before it.
//! - A row has the content that its document had in the step that chose it.
//! - A document that exists throughout is examined exactly once.

mod cursors;
mod info;
mod query;
mod reply;
mod scan;
mod task;
mod wire;

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use data::ids::IdSet;
use data::time::UnixMillis;
use data::value::{Value, ValueRef};

use crate::filter::Statistics;
use crate::pipeline::Row;
use crate::schema::Serial;
use crate::{Budget, Error, Store};
pub use cursors::Cursors;
pub use query::{Next, Query};
pub use task::Task;

/// The data that a step reads: some stores, and the keys that they index.
pub trait Source {
    /// The store with this number.
    fn store(&self, number: u16) -> &Store;

    /// Lets an index read the keys that it has yet to read.
    fn catch_up(&mut self, store: u16, index: Serial, budget: &mut Budget) -> Readiness;

    /// The value of a key.
    fn content(&self, key: &[u8]) -> Content<'_>;

    /// Begins to read the present value of a key that is [`Content::Cold`].
    fn fetch(&mut self, key: &[u8]) -> Fetch;

    /// The time of the step.
    fn now(&self) -> UnixMillis;

    /// A [stamp](crate::Write::stamp) above those of all earlier writes, and not above any later one.
    fn stamp(&mut self) -> u64;

    /// In a cluster, the slots whose keys count.
    fn slots(&self) -> Option<&Arc<Slots>>;
}

/// The state of an index in one store.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Readiness {
    /// It agrees with the keys.
    Ready,
    /// It has read this share of the keys.
    Behind(f64),
    /// The same, and it waits for the disk.
    Waiting(f64),
    /// The index has read this share of the keys, and waits because memory is full.
    Starved(f64),
}

/// The place of a key's value.
pub enum Content<'a> {
    /// There is no such key.
    Gone,
    /// In memory.
    Hot(ValueRef<'a>),
    /// On a disk.
    Cold,
}

/// The slots for which a node of a cluster answers.
#[derive(Debug, Default)]
pub struct Slots {
    /// Their numbers.
    pub served: IdSet,
    /// True while keys move one by one, so that one could be on two nodes, or be missed.
    pub is_open: bool,
    /// Number of the slots that all nodes serve together.
    pub in_cluster: usize,
    /// A digest of the nodes that own them.
    pub owners: u64,
}

/// A value that is on its way from a disk.
#[derive(Clone, Default)]
pub struct Fetch(Arc<Mutex<Option<Result<Value, Error>>>>);

impl Fetch {
    fn slot(&self) -> MutexGuard<'_, Option<Result<Value, Error>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Delivers the result.
    pub fn finish(&self, result: Result<Value, Error>) {
        *self.slot() = Some(result);
    }

    /// Takes the result, if it has arrived.
    pub fn take(&self) -> Option<Result<Value, Error>> {
        self.slot().take()
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Aim {
    Statistics,
    Bounds,
    #[default]
    Rows,
}

/// What a task needs to know besides the plan.
#[derive(Clone, Default)]
struct Round {
    leg: usize,
    aim: Aim,
    statistics: Statistics,
    /// The rank of the page's first row.
    first: Option<Vec<u8>>,
    /// The rank of its last one.
    last: Option<Vec<u8>>,
}

/// The result of a round in some stores.
#[derive(Default)]
struct Partial {
    rows: VecDeque<Row>,
    /// Number of rows that have reached the merging step, whether it has kept them or not.
    total: u64,
    best_score: f64,
    statistics: Statistics,
    report: Option<Box<info::Report>>,
}

impl Partial {
    fn add(&mut self, mut other: Partial) {
        self.total = self.total.saturating_add(other.total);
        self.best_score = self.best_score.max(other.best_score);
        self.statistics.add(other.statistics);
        if let Some(report) = other.report {
            self.report.get_or_insert_default().add(*report);
        }
        if self.rows.is_empty() {
            self.rows = other.rows
        } else {
            self.rows.append(&mut other.rows)
        }
    }
}
