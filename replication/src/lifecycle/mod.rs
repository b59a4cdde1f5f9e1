//! The life cycle of a server in a Sentinel's group or in a cluster: when it may serve, and when replicas may copy it.
//!
//! A primary that has restarted may lack writes that its replicas have, and a full sync would spread the loss. So it compares
//! [versions](crate::version) with its replicas first:
//!
//! ```text
//!   Loading ──> Comparing ── no replica has newer data ──> Open ── first write ──> Primary
//!      │         │   ^  ^                                   │                         ^ │
//!      │         │   │  └──── a late replica has ───────────┘                promoted │ │ replaced
//!      │         v   └─────────────────────┐                                          │ v
//!      │      Settling ──> Yielding ──> Fetching, if no such replica can be promoted  │ │
//!      │                      └───── replaced ──────────────────────────────────────> Replica
//!      └────────────────────────────────────────────────────────────────────────────────^
//! ```
//!
//! Sentinels and the cluster take a yielding primary for a failed one, and only choose the replica that replaces it. If that replica has
//! had no link since its start, it compares in turn. It fetches newer data at once, because Sentinels begin no failover during another one.
//! This state machine has no I/O. Its caller reads [`Service`] after each input.
//!
//! Invariants:
//! 1. No replica with newer data gets a copy before this server is confirmed: by a write, by an operator, by its members, by a link
//!    to a primary, or by the reports of all its replicas. Only a promoted server overwrites a replica whose data it can't fetch.
//! 2. No client is served while a replica is known to have newer data.
//! 3. A confirmed server does not compare. So a primary never yields after it has accepted a write.
//! 4. Each wait has a limit.
//! 5. No link to a primary begins before the end of the load. So a replica that takes over can serve its former primary at once.

mod census;
mod claims;
#[cfg(test)]
mod tests;

pub use census::{Census, Presence};
pub use claims::{Claims, ReplicaAddress};

use engine::id::Id;
use engine::time::SteadyMillis;

use crate::version::DataVersion;
use census::Met;
use claims::MAX_REPLICAS;

/// Time in milliseconds within which each running replica connects. Replicas try once a second.
pub const REUNION: i64 = 2500;
/// Longest wait in milliseconds for replicas that are up but don't connect. They may be loading their own files.
const MAX_WAIT: i64 = 60_000;
/// The same for a primary that has loaded its own AOF, which lacks writes only after a power cut. Its replicas may then need this time to
/// notice that their connections are dead.
const MAX_WAIT_WITH_AOF: i64 = 10_000;
/// Time in milliseconds after which a replica with newer data counts as gone, unless it asks again.
const CLAIM: i64 = 5000;
/// The same for a replica that stops asking when PING fails. It covers the default `down-after-milliseconds`.
const SINGLE_CLAIM: i64 = 60_000;
/// Time in milliseconds after which a yielding primary no longer expects a failover, and fetches the newer data itself.
const MAX_FAILOVER: i64 = 60_000;
/// The same if no replica with the newest data can be promoted. Until then an operator can still order the primary to keep its data.
const FETCH_DELAY: i64 = 10_000;
/// Time in milliseconds after which a yielding primary serves its older data, if it can't fetch the newer data either.
const MAX_YIELD: i64 = 180_000;

/// A server's state of service, which decides whether commands on data run. Gates, `plain-port`, `/readyz`, INFO and the cluster bus all read this one value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(u8)]
pub enum Service {
    /// It serves in its role.
    #[default]
    Serving,
    /// It loads its files.
    Loading,
    /// Commands on data wait, because a replica may have newer data.
    Comparing,
    /// A replica has newer data, and should replace this primary. Commands on data fail.
    Yielding,
}

/// The role in which a server works.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It accepts writes.
    Primary,
    /// It follows a primary.
    Replica,
}

/// A replica that asks for data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Applicant {
    /// The version of its data.
    pub version: DataVersion,
    /// False if its settings or a refused write keep it from becoming the primary.
    pub may_be_promoted: bool,
    /// True if it gives its data to a primary that fetches it.
    pub may_be_fetched: bool,
    /// False if it stops asking while this primary answers PING with an error.
    pub keeps_asking: bool,
    /// Its ID in a cluster, if it has given one.
    pub node_id: Option<Id>,
}

impl Applicant {
    /// True if only an offset speaks for its data. Heartbeats raise an offset, too.
    fn has_only_offset(&self) -> bool {
        let DataVersion {
            last_write,
            estimate,
        } = self.version;
        !self.may_be_fetched && last_write.is_none() && estimate.offset.is_some()
    }

    /// A member with newer data. Only an election can pass on its data.
    fn member(keeps_asking: bool) -> Self {
        Applicant {
            version: DataVersion::default(),
            may_be_promoted: true,
            may_be_fetched: false,
            keeps_asking,
            node_id: None,
        }
    }
}

/// Work for the caller of [`Lifecycle::tick`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Wait until all admitted commands have run and their writes are counted. Then call [`Lifecycle::settled`].
    Settle,
    /// Follow this replica until its data is here, or until that has failed. Then become the primary again.
    Fetch(ReplicaAddress),
    /// Report that the newer data of a replica is given up.
    GiveUp,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    Loading,
    Comparing,
    /// It serves, but still gives way to a replica with newer data.
    Open,
    /// A replica has newer data, unless a command that is still running makes the first write.
    Settling,
    Yielding,
    Fetching,
    #[default]
    Primary,
    Replica,
}

impl Phase {
    /// True if the reports of replicas matter.
    fn compares(self) -> bool {
        matches!(
            self,
            Phase::Comparing | Phase::Open | Phase::Settling | Phase::Yielding
        )
    }
}

/// The life cycle. The default is that of a server outside of any group, which always serves.
#[derive(Clone, Debug)]
pub struct Lifecycle {
    phase: Phase,
    is_confirmed: bool,
    /// The version of the data, which stands still until this primary is confirmed.
    version: DataVersion,
    /// True if the data comes from the AOF that this server has kept, which seldom lacks a write.
    has_own_aof: bool,
    /// True if Sentinels or the cluster have chosen this server to replace another one.
    is_promoted: bool,
    /// The start of the wait for the replicas.
    since: SteadyMillis,
    /// The time at which this primary first yielded, unless it has served since.
    yielded_at: Option<SteadyMillis>,
    /// The last time at which a failover may have been on its way.
    candidate_seen_at: SteadyMillis,
    /// The last complete census. Sentinels are no longer asked once this primary serves.
    known: Option<Census>,
    met: Met,
    claims: Claims<Applicant>,
}

impl Default for Lifecycle {
    fn default() -> Self {
        Lifecycle {
            phase: Phase::Primary,
            is_confirmed: true,
            version: DataVersion::default(),
            has_own_aof: false,
            is_promoted: false,
            since: SteadyMillis(0),
            yielded_at: None,
            candidate_seen_at: SteadyMillis(0),
            known: None,
            met: Met::new(),
            claims: Claims::default(),
        }
    }
}

impl Lifecycle {
    /// A server of a group that is about to load its files.
    pub fn starting() -> Self {
        Lifecycle {
            phase: Phase::Loading,
            is_confirmed: false,
            ..Lifecycle::default()
        }
    }

    /// The server's present state of service.
    pub fn service(&self) -> Service {
        match self.phase {
            Phase::Loading => Service::Loading,
            Phase::Comparing | Phase::Settling | Phase::Fetching => Service::Comparing,
            Phase::Yielding => Service::Yielding,
            Phase::Open | Phase::Primary | Phase::Replica => Service::Serving,
        }
    }

    /// True if the data counts, whatever the replicas have.
    pub fn is_confirmed(&self) -> bool {
        self.is_confirmed
    }

    /// True if the server may write on its own, as when it adopts the indexes of its cluster. Such a write confirms the data like that of
    /// a client, but no client is waiting for its reply. So the write can be put off until replicas that count as down have reported, too.
    pub fn may_write_unasked(&self, census: Option<&Census>, now: SteadyMillis) -> bool {
        let has_met_all = census.is_none_or(|census| !census.has_unmet(Presence::Down, &self.met));
        match self.phase {
            Phase::Primary | Phase::Replica => true,
            Phase::Open => has_met_all || now.0 - self.since.0 >= MAX_WAIT,
            _ => false,
        }
    }

    /// True while this primary follows one of its replicas; see [`Action::Fetch`].
    pub fn is_fetching(&self) -> bool {
        self.phase == Phase::Fetching
    }

    /// The replicas that this primary is yielding to.
    pub fn claimants(&self) -> impl Iterator<Item = &ReplicaAddress> {
        let replicas = self.claims.replicas();
        replicas.filter(|_| self.phase == Phase::Yielding)
    }

    /// The server has loaded its files.
    pub fn loaded(
        &mut self,
        role: Role,
        version: DataVersion,
        has_own_aof: bool,
        now: SteadyMillis,
    ) {
        assert_eq!(self.phase, Phase::Loading, "a server starts once");
        self.has_own_aof = has_own_aof;
        self.begin_role(role, version, now);
    }

    /// The server has changed its role, or follows another primary.
    pub fn changed_role(&mut self, role: Role, version: DataVersion, now: SteadyMillis) {
        let is_expected = self.is_fetching() && role == Role::Replica;
        if self.phase != Phase::Loading && !is_expected {
            self.begin_role(role, version, now);
        }
    }

    fn begin_role(&mut self, role: Role, version: DataVersion, now: SteadyMillis) {
        (self.version, self.since) = (version, now);
        (self.known, self.met, self.claims) = Default::default();
        self.enter(match role {
            Role::Replica => Phase::Replica,
            Role::Primary if self.is_confirmed => Phase::Primary,
            Role::Primary => Phase::Comparing,
        });
    }

    /// The data counts from now on: a client has written, an operator or the members have made this server the primary, or it has no
    /// data to protect.
    pub fn confirm(&mut self) {
        (self.is_confirmed, self.claims) = (true, Claims::default());
        self.enter(match self.phase {
            Phase::Loading => Phase::Loading,
            Phase::Fetching | Phase::Replica => Phase::Replica,
            _ => Phase::Primary,
        });
    }

    /// This replica gets the stream of its primary. From now on a promotion needs no comparison.
    pub fn linked(&mut self) {
        assert_ne!(self.phase, Phase::Loading, "invariant 5");
        if self.phase == Phase::Replica {
            self.confirm();
        }
    }

    /// This replica is told to replace its primary.
    pub fn promoted(&mut self) {
        self.is_promoted = true;
    }

    /// The server is told to follow a primary. A fetch must not undo that.
    pub fn demoted(&mut self) {
        self.is_promoted = false;
        if self.is_fetching() {
            self.enter(Phase::Replica);
        }
    }

    /// This primary has acknowledged none of its writes, and these replicas are known to have acknowledged ones that it lacks.
    pub fn give_way(&mut self, replicas: Vec<ReplicaAddress>, now: SteadyMillis) {
        (self.is_confirmed, self.is_promoted) = (false, false);
        self.begin_role(Role::Primary, DataVersion::default(), now);
        for replica in replicas {
            // It may stop asking until its parameters are changed, too.
            self.hear(replica, Some(Applicant::member(false)), now);
        }
    }

    /// True if a client that is no server, such as a backup, gets the data now.
    pub fn admits_tool(&self) -> bool {
        self.service() == Service::Serving
    }

    /// Handles a replica's request for data. Returns false if the replica has to ask again later.
    pub fn admits(
        &mut self,
        replica: ReplicaAddress,
        applicant: Applicant,
        now: SteadyMillis,
    ) -> bool {
        if !self.phase.compares() {
            return matches!(self.phase, Phase::Primary | Phase::Replica);
        }
        let is_newer = applicant.version.is_newer_than(&self.version);
        self.hear(replica.clone(), is_newer.then_some(applicant), now);
        if let Some(node_id) = self.met.get_mut(&replica) {
            *node_id = applicant.node_id;
        }
        // Redis's Sentinels would prefer the offset of an empty copy to that of a replica which has loaded its own files.
        self.claims.is_empty() && (self.phase == Phase::Open || !self.version.is_blank())
    }

    /// Records a replica of a primary with `replicas-before-reply`. The rules of the [members](crate::members) decide whether its data
    /// `is_newer`, and whether it gets a copy.
    pub fn hear_member(&mut self, replica: ReplicaAddress, is_newer: bool, now: SteadyMillis) {
        if self.phase.compares() {
            self.hear(replica, is_newer.then(|| Applicant::member(true)), now);
        }
    }

    /// Records a replica, and its `claim` to have newer data.
    fn hear(&mut self, replica: ReplicaAddress, claim: Option<Applicant>, now: SteadyMillis) {
        if self.met.len() < MAX_REPLICAS {
            self.met.entry(replica.clone()).or_default();
        }
        let Some(claim) = claim.filter(|claim| claim.may_be_fetched || !self.is_promoted) else {
            self.claims.remove(&replica);
            return;
        };
        let lasts = if claim.keeps_asking {
            CLAIM
        } else {
            SINGLE_CLAIM
        };
        self.claims
            .insert(replica, SteadyMillis(now.0 + lasts), claim);
        if self.phase == Phase::Open {
            self.enter(Phase::Comparing);
        }
    }

    /// The work of [`Action::Settle`] is done.
    pub fn settled(&mut self, now: SteadyMillis) -> Option<Action> {
        if self.phase != Phase::Settling {
            return None;
        }
        self.yielded_at.get_or_insert(now);
        self.enter(Phase::Yielding);
        self.is_promoted.then(|| self.keep_yielding(now))?
    }

    /// Handles the passing of time. `census` is None without a current report of the Sentinels or the cluster.
    pub fn tick(&mut self, census: Option<&Census>, now: SteadyMillis) -> Option<Action> {
        self.claims.drop_ended(now);
        if let Some(census) = census.filter(|census| self.phase.compares() && !census.is_pending) {
            self.known = Some(census.clone());
        }
        if self.phase != Phase::Yielding || census.is_none_or(|census| !census.lacks_candidate) {
            self.candidate_seen_at = now;
        }
        match self.phase {
            Phase::Open if self.has_heard_whole_group(now) => {
                self.confirm();
                None
            }
            Phase::Comparing if self.awaits_replicas(census, now) => None,
            Phase::Comparing if self.claims.is_empty() => {
                self.enter(Phase::Open);
                None
            }
            Phase::Comparing => {
                self.enter(Phase::Settling);
                Some(Action::Settle)
            }
            Phase::Yielding => self.keep_yielding(now),
            _ => None,
        }
    }

    /// True if a server that asks from now on is new in the group. Its data must not replace that of the group, whatever its version is.
    /// A blank primary has nothing to lose to it.
    fn has_heard_whole_group(&self, now: SteadyMillis) -> bool {
        let has_met_all = |known: &Census| !known.has_unmet(Presence::Down, &self.met);
        now.0 - self.since.0 >= MAX_WAIT
            && !self.version.is_blank()
            && self.known.as_ref().is_some_and(has_met_all)
    }

    /// True if a replica that has not asked yet may have the newest data.
    fn awaits_replicas(&self, census: Option<&Census>, now: SteadyMillis) -> bool {
        let limit = census.map_or(REUNION, |census| self.longest_wait(census));
        now.0 - self.since.0 < limit
    }

    /// The more is at stake, and the likelier a replica is to report, the longer this primary waits for it.
    fn longest_wait(&self, census: &Census) -> i64 {
        let has_unmet = |least| census.has_unmet(least, &self.met);
        let is_all_at_stake = self.version.is_blank() && self.claims.is_empty();
        // Sentinels that were set up anew know no replicas yet.
        let may_have_unknown = is_all_at_stake && census.replicas.is_empty();
        if census.has(Presence::Leading) || is_all_at_stake && has_unmet(Presence::Stopped) {
            MAX_WAIT
        } else if has_unmet(Presence::Running) {
            match self.has_own_aof {
                true => MAX_WAIT_WITH_AOF,
                false => MAX_WAIT,
            }
        } else if !census.are_all_met(&self.met) || may_have_unknown || census.may_be_promoting {
            // A replica that is not recognized may be a new one, which has merely asked before the listed ones.
            REUNION
        } else {
            0
        }
    }

    fn keep_yielding(&mut self, now: SteadyMillis) -> Option<Action> {
        let waited = now.0 - self.yielded_at.unwrap_or(now).0;
        if self.claims.is_empty() {
            (self.since, self.met) = (now, Met::new());
            self.enter(Phase::Comparing);
            return None;
        }
        // Such a replica may have nothing but heartbeats more, and would stop the group for as long as it is not promoted.
        let is_in_vain = now.0 - self.candidate_seen_at.0 > FETCH_DELAY
            && !self.version.is_blank()
            && self.claims.iter().all(|(_, claim)| claim.has_only_offset());
        if waited > MAX_YIELD || is_in_vain {
            self.confirm();
            return Some(Action::GiveUp);
        }
        let source = self.source_to_fetch(waited)?;
        self.enter(Phase::Fetching);
        Some(Action::Fetch(source))
    }

    /// A replica with the newest data, once this primary has `waited` long enough for such a replica to take over.
    fn source_to_fetch(&self, waited: i64) -> Option<ReplicaAddress> {
        let is_newest = |claim: &Applicant| {
            let mut others = self.claims.iter();
            !others.any(|(_, other)| other.version.is_newer_than(&claim.version))
        };
        let mut newest = self.claims.iter().filter(|(_, claim)| is_newest(claim));
        let expects_failover = newest.clone().any(|(_, claim)| claim.may_be_promoted);
        let delay = if expects_failover {
            MAX_FAILOVER
        } else {
            FETCH_DELAY
        };
        let (source, _) = newest.find(|(_, claim)| claim.may_be_fetched)?;
        (self.is_promoted || waited > delay).then(|| source.clone())
    }

    fn enter(&mut self, phase: Phase) {
        self.phase = phase;
        if self.service() == Service::Serving {
            self.yielded_at = None;
        }
        let is_comparing = !matches!(phase, Phase::Loading | Phase::Primary | Phase::Replica);
        assert!(phase != Phase::Primary || self.is_confirmed, "invariant 1");
        assert!(
            !matches!(phase, Phase::Open | Phase::Primary) || self.claims.is_empty(),
            "invariant 2"
        );
        assert!(!(is_comparing && self.is_confirmed), "invariant 3");
    }
}
