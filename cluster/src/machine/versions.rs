//! The versions of the data within a shard: which replica may replace its primary, and which one goes first.
//!
//! A restarted primary compares its data with that of its replicas by itself; see [`replication::lifecycle`]. The cluster only tells
//! it which replicas there are, and elects another primary if it yields. [`super::source`] looks after primaries that can't compare.

use engine::time::SteadyMillis;
use replication::DataVersion;
use replication::id::GroupMark;
use replication::lifecycle::{Census, Presence, Service};
use replication::version::{Comparison, adapter};

use super::{Action, Machine};
use crate::bus::Body;
use crate::nodes::{DataReport, Fitness, Node, NodeKey};

impl Machine {
    /// The replicas that this primary has to hear before it serves. None if it has no slots, and so nothing to compare.
    pub fn census(&self) -> Option<Census> {
        if !self.holds_data(NodeKey::ME) {
            return None;
        }
        // A former primary of the shard becomes a replica on its return, which this node may have missed while it was down.
        let may_follow = |node: &Node| {
            node.primary() == Some(NodeKey::ME)
                || node.group == self.me().group && node.contact.received_at.is_none()
        };
        let replicas = self.table.others().filter(|(_, node)| may_follow(node));
        let replicas = Vec::from_iter(replicas.map(|(_, node)| node));
        let node_ids = Vec::from_iter(replicas.iter().map(|node| node.id.into()));
        let replicas = replicas.iter().map(|node| {
            let presence = if !self.is_present(node) {
                Presence::Down
            // A refusal at its former address says nothing about a replica that may have moved.
            } else if node.contact.is_refusing && !self.is_searchable(node) {
                Presence::Stopped
            } else {
                Presence::Running
            };
            let (host, port) = (node.endpoint.address_text(), node.endpoint.main_port());
            ((host.to_owned(), port), presence)
        });
        let mut own_replicas = self.table.replicas_of(NodeKey::ME);
        let has_candidate = own_replicas.any(|(_, node)| node.candidacy > self.me().config_epoch);
        Some(Census {
            replicas: replicas.collect(),
            node_ids,
            lacks_candidate: !has_candidate && self.now.steady < self.served_until(),
            ..Census::default()
        })
    }

    /// True if this node counts as a primary.
    pub fn is_primary(&self) -> bool {
        self.me().is_primary()
    }

    /// The name of this node's shard in the versions of its data.
    pub fn group_mark(&self) -> GroupMark {
        GroupMark::of(self.me().group.as_bytes())
    }

    /// True if this replica still has the data of another shard. A version with another mark is no proof of that, as the data may come
    /// from a backup.
    pub(super) fn has_foreign_data(&self) -> bool {
        let last_write = self.data.version.last_write;
        self.data.seems_foreign && last_write.is_none_or(|last| last.group != self.group_mark())
    }

    /// True until this node has loaded its data and, as a primary, knows that no replica has newer data.
    pub(super) fn is_starting(&self) -> bool {
        self.data.is_loading_files || self.data.service != Service::Serving
    }

    /// Other nodes may still take a node for failed that has just returned, so only its own messages count.
    fn is_present(&self, node: &Node) -> bool {
        node.silence(self.now.steady) <= self.settings.node_timeout
    }

    /// The version with which this node takes part in its shard.
    pub(super) fn own_version(&self) -> DataVersion {
        if self.has_foreign_data() {
            DataVersion::default()
        } else {
            self.data.version
        }
    }

    /// The report for this node's heartbeats.
    pub(super) fn own_data_report(&self) -> DataReport {
        let service = if self.data.is_loading_files || self.data.is_loading {
            Service::Loading
        } else if self.is_outdated() {
            Service::Yielding
        } else {
            self.data.service
        };
        DataReport {
            service,
            fitness: self.fitness(),
            version: self.own_version(),
        }
    }

    /// Tells the shard at once if this node's service or fitness has changed, as elections depend on both.
    pub(super) fn announce_data_report(&mut self) {
        let DataReport {
            service, fitness, ..
        } = self.own_data_report();
        let former = self.data.announced.replace((service, fitness));
        if former == Some((service, fitness)) {
            return;
        }
        let group = self.me().group;
        self.announce_to(|node| node.group == group && !node.contact.delays_elections);
        // This replica may stand only from now on, so the time that it leaves to better ones has to begin now, too.
        if let Some((primary, _)) = self.failed_primary()
            && former.is_some_and(|(_, former)| former < fitness)
            && !self.is_bound(NodeKey::ME)
        {
            self.mark_failed(primary);
        }
    }

    /// Records the report in a node's heartbeat. None for a node that keeps no version.
    pub(super) fn take_data_report(&mut self, sender: NodeKey, report: Option<DataReport>) {
        let was_better = self.goes_first(&self.table[sender]);
        let had_served = self.table[sender].contact.service() == Service::Serving;
        self.table[sender].contact.data = report.map(|report| (report, self.now.steady));
        // After a power cut the stream of the primary's former process may seem open, or an attempt to connect may hang. Meanwhile the new
        // process waits for this replica.
        let has_stopped_serving =
            had_served && self.table[sender].contact.service() != Service::Serving;
        if has_stopped_serving && self.me().primary() == Some(sender) && !self.is_bound(sender) {
            self.out.push(Action::Unlink);
        }
        // A better replica that has just started may not know of the failure. It can stand only from now on, so the time that this
        // replica leaves to it has to begin now, too.
        if let Some((primary, _)) = self.failed_primary()
            && self.table[sender].primary() == Some(primary)
            && !was_better
            && self.goes_first(&self.table[sender])
            && !self.is_bound(NodeKey::ME)
        {
            self.send_to(sender, Body::Fail(self.table[primary].id));
            self.mark_failed(primary);
        }
    }

    /// The relation of this node's data to that of another node of its shard.
    pub(super) fn compare_with(&self, node: &Node) -> Comparison {
        match node.contact.data {
            Some((report, _)) => self.own_version().compare(&report.version),
            None => self.compare_offset_with(node),
        }
    }

    fn compare_offset_with(&self, node: &Node) -> Comparison {
        adapter::of_offset(self.data_offset()).compare(&adapter::of_offset(node.offset.0))
    }

    /// The order of this replica and another one as candidates. [`Comparison::Older`] means that the other one goes first.
    pub(super) fn rank_against(&self, sibling: &Node) -> Comparison {
        let Some((report, _)) = sibling.contact.data else {
            return self.compare_offset_with(sibling);
        };
        match self.compare_with(sibling) {
            Comparison::Same | Comparison::Unrelated => match self.fitness().cmp(&report.fitness) {
                std::cmp::Ordering::Equal => self.compare_offset_with(sibling),
                by_fitness => by_fitness.into(),
            },
            by_version => by_version,
        }
    }

    fn goes_first(&self, sibling: &Node) -> bool {
        sibling.contact.data.is_some()
            && !sibling.is_passive
            && self.compare_with(sibling) == Comparison::Older
    }

    /// True if this replica's primary has restarted with older data than some replica has.
    pub(super) fn is_primary_behind(&self) -> bool {
        let primary = self.me().primary();
        primary.is_some_and(|key| {
            self.data.is_ahead || self.table[key].contact.service() == Service::Yielding
        })
    }

    /// This node's own reason to stand for election.
    pub(super) fn fitness(&self) -> Fitness {
        let Some(primary) = self.me().primary().filter(|_| self.data.is_whole()) else {
            return Fitness::Unproven;
        };
        let is_newer = || self.compare_with(&self.table[primary]) == Comparison::Newer;
        if self.data.is_ahead || self.is_primary_behind() && is_newer() {
            Fitness::Ahead
        } else if self.is_data_recent() {
            Fitness::Recent
        } else {
            Fitness::Unproven
        }
    }

    /// Time in milliseconds that this replica leaves to its failed primary for a return. None if it must not replace that primary.
    pub(super) fn grace_for(&self, primary: NodeKey, failed: SteadyMillis) -> Option<i64> {
        let (node, fitness) = (&self.table[primary], self.fitness());
        if fitness == Fitness::Ahead {
            return Some(0);
        }
        let is_back = node.contact.received_at > Some(failed);
        let yields_to_another = self.is_present(node) && self.is_primary_behind();
        if !self.data.is_whole()
            || yields_to_another
            || is_back && self.compare_with(node) == Comparison::Older
        {
            return None;
        }
        let mut siblings = self.table.replicas_of(primary);
        let beats_fit_sibling = siblings.any(|(key, sibling)| {
            let report = sibling.contact.data;
            let is_fit = report.is_some_and(|(report, _)| report.fitness != Fitness::Unproven);
            key != NodeKey::ME
                && is_fit
                && self.is_present(sibling)
                && self.compare_with(sibling) == Comparison::Newer
        });
        if fitness == Fitness::Recent || beats_fit_sibling {
            return Some(0);
        }
        // The age of its data is unknown, so the primary's files may have many more writes.
        let is_of_unknown_age = !self.data.is_of_group && !self.own_version().is_blank();
        is_of_unknown_age.then(|| self.max_data_age())
    }

    /// True if this replica has had all data of its group, and its link has not been down for too long.
    fn is_data_recent(&self) -> bool {
        let (now, received_at) = (self.now.steady, self.data.received_at);
        let is_young =
            received_at.is_some_and(|received_at| now.0 - received_at.0 <= self.max_data_age());
        self.data.is_of_group && (is_young || self.settings.replica_validity_factor == 0)
    }

    /// The age in milliseconds that `cluster-replica-validity-factor` allows.
    fn max_data_age(&self) -> i64 {
        let settings = &self.settings;
        // The primary counts as failed one node timeout after its last message.
        let timeouts = i64::from(settings.replica_validity_factor) + 1;
        let age = settings.node_timeout.saturating_mul(timeouts);
        age.saturating_add(settings.repl_ping_period)
    }

    /// True if this replica has applied its primary's present stream up to `offset`. Without a link its offset may be one of a
    /// history that the primary has left by a restart.
    pub(super) fn has_stream_up_to(&self, offset: u64) -> bool {
        self.data.is_linked && self.data_offset() >= offset
    }
}
