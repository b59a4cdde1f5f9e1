//! Planned switch: a primary that works hands its role over by FAILOVER. It stops writes until the replica has all data, so no write
//! is lost.

use data::resp::value::Value;
use data::time::SteadyMillis;
use replication::version::Comparison;

use super::action::Level;
use super::address::Address;
use super::context::Context;
use super::failover::{Failover, Purpose, Step};
use super::group::Group;
use super::info::Role;
use super::link::Request;
use super::notice;
use super::role::{abort_handover, finish_change};
use super::server::{Server, ServerId};

/// Longest wait for the link of a replica, and longest pause of writes, in milliseconds.
const LONGEST: i64 = 10_000;
/// Longest wait for the link of the best replica while another one has a link, in milliseconds. Replicas connect once a second.
const LONGEST_PREFERENCE: i64 = 3000;
/// Longest wait for a report of the primary, in milliseconds.
const LONGEST_REPORT: i64 = 5000;
/// Time in milliseconds in which the leader of a planned switch announces its result.
const ANNOUNCEMENT: i64 = 300;
/// Additional time for replies, in milliseconds.
const MARGIN: i64 = 2000;
/// Parts of the errors with which a server refuses FAILOVER during and after another one.
const OTHER_SWITCH: [&str; 2] = ["already in progress", "when server is a replica"];
/// Parts of the errors after which a promotion would lose writes: the replica has lost its link, or a script is still running.
const WOULD_LOSE: [&str; 3] = ["FAILOVER target", "requires connected replicas", "BUSY "];

impl Group {
    /// True if the primary is handing over its role on behalf of another Sentinel or a client, or has just done so.
    pub(super) fn is_switching(&self, cx: &Context) -> bool {
        let primary = &self.primary;
        let is_demoted = primary.role == Role::Replica && cx.age(primary.role_since) <= LONGEST;
        !primary.down.is_down && (primary.hands_over || is_demoted)
    }

    /// True if the primary follows one of its replicas, as after a client's FAILOVER, and no Sentinel has announced that.
    pub(super) fn has_handed_over(&self, cx: &Context) -> bool {
        let primary = &self.primary;
        let is_demoted = primary.role == Role::Replica && !primary.hands_over;
        is_demoted
            && cx.age(primary.role_since) >= ANNOUNCEMENT
            && (self.successor(cx).is_some() || self.has_lost_successor(cx))
    }

    /// True if the primary runs as the replica of a server that is down, or that has restarted as its replica. Then no server leads.
    pub(super) fn has_lost_successor(&self, cx: &Context) -> bool {
        let primary = &self.primary;
        let has_failed = |successor: &Server| {
            // A primary also follows one of its replicas while it fetches newer data.
            let is_circle = self.follows_primary(successor, cx)
                && !successor.is_loading
                && successor.compare(primary) != Comparison::Newer;
            successor.down.is_down || is_circle && cx.age(primary.primary_since) > MARGIN
        };
        let is_waiting = !primary.is_link_up && !primary.hands_over;
        is_waiting && primary.is_identified() && self.followed(cx).is_some_and(has_failed)
    }

    /// Ends a planned switch. Promoting a second replica would discard the writes of the first.
    pub(super) fn yield_to_other_switch(&mut self, cx: &mut Context) -> bool {
        let line = format!("{}: another switch replaces the primary already", self.name);
        cx.log_about(&self.primary.address, Level::Notice, line);
        self.abort(notice::NOT_ELECTED, cx)
    }

    fn can_hand_over(&self) -> bool {
        let primary = &self.primary;
        primary.role == Role::Primary && !primary.down.is_down && primary.mistaken.is_none()
    }

    /// A replica's host and port in the list of the primary, which knows its replicas by these only.
    pub(super) fn listed(&self, replica: ServerId, cx: &Context) -> Option<&(String, u16)> {
        let replica = self.replica(replica)?;
        let is_it = |(host, port): &&(String, u16)| {
            Address::new(host, *port).is_some_and(|one| cx.names.leads_to(&one, &replica.address))
        };
        self.primary.listed.iter().find(is_it)
    }

    /// True if both servers report that this replica gets the stream of the primary.
    fn is_online(&self, replica: ServerId, cx: &Context) -> bool {
        let listed = self.listed(replica, cx);
        listed.is_some_and(|name| self.primary.online.contains(name))
            && self.replica(replica).is_some_and(|one| one.is_link_up)
    }

    /// True if the primary accepts writes that don't reach this replica.
    fn is_left_behind(&self, replica: ServerId, cx: &Context) -> bool {
        let primary = &self.primary;
        let is_serving = self.can_hand_over()
            && primary.is_identified()
            && primary.responds(cx)
            && !primary.is_loading;
        // The primary may list it under an address that this Sentinel can't use.
        let is_linked = |one: &Server| {
            let is_own = self.is_online(replica, cx) || self.follows_primary(one, cx);
            is_own && one.is_link_up && one.link.is_connected() && one.responds(cx)
        };
        is_serving && !self.replica(replica).is_some_and(is_linked)
    }

    /// The replica for a planned switch, whose selection began at the time `asked`. None if the switch has to wait, or has ended.
    pub(super) fn switch_target(
        &mut self,
        best: ServerId,
        asked: SteadyMillis,
        cx: &mut Context,
    ) -> Option<ServerId> {
        if self.is_switching(cx) {
            self.yield_to_other_switch(cx);
            return None;
        }
        if !self.can_hand_over() {
            return Some(best);
        }
        let waited = cx.age(asked);
        let is_online = |one: &Server| self.is_online(one.id, cx);
        let online = self.best_among(Purpose::Forced, &is_online, cx).ok();
        let target = online.filter(|one| *one == best || waited > LONGEST_PREFERENCE);
        // Another switch may have ended the connection to the primary.
        let info = self.primary.info.as_ref();
        let is_current = self.primary.link.is_connected() && info.is_some_and(|it| it.at >= asked);
        if is_current && target.is_some() {
            return target;
        }
        let longest = if is_current { LONGEST } else { LONGEST_REPORT };
        if waited > longest && !self.is_left_behind(best, cx) {
            return Some(best);
        }
        if waited > LONGEST {
            self.keep_primary("none has a link to the primary", cx);
            return None;
        }
        for server in std::iter::once(&mut self.primary).chain(&mut self.replicas) {
            server.request_news(&self.access, cx);
        }
        None
    }

    /// Lets the primary hand over its role. Returns false if it is not in a state to do so.
    pub(super) fn request_handover(&mut self, replica: ServerId, cx: &mut Context) -> bool {
        let listed = self.listed(replica, cx).filter(|_| self.can_hand_over());
        let Some((host, port)) = listed else {
            return false;
        };
        let (port, timeout) = (port.to_string(), self.longest_handover().to_string());
        let words = ["FAILOVER", "TO", host, &port, "TIMEOUT", &timeout];
        let bytes = self.access.encode(&words);
        let is_sent = self.primary.link.send(Request::HandOver, bytes, cx);
        self.primary.has_old_clients |= is_sent;
        is_sent
    }

    fn longest_handover(&self) -> i64 {
        LONGEST.min(self.options.failover_timeout / 2).max(1)
    }

    /// Handles the reply to FAILOVER.
    pub(super) fn take_handover(&mut self, reply: &Value, cx: &mut Context) {
        let failover = self.failover.as_mut();
        let Some(Step::HandingOver { replica, accepted }) = failover.map(|one| &mut one.step)
        else {
            return;
        };
        match reply {
            Value::Error(error) => {
                let (replica, error) = (*replica, String::from_utf8_lossy(error).into_owned());
                if OTHER_SWITCH.iter().any(|part| error.contains(part)) {
                    self.yield_to_other_switch(cx);
                } else if WOULD_LOSE.iter().any(|part| error.contains(part)) {
                    self.keep_primary(&error, cx);
                } else {
                    self.promote_after(replica, &error, cx);
                }
            }
            _ => {
                *accepted = Some(cx.now);
                // INFO replies from now on show if it is over.
                self.primary.hands_over = true;
            }
        }
    }

    /// Waits until the replica reports its new role, which [`Group::take_info`] recognizes, or until the primary has given up.
    pub(super) fn hand_over(
        &mut self,
        replica: ServerId,
        accepted: Option<SteadyMillis>,
        cx: &mut Context,
    ) -> bool {
        let longest = self.longest_handover().saturating_add(MARGIN);
        let since = self
            .failover
            .as_ref()
            .map_or(cx.now, |failover| failover.since);
        if cx.age(since) > longest {
            return self.promote_after(replica, "no result in time", cx);
        }
        if self.primary.down.is_down {
            return self.promote_after(replica, "the primary is down", cx);
        }
        if accepted.is_none() {
            if !self.primary.link.waits_for(&Request::HandOver) {
                // The reply was lost with its connection. INFO on the next one shows whether the command has arrived.
                self.take_handover(&Value::status("OK"), cx);
            }
            return false;
        }
        if self.primary.role == Role::Primary && !self.primary.hands_over {
            return self.keep_primary(
                "the selected one has not caught up, or the switch was aborted",
                cx,
            );
        }
        self.primary.request_news(&self.access, cx);
        let mut replicas = self.replicas.iter_mut();
        if let Some(replica) = replicas.find(|one| one.id == replica) {
            replica.request_news(&self.access, cx);
        }
        false
    }

    /// Continues without the primary's help, unless the replica has failed.
    fn promote_after(&mut self, replica: ServerId, why: &str, cx: &mut Context) -> bool {
        let is_rival = |one: &Server| {
            one.id != replica
                && one.role == Role::Primary
                && !one.down.is_down
                && !self.is_alias(one)
        };
        if self.primary.is_outdated
            || self.replicas.iter().any(is_rival)
            || self.is_outrun(replica, cx)
        {
            return self.keep_primary(
                "another server may have newer data than the selected one",
                cx,
            );
        }
        if self.is_left_behind(replica, cx) {
            return self.keep_primary("the selected one has no link to the primary", cx);
        }
        let line = format!(
            "{}: the primary does not hand over its role, so the replica is promoted without: {why}",
            self.name
        );
        cx.log_about(&self.primary.address, Level::Warning, line);
        let (at, is_repeated) = (cx.now, true);
        self.enter(
            Step::Promoting {
                replica,
                at,
                is_repeated,
            },
            cx,
        )
    }

    /// True if a failover would now choose a replica with newer data than the selected one. While the primary takes writes, the reports
    /// of its replicas are of different times, and can't be compared.
    fn is_outrun(&self, selected: ServerId, cx: &Context) -> bool {
        let best = self.best_replica(Purpose::Forced, cx).ok();
        let pair = best.and_then(|best| self.replica(best).zip(self.replica(selected)));
        (self.primary.down.is_down || self.primary.role != Role::Primary)
            && pair.is_some_and(|(best, selected)| best.compare(selected) == Comparison::Newer)
    }

    /// Gives the primary its role back if it has stepped down for a replica that does not take over. FAILOVER has no time limit
    /// for that step. Any Sentinel does this, as the one that began the switch may be gone.
    pub(super) fn end_stuck_handover(&mut self, cx: &mut Context) {
        let primary = &self.primary;
        let is_stuck = primary.hands_over
            && primary.role == Role::Replica
            && cx.age(primary.role_since) > self.longest_handover().saturating_add(MARGIN);
        let selected = self.failover.as_ref().and_then(Failover::selected);
        let is_successor = |replica: &Server| {
            if selected == Some(replica.id) {
                replica.role == Role::Primary
                    || replica.link.is_connected() && !replica.down.is_down
            } else {
                replica.role == Role::Primary && !replica.down.is_down
            }
        };
        if !is_stuck || self.adoption.is_some() || self.replicas.iter().any(is_successor) {
            return;
        }
        let line = format!(
            "{}: no replica has taken over, so the primary keeps its role",
            self.name
        );
        cx.log_about(&primary.address, Level::Notice, line);
        abort_handover(&mut self.primary, &self.access, cx);
        if selected.is_some() {
            // The replica would lack the writes from now on.
            self.abort(notice::REPLICA_TIMEOUT, cx);
        }
    }

    /// Both servers have changed their roles.
    pub(super) fn end_handover(&mut self, replica: ServerId, cx: &mut Context) {
        finish_change(&mut self.primary, &self.access, cx);
        let mut replicas = self.replicas.iter_mut();
        if let Some(replica) = replicas.find(|one| one.id == replica) {
            finish_change(replica, &self.access, cx);
        }
    }

    /// Ends the connections of a former primary that has reported the role of a replica, unless it has confirmed that. The first
    /// request is lost with its connection if it waits behind a hello message, which the pause of writes holds. No SLAVEOF follows, as
    /// the role is right, so the clients would get READONLY for ever.
    pub(super) fn end_old_clients(&mut self, id: ServerId, cx: &mut Context) {
        let mut replicas = self.replicas.iter_mut();
        if let Some(former) = replicas.find(|one| one.id == id && one.has_old_clients)
            && !former.link.waits_for(&Request::EndClients)
        {
            finish_change(former, &self.access, cx);
        }
    }
}
