//! The replicas that a restarted primary should hear, according to its Sentinels or its cluster.

use std::net::IpAddr;

use engine::id::Id;
use engine::ordered::OrderedMap;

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

/// The replicas that have asked a primary for data, each with the node ID that it has given.
pub(super) type Met = OrderedMap<ReplicaAddress, Option<Id>>;

/// A report on this server's replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Census {
    /// All replicas that are known.
    pub replicas: Vec<(ReplicaAddress, Presence)>,
    /// In a cluster, the node ID of each of `replicas`.
    pub node_ids: Vec<Id>,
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

    /// True if the primary has `met` each replica, and has recognized it.
    pub(super) fn are_all_met(&self, met: &Met) -> bool {
        !self.is_pending && (0..self.replicas.len()).all(|index| self.is_met(index, met))
    }

    /// True if a replica with at least this presence is not among those that the primary has `met`. A replica that the primary has met
    /// but not recognized can stand for one of them.
    pub(super) fn has_unmet(&self, least: Presence, met: &Met) -> bool {
        let listed = 0..self.replicas.len();
        let is_listed = |asker: &Asker<'_>| listed.clone().any(|index| self.is(index, *asker));
        let mut unrecognized = Vec::from_iter(met.iter().filter(|asker| !is_listed(asker)));
        let mut awaited = listed
            .clone()
            .filter(|index| self.replicas[*index].1 >= least && !self.is_met(*index, met));
        let has_stand_in = |index| {
            let mut candidates = unrecognized.extract_if(.., |asker| self.may_be(index, *asker));
            candidates.next().is_some()
        };
        !awaited.all(has_stand_in) || self.is_pending && least < Presence::Running
    }

    fn is_met(&self, index: usize, met: &Met) -> bool {
        met.iter().any(|asker| self.is(index, asker))
    }

    /// True if the asker is the replica with this index.
    fn is(&self, index: usize, (address, node_id): Asker<'_>) -> bool {
        match self.node_ids.get(index).zip(node_id.as_ref()) {
            Some((listed, given)) => listed == given,
            None => self.replicas[index].0 == *address,
        }
    }

    /// True if an asker with another address may be the replica with this index nevertheless. A new, empty replica must not pass for
    /// a replica that is still loading the only copy of the data.
    fn may_be(&self, index: usize, ((host, _), node_id): Asker<'_>) -> bool {
        let ((listed_host, _), presence) = &self.replicas[index];
        if !self.node_ids.is_empty() {
            // The cluster may know a node by any other address, as behind address translation.
            return node_id.is_none();
        }
        // A replica that does not run may have moved. Sentinels may list the host name of a replica by its IP address.
        let is_name = |host: &str| host.parse::<IpAddr>().is_err();
        *presence < Presence::Running || is_name(host) != is_name(listed_host)
    }
}

/// An entry of [`Met`].
type Asker<'a> = (&'a ReplicaAddress, &'a Option<Id>);
