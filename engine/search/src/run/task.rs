//! A task: one round in some stores. It travels to their data for each step, and back with its results.

use data::ordered::OrderedMap;
use std::collections::VecDeque;
use std::sync::Arc;

use data::time::UnixMillis;

use super::scan::{Collector, Position, Scan};
use super::{Aim, Fetch, Partial, Readiness, Round, Slots, Source};
use crate::document::Document;
use crate::error::Result;
use crate::expression::Value;
use crate::filter::{Counting, Statistics};
use crate::index::Part;
use crate::pipeline::{Pipeline, Role, Row};
use crate::plan::{Output, Plan};
use crate::{Budget, Error};

const STARVED: &str = "OOM The index is incomplete, as memory is full. Raise maxmemory, delete keys, or drop an index";
const DROPPED: &str = "The index was dropped while the query was running";

/// Some of a query's work.
pub struct Task {
    plan: Arc<Plan>,
    round: Arc<Round>,
    /// Number of all stores.
    all_stores: u16,
    /// The stores that are left, the next one last.
    stores: Vec<u16>,
    /// A store of the task, even if none is left.
    home: u16,
    /// The progress in the next store.
    position: Position,
    counting: Counting,
    /// The generation of that store after the last step.
    generation: Option<u64>,
    pipeline: Pipeline,
    /// Rows that lack the values of their documents, with the time at which they were chosen.
    fetching: VecDeque<(Row, Fetch, UnixMillis)>,
    /// The slots in its last step.
    pub(super) slots: Option<Arc<Slots>>,
    pub(super) result: Partial,
    pub(super) state: State,
}

#[derive(PartialEq)]
pub(super) enum State {
    Running,
    /// The index is still being built.
    Early,
    /// It waits for the disk.
    Waiting,
    Done,
    Failed(Error),
}

impl std::fmt::Debug for Task {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Task({:?})", self.stores)
    }
}

impl Task {
    pub(super) fn new(
        plan: Arc<Plan>,
        round: Arc<Round>,
        all_stores: u16,
        stores: Vec<u16>,
    ) -> Box<Task> {
        let role = Role {
            merges: false,
            is_partial: true,
            starts_at_page: round.first.is_some(),
        };
        let pipeline = Pipeline::new(&plan.legs[round.leg].steps, role);
        Box::new(Task {
            plan,
            round,
            all_stores,
            home: stores.last().copied().unwrap_or(0),
            stores,
            position: Position::default(),
            counting: Counting::default(),
            generation: None,
            pipeline,
            fetching: VecDeque::new(),
            slots: None,
            result: Partial::default(),
            state: State::Running,
        })
    }

    /// Divides the task so that the stores of each part have one holder, and passes the parts to `send`.
    pub fn divide<H: Ord>(
        mut self: Box<Self>,
        holder: impl Fn(u16) -> H,
        mut send: impl FnMut(H, Box<Task>),
    ) {
        let (own, mut others) = (
            holder(self.stores.last().copied().unwrap_or(self.home)),
            OrderedMap::<H, Vec<u16>>::new(),
        );
        for store in self.stores.extract_if(.., |it| holder(*it) != own) {
            others.entry(holder(store)).or_default().push(store);
        }
        for (holder, stores) in others {
            send(
                holder,
                Task::new(
                    self.plan.clone(),
                    self.round.clone(),
                    self.all_stores,
                    stores,
                ),
            );
        }
        send(own, self);
    }

    /// Lets it pass on what it has found, without looking further.
    pub(super) fn cut_short(&mut self) {
        self.stores.clear();
        self.fetching.clear();
    }

    /// Works until the budget is spent. `source` must have all its stores.
    pub fn step(&mut self, source: &mut dyn Source, budget: &mut Budget) {
        self.slots = source.slots().cloned();
        self.state = self.work(source, budget).unwrap_or_else(State::Failed);
        self.generation = self.next_generation(source);
    }

    fn next_generation(&self, source: &dyn Source) -> Option<u64> {
        Some(source.store(*self.stores.last()?).generation)
    }

    fn work(&mut self, source: &mut dyn Source, budget: &mut Budget) -> Result<State> {
        let plan = self.plan.clone();
        let (serial, steps) = (plan.index.serial, &plan.legs[self.round.leg].steps);
        if !self.take_fetched(budget)? {
            return Ok(if budget.is_spent() {
                State::Running
            } else {
                State::Waiting
            });
        }
        if self
            .generation
            .zip(self.next_generation(source))
            .is_some_and(|it| it.0 != it.1)
        {
            return Err(DROPPED.into());
        }
        let mut checked = std::ptr::null();
        for store in &self.stores {
            // The stores of a shard usually share one definition.
            let found = source
                .store(*store)
                .catalog()
                .get(serial)
                .filter(|it| Arc::as_ptr(it) == checked || it.continues(&plan.index));
            checked = Arc::as_ptr(found.ok_or(DROPPED)?);
            match (source.catch_up(*store, serial, budget), &plan.output) {
                (readiness, Output::Info) => self.result.report.get_or_insert_default().count(
                    source.store(*store),
                    serial,
                    readiness,
                ),
                (Readiness::Ready, _) => {}
                (Readiness::Starved(_), _) => return Err(STARVED.into()),
                (Readiness::Behind(_), _) => return Ok(State::Early),
                (Readiness::Waiting(_), _) => return Ok(State::Waiting),
            }
        }
        match (&plan.output, self.round.aim) {
            (Output::Info, _) => return Ok(State::Done),
            (_, Aim::Statistics) => self.count(source, budget),
            (Output::Tags(field), _) => self.list_tags(*field, source, budget)?,
            _ => self.scan(source, budget)?,
        }
        loop {
            self.result
                .rows
                .extend(std::iter::from_fn(|| self.pipeline.pop()));
            if budget.is_spent() || !self.stores.is_empty() || !self.fetching.is_empty() {
                return Ok(State::Running);
            }
            if !self.pipeline.flush_one(steps, budget)? {
                return Ok(State::Done);
            }
        }
    }

    /// Completes the rows whose documents have arrived. Returns true if none is left.
    fn take_fetched(&mut self, budget: &mut Budget) -> Result<bool> {
        let mut collector = Collector::new(
            &self.plan,
            &self.round,
            &mut self.pipeline,
            &mut self.result,
        );
        while !budget.is_spent()
            && let Some((row, fetch, now)) = self.fetching.front_mut()
            && let Some(value) = fetch.take()
        {
            collector.complete(row, Document::of(value?.as_ref(), *now), budget)?;
            self.fetching.pop_front();
        }
        Ok(self.fetching.is_empty())
    }

    fn count(&mut self, source: &mut dyn Source, budget: &mut Budget) {
        let filter = &self.plan.legs[self.round.leg].filter;
        self.result.statistics = Statistics::new(filter, Some(source.stamp()));
        while let Some(part) = next_part(&mut self.stores, &self.plan, source, budget)
            && self
                .result
                .statistics
                .count(filter, part, &mut self.counting, budget)
        {
            self.stores.pop();
            self.counting = Counting::default();
        }
    }

    fn list_tags(&mut self, field: usize, source: &dyn Source, budget: &mut Budget) -> Result {
        while let Some(part) = next_part(&mut self.stores, &self.plan, source, budget) {
            let tags = &part.dictionary(Some(field)).terms;
            let next = tags.ids().next(self.position.id);
            self.position.id = next.map_or(0, |it| it + 1);
            match next.map(|id| vec![Value::Text(tags.get(id).into())]) {
                Some(values) => self.pipeline.push(
                    &self.plan.legs[0].steps,
                    &mut Row {
                        values,
                        ..Row::default()
                    },
                    budget,
                )?,
                None => _ = self.stores.pop(),
            }
        }
        Ok(())
    }

    fn scan(&mut self, source: &mut dyn Source, budget: &mut Budget) -> Result {
        let collector = Collector::new(
            &self.plan,
            &self.round,
            &mut self.pipeline,
            &mut self.result,
        );
        let mut scan = Scan::new(collector, source, self.all_stores);
        while let Some(part) = next_part(&mut self.stores, &self.plan, source, budget)
            && scan.search(part, &mut self.position, budget)?
        {
            self.stores.pop();
            self.position = Position::default();
        }
        for row in scan.finish()? {
            let fetch = source.fetch(&row.key);
            self.fetching.push_back((row, fetch, source.now()));
        }
        Ok(())
    }
}

/// The index in the next store that has documents. None if the step has to end.
fn next_part<'a>(
    stores: &mut Vec<u16>,
    plan: &Plan,
    source: &'a dyn Source,
    budget: &Budget,
) -> Option<&'a Part> {
    loop {
        match source
            .store(*stores.last().filter(|_| !budget.is_spent())?)
            .part(plan.index.serial)
        {
            Some(part) => return Some(part),
            None => _ = stores.pop(),
        }
    }
}
