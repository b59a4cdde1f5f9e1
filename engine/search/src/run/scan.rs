//! One step through the documents: finds matches, chooses the best, and makes their rows.

mod facets;
mod graph;

use std::collections::BinaryHeap;

use data::ids::IdSet;
use data::nearest::SIDE_BY_SIDE;
use data::time::UnixMillis;

use super::loading::{MAX_BATCH, fill_from_index};
use super::{Job, Partial};
use crate::Budget;
use crate::error::Result;
use crate::expression::{of_ordered_bits, ordered_bits};
use crate::filter::{Clause, END, Match, MatchedTerms, Matcher, MatcherState};
use crate::index::Contents;
use crate::pipeline::{Hit, Load, Loader, Nearness, Pipeline, Row, Sort};
use crate::plan::Leg;
use facets::Facets;
use graph::Candidates;

/// The work of finding one batch of matches. Those that a step does not reach are put back.
const BATCH_WORK: usize = 4000;
/// The work of making and keeping the row of a chosen hit.
const ROW_WORK: usize = 700;

/// The progress of a scan.
#[derive(Default)]
pub(super) struct Position {
    /// The first document that it has not examined.
    pub id: u32,
    /// Holds only for one read view.
    pub matching: MatcherState,
    candidates: Candidates,
    /// Set if the last step has paused within the row of the document `id`.
    paused_terms: Option<Box<MatchedTerms>>,
}

/// Passes rows to the steps of a leg, and counts them.
pub(super) struct Collector<'a> {
    pub job: &'a Job,
    pub pipeline: &'a mut Pipeline,
    pub result: &'a mut Partial,
}

impl Collector<'_> {
    /// Takes a row with all its early values.
    pub(super) fn push(&mut self, row: &mut Row, budget: &mut Budget) -> Result {
        let steps = self.job.steps();
        let round = &self.job.round;
        if let Some(sort) = self.job.preselection()
            && round.first.is_some()
            && !round.is_within_bounds(&sort.rank(row))
        {
            self.result.total += 1;
            return Ok(());
        }
        let merging_step = steps.len().saturating_sub(self.job.leg().merge().len());
        let before = self.pipeline.reached(merging_step);
        self.pipeline.push(steps, row, budget)?;
        self.result.total += self.pipeline.reached(merging_step) - before;
        Ok(())
    }
}

/// Tells the documents that clients may see.
#[derive(Clone, Copy)]
pub(super) struct Visibility<'a> {
    pub now: UnixMillis,
    /// Documents that have changed after this revision are [missed](super::missed).
    pub revision: u64,
    pub slots: Option<&'a IdSet>,
    /// See [`Leg::may_skip_newer`].
    pub skips_newer: bool,
}

impl Visibility<'_> {
    #[inline]
    fn shows_all(self, contents: &Contents) -> bool {
        contents.documents.expiring == 0
            && self.slots.is_none()
            && contents.documents.revision <= self.revision
    }

    #[inline]
    fn shows(self, contents: &Contents, id: u32) -> bool {
        contents.documents.is_unchanged_since(id, self.revision)
            && contents.documents.is_alive(id, self.now)
            && self
                .slots
                .is_none_or(|slots| slots.contains(contents.documents.facts[id].slot.into()))
    }
}

/// One of the best hits of a step.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Chosen {
    rank: Vec<u8>,
    /// Its index in [`Scan::hits`].
    hit: usize,
}

pub(super) struct Scan<'a> {
    collector: Collector<'a>,
    leg: &'a Leg,
    loader: Loader<'a>,
    /// See [`Leg::preselection`].
    sort: Option<&'a Sort>,
    contents: &'a Contents,
    visibility: Visibility<'a>,
    /// Rows that lack early values.
    incomplete: &'a mut Vec<Row>,
    /// Their rows are made at the end of the step.
    chosen: BinaryHeap<Chosen>,
    hits: Vec<Hit<'a>>,
    /// Most hits to choose.
    room: usize,
    /// A hit must rank before this; empty while any will do.
    cutoff: Vec<u8>,
    /// The same for hits that rank by their scores or by their distances.
    lowest_score: f64,
    highest_distance: f64,
    /// See [`Leg::terms_column`].
    terms_column: Option<usize>,
    /// The unfinished row of the previous step, and the row in which this step pauses.
    resumed_terms: Option<Box<MatchedTerms>>,
    paused_terms: Option<Box<MatchedTerms>>,
    /// Buffers.
    rank: Vec<u8>,
    row: Row,
}

impl<'a> Scan<'a> {
    pub(super) fn new(
        collector: Collector<'a>,
        contents: &'a Contents,
        visibility: Visibility<'a>,
        incomplete: &'a mut Vec<Row>,
    ) -> Self {
        let job = collector.job;
        let capacity = collector.pipeline.capacity();
        let mut scan = Scan {
            room: capacity
                .as_ref()
                .map_or(usize::MAX, |capacity| capacity.rows),
            cutoff: capacity
                .and_then(|capacity| capacity.cutoff)
                .unwrap_or_default()
                .into(),
            collector,
            leg: job.leg(),
            loader: job.plan.loader(job.leg()),
            sort: job.preselection(),
            contents,
            visibility,
            incomplete,
            chosen: BinaryHeap::new(),
            hits: Vec::new(),
            lowest_score: f64::NEG_INFINITY,
            highest_distance: f64::INFINITY,
            terms_column: job.leg().terms_column(),
            resumed_terms: None,
            paused_terms: None,
            rank: Vec::new(),
            row: Row::default(),
        };
        scan.tighten();
        scan
    }

    /// Searches from `position` on. Returns true at the end.
    pub(super) fn step(mut self, position: &mut Position, budget: &mut Budget) -> Result<bool> {
        self.resumed_terms = position.paused_terms.take();
        let has_ended = self.search(position, budget)?;
        position.paused_terms = self.paused_terms.take().or(self.resumed_terms.take());
        let prepaid = &mut Budget::new(0);
        for hit in std::mem::take(&mut self.hits) {
            self.make_row(&hit, prepaid)?;
        }
        Ok(has_ended)
    }

    fn search(&mut self, position: &mut Position, budget: &mut Budget) -> Result<bool> {
        let Scan { leg, contents, .. } = *self;
        let Position {
            id,
            matching,
            candidates,
            ..
        } = position;
        let statistics = &self.collector.job.round.statistics;
        if self.room == 0
            && *id == 0
            && matches!(leg.filter.root, Clause::All)
            && self.visibility.shows_all(contents)
        {
            self.collector.result.total += contents.documents.len() as u64;
            return Ok(true);
        }
        let mut matcher = Matcher::new(
            &leg.filter,
            contents,
            self.loader.definition,
            leg.ranking,
            statistics,
            matching,
        );
        if !matcher.prepare(budget)? {
            return Ok(false);
        }
        if let Some(target) = leg.filter.focus()
            && !candidates.find(target, &mut matcher, self, budget)
        {
            return Ok(false);
        }
        let mut batch = Vec::with_capacity(64);
        let mut facets = Facets::of(self.collector.job.steps());
        loop {
            let work = budget.left().clamp(1, BATCH_WORK);
            *id = matcher.find_batch(*id, candidates.listed(), work, &mut batch);
            if !self.visibility.shows_all(contents) {
                batch.retain(|found| self.visibility.shows(contents, found.id));
            }
            if self.visibility.skips_newer {
                self.skip_newer(&mut batch);
            }
            if let left @ [first_left, ..] = self.take(&batch, &mut facets, budget)? {
                *id = first_left.id;
                matcher.put_back(left);
            }
            budget.spend(matcher.take_work());
            // Nothing can be skipped before loaded rows have filled the limit.
            let has_to_load = self.visibility.skips_newer && self.incomplete.len() >= MAX_BATCH;
            if *id == END || budget.is_spent() || has_to_load {
                return Ok(*id == END);
            }
        }
    }

    /// Removes the matches that can't be within the limit. Few matches are cheap, so they keep their exact count.
    fn skip_newer(&self, batch: &mut Vec<Match>) {
        let pipeline = &self.collector.pipeline;
        let documents = &self.contents.documents;
        if pipeline.reached(0) >= MAX_BATCH as u64
            && let Some(last) = pipeline.last_kept()
        {
            batch.retain(|found| {
                let written = documents.facts[found.id].written;
                written < last.written
                    || written == last.written && documents.keys.get(found.id) < last.key.as_slice()
            });
        }
    }

    /// Passes on matches until the budget is spent. Returns the others.
    fn take<'b>(
        &mut self,
        mut batch: &'b [Match],
        facets: &mut Option<Facets<'a>>,
        budget: &mut Budget,
    ) -> Result<&'b [Match]> {
        let Scan { leg, contents, .. } = *self;
        let nearest = leg.filter.nearest();
        loop {
            let losers = batch
                .iter()
                .take_while(|found| found.score < self.lowest_score)
                .count();
            self.collector.result.total += losers as u64;
            batch = &batch[losers..];
            let with_current = batch;
            let Some(&Match { id, score }) = batch.split_off_first() else {
                return Ok(batch);
            };
            let mut hit = Hit {
                contents,
                id,
                score,
                nearness: None,
            };
            if let Some(nearest) = nearest {
                let target = &leg.filter.targets[nearest.target];
                if batch.len().is_multiple_of(SIDE_BY_SIDE)
                    && let Some(next) = batch.first_chunk()
                {
                    contents
                        .vectors(target.field)
                        .points
                        .fetch(next.map(|found| found.id));
                }
                let mut work = 0;
                let Some(distance) =
                    target.distance(contents, id, self.highest_distance, &mut work)
                else {
                    continue;
                };
                hit.nearness = Some(Nearness {
                    target: nearest.target,
                    distance,
                });
                budget.spend(work);
            }
            if score > self.collector.result.best_score {
                self.collector.result.best_score = score;
            }
            self.take_hit(hit, facets, budget)?;
            if budget.is_spent() {
                return Ok(if self.paused_terms.is_some() {
                    with_current
                } else {
                    batch
                });
            }
        }
    }

    #[inline(always)]
    fn take_hit(
        &mut self,
        hit: Hit<'a>,
        facets: &mut Option<Facets<'a>>,
        budget: &mut Budget,
    ) -> Result {
        let is_too_far = hit
            .nearness
            .is_some_and(|near| near.distance > self.highest_distance);
        match (facets, self.sort) {
            _ if is_too_far => self.collector.result.total += 1,
            (Some(facets), _) => facets.add(self, &hit, budget)?,
            (None, None) => self.make_row(&hit, budget)?,
            (None, Some(sort)) if self.loses_by_first_key(&hit, sort) => {
                self.collector.result.total += 1
            }
            (None, Some(sort)) => self.choose(hit, sort, budget)?,
        }
        Ok(())
    }

    /// Derives the limits of scores and distances from the cutoff.
    fn tighten(&mut self) {
        if let Some(key) = self.sort.and_then(|sort| sort.keys.first())
            && let Some(bits) = self.cutoff_bits()
        {
            match self.leg.loads[key.column] {
                Load::Score if key.is_descending => self.lowest_score = of_ordered_bits(!bits),
                Load::Distance(_) if !key.is_descending => {
                    self.highest_distance = of_ordered_bits(bits)
                }
                _ => {}
            }
        }
    }

    /// The first value of the cutoff, if that is a number.
    #[inline]
    fn cutoff_bits(&self) -> Option<u64> {
        match self.cutoff.first_chunk::<9>()? {
            [1 | 0xfe, bits @ ..] => Some(u64::from_be_bytes(*bits)),
            _ => None,
        }
    }

    /// Most hits lose by their first number, or by their stamp and name if all have the same score. No rank has to be made for that.
    #[inline]
    fn loses_by_first_key(&self, hit: &Hit<'a>, sort: &Sort) -> bool {
        if let Some(key) = sort.keys.first()
            && let Some(cutoff) = self.cutoff_bits()
            && let Some(bits) = self
                .loader
                .number(&self.leg.loads[key.column], hit)
                .map(ordered_bits)
        {
            let bits = if key.is_descending { !bits } else { bits };
            if bits == cutoff
                && sort.keys.len() == 1
                && let Some((&stamp, name)) = self.cutoff[9..].split_first_chunk()
            {
                let documents = &self.contents.documents;
                let by_stamp = sort.stamp(documents.facts[hit.id].written).cmp(&stamp);
                let by_name = || documents.keys.get(hit.id).cmp(name);
                return by_stamp.then_with(by_name).is_gt();
            }
            return bits > cutoff;
        }
        self.room == 0
    }

    fn choose(&mut self, hit: Hit<'a>, sort: &Sort, budget: &mut Budget) -> Result {
        let documents = &self.contents.documents;
        let mut work = 20;
        self.rank.clear();
        self.rank.reserve(48);
        for key in &sort.keys {
            let Some(value) = self
                .loader
                .of_index(&self.leg.loads[key.column], &hit, &mut work)
                .filter(|_| Some(key.column) != self.terms_column)
            else {
                return self.make_row(&hit, budget);
            };
            value.push_rank(key.is_descending, &mut self.rank);
        }
        self.rank
            .extend(sort.stamp(documents.facts[hit.id].written));
        self.rank.extend_from_slice(documents.keys.get(hit.id));
        budget.spend(work + self.rank.len() / 4);
        if !self.cutoff.is_empty() && self.rank >= self.cutoff
            || !self.collector.job.round.is_within_bounds(&self.rank)
        {
            self.collector.result.total += 1;
            return Ok(());
        }
        // The rows at the end of the step could not pause.
        if self.terms_column.is_some() {
            return self.make_row(&hit, budget);
        }
        if self.chosen.len() < self.room {
            self.chosen.push(Chosen {
                rank: std::mem::take(&mut self.rank),
                hit: self.hits.len(),
            });
            self.hits.push(hit);
            budget.spend(ROW_WORK);
        } else if let Some(mut worst) = self.chosen.peek_mut() {
            std::mem::swap(&mut worst.rank, &mut self.rank);
            self.hits[worst.hit] = hit;
            self.collector.result.total += 1;
            budget.spend(100);
        }
        if let Some(worst) = self
            .chosen
            .peek()
            .filter(|_| self.chosen.len() == self.room)
        {
            self.cutoff.clone_from(&worst.rank);
            self.tighten();
        }
        Ok(())
    }

    fn make_row(&mut self, hit: &Hit<'a>, budget: &mut Budget) -> Result {
        let has_early = fill_from_index(self.collector.job, hit, &mut self.row, budget);
        if let Some(column) = self.terms_column {
            let mut progress = self.resumed_terms.take().unwrap_or_default();
            let Some(terms) = progress.advance(&self.leg.filter, self.contents, hit.id, budget)
            else {
                self.paused_terms = Some(progress);
                return Ok(());
            };
            self.row.values[column] = terms;
        }
        if has_early {
            return self.collector.push(&mut self.row, budget);
        }
        budget.spend(100);
        self.incomplete.push(std::mem::take(&mut self.row));
        Ok(())
    }
}
