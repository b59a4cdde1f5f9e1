//! Last part of a failover: the other replicas follow the new primary, a limited number at a time.

use super::context::Context;
use super::group::Group;
use super::info::Role;
use super::notice;
use super::role::change_role;
use super::server::{Reconf, Server, ServerId};

impl Group {
    /// Reconfigures replicas, and ends the failover when all that can be reached are done.
    pub(super) fn reconfigure(&mut self, promoted: ServerId, cx: &mut Context) -> bool {
        self.end_late_reconfigurations(cx);
        let others = || self.replicas.iter().filter(|one| one.id != promoted);
        let is_new_primary_up = self.replica(promoted).is_some_and(|one| !one.down.is_down);
        let elapsed = self
            .failover
            .as_ref()
            .map_or(0, |failover| cx.age(failover.since));
        let is_late = elapsed > self.options.failover_timeout;
        let is_done = others()
            .all(|one| one.reconf == Reconf::Done || one.down.is_down || self.is_alias(one));
        // If the new primary is down already, its configuration takes effect at once, so that it can be replaced.
        if is_done || is_late || !is_new_primary_up {
            self.end_failover(promoted, is_late, cx);
            return false;
        }
        let is_busy = |reconf| matches!(reconf, Reconf::Sent(_) | Reconf::InProgress);
        // A replica that does not respond must not keep the others waiting.
        let busy = others().filter(|one| is_busy(one.reconf) && one.responds(cx));
        let busy = busy.count();
        let free = usize::try_from(self.options.parallel_syncs).unwrap_or(0);
        let free = free.saturating_sub(busy);
        let is_ready = |one: &&Server| {
            one.link.is_connected() && one.may_be_ordered(cx) && self.may_follow(one)
        };
        let idle = others()
            .filter(|one| one.reconf == Reconf::None)
            .filter(is_ready);
        let (responding, silent): (Vec<_>, Vec<_>) = idle.partition(|one| one.responds(cx));
        let next = responding.into_iter().take(free).chain(silent);
        let next: Vec<ServerId> = next.map(|one| one.id).collect();
        for id in next {
            if self.send_new_primary(id, cx) {
                if let Some(replica) = self.server_mut(id) {
                    replica.reconf = Reconf::Sent(cx.now);
                }
                self.emit_about_replica(notice::RECONF_SENT, id, cx);
            }
        }
        false
    }

    /// A replica that does not follow in time counts as done: it is repaired later.
    fn end_late_reconfigurations(&mut self, cx: &mut Context) {
        let allowed = cx.periods.replica_reconf;
        let is_late = |reconf| matches!(reconf, Reconf::Sent(at) if cx.age(at) > allowed);
        let mut late = Vec::new();
        for replica in self.replicas.iter_mut().filter(|one| is_late(one.reconf)) {
            replica.reconf = Reconf::Done;
            late.push(replica.id);
        }
        for id in late {
            self.emit_about_replica(notice::RECONF_TIMEOUT, id, cx);
        }
    }

    /// Sends SLAVEOF with the address of the current primary.
    pub(super) fn send_new_primary(&mut self, id: ServerId, cx: &mut Context) -> bool {
        if !self.replica(id).is_some_and(|one| self.may_follow(one)) {
            return false;
        }
        let address = self.current_address();
        let (host, port) = (cx.shown(address), address.port().to_string());
        let mut replicas = self.replicas.iter_mut();
        let Some(replica) = replicas.find(|replica| replica.id == id) else {
            return false;
        };
        change_role(replica, &[&host, &port], &self.access, cx)
    }

    /// Follows the progress of a replica.
    pub(super) fn take_progress(&mut self, id: ServerId, cx: &mut Context) {
        let address = self.current_address().clone();
        let mut replicas = self.replicas.iter_mut();
        let Some(replica) = replicas.find(|replica| replica.id == id) else {
            return;
        };
        let mut topics = Vec::new();
        let follows = replica.follows();
        let is_right = follows.is_some_and(|one| cx.names.leads_to(&one, &address));
        if matches!(replica.reconf, Reconf::Sent(_)) && is_right {
            replica.reconf = Reconf::InProgress;
            topics.push(notice::RECONF_IN_PROGRESS);
        }
        let is_replica = replica.role == Role::Replica;
        if replica.reconf == Reconf::InProgress && is_replica && replica.is_link_up {
            replica.reconf = Reconf::Done;
            topics.push(notice::RECONF_DONE);
        }
        for topic in topics {
            self.emit_about_replica(topic, id, cx);
        }
    }

    /// Switches to the promoted replica.
    fn end_failover(&mut self, promoted: ServerId, is_late: bool, cx: &mut Context) {
        if is_late {
            self.emit_about_primary(notice::END_BY_TIMEOUT, cx);
        }
        self.emit_about_primary(notice::END, cx);
        let is_idle = |one: &&Server| is_late && one.id != promoted && one.reconf == Reconf::None;
        let idle = self.replicas.iter().filter(is_idle);
        let idle: Vec<ServerId> = idle.map(|one| one.id).collect();
        for id in idle {
            if self.send_new_primary(id, cx) {
                self.emit_about_replica(notice::RECONF_SENT_LATE, id, cx);
            }
        }
        let to = self.current_address().clone();
        self.emit_switch(&to, cx);
        let reported = self.replica(promoted).map(|one| (one.role, one.role_since));
        self.switch_to(to, cx);
        // If it has lost its role again, the time until it counts as down must not start anew.
        if let Some((Role::Replica, since)) = reported {
            let primary = &mut self.primary;
            (primary.role, primary.role_since) = (Role::Replica, since);
            primary.was_primary_at = since;
        }
    }
}
