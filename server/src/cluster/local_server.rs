//! Tells the bus thread the state of the cores and of the replication.

use crate::core::process::Process;
use bus::LocalServer;
use cluster::machine::{Machine, Member, Sync};
use engine::time::SteadyMillis;
use replication::DataVersion;
use replication::lifecycle::Service;
use replication::replica::LinkState;
use storage::replication::replica::following::Report;

impl LocalServer for Process {
    fn last_turn(&self) -> SteadyMillis {
        self.turns.latest()
    }

    fn has_full_queue(&self) -> bool {
        self.pubsub.has_full_queue()
    }

    fn offset(&self) -> u64 {
        self.replication.history().offset().0
    }

    fn version(&self) -> DataVersion {
        self.replication.history().version().unwrap_or_default()
    }

    fn service(&self) -> Service {
        self.replication.life.service()
    }

    fn report_shard(&self, machine: &Machine) {
        self.replication.history().join(machine.group_mark());
        if !machine.is_loading_files() {
            let (census, mut life) = (machine.census(), self.replication.life.lock());
            life.needs_no_comparison = census.is_none() && machine.is_primary();
            life.census = census;
        }
    }

    fn sync(&self) -> Sync {
        let sync = |report| sync_of(&report, self.storage.loading.keeps_clients());
        self.replication
            .following
            .report()
            .map_or(Sync::Waiting, sync)
    }

    fn member(&self) -> Option<Member> {
        let members = &self.replication.members;
        let state = members.lock();
        let membership = state.membership.as_ref()?;
        Some(Member {
            report: membership.report(self.replication.history().offset(), String::new()),
            roster: membership.roster().cloned(),
            lacks_list: membership.lacks_list(),
            can_confirm: membership.can_confirm(),
            is_outdated: members.is_outdated(),
            wanted_fence: membership.wanted_fence(),
            is_guest: state.is_guest(),
        })
    }

    fn exchange_fingerprints(&self, machine: &mut Machine) {
        let mut differences = self.records.differences.lock();
        if let Some(own) = differences.own_line.take() {
            differences.nodes = machine.exchange_fingerprints(own);
        }
    }

    fn advise(&self, machine: &Machine) {
        let members = &self.replication.members;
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
    } else {
        let is_linked = report.state == LinkState::Connected;
        // Bytes of a new handshake don't make the data any newer.
        let lost = report.lost.filter(|_| !is_linked);
        Sync::Synced {
            received_at: lost.map_or(report.received_at, |lost| lost.min(report.received_at)),
            is_linked,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use config::topic::replication::Primary;
    use storage::log::recorded::Refusal;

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
