//! The coordinator of a query: begins its rounds, merges their results, and makes the reply. It works in
//! steps, too.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use data::resp::reply::{Protocol, ReplyWriter};

use super::reply::Reply;
use super::task::{State, Task};
use super::{Aim, Cursors, Partial, Round, Slots, wire};
use crate::Budget;
use crate::error::{Error, Result};
use crate::expression::Value;
use crate::filter::{Scorer, Statistics};
use crate::pipeline::{Load, Pipeline, Role, Row, Step, check_size};
use crate::plan::{Leg, Output, Plan};
use crate::schema::Catalog;

/// From this offset on, the bounds of a page are found first.
const DEEP_OFFSET: usize = 64;
/// Most bytes of the rows before a page that are loaded, if the page has changed since its bounds were found.
const EARLIER_BYTES: usize = 32 << 20;
pub(super) const TIMEOUT: &str = "Timeout limit was reached";
pub(super) const SLOTS_MOVE: &str = "TRYAGAIN Slots are moving, so the answer might be incomplete. redis-cli --cluster fix ends an interrupted move";

/// What a query needs next.
#[derive(Debug, PartialEq, Eq)]
pub enum Next {
    /// Another call of [`Query::advance`].
    Again,
    /// One step of each of [`Query::take_tasks`].
    Steps,
    /// Another call after a short while, as all its tasks wait for a disk.
    Pause,
    /// The answers of all primaries to this question, for [`Query::take_answers`].
    Ask(Vec<u8>),
    /// [`Query::finish`].
    Finish,
}

#[derive(Clone, Copy, PartialEq)]
enum Mode {
    /// It reads all stores of this server.
    Local,
    /// The same, but only for one round of another node's query.
    Part,
    /// It asks the nodes of a cluster.
    Cluster,
}

enum Stage {
    Asking,
    /// Tasks run, or their rows are being merged.
    Collecting,
    /// All rounds have ended.
    Ending,
    Ended,
    Failed(Error),
}

/// A command that reads an index, from its plan to its reply.
pub struct Query {
    /// Its plan.
    pub plan: Arc<Plan>,
    mode: Mode,
    stores: u16,
    stage: Stage,
    round: Arc<Round>,
    #[expect(clippy::vec_box, reason = "each task travels to its shard in its box")]
    tasks: Vec<Box<Task>>,
    /// The answers of nodes whose rows are not read yet.
    answers: Vec<wire::Rows>,
    /// The slots that all its steps must see. By default, those of the first.
    pub slots: Option<Arc<Slots>>,
    sum: Partial,
    merge: Pipeline,
    /// The ranks of the first and the last row that the merge has given.
    bounds: (Option<Vec<u8>>, Option<Vec<u8>>),
    /// Number of the rows that were within the bounds of this round, when those were found.
    bounded_rows: u64,
    /// The rows of FT.HYBRID by their keys.
    fused: BTreeMap<Vec<u8>, Row>,
    tail: Pipeline,
    pub(super) reply: Reply,
    pub(super) cursor: Option<u64>,
}

impl std::fmt::Debug for Query {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Query")
    }
}

impl Query {
    /// A query over the stores with numbers below `stores`. All its times come from one steady clock.
    pub fn local(plan: Plan, stores: u16, protocol: Protocol, now: Duration) -> Box<Query> {
        let round = first_round(&plan, 0);
        Query::new(plan, (Mode::Local, stores), round, protocol, now)
    }

    /// A query over all primaries of a cluster.
    pub fn of_cluster(plan: Plan, protocol: Protocol, now: Duration) -> Box<Query> {
        let round = first_round(&plan, 0);
        Query::new(plan, (Mode::Cluster, 0), round, protocol, now)
    }

    /// A query whose reply answers a question of [`Next::Ask`].
    ///
    /// # Errors
    /// The question is malformed, or was made for another plan.
    pub fn part(mut plan: Plan, stores: u16, question: &[u8], now: Duration) -> Result<Box<Query>> {
        let round = wire::read_question(question, &plan)?;
        plan.settings.returns_partial = false;
        Ok(Query::new(
            plan,
            (Mode::Part, stores),
            round,
            Protocol::Resp2,
            now,
        ))
    }

    fn new(
        plan: Plan,
        (mode, stores): (Mode, u16),
        round: Round,
        protocol: Protocol,
        now: Duration,
    ) -> Box<Query> {
        let room = plan
            .paging()
            .filter(|_| mode != Mode::Part)
            .map_or(usize::MAX, |it| it.count);
        let mut query = Box::new(Query {
            tail: Pipeline::new(&plan.tail, Role::default()),
            reply: Reply::new(protocol, room, now),
            plan: Arc::new(plan),
            mode,
            stores,
            stage: Stage::Collecting,
            round: Arc::new(round),
            tasks: Vec::new(),
            answers: Vec::new(),
            slots: None,
            sum: Partial::default(),
            merge: Pipeline::default(),
            bounds: (None, None),
            bounded_rows: 0,
            fused: BTreeMap::new(),
            cursor: None,
        });
        query.begin_round();
        query
    }

    fn begin_round(&mut self) {
        let leg = &self.plan.legs[self.round.leg];
        self.sum = Partial::default();
        if self.round.aim == Aim::Statistics {
            self.sum.statistics = Statistics::new(&leg.filter, None);
        }
        self.merge = Pipeline::new(
            leg.merge(),
            Role {
                merges: true,
                is_partial: self.mode == Mode::Part,
                starts_at_page: self.round.first.is_some(),
            },
        );
        self.reply.rounds += 1;
        match self.mode {
            Mode::Cluster => self.stage = Stage::Asking,
            Mode::Local | Mode::Part => self.tasks.push(Task::new(
                self.plan.clone(),
                self.round.clone(),
                self.stores,
                (0..self.stores).rev().collect(),
            )),
        }
    }

    /// True while it waits for other nodes.
    pub fn is_asking(&self) -> bool {
        matches!(self.stage, Stage::Asking)
    }

    /// True once one of its rounds has needed several steps.
    pub fn is_long(&self) -> bool {
        self.reply.steps > self.reply.rounds
    }

    /// Memory of its rows in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.merge.bytes
            + self.tail.bytes
            + self.answers.iter().map(wire::Rows::bytes).sum::<usize>()
    }

    /// The tasks for the next steps. All have to [return](Query::put_task) before it advances again.
    pub fn take_tasks(&mut self) -> Vec<Box<Task>> {
        self.reply.steps += 1;
        std::mem::take(&mut self.tasks)
    }

    /// Takes a task back after its step.
    pub fn put_task(&mut self, mut task: Box<Task>) {
        self.sum.add(std::mem::take(&mut task.result));
        if let Some(slots) = task.slots.take()
            && (self
                .slots
                .get_or_insert_with(|| slots.clone())
                .served
                .words()
                != slots.served.words()
                || slots.is_open)
            && !matches!(self.plan.output, Output::Info)
        {
            self.fail(SLOTS_MOVE.into());
        }
        match &task.state {
            State::Failed(error) => self.fail(error.clone()),
            State::Done => {}
            State::Running | State::Early | State::Waiting => self.tasks.push(task),
        }
    }

    /// Takes the answers to its question. Together they must cover `slots` slots, and none twice.
    ///
    /// # Errors
    /// They don't, or one is malformed. It then asks again.
    pub fn take_answers(&mut self, answers: &[&[u8]], slots: usize) -> Result {
        for (partial, rows) in wire::read_answers(answers, slots)? {
            self.sum.add(partial);
            self.answers.push(rows);
        }
        self.stage = Stage::Collecting;
        Ok(())
    }

    /// Ends it with an error.
    pub fn fail(&mut self, error: Error) {
        self.stage = Stage::Failed(error);
    }

    /// True if its index still has the same fields in this catalog.
    pub fn fits(&self, catalog: &Catalog) -> bool {
        let planned = &self.plan.index;
        catalog.get(planned.serial).is_some_and(|index| {
            index.continues(planned)
                && index.definition.fields.len() == planned.definition.fields.len()
        })
    }

    /// True if its time is over.
    pub fn is_late(&self, now: Duration) -> bool {
        self.plan.settings.timeout_ms > 0
            && now.saturating_sub(self.reply.began)
                > Duration::from_millis(self.plan.settings.timeout_ms)
    }

    /// Works until it needs something, or the budget is spent.
    pub fn advance(&mut self, now: Duration, budget: &mut Budget) -> Next {
        if self.is_long() && self.is_late(now) && !self.tasks.is_empty() {
            self.time_out();
        }
        let plan = self.plan.clone();
        loop {
            match self.advance_once(&plan, budget) {
                Ok(Next::Again) if !budget.is_spent() => {}
                Ok(next) => return next,
                Err(error) => self.fail(error),
            }
        }
    }

    fn time_out(&mut self) {
        match self.tasks.iter().any(|it| it.state == State::Early) {
            _ if self.plan.settings.returns_partial => {
                self.tasks.iter_mut().for_each(|it| it.cut_short());
                self.reply.is_cut_short = true;
            }
            true => self.fail(Error(format!(
                "{TIMEOUT}: the index is still being built, see percent_indexed in FT.INFO"
            ))),
            false => self.fail(TIMEOUT.into()),
        }
    }

    /// Moves the row that is nearest to the reply, so that no queue grows.
    fn advance_once(&mut self, plan: &Plan, budget: &mut Budget) -> Result<Next> {
        let leg = &plan.legs[self.round.leg];
        match self.stage {
            Stage::Failed(_) | Stage::Ended => return Ok(Next::Finish),
            Stage::Asking => return Ok(Next::Ask(wire::question(&self.round, plan))),
            _ if self.reply.is_full() => return Ok(Next::Finish),
            Stage::Collecting | Stage::Ending => {}
        }
        if let Some(row) = self.tail.pop() {
            self.reply.add(plan, &row, budget);
        } else if let Stage::Ending = self.stage {
            match self.fused.pop_first() {
                Some((_, mut row)) => self.tail.push(&plan.tail, &mut row, budget)?,
                None if self.tail.flush_one(&plan.tail, budget)? => {}
                None => self.stage = Stage::Ended,
            }
        } else if let Some(row) = self.merge.pop() {
            self.take_merged(row, plan, leg, budget)?;
        } else if let Some(mut row) = self.sum.rows.pop_front() {
            self.merge.push(leg.merge(), &mut row, budget)?;
        } else if let Some(rows) = self.answers.last_mut() {
            match rows.next(leg.width(), budget)? {
                Some(row) => self.sum.rows.push_back(row),
                None => _ = self.answers.pop(),
            }
        } else if !self.tasks.is_empty() {
            if self.tasks.iter().any(|it| it.state != State::Waiting) {
                return Ok(Next::Steps);
            }
            self.tasks
                .iter_mut()
                .for_each(|it| it.state = State::Running);
            return Ok(Next::Pause);
        } else if self.round.last.is_some() && self.merge.reached(0) < self.bounded_rows {
            self.repeat_page(leg);
        } else if !self.merge.flush_one(leg.merge(), budget)? {
            self.end_round(plan, leg);
        }
        check_size(self.reply.body.len()).map(|()| Next::Again)
    }

    /// Rows have left the bounds of the page. They may still belong to it, as each write changes a rank, so the
    /// round is repeated without bounds. Where that takes too much memory, later rows fill the page.
    fn repeat_page(&mut self, leg: &Leg) {
        let row_bytes = self.merge.bytes.checked_div(self.merge.reached(0) as usize);
        let affordable = EARLIER_BYTES / row_bytes.unwrap_or(4096).max(1);
        let round = Arc::make_mut(&mut self.round);
        round.last = None;
        if leg.preselection().is_some_and(|it| it.offset <= affordable) {
            round.first = None;
        }
        self.begin_round();
    }

    fn take_merged(&mut self, mut row: Row, plan: &Plan, leg: &Leg, budget: &mut Budget) -> Result {
        budget.spend(100);
        if self.mode == Mode::Part {
            budget.spend(row.size() / 4);
            wire::write_row(&row, &mut self.reply.body);
            return Ok(());
        }
        if let Some(sort) = leg.preselection().filter(|_| self.round.aim == Aim::Bounds) {
            self.bounds.0.get_or_insert_with(|| sort.rank(&row));
            self.bounds.1 = Some(sort.rank(&row));
            return Ok(());
        }
        if leg.scorer == Some(Scorer::Bm25Norm) && self.sum.best_score > 0.0 {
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
        fusion.add(self.round.leg, self.merge.reached(1), &mut row, earlier);
        self.fused.insert(row.key.clone(), row);
        Ok(())
    }

    fn end_round(&mut self, plan: &Plan, leg: &Leg) {
        let round = Arc::make_mut(&mut self.round);
        match round.aim {
            _ if self.mode == Mode::Part => return self.stage = Stage::Ended,
            Aim::Statistics => {
                (round.statistics, round.aim) = (
                    std::mem::take(&mut self.sum.statistics),
                    aim_after_statistics(leg),
                )
            }
            Aim::Bounds if self.bounds.0.is_some() => {
                self.bounded_rows = self.merge.reached(1);
                ((round.first, round.last), round.aim) =
                    (std::mem::take(&mut self.bounds), Aim::Rows)
            }
            _ if round.leg + 1 < plan.legs.len() => *round = first_round(plan, round.leg + 1),
            _ => return self.stage = Stage::Ending,
        }
        self.begin_round();
    }

    /// Number of results before the last LIMIT.
    fn total(&self) -> u64 {
        let (tail, counts) = (&self.plan.tail, |step: &Step| {
            !matches!(step, Step::Compute(_, _, Some(_)))
        });
        match tail.iter().rposition(counts) {
            Some(last) => self
                .tail
                .reached(last + usize::from(!matches!(tail[last], Step::Sort(_)))),
            None if self.plan.legs[0].is_cut => self.tail.reached(0),
            None => self.sum.total,
        }
    }

    /// Appends the reply to `out`. A cursor with further rows waits in `cursors`.
    pub fn finish(mut self: Box<Self>, cursors: &Cursors, now: Duration, out: &mut Vec<u8>) {
        let (mut writer, plan) = (
            ReplyWriter::new(out, self.reply.protocol),
            self.plan.clone(),
        );
        match (&self.stage, &plan.output) {
            (Stage::Failed(error), _) => writer.error(&error.0),
            _ if self.mode == Mode::Part => {
                writer.array(1);
                writer.bulk(&wire::answer(
                    &self.sum,
                    self.slots.as_deref(),
                    &self.reply.body,
                ));
            }
            (_, Output::Info) => {
                self.sum
                    .report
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
                    cursors.park(self, now + Duration::from_millis(paging.idle_ms))
                } {
                    Ok(id) => writer.integer(id as i64),
                    Err(error) => {
                        writer.truncate(start);
                        writer.error(&error.0);
                    }
                }
            }
            _ => self.reply.write(&plan, self.total(), now, &mut writer),
        }
    }
}

fn first_round(plan: &Plan, leg: usize) -> Round {
    let aim = if plan.legs[leg].needs_statistics {
        Aim::Statistics
    } else {
        aim_after_statistics(&plan.legs[leg])
    };
    Round {
        leg,
        aim,
        ..Round::default()
    }
}

fn aim_after_statistics(leg: &Leg) -> Aim {
    if leg
        .preselection()
        .is_some_and(|it| it.offset >= DEEP_OFFSET)
    {
        Aim::Bounds
    } else {
        Aim::Rows
    }
}
