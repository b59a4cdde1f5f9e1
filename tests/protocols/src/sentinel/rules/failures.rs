//! Rule 4, and the first part of rule 3: failovers need a failure, and agreement about it.

use super::View;
use crate::sentinel::around::Around;
use crate::sentinel::failure::Rule;
use crate::sentinel::server::ReportedRole;

/// Time for which the answer of another Sentinel counts, in milliseconds, with some delay of the timer.
const ANSWER_COUNTS: i64 = 5000 + 1500;
/// Time after a change of the primary's role during which Sentinels may consider it down.
const ROLE_COUNTS: i64 = 60_000;

impl View {
    /// True if replies came in time, for as long as an answer of a Sentinel counts.
    fn is_served(&self, now: i64, down_after: i64) -> bool {
        now - self.valid_at <= down_after && now - self.gap_at > ANSWER_COUNTS
    }
}

impl Around {
    /// A Sentinel receives a valid reply to PING from a server.
    pub(in crate::sentinel) fn valid_reply(&mut self, sentinel: usize, server: usize) {
        let (now, down_after) = (self.now, self.settings.down_after);
        if server >= self.settings.first_sentinel() {
            return;
        }
        let view = &mut self.record(sentinel).views[server];
        if now - view.valid_at > down_after {
            view.gap_at = now;
        }
        view.valid_at = now;
    }

    /// One of our Sentinels starts a failover because `server` failed.
    pub(in crate::sentinel) fn failover_started(
        &mut self,
        sentinel: usize,
        group: usize,
        server: Option<usize>,
    ) {
        let now = self.now;
        let (quorum, total) = (self.settings.quorum, self.settings.sentinels.len());
        let record = self.record(sentinel);
        // A primary that says itself that it follows another server needs no agreement about its failure.
        let report = server.and_then(|server| record.views.get(server)?.info);
        let has_stepped_down =
            report.is_some_and(|(_, facts)| facts.role == Some(ReportedRole::Replica));
        let it = &record.groups[group];
        if it.is_forced || has_stepped_down {
            return;
        }
        let answers = it.answers.iter();
        let agreeing = answers.filter(|(at, is_down)| *is_down && now - at <= ANSWER_COUNTS);
        let agreeing = 1 + agreeing.count();
        if agreeing < quorum {
            let what = format_args!(
                "Sentinel {sentinel} starts a failover, but {agreeing} of {quorum} consider the primary down"
            );
            self.fail(Rule::Promotion, what);
        }
        let Some(server) = server.filter(|_| quorum > total / 2) else {
            return;
        };
        let role = self.rules.servers[server];
        if role.role == ReportedRole::Replica || now - role.since < ROLE_COUNTS {
            return;
        }
        let down_after = self.settings.down_after;
        let records = self.rules.sentinels.iter();
        let served = records.filter(|it| it.views[server].is_served(now, down_after));
        let served = served.count();
        if served > total / 2 {
            let what = format_args!(
                "Sentinel {sentinel} starts a failover, but {served} of {total} receive replies"
            );
            self.fail(Rule::Needless, what);
        }
    }
}
