//! Checks how the servers answer their clients while the roles change.

use std::time::Duration;

use super::losses::AFTERMATH;
use crate::simulation::groups::clients::worker::workers;
use crate::simulation::groups::history::{History, Observation, Outcome, Time, Write};
use crate::simulation::groups::plan::{Layout, Plan};
use crate::simulation::groups::violation::{Rule, Violation};

/// Longest time for which a planned switch may keep a worker from writing.
const MAX_PAUSE: Duration = Duration::from_secs(10);
/// The observer needs two requests for `/readyz` and a read, so only a disagreement of this length counts.
const MAX_DISAGREEMENT: Duration = Duration::from_secs(2);
/// A search for a job that takes longer may overlap with a full sync from another primary.
const MAX_SEARCH: Duration = Duration::from_millis(200);
/// Redirects count as successive if they come within this time.
const BOUNCE: Duration = Duration::from_secs(1);

pub(crate) fn check(plan: &Plan, history: &History) -> Result<(), Violation> {
    check_waits(history)?;
    check_redirects(history)?;
    check_scans(plan, history)?;
    check_readiness(plan, history)?;
    check_pauses(plan, history)
}

fn check_pauses(plan: &Plan, history: &History) -> Result<(), Violation> {
    let has_failed = |write: &&Write| matches!(write.outcome, Outcome::Refused | Outcome::InDoubt);
    for (worker, (_, discovery)) in workers(plan).into_iter().enumerate() {
        let own = history
            .writes
            .iter()
            .filter(|write| write.job.worker == worker && write.sent > history.formed);
        let own = Vec::from_iter(own);
        // A worker that rests between two failures would not have noticed the end of a pause.
        let is_same_pause = |earlier: &&Write, later: &&Write| {
            has_failed(earlier) && has_failed(later) && later.sent - earlier.sent < MAX_PAUSE / 2
        };
        for pause in own.chunk_by(is_same_pause) {
            let (first, last) = (pause[0].sent, pause[pause.len() - 1].sent);
            if last - first > MAX_PAUSE
                && history.is_calm(&(first.saturating_sub(AFTERMATH)..=last))
            {
                let evidence = format!(
                    "worker {worker} ({discovery:?}) could not write from {first:.3?} to {last:.3?}, without any fault"
                );
                return Err(Rule::ShortPause.broken(evidence));
            }
        }
    }
    Ok(())
}

fn check_waits(history: &History) -> Result<(), Violation> {
    for wait in history
        .waits
        .iter()
        .filter(|wait| wait.possible < wait.confirmed)
    {
        // A replica may lose the job before the worker has looked for it.
        let mut disturbances = history.disturbances.iter();
        let has_restart =
            disturbances.any(|one| one.trouble.is_restart() && one.touches(&wait.times));
        let has_flush = history.flushes.iter().any(|flush| {
            flush.sent < *wait.times.end()
                && flush
                    .outcome
                    .time()
                    .is_none_or(|done| done + MAX_SEARCH > *wait.times.start())
        });
        if !has_restart && !has_flush && *wait.times.end() - *wait.times.start() < MAX_SEARCH {
            let (job, confirmed, possible) = (wait.job, wait.confirmed, wait.possible);
            return Err(Rule::WaitIsTrue.broken(format!(
                "at {:.3?}, WAIT has counted {confirmed} replicas with job {job}, but at most {possible} had it",
                wait.times.start()
            )));
        }
    }
    Ok(())
}

/// Fails if two servers redirect a client to each other. That is allowed after a restart, which can make each a replica of the other.
fn check_redirects(history: &History) -> Result<(), Violation> {
    for three in history.redirects.windows(3) {
        let (there, back, again) = (three[0], three[1], three[2]);
        let (one, other, time) = (there.from, there.to, there.time);
        let is_bounce = [back.from, back.to, again.from, again.to] == [other, one, one, other]
            && again.time - time < BOUNCE
            && !history
                .switches
                .iter()
                .any(|switch| (time..again.time).contains(switch));
        let mut earlier = history
            .disturbances
            .iter()
            .filter(|one| one.touches(&(Time::ZERO..=time)));
        if is_bounce && !earlier.any(|one| one.trouble.is_restart()) {
            let evidence =
                format!("at {time:.3?}, {one} and {other} redirect a client to each other");
            return Err(Rule::NoBouncing.broken(evidence));
        }
    }
    Ok(())
}

fn check_scans(plan: &Plan, history: &History) -> Result<(), Violation> {
    let mut failures = history.failed_scans.iter();
    match failures.find(|scan| *scan.times.start() > history.formed && history.is_calm(&scan.times))
    {
        Some(scan) => {
            let (name, time) = (plan.name(scan.server), scan.times.start());
            Err(Rule::OneAnswer.broken(format!(
                "at {time:.3?}, the plain-port of {name} serves reads, but no SCAN: {}",
                scan.reply
            )))
        }
        None => Ok(()),
    }
}

/// The nodes of a cluster that is down stay ready on purpose.
fn check_readiness(plan: &Plan, history: &History) -> Result<(), Violation> {
    let pretends = |seen: &Observation| {
        plan.layout != Layout::Cluster && seen.is_ready == Some(true) && seen.queues[0].is_none()
    };
    for (server, observations) in history.observations.iter().enumerate() {
        for run in observations.chunk_by(|earlier, later| {
            pretends(earlier) && pretends(later) && earlier.life == later.life
        }) {
            let (first, last) = (run[0].time, run[run.len() - 1].time);
            if last - first > MAX_DISAGREEMENT {
                let name = plan.name(server);
                let evidence = format!(
                    "from {first:.3?} to {last:.3?}, {name} refuses reads while /readyz succeeds"
                );
                return Err(Rule::OneAnswer.broken(evidence));
            }
        }
    }
    Ok(())
}
