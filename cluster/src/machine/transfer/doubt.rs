//! The doubt of a source, or of its replica, whether the target has claimed the slots.
//!
//! The target's refusal settles it. If the target has failed, witnesses do: most primaries, and all replicas of the target that
//! have not failed. If none of them knows the claim, the target has not served the slots. A witness that knows the claim sends
//! it, as it does to each node with an outdated one.

use super::{HISTORY, Machine};
use crate::bus::Step;
use crate::nodes::{NodeId, NodeKey};
use crate::slots::Job;
use data::ordered::OrderedSet;

/// Duration of a round in milliseconds. Answers to earlier rounds may be outdated.
const ROUND: i64 = 1000;

/// The round with which a replica of the target asks the source.
pub(super) const FROM_TARGET: u64 = 0;

/// The answers so far.
#[derive(Clone, Debug, Default)]
pub(super) enum Doubt {
    /// None.
    #[default]
    Open,
    /// These witnesses have answered in this round.
    Witnessed(u64, OrderedSet<NodeKey>),
    /// The target has refused, for this reason.
    Refused(String),
}

impl Doubt {
    pub(super) fn take(&mut self, sender: NodeKey, is_other_end: bool, step: Step) {
        match (&mut *self, step) {
            (_, Step::Refused(why)) if is_other_end => *self = Doubt::Refused(why),
            (Doubt::Refused(_), _) => {}
            (Doubt::Witnessed(known, witnesses), Step::Unclaimed(round)) if round <= *known => {
                witnesses.extend((round == *known).then_some(sender));
            }
            (_, Step::Unclaimed(round)) => {
                *self = Doubt::Witnessed(round, OrderedSet::from([sender]))
            }
            _ => {}
        }
    }
}

impl Machine {
    fn round(&self) -> u64 {
        1 + (self.now.steady.0 / ROUND) as u64
    }

    fn is_target_gone(&self, job: &Job) -> bool {
        let target = self.table.find(&job.target);
        target.is_none_or(|key| self.table[key].is_failed())
    }

    /// True if no other claim than that of the source is known.
    pub(super) fn is_still_claimed(&self, job: &Job) -> bool {
        self.is_owned_by(&job.source, job) && !self.is_forgetful()
    }

    /// Asks the target, and the witnesses if it is gone.
    pub(super) fn inquire(&mut self, job: &Job) {
        let asked = match self.is_target_gone(job) {
            true => self.table.others().map(|(_, node)| node.id).collect(),
            false => vec![job.target],
        };
        for id in asked {
            self.send_note(&id, job, Step::Inquire(self.round()));
        }
    }

    pub(super) fn answer_inquiry(&mut self, from: &NodeId, job: &Job, round: u64) {
        if job.target == self.id() {
            if self.running_job() == Some(job) && !self.has_unconfirmed_import() {
                self.fail_job("The source has failed or restarted");
            }
            self.refuse_unknown(from, job);
        } else if job.source == self.id() && round == FROM_TARGET {
            if self.running_job() != Some(job) {
                self.refuse_job(from, job, "The source has ended the move");
            }
        } else if self.is_target_gone(job) && self.is_still_claimed(job) {
            let denied = &mut self.transfers.denied;
            if *from == job.source && !denied.contains(&job.name) {
                denied.truncate(HISTORY - 1);
                denied.push_front(job.name);
            }
            self.send_note(from, job, Step::Unclaimed(round));
        }
    }

    /// Confirms the target's claim, unless the source may be taking the slots back on this node's word.
    pub(super) fn answer_claim(&mut self, job: &Job) {
        let source = self.table.find(&job.source).map(|key| &self.table[key]);
        let may_retake = source.is_some_and(|it| it.is_primary() && it.successor.is_none());
        if self.is_member() && !self.is_claim_safe(job, may_retake) {
            return;
        }
        let step = match may_retake && self.transfers.denied.contains(&job.name) {
            true => Step::Unclaimed(0),
            false => Step::Ended,
        };
        self.send_note(&job.target, job, step);
    }

    /// Rule 5 of the members. `may_retake` is false if the source has been replaced.
    fn is_claim_safe(&mut self, job: &Job, may_retake: bool) -> bool {
        let Some(target) = self
            .table
            .find(&job.target)
            .filter(|_| self.is_owned_by(&job.target, job))
        else {
            return false;
        };
        if !self.transfers.witnessed.contains(&job.name) {
            self.transfers.witnessed.truncate(HISTORY - 1);
            self.transfers.witnessed.push_front(job.name);
            self.save_transfers();
        }
        let may_have_rival = match job.source == self.id() {
            true => self.may_stay_in_group(&job.slots),
            false => self.epochs.last_vote > self.table[target].config_epoch,
        };
        self.are_transfers_saved() && !(may_retake && may_have_rival)
    }

    /// The reason why the move has failed, if that is certain.
    pub(super) fn verdict(&self, job: &Job, doubt: &Doubt) -> Option<String> {
        let witnesses = match doubt {
            Doubt::Refused(why) => return Some(why.clone()),
            Doubt::Witnessed(round, witnesses) if *round == self.round() => witnesses,
            _ => &OrderedSet::new(),
        };
        let agrees = |key: NodeKey| key == NodeKey::ME || witnesses.contains(&key);
        let voters = self.owners.iter().filter(|(key, _)| agrees(*key)).count();
        let target = self.table.find(&job.target).into_iter();
        let mut replicas = target.flat_map(|key| self.table.replicas_of(key));
        let is_certain = self.is_target_gone(job)
            && voters >= self.majority()
            && replicas.all(|(key, node)| node.is_failed() || agrees(key));
        is_certain.then(|| "The target has failed".to_owned())
    }
}
