//! Checks that the servers recover when the faults have ended.

use std::time::Duration;

use crate::simulation::groups::clients::worker::workers;
use crate::simulation::groups::history::{
    Disturbance, History, Job, Life, Outcome, PossibleLoss, Time, Trouble,
};
use crate::simulation::groups::plan::{Layout, Plan};
use crate::simulation::groups::violation::{Rule, Violation};

/// Time that the servers get for each of the two checks. It is longer than `repl-timeout`, and than several attempts to fail over.
pub(crate) const RECOVERY_TIME: Duration = Duration::from_secs(90);
/// Time after its start in which a server has copied its primary and become a member.
const ENLISTING: Duration = Duration::from_secs(15);

/// Succeeds once a write that was sent after `since` has been acknowledged to each worker.
pub(crate) fn accepts_writes(plan: &Plan, history: &History, since: Time) -> Result<(), Violation> {
    for (worker, (_, discovery)) in workers(plan).into_iter().enumerate() {
        let mut recent = history
            .writes
            .iter()
            .rev()
            .take_while(|write| write.sent > since);
        if !recent.any(|write| {
            write.job.worker == worker && matches!(write.outcome, Outcome::Acknowledged(_))
        }) {
            let evidence = format!("worker {worker} ({discovery:?}) can't write since {since:.3?}");
            return Err(Rule::AcceptsWrites.broken(evidence));
        }
    }
    Ok(())
}

/// The jobs of each queue, once the `running` servers agree on them in observations after `since`. `hosts` has the name or the
/// address by which replicas know each server.
pub(crate) fn common_jobs(
    plan: &Plan,
    history: &History,
    running: &[usize],
    hosts: &[String],
    since: Time,
) -> Result<Vec<Vec<Job>>, Violation> {
    let broken = |evidence| Rule::Converges.broken(evidence);
    let mut states = Vec::new();
    for server in running {
        let last = history.observations[*server]
            .last()
            .filter(|seen| seen.time > since);
        let name = plan.name(*server);
        // A node of a cluster may be left without any of the queues.
        match last
            .filter(|seen| !seen.is_loading && (seen.queues.len() > 1 || seen.queues[0].is_some()))
        {
            Some(seen) => states.push((*server, seen)),
            None => return Err(broken(format!("{name} does not serve"))),
        }
    }
    let jobs_of = |queue: usize| {
        let primaries = Vec::from_iter(states.iter().filter(|(_, seen)| seen.leads(queue)));
        let [(primary, leading)] = primaries[..] else {
            let names = Vec::from_iter(primaries.iter().map(|(server, _)| plan.name(*server)));
            return Err(broken(format!("queue {queue} has the primaries {names:?}")));
        };
        let jobs = &leading.queues[queue];
        let mut holders = states.iter().filter(|(_, seen)| {
            seen.queues[queue].is_some() || seen.primary.as_ref() == Some(&hosts[*primary])
        });
        match holders.find(|(_, seen)| seen.queues[queue] != *jobs || seen.digest != leading.digest)
        {
            Some((replica, _)) => Err(broken(format!(
                "{} differs from {}, the primary of queue {queue}",
                plan.name(*replica),
                plan.name(*primary)
            ))),
            None => Ok(jobs.clone().expect("a primary has its queue")),
        }
    };
    (0..plan.queues().len()).map(jobs_of).collect()
}

/// True if the run has ended in a state for which the manual asks for an operator.
pub(crate) fn needs_person(plan: &Plan, history: &History) -> bool {
    let is_outage =
        |one: &&Disturbance| one.node < plan.servers.len() && counts_as_kill(history, one);
    let outages = Vec::from_iter(history.disturbances.iter().filter(is_outage));
    let shard_of = |server: usize| shard_at(plan, history, server, Time::MAX);
    // Each shard begins with the queue of its number. It keeps other slots when that queue moves, and the cluster needs them all.
    (0..plan.queues().len()).any(|number| {
        let shard =
            Vec::from_iter((0..plan.servers.len()).filter(|server| shard_of(*server) == number));
        let outages = Vec::from_iter(outages.iter().filter(|one| shard.contains(&one.node)));
        let is_lost = |server: usize| {
            outages
                .iter()
                .any(|one| one.node == server && one.until == Time::MAX)
        };
        let left = Vec::from_iter(shard.iter().copied().filter(|server| !is_lost(*server)));
        // A server that was killed returns as a new member. An acknowledged write shows that the group has got over earlier kills.
        let has_lost_two_members = |queue: Option<usize>| {
            let writes = history
                .writes
                .iter()
                .filter(|write| Some(write.queue) == queue);
            let last_write = writes.filter_map(|write| write.outcome.time()).max();
            let since = last_write.unwrap_or_default().saturating_sub(ENLISTING)..=Time::MAX;
            let has_failed = |server: &&usize| {
                outages
                    .iter()
                    .any(|one| one.node == **server && one.touches(&since))
            };
            shard.iter().filter(has_failed).count() >= 2
        };
        let queues = Vec::from_iter(
            (0..plan.queues().len())
                .filter(|queue| shard.contains(&history.primary_of(*queue).unwrap_or(*queue))),
        );
        let lacks_members = match queues[..] {
            // No worker writes to such a shard, but the cluster is down while it can't elect a primary.
            [] => left.len() < shard.len() && has_lost_two_members(None),
            _ => {
                left.len() < 2
                    || queues
                        .iter()
                        .any(|queue| has_lost_two_members(Some(*queue)))
            }
        };
        let can_lead = |server: &usize| {
            plan.servers[*server].is_eligible && !history.replaced.contains(server)
        };
        !left.iter().any(can_lead) || plan.confirms_writes && lacks_members
    })
}

/// True for an outage, and for a clean restart after which the server could not delete the mark of its clean shutdown.
fn counts_as_kill(history: &History, one: &Disturbance) -> bool {
    let has_full_disk_after_load = || {
        let loaded = history.end_of_loading(one);
        history.disturbances.iter().any(|other| {
            other.node == one.node
                && other.trouble == Trouble::FullDisk
                && other.touches(&(loaded..=loaded))
        })
    };
    one.trouble == Trouble::Outage
        || one.trouble == Trouble::CleanRestart && has_full_disk_after_load()
}

/// The number of a server's shard just before `time`: that of the server that it has last followed.
fn shard_at(plan: &Plan, history: &History, server: usize, time: Time) -> usize {
    if plan.layout != Layout::Cluster {
        return 0;
    }
    let server_at = |host: &String| {
        let has_host = |lives: &Vec<Life>| lives.iter().any(|life| life.host == *host);
        history.lives.iter().position(has_host)
    };
    let latest_first = history.observations[server].iter().rev();
    let followed = latest_first
        .filter(|seen| seen.time < time)
        .find_map(|seen| Some((server_at(seen.primary.as_ref()?)?, seen.time)));
    match followed {
        Some((primary, time)) => shard_at(plan, history, primary, time),
        None => plan.servers[server].primary.unwrap_or(server),
    }
}

/// True if two members of a group have started without their data, and no write was acknowledged between those starts. They may have
/// founded a new group, which a survivor of the former one refuses to follow.
pub(crate) fn has_emptied_two_members(plan: &Plan, history: &History) -> bool {
    let empty_starts = |server: usize| {
        let restarts = history.lives[server].iter().skip(1);
        let empty =
            restarts.filter(|life| life.forgotten == PossibleLoss::Anything || !life.has_files);
        empty.map(move |life| (server, life.started))
    };
    let starts = Vec::from_iter((0..plan.servers.len()).flat_map(empty_starts));
    let acknowledged = Vec::from_iter(history.writes.iter().filter_map(|it| it.outcome.time()));
    plan.confirms_writes
        && starts.iter().any(|(one, first)| {
            starts.iter().any(|(other, second)| {
                one != other
                    && first <= second
                    && !acknowledged
                        .iter()
                        .any(|time| (first..second).contains(&time))
            })
        })
}
