//! One step through the documents: finds matches, chooses the best, and loads their rows.

mod facets;
mod graph;

use std::collections::BTreeMap;

use data::ids::IdSet;
use data::nearest::SIDE_BY_SIDE;
use data::time::UnixMillis;

use super::{Aim, Content, Partial, Round, Source};
use crate::Budget;
use crate::document::Document;
use crate::error::Result;
use crate::expression::{Value, of_ordered_bits, ordered_bits};
use crate::filter::{Clause, END, Match, Matcher};
use crate::index::Part;
use crate::pipeline::{Hit, Load, Loader, Pipeline, Row, Sort};
use crate::plan::{Leg, Plan};
use facets::Facets;
use graph::Candidates;

/// The work of finding a key's value.
const LOOKUP: usize = 400;
/// The work of beginning a read from the disk. It also limits the reads that are under way.
const FETCH: usize = 4000;
/// The work of finding one batch of matches. Those that a step does not reach are found again.
const BATCH: usize = 4000;

/// The progress in one part.
#[derive(Default)]
pub(super) struct Position {
    pub id: u32,
    candidates: Candidates,
}

/// Passes rows to the pipeline of a task, and counts them.
pub(super) struct Collector<'a> {
    leg: &'a Leg,
    loader: Loader<'a>,
    round: &'a Round,
    pipeline: &'a mut Pipeline,
    result: &'a mut Partial,
}

impl<'a> Collector<'a> {
    pub(super) fn new(
        plan: &'a Plan,
        round: &'a Round,
        pipeline: &'a mut Pipeline,
        result: &'a mut Partial,
    ) -> Self {
        let leg = &plan.legs[round.leg];
        Collector {
            leg,
            loader: plan.loader(leg),
            round,
            pipeline,
            result,
        }
    }

    /// The sources of all columns in this round.
    fn loads(&self) -> impl Iterator<Item = &'a Load> + use<'a> {
        let sort = self
            .leg
            .preselection()
            .filter(|_| self.round.aim == Aim::Bounds);
        self.leg
            .loads
            .iter()
            .enumerate()
            .map(move |(column, load)| {
                if sort.is_none_or(|it| it.keys.iter().any(|key| key.0 == column)) {
                    load
                } else {
                    &Load::Nothing
                }
            })
    }

    /// Reads the missing values of a row from its document, and passes it on.
    pub(super) fn complete(
        &mut self,
        row: &mut Row,
        document: Option<Document<'_>>,
        budget: &mut Budget,
    ) -> Result {
        if let Some(document) = document {
            let mut bytes = 0;
            for (value, load) in row
                .values
                .iter_mut()
                .zip(self.loads())
                .filter(|it| matches!(it.0, Value::Missing))
            {
                *value = self.loader.of_document(load, document)?;
                bytes += value.size();
                crate::pipeline::check_size(bytes)?;
            }
            budget.spend(LOOKUP + bytes);
        }
        match self.leg.preselection() {
            Some(sort) if self.round.first.is_some() && !self.is_on_page(&sort.rank(row)) => {}
            Some(_) => self.pipeline.push(&self.leg.steps, row, budget)?,
            None => {
                let merge = self.leg.steps.len() - self.leg.merge().len();
                let before = self.pipeline.reached(merge);
                self.pipeline.push(&self.leg.steps, row, budget)?;
                self.result.total += self.pipeline.reached(merge) - before;
            }
        }
        Ok(())
    }

    fn is_on_page(&self, rank: &[u8]) -> bool {
        let Round { first, last, .. } = self.round;
        first.as_deref().is_none_or(|first| rank >= first)
            && last.as_deref().is_none_or(|last| rank <= last)
    }
}

/// Tells the documents that clients may see.
#[derive(Clone, Copy)]
struct Visibility<'a> {
    now: UnixMillis,
    slots: Option<&'a IdSet>,
}

impl Visibility<'_> {
    #[inline]
    fn shows_all(self, part: &Part) -> bool {
        part.documents.expiring == 0 && self.slots.is_none()
    }

    #[inline]
    fn shows(self, part: &Part, id: u32) -> bool {
        part.documents.is_alive(id, self.now)
            && self
                .slots
                .is_none_or(|it| it.contains(part.documents.facts[id].slot.into()))
    }
}

pub(super) struct Scan<'a> {
    collector: Collector<'a>,
    source: &'a dyn Source,
    visibility: Visibility<'a>,
    all_stores: u16,
    /// The best hits of this step by their ranks. They are loaded at its end.
    chosen: BTreeMap<Vec<u8>, Hit<'a>>,
    /// Most hits to choose.
    room: usize,
    /// A hit must rank before this; empty while any will do.
    cutoff: Vec<u8>,
    /// The same for hits that rank by their scores or by their distances.
    lowest_score: f64,
    highest_distance: f64,
    /// Rows whose documents are on the disk.
    cold: Vec<Row>,
    rank: Vec<u8>,
    row: Row,
}

impl<'a> Scan<'a> {
    pub(super) fn new(collector: Collector<'a>, source: &'a dyn Source, all_stores: u16) -> Self {
        let (room, cutoff) = collector
            .pipeline
            .limit()
            .map_or((usize::MAX, Vec::new()), |it| {
                (it.0, it.1.unwrap_or_default().into())
            });
        let visibility = Visibility {
            now: source.now(),
            slots: source.slots().map(|it| &it.served),
        };
        Scan {
            collector,
            source,
            visibility,
            all_stores,
            chosen: BTreeMap::new(),
            room,
            cutoff,
            lowest_score: f64::NEG_INFINITY,
            highest_distance: f64::INFINITY,
            cold: Vec::new(),
            rank: Vec::new(),
            row: Row::default(),
        }
    }

    /// Searches a part from `position` on. Returns true at its end.
    pub(super) fn search(
        &mut self,
        part: &'a Part,
        position: &mut Position,
        budget: &mut Budget,
    ) -> Result<bool> {
        let Collector {
            leg, loader, round, ..
        } = self.collector;
        self.tighten();
        if self.room == 0
            && position.id == 0
            && matches!(leg.filter.root, Clause::All)
            && self.visibility.shows_all(part)
        {
            self.collector.result.total += part.documents.len() as u64;
            return Ok(true);
        }
        let mut matcher = Matcher::new(
            &leg.filter,
            part,
            loader.definition,
            leg.scorer,
            &round.statistics,
        );
        // Each step prepares the matcher anew. That counts last, or a large query would hardly advance.
        let preparation = matcher.take_work();
        if let Some(target) = leg.filter.focus()
            && !position
                .candidates
                .find(target, part, &mut matcher, self, budget)
        {
            return Ok(false);
        }
        let (mut batch, mut facets) = (Vec::new(), Facets::of(leg));
        loop {
            let work = budget.left().clamp(1, BATCH);
            position.id =
                matcher.find_batch(position.id, position.candidates.listed(), work, &mut batch);
            if !self.visibility.shows_all(part) {
                batch.retain(|it| self.visibility.shows(part, it.id));
            }
            let before = self.collector.result.total;
            if let [first_left, ..] = self.take(part, &batch, &mut facets, budget)? {
                position.id = first_left.id;
            }
            position
                .candidates
                .count((self.collector.result.total - before) as usize);
            if position.id == END && position.candidates.turn_to_others(part) {
                position.id = 0;
            }
            budget.spend(matcher.take_work());
            if position.id == END || budget.is_spent() {
                budget.spend(preparation);
                return Ok(position.id == END);
            }
        }
    }

    /// Passes on matches until the budget is spent. Returns the others.
    fn take<'b>(
        &mut self,
        part: &'a Part,
        mut batch: &'b [Match],
        facets: &mut Option<Facets<'a>>,
        budget: &mut Budget,
    ) -> Result<&'b [Match]> {
        let filter = &self.collector.leg.filter;
        let nearest = filter.nearest().map(|it| (it.0, &filter.targets[it.0]));
        while let Some(&Match { id, score }) = batch.split_off_first() {
            if score < self.lowest_score {
                self.collector.result.total += 1;
                continue;
            }
            let mut hit = Hit {
                part,
                id,
                score,
                nearness: None,
            };
            if let Some((number, target)) = nearest {
                if batch.len().is_multiple_of(SIDE_BY_SIDE)
                    && let Some(next) = batch.first_chunk()
                {
                    part.vectors(target.field)
                        .points
                        .fetch(next.map(|it| it.id));
                }
                let mut work = 0;
                let Some(distance) = target.distance(part, id, self.highest_distance, &mut work)
                else {
                    continue;
                };
                hit.nearness = Some((number, distance));
                budget.spend(work);
            }
            if score > self.collector.result.best_score {
                self.collector.result.best_score = score;
            }
            match facets {
                _ if hit.nearness.is_some_and(|it| it.1 > self.highest_distance) => {
                    self.collector.result.total += 1
                }
                Some(facets) => facets.add(self, &hit, budget)?,
                None => self.offer(&hit, budget)?,
            }
            if budget.is_spent() {
                break;
            }
        }
        Ok(batch)
    }

    /// Derives the limits of scores and distances from the cutoff.
    fn tighten(&mut self) {
        let leg = self.collector.leg;
        if let Some(&(column, is_descending)) = leg.preselection().and_then(|it| it.keys.first())
            && let Some(bits) = self.cutoff_bits()
        {
            match (&leg.loads[column], is_descending) {
                (Load::Score, true) => self.lowest_score = of_ordered_bits(!bits),
                (Load::Distance(_), false) => self.highest_distance = of_ordered_bits(bits),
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

    #[inline]
    fn offer(&mut self, hit: &Hit<'a>, budget: &mut Budget) -> Result {
        let Collector { leg, loader, .. } = self.collector;
        let Some(sort) = leg.preselection() else {
            return self.load(hit, budget);
        };
        self.collector.result.total += 1;
        // Most hits lose by their first number, for which no rank has to be made.
        if let Some((column, is_descending)) = sort.keys.first()
            && let Some(cutoff) = self.cutoff_bits()
            && let Some(bits) = loader.number(&leg.loads[*column], hit).map(ordered_bits)
            && (if *is_descending { !bits } else { bits }) > cutoff
        {
            return Ok(());
        }
        if self.room > 0 {
            self.choose(*hit, sort, budget)
        } else {
            Ok(())
        }
    }

    fn choose(&mut self, hit: Hit<'a>, sort: &Sort, budget: &mut Budget) -> Result {
        let (Collector { leg, loader, .. }, documents) = (&self.collector, &hit.part.documents);
        let (facts, mut work) = (&documents.facts[hit.id], 20);
        self.rank.clear();
        for (column, is_descending) in &sort.keys {
            let value = match loader.of_index(&leg.loads[*column], &hit, &mut work) {
                Some(value) => value,
                None => {
                    let Content::Hot(value) = self.source.content(documents.keys.get(hit.id))
                    else {
                        return self.load(&hit, budget);
                    };
                    work += LOOKUP;
                    Document::of(value, self.visibility.now).map_or(Ok(Value::Missing), |it| {
                        loader.of_document(&leg.loads[*column], it)
                    })?
                }
            };
            value.push_rank(*is_descending, &mut self.rank);
        }
        sort.push_stamp(facts.written, &mut self.rank);
        self.rank.extend_from_slice(documents.keys.get(hit.id));
        budget.spend(work + self.rank.len() / 4);
        if !self.cutoff.is_empty() && self.rank >= self.cutoff
            || !self.collector.is_on_page(&self.rank)
        {
            return Ok(());
        }
        self.chosen.insert(self.rank.clone(), hit);
        if self.chosen.len() > self.room {
            self.chosen.pop_last();
            budget.spend(120);
        } else {
            // Its row has to be loaded within this step.
            let copies = self
                .collector
                .loads()
                .any(|it| matches!(it, Load::All | Load::Path(..) | Load::Field(..)));
            budget.spend(3 * LOOKUP + usize::from(copies) * 32 * usize::from(facts.size));
        }
        if let Some((last, _)) = self
            .chosen
            .last_key_value()
            .filter(|_| self.chosen.len() == self.room)
        {
            self.cutoff.clone_from(last);
            self.tighten();
        }
        Ok(())
    }

    fn load(&mut self, hit: &Hit<'a>, budget: &mut Budget) -> Result {
        let (row, documents, mut work, mut is_complete) =
            (&mut self.row, &hit.part.documents, 20, true);
        documents.keys.get(hit.id).clone_into(&mut row.key);
        row.written = documents.facts[hit.id].written;
        row.values.clear();
        let values = self
            .collector
            .loads()
            .map(|load| self.collector.loader.of_index(load, hit, &mut work));
        row.values.extend(
            values
                .inspect(|it| is_complete &= it.is_some())
                .map(Option::unwrap_or_default),
        );
        budget.spend(work);
        match (!is_complete).then(|| self.source.content(&row.key)) {
            None => self.collector.complete(row, None, budget),
            Some(Content::Hot(value)) => {
                self.collector
                    .complete(row, Document::of(value, self.visibility.now), budget)
            }
            Some(Content::Gone) => Err("ERR The index has a key that does not exist".into()),
            Some(Content::Cold) => {
                budget.spend(FETCH);
                self.cold.push(std::mem::take(row));
                Ok(())
            }
        }
    }

    /// Loads the chosen hits. Returns the rows whose documents have to be fetched.
    pub(super) fn finish(mut self) -> Result<Vec<Row>> {
        let prepaid = &mut Budget::new(0);
        std::mem::take(&mut self.chosen)
            .values()
            .try_for_each(|hit| self.load(hit, prepaid))?;
        Ok(self.cold)
    }
}
