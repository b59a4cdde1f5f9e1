//! The coordinator of a query: begins its rounds, merges their results, and makes the reply. It works in
//! steps, too.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use data::ids::IdSet;
use data::resp::reply::{Protocol, ReplyWriter};
use data::time::UnixMillis;

use super::admission::Admission;
use super::cursors::Reservation;
use super::loading::{Columns, NOT_KEPT};
use super::pass::Pass;
use super::reply::Reply;
use super::strays::Strays;
use super::task::{ShardWork, Work};
use super::{Aim, Cursors, Job, NodeSlots, Partial, Progress, Round, Scene, wire};
use crate::error::{Error, Result};
use crate::expression::Value;
use crate::filter::{Scorer, Statistics};
use crate::pipeline::{Load, Pipeline, Role, Row, Step, check_size};
use crate::plan::{Leg, Output, Plan};
use crate::schema::Catalog;
use crate::shared::TOO_MANY_CHANGES;
use crate::{Budget, Patience, SharedIndex};

/// From this offset on, the bounds of a page are found first.
const DEEP_OFFSET: usize = 64;
/// Most bytes of the rows before a page that are loaded, if the page has changed since its bounds were found.
const EARLIER_BYTES: usize = 32 << 20;
/// Number of steps after which the timeout applies.
const UNTIMED_STEPS: usize = 3;

/// After its first attempt a query lacks an original only if there was no room for it. Each attempt learns more keys to prefer.
const MAX_ATTEMPTS: usize = 6;
pub(super) const TIMEOUT: &str = "Timeout limit was reached";
pub(super) const SLOTS_MOVE: &str = "TRYAGAIN Slots are moving, so the answer might be incomplete. redis-cli --cluster fix ends an interrupted move";

/// What a query needs next.
#[derive(Debug)]
pub enum Next {
    /// Another call of [`Query::advance`].
    Again,
    /// The step of this task. All its parts have to [return](Query::put_task) before the query advances again.
    ShardWork(Box<ShardWork>),
    /// Another call after a short while, as it waits for a disk or for another core.
    Pause,
    /// The answers of the primaries, for [`Query::take_answers`].
    Ask {
        /// The argument of `_FT.PART`.
        question: Vec<u8>,
        /// True if primaries without slots have to answer, too.
        asks_all: bool,
    },
    /// [`Query::finish`].
    Finish,
}

/// The start of a query, or of a read of its cursor.
#[derive(Clone, Copy)]
pub struct Start {
    /// The protocol of the reply.
    pub protocol: Protocol,
    /// See [`Scene::now`].
    pub now: UnixMillis,
    /// See [`Scene::steady`].
    pub steady: Duration,
}

#[derive(Clone, Copy, PartialEq)]
enum Mode {
    /// It reads the index of this server.
    Local,
    /// The same, but only for one round of another node's query.
    Part,
    /// It asks the nodes of a cluster.
    Cluster,
}

enum Stage {
    /// This server runs the round.
    Passing(Box<Pass>),
    Asking,
    /// The answers have left out some slots.
    Completing(Box<Strays>),
    /// All rows of the round are there.
    Merging,
    /// All rounds have ended.
    Ending,
    Ended,
    Failed(Error),
}

/// A command that reads an index, from its plan to its reply.
pub struct Query {
    job: Job,
    mode: Mode,
    stage: Stage,
    admission: Admission,
    /// Number of times that it has begun.
    attempts: usize,
    /// The answers of nodes whose rows are not read yet.
    answers: Vec<wire::Rows>,
    /// The slots that the last pass has seen.
    slots: Option<Arc<NodeSlots>>,
    sum: Partial,
    /// None if the rows of the round are final.
    merge: Option<Pipeline>,
    /// Number of the round's rows that have passed the merge.
    merged: u64,
    /// The ranks of the first and the last of these, in a round for bounds.
    first_rank: Option<Vec<u8>>,
    last_rank: Option<Vec<u8>>,
    /// Number of the rows that were within the bounds of this round, when those were found.
    bounded_rows: u64,
    /// The rows of FT.HYBRID by their keys.
    fused: BTreeMap<Vec<u8>, Row>,
    tail: Pipeline,
    pub(super) reply: Reply,
    pub(super) cursor: Option<u64>,
    pub(super) reservation: Option<Reservation>,
}

impl Drop for Query {
    fn drop(&mut self) {
        for pipeline in self.merge.iter_mut().chain([&mut self.tail]) {
            self.job.shared.discard_rows(pipeline);
        }
    }
}

impl std::fmt::Debug for Query {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Query")
    }
}

impl Query {
    /// A query of this server alone.
    pub fn local(plan: Plan, shared: Arc<SharedIndex>, start: Start) -> Box<Query> {
        let round = first_round(&plan, 0, Mode::Local);
        Query::new(plan.into(), shared, Mode::Local, round, start)
    }

    /// A query over all primaries of a cluster.
    pub fn of_cluster(plan: Plan, shared: Arc<SharedIndex>, start: Start) -> Box<Query> {
        let round = first_round(&plan, 0, Mode::Cluster);
        Query::new(plan.into(), shared, Mode::Cluster, round, start)
    }

    /// A query whose reply answers a question of [`Next::Ask`].
    ///
    /// # Errors
    /// The question is malformed, or was made for another plan.
    pub fn part(
        mut plan: Plan,
        shared: Arc<SharedIndex>,
        question: &[u8],
        start: Start,
    ) -> Result<Box<Query>> {
        let round = wire::read_question(question, &plan)?;
        plan.settings.returns_partial = false;
        Ok(Query::new(plan.into(), shared, Mode::Part, round, start))
    }

    fn new(
        plan: Arc<Plan>,
        shared: Arc<SharedIndex>,
        mode: Mode,
        round: Round,
        start: Start,
    ) -> Box<Query> {
        let paging = plan.paging().filter(|_| mode != Mode::Part);
        let mut query = Box::new(Query {
            tail: Pipeline::new(&plan.tail, Role::default()),
            reply: Reply::new(start, paging.map(|paging| paging.count)),
            job: Job {
                plan,
                round: Arc::new(round),
                shared,
            },
            mode,
            stage: Stage::Asking,
            admission: Admission::default(),
            attempts: 1,
            answers: Vec::new(),
            slots: None,
            sum: Partial::default(),
            merge: None,
            merged: 0,
            first_rank: None,
            last_rank: None,
            bounded_rows: 0,
            fused: BTreeMap::new(),
            cursor: None,
            reservation: None,
        });
        query.begin_round();
        query
    }

    fn begin_round(&mut self) {
        let job = &self.job;
        self.sum = Partial::default();
        if job.round.aim == Aim::Statistics {
            self.sum.statistics = Statistics::new(&job.leg().filter, None);
        }
        let merges = match self.mode {
            Mode::Local => matches!(job.steps().last(), Some(Step::Group(_))),
            Mode::Part => false,
            Mode::Cluster => true,
        };
        let role = Role {
            merges,
            starts_at_page: job.round.first.is_some(),
            ..Role::default()
        };
        self.merge = merges.then(|| Pipeline::new(job.leg().merge(), role));
        self.merged = 0;
        self.reply.rounds += 1;
        self.stage = match self.mode {
            Mode::Cluster => Stage::Asking,
            mode => Stage::Passing(Pass::new(job.clone(), merges || mode == Mode::Part)),
        };
    }

    pub(super) fn plan(&self) -> &Plan {
        &self.job.plan
    }

    /// Prepares a cursor for its next `count` rows, or for as many as the last time.
    pub(super) fn resume(&mut self, start: Start, count: Option<usize>) {
        self.reply = Reply::new(start, count.or(self.reply.room));
    }

    /// Ends a read of a cursor, once the pass has taken all that it needs from the read view.
    fn end_read(&mut self, budget: &mut Budget) -> Result<Option<Next>> {
        if let Stage::Passing(pass) = &mut self.stage
            && !pass.leave_view(budget)?
        {
            return Ok(None);
        }
        Ok(Some(Next::Finish))
    }

    /// Begins again with a view that keeps all originals.
    fn begin_again(&mut self) {
        debug_assert!(self.cursor.is_none(), "no row is given twice");
        let Job {
            plan,
            round,
            shared,
        } = self.job.clone();
        let round = match self.mode {
            Mode::Part => Round::clone(&round),
            mode => first_round(&plan, 0, mode),
        };
        let mut again = Query::new(plan, shared, self.mode, round, self.reply.start);
        again.admission = Admission::keeping_all(std::mem::take(&mut self.admission.likely_keys));
        again.attempts += self.attempts;
        *self = *again;
    }

    /// True while it waits for other nodes.
    pub fn is_asking(&self) -> bool {
        match &self.stage {
            Stage::Completing(strays) => strays.questions_left > 0,
            stage => matches!(stage, Stage::Asking),
        }
    }

    /// True once it has needed the shards more often than for the early and the late values of a few rows.
    pub fn is_long(&self) -> bool {
        self.reply.tasks > 2
    }

    /// Memory of its plan and its rows in bytes.
    pub(super) fn bytes(&self) -> usize {
        let in_pass = match &self.stage {
            Stage::Passing(pass) => pass.bytes(),
            _ => 0,
        };
        in_pass
            + self.merge.as_ref().map_or(0, |merge| merge.bytes)
            + self.tail.bytes
            + self.job.plan.bytes()
            + self.job.round.statistics.bytes()
            + self.answers.iter().map(wire::Rows::bytes).sum::<usize>()
    }

    /// Takes a task back after its step.
    pub fn put_task(&mut self, task: ShardWork) {
        if let Err(error) = task
            .result
            .and_then(|readiness| self.admission.note(readiness))
        {
            self.fail(error);
        }
        match (task.work, &mut self.stage) {
            (Work::Load(batch), Stage::Passing(pass)) => pass.batch.add(batch),
            (Work::Load(batch), _) if batch.demand.columns == Columns::Late => self
                .admission
                .likely_keys
                .extend(batch.rows().map(|row| row.key.clone())),
            _ => {}
        }
    }

    /// Takes the answers to its question, in a cluster where this many slots are `owned`.
    ///
    /// # Errors
    /// They disagree on the slots, or one is malformed. It then asks again.
    pub fn take_answers(&mut self, answers: &[&[u8]], owned: usize) -> Result {
        let answers: Vec<_> = answers
            .iter()
            .copied()
            .map(wire::read_answer)
            .collect::<Result<_>>()?;
        if let Stage::Completing(strays) = &mut self.stage {
            return strays.take_answers(answers, &mut self.sum);
        }
        let mut covered = IdSet::default();
        answers
            .iter()
            .for_each(|answer| covered.unite(&answer.slots));
        let has_overlap = covered.len() < answers.iter().map(|answer| answer.slots.len()).sum();
        let has_gap = covered.len() < owned;
        if has_overlap || has_gap && !self.job.finds_documents() {
            return Err(SLOTS_MOVE.into());
        }
        for answer in answers {
            self.sum.add(answer.partial);
            self.answers.push(answer.rows);
        }
        self.stage = match has_gap {
            true => Stage::Completing(Strays::new(&self.job, &covered, owned).into()),
            false => Stage::Merging,
        };
        Ok(())
    }

    /// True if it has failed as its index or the slots have changed, so that the same command may succeed now.
    pub fn is_outdated(&self) -> bool {
        self.cursor.is_none()
            && matches!(&self.stage, Stage::Failed(Error(line)) if [super::DROPPED, SLOTS_MOVE].contains(&&line[..]))
    }

    /// Ends it with an error.
    pub fn fail(&mut self, error: Error) {
        self.stage = Stage::Failed(error);
    }

    /// True if it is about to ask other nodes, but `name` has another definition by now. They would refuse its plan.
    pub fn needs_new_plan(&self, catalog: &Catalog, name: &[u8]) -> bool {
        let planned = &self.job.plan.index;
        self.cursor.is_none()
            && self.is_asking()
            && catalog.find(name).is_none_or(|index| {
                !Arc::ptr_eq(index, planned) && index.definition != planned.definition
            })
    }

    /// The time from which its timeout counts.
    pub fn began_mut(&mut self) -> &mut Duration {
        &mut self.reply.start.steady
    }

    /// True if its time is over.
    pub fn is_late(&self, now: Duration) -> bool {
        self.job.plan.settings.timeout_ms > 0
            && now.saturating_sub(self.reply.start.steady)
                > Duration::from_millis(self.job.plan.settings.timeout_ms)
    }

    /// Works until it needs something, or the budget is spent.
    pub fn advance(&mut self, scene: &Scene<'_>, budget: &mut Budget) -> Next {
        let mut scene = *scene;
        if scene.access.patience == Patience::Transaction {
            scene.now = self.reply.start.now;
        }
        if matches!(&self.stage, Stage::Failed(Error(line)) if line == NOT_KEPT) {
            if self.attempts < MAX_ATTEMPTS {
                self.begin_again()
            } else {
                self.fail(TOO_MANY_CHANGES.into())
            }
        }
        self.reply.steps += 1;
        // A short query that has only waited for its turn is answered, as that takes no longer than an error.
        if self.reply.steps > UNTIMED_STEPS && self.is_late(scene.steady) {
            self.time_out();
        }
        let plan = self.job.plan.clone();
        loop {
            match self.advance_once(&plan, &scene, budget) {
                Ok(None) if !budget.is_spent() => {}
                Ok(Some(Next::Finish)) => return Next::Finish,
                Ok(Some(Next::ShardWork(task))) if self.reply.tasks == 1 => {
                    return Next::ShardWork(task);
                }
                Ok(next) => {
                    self.admission.expect_changes();
                    return next.unwrap_or(Next::Again);
                }
                Err(error) => self.fail(error),
            }
        }
    }

    fn time_out(&mut self) {
        let Stage::Passing(pass) = &mut self.stage else {
            return;
        };
        if self.job.plan.settings.returns_partial {
            pass.cut_short();
            self.reply.is_cut_short = true;
        } else if self.admission.is_early {
            self.fail(Error(format!(
                "{TIMEOUT}: the index is still being built, see percent_indexed in FT.INFO"
            )));
        } else {
            self.fail(TIMEOUT.into());
        }
    }

    /// Moves the row that is nearest to the reply, so that no queue grows. Returns None if it can go on.
    fn advance_once(
        &mut self,
        plan: &Plan,
        scene: &Scene<'_>,
        budget: &mut Budget,
    ) -> Result<Option<Next>> {
        let leg = &plan.legs[self.job.round.leg];
        let ask = |round: &Round| {
            Ok(Some(Next::Ask {
                question: wire::question(round, plan),
                asks_all: round.aim == Aim::Strays
                    || matches!(plan.output, Output::Tags(_) | Output::Spelling(_)),
            }))
        };
        match &self.stage {
            Stage::Failed(_) | Stage::Ended => return Ok(Some(Next::Finish)),
            Stage::Asking => return ask(&self.job.round),
            Stage::Completing(strays) if strays.questions_left > 0 => return ask(&strays.round),
            _ if self.reply.room_left() == Some(0) => return self.end_read(budget),
            _ => {}
        }
        if let Some(row) = self.reply.unfinished.take().or_else(|| self.tail.pop()) {
            self.reply.add(plan, row, budget);
        } else if let Some(row) = self.merge.as_mut().and_then(Pipeline::pop) {
            self.take_merged(row, plan, leg, budget)?;
        } else if let Some(mut row) = self.sum.rows.pop_front() {
            match &mut self.merge {
                Some(merge) => merge.push(leg.merge(), &mut row, budget)?,
                None => self.take_merged(row, plan, leg, budget)?,
            }
        } else if let Some(rows) = self.answers.last_mut() {
            match rows.next(leg.width(), budget)? {
                Some(row) => self.sum.rows.push_back(row),
                None => _ = self.answers.pop(),
            }
        } else {
            return self.find_rows(plan, leg, scene, budget);
        }
        check_size(self.reply.body.len()).map(|()| None)
    }

    /// Works on the source of further rows, as all queues are empty.
    fn find_rows(
        &mut self,
        plan: &Plan,
        leg: &Leg,
        scene: &Scene<'_>,
        budget: &mut Budget,
    ) -> Result<Option<Next>> {
        match &mut self.stage {
            Stage::Passing(pass) => {
                let progress =
                    pass.advance(&mut self.admission, scene, self.reply.room_left(), budget)?;
                // The slots have changed since the query was planned, so another node has some of its keys.
                if self.mode == Mode::Local
                    && pass
                        .slots
                        .as_ref()
                        .is_some_and(|slots| !slots.are_all_stable())
                {
                    return Err(SLOTS_MOVE.into());
                }
                self.sum.total = pass.result.total;
                self.sum.best_score = pass.result.best_score;
                std::mem::swap(&mut self.sum.rows, &mut pass.result.rows);
                match progress {
                    Progress::Made => {}
                    Progress::ShardWork(task) => {
                        self.reply.tasks += 1;
                        return Ok(Some(Next::ShardWork(task)));
                    }
                    Progress::Yield => return Ok(Some(Next::Again)),
                    Progress::Pause => return Ok(Some(Next::Pause)),
                    Progress::Done => {
                        debug_assert!(self.sum.rows.is_empty());
                        self.sum = std::mem::take(&mut pass.result);
                        self.slots = pass.slots.take();
                        self.stage = Stage::Merging;
                    }
                }
            }
            Stage::Completing(strays) => {
                if !strays.advance(&self.job, &mut self.sum, budget)? {
                    self.stage = Stage::Merging;
                }
            }
            Stage::Merging => self.flush_merge(plan, leg, budget)?,
            Stage::Ending => match self.fused.pop_first() {
                Some((_, mut row)) => self.tail.push(&plan.tail, &mut row, budget)?,
                None if self.tail.flush_one(&plan.tail, budget)? => {}
                None => self.stage = Stage::Ended,
            },
            Stage::Asking | Stage::Ended | Stage::Failed(_) => {
                unreachable!("these need the caller")
            }
        }
        Ok(None)
    }

    fn flush_merge(&mut self, plan: &Plan, leg: &Leg, budget: &mut Budget) -> Result {
        if let Some(merge) = &mut self.merge {
            if self.job.round.last.is_some() && merge.reached(0) < self.bounded_rows {
                let row_bytes = merge.bytes.checked_div(merge.reached(0) as usize);
                self.repeat_page(leg, row_bytes.unwrap_or(4096));
                return Ok(());
            }
            if merge.flush_one(leg.merge(), budget)? {
                return Ok(());
            }
        }
        self.end_round(plan, leg);
        Ok(())
    }

    /// Rows have left the bounds of the page. They may still belong to it, as each write changes a rank, so the
    /// round is repeated without bounds. Where that takes too much memory, later rows fill the page.
    fn repeat_page(&mut self, leg: &Leg, row_bytes: usize) {
        let affordable = EARLIER_BYTES / row_bytes.max(1);
        let round = Arc::make_mut(&mut self.job.round);
        round.last = None;
        if leg
            .preselection()
            .is_some_and(|sort| sort.offset <= affordable)
        {
            round.first = None;
        }
        self.begin_round();
    }

    fn take_merged(&mut self, mut row: Row, plan: &Plan, leg: &Leg, budget: &mut Budget) -> Result {
        budget.spend(100);
        self.merged += 1;
        if self.mode == Mode::Part {
            budget.spend(row.size() / 4);
            wire::write_row(&row, &mut self.reply.body);
            return Ok(());
        }
        if let Some(sort) = leg
            .preselection()
            .filter(|_| self.job.round.aim == Aim::Bounds)
        {
            self.first_rank.get_or_insert_with(|| sort.rank(&row));
            self.last_rank = Some(sort.rank(&row));
            return Ok(());
        }
        if leg.ranking.scorer == Scorer::Bm25Norm && self.sum.best_score > 0.0 {
            for pair in row.values.iter_mut().zip(&leg.loads) {
                if let (Value::Number(score), Load::Score) = pair {
                    *score /= self.sum.best_score;
                }
            }
        }
        let Output::Fused(fusion) = &plan.output else {
            return self.tail.push(&plan.tail, &mut row, budget);
        };
        let earlier = self.fused.remove(&row.key);
        fusion.add(self.job.round.leg, self.merged, &mut row, earlier);
        self.fused.insert(row.key.clone(), row);
        Ok(())
    }

    fn end_round(&mut self, plan: &Plan, leg: &Leg) {
        let round = Arc::make_mut(&mut self.job.round);
        match round.aim {
            _ if self.mode == Mode::Part => return self.stage = Stage::Ended,
            Aim::Statistics => {
                round.statistics = std::mem::take(&mut self.sum.statistics);
                round.aim = aim_after_statistics(leg, self.mode);
            }
            Aim::Bounds if self.first_rank.is_some() => {
                self.bounded_rows = self.merged;
                round.first = self.first_rank.take();
                round.last = self.last_rank.take();
                round.aim = Aim::Rows;
            }
            _ if round.leg + 1 < plan.legs.len() => {
                *round = first_round(plan, round.leg + 1, self.mode)
            }
            _ => return self.stage = Stage::Ending,
        }
        self.begin_round();
    }

    /// Number of results before the last LIMIT.
    fn total(&self) -> u64 {
        let Plan { tail, legs, .. } = self.plan();
        match tail
            .iter()
            .rposition(|step| !matches!(step, Step::Apply { .. }))
        {
            // As in Redis, the empty end of a cursor counts nothing.
            _ if self.cursor.is_some() && self.reply.body.is_empty() => 0,
            Some(last) if !matches!(tail[last], Step::Sort(_)) => self.tail.reached(last + 1),
            Some(0) => self.tail.reached(0) + self.sum.unlisted,
            Some(last) => self.tail.reached(last),
            None if legs[0].is_cut => self.tail.reached(0),
            None => self.sum.total,
        }
    }

    /// The slots for which the answer to another node stands.
    fn answered_slots(&self) -> Option<&IdSet> {
        let slots = self.slots.as_ref()?;
        Some(match self.job.round.aim {
            Aim::Strays => &slots.vouched,
            _ if self.job.finds_documents() => &slots.stable,
            _ => &slots.served,
        })
    }

    /// Appends the reply to `out`. A cursor with further rows waits in `cursors`.
    pub fn finish(mut self: Box<Self>, cursors: &Cursors, now: Duration, out: &mut Vec<u8>) {
        let (mut writer, plan) = (
            ReplyWriter::new(out, self.reply.start.protocol),
            self.job.plan.clone(),
        );
        match (&self.stage, &plan.output) {
            (Stage::Failed(Error(line)), _) => writer.error(line),
            _ if self.mode == Mode::Part => {
                writer.array(1);
                writer.bulk(&wire::answer(
                    &self.sum,
                    self.answered_slots().unwrap_or(&IdSet::default()),
                    &self.reply.body,
                ));
            }
            (_, Output::Info) => {
                self.sum
                    .report
                    .take()
                    .unwrap_or_default()
                    .write(&plan.index, cursors, &mut writer)
            }
            (stage, Output::Rows(Some(paging))) => {
                let (start, has_ended) = (writer.position(), matches!(stage, Stage::Ended));
                writer.array(2);
                self.reply.write(&plan, self.total(), now, &mut writer);
                self.reply.body = Vec::new();
                match if has_ended {
                    Ok(0)
                } else {
                    // Without a read view, writes copy nothing while the cursor is idle.
                    self.admission = Admission::default();
                    cursors.park(self, now + Duration::from_millis(paging.idle_ms))
                } {
                    Ok(id) => writer.integer(id as i64),
                    Err(Error(line)) => {
                        writer.truncate(start);
                        writer.error(&line);
                    }
                }
            }
            _ => self.reply.write(&plan, self.total(), now, &mut writer),
        }
    }
}

fn first_round(plan: &Plan, leg: usize, mode: Mode) -> Round {
    let aim = if plan.legs[leg].needs_statistics {
        Aim::Statistics
    } else {
        aim_after_statistics(&plan.legs[leg], mode)
    };
    Round {
        leg,
        aim,
        ..Round::default()
    }
}

fn aim_after_statistics(leg: &Leg, mode: Mode) -> Aim {
    if mode == Mode::Cluster
        && leg
            .preselection()
            .is_some_and(|it| it.offset >= DEEP_OFFSET)
    {
        Aim::Bounds
    } else {
        Aim::Rows
    }
}
