//! Votes of this node for replicas of other groups.

use replication::version::adapter;

use super::save::Commitment;
use super::{Level, Machine};
use crate::bus::{Body, Header, Message, MessageFlags};
use crate::nodes::{NodeKey, Vote};

/// Time between votes for different replicas of the same primary, in node timeouts.
const BETWEEN_VOTES: i64 = 2;

impl Machine {
    /// Votes for a replica if nothing speaks against it. The vote is sent once it is durable.
    pub(super) fn consider_vote(&mut self, candidate: NodeKey, request: &Header) {
        self.table[candidate].candidacy = request.current_epoch;
        let primary = request.primary.and_then(|id| self.table.find(&id));
        // Only primaries with slots have a vote.
        if !self.is_voter() {
            if let Some(primary) = primary {
                self.note_candidate(candidate, primary);
            }
            return;
        }
        let epoch = request.current_epoch;
        match self.reason_against(candidate, request) {
            Some(reason) => {
                let label = self.label(candidate);
                let line = format!("No vote for {label} in epoch {epoch}: {reason}");
                self.log_about(candidate, Level::Warning, line);
                // If its primary has taken a new epoch just before the failure, nothing else would tell this replica.
                self.correct(candidate, request);
            }
            None => {
                let now = self.now.steady;
                self.epochs.last_vote = epoch;
                if let Some(primary) = primary {
                    self.note_candidate(candidate, primary);
                    self.table[primary].vote = Some(Vote {
                        candidate,
                        epoch,
                        at: now,
                    });
                }
                let to = candidate;
                self.saves.then(Commitment::Vote { to, epoch }, now);
            }
        }
    }

    fn reason_against(&self, candidate: NodeKey, request: &Header) -> Option<String> {
        let (epoch, now) = (request.current_epoch, self.now.steady);
        if now < self.service.abstains_until {
            return Some("this node's last votes may be unknown".to_owned());
        }
        if self.is_on_probation() {
            return Some("too few primaries have acknowledged this node's election".to_owned());
        }
        if epoch < self.epochs.current {
            return Some(format!("the epoch is {} already", self.epochs.current));
        }
        if epoch <= self.epochs.last_vote {
            return Some("this node has voted in it".to_owned());
        }
        let Some(primary) = request.primary.and_then(|id| self.table.find(&id)) else {
            return Some("its primary is unknown".to_owned());
        };
        if primary == candidate {
            return Some("it can't replace itself".to_owned());
        }
        let report = self.table[candidate].contact.report.as_deref();
        if self.is_barred(report.map(|(report, _)| report)) {
            return Some(
                "its group has gone on without it, so it may lack acknowledged writes".to_owned(),
            );
        }
        let node = &self.table[primary];
        let is_forced = request.message_flags.contains(MessageFlags::FORCED);
        let is_newer = adapter::of_offset(request.offset).is_newer_than(&self.own_version());
        let yields = primary == NodeKey::ME && self.is_outdated() && (is_newer || self.is_member());
        if !is_forced && !yields && !node.is_failed() {
            return Some("its primary is alive".to_owned());
        }
        let least = BETWEEN_VOTES * self.settings.node_timeout;
        // A primary that has been elected since the vote has ended that election.
        let vote = node.vote.filter(|vote| vote.epoch >= node.config_epoch);
        if vote.is_some_and(|vote| vote.candidate != candidate && now.0 - vote.at.0 < least) {
            return Some("there was a vote for another replica of its primary".to_owned());
        }
        let claimed = request.slots.difference(self.owners.unclaimed());
        let is_newer = |owner| self.table[owner].config_epoch > request.config_epoch;
        let older = self.owners.apart_from(&claimed, is_newer);
        let newer = claimed.difference(&older).iter().next();
        newer.map(|slot| format!("slot {} has a newer owner", slot.index()))
    }

    /// Sends a vote. Its header contains the epoch of the vote, also if a greater one is known meanwhile.
    pub(super) fn send_vote(&mut self, to: NodeKey, epoch: u64) {
        let Some(link) = self.link_to(to) else {
            return;
        };
        let line = format!("Voting for {} in epoch {epoch}", self.label(to));
        self.log_about(to, Level::Notice, line);
        let mut header = self.header();
        header.current_epoch = epoch;
        let body = Body::AuthAck;
        self.send_message(link, Message { header, body });
    }
}
