//! The matches in slots that move key by key. No node answers for such a slot in the usual round, as a key could leave its
//! source after the target has answered, or arrive after the source has.
//!
//! Instead all primaries are asked twice for the bare rows of these slots, which are then made distinct. A key that the first
//! question has missed has reached its target before the second.

use std::collections::BTreeMap;

use data::ids::IdSet;
use data::key::slot::Slot;

use super::query::SLOTS_MOVE;
use super::scan::Collector;
use super::wire::{self, Answer};
use super::{Aim, Job, Partial, Round};
use crate::Budget;
use crate::error::Result;
use crate::pipeline::{Pipeline, Role, Row, check_size};

pub(super) struct Strays {
    pub round: Round,
    /// Number of these slots that have an owner.
    owned: usize,
    pub questions_left: usize,
    answers: Vec<wire::Rows>,
    rows: BTreeMap<Vec<u8>, Row>,
    bytes: usize,
    pipeline: Pipeline,
}

impl Strays {
    /// For a round of `job` whose answers have `covered` fewer than the `owned` slots.
    pub(super) fn new(job: &Job, covered: &IdSet, owned: usize) -> Strays {
        let mut round = Round {
            aim: Aim::Strays,
            ..Round::clone(&job.round)
        };
        for slot in (0..u32::from(Slot::COUNT)).filter(|slot| !covered.contains(*slot)) {
            round.slots.insert(slot);
        }
        // The statistics may lack terms that only strays have, so each node expands the patterns itself.
        round.statistics.patterns.fill(None);
        let role = Role {
            is_partial: true,
            starts_at_page: round.first.is_some(),
            ..Role::default()
        };
        Strays {
            round,
            owned: owned - covered.len(),
            questions_left: 2,
            answers: Vec::new(),
            rows: BTreeMap::new(),
            bytes: 0,
            pipeline: Pipeline::new(job.steps(), role),
        }
    }

    pub(super) fn take_answers(&mut self, answers: Vec<Answer>, sum: &mut Partial) -> Result {
        let is_vouched = |slot: &u32| answers.iter().any(|answer| answer.slots.contains(*slot));
        if self.round.slots.iter().filter(is_vouched).count() < self.owned {
            return Err(SLOTS_MOVE.into());
        }
        for answer in answers {
            sum.best_score = sum.best_score.max(answer.partial.best_score);
            self.answers.push(answer.rows);
        }
        self.questions_left -= 1;
        Ok(())
    }

    /// Moves one row on its way into `sum`, where it arrives as that of a further node. Returns false if none is left.
    pub(super) fn advance(
        &mut self,
        job: &Job,
        sum: &mut Partial,
        budget: &mut Budget,
    ) -> Result<bool> {
        if let Some(answer) = self.answers.last_mut() {
            match answer.next(job.leg().loads.len(), budget)? {
                Some(row) if self.rows.contains_key(&row.key) => {}
                Some(row) => {
                    self.bytes += row.size();
                    check_size(self.bytes)?;
                    self.rows.insert(row.key.clone(), row);
                }
                None => _ = self.answers.pop(),
            }
        } else if let Some(row) = self.pipeline.pop() {
            sum.rows.push_back(row);
        } else if let Some((_, mut row)) = self.rows.pop_first() {
            Collector {
                job,
                pipeline: &mut self.pipeline,
                result: sum,
            }
            .push(&mut row, budget)?;
        } else {
            return self.pipeline.flush_one(job.steps(), budget);
        }
        Ok(true)
    }
}
