//! Finds the acknowledged writes that the last primaries lack, and checks that the faults of the run excuse each of them.

use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::simulation::groups::events::{Action, Order};
use crate::simulation::groups::history::{
    Change, Disturbance, Forgotten, History, Job, Observation, Outcome, Time, Trouble, Write,
};
use crate::simulation::groups::plan::{Persistence, Plan};
use crate::simulation::groups::violation::{Rule, Violation};

/// Time after the end of a fault in which a group may still be recovering from it.
pub(super) const AFTERMATH: Duration = Duration::from_secs(30);
/// A server takes part in a failover if nothing but a restart has disturbed it for this time before.
const SETTLING: Duration = Duration::from_secs(10);
/// Time between the choice of a replica and its promotion. Writes of that time may reach only the others.
const CHOICE: Duration = Duration::from_secs(2);

/// A server takes part in a failover that begins this long after its restart.
const REJOINING: Duration = Duration::from_secs(1);
/// Longest time that a save takes beyond its keys, and the largest number of keys.
const SAVING: (Duration, u32) = (Duration::from_secs(1), 3);

/// Returns the number of excused losses. `last_jobs` has the content of each queue at the end.
pub(crate) fn check(
    plan: &Plan,
    history: &History,
    last_jobs: &[Vec<Job>],
) -> Result<usize, Violation> {
    let effects = history.effects();
    let mut excused = 0;
    for write in effects.values() {
        let Outcome::Acknowledged(acknowledged) = write.outcome else {
            continue;
        };
        let removal = effects.get(&(write.job, Change::Remove));
        let may_be_removed = removal.is_some_and(|removal| removal.outcome.may_have_effect());
        let is_there = last_jobs[write.queue].contains(&write.job);
        let is_lost = match write.change {
            Change::Add => !is_there && !may_be_removed,
            Change::Remove => is_there,
        };
        if is_lost {
            let loss = Loss {
                plan,
                history,
                write: *write,
                acknowledged,
            };
            loss.check()?;
            excused += 1;
        }
    }
    Ok(excused)
}

/// An acknowledged write that is gone.
struct Loss<'a> {
    plan: &'a Plan,
    history: &'a History,
    write: Write,
    acknowledged: Time,
}

/// The start of the first primary that came after a write, and lacked it.
struct Takeover<'a> {
    server: usize,
    /// The first observation of it as the primary.
    first_seen: &'a Observation,
    /// The last time at which it was not the primary.
    begun: Time,
    /// False if the process has begun as the primary.
    is_promotion: bool,
}

impl<'a> Loss<'a> {
    fn check(&self) -> Result<(), Violation> {
        let broken = |rule: Rule, why: &str| Err(rule.broken(format!("{self}, {why}")));
        if self.is_in_planned_time() {
            return broken(Rule::PlannedChange, "without any fault");
        }
        let forgetful_starts = self
            .history
            .lives
            .iter()
            .flatten()
            .filter(|life| life.forgotten != Forgotten::Nothing);
        if self.plan.confirms_writes && forgetful_starts.count() <= 1 {
            return broken(Rule::ConfirmedWrite, "although a replica had confirmed it");
        }
        if self.is_back_in_cache() {
            return broken(
                Rule::NoStaleCache,
                "although all servers had removed it, and none should keep files",
            );
        }
        // Without a takeover, a primary that had been replaced has acknowledged the write.
        let Some(takeover) = self.takeover() else {
            return Ok(());
        };
        let taker = self.plan.name(takeover.server);
        if self.was_in_own_files(&takeover) {
            return broken(Rule::DurableWrite, &format!("in a restart of {taker}"));
        }
        // A replica without Sentinels copies the primary that it was told to.
        if !self.plan.layout.fails_over() {
            return Ok(());
        }
        for witness in (0..self.plan.servers.len()).filter(|server| *server != takeover.server) {
            if self.was_moved_past(witness, &takeover) {
                let name = self.plan.name(witness);
                return broken(
                    Rule::MoveKeepsCopies,
                    &format!(
                        "as {name} has moved it to the primary of {taker}, which was then promoted"
                    ),
                );
            }
            let Some(given_up) = self.given_up_by(witness, &takeover) else {
                continue;
            };
            let took_part = self.took_part(witness, &takeover);
            let name = self.plan.name(witness);
            if takeover.is_promotion {
                if took_part && self.plan.servers[witness].is_eligible {
                    return broken(
                        Rule::NewestTakesOver,
                        &format!("as {taker} was promoted while {name} had it"),
                    );
                }
            } else if took_part || !self.has_diverged(&takeover, given_up) {
                return broken(
                    Rule::NoOlderData,
                    &format!("as {taker} has returned without it, and {name} has copied that"),
                );
            }
        }
        Ok(())
    }

    /// True if there was no fault shortly before the write or after it. Clean restarts of several nodes at once count as one.
    fn is_in_planned_time(&self) -> bool {
        let since = self.write.sent.saturating_sub(AFTERMATH)..=Time::MAX;
        let all = &self.history.disturbances;
        let is_alone = |one: &Disturbance| {
            let times = one.from..=one.until;
            all.iter()
                .all(|other| other.node == one.node || !other.touches(&times))
        };
        let mut recent = all.iter().filter(|one| one.touches(&since));
        recent.all(|one| one.trouble == Trouble::CleanRestart && is_alone(one))
    }

    /// True if a server's files may lack the write, which it has shown in `sight`, after the restarts up to a later life.
    fn may_be_forgotten(&self, server: usize, sight: &Observation, life: usize) -> bool {
        match self.history.forgotten(server, sight.life, life) {
            Forgotten::Nothing => false,
            Forgotten::Unsaved => !self.write.is_flush && !self.was_saved(server, sight),
            Forgotten::Anything => true,
        }
    }

    /// True if a server has had the write for so long before `sight` that it must have finished a snapshot with it.
    fn was_saved(&self, server: usize, sight: &Observation) -> bool {
        // A save may just have begun without the write.
        let span = self.plan.save_period + 2 * (SAVING.0 + SAVING.1 * self.plan.key_time);
        let times = sight.time.saturating_sub(span)..=sight.time;
        let mut observations = self.history.observations[server]
            .iter()
            .filter(|seen| times.contains(&seen.time));
        !self.plan.has_bystander
            && self.acknowledged < *times.start()
            && self.is_undisturbed(server, &times)
            && observations
                .all(|seen| seen.queues[self.write.queue].is_some() && !self.is_missing_in(seen))
    }

    /// True if no server has persistence, and each one that has shown a job has then shown its removal.
    fn is_back_in_cache(&self) -> bool {
        let (plan, history) = (self.plan, self.history);
        let has_files =
            plan.servers
                .iter()
                .any(|server| server.persistence != Persistence::Off)
                || plan.events.iter().any(|event| {
                    matches!(event.action, Action::Order(Order::Save | Order::Rewrite))
                });
        let has_removed = |observations: &Vec<Observation>| {
            let mut since = observations
                .iter()
                .skip_while(|seen| !self.is_missing_in(seen));
            since.next().is_none_or(|first| {
                let mut same_life = since.take_while(|seen| seen.life == first.life);
                same_life.any(|seen| {
                    seen.queues[self.write.queue].is_some() && !self.is_missing_in(seen)
                })
            })
        };
        self.write.change == Change::Remove
            && !has_files
            && history.observations.iter().all(has_removed)
    }

    /// True if a primary has moved the queue with the write away, while the replica that took over later ran undisturbed.
    fn was_moved_past(&self, server: usize, takeover: &Takeover<'_>) -> bool {
        let Some(sight) = self.last_sight(server, takeover.begun) else {
            return false;
        };
        let next = self.history.observations[server]
            .iter()
            .find(|seen| seen.time > sight.time);
        let has_moved = |next: &Observation| {
            next.life == sight.life
                && next.primary.is_none()
                && next.is_elsewhere[self.write.queue]
                && next.time < takeover.begun
        };
        let times = sight.time.saturating_sub(SETTLING)..=takeover.first_seen.time;
        takeover.is_promotion
            && sight.primary.is_none()
            && next.is_some_and(has_moved)
            && self.is_undisturbed(takeover.server, &times)
    }

    /// True if the observation shows the queue in a state without the write.
    fn is_missing_in(&self, seen: &Observation) -> bool {
        let jobs = seen.queues[self.write.queue].as_ref();
        jobs.is_some_and(|jobs| {
            jobs.contains(&self.write.job) == (self.write.change == Change::Remove)
        })
    }

    /// The last observation of the queue on a server before `time`, if that shows the write.
    fn last_sight(&self, server: usize, time: Time) -> Option<&'a Observation> {
        let observations = self.history.observations[server].iter().rev();
        let mut earlier =
            observations.filter(|seen| seen.time < time && seen.queues[self.write.queue].is_some());
        let last = earlier
            .next()
            .filter(|last| last.time > self.write.sent && !self.is_missing_in(last))?;
        // A queue from before the job was added also lacks the job.
        let is_shown = self.write.change == Change::Add
            || earlier.any(|seen| seen.life == last.life && self.is_missing_in(seen));
        is_shown.then_some(last)
    }

    fn takeover(&self) -> Option<Takeover<'a>> {
        let queue = self.write.queue;
        let mut takeovers = Vec::new();
        for (server, observations) in self.history.observations.iter().enumerate() {
            for (index, seen) in observations.iter().enumerate() {
                if seen.time < self.acknowledged || !seen.leads(queue) || !self.is_missing_in(seen)
                {
                    continue;
                }
                let same_life = observations[..index]
                    .iter()
                    .rev()
                    .take_while(|it| it.life == seen.life);
                // A primary may refuse to serve for a while.
                let before = same_life
                    .clone()
                    .find(|it| it.primary.is_some() || it.leads(queue));
                if before.is_some_and(|before| before.leads(queue)) {
                    continue;
                }
                let started = self.history.lives[server][seen.life].started;
                let begun = before.map_or(started, |before| before.time);
                // The observations of a process that was the primary all along may have gaps.
                if before.is_some() || started > self.write.sent {
                    takeovers.push(Takeover {
                        server,
                        first_seen: seen,
                        begun,
                        is_promotion: before.is_some(),
                    });
                }
            }
        }
        takeovers
            .into_iter()
            .min_by_key(|takeover| takeover.first_seen.time)
    }

    /// True if the new primary had the write as the primary before, and its files had to keep it.
    fn was_in_own_files(&self, takeover: &Takeover<'_>) -> bool {
        let (server, life) = (takeover.server, takeover.first_seen.life);
        self.last_sight(server, takeover.begun)
            .is_some_and(|sight| {
                sight.primary.is_none()
                    && sight.life < life
                    && !self.may_be_forgotten(server, sight, life)
            })
    }

    /// The time at which a server that had the write before the takeover was seen without it, unless a restart may explain that.
    fn given_up_by(&self, server: usize, takeover: &Takeover<'_>) -> Option<Time> {
        let lead = if takeover.is_promotion {
            CHOICE
        } else {
            Duration::ZERO
        };
        let sight = self.last_sight(server, takeover.begun.saturating_sub(lead))?;
        let mut observations = self.history.observations[server].iter();
        let without =
            observations.find(|seen| seen.time > sight.time && self.is_missing_in(seen))?;
        let is_explained = self.may_be_forgotten(server, sight, without.life);
        (!is_explained && without.time > takeover.begun).then_some(without.time)
    }

    /// True if a server ran during a takeover, and all links worked.
    fn took_part(&self, server: usize, takeover: &Takeover<'_>) -> bool {
        let times = takeover.begun.saturating_sub(SETTLING)..=takeover.first_seen.time;
        let mut disturbances = self
            .history
            .disturbances
            .iter()
            .filter(|one| one.touches(&times));
        let has_rejoined = |one: &Disturbance| {
            one.trouble.is_restart() && one.until.saturating_add(REJOINING) < takeover.begun
        };
        disturbances
            .all(|one| one.trouble != Trouble::Links && (one.node != server || has_rejoined(one)))
    }

    fn is_undisturbed(&self, server: usize, times: &RangeInclusive<Time>) -> bool {
        let mut disturbances = self
            .history
            .disturbances
            .iter()
            .filter(|one| one.touches(times));
        disturbances.all(|one| one.node != server && one.trouble != Trouble::Links)
    }

    /// True if a client may have changed the new primary's data before `time`.
    fn has_diverged(&self, takeover: &Takeover<'_>, time: Time) -> bool {
        let flushes = self.history.flushes.iter().map(|flush| &flush.sent);
        let mut others = self.history.other_writes.iter().chain(flushes);
        others.any(|sent| (takeover.begun..time).contains(sent))
            || self.history.writes.iter().any(|write| {
                let is_in_time = match write.outcome {
                    Outcome::Acknowledged(acknowledged) => acknowledged > takeover.begun,
                    Outcome::InDoubt => write.sent > takeover.begun,
                    Outcome::NothingFound | Outcome::Refused => false,
                };
                is_in_time && write.sent < time && takeover.first_seen.leads(write.queue)
            })
    }
}

impl fmt::Display for Loss<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (job, time) = (self.write.job, self.acknowledged);
        match self.write.change {
            Change::Add => write!(f, "job {job} was added at {time:.3?} and is lost"),
            Change::Remove => write!(f, "job {job} was removed at {time:.3?} and is back"),
        }
    }
}
