//! Periodic commands, their replies, detection of failures, and repair of replicas with a wrong role or primary.

use super::link::Asked;
use super::{
    INFO_PERIOD, Instance, Moving, PING_PERIOD, PUBLISH_PERIOD, Redis, ReportedRole, Step,
};
use crate::network::SocketId;
use crate::sentinel::address::Address;
use crate::sentinel::around::Around;
use crate::sentinel::message::{Answer, Request};
use crate::sentinel::server::Facts;

impl Redis {
    pub(super) fn send_periodic(&mut self, group: usize, now: i64, around: &mut Around) {
        let hello = self.hello(group, around);
        let (node, down_after) = (self.node, around.settings.down_after);
        let group = &mut self.groups[group];
        let is_urgent = group.is_down || group.step != Step::None;
        for (index, server) in group.servers.iter_mut().enumerate() {
            server.link.connect(node, server.address, true, now, around);
            if !server.link.is_connected(true) {
                continue;
            }
            let is_frequent = index > 0 && (is_urgent || server.link_down != 0);
            let period = if is_frequent {
                PING_PERIOD
            } else {
                INFO_PERIOD
            };
            if server.info_at.is_none_or(|at| now - at > period) {
                server.link.ask(Request::Info, Asked::Info, around);
            }
            server.link.send_periodic(down_after, &hello, now, around);
        }
        for peer in &mut group.peers {
            peer.link.connect(node, peer.address, false, now, around);
            peer.link.send_periodic(down_after, &hello, now, around);
        }
    }

    pub(super) fn look_for_failures(&mut self, group: usize, now: i64, around: &mut Around) {
        let down_after = around.settings.down_after;
        let it = &mut self.groups[group];
        for (index, server) in it.servers.iter_mut().enumerate() {
            let is_silent = server.link.silence(down_after, now, around) > down_after;
            let is_demoted = index == 0
                && server.role == ReportedRole::Replica
                && now - server.role_at > down_after + 2 * INFO_PERIOD;
            server.down_since = match server.down_since {
                _ if !is_silent && !is_demoted => None,
                None => Some(now),
                since => since,
            };
        }
        for peer in &mut it.peers {
            peer.link.silence(down_after, now, around);
        }
        let is_down =
            it.servers[0].down_since.is_some() && it.agreement() >= around.settings.quorum;
        let is_new = is_down && !it.is_down;
        it.is_down = is_down;
        if is_new {
            self.publish(around, "+odown", group);
        }
    }

    pub(super) fn handle_answer(
        &mut self,
        socket: SocketId,
        answer: Answer,
        now: i64,
        around: &mut Around,
    ) {
        if let Answer::Hello(text) = &answer {
            self.note_message(socket, now);
            self.hello_received(text, now, around);
            return;
        }
        for group in 0..self.groups.len() {
            let it = &mut self.groups[group];
            let mut servers = it.servers.iter_mut();
            let index = servers.position(|server| server.link.commands == Some(socket));
            if let Some(index) = index {
                let server = &mut it.servers[index];
                match (server.link.pending.pop_front(), answer) {
                    (Some(Asked::Ping), answer) => server.pinged(self.node, &answer, now, around),
                    (Some(Asked::Info), Answer::Info(text)) => {
                        let facts = Facts::read(&text, &mut around.ids);
                        self.refresh(group, index, &facts, now, around);
                    }
                    _ => {}
                }
                return;
            }
            let mut peers = it.peers.iter_mut();
            if let Some(peer) = peers.find(|peer| peer.link.commands == Some(socket)) {
                match (peer.link.pending.pop_front(), answer) {
                    (Some(Asked::Ping), Answer::Pong) => {
                        peer.link.unanswered_since = None;
                        (peer.link.replied_at, peer.link.valid_at) = (now, now);
                    }
                    (
                        Some(Asked::IsDown),
                        Answer::IsDown {
                            is_down,
                            leader,
                            epoch,
                        },
                    ) => {
                        peer.answered_at = now;
                        peer.says_down = is_down;
                        if leader.is_some() {
                            (peer.leader, peer.leader_epoch) = (leader, epoch);
                        }
                    }
                    _ => {}
                }
                return;
            }
        }
    }

    fn note_message(&mut self, socket: SocketId, now: i64) {
        let servers = self.groups.iter_mut().flat_map(|group| &mut group.servers);
        for server in servers.filter(|server| server.link.messages == Some(socket)) {
            server.link.received_at = now;
        }
    }

    /// Handles the contents of INFO.
    fn refresh(
        &mut self,
        group: usize,
        index: usize,
        facts: &Facts,
        now: i64,
        around: &mut Around,
    ) {
        let it = &mut self.groups[group];
        let has_role_changed = it.servers[index].update(facts, now);
        if index == 0 {
            let known: Vec<Address> = it.servers.iter().map(|server| server.address).collect();
            let listed = facts.replicas.iter().flatten();
            let new = listed.filter(|address| !known.contains(address));
            let new = new.map(|address| Instance::new(*address, ReportedRole::Replica, now));
            it.servers.extend(new);
            if it.servers.len() > known.len() {
                self.save();
            }
            return;
        }
        if self.tilt_since.is_some() || facts.role.is_none() {
            return;
        }
        let server = &it.servers[index];
        let is_promotion = server.is_promoted && it.step == Step::WaitPromotion;
        if server.role == ReportedRole::Primary && is_promotion {
            self.promoted(group, now, around);
        } else if !has_role_changed {
            self.repair(group, index, now, around);
        }
        self.note_progress(group, index);
    }

    /// Demotes a replica that reports to be a primary, and moves one that follows another server.
    fn repair(&mut self, group: usize, index: usize, now: i64, around: &mut Around) {
        let it = &mut self.groups[group];
        let primary = &it.servers[0];
        let address = primary.address;
        let is_sane = primary.role == ReportedRole::Primary
            && primary.down_since.is_none()
            && primary.info_at.is_some_and(|at| now - at < 2 * INFO_PERIOD);
        let server = &mut it.servers[index];
        let (since, timeout) = match server.role {
            ReportedRole::Primary => (server.role_at, 4 * PUBLISH_PERIOD),
            ReportedRole::Replica if server.primary != Some(address) => {
                (server.moved_at, around.settings.failover_timeout)
            }
            ReportedRole::Replica => return,
        };
        let is_due = now - since > timeout && server.down_since.is_none();
        if is_sane && is_due && !server.is_promoted && it.step == Step::None {
            server.follow(Some(address), around);
            let (node, server) = (self.node, server.address);
            around.say(|| format!("sentinel {node} (redis) repairs {server}"));
        }
    }

    /// Follows a replica that was ordered to replicate the promoted one.
    fn note_progress(&mut self, group: usize, index: usize) {
        let it = &mut self.groups[group];
        let promoted = it.servers.iter().find(|server| server.is_promoted);
        let promoted = promoted.map(|server| server.address);
        let server = &mut it.servers[index];
        if matches!(server.moving, Moving::Sent(_)) && server.primary == promoted {
            server.moving = Moving::InProgress;
        }
        if server.moving == Moving::InProgress && server.is_link_up {
            server.moving = Moving::Done;
        }
    }
}

impl Instance {
    fn pinged(&mut self, node: usize, answer: &Answer, now: i64, around: &mut Around) {
        self.link.replied_at = now;
        let is_valid = match answer {
            Answer::Pong => true,
            Answer::Error(why) => why.starts_with("LOADING") || why.starts_with("MASTERDOWN"),
            _ => false,
        };
        if is_valid {
            self.link.valid_at = now;
            self.link.unanswered_since = None;
            if let Some(server) = around.owner(self.address) {
                around.valid_reply(node, server);
            }
        }
        let is_busy = matches!(answer, Answer::Error(why) if why.starts_with("BUSY"));
        if is_busy && self.down_since.is_some() {
            self.link.ask(Request::KillScript, Asked::Other, around);
        }
    }

    /// Takes over what INFO contains. Returns true if the role changed.
    fn update(&mut self, facts: &Facts, now: i64) -> bool {
        self.info_at = Some(now);
        self.run_id = facts.run_id.or(self.run_id);
        self.link_down = facts.link_down;
        self.priority = facts.priority.unwrap_or(self.priority);
        self.offset = facts.offset.unwrap_or(self.offset);
        self.is_link_up = facts.is_link_up.unwrap_or(self.is_link_up);
        if facts.primary.is_some() && facts.primary != self.primary {
            self.primary = facts.primary;
            self.moved_at = now;
        }
        let role = facts.role.unwrap_or(self.role);
        let has_changed = role != self.role;
        if has_changed {
            self.role = role;
            self.role_at = now;
            self.moved_at = now;
        }
        has_changed
    }

    /// Sends SLAVEOF in a transaction, as Sentinels do.
    pub(super) fn follow(&mut self, primary: Option<Address>, around: &mut Around) -> bool {
        let requests = [
            Request::Multi,
            Request::Follow(primary),
            Request::Rewrite,
            Request::KillClients,
            Request::KillSubscribers,
            Request::Exec,
        ];
        requests
            .into_iter()
            .all(|request| self.link.ask(request, Asked::Other, around))
    }
}
