//! A primary of a Sentinel's group that has restarted, and may lack data that its replicas have.
//!
//! A full copy would spread the loss. So the primary first meets its replicas, and gives way to one that has more:
//!
//! ```text
//!   Waiting ── all replicas have asked, or are gone ──> Open ── first write ──> Trusted
//!     │  ^                                               │
//!     v  └─ that replica is gone ─┐                      │
//!   Outdated ─────────────────────┘ <────────────────────┘  a replica with more data asks
//! ```
//!
//! Sentinels take an outdated primary for a failed one, and promote the replica.
//!
//! Invariant: no replica with more data gets a copy before this primary is trusted.

mod contents;
mod label;

pub use contents::{Contents, Source};
pub use label::{AofPosition, Label};

use engine::ordered::{OrderedMap, OrderedSet};
use engine::time::SteadyMillis;

use crate::history::Former;
use crate::primary::ResyncRequest;

/// Time in milliseconds within which each running replica connects. They try once a second.
pub const REUNION: i64 = 2500;
/// Longest wait for replicas that are up but don't connect, in milliseconds. They may be loading their own files.
const LONGEST_WAIT: i64 = 60_000;
/// Time in milliseconds after which a replica with more data counts as gone, unless it asks again.
const CLAIM: i64 = 5000;
/// The same for a replica of Redis, which stops asking when PING fails. It covers the default `down-after-milliseconds`.
const SINGLE_CLAIM: i64 = 60_000;
/// Most replicas that are remembered. Their addresses come from clients.
const MOST_REPLICAS: usize = 64;

/// Host and port at which a replica accepts connections.
pub type ReplicaAddress = (String, u16);

/// Data that a replica reports before PSYNC, as a word of `REPLCONF capa`. Other servers ignore unknown words there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Holding {
    /// No report: the replica is not Darter, or does not know its Sentinels.
    #[default]
    Unreported,
    /// It has not counted its keys yet.
    Uncounted,
    /// It has no keys.
    Nothing,
    /// It has keys.
    Keys,
    /// It has keys, and had a link to this address a short time ago.
    Recent,
}

impl Holding {
    /// The word for `REPLCONF capa`.
    pub fn word(self) -> Option<&'static [u8]> {
        match self {
            Holding::Unreported => None,
            Holding::Uncounted => Some(b"uncounted-keys"),
            Holding::Nothing => Some(b"no-keys"),
            Holding::Keys => Some(b"has-keys"),
            Holding::Recent => Some(b"recent-keys"),
        }
    }

    /// Parses a word of `REPLCONF capa`. None if it is another capability.
    pub fn parse(word: &[u8]) -> Option<Holding> {
        let all = [
            Holding::Uncounted,
            Holding::Nothing,
            Holding::Keys,
            Holding::Recent,
        ];
        all.into_iter().find(|one| one.word() == Some(word))
    }
}

/// Data that a restarted primary may lack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gap {
    /// All: it has no keys.
    Everything,
    /// The writes after its snapshot, which ends here.
    After(Former),
}

/// Consequence for the clients of a primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Standing {
    /// It serves as any primary does.
    Trusted,
    /// Commands on data wait, because replicas may still report more data.
    Waiting,
    /// It serves, but gives way to a replica with more data until the first write.
    Open,
    /// A replica has more data. PING and commands on data fail.
    Outdated,
}

/// Replicas that have more data than their primary, each with the time at which it counts as gone.
#[derive(Clone, Debug, Default)]
pub struct Claims(OrderedMap<ReplicaAddress, SteadyMillis>);

impl Claims {
    /// Records or renews a claim. If there are too many, the one that ends first is dropped.
    pub fn insert(&mut self, replica: ReplicaAddress, until: SteadyMillis) {
        self.0.insert(replica, until);
        if self.0.len() > MOST_REPLICAS
            && let Some((first, _)) = self.0.iter().min_by_key(|(_, until)| **until)
        {
            self.0.remove(&first.clone());
        }
    }

    /// Returns true if the replica had a claim.
    pub fn remove(&mut self, replica: &ReplicaAddress) -> bool {
        self.0.remove(replica).is_some()
    }

    /// True if one of the replicas does not count as gone yet.
    pub fn has_current(&self, now: SteadyMillis) -> bool {
        self.0.values().any(|until| now < *until)
    }

    /// The replicas, including those that count as gone.
    pub fn replicas(&self) -> impl Iterator<Item = &ReplicaAddress> {
        self.0.keys()
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn drop_ended(&mut self, now: SteadyMillis) {
        self.0.retain(|_, until| now < *until);
    }
}

/// State of a restarted primary that is not trusted yet.
#[derive(Clone, Debug)]
pub struct Restart {
    gap: Gap,
    since: SteadyMillis,
    is_open: bool,
    /// A command that can write has run. Claims count only once the data is known to be unchanged.
    may_have_changed: bool,
    /// Replicas that have asked, and have no more data.
    met: OrderedSet<ReplicaAddress>,
    claims: Claims,
}

impl Restart {
    /// A primary that has just loaded its files.
    pub fn new(gap: Gap, now: SteadyMillis) -> Self {
        Restart {
            gap,
            since: now,
            is_open: false,
            may_have_changed: false,
            met: OrderedSet::new(),
            claims: Claims::default(),
        }
    }

    /// The current standing, which is never [`Standing::Trusted`]: the caller drops this state at the first write.
    pub fn standing(&self) -> Standing {
        match (self.claims.is_empty(), self.is_open) {
            (false, _) if self.may_have_changed => Standing::Waiting,
            (false, _) => Standing::Outdated,
            (true, true) => Standing::Open,
            (true, false) => Standing::Waiting,
        }
    }

    /// The end of the loaded snapshot, while a replica is known to have newer data.
    pub fn outdated_snapshot(&self) -> Option<Former> {
        match (self.standing(), self.gap) {
            (Standing::Outdated, Gap::After(end)) => Some(end),
            _ => None,
        }
    }

    /// True if the data is that of the loaded snapshot, and a replica has newer data or may yet report some. False once a replica
    /// follows this primary: heartbeats raise its offset, so at the next start it would look newer than the loaded snapshot.
    pub fn has_unserved_snapshot(&self) -> bool {
        let is_followed = !self.met.is_empty() && self.claims.is_empty();
        matches!(self.gap, Gap::After(_)) && !self.may_have_changed && !is_followed
    }

    /// True if the caller has to look whether the first write has happened.
    pub fn may_have_changed(&self) -> bool {
        self.may_have_changed
    }

    /// Records that a command which can write is about to run, if the standing allows that.
    pub fn expect_write(&mut self) {
        self.may_have_changed |= self.standing() == Standing::Open;
    }

    /// Records that the data was unchanged at a time when commands had to wait.
    pub fn note_unchanged(&mut self) {
        self.may_have_changed &= self.is_open;
    }

    /// Replicas with more data.
    pub fn claimants(&self) -> impl Iterator<Item = &ReplicaAddress> {
        self.claims.replicas()
    }

    /// Handles timers. `expected` is the number of replicas that the Sentinels consider up.
    pub fn tick(&mut self, expected: usize, now: SteadyMillis) {
        if !self.claims.is_empty() {
            self.claims.drop_ended(now);
            self.since = now;
            return;
        }
        let (elapsed, is_incomplete) = (now.0 - self.since.0, self.met.len() < expected);
        let waits = match self.gap {
            Gap::Everything if is_incomplete => elapsed < LONGEST_WAIT,
            // A Sentinel that was set up anew with this server knows no replicas yet.
            Gap::Everything => expected == 0 && elapsed < REUNION,
            Gap::After(_) => is_incomplete && elapsed < REUNION,
        };
        self.is_open |= !waits;
    }

    /// Handles the request of a replica for data. Returns false if it has to ask again later.
    pub fn admits(
        &mut self,
        replica: ReplicaAddress,
        holding: Holding,
        request: Option<ResyncRequest>,
        now: SteadyMillis,
    ) -> bool {
        let has_more = match (self.gap, request, holding) {
            (Gap::After(end), Some(it), _) if it.history == end.id => it.offset > end.end,
            (_, _, Holding::Uncounted) => return false,
            // The snapshot may be from before a failover, which keeps the offsets. Other replicas may be stale former primaries.
            (Gap::After(end), Some(it), Holding::Recent) => it.offset > end.end,
            (Gap::After(end), Some(it), Holding::Keys | Holding::Unreported) => it.is_beyond(end),
            (Gap::After(_), ..) => false,
            (Gap::Everything, _, Holding::Unreported) => request.is_some_and(|it| it.offset.0 > 0),
            (Gap::Everything, _, holding) => holding != Holding::Nothing,
        };
        if has_more {
            self.claim(replica, holding, now);
            return false;
        }
        self.claims.remove(&replica);
        if self.met.len() < MOST_REPLICAS {
            self.met.insert(replica);
        }
        // With the offset of an empty copy, a replica could be preferred to one that has loaded its own files.
        self.claims.is_empty() && (self.is_open || self.gap != Gap::Everything)
    }

    /// Records that a replica has more data.
    pub fn claim(&mut self, replica: ReplicaAddress, holding: Holding, now: SteadyMillis) {
        let lasts = match holding {
            Holding::Unreported => SINGLE_CLAIM,
            _ => CLAIM,
        };
        self.is_open = false;
        self.met.remove(&replica);
        self.claims.insert(replica, SteadyMillis(now.0 + lasts));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ReplicationId, ReplicationOffset};

    fn ask(restart: &mut Restart, port: u16, holding: Holding, offset: u64, now: i64) -> bool {
        let request = ResyncRequest {
            history: ReplicationId::NONE,
            offset: ReplicationOffset(offset),
        };
        let replica = (String::new(), port);
        restart.admits(replica, holding, Some(request), SteadyMillis(now))
    }

    fn standing(restart: &mut Restart, expected: usize, now: i64) -> Standing {
        restart.tick(expected, SteadyMillis(now));
        restart.standing()
    }

    fn empty() -> Restart {
        Restart::new(Gap::Everything, SteadyMillis(0))
    }

    #[test]
    fn an_empty_primary_gives_way_until_the_replica_with_data_is_gone() {
        let mut restart = empty();
        assert!(!ask(&mut restart, 1, Holding::Keys, 0, 100));
        assert_eq!(standing(&mut restart, 1, 5000), Standing::Outdated);
        assert!(!ask(&mut restart, 2, Holding::Nothing, 0, 5000));
        assert_eq!(standing(&mut restart, 2, 5100), Standing::Waiting);
        assert_eq!(standing(&mut restart, 2, 9000), Standing::Waiting);
        assert_eq!(standing(&mut restart, 1, 9100), Standing::Open);
        assert!(!ask(&mut restart, 1, Holding::Keys, 0, 90_000));
        assert_eq!(restart.standing(), Standing::Outdated);
    }

    #[test]
    fn a_group_without_data_or_without_replicas_comes_up() {
        let mut restart = empty();
        assert!(!ask(&mut restart, 1, Holding::Uncounted, 0, 100));
        assert_eq!(standing(&mut restart, 1, 200), Standing::Waiting);
        assert!(!ask(&mut restart, 1, Holding::Nothing, 77, 1100));
        assert_eq!(standing(&mut restart, 1, 1200), Standing::Open);
        assert!(ask(&mut restart, 1, Holding::Nothing, 77, 2100));
        for (expected, end) in [(0, REUNION), (1, LONGEST_WAIT)] {
            let mut restart = empty();
            assert_eq!(standing(&mut restart, expected, end - 1), Standing::Waiting);
            assert_eq!(standing(&mut restart, expected, end), Standing::Open);
        }
    }

    #[test]
    fn a_replica_without_a_report_is_judged_by_its_offset() {
        let mut restart = empty();
        ask(&mut restart, 1, Holding::Unreported, 0, 0);
        assert_eq!(restart.standing(), Standing::Waiting);
        ask(&mut restart, 2, Holding::Unreported, 1, 0);
        assert_eq!(standing(&mut restart, 2, 40_000), Standing::Outdated);
    }

    #[test]
    fn a_snapshot_of_an_unrelated_history_is_outdated_only_by_a_recent_replica() {
        let (id, end) = (ReplicationId::from_random([1; 20]), ReplicationOffset(50));
        let mut restart = Restart::new(Gap::After(Former { id, end }), SteadyMillis(0));
        assert!(!ask(&mut restart, 1, Holding::Uncounted, 99, 0));
        assert!(ask(&mut restart, 1, Holding::Keys, 99, 0));
        assert!(ask(&mut restart, 1, Holding::Recent, 50, 0));
        assert!(!ask(&mut restart, 2, Holding::Recent, 51, 0));
        assert_eq!(restart.standing(), Standing::Outdated);
    }

    #[test]
    fn a_snapshot_is_outdated_by_later_writes_of_its_history() {
        let (id, end) = (ReplicationId::NONE, ReplicationOffset(50));
        let mut restart = Restart::new(Gap::After(Former { id, end }), SteadyMillis(0));
        assert!(ask(&mut restart, 1, Holding::Keys, 50, 0));
        assert_eq!(standing(&mut restart, 2, REUNION), Standing::Open);
        assert_eq!(restart.outdated_snapshot(), None);
        assert!(!ask(&mut restart, 2, Holding::Keys, 51, REUNION));
        assert_eq!(restart.outdated_snapshot(), Some(Former { id, end }));
        assert_eq!(restart.standing(), Standing::Outdated);
    }

    #[test]
    fn a_snapshot_is_outdated_by_a_later_history_but_not_by_an_earlier_one() {
        let next = |parent| ReplicationId::from_random([7; 20]).after(parent);
        let earlier = ReplicationId::from_random([0xff; 20]);
        let (id, end) = (next(earlier), ReplicationOffset(50));
        let (offset, now) = (ReplicationOffset(51), SteadyMillis(0));
        for (history, is_admitted) in [(earlier, true), (next(id), false), (next(next(id)), false)]
        {
            let mut restart = Restart::new(Gap::After(Former { id, end }), now);
            let request = Some(ResyncRequest { history, offset });
            let admits = restart.admits((String::new(), 1), Holding::Keys, request, now);
            assert_eq!(admits, is_admitted, "{history}");
        }
    }

    #[test]
    fn a_snapshot_is_unserved_until_a_replica_or_a_writer_is_admitted() {
        let (id, end) = (ReplicationId::NONE, ReplicationOffset(50));
        let mut restart = Restart::new(Gap::After(Former { id, end }), SteadyMillis(0));
        assert!(restart.has_unserved_snapshot());
        assert_eq!(standing(&mut restart, 2, REUNION), Standing::Open);
        assert!(restart.has_unserved_snapshot());
        let mut written = restart.clone();
        written.expect_write();
        assert!(!written.has_unserved_snapshot());
        assert!(ask(&mut restart, 1, Holding::Keys, 50, REUNION));
        assert!(!restart.has_unserved_snapshot());
        assert!(!ask(&mut restart, 2, Holding::Keys, 51, REUNION));
        assert!(restart.has_unserved_snapshot());
        assert!(!empty().has_unserved_snapshot());
    }

    #[test]
    fn a_claim_waits_until_the_data_is_known_to_be_unchanged() {
        let mut restart = empty();
        assert_eq!(standing(&mut restart, 0, REUNION), Standing::Open);
        restart.expect_write();
        assert!(!ask(&mut restart, 1, Holding::Keys, 0, REUNION));
        assert_eq!(restart.standing(), Standing::Waiting);
        restart.note_unchanged();
        restart.expect_write();
        assert_eq!(restart.standing(), Standing::Outdated);
    }
}
