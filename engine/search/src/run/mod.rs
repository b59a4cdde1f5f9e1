//! Runs plans. A [`Query`] runs on the core of its client, in steps between which data may change.
//!
//! ```text
//!   FT.SEARCH shop shoes LIMIT 0 2
//!
//!   admission    the index has read the existing keys, and applied all earlier writes
//!   statistics   700 of 9,000 documents have `shoes`
//!   rows         a scan scores these 700, and keeps shoe:9 and shoe:7
//!                a task for each of their shards loads them ── one has changed, and was not kept ──> all again
//!   reply
//! ```
//!
//! Statistics and rows are **rounds**, and a [`pass::Pass`] is a round on one server. It leaves no state in the index, so the other
//! nodes of a cluster can run it, too:
//!
//! | Round | Finds | Only if |
//! |---|---|---|
//! | statistics | counts of terms, and the terms of patterns | scores or patterns need them |
//! | bounds | the ranks of a page's first and last row | the page is deep in a cluster, whose nodes would load all earlier rows |
//! | rows | the results | |
//! | strays | the matches in slots that move key by key | no node has answered for some slots |
//!
//! Invariants:
//! - The matches, the rows and their values are those of one [read view](crate::shared::ReadView), which has all earlier writes.
//! - A cursor has a view for each read. It examines a document that exists throughout exactly once, and each of its rows shows one
//!   state of its document, which matches the query.

mod admission;
mod cursors;
mod info;
mod loading;
mod missed;
mod page;
mod pass;
mod query;
mod reply;
mod scan;
mod strays;
mod task;
mod terms;
mod wire;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use data::ids::IdSet;
use data::key::partition::Partition;
use data::time::UnixMillis;
use data::value::{Value, ValueRef};
use parking_lot::Mutex;

use crate::NodeSlots;
use crate::filter::Statistics;
use crate::pipeline::{Row, Sort, Step};
use crate::plan::{Leg, Output, Plan};
use crate::schema::Serial;
use crate::{Access, Budget, Error, Registry, SharedIndex};
pub use cursors::Cursors;
pub use query::{Next, Query, Start};
pub use task::ShardWork;

const DROPPED: &str = "The index was dropped while the query was running";

/// The core on which a query takes a step.
#[derive(Clone, Copy)]
pub struct Scene<'a> {
    /// Its access to the indexes.
    pub access: Access<'a>,
    /// The time for expiry. In a transaction, a query keeps that of its start.
    pub now: UnixMillis,
    /// The logical time of the core. No earlier command has a later position.
    pub time: u64,
    /// The time of a steady clock.
    pub steady: Duration,
    /// About the [stamp](crate::Write::stamp) of a present write.
    pub stamp: u64,
    /// In a cluster, the registry that has the [slots](Registry::slots) of this node.
    pub cluster: Option<&'a Registry>,
}

/// The shard on which a [`ShardWork`] runs.
pub trait Source {
    /// The contents to which its writes for an index go.
    fn shared(&self, index: Serial) -> Option<&Arc<SharedIndex>>;

    /// Lets an index read existing keys of a partition.
    fn scan(&mut self, partition: Partition, index: Serial, budget: &mut Budget) -> Readiness;

    /// Reports a key to an index again, without the fields that have expired at `now`.
    fn refresh(
        &mut self,
        key: &[u8],
        index: Serial,
        now: UnixMillis,
        budget: &mut Budget,
    ) -> Readiness;

    /// The [present version](crate::Feed::version) of a key.
    fn version(&self, key: &[u8], index: Serial) -> crate::KeyVersion;

    /// The value of a key, unless that has expired at `now`.
    fn content(&self, key: &[u8], now: UnixMillis) -> Content<'_>;

    /// Begins to read the present value of a key that is [`Content::Cold`].
    fn fetch(&mut self, key: &[u8]) -> Fetch;

    /// The time of the step.
    fn now(&self) -> UnixMillis;
}

/// The state of a shard's work for an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Readiness {
    /// It is done.
    Ready,
    /// It needs another step.
    Behind,
    /// It waits for the disk.
    Waiting,
    /// It waits because memory is full.
    Starved,
}

/// The place of a key's value.
pub enum Content<'a> {
    /// There is no such key, or it has expired.
    Gone,
    /// In memory.
    Hot(ValueRef<'a>),
    /// On a disk.
    Cold,
}

/// A value that is on its way from a disk.
#[derive(Clone, Default)]
pub struct Fetch {
    result: Arc<Mutex<Option<Result<Value, Error>>>>,
}

impl Fetch {
    /// Delivers the result.
    pub fn finish(&self, result: Result<Value, Error>) {
        *self.result.lock() = Some(result);
    }

    fn has_arrived(&self) -> bool {
        self.result.lock().is_some()
    }

    /// Reads a result that has arrived, and leaves it to other queries.
    fn read<T>(&self, read: impl FnOnce(ValueRef<'_>) -> Result<T, Error>) -> Result<T, Error> {
        match self.result.lock().as_ref().expect("it has arrived") {
            Ok(value) => read(value.as_ref()),
            Err(error) => Err(error.clone()),
        }
    }

    /// Takes the result, if it has arrived.
    pub fn take(&self) -> Option<Result<Value, Error>> {
        self.result.lock().take()
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Aim {
    Statistics,
    Bounds,
    #[default]
    Rows,
    Strays,
}

/// What a pass needs to know besides the plan.
#[derive(Clone, Default)]
struct Round {
    leg: usize,
    aim: Aim,
    statistics: Statistics,
    /// The rank of the page's first row.
    first: Option<Vec<u8>>,
    /// The rank of its last one.
    last: Option<Vec<u8>>,
    /// The slots of [`Aim::Strays`].
    slots: IdSet,
}

impl Round {
    fn is_within_bounds(&self, rank: &[u8]) -> bool {
        self.first.as_deref().is_none_or(|first| rank >= first)
            && self.last.as_deref().is_none_or(|last| rank <= last)
    }
}

/// What a pass and its tasks work on.
#[derive(Clone)]
struct Job {
    plan: Arc<Plan>,
    round: Arc<Round>,
    shared: Arc<SharedIndex>,
}

impl Job {
    fn leg(&self) -> &Leg {
        &self.plan.legs[self.round.leg]
    }

    /// Strays pass no step, as their duplicates have to be found first.
    fn steps(&self) -> &[Step] {
        match self.round.aim {
            Aim::Statistics | Aim::Strays => &[],
            Aim::Bounds | Aim::Rows => &self.leg().steps,
        }
    }

    fn preselection(&self) -> Option<&Sort> {
        self.leg()
            .preselection()
            .filter(|_| !self.steps().is_empty())
    }

    /// True if the round finds documents, each of which only one node may report. Other rounds count all that a node has.
    fn finds_documents(&self) -> bool {
        self.round.aim != Aim::Statistics
            && matches!(
                self.plan.output,
                Output::Documents(_) | Output::Rows(_) | Output::Fused(_)
            )
    }

    fn is_early(&self, column: usize) -> bool {
        self.round.aim == Aim::Strays || self.leg().is_early[column]
    }

    /// The sort after which further values are loaded.
    fn late_sort(&self) -> Option<&Sort> {
        let mut loads = self.leg().loads.iter().enumerate();
        let has_late =
            loads.any(|(column, load)| load.may_need_document() && !self.is_early(column));
        match self.steps().last()? {
            Step::Sort(sort) if has_late && self.round.aim == Aim::Rows => Some(sort),
            _ => None,
        }
    }
}

/// The result of a small piece of work.
enum Progress {
    /// The next piece may follow.
    Made,
    /// Shards have to do this first.
    ShardWork(Box<ShardWork>),
    /// The core should serve its other clients first.
    Yield,
    /// It waits for a disk, or for another core.
    Pause,
    Done,
}

/// The result of a round on some nodes.
#[derive(Default)]
struct Partial {
    rows: VecDeque<Row>,
    /// Number of rows that have reached the merging step, whether it has kept them or not.
    total: u64,
    /// Number of the results of KNN that were left out, as they could not reach the reply.
    unlisted: u64,
    best_score: f64,
    statistics: Statistics,
    report: Option<Box<info::Report>>,
}

impl Partial {
    fn add(&mut self, mut other: Partial) {
        self.total = self.total.saturating_add(other.total);
        self.unlisted += other.unlisted;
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
