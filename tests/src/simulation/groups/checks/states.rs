//! Checks that each state that a server has shown is one that some primary could have had.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::simulation::groups::history::{Change, History, Job, Write};
use crate::simulation::groups::plan::Plan;
use crate::simulation::groups::violation::{Rule, Violation};

/// In a longer time between two commands, their server may have copied another primary and been promoted again.
const MAX_GAP: Duration = Duration::from_millis(500);

pub(crate) fn check(plan: &Plan, history: &History) -> Result<(), Violation> {
    let effects = history.effects();
    for (server, observations) in history.observations.iter().enumerate() {
        for seen in observations {
            for jobs in seen.queues.iter().flatten() {
                check_queue(&effects, jobs).map_err(|fault| {
                    let (name, time) = (plan.name(server), seen.time);
                    Rule::PossibleState.broken(format!("at {time:.3?}, {name} {fault}"))
                })?;
            }
        }
    }
    Ok(())
}

fn check_queue(effects: &BTreeMap<(Job, Change), Write>, jobs: &[Job]) -> Result<(), String> {
    let may_have_run = |job, change| {
        let write = effects.get(&(job, change));
        write.is_some_and(|write| write.outcome.may_have_effect())
    };
    let mut earlier = BTreeSet::new();
    for (place, job) in jobs.iter().enumerate() {
        if *job == Job::FOREIGN {
            return Err("has an item that nobody has written".to_owned());
        }
        if !earlier.insert(*job) {
            return Err(format!("has job {job} twice"));
        }
        if !may_have_run(*job, Change::Add) {
            return Err(format!("has job {job}, which was refused"));
        }
        let previous = Job {
            number: job.number - 1,
            ..*job
        };
        // One connection leads to one process, which has run the two commands in this order.
        let addition = |job| effects.get(&(job, Change::Add));
        let is_successive = |(earlier, later): (&Write, &Write)| {
            earlier.connection.is_some()
                && earlier.connection == later.connection
                && later.sent - earlier.sent < MAX_GAP
        };
        if !addition(previous)
            .zip(addition(*job))
            .is_some_and(is_successive)
        {
            continue;
        }
        if jobs[place..].contains(&previous) {
            return Err(format!("has job {job} before job {previous}"));
        }
        if !earlier.contains(&previous) && !effects.contains_key(&(previous, Change::Remove)) {
            return Err(format!("has job {job}, but not job {previous}"));
        }
    }
    Ok(())
}
