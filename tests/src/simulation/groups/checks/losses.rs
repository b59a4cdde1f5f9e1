//! Finds the acknowledged writes that a later primary lacks, and checks that the faults of the run excuse each of them.

use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::simulation::groups::events::{Action, Order};
use crate::simulation::groups::history::{
    Change, Disturbance, Forgotten, History, Job, Observation, Outcome, Reshard, Time, Trouble,
    Write,
};
use crate::simulation::groups::plan::{Persistence, Plan};
use crate::simulation::groups::violation::{Rule, Violation};

/// Time after the end of a fault in which a group may still be recovering from it.
pub(super) const AFTERMATH: Duration = Duration::from_secs(30);
/// A server takes part in a failover if nothing but a restart has disturbed it for this time before.
const SETTLING: Duration = Duration::from_secs(10);
/// Time between the choice of a replica and its promotion. Writes of that time may reach only the others.
const CHOICE: Duration = Duration::from_secs(2);

/// Longest time between the request of an observer and the moment at which the server reads its data.
const READING: Duration = Duration::from_secs(1);
/// A server takes part in a failover that begins this long after it has restarted and loaded its data.
const REJOINING: Duration = Duration::from_secs(1);
/// Longest time that a save takes beyond its keys, and the largest number of keys.
const SAVING: (Duration, u32) = (Duration::from_secs(1), 3);

/// Returns the number of excused losses. `last_jobs` has the content of each queue at the end, unless the run has ended without one.
pub(crate) fn check(
    plan: &Plan,
    history: &History,
    last_jobs: Option<&[Vec<Job>]>,
) -> Result<usize, Violation> {
    let mut excused = 0;
    for write in history.attempts() {
        let Outcome::Acknowledged(acknowledged) = write.outcome else {
            continue;
        };
        let undone = match write.change {
            Change::Add => history.first_removal_of(&write),
            Change::Remove => Time::MAX,
        };
        let trail = Trail {
            plan,
            history,
            write,
            acknowledged,
            undone,
        };
        let is_lost = |jobs: &[Vec<Job>]| trail.is_missing_from(&jobs[write.queue]);
        if undone == Time::MAX && last_jobs.is_some_and(is_lost) {
            trail.check_loss()?;
            excused += 1;
        }
        // Clients act on what a primary shows them, even if a server with the write replaces that primary later.
        trail.check_takeovers()?;
    }
    Ok(excused)
}

/// An acknowledged write, and the means to follow it through the servers.
struct Trail<'a> {
    plan: &'a Plan,
    history: &'a History,
    write: Write,
    acknowledged: Time,
    /// The time from which a later command may have undone the write.
    undone: Time,
}

/// The start of a primary that came after a write, and lacked it.
struct Takeover<'a> {
    server: usize,
    /// The first observation of it as the primary.
    first_seen: &'a Observation,
    /// The last time at which it was not the primary.
    begun: Time,
    /// False if the process has begun as the primary.
    is_promotion: bool,
}

impl<'a> Trail<'a> {
    /// Checks the rules for a write that is gone at the end.
    fn check_loss(&self) -> Result<(), Violation> {
        let broken = |rule: Rule, why: &str| Err(rule.broken(format!("{self}, {why}")));
        if self.is_in_planned_time() {
            return broken(Rule::PlannedChange, "without any fault");
        }
        let lives = self.history.lives.iter().flatten();
        let forgetful_starts = lives.filter(|life| life.forgotten != Forgotten::Nothing);
        if self.plan.confirms_writes && forgetful_starts.count() <= 1 {
            return broken(Rule::ConfirmedWrite, "although a replica had confirmed it");
        }
        if self.is_back_in_cache() {
            return broken(
                Rule::NoStaleCache,
                "although all servers had removed it, and none should keep files",
            );
        }
        Ok(())
    }

    /// A write can also be lost without a takeover, if a primary has acknowledged it after it had been replaced.
    fn check_takeovers(&self) -> Result<(), Violation> {
        for takeover in self.takeovers() {
            let (name, time) = (self.plan.name(takeover.server), takeover.first_seen.time);
            if self.has_operator_accepted_loss(time) {
                break;
            }
            if let Some((rule, why)) = self.fault_in(&takeover) {
                let evidence = format!("{self} at {time:.3?}, as {name} {why}");
                return Err(rule.broken(evidence));
            }
        }
        Ok(())
    }

    /// The rule that a takeover has broken, and what the new primary has done.
    fn fault_in(&self, takeover: &Takeover<'_>) -> Option<(Rule, String)> {
        if self.was_in_own_files(takeover) {
            return Some((Rule::DurableWrite, "has restarted".to_owned()));
        }
        // A replica without Sentinels copies the primary that it was told to.
        if !self.plan.layout.fails_over() {
            return None;
        }
        let mut witnesses =
            (0..self.plan.servers.len()).filter(|server| *server != takeover.server);
        witnesses.find_map(|witness| {
            let name = self.plan.name(witness);
            if self.was_moved_past(witness, takeover) {
                let why = format!("was promoted after {name} had moved the slot to its primary");
                return Some((Rule::MoveKeepsCopies, why));
            }
            let sight = self.sight_before(witness, takeover)?;
            let was_passed_over =
                self.took_part(witness, takeover) && self.still_has(witness, sight, takeover);
            if takeover.is_promotion {
                let is_wrong = was_passed_over && self.plan.servers[witness].is_eligible;
                return is_wrong.then(|| {
                    (
                        Rule::NewestTakesOver,
                        format!("was promoted while {name} had it"),
                    )
                });
            }
            if was_passed_over {
                return Some((
                    Rule::NoOlderData,
                    format!("has returned without it while {name} had it"),
                ));
            }
            let given_up = self.given_up_after(witness, sight)?;
            (given_up > takeover.begun && !self.has_diverged(takeover, given_up)).then(|| {
                (
                    Rule::NoOlderData,
                    format!("has returned without it, and {name} has copied that"),
                )
            })
        })
    }

    /// True if there was an order for emergencies before `time`, or a fault while the queue was moved key by key. MIGRATE waits
    /// neither for files nor for replicas.
    fn has_operator_accepted_loss(&self, time: Time) -> bool {
        let is_disturbed_move = |reshard: &Reshard| {
            let times = *reshard.times.start()..=reshard.times.end().saturating_add(SETTLING);
            reshard.queue == self.write.queue
                && *times.start() < time
                && !self.history.is_calm(&times)
        };
        let is_emergency = |one: &Disturbance| {
            one.trouble == Trouble::Emergency
                && one.from < time + READING
                && self.write.sent < one.from + AFTERMATH
        };
        self.history.reshards.iter().any(is_disturbed_move)
            || self.history.disturbances.iter().any(is_emergency)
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
            Forgotten::Unsaved => !self.write.is_saved && !self.was_saved(server, sight),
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
        jobs.is_some_and(|jobs| self.is_missing_from(jobs))
    }

    fn is_missing_from(&self, jobs: &[Job]) -> bool {
        jobs.contains(&self.write.job) == (self.write.change == Change::Remove)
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

    /// In the order of time.
    fn takeovers(&self) -> Vec<Takeover<'a>> {
        let queue = self.write.queue;
        let mut takeovers = Vec::new();
        for (server, observations) in self.history.observations.iter().enumerate() {
            for (index, seen) in observations.iter().enumerate() {
                if !(self.acknowledged..self.undone.saturating_sub(READING)).contains(&seen.time)
                    || !seen.leads(queue)
                    || !self.is_missing_in(seen)
                {
                    continue;
                }
                let same_life = observations[..index]
                    .iter()
                    .rev()
                    .take_while(|earlier| earlier.life == seen.life);
                // A primary may refuse to serve for a while.
                let before = same_life
                    .clone()
                    .find(|earlier| earlier.primary.is_some() || earlier.leads(queue));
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
        takeovers.sort_by_key(|takeover| takeover.first_seen.time);
        takeovers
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

    /// The last observation of a server before the new primary was chosen, if that shows the write.
    fn sight_before(&self, server: usize, takeover: &Takeover<'_>) -> Option<&'a Observation> {
        let lead = if takeover.is_promotion {
            CHOICE
        } else {
            Duration::ZERO
        };
        self.last_sight(server, takeover.begun.saturating_sub(lead))
    }

    /// True if a server that has shown the write in `sight` must have had it at the takeover.
    fn still_has(&self, server: usize, sight: &Observation, takeover: &Takeover<'_>) -> bool {
        let lives = self.history.lives[server].iter();
        let life = lives.filter(|life| life.started <= takeover.begun).count() - 1;
        // It may have copied another primary that lacked the write, and have stopped before it was observed again.
        let mut observations = self.history.observations.iter().flatten();
        let may_have_copied = observations.any(|seen| {
            (sight.time.saturating_sub(READING)..takeover.begun).contains(&seen.time)
                && seen.time > self.acknowledged
                && self.is_missing_in(seen)
                && seen.primary.is_none()
                && self.runs_at(server, seen.time)
        });
        !self.may_be_forgotten(server, sight, life) && !may_have_copied
    }

    fn runs_at(&self, server: usize, time: Time) -> bool {
        let mut disturbances = self.history.disturbances.iter();
        !disturbances.any(|one| {
            one.node == server && one.trouble.is_restart() && one.touches(&(time..=time))
        })
    }

    /// The time at which a server was seen without the write after `sight`, unless a restart may explain that.
    fn given_up_after(&self, server: usize, sight: &Observation) -> Option<Time> {
        let mut observations = self.history.observations[server].iter();
        let without =
            observations.find(|seen| seen.time > sight.time && self.is_missing_in(seen))?;
        let is_explained = self.may_be_forgotten(server, sight, without.life);
        (!is_explained && without.time + READING < self.undone).then_some(without.time)
    }

    /// True if a server ran during a takeover and had loaded its data, and all links worked.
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
        let last_moments = takeover.begun.saturating_sub(REJOINING)..takeover.begun;
        let mut observations = self.history.observations[server].iter();
        disturbances
            .all(|one| one.trouble != Trouble::Links && (one.node != server || has_rejoined(one)))
            && !observations.any(|seen| seen.is_loading && last_moments.contains(&seen.time))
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

impl fmt::Display for Trail<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (job, time) = (self.write.job, self.acknowledged);
        match self.write.change {
            Change::Add => write!(f, "job {job} was added at {time:.3?} and is missing"),
            Change::Remove => write!(f, "job {job} was removed at {time:.3?} and is back"),
        }
    }
}
