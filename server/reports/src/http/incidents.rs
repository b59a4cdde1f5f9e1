//! Recent events for warnings. They hold whatever the cause is, which rules about parameters can't.

use super::Exchange;
use crate::info::stats::Counts;
use engine::ordered::OrderedMap;
use runtime::clock::Instant;
use std::time::Duration;
use storage::replication::state::ReplicationState;

/// Time for which a refusal is reported. Two scrapes at Prometheus's default interval see it.
const REFUSAL_KEPT: Duration = Duration::from_secs(120);
/// Time after which a missing replica counts as removed.
const REPLICA_KEPT: Duration = Duration::from_secs(86_400);

engine::counters! {
    /// Counters of one core or of all.
    pub struct Refusals {
        /// Writes that have failed for lack of memory.
        memory,
        /// Writes whose clients were closed, as no replica confirmed them.
        unconfirmed,
        /// Refused connections.
        connections,
    }
}

impl Refusals {
    pub(super) fn of(counts: &Counts, errors: &OrderedMap<String, u64>) -> Self {
        Refusals {
            memory: errors.get("OOM").copied().unwrap_or(0),
            unconfirmed: counts.unconfirmed_disconnections,
            connections: counts.rejected_connections,
        }
    }
}

/// A counter, and the time at which it has last grown.
#[derive(Default)]
pub(super) struct Incident {
    count: u64,
    at: Option<Instant>,
}

impl Incident {
    pub(super) fn note(&mut self, count: u64, now: Instant) {
        if std::mem::replace(&mut self.count, count) != count {
            self.at = Some(now);
        }
    }

    pub(super) fn is_recent(&self) -> bool {
        self.age().is_some_and(|age| age < REFUSAL_KEPT)
    }

    /// Time since the counter has last grown. None if nothing is counted.
    pub(super) fn age(&self) -> Option<Duration> {
        self.at.filter(|_| self.count > 0).map(|at| at.elapsed())
    }
}

/// What has happened since the start or CONFIG RESETSTAT.
#[derive(Default)]
pub(super) struct Incidents {
    pub(super) memory: Incident,
    pub(super) unconfirmed: Incident,
    pub(super) connections: Incident,
    /// Attempts to connect that the kernel has dropped.
    pub(super) dropped: Incident,
    /// The greatest number of replicas that this primary has had, and the last time with as many.
    replicas: Option<(usize, Instant)>,
    pub(super) lacks_replica: bool,
    /// The addresses of the replicas from that time, each with the last time at which it was connected.
    replicas_seen: OrderedMap<String, Instant>,
    /// The time of the last look at the replicas.
    noted_at: Option<Instant>,
}

impl Incidents {
    pub(super) fn note(
        &mut self,
        exchange: &Exchange,
        replication: &ReplicationState,
        refusals: Refusals,
        now: Instant,
    ) {
        self.memory.note(refusals.memory, now);
        self.unconfirmed.note(refusals.unconfirmed, now);
        self.connections.note(refusals.connections, now);
        // A cluster knows which nodes it should have.
        let is_compared =
            !exchange.settings().cluster.enabled && !replication.following.is_replica();
        let was_reset = exchange.take_reset();
        let primary = replication.primary();
        // Backups connect as replicas without a port.
        let online = primary
            .replicas()
            .iter()
            .filter(|it| it.is_online() && it.introduction.port != 0)
            .count();
        self.lacks_replica = is_compared
            && !was_reset
            && self
                .replicas
                .is_some_and(|(most, at)| online < most && now - at < REPLICA_KEPT);
        if !self.lacks_replica {
            self.replicas = Some((online, now));
            self.replicas_seen.clear();
        }
        for replica in primary.replicas() {
            let address = replica.introduction.name();
            let is_counted = replica.is_online() && replica.introduction.port != 0;
            if is_counted && !self.lacks_replica || self.replicas_seen.contains_key(&address) {
                self.replicas_seen.insert(address, now);
            }
        }
        self.noted_at = Some(now);
    }

    /// The replicas that have left and were not replaced, each with the last time at which it was connected.
    pub(super) fn lost_replicas(&self) -> impl Iterator<Item = (&String, &Instant)> {
        let seen = self.replicas_seen.iter();
        seen.filter(|(_, at)| Some(**at) != self.noted_at)
    }
}
