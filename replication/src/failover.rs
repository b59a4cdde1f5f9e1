//! FAILOVER: a primary hands its role to one of its replicas without data loss or a full resync.
//!
//! ```text
//!   Idle ─> Waits ── a replica has acknowledged everything ──> HandsOver ── it takes over ──> Idle, as its replica
//!             │                                                 └── it refuses, or FAILOVER ABORT ──> Idle, as a primary
//!             └── deadline passed ──> Idle, or HandsOver with FORCE
//! ```
//!
//! Invariant: the server accepts writes only in Idle. The caller enforces this.

use std::fmt;

use engine::time::SteadyMillis;

use crate::offset::ReplicationOffset;
use crate::primary::{Primary, Replica};

/// Address at which a replica accepts connections, as it reported it to its primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// Host name or IP address.
    pub host: String,
    /// TCP port.
    pub port: u16,
}

impl fmt::Display for Target {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:{}", self.host, self.port)
    }
}

/// Arguments of FAILOVER.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Order {
    /// Replica that takes over. None: the first one that has acknowledged everything.
    pub target: Option<Target>,
    /// Time at which waiting for the replica ends. None: no limit.
    pub deadline: Option<SteadyMillis>,
    /// True if the target takes over at the deadline even if it lacks writes (FORCE).
    pub is_forced: bool,
}

/// Reasons to refuse FAILOVER.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// Another failover is in progress.
    UnderWay,
    /// The primary has no replicas.
    NoReplicas,
    /// FORCE needs both a target and a timeout.
    NothingToForce,
    /// The target is not a replica of this server.
    NotAReplica,
    /// The target has not finished its initial synchronisation.
    NotOnline,
}

/// Next step of a failover.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Keep waiting.
    Stay,
    /// This server becomes a replica of the target, which takes over.
    HandOver(Target, Cause),
    /// The deadline has passed and no replica has acknowledged everything.
    GiveUp,
}

/// Reason why a replica takes over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// It has acknowledged the whole stream.
    Synced,
    /// The deadline has passed, and FORCE was given.
    Forced,
}

/// State of a failover.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Failover {
    /// No failover is in progress.
    #[default]
    Idle,
    /// Writes are paused while replicas catch up.
    Waits {
        /// Arguments of the command.
        order: Order,
        /// True once all writes made before the pause are in the stream.
        is_complete: bool,
    },
    /// This server has asked the replica to take over.
    HandsOver(Target),
}

impl Failover {
    /// Value of `master_failover_state` in INFO.
    pub fn name(&self) -> &'static str {
        match self {
            Failover::Idle => "no-failover",
            Failover::Waits { .. } => "waiting-for-sync",
            Failover::HandsOver(_) => "failover-in-progress",
        }
    }

    /// True while a failover is in progress.
    pub fn is_under_way(&self) -> bool {
        *self != Failover::Idle
    }

    /// Starts a failover.
    ///
    /// # Errors
    /// Reason for the refusal.
    pub fn begin(&mut self, order: Order, primary: &Primary) -> Result<(), Refusal> {
        if self.is_under_way() {
            return Err(Refusal::UnderWay);
        }
        if primary.copies().next().is_none() {
            return Err(Refusal::NoReplicas);
        }
        if order.is_forced && (order.target.is_none() || order.deadline.is_none()) {
            return Err(Refusal::NothingToForce);
        }
        if let Some(target) = &order.target {
            let is_target = |it: &&Replica| may_take_over(it) && address(it) == *target;
            let replica = primary.replicas().iter().find(is_target);
            let replica = replica.ok_or(Refusal::NotAReplica)?;
            if !replica.is_online() {
                return Err(Refusal::NotOnline);
            }
        }
        let is_complete = false;
        *self = Failover::Waits { order, is_complete };
        Ok(())
    }

    /// Reports that the stream now holds all writes and will not grow.
    pub fn complete(&mut self) {
        if let Failover::Waits { is_complete, .. } = self {
            *is_complete = true;
        }
    }

    /// Decides the next step. `all` is the end of the stream, or None while this primary may lack data of other servers.
    pub fn look(
        &self,
        primary: &Primary,
        all: Option<ReplicationOffset>,
        now: SteadyMillis,
    ) -> Step {
        let Failover::Waits { order, is_complete } = self else {
            return Step::Stay;
        };
        let is_wanted = |it: &&Replica| {
            let target = order.target.as_ref();
            may_take_over(it) && target.is_none_or(|target| address(it) == *target)
        };
        let has_all = |replica: &&Replica| {
            replica.is_online() && all.is_some() && replica.acknowledged >= all
        };
        let mut replicas = primary.replicas().iter().filter(is_wanted);
        if let Some(replica) = replicas.find(has_all).filter(|_| *is_complete) {
            return Step::HandOver(address(replica), Cause::Synced);
        }
        let is_over = order.deadline.is_some_and(|deadline| now >= deadline);
        match &order.target {
            _ if !is_over => Step::Stay,
            Some(target) if order.is_forced => Step::HandOver(target.clone(), Cause::Forced),
            _ => Step::GiveUp,
        }
    }
}

/// True if the replica has reported the port at which it listens.
fn may_take_over(replica: &Replica) -> bool {
    replica.introduction.port != 0
}

fn address(replica: &Replica) -> Target {
    Target {
        host: replica.introduction.ip.clone(),
        port: replica.introduction.port,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::History;
    use crate::id::ReplicationId;
    use crate::primary::{Introduction, Link, LogStatus, ReplicaId, ResyncRequest};

    const NOW: SteadyMillis = SteadyMillis(1000);
    const LATER: SteadyMillis = SteadyMillis(2000);

    fn target(port: u16) -> Target {
        let host = "10.0.0.1".to_owned();
        Target { host, port }
    }

    /// A primary with ten bytes of stream. The replicas at ports 1 and 2 follow it, the one at port 3 waits for a snapshot.
    fn primary() -> Primary {
        let (mut primary, mut history) = (Primary::default(), History::new(ReplicationId::NONE));
        primary.open_backlog(ReplicationOffset(0), 100);
        for port in 1..=3 {
            let link = Link {
                core: 0,
                connection: 0,
            };
            let introduction = Introduction {
                ip: target(port).host,
                port,
                ..Introduction::default()
            };
            let replica = Primary::newcomer(ReplicaId(port.into()), link, introduction, NOW);
            let (history_id, offset) = (history.id(), history.offset());
            let request = ResyncRequest {
                history: history_id,
                offset,
            };
            match port {
                3 => primary.admit(replica),
                _ => assert!(primary.resume(&history, request, replica).is_ok()),
            }
        }
        primary.push(&[0; 10], LogStatus::Unlogged);
        history.advance(10);
        primary
    }

    fn begun(order: Order) -> Failover {
        let mut failover = Failover::default();
        assert_eq!(failover.begin(order, &primary()), Ok(()));
        failover.complete();
        failover
    }

    #[test]
    fn impossible_failovers_are_refused() {
        let refusal = |order: Order| Failover::default().begin(order, &primary()).err();
        let to = |port| Order {
            target: Some(target(port)),
            ..Order::default()
        };
        assert_eq!(refusal(to(3)), Some(Refusal::NotOnline));
        assert_eq!(refusal(to(4)), Some(Refusal::NotAReplica));
        let forced = Order {
            is_forced: true,
            ..to(1)
        };
        assert_eq!(refusal(forced.clone()), Some(Refusal::NothingToForce));
        let deadline = Some(LATER);
        assert_eq!(refusal(Order { deadline, ..forced }), None);
        let nobody = Failover::default().begin(Order::default(), &Primary::default());
        assert_eq!(nobody, Err(Refusal::NoReplicas));
        let mut failover = begun(to(1));
        assert_eq!(failover.begin(to(2), &primary()), Err(Refusal::UnderWay));
    }

    #[test]
    fn the_first_replica_with_everything_takes_over() {
        let (all, mut primary) = (ReplicationOffset(10), primary());
        let anybody = begun(Order::default());
        let second = begun(Order {
            target: Some(target(2)),
            ..Order::default()
        });
        assert_eq!(anybody.look(&primary, Some(all), NOW), Step::Stay);
        primary.acknowledge(ReplicaId(2), ReplicationOffset(9), None, NOW);
        primary.acknowledge(ReplicaId(1), all, None, NOW);
        let first = Step::HandOver(target(1), Cause::Synced);
        assert_eq!(anybody.look(&primary, Some(all), NOW), first);
        assert_eq!(anybody.look(&primary, None, NOW), Step::Stay);
        let mut hasty = Failover::default();
        assert_eq!(hasty.begin(Order::default(), &primary), Ok(()));
        assert_eq!(hasty.look(&primary, Some(all), NOW), Step::Stay);
        assert_eq!(second.look(&primary, Some(all), LATER), Step::Stay);
        primary.acknowledge(ReplicaId(2), all, None, NOW);
        let step = Step::HandOver(target(2), Cause::Synced);
        assert_eq!(second.look(&primary, Some(all), NOW), step);
    }

    #[test]
    fn at_the_deadline_only_a_forced_failover_continues() {
        let (all, primary) = (ReplicationOffset(10), primary());
        let order = Order {
            target: Some(target(1)),
            deadline: Some(LATER),
            is_forced: false,
        };
        let gentle = begun(order.clone());
        assert_eq!(gentle.look(&primary, Some(all), NOW), Step::Stay);
        assert_eq!(gentle.look(&primary, Some(all), LATER), Step::GiveUp);
        let is_forced = true;
        let forced = begun(Order { is_forced, ..order });
        assert_eq!(forced.look(&primary, Some(all), NOW), Step::Stay);
        let step = Step::HandOver(target(1), Cause::Forced);
        assert_eq!(forced.look(&primary, Some(all), LATER), step);
    }
}
