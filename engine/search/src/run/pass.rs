//! One round on this server: reads the index in steps, runs the steps of the leg, and lets the shards load what the index lacks.

use std::sync::Arc;

use data::ids::IdSet;
use data::time::UnixMillis;

use super::admission::{Admission, Admitted};
use super::info::Report;
use super::loading::{Batch, Columns, Loaded, MAX_BATCH};
use super::missed::Missed;
use super::page::Page;
use super::query::SLOTS_MOVE;
use super::scan::{Collector, Position, Scan, Visibility};
use super::terms::TermListing;
use super::{Aim, Job, NodeSlots, Partial, Progress, Scene};
use crate::error::Result;
use crate::filter::{END, PatternProgress, Statistics};
use crate::index::Contents;
use crate::pipeline::{Pipeline, Role, Row, Sort, Step};
use crate::plan::Output;
use crate::{Budget, Patience, Registry};

#[derive(Clone, Copy, PartialEq)]
enum Stage {
    Reading,
    /// Rows wait for their early values. Reading goes on afterwards, unless it has ended.
    LoadingEarly {
        has_ended: bool,
    },
    /// The last step passes on its rows.
    Flushing,
    /// The page waits for its late values. Only a cursor has several pages.
    LoadingLate {
        is_last: bool,
    },
    Emitting {
        is_last: bool,
    },
}

pub(super) struct Pass {
    job: Job,
    stage: Stage,
    /// True once it has read the index.
    has_begun: bool,
    /// True once it has scanned the whole index, and only `missed` is left.
    has_passed_index: bool,
    missed: Missed,
    /// Earlier reads of its cursor have examined the ids below this one.
    first_of_view: u32,
    position: Position,
    counting: PatternProgress,
    listing: TermListing,
    pipeline: Pipeline,
    /// The state of [`crate::plan::Plan::narrowing`].
    narrowing: Option<Pipeline>,
    pub batch: Batch,
    /// None if no values are loaded late.
    page: Option<Page>,
    /// In a cluster, the slots at its first step.
    pub slots: Option<Arc<NodeSlots>>,
    /// The rows are taken as they come, and the rest at the end.
    pub result: Partial,
    is_cut_short: bool,
}

fn intersection(one: &IdSet, other: &IdSet) -> IdSet {
    let mut both = IdSet::default();
    one.iter()
        .filter(|id| other.contains(*id))
        .for_each(|id| _ = both.insert(id));
    both
}

impl Pass {
    /// With `is_partial`, the query merges its rows, and applies the offset of a sort.
    pub(super) fn new(job: Job, is_partial: bool) -> Box<Pass> {
        let role = Role {
            is_partial,
            starts_at_page: job.round.first.is_some(),
            ..Role::default()
        };
        let page = job.late_sort().map(|_| Page::default());
        let narrowing = job
            .plan
            .narrowing()
            .filter(|_| page.is_some() && !role.is_partial);
        Box::new(Pass {
            stage: Stage::Reading,
            has_begun: false,
            has_passed_index: false,
            missed: Missed::default(),
            first_of_view: 0,
            position: Position::default(),
            counting: PatternProgress::default(),
            listing: TermListing::default(),
            pipeline: Pipeline::new(job.steps(), role),
            narrowing: narrowing.map(|step| {
                Pipeline::new(
                    std::slice::from_ref(step),
                    Role {
                        is_partial: true,
                        ..role
                    },
                )
            }),
            batch: Batch::default(),
            page,
            slots: None,
            result: Partial::default(),
            is_cut_short: false,
            job,
        })
    }

    /// Memory of its rows in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.pipeline.bytes
            + self.missed.bytes()
            + self.batch.bytes()
            + self.page.as_ref().map_or(0, |page| page.bytes)
    }

    /// Lets it pass on what it has found, without looking further.
    pub(super) fn cut_short(&mut self) {
        self.is_cut_short = true;
        // There is no time to begin again.
        self.batch.demand.revises = true;
    }

    /// Prepares a cursor for the end of its read view. The next view has the documents that the scan has not reached.
    /// Returns false if the budget is spent first.
    pub(super) fn leave_view(&mut self, budget: &mut Budget) -> Result<bool> {
        self.batch.demand.revises = true;
        let Some(view) = &self.batch.demand.view else {
            return Ok(true);
        };
        if !self.has_passed_index {
            let passed =
                std::mem::replace(&mut self.first_of_view, self.position.id)..self.position.id;
            if !passed.is_empty() {
                self.missed.begin_collecting(view, passed)?;
            }
        }
        Ok(self.missed.collect(view, self.job.round.leg, budget))
    }

    /// Does a small piece of work. A cursor has `room` for that many further rows.
    pub(super) fn advance(
        &mut self,
        admission: &mut Admission,
        scene: &Scene<'_>,
        room: Option<usize>,
        budget: &mut Budget,
    ) -> Result<Progress> {
        if let Some(row) = self.pipeline.pop() {
            self.take_output(row, budget)?;
            return Ok(Progress::Made);
        }
        if let Some(loaded) = self.batch.take_loaded(&self.job, budget)? {
            if let Loaded::Lost = loaded {
                self.check_slots(scene)?;
            }
            self.take_loaded(loaded, budget)?;
            return Ok(Progress::Made);
        }
        self.stage = match self.stage {
            Stage::Reading if self.is_cut_short => Stage::LoadingEarly { has_ended: true },
            Stage::Reading => return self.read(admission, scene, room, budget),
            Stage::LoadingEarly { has_ended } => match self.batch.next(&self.job) {
                Progress::Done if has_ended => Stage::Flushing,
                Progress::Done => Stage::Reading,
                progress => return Ok(progress),
            },
            Stage::Flushing => self.flush(room, budget)?,
            Stage::LoadingLate { is_last } => match self.batch.next(&self.job) {
                Progress::Done => Stage::Emitting { is_last },
                progress => return Ok(progress),
            },
            Stage::Emitting { is_last } => match self.emit() {
                true => self.stage,
                false if is_last => return Ok(Progress::Done),
                false => Stage::Flushing,
            },
        };
        Ok(Progress::Made)
    }

    fn read(
        &mut self,
        admission: &mut Admission,
        scene: &Scene<'_>,
        room: Option<usize>,
        budget: &mut Budget,
    ) -> Result<Progress> {
        let job = &self.job.clone();
        // The admission then waits for the keys that have arrived in these slots.
        if self.slots.is_none() {
            self.slots = scene.cluster.and_then(Registry::slots);
        }
        if self.has_passed_index {
            self.read_missed(scene, budget)?;
        } else {
            let admitted = match admission.read(job, scene, budget)? {
                Ok(admitted) => admitted,
                Err(progress) => return Ok(progress),
            };
            // Updates may have taken the whole budget, and would do so again before the next step.
            *budget = Budget::new(budget.left());
            self.has_passed_index = self.read_index(admitted, admission, scene, budget)?;
        }
        let has_ended = self.has_passed_index && self.missed.is_empty();
        let batch_len = room
            .filter(|_| job.leg().merge().is_empty())
            .unwrap_or(MAX_BATCH);
        if has_ended || self.batch.waiting.len() >= batch_len.min(MAX_BATCH) {
            self.batch.waiting.reverse();
            self.stage = Stage::LoadingEarly { has_ended };
        }
        Ok(Progress::Made)
    }

    /// Takes a step in the index. Returns true at its end.
    fn read_index(
        &mut self,
        admitted: Admitted<'_>,
        admission: &Admission,
        scene: &Scene<'_>,
        budget: &mut Budget,
    ) -> Result<bool> {
        let Admitted {
            reading,
            view,
            beginning,
        } = admitted;
        let contents = &reading.contents;
        let job = &self.job;
        let is_first = !std::mem::replace(&mut self.has_begun, true);
        if let Output::Info = job.plan.output {
            self.result.report = Some(
                Report::of(
                    contents,
                    beginning.documents,
                    &job.shared,
                    admission.scanned_share,
                )
                .into(),
            );
            return Ok(true);
        }
        if job.round.aim == Aim::Statistics {
            let filter = &job.leg().filter;
            if is_first {
                let since = filter
                    .patterns
                    .first()
                    .map(|_| job.shared.begin_revision(&reading, scene.stamp));
                self.result.statistics = Statistics::new(filter, since);
            }
            return Ok(self
                .result
                .statistics
                .count(filter, contents, &mut self.counting, budget));
        }
        if is_first {
            self.batch.demand.current_version =
                beginning.is_current.then_some(beginning.last_version);
            if !job.finds_documents() {
                self.result.total = beginning.documents as u64;
            }
        }
        let former_view = self
            .batch
            .demand
            .view
            .as_ref()
            .and_then(|view| view.beginning());
        if former_view.is_some_and(|former| former.revision != beginning.revision) {
            self.position.matching.renew();
        }
        let leg = job.round.leg;
        let has_ended = self.scan(contents, beginning.revision, view.now, scene, budget)?;
        view.note_scan(leg, if has_ended { END } else { self.position.id });
        drop(reading);
        if has_ended {
            self.missed
                .begin_collecting(&view, self.first_of_view..END)?;
        }
        self.batch.demand.view = Some(view);
        Ok(has_ended)
    }

    #[cold]
    fn read_missed(&mut self, scene: &Scene<'_>, budget: &mut Budget) -> Result {
        let view = self
            .batch
            .demand
            .view
            .clone()
            .expect("it has read the index");
        if !self.missed.collect(&view, self.job.round.leg, budget) || self.missed.is_empty() {
            return Ok(());
        }
        if self.missed.batch.is_none() {
            self.position = Position::default();
            self.listing = TermListing::default();
        }
        if let Some(batch) =
            self.missed
                .take_batch(&self.job.plan.index.definition, view.used_parts(), budget)
            && !self.scan(&batch, u64::MAX, view.now, scene, budget)?
        {
            self.missed.batch = Some(batch);
        }
        Ok(())
    }

    /// Fails if keys for which it answers may have moved to another node since its start.
    fn check_slots(&self, scene: &Scene<'_>) -> Result {
        let (Some(first), Some(present)) = (&self.slots, scene.cluster.and_then(Registry::slots))
        else {
            return Ok(());
        };
        // The second question finds the strays that move during the first.
        if self.job.round.aim == Aim::Strays || first.stable.words() == present.stable.words() {
            return Ok(());
        }
        Err(SLOTS_MOVE.into())
    }

    /// Examines some of the documents that have not changed after `revision`, nor expired at `now`. Returns true at their end.
    fn scan(
        &mut self,
        contents: &Contents,
        revision: u64,
        now: UnixMillis,
        scene: &Scene<'_>,
        budget: &mut Budget,
    ) -> Result<bool> {
        if !self.job.finds_documents() {
            return self.listing.step(
                &self.job,
                contents,
                revision,
                now,
                &mut self.pipeline,
                budget,
            );
        }
        self.check_slots(scene)?;
        let stray_slots;
        let slots = match &self.slots {
            Some(slots) if self.job.round.aim == Aim::Strays => {
                stray_slots = intersection(&self.job.round.slots, &slots.with_keys);
                Some(&stray_slots)
            }
            slots => slots.as_ref().map(|slots| &slots.stable),
        };
        let visibility = Visibility {
            now,
            revision,
            slots,
            // In a transaction, all clients would wait for the exact count.
            skips_newer: self.job.leg().may_skip_newer
                && scene.access.patience == Patience::Transaction,
        };
        let collector = Collector {
            job: &self.job,
            pipeline: &mut self.pipeline,
            result: &mut self.result,
        };
        Scan::new(collector, contents, visibility, &mut self.batch.waiting)
            .step(&mut self.position, budget)
    }

    fn take_loaded(&mut self, loaded: Loaded, budget: &mut Budget) -> Result {
        if let (Columns::Late, Some(page)) = (self.batch.demand.columns, &mut self.page) {
            return page.add(&self.job, last_sort(&self.job), loaded, budget);
        }
        let mut collector = Collector {
            job: &self.job,
            pipeline: &mut self.pipeline,
            result: &mut self.result,
        };
        match loaded {
            Loaded::Same(mut row) | Loaded::Revised(mut row) => collector.push(&mut row, budget),
            Loaded::Lost => Ok(()),
        }
    }

    /// Takes a row that has passed all steps.
    fn take_output(&mut self, mut row: Row, budget: &mut Budget) -> Result {
        if self.page.is_none() {
            self.result.rows.push_back(row);
            return Ok(());
        }
        match &mut self.narrowing {
            Some(narrowing) => narrowing.push(&self.job.plan.tail[..1], &mut row, budget),
            None => self.add_to_page(row, budget),
        }
    }

    fn add_to_page(&mut self, row: Row, budget: &mut Budget) -> Result {
        self.batch.demand.columns = Columns::Late;
        if row.incomplete.is_none() {
            return self.take_loaded(Loaded::Same(row), budget);
        }
        self.batch.waiting.push(row);
        Ok(())
    }

    fn flush(&mut self, room: Option<usize>, budget: &mut Budget) -> Result<Stage> {
        if let Some((page, room)) = self.page.as_ref().zip(room)
            && page.len() + self.batch.waiting.len() >= room.min(MAX_BATCH)
        {
            return Ok(Stage::LoadingLate { is_last: false });
        }
        if self.pipeline.flush_one(self.job.steps(), budget)? {
            return Ok(Stage::Flushing);
        }
        if let Some(narrowing) = &mut self.narrowing {
            narrowing.flush_one(&self.job.plan.tail[..1], budget)?;
            if let Some(row) = narrowing.pop() {
                return self.add_to_page(row, budget).map(|()| Stage::Flushing);
            }
            self.result.unlisted = narrowing.reached(0) - narrowing.reached(1);
        }
        Ok(Stage::LoadingLate { is_last: true })
    }

    /// Passes on a row of the page. Returns false if there is none.
    fn emit(&mut self) -> bool {
        let Some(page) = &mut self.page else {
            return false;
        };
        self.result.total -= std::mem::take(&mut page.lost) as u64;
        let Some(row) = page.pop() else {
            return false;
        };
        self.result.rows.push_back(row);
        true
    }
}

impl Drop for Pass {
    fn drop(&mut self) {
        self.job.shared.discard_rows(&mut self.pipeline);
    }
}

fn last_sort(job: &Job) -> &Sort {
    match job.steps().last() {
        Some(Step::Sort(sort)) => sort,
        _ => unreachable!("only a sort makes a page"),
    }
}
