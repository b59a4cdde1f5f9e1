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
        self.count > 0 && self.at.is_some_and(|at| at.elapsed() < REFUSAL_KEPT)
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
        }
    }
}
