//! The replicas that a restarted primary should hear, according to its Sentinels or its cluster.

use engine::ordered::OrderedSet;

use super::ReplicaAddress;

/// The state in which the Sentinels or the cluster see a replica. Each state is a better reason to wait for it than the one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Presence {
    /// It counts as down.
    Down,
    /// Its process seems to have ended, but it does not count as down yet.
    Stopped,
    /// Its process seems to run.
    Running,
    /// It runs as a primary, as after a FAILOVER that the Sentinels have missed. It reports its data only when they have made it a
    /// replica again.
    Leading,
}

/// A report on this server's replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Census {
    /// All replicas that are known.
    pub replicas: Vec<(ReplicaAddress, Presence)>,
    /// True if the first report is still to come, so that there may be any number of replicas that are up.
    pub is_pending: bool,
    /// True if Sentinels may be promoting one of the replicas, which would discard the writes of this primary.
    pub may_be_promoting: bool,
    /// True if no replica is on its way to replace this primary, although the Sentinels or the cluster could promote one.
    pub lacks_candidate: bool,
}

impl Census {
    /// True if a replica has at least this presence.
    pub fn has(&self, least: Presence) -> bool {
        self.replicas.iter().any(|(_, presence)| *presence >= least)
    }

    /// True if the primary has `met` each replica at its listed address.
    pub(super) fn are_all_met(&self, met: &OrderedSet<ReplicaAddress>) -> bool {
        let mut listed = self.replicas.iter();
        !self.is_pending && listed.all(|(replica, _)| met.contains(replica))
    }

    /// True if a replica with at least this presence is not among those that the primary has `met`. A replica that has given an unlisted
    /// address, as behind address translation, may be any one of them.
    pub(super) fn has_unmet(&self, least: Presence, met: &OrderedSet<ReplicaAddress>) -> bool {
        let is_listed = |replica| self.replicas.iter().any(|(listed, _)| listed == replica);
        let unlisted = met.iter().filter(|replica| !is_listed(*replica));
        let awaited = self.replicas.iter().filter(|(_, seen)| *seen >= least);
        let unmet = awaited.filter(|(replica, _)| !met.contains(replica));
        unmet.count() > unlisted.count() || self.is_pending && least < Presence::Running
    }
}
