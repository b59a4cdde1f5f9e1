//! Failure detection. *Subjectively down* is the view of this Sentinel; *objectively down* is a primary on which enough of them agree.

use super::context::Context;
use super::group::Group;
use super::info::Role;
use super::notice;
use super::peer::{Peers, Voter};
use super::server::Absence;

/// Number of ask periods for which the opinion of another Sentinel counts.
const OPINION_PERIODS: i64 = 5;

impl Group {
    /// Updates who is down.
    pub(super) fn check_down(&mut self, peers: &mut Peers, cx: &mut Context) {
        for at in 0..=self.replicas.len() {
            self.check_server(at, cx);
        }
        let mut voters = std::mem::take(&mut self.voters);
        for (id, voter) in &mut voters {
            self.check_voter(id, voter, peers, cx);
        }
        self.voters = voters;
        self.check_objectively_down(cx);
    }

    /// Checks the primary, which has number 0, or a replica.
    fn check_server(&mut self, at: usize, cx: &mut Context) {
        let is_misplaced = at == 0 && self.is_primary_misplaced(cx);
        let down_after = self.options.down_after;
        let primary_replied = self.primary.link.valid();
        let written = self.primary.written;
        let server = match at.checked_sub(1) {
            None => &mut self.primary,
            Some(replica) => &mut self.replicas[replica],
        };
        server.link.close_silent(down_after, cx);
        let mistaken = server.mistaken.map_or(0, |since| cx.age(since));
        let silence = server.link.silence(cx).max(mistaken);
        let is_down = is_misplaced || server.identity.is_foreign() || silence > down_after;
        if is_down {
            server.up_since = cx.now;
            let since = server.down.since.filter(|_| server.down.is_down);
            if since.is_some_and(|since| primary_replied > since) {
                let history = server.history.clone();
                server.absence = Some(Absence { history, written });
                server.is_stale = true;
            }
        } else {
            server.is_script_killed = false;
        }
        if !server.down.set(is_down, cx.now) {
            return;
        }
        let topic = if is_down {
            notice::S_DOWN
        } else {
            notice::S_UP
        };
        let address = server.address.clone();
        self.emit_about(&address, topic, notice::server(self, &address, cx), cx);
    }

    /// True if the primary has reported the role of a replica for too long, or since its restart lacks data, is a stranger,
    /// or has not answered PONG.
    fn is_primary_misplaced(&self, cx: &Context) -> bool {
        let allowed = cx.periods.info.saturating_mul(2);
        let allowed = allowed.saturating_add(self.options.down_after);
        let is_replica =
            self.primary.role == Role::Replica && cx.age(self.primary.role_since) > allowed;
        let reboot = self.primary.rebooted;
        let is_unfit = self.primary.is_outdated || self.primary.identity.is_stranger();
        is_replica
            || is_unfit
            || reboot.is_some_and(|at| cx.age(at) > self.options.reboot_down_after)
    }

    fn check_voter(&self, id: &str, voter: &mut Voter, peers: &mut Peers, cx: &mut Context) {
        let down_after = self.options.down_after;
        let Some(peer) = peers.get_mut(id) else {
            return;
        };
        peer.link.close_silent(down_after, cx);
        let opinion_age = voter.answered.map_or(i64::MAX, |at| cx.age(at));
        if opinion_age > cx.periods.ask.saturating_mul(OPINION_PERIODS) {
            voter.says_down = false;
        }
        let is_down = peer.link.silence(cx) > down_after;
        if voter.down.set(is_down, cx.now) {
            let topic = if is_down {
                notice::S_DOWN
            } else {
                notice::S_UP
            };
            self.emit_about(
                &peer.address,
                topic,
                notice::sentinel(self, id, &peer.address, cx),
                cx,
            );
        }
    }

    fn check_objectively_down(&mut self, cx: &mut Context) {
        let others = self.voters.values().filter(|voter| voter.says_down).count();
        let agreeing = 1 + i64::try_from(others).unwrap_or(i64::MAX - 1);
        let quorum = self.options.quorum;
        let is_down = self.primary.down.is_down && agreeing >= quorum;
        if !self.o_down.set(is_down, cx.now) {
            return;
        }
        let primary = notice::primary(self, cx);
        if is_down {
            let message = format!("{primary} #quorum {agreeing}/{quorum}");
            self.emit_about(&self.primary.address, notice::O_DOWN, message, cx);
        } else {
            self.delay.forget_losses();
            self.emit_about(&self.primary.address, notice::O_UP, primary, cx);
        }
    }
}
