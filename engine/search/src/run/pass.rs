//! One round on this server: reads the index in steps, runs the steps of the leg, and lets the shards load what the index lacks.

use std::sync::Arc;

use data::ids::IdSet;

use super::admission::Admission;
use super::info::Report;
use super::loading::{Batch, Columns, Loaded, MAX_BATCH};
use super::page::Page;
use super::query::SLOTS_MOVE;
use super::scan::{Collector, Position, Scan, Visibility};
use super::terms::TermListing;
use super::{Aim, Job, NodeSlots, Partial, Progress, Scene};
use crate::error::Result;
use crate::filter::{PatternProgress, Statistics};
use crate::pipeline::{Pipeline, Role, Row, Sort, Step};
use crate::plan::Output;
use crate::shared::Reading;
use crate::{Budget, Registry};

/// Number of times that a scan of one step is repeated only because a row was lost. The write that took it may have
/// brought another one, and a page from one moment has one of the two.
const ATOMIC_ATTEMPTS: usize = 8;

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
    role: Role,
    /// Number of the earlier attempts, whose pages had changed too much.
    repeats: usize,
    /// Number of the steps in which it has read the index.
    reads: usize,
    position: Position,
    counting: PatternProgress,
    listing: TermListing,
    pipeline: Pipeline,
    /// The state of [`crate::plan::Plan::narrowing`].
    narrowing: Option<Pipeline>,
    pub batch: Batch,
    /// None if no values are loaded late.
    page: Option<Page>,
    /// Number of the rows that have left the page.
    emitted: usize,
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
        Box::new(Pass::attempt(job, role, 0))
    }

    fn attempt(job: Job, role: Role, repeats: usize) -> Pass {
        let page = job.late_sort().map(|_| Page::default());
        let narrowing = job
            .plan
            .narrowing()
            .filter(|_| page.is_some() && !role.is_partial && repeats == 0);
        Pass {
            stage: Stage::Reading,
            role,
            repeats,
            reads: 0,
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
            emitted: 0,
            slots: None,
            result: Partial::default(),
            is_cut_short: false,
            job,
        }
    }

    /// Memory of its rows in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.pipeline.bytes + self.batch.bytes() + self.page.as_ref().map_or(0, |page| page.bytes)
    }

    /// Lets it pass on what it has found, without looking further.
    pub(super) fn cut_short(&mut self) {
        self.is_cut_short = true;
    }

    /// True if it has read the index at several moments.
    pub(super) fn has_paused(&self) -> bool {
        self.reads > 1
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
            self.take_output(row, room, budget)?;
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
                Progress::Done if room.is_none() && self.needs_repeat() => {
                    *admission = Admission::default();
                    self.repeat();
                    Stage::Reading
                }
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
        let reading = match admission.read(job, scene, budget)? {
            Ok(reading) => reading,
            Err(progress) => return Ok(progress),
        };
        // Updates may have taken the whole budget, and would do so again before the next step.
        *budget = Budget::new(budget.left());
        let contents = &reading.contents;
        let filter = &job.leg().filter;
        self.reads += 1;
        if self.reads == 1 {
            self.batch.demand.arrivals = job.shared.arrivals_in(&reading);
        }
        let has_ended = match (&job.plan.output, job.round.aim) {
            (Output::Info, _) => {
                self.result.report =
                    Some(Report::of(contents, &job.shared, admission.scanned_share).into());
                true
            }
            (_, Aim::Statistics) => {
                if self.reads == 1 {
                    let since = filter
                        .patterns
                        .first()
                        .map(|_| job.shared.begin_revision(&reading, scene.stamp));
                    self.result.statistics = Statistics::new(filter, since);
                }
                self.result
                    .statistics
                    .count(filter, contents, &mut self.counting, budget)
            }
            (Output::Tags(_) | Output::Spelling(_), _) => {
                self.result.total = contents.documents.len() as u64;
                self.listing
                    .step(job, contents, &mut self.pipeline, budget)?
            }
            _ => self.scan(&reading, scene, budget)?,
        };
        let batch_len = room
            .filter(|_| job.leg().merge().is_empty())
            .unwrap_or(MAX_BATCH);
        if has_ended || self.batch.waiting.len() >= batch_len.min(MAX_BATCH) {
            self.batch.waiting.reverse();
            self.stage = Stage::LoadingEarly { has_ended };
        }
        Ok(Progress::Made)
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

    fn scan(
        &mut self,
        reading: &Reading<'_>,
        scene: &Scene<'_>,
        budget: &mut Budget,
    ) -> Result<bool> {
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
            now: scene.now,
            slots,
        };
        let collector = Collector {
            job: &self.job,
            pipeline: &mut self.pipeline,
            result: &mut self.result,
        };
        Scan::new(
            collector,
            &reading.contents,
            visibility,
            &mut self.batch.waiting,
        )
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
    fn take_output(&mut self, mut row: Row, room: Option<usize>, budget: &mut Budget) -> Result {
        let Some(page) = &mut self.page else {
            self.result.rows.push_back(row);
            return Ok(());
        };
        let sort = last_sort(&self.job);
        page.chosen += 1;
        if room.is_none() && page.chosen == self.role.passed(sort).saturating_add(self.role.spare) {
            page.boundary = Some(sort.rank(&row));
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

    /// True if rows that the sort has dropped, or that the scan has not seen, may now belong to the page.
    fn needs_repeat(&self) -> bool {
        match &self.page {
            Some(page) if page.lost + page.revised > 0 && !self.is_cut_short => {
                let has_gap =
                    page.boundary.is_some() && page.len() < self.role.passed(last_sort(&self.job));
                let could_be_atomic =
                    page.lost > 0 && !self.has_paused() && self.repeats < ATOMIC_ATTEMPTS;
                has_gap || self.narrowing.is_some() || could_be_atomic && page.boundary.is_none()
            }
            _ => false,
        }
    }

    fn repeat(&mut self) {
        debug_assert_eq!(self.emitted, 0, "no row is given twice");
        let changed = self
            .page
            .as_ref()
            .map_or(0, |page| page.lost + page.revised);
        let role = Role {
            spare: self.role.spare.saturating_add(2 * changed + 2),
            ..self.role
        };
        *self = Pass::attempt(self.job.clone(), role, self.repeats + 1);
    }

    /// Passes on a row of the page. Returns false if there is none.
    fn emit(&mut self) -> bool {
        let Some(page) = &mut self.page else {
            return false;
        };
        self.result.total -= std::mem::take(&mut page.lost) as u64;
        let Some(row) = page
            .pop()
            .filter(|_| self.emitted < self.role.passed(last_sort(&self.job)))
        else {
            return false;
        };
        self.emitted += 1;
        self.result.rows.push_back(row);
        true
    }
}

fn last_sort(job: &Job) -> &Sort {
    match job.steps().last() {
        Some(Step::Sort(sort)) => sort,
        _ => unreachable!("only a sort makes a page"),
    }
}
