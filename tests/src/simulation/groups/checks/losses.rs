//! Finds the acknowledged writes that a later primary lacks, and checks that the faults of the run excuse each of them.

use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::simulation::groups::events::{Action, Order};
use crate::simulation::groups::history::{
    Change, Disturbance, History, Job, Observation, Outcome, PossibleLoss, Reshard, Time, Trouble,
    Write,
};
use crate::simulation::groups::plan::{Layout, Persistence, Plan};
use crate::simulation::groups::violation::{Rule, Violation};

/// Time after the end of a fault in which a group may still be recovering from it.
pub(super) const AFTERMATH: Duration = Duration::from_secs(30);
/// A server takes part in a failover if nothing but a restart has disturbed it for this time before.
const SETTLING: Duration = Duration::from_secs(10);
/// Time between the choice of a replica and its promotion. Writes of that time may reach only the others.
const MAX_PROMOTION_DELAY: Duration = Duration::from_secs(2);

/// Longest time between the request of an observer and the moment at which the server reads its data.
const MAX_OBSERVATION_DELAY: Duration = Duration::from_secs(1);
/// A server takes part in a failover that begins this long after it has restarted and loaded its data.
const REJOINING: Duration = Duration::from_secs(1);
/// Longest time that a save takes beyond the time for its keys.
const MAX_SAVE_OVERHEAD: Duration = Duration::from_secs(1);
/// Largest number of keys on a server in a run without a bystander.
const MAX_KEYS: u32 = 5;
/// Longest time between two syncs of an AOF with `appendfsync everysec`.
const MAX_SYNC_PERIOD: Duration = Duration::from_secs(2);

/// Returns the number of excused losses. `last_jobs` has the content of each queue at the end, unless the run has ended without one.
pub(crate) fn check(
    plan: &Plan,
    history: &History,
    last_jobs: Option<&[Vec<Job>]>,
) -> Result<usize, Violation> {
    let mut excused = 0;
    let attempts = history.attempts();
    for &write in &attempts {
        let Outcome::Acknowledged(acknowledged) = write.outcome else {
            continue;
        };
        let undone = match write.change {
            Change::Add => history.first_removal_of(&write),
            Change::Remove => Time::MAX,
        };
        let trace = WriteTrace {
            plan,
            history,
            attempts: &attempts,
            write,
            acknowledged,
            undone,
        };
        let is_lost = |jobs: &[Vec<Job>]| trace.is_missing_from(&jobs[write.queue]);
        if undone == Time::MAX && last_jobs.is_some_and(is_lost) {
            trace.check_loss()?;
            excused += 1;
        }
        // Clients act on what a primary shows them, even if a server with the write replaces that primary later.
        trace.check_takeovers()?;
    }
    Ok(excused)
}

/// An acknowledged write, and the means to follow it through the servers.
struct WriteTrace<'a> {
    plan: &'a Plan,
    history: &'a History,
    /// All writes of the run.
    attempts: &'a [Write],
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

impl<'a> WriteTrace<'a> {
    /// Checks the rules for a write that is gone at the end.
    fn check_loss(&self) -> Result<(), Violation> {
        let broken = |rule: Rule, why: &str| Err(rule.broken(format!("{self}, {why}")));
        if self.is_without_fault_until(Time::MAX) {
            return broken(Rule::PlannedChange, "without any fault");
        }
        let lives = self.history.lives.iter().flatten();
        let forgetful_starts = lives.filter(|life| life.forgotten != PossibleLoss::Nothing);
        if self.plan.confirms_writes && forgetful_starts.count() <= 1 {
            return broken(Rule::ConfirmedWrite, "although a replica had confirmed it");
        }
        if self.has_reappeared_without_persistence() {
            return broken(
                Rule::NoStaleCache,
                "although all servers had removed it, and none should keep files",
            );
        }
        Ok(())
    }

    /// A write can also be lost without a takeover, if a primary has acknowledged it after it had been replaced.
    fn check_takeovers(&self) -> Result<(), Violation> {
        let takeovers = self.takeovers();
        for (index, takeover) in takeovers.iter().enumerate() {
            let (name, time) = (self.plan.name(takeover.server), takeover.first_seen.time);
            // Once clients have written to a primary without the write, their writes win.
            let is_superseded = takeovers[..index]
                .iter()
                .any(|earlier| self.has_diverged(earlier, takeover.begun));
            if is_superseded || self.has_operator_accepted_loss(time) {
                break;
            }
            let successor = takeovers[index..]
                .iter()
                .find(|later| later.server != takeover.server);
            let replaced = successor.map_or(Time::MAX, |successor| successor.begun);
            if let Some((rule, why)) = self.fault_in(takeover, replaced) {
                let evidence = format!("{self} at {time:.3?}, as {name} {why}");
                return Err(rule.broken(evidence));
            }
        }
        Ok(())
    }

    /// The rule that a takeover has broken, and what the new primary has done. Another server takes over at the time `replaced`.
    fn fault_in(&self, takeover: &Takeover<'_>, replaced: Time) -> Option<(Rule, String)> {
        // A server of a pair or a chain restarts in the role in which it was last seen, which may be outdated.
        let has_chosen_role = self.plan.layout.fails_over()
            || takeover.is_promotion && !self.may_be_on_former_primary(takeover);
        if has_chosen_role && self.is_without_fault_until(takeover.first_seen.time) {
            return Some((
                Rule::PlannedChange,
                "has taken over without any fault".to_owned(),
            ));
        }
        if !takeover.is_promotion && self.was_in_own_files(takeover) {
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
            if self.has_missed_slot_move(witness, takeover) {
                let why = format!("was promoted after {name} had moved the slot to its primary");
                return Some((Rule::MoveKeepsCopies, why));
            }
            let with_write = self.observation_before(witness, takeover)?;
            if self.has_write_of_later_primary(takeover, with_write)
                || self.has_lost_slot(witness, with_write, takeover)
                || self.has_changed_shard(witness, with_write, takeover)
            {
                return None;
            }
            let was_passed_over =
                self.took_part(witness, takeover) && self.still_has(witness, with_write, takeover);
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
            let given_up = self.given_up_after(witness, with_write)?;
            ((takeover.begun..replaced).contains(&given_up)
                && !self.has_diverged(takeover, given_up))
            .then(|| {
                (
                    Rule::NoOlderData,
                    format!("has returned without it, and {name} has copied that"),
                )
            })
        })
    }

    /// True if another server has restarted as a primary between a promotion and the write.
    fn may_be_on_former_primary(&self, takeover: &Takeover<'_>) -> bool {
        let mut others = (0..self.plan.servers.len()).filter(|server| *server != takeover.server);
        others.any(|server| {
            self.history.observations[server].iter().any(|seen| {
                let started = self.history.lives[server][seen.life].started;
                seen.primary.is_none() && (takeover.begun..self.acknowledged).contains(&started)
            })
        })
    }

    /// True if there was an order for emergencies shortly before `time`, or a fault while the queue was moved key by key. MIGRATE waits
    /// neither for files nor for replicas.
    fn has_operator_accepted_loss(&self, time: Time) -> bool {
        let is_disturbed_move = |reshard: &Reshard| {
            let times = *reshard.times.start()..=reshard.times.end().saturating_add(SETTLING);
            reshard.queue == self.write.queue
                && *times.start() < time
                && !self.history.is_calm(&times)
        };
        let is_emergency = |one: &Disturbance| {
            let effects = one.from.saturating_sub(MAX_OBSERVATION_DELAY)..one.from + AFTERMATH;
            one.trouble == Trouble::Emergency && effects.contains(&time)
        };
        self.history.reshards.iter().any(is_disturbed_move)
            || self.history.disturbances.iter().any(is_emergency)
    }

    /// True if there was no fault from shortly before the write until `end`. Clean restarts of several nodes at once count as a fault.
    fn is_without_fault_until(&self, end: Time) -> bool {
        let since = self.write.sent.saturating_sub(AFTERMATH)..=end;
        let all = &self.history.disturbances;
        let is_alone = |one: &Disturbance| {
            // A server that still loads its data can't copy its primary.
            let times = one.from..=self.history.end_of_loading(one);
            all.iter()
                .all(|other| other.node == one.node || !other.touches(&times))
        };
        let mut recent = all.iter().filter(|one| one.touches(&since));
        recent.all(|one| one.trouble == Trouble::CleanRestart && is_alone(one))
    }

    /// True if a server's files may lack the write, which it has shown in `with_write`, after the restarts up to a later life.
    fn may_be_forgotten(&self, server: usize, with_write: &Observation, life: usize) -> bool {
        match self.history.forgotten(server, with_write.life, life) {
            PossibleLoss::Nothing => false,
            PossibleLoss::Unsaved => {
                let has_snapshots = self.plan.servers[server].persistence == Persistence::Snapshots;
                let is_saved_at_once = self.write.is_saved && has_snapshots;
                !is_saved_at_once && !self.was_saved(server, with_write)
            }
            PossibleLoss::Anything => true,
        }
    }

    /// True if a server has had the write for so long before `with_write` that it must have synced a snapshot or its AOF with it.
    fn was_saved(&self, server: usize, with_write: &Observation) -> bool {
        let period = match self.plan.servers[server].persistence {
            Persistence::Aof(_) => MAX_SYNC_PERIOD,
            Persistence::Off | Persistence::Snapshots => self.plan.save_period,
        };
        // A save or a rewrite may just have begun without the write.
        let span = period + 2 * (MAX_SAVE_OVERHEAD + MAX_KEYS * self.plan.key_time);
        let times = with_write.time.saturating_sub(span)..=with_write.time;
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
    fn has_reappeared_without_persistence(&self) -> bool {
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
    fn has_missed_slot_move(&self, server: usize, takeover: &Takeover<'_>) -> bool {
        let Some(with_write) = self.last_observation_with_write(server, takeover.begun) else {
            return false;
        };
        let next = self.history.observations[server]
            .iter()
            .find(|seen| seen.time > with_write.time);
        let has_moved = |next: &Observation| {
            next.life == with_write.life
                && next.primary.is_none()
                && next.is_elsewhere[self.write.queue]
                && next.time < takeover.begun
        };
        let times = with_write.time.saturating_sub(SETTLING)..=takeover.first_seen.time;
        takeover.is_promotion
            && with_write.primary.is_none()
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
    fn last_observation_with_write(&self, server: usize, time: Time) -> Option<&'a Observation> {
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
                if !(self.acknowledged..self.undone.saturating_sub(MAX_OBSERVATION_DELAY))
                    .contains(&seen.time)
                    || !seen.leads(queue)
                    || !self.is_missing_in(seen)
                {
                    continue;
                }
                // A node of a cluster that has just learned of its successor serves the observer as a replica, before ROLE says so.
                let next = observations
                    .get(index + 1)
                    .filter(|next| next.life == seen.life);
                if self.plan.layout == Layout::Cluster
                    && next.is_none_or(|next| next.primary.is_some())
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
        self.last_observation_with_write(server, takeover.begun)
            .is_some_and(|with_write| {
                with_write.primary.is_none()
                    && with_write.life < life
                    && !self.may_be_forgotten(server, with_write, life)
            })
    }

    /// The last observation of a server before the new primary was chosen, if that shows the write.
    fn observation_before(
        &self,
        server: usize,
        takeover: &Takeover<'_>,
    ) -> Option<&'a Observation> {
        let lead = if takeover.is_promotion {
            MAX_PROMOTION_DELAY
        } else {
            Duration::ZERO
        };
        self.last_observation_with_write(server, takeover.begun.saturating_sub(lead))
    }

    /// True if the new primary has a later write that a witness lacks in `with_write`. The two have diverged then, and the later write wins.
    fn has_write_of_later_primary(
        &self,
        takeover: &Takeover<'_>,
        with_write: &Observation,
    ) -> bool {
        let queue = self.write.queue;
        let shows = |seen: &Observation, write: &Write| {
            let jobs = seen.queues[queue].as_ref();
            jobs.is_some_and(|jobs| jobs.contains(&write.job) == (write.change == Change::Add))
        };
        self.attempts.iter().any(|later| {
            later.queue == queue
                && later.outcome.may_have_effect()
                && (with_write.time..takeover.first_seen.time).contains(&later.sent)
                && shows(takeover.first_seen, later)
                && !shows(with_write, later)
        })
    }

    /// True if the queue has left the shard of a server between `with_write` and the takeover.
    fn has_lost_slot(
        &self,
        server: usize,
        with_write: &Observation,
        takeover: &Takeover<'_>,
    ) -> bool {
        let mut observations = self.history.observations[server].iter();
        observations.any(|seen| {
            (with_write.time..takeover.begun).contains(&seen.time)
                && seen.is_elsewhere[self.write.queue]
                && self
                    .history
                    .moves
                    .iter()
                    .any(|(queue, time)| *queue == self.write.queue && *time < seen.time)
        })
    }

    /// True if a replica has migrated between `with_write` and the takeover: it serves a queue of another shard instead of this one.
    fn has_changed_shard(
        &self,
        server: usize,
        with_write: &Observation,
        takeover: &Takeover<'_>,
    ) -> bool {
        let has_foreign_queue = |seen: &Observation| {
            let mut queues = seen.queues.iter().zip(&with_write.is_elsewhere);
            queues.any(|(jobs, was_elsewhere)| jobs.is_some() && *was_elsewhere)
        };
        self.history.observations[server].iter().any(|seen| {
            (with_write.time..takeover.begun).contains(&seen.time)
                && seen.primary.is_some()
                && seen.is_elsewhere[self.write.queue]
                && has_foreign_queue(seen)
        })
    }

    /// True if a server that has shown the write in `with_write` must have had it at the takeover.
    fn still_has(&self, server: usize, with_write: &Observation, takeover: &Takeover<'_>) -> bool {
        let lives = self.history.lives[server].iter();
        let life = lives.filter(|life| life.started <= takeover.begun).count() - 1;
        // It may have copied another primary that lacked the write, and have stopped before it was observed again.
        let mut observations = self.history.observations.iter().flatten();
        let may_have_copied = observations.any(|seen| {
            (with_write.time.saturating_sub(MAX_OBSERVATION_DELAY)..takeover.begun)
                .contains(&seen.time)
                && seen.time > self.acknowledged
                && self.is_missing_in(seen)
                && seen.primary.is_none()
                && self.runs_at(server, seen.time)
        });
        !self.may_be_forgotten(server, with_write, life) && !may_have_copied
    }

    fn runs_at(&self, server: usize, time: Time) -> bool {
        let mut disturbances = self.history.disturbances.iter();
        !disturbances.any(|one| {
            one.node == server && one.trouble.is_restart() && one.touches(&(time..=time))
        })
    }

    /// The time at which a server was seen without the write after `with_write`, unless a restart may explain that.
    fn given_up_after(&self, server: usize, with_write: &Observation) -> Option<Time> {
        let mut observations = self.history.observations[server].iter();
        let without =
            observations.find(|seen| seen.time > with_write.time && self.is_missing_in(seen))?;
        let is_explained = self.may_be_forgotten(server, with_write, without.life);
        (!is_explained && without.time + MAX_OBSERVATION_DELAY < self.undone)
            .then_some(without.time)
    }

    /// True if a server ran during a takeover and had loaded its data, and all links worked.
    fn took_part(&self, server: usize, takeover: &Takeover<'_>) -> bool {
        let times = takeover.begun.saturating_sub(SETTLING)..=takeover.first_seen.replied;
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

impl fmt::Display for WriteTrace<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (job, time) = (self.write.job, self.acknowledged);
        match self.write.change {
            Change::Add => write!(f, "job {job} was added at {time:.3?} and is missing"),
            Change::Remove => write!(f, "job {job} was removed at {time:.3?} and is back"),
        }
    }
}
