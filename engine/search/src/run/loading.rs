//! Completes rows with the values that only their documents have.
//!
//! A document may have changed since the index chose it. Its shard notices that by the fingerprint of the indexed values,
//! and then runs the query on that one document. So a row never mixes two states, and a busy key can't starve a query.

use std::collections::VecDeque;

use data::time::UnixMillis;
use data::value::ValueRef;

use super::task::{ShardWork, Work};
use super::{Content, Fetch, Job, Progress, Source};
use crate::Budget;
use crate::document::Document;
use crate::error::Result;
use crate::expression::Value;
use crate::filter::{Matcher, WidePatterns};
use crate::index::{Contents, Extract, KeyState, Scratch, Update};
use crate::pipeline::{Hit, Load, Nearness, Row, check_size};
use crate::schema::Flag;

/// The work of finding a key's value.
const LOOKUP_WORK: usize = 400;
/// The work of beginning a read from the disk. It also limits the reads that are under way.
const FETCH_WORK: usize = 4000;
/// Most rows in one hop to the shards.
pub(super) const MAX_BATCH: usize = 1024;

/// The columns to load.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum Columns {
    #[default]
    Early,
    Late,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Demand {
    pub columns: Columns,
    /// The number of updates that the index had when the first row was chosen, if it had applied them all. While that
    /// number stays, no document has changed.
    pub arrivals: Option<u64>,
}

pub(super) enum Loaded {
    /// Its document is as the index had it.
    Same(Row),
    /// Its document has changed, and still matches. The row is new, and so has passed no step.
    Revised(Row),
    /// Its document no longer matches.
    Lost,
}

/// A row whose document is on its way from a disk.
struct Cold {
    row: Row,
    fetch: Fetch,
    /// The time at which the read began.
    now: UnixMillis,
}

/// Rows in the stages of their loading.
#[derive(Default)]
pub(super) struct Batch {
    pub demand: Demand,
    /// The last one is loaded first.
    pub waiting: Vec<Row>,
    cold: VecDeque<Cold>,
    loaded: VecDeque<Loaded>,
    /// Number of the rows that the shards have got through in the last hop.
    pace: usize,
}

impl Batch {
    pub(super) fn new(demand: Demand, waiting: Vec<Row>) -> Batch {
        Batch {
            demand,
            waiting,
            ..Batch::default()
        }
    }

    /// Memory of its rows in bytes.
    pub(super) fn bytes(&self) -> usize {
        let loaded = self.loaded.iter().filter_map(|loaded| match loaded {
            Loaded::Same(row) | Loaded::Revised(row) => Some(row),
            Loaded::Lost => None,
        });
        self.waiting.iter().chain(loaded).map(Row::size).sum()
    }

    /// On a shard: loads rows until the budget is spent.
    pub(super) fn load(
        &mut self,
        job: &Job,
        source: &mut dyn Source,
        budget: &mut Budget,
    ) -> Result {
        let now = source.now();
        self.loaded.reserve(self.waiting.len());
        while !budget.is_spent()
            && let Some(row) = self.waiting.pop()
        {
            budget.spend(LOOKUP_WORK);
            match source.content(&row.key) {
                Content::Gone => self.loaded.push_back(Loaded::Lost),
                Content::Hot(value) => {
                    self.loaded
                        .push_back(load(job, self.demand, row, value, now, budget)?)
                }
                Content::Cold => {
                    budget.spend(FETCH_WORK);
                    let fetch = source.fetch(&row.key);
                    self.cold.push_back(Cold { row, fetch, now });
                }
            }
        }
        Ok(())
    }

    /// Takes the rows of a task back.
    pub(super) fn add(&mut self, mut other: Batch) {
        self.pace += other.cold.len() + other.loaded.len();
        self.waiting.append(&mut other.waiting);
        self.cold.append(&mut other.cold);
        self.loaded.append(&mut other.loaded);
    }

    pub(super) fn take_loaded(&mut self, job: &Job, budget: &mut Budget) -> Result<Option<Loaded>> {
        if let Some(value) = self.cold.front().and_then(|cold| cold.fetch.take())
            && let Some(Cold { row, now, .. }) = self.cold.pop_front()
        {
            return load(job, self.demand, row, value?.as_ref(), now, budget).map(Some);
        }
        Ok(self.loaded.pop_front())
    }

    /// What the remaining rows need.
    pub(super) fn next(&mut self, job: &Job) -> Progress {
        debug_assert!(self.loaded.is_empty());
        if !self.cold.is_empty() {
            return Progress::Pause;
        }
        if self.waiting.is_empty() {
            return Progress::Done;
        }
        // Rows that a shard does not get to would only travel back and forth.
        let count = match std::mem::take(&mut self.pace) {
            0 => MAX_BATCH,
            pace => (2 * pace).clamp(16, MAX_BATCH),
        };
        let rows = self
            .waiting
            .split_off(self.waiting.len().saturating_sub(count));
        Progress::ShardWork(ShardWork::new(
            job,
            Work::Load(Batch::new(self.demand, rows)),
        ))
    }
}

/// Fills a row with the values that the index has. Returns true if these include all early ones.
#[inline]
pub(super) fn fill_from_index(
    job: &Job,
    hit: &Hit<'_>,
    row: &mut Row,
    budget: &mut Budget,
) -> bool {
    let leg = job.leg();
    let loader = job.plan.loader(leg);
    let documents = &hit.contents.documents;
    let facts = &documents.facts[hit.id];
    documents.keys.get(hit.id).clone_into(&mut row.key);
    row.written = facts.written;
    row.incomplete = None;
    row.values.clear();
    row.values.reserve_exact(leg.loads.len());
    let mut has_early = true;
    let mut work = 40;
    for (column, load) in leg.loads.iter().enumerate() {
        let value = loader.of_index(load, hit, &mut work);
        if value.is_none() {
            row.incomplete = Some(facts.fingerprint);
            has_early &= !job.is_early(column);
        }
        row.values.push(value.unwrap_or_default());
    }
    budget.spend(work);
    has_early
}

/// True if an early value may change without the fingerprint of its document.
fn sorts_by_unindexed(job: &Job) -> bool {
    let fields = &job.plan.index.definition.fields;
    job.leg()
        .loads
        .iter()
        .enumerate()
        .any(|(column, load)| match load {
            _ if !job.is_early(column) => false,
            Load::Field(field, _) => fields[*field].has(Flag::NoIndex),
            _ => load.may_need_document(),
        })
}

fn load(
    job: &Job,
    demand: Demand,
    mut row: Row,
    value: ValueRef<'_>,
    now: UnixMillis,
    budget: &mut Budget,
) -> Result<Loaded> {
    debug_assert!(row.incomplete.is_some());
    let index = &job.plan.index;
    let Some(document) = Document::for_index(&index.definition, value, now) else {
        return Ok(Loaded::Lost);
    };
    let mut is_revised = false;
    if demand.arrivals != Some(job.shared.arrivals())
        || matches!(value, ValueRef::Hash(hash) if hash.has_due(now))
    {
        let Ok(Some(extract)) = Extract::of(index, &row.key, document, &job.shared.hasher) else {
            return Ok(Loaded::Lost);
        };
        budget.spend(LOOKUP_WORK + extract.allocated() / 4);
        is_revised = row.incomplete != Some(extract.fingerprint)
            || demand.columns == Columns::Late && sorts_by_unindexed(job);
        if is_revised && revise(job, &mut row, extract, budget).is_none() {
            return Ok(Loaded::Lost);
        }
    }
    let leg = job.leg();
    let mut bytes = 0;
    for (column, (value, load)) in row.values.iter_mut().zip(&leg.loads).enumerate() {
        let is_due = match demand.columns {
            Columns::Early => job.is_early(column),
            Columns::Late => is_revised || !job.is_early(column),
        };
        if is_due && matches!(value, Value::Missing) {
            *value = job.plan.loader(leg).of_document(load, document)?;
            bytes += value.size();
            check_size(bytes)?;
        }
    }
    budget.spend(bytes);
    Ok(if is_revised {
        Loaded::Revised(row)
    } else {
        Loaded::Same(row)
    })
}

/// Makes a row anew from an index of only its document. None if that does not match.
#[cold]
fn revise(job: &Job, row: &mut Row, extract: Extract, budget: &mut Budget) -> Option<()> {
    let definition = &job.plan.index.definition;
    let leg = job.leg();
    let mut contents = Contents::default();
    contents.add_fields(definition);
    // With the highest revision, its words are compared with the patterns themselves.
    contents.documents.revision = u64::MAX - 1;
    // It keeps its stamp, and so its place among rows with the same values.
    let update = Update {
        key: row.key[..].into(),
        stamp: row.written,
        expiry: None,
        next_change: None,
        state: KeyState::Present(extract),
    };
    budget.spend(contents.apply(definition, &update, &mut Scratch::default()));

    let wide = WidePatterns::default();
    let mut matcher = Matcher::new(
        &leg.filter,
        &contents,
        definition,
        leg.ranking,
        &job.round.statistics,
        &wide,
    );
    let mut matches = Vec::new();
    matcher.find_batch(0, None, usize::MAX / 2, &mut matches);
    budget.spend(matcher.take_work());
    let found = matches.first()?;
    let mut hit = Hit {
        contents: &contents,
        id: found.id,
        score: found.score,
        nearness: None,
    };
    if let Some(nearest) = leg.filter.nearest() {
        let distance = leg.filter.targets[nearest.target].distance(
            &contents,
            hit.id,
            f64::INFINITY,
            &mut 0,
        )?;
        hit.nearness = Some(Nearness {
            target: nearest.target,
            distance,
        });
    }
    fill_from_index(job, &hit, row, budget);
    Some(())
}
