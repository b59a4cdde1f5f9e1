//! Steps of a failover.

use std::cmp::Reverse;

use super::election::DESYNC;
use super::{
    ELECTION_TIMEOUT, INFO_PERIOD, Instance, Moving, PING_PERIOD, Redis, ReportedRole, Step,
};
use crate::sentinel::address::Address;
use crate::sentinel::around::Around;
use crate::sentinel::message::Answer;

/// Time after which a replica that does not report its new primary counts as done.
const SENT_TIMEOUT: i64 = 10_000;

impl Redis {
    pub(super) fn advance_failover(&mut self, group: usize, now: i64, around: &mut Around) {
        let it = &self.groups[group];
        let timeout = around.settings.failover_timeout;
        match it.step {
            Step::None if it.is_down && now - it.started_at > 2 * timeout => {
                self.start_failover(group, now, around);
                self.ask_others(group, now, true, around);
            }
            Step::None => {}
            Step::WaitStart => self.wait_for_votes(group, now, around),
            Step::SelectReplica => self.select(group, now, around),
            Step::SendNoOne => self.send_no_one(group, now, around),
            Step::WaitPromotion if now - it.changed_at > timeout => self.abort(group, around),
            Step::WaitPromotion => {}
            Step::MoveReplicas => self.move_replicas(group, now, around),
        }
    }

    fn start_failover(&mut self, group: usize, now: i64, around: &mut Around) {
        self.epoch += 1;
        let it = &mut self.groups[group];
        it.failover_epoch = self.epoch;
        it.started_at = now + around.dice.below(DESYNC) as i64;
        it.is_forced = false;
        self.enter(group, Step::WaitStart, now);
        self.publish(around, "+try-failover", group);
    }

    /// SENTINEL FAILOVER.
    pub(super) fn force_failover(&mut self, group: usize, now: i64, around: &mut Around) -> Answer {
        if self.groups[group].step != Step::None {
            return Answer::Error("INPROG Failover already in progress");
        }
        if self
            .choice(group, now, around.settings.down_after)
            .is_none()
        {
            return Answer::Error("NOGOODSLAVE No suitable replica to promote");
        }
        self.start_failover(group, now, around);
        self.groups[group].is_forced = true;
        around.rules.forced(group, self.epoch);
        Answer::Ok
    }

    fn enter(&mut self, group: usize, step: Step, now: i64) {
        self.groups[group].step = step;
        self.groups[group].changed_at = now;
    }

    fn abort(&mut self, group: usize, around: &mut Around) {
        self.publish(around, "-failover-abort", group);
        let it = &mut self.groups[group];
        it.step = Step::None;
        for server in &mut it.servers {
            server.is_promoted = false;
            server.moving = Moving::No;
        }
    }

    fn wait_for_votes(&mut self, group: usize, now: i64, around: &mut Around) {
        let epoch = self.groups[group].failover_epoch;
        let is_elected = self.leader(group, epoch, now, around) == Some(self.id);
        let it = &self.groups[group];
        if is_elected || it.is_forced {
            self.publish(around, "+elected-leader", group);
            self.enter(group, Step::SelectReplica, now);
        } else if now - it.started_at > ELECTION_TIMEOUT.min(around.settings.failover_timeout) {
            self.abort(group, around);
        }
    }

    /// Index of the best eligible replica.
    fn choice(&self, group: usize, now: i64, down_after: i64) -> Option<usize> {
        let servers = &self.groups[group].servers;
        let down_since = servers[0].down_since;
        let info_age = down_since.map_or(3 * INFO_PERIOD, |_| 5 * PING_PERIOD);
        let down_time = down_since.map_or(0, |since| now - since);
        let longest = down_time + 10 * down_after;
        let is_eligible = |server: &Instance| {
            server.down_since.is_none()
                && server.link.is_connected(true)
                && server.priority != 0
                && now - server.link.valid_at <= 5 * PING_PERIOD
                && server.info_at.is_some_and(|at| now - at <= info_age)
                && server.link_down <= longest
        };
        let eligible = (1..servers.len()).filter(|index| is_eligible(&servers[*index]));
        eligible.min_by_key(|index| (servers[*index].priority, Reverse(servers[*index].offset)))
    }

    fn select(&mut self, group: usize, now: i64, around: &mut Around) {
        let Some(index) = self.choice(group, now, around.settings.down_after) else {
            self.abort(group, around);
            return;
        };
        self.groups[group].servers[index].is_promoted = true;
        self.enter(group, Step::SendNoOne, now);
    }

    fn send_no_one(&mut self, group: usize, now: i64, around: &mut Around) {
        let it = &mut self.groups[group];
        let promoted = it.servers.iter_mut().find(|server| server.is_promoted);
        if promoted.is_some_and(|server| server.follow(None, around)) {
            self.enter(group, Step::WaitPromotion, now);
        } else if now - it.changed_at > around.settings.failover_timeout {
            self.abort(group, around);
        }
    }

    /// The selected replica reports to be a primary.
    pub(super) fn promoted(&mut self, group: usize, now: i64, around: &mut Around) {
        let it = &mut self.groups[group];
        it.config_epoch = it.failover_epoch;
        around.rules.led_by_redis(group, it.config_epoch);
        self.enter(group, Step::MoveReplicas, now);
        self.save();
        self.publish(around, "+promoted-slave instead of", group);
        let it = &mut self.groups[group];
        let links = it.servers.iter_mut().map(|server| &mut server.link);
        let links = links.chain(it.peers.iter_mut().map(|peer| &mut peer.link));
        links.for_each(|link| link.greeted_at = i64::MIN / 2);
    }

    fn move_replicas(&mut self, group: usize, now: i64, around: &mut Around) {
        let it = &mut self.groups[group];
        let target = it.announced();
        let is_late = now - it.changed_at > around.settings.failover_timeout;
        for server in &mut it.servers {
            if matches!(server.moving, Moving::Sent(at) if now - at > SENT_TIMEOUT) {
                server.moving = Moving::Done;
            }
        }
        let is_moving =
            |server: &Instance| matches!(server.moving, Moving::Sent(_) | Moving::InProgress);
        let mut count = it.servers.iter().filter(|server| is_moving(server)).count();
        let mut remaining = 0;
        for server in it.servers.iter_mut().skip(1) {
            if server.is_promoted || server.moving == Moving::Done || server.down_since.is_some() {
                continue;
            }
            remaining += 1;
            let is_free = server.moving == Moving::No;
            let has_room = is_late || count < around.settings.parallel_syncs;
            if is_free && has_room && server.follow(Some(target), around) {
                server.moving = Moving::Sent(now);
                count += 1;
            }
        }
        if remaining == 0 || is_late {
            self.publish(around, "+switch-master from", group);
            self.switch_to(group, target, now, around);
            self.save();
        }
    }

    /// Continues with another primary. All other servers become its replicas.
    pub(super) fn switch_to(
        &mut self,
        group: usize,
        primary: Address,
        now: i64,
        around: &mut Around,
    ) {
        let servers = self.groups[group].servers.iter();
        let replicas = servers.map(|server| server.address);
        let replicas: Vec<Address> = replicas.filter(|it| *it != primary).collect();
        self.reset(group, primary, &replicas, now, around);
    }

    /// Creates all servers of a group anew.
    pub(super) fn reset(
        &mut self,
        group: usize,
        primary: Address,
        replicas: &[Address],
        now: i64,
        around: &mut Around,
    ) {
        let it = &mut self.groups[group];
        for server in &mut it.servers {
            server.link.close(around);
        }
        it.servers = vec![Instance::new(primary, ReportedRole::Primary, now)];
        let replicas = replicas.iter();
        let replicas = replicas.map(|it| Instance::new(*it, ReportedRole::Replica, now));
        it.servers.extend(replicas);
        it.step = Step::None;
        it.is_down = false;
        it.started_at = i64::MIN / 2;
    }
}
