//! The way of a replica to the top of its chain, or to the successor of its primary.
//!
//! Redirections lead there, and all later commands go there directly. A server on the way may be pointed at another primary, which
//! its own replicas notice only after its full sync. So the servers on the way are asked regularly.

use std::sync::Arc;

use engine::time::SteadyMillis;
use replication::ReplicationId;

use super::local_reads::Freshness;
use super::{Action, Address, Facts, Forwarder, Node, Owners};

/// Milliseconds from the end of one check of the way until the next one.
const CHECK_PERIOD: i64 = 500;

/// Present while the primary is one to which a redirection has led.
pub(super) struct Shortcut {
    /// The history of this replica at that time.
    history: ReplicationId,
    /// This replica's primary, and the servers that the redirections have named.
    way: Vec<Arc<Address>>,
}

impl Forwarder {
    /// Sends all commands to the server that a redirection has named.
    pub(super) fn take_shortcut(&mut self, primary: Arc<Address>, facts: &dyn Facts) {
        let mut way = match (self.shortcut.take(), &self.owners) {
            (Some(shortcut), Owners::Primary(own)) if shortcut.way.first() == Some(own) => {
                shortcut.way
            }
            (_, Owners::Primary(own)) => vec![own.clone()],
            (_, Owners::Myself | Owners::Cluster(_)) => Vec::new(),
        };
        // Several links may bring the same redirection, and a switch of roles can lead back.
        way.truncate(
            way.iter()
                .position(|it| *it == primary)
                .unwrap_or(way.len()),
        );
        way.push(primary.clone());
        let history = facts.position().0;
        self.shortcut = Some(Shortcut { history, way });
        self.topology.primary = Some(Node::At(primary));
        self.feeds.touch();
        self.version += 1;
        self.freshness = Freshness::default();
    }

    /// Returns to this replica's own primary.
    pub(super) fn end_shortcut(&mut self) {
        if self.shortcut.is_some() {
            self.update_topology();
            self.shortcut = None;
        }
    }

    /// Ends the shortcut if this replica has got another history, as a server within the chain has left it.
    #[inline]
    pub(super) fn check_shortcut(&mut self, facts: &dyn Facts) {
        let shortcut = self.shortcut.as_ref();
        if shortcut.is_some_and(|it| it.history != facts.position().0) {
            self.end_shortcut();
        }
    }

    /// Requests a check of the way if one is due. Without clients it is cheaper to find the way anew.
    pub(super) fn request_check_of_way(&mut self, out: &mut Vec<Action>) {
        let Some(shortcut) = self
            .shortcut
            .as_ref()
            .filter(|_| self.now >= self.way_check_at)
        else {
            return;
        };
        if self.clients.iter().next().is_none() && self.feeds.is_empty() {
            return self.end_shortcut();
        }
        self.way_check_at = SteadyMillis::NEVER;
        out.push(Action::CheckWay(shortcut.way.clone()));
    }

    pub(super) fn take_check_of_way(&mut self, way: &[Arc<Address>], has_changed: bool) {
        self.way_check_at = SteadyMillis(self.now.0 + CHECK_PERIOD);
        if has_changed && self.shortcut.as_ref().is_some_and(|it| it.way == way) {
            self.end_shortcut();
        }
    }
}
