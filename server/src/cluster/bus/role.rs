//! The server's role as the bus thread knows it. Changes take several steps on the cores, so results can be out of date.

use cluster::machine::{Replication, Sync};
use cluster::nodes::NodeId;
use replication::replica::LinkState;

use crate::core::process::Process;
use crate::replication::replica::following::Report;
use cluster::machine::{Machine, Member};

/// Requested changes of the role.
#[derive(Debug, Default)]
pub(super) struct Role {
    /// Primary of the last request.
    primary: Option<NodeId>,
    /// Number of changes that are not done.
    changes: usize,
    /// Number of pauses that are not complete.
    pauses: usize,
}

impl Role {
    /// Records a request to follow `primary`, or to become a primary.
    pub(super) fn begin_change(&mut self, primary: Option<NodeId>) {
        self.primary = primary;
        self.changes += 1;
    }

    pub(super) fn end_change(&mut self) {
        self.changes -= 1;
    }

    pub(super) fn begin_pause(&mut self) {
        self.pauses += 1;
    }

    /// Records that a pause is complete. Returns false if a later one was requested: writes resume between the two.
    pub(super) fn complete_pause(&mut self) -> bool {
        self.pauses -= 1;
        self.pauses == 0
    }

    /// Reads the state of the replication.
    pub(super) fn replication(&self, process: &Process) -> Replication {
        let state = &process.replication;
        // During a change the report may still describe the former primary.
        let report = state.following.report().filter(|_| self.changes == 0);
        let sync = |report| sync_of(&report, process.loading.keeps_clients());
        let sync = report.map_or(Sync::Waiting, sync);
        Replication {
            offset: state.history().offset().0,
            source: self.primary.map(|primary| (primary, sync)),
        }
    }
}

/// State of a replica's data. `is_replacing` is true while a load replaces the data in place. Until then the old data is whole,
/// and better than none if the primary dies during the transfer.
fn sync_of(report: &Report, is_replacing: bool) -> Sync {
    if report.is_unrelated && is_replacing {
        Sync::Loading
    } else if report.refusal.is_some() {
        Sync::Incomplete
    } else if report.is_unrelated || !report.was_joined {
        Sync::Waiting
    } else if report.state == LinkState::Connected {
        let received_at = report.received_at;
        Sync::Synced { received_at }
    } else {
        // Bytes of a new handshake don't make the data any newer.
        let received_at = report
            .lost
            .map_or(report.received_at, |lost| lost.min(report.received_at));
        Sync::Synced { received_at }
    }
}

/// The server's state as a member. None without `replicas-before-reply`.
pub(super) fn member(process: &Process) -> Option<Member> {
    let members = &process.replication.members;
    let state = members.lock();
    let membership = state.membership.as_ref()?;
    Some(Member {
        report: membership.report(process.replication.history().offset(), String::new()),
        roster: membership.roster().cloned(),
        lacks_list: membership.lacks_list(),
        can_confirm: membership.can_confirm(),
        is_outdated: members.is_outdated(),
        wanted_fence: membership.wanted_fence(),
        is_guest: state.is_guest(),
    })
}

/// Tells the server what the cluster knows about its group.
pub(super) fn advise(process: &Process, machine: &Machine) {
    let members = &process.replication.members;
    let advice = machine.advice();
    let mut state = members.lock();
    if let Some(membership) = &mut state.membership {
        membership.advise(advice);
    }
    // A primary finds its own reasons.
    if members.reign().is_none() {
        members.set_obstacle(machine.obstacle_to_failover());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::recorded::Refusal;
    use config::topic::replication::Primary;
    use engine::time::SteadyMillis;

    #[test]
    fn a_replica_that_has_refused_a_command_has_no_data_for_an_election() {
        let (host, port) = ("a".into(), 1);
        let mut report = Report::begun(Primary { host, port }, SteadyMillis(0));
        report.was_joined = true;
        assert!(matches!(sync_of(&report, false), Sync::Synced { .. }));
        report.refusal = Refusal::after("set", b"ERR syntax error", true);
        assert_eq!(sync_of(&report, false), Sync::Incomplete);
    }
}
