//! Migration of replicas: a primary that has lost all its replicas gets one from the group that has most.

use super::{Level, Machine};
use crate::nodes::{Node, NodeKey};
use data::ordered::OrderedMap;
use replication::lifecycle::Service;

/// Time in milliseconds for which a primary must be without replicas: after a failover its replicas need a moment to show up.
const DELAY: i64 = 5000;

impl Machine {
    /// Moves this replica to a primary without replicas, if it is the one that should go.
    pub(super) fn consider_migration(&mut self) {
        let Some(mine) = self.me().primary() else {
            return;
        };
        if !self.settings.allow_replica_migration || !self.service.is_ok() || self.is_member() {
            return;
        }
        let replicas = self.count_replicas();
        let count = |key: NodeKey| replicas.get(&key).copied().unwrap_or(0);
        let target = self.find_orphan(&count);
        let most = replicas.values().copied().max().unwrap_or(0);
        let barrier = self.settings.migration_barrier as usize;
        let left = self
            .table
            .replicas_of(mine)
            .filter(|(_, node)| node.is_reachable())
            .count();
        if most < 2 || count(mine) != most || left <= barrier || !self.is_working(mine) {
            return;
        }
        // One replica goes at a time: of the groups that have most, the one with the smallest id.
        let richest = self.table.iter().filter(|(_, node)| {
            node.primary().is_some_and(|primary| count(primary) == most) && !node.is_failed()
        });
        let first = richest.min_by_key(|(_, node)| node.id).map(|(key, _)| key);
        if let Some(target) = target.filter(|_| first == Some(NodeKey::ME)) {
            let line = format!("Migrating to {}, which has no replicas", self.label(target));
            self.log_about(target, Level::Notice, line);
            self.follow(target);
        }
    }

    /// False if this replica's primary may have died or lost data, long before it counts as failed. The replicas that would stay
    /// may be stale, and a migration deletes this node's copy.
    fn is_working(&self, primary: NodeKey) -> bool {
        let node = &self.table[primary];
        let contact = &node.contact;
        let is_answering =
            contact.link.is_some() && !contact.is_refusing && !self.is_overdue(primary);
        node.is_reachable()
            && is_answering
            && contact.service() == Service::Serving
            && !self.is_primary_behind()
    }

    /// Number of replicas of each primary that have not failed.
    fn count_replicas(&self) -> OrderedMap<NodeKey, usize> {
        let mut counts = OrderedMap::new();
        for (_, node) in self.table.iter().filter(|(_, node)| !node.is_failed()) {
            if let Some(primary) = node.primary() {
                *counts.entry(primary).or_default() += 1;
            }
        }
        counts
    }

    /// A primary that should have replicas, but has had none for some time.
    fn find_orphan(&mut self, count: &impl Fn(NodeKey) -> usize) -> Option<NodeKey> {
        let now = self.now.steady;
        let mut found = None;
        for key in self.table.other_keys() {
            let has_slots = self.owners.has_slots(key);
            let node = &mut self.table[key];
            let is_candidate =
                |node: &Node| node.is_primary() && !node.is_failed() && node.attracts_replicas;
            if !is_candidate(node) || !has_slots || count(key) > 0 {
                node.orphaned_since = None;
                continue;
            }
            let since = *node.orphaned_since.get_or_insert(now);
            if now.0 - since.0 > DELAY {
                found = found.or(Some(key));
            }
        }
        found
    }
}
