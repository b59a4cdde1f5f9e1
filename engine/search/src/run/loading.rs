//! Completes rows with the values that only their documents have.
//!
//! A document may have changed since the query's read view began. Its shard notices that by the version, and takes the original that
//! it has kept. Without one the query begins again. A cursor can't, so it runs the query on the new state of that one document.

use std::collections::VecDeque;
use std::sync::Arc;

use data::time::UnixMillis;
use data::value::ValueRef;

use super::task::{ShardWork, Work};
use super::{Content, Fetch, Job, Progress, Source};
use crate::document::Document;
use crate::error::Result;
use crate::expression::Value;
use crate::filter::{MatchedTerms, Matcher, MatcherState};
use crate::index::{Contents, Extract, KeyState, Scratch, Update};
use crate::pipeline::{Hit, Load, Nearness, Row, check_size};
use crate::shared::{Original, ReadView};
use crate::{Budget, KeyVersion};

/// The work of finding a key's value.
const LOOKUP_WORK: usize = 400;
/// The work of beginning a read from the disk. It also limits the reads that are under way.
const FETCH_WORK: usize = 4000;
/// Most rows in one hop to the shards.
pub(super) const MAX_BATCH: usize = 1024;

/// Makes a query begin again. No client sees it.
pub(super) const NOT_KEPT: &str = "A document has changed before it was loaded";

/// The columns to load.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum Columns {
    #[default]
    Early,
    Late,
}

#[derive(Clone, Default)]
pub(super) struct Demand {
    pub columns: Columns,
    /// None before the first row.
    pub view: Option<Arc<ReadView>>,
    /// While this is the last version of the index, no document has changed.
    pub current_version: Option<u64>,
    /// True if rows show the present states of their documents, instead of those of the view.
    pub revises: bool,
}

impl Demand {
    fn includes(&self, job: &Job, column: usize) -> bool {
        job.is_early(column) == (self.columns == Columns::Early)
    }
}

/// The way to read one document.
#[derive(Clone, Copy)]
struct DocumentState {
    /// The time for the expiry of fields.
    now: UnixMillis,
    /// True if it has another version than its row.
    has_changed: bool,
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
    state: DocumentState,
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

    pub(super) fn rows(&self) -> impl Iterator<Item = &Row> {
        let loaded = self.loaded.iter().filter_map(|loaded| match loaded {
            Loaded::Same(row) | Loaded::Revised(row) => Some(row),
            Loaded::Lost => None,
        });
        self.waiting
            .iter()
            .chain(self.cold.iter().map(|cold| &cold.row))
            .chain(loaded)
    }

    /// Memory of its rows in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.rows().map(Row::size).sum()
    }

    /// On a shard: loads rows until the budget is spent.
    pub(super) fn load(
        &mut self,
        job: &Job,
        source: &mut dyn Source,
        budget: &mut Budget,
    ) -> Result {
        let view = self.demand.view.clone().expect("rows come from a view");
        let now = if self.demand.revises {
            source.now()
        } else {
            view.now
        };
        let is_current = self.demand.current_version == Some(job.shared.last_version());
        self.loaded.reserve(self.waiting.len());
        while !budget.is_spent()
            && let Some(row) = self.waiting.pop()
        {
            budget.spend(LOOKUP_WORK);
            let version = row.incomplete.expect("only incomplete rows are loaded");
            let present = (!is_current).then(|| source.version(&row.key, job.plan.index.serial));
            let changed = present.filter(|present| present.version != version);
            if let Some(present) = changed
                && !self.demand.revises
            {
                let original = view.original(KeyVersion { version, ..present });
                let Some(original) = original.filter(|original| self.suffices(job, &original.copy))
                else {
                    self.waiting.push(row);
                    return Err(NOT_KEPT.into());
                };
                self.load_original(job, row, &original.copy, now, budget)?;
                continue;
            }
            let state = DocumentState {
                now,
                has_changed: changed.is_some(),
            };
            match source.content(&row.key, now) {
                Content::Gone => self.loaded.push_back(Loaded::Lost),
                Content::Hot(value) => {
                    self.loaded
                        .push_back(load(job, &self.demand, row, value, state, budget)?)
                }
                Content::Cold => {
                    budget.spend(FETCH_WORK);
                    let fetch = source.fetch(&row.key);
                    self.cold.push_back(Cold { row, fetch, state });
                }
            }
        }
        Ok(())
    }

    fn suffices(&self, job: &Job, original: &Original) -> bool {
        let mut loads = job.leg().loads.iter().enumerate();
        matches!(original, Original::Whole(_))
            || !loads.any(|(column, load)| *load == Load::All && self.demand.includes(job, column))
    }

    #[cold]
    fn load_original(
        &mut self,
        job: &Job,
        mut row: Row,
        original: &Original,
        now: UnixMillis,
        budget: &mut Budget,
    ) -> Result {
        match original {
            Original::Whole(fetch) => self.cold.push_back(Cold {
                row,
                fetch: fetch.clone(),
                state: DocumentState {
                    now,
                    has_changed: false,
                },
            }),
            Original::Columns(legs) => {
                let values = &legs.as_ref().map_err(Clone::clone)?[job.round.leg];
                fill(
                    &mut row,
                    |column| self.demand.includes(job, column),
                    |column| Ok(values[column].clone()),
                    budget,
                )?;
                self.loaded.push_back(Loaded::Same(row));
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
        if self
            .cold
            .front()
            .is_some_and(|cold| cold.fetch.has_arrived())
            && let Some(Cold { row, fetch, state }) = self.cold.pop_front()
        {
            return fetch
                .read(|value| load(job, &self.demand, row, value, state, budget))
                .map(Some);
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
            Work::Load(Batch::new(self.demand.clone(), rows)),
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
            row.incomplete = Some(facts.version);
            has_early &= !job.is_early(column);
        }
        row.values.push(value.unwrap_or_default());
    }
    budget.spend(work);
    has_early
}

/// Gives the missing columns that are due their values.
fn fill(
    row: &mut Row,
    is_due: impl Fn(usize) -> bool,
    value_of: impl Fn(usize) -> Result<Value>,
    budget: &mut Budget,
) -> Result {
    let mut bytes = 0;
    for (column, value) in row.values.iter_mut().enumerate() {
        if matches!(value, Value::Missing) && is_due(column) {
            *value = value_of(column)?;
            bytes += value.size();
            check_size(bytes)?;
        }
    }
    budget.spend(bytes);
    Ok(())
}

fn load(
    job: &Job,
    demand: &Demand,
    mut row: Row,
    value: ValueRef<'_>,
    state: DocumentState,
    budget: &mut Budget,
) -> Result<Loaded> {
    let index = &job.plan.index;
    let Some(document) = Document::for_index(&index.definition, value, state.now) else {
        return Ok(Loaded::Lost);
    };
    let is_revised = state.has_changed
        || demand.revises && matches!(value, ValueRef::Hash(hash) if hash.has_due(state.now));
    if is_revised {
        let Ok(Some(extract)) = Extract::of(index, &row.key, document, &job.shared.hasher) else {
            return Ok(Loaded::Lost);
        };
        if revise(job, &mut row, extract, budget).is_none() {
            return Ok(Loaded::Lost);
        }
    }
    let leg = job.leg();
    // A revised row has lost its early values.
    let needs_all = is_revised && demand.columns == Columns::Late;
    let is_due = |column| needs_all || demand.includes(job, column);
    fill(
        &mut row,
        is_due,
        |column| {
            job.plan
                .loader(leg)
                .of_document(&leg.loads[column], document)
        },
        budget,
    )?;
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
    let mut contents = Contents::of_query(definition);
    // It keeps its stamp, and so its place among rows with the same values.
    let update = Update {
        key: row.key[..].into(),
        stamp: row.written,
        version: 0,
        expiry: None,
        next_change: None,
        state: KeyState::Present(extract),
    };
    budget.spend(contents.apply(definition, &update, &mut Scratch::default()));

    let mut state = MatcherState::default();
    let mut matcher = Matcher::new(
        &leg.filter,
        &contents,
        definition,
        leg.ranking,
        &job.round.statistics,
        &mut state,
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
    if let Some(column) = leg.terms_column() {
        let unlimited = &mut Budget::new(usize::MAX);
        row.values[column] =
            MatchedTerms::default().advance(&leg.filter, &contents, hit.id, unlimited)?;
        budget.spend(usize::MAX - unlimited.left());
    }
    Some(())
}
