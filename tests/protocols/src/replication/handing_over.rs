//! FAILOVER in a simulated run: a primary hands its role over to one of its replicas.
//!
//! Guarantees: a replica chosen because it has all data still has it when it takes over, whatever happens to the connections.
//! After the replica has taken over, the failover does not end with two primaries.

use replication::ReplicationOffset;
use replication::failover::{Cause, Failover, Order, Step, Target};
use replication::primary::ResyncRequest;

use super::around::Around;
use super::failure::Failure;
use super::fault::Fault;
use super::server::Server;
use crate::network::ConnId;

/// A replica that had all data when it was chosen.
#[derive(Clone, Copy, Debug)]
pub(super) struct Promise {
    server: usize,
    /// Life of its data at that time.
    life: u32,
    /// Offset that it had.
    all: ReplicationOffset,
}

/// Port at which a server listens; 0 means none.
pub(super) fn port(server: usize) -> u16 {
    server as u16 + 1
}

fn target(server: usize) -> Target {
    let (host, port) = (String::new(), port(server));
    Target { host, port }
}

impl Server {
    /// Starts a failover to server `to`, or to the first replica that has all data.
    pub(super) fn begin_failover(&mut self, to: Option<usize>, around: &mut Around) {
        if self.following.is_some() || self.is_loading() {
            return;
        }
        let deadline = around.chance(60).then(|| around.some_time_on());
        let order = Order {
            target: to.map(target),
            deadline,
            is_forced: to.is_some() && deadline.is_some() && around.chance(30),
        };
        let begun = self.failover.begin(order, &self.primary);
        around
            .trace
            .say(|| format!("{} fails over to {to:?}: {begun:?}", self.number));
        if begun.is_ok() && around.is_broken(Fault::HandedOverEarly) {
            self.failover.complete();
        }
    }

    /// True if writing clients have to wait.
    pub(super) fn is_resting(&self, around: &Around) -> bool {
        self.failover.is_under_way() && !around.is_broken(Fault::WrittenMeanwhile)
    }

    /// Continues a failover, if one is in progress.
    pub(super) fn look_at_failover(&mut self, around: &mut Around) {
        let Failover::Waits { is_complete, .. } = self.failover else {
            return;
        };
        if !is_complete && self.keeper.is_done() {
            if self.primary.backlog().is_some() {
                self.put_silence(&["REPLCONF", "GETACK", "*"], around);
            }
            self.failover.complete();
        }
        let all = self.history.offset();
        match self.failover.look(&self.primary, all, around.now) {
            Step::Stay => {}
            Step::GiveUp => self.failover = Failover::Idle,
            Step::HandOver(target, cause) => self.hand_over(target, cause, around),
        }
    }

    fn hand_over(&mut self, target: Target, cause: Cause, around: &mut Around) {
        let server = usize::from(target.port - 1);
        around
            .trace
            .say(|| format!("{} hands over to {server}: {cause:?}", self.number));
        if cause == Cause::Synced {
            let all = self.history.offset();
            let mut replicas = self.primary.replicas().iter();
            let chosen = replicas.find(|it| it.introduction.port == target.port);
            let life = chosen.and_then(|it| around.lives.get(&ConnId(it.id.0)).copied());
            let promise = life.map(|life| Promise { server, life, all });
            around
                .promises
                .extend(promise.map(|it| (self.history.id(), it)));
        }
        self.failover = Failover::HandsOver(target);
        self.turn_to(server, around);
    }

    /// Handles the replica's answer.
    pub(super) fn end_failover(&mut self, has_taken_over: bool, around: &mut Around) {
        match has_taken_over {
            true => {
                around.figures.handed_over += 1;
                self.failover = Failover::Idle;
            }
            false => self.is_refused = true,
        }
    }

    /// Makes this server a primary again, after FAILOVER ABORT or if the replica refused.
    pub(super) fn abort_failover(&mut self, around: &mut Around) {
        self.is_refused = false;
        if let Failover::HandsOver(_) = std::mem::take(&mut self.failover) {
            self.promote(around);
        }
    }

    /// Handles a primary's request to take over.
    pub(super) fn take_over(
        &mut self,
        conn: ConnId,
        request: Option<ResyncRequest>,
        around: &mut Around,
    ) {
        let is_asked_again = self.following.is_none()
            && request
                .is_some_and(|request| self.history.is_former(&request.history, request.offset));
        let is_own = request.is_some_and(|request| request.history == self.history.id());
        if self.following.is_some() && is_own {
            self.promote(around);
            // When others were dismissed, this connection did not belong to a replica yet.
            self.dismissed.retain(|it| *it != conn);
            self.check_promise(request, around);
        } else if !is_asked_again || around.is_broken(Fault::AnswerGivenOnce) {
            self.check_refusal(request, around);
            return around
                .network
                .send(conn.acceptor(), b"-ERR not from you\r\n");
        }
        self.admit(conn, request, around);
    }

    /// Checks that a replica that has taken over does not deny it, because then there would be two primaries.
    fn check_refusal(&self, request: Option<ResyncRequest>, around: &mut Around) {
        let former = self.history.former().map(|former| former.id);
        let is_taken = self.following.is_none() && former == request.map(|request| request.history);
        let is_promised = request.is_some_and(|request| self.is_promised(request, around));
        if is_taken && is_promised {
            let what = format!("{} took over and denies it", self.number);
            around.fail(Failure::LostWrites(what));
        }
    }

    fn is_promised(&self, request: ResyncRequest, around: &Around) -> bool {
        let promise = around.promises.get(&request.history);
        promise.is_some_and(|it| it.server == self.number && it.life == self.life)
    }

    fn check_promise(&self, request: Option<ResyncRequest>, around: &mut Around) {
        let promise = request.and_then(|request| around.promises.get(&request.history).copied());
        let Some(promise) = promise else { return };
        let is_bound = promise.server == self.number && promise.life == self.life;
        let end = self.history.former().map(|former| former.end);
        let is_same = request.is_some_and(|request| request.offset == promise.all);
        if is_bound && !(is_same && end.is_some_and(|end| end >= promise.all)) {
            let what = format!(
                "{} took over at {end:?}, {promise:?}, {request:?}",
                self.number
            );
            around.fail(Failure::LostWrites(what));
        }
    }
}
