//! Saves of nodes.conf, and what waits for them.
//!
//! Invariant: there is one save at a time. It contains everything that happened before it started.

use engine::time::SteadyMillis;

use super::claim::Claim;
use super::{Action, ClientId, LogSubject, Machine, SaveId};
use crate::file::NodesFile;
use crate::nodes::NodeKey;

/// Delay in milliseconds for changes that nothing waits for, and for the next attempt after a failure.
const DELAY: i64 = 1000;

/// Step that must not happen before the state is durable.
#[derive(Clone, Copy, Debug)]
pub(super) enum Commitment {
    /// Send a vote.
    Vote { to: NodeKey, epoch: u64 },
    /// Request votes.
    Candidacy { epoch: u64 },
    /// Reply to an operator.
    Reply(ClientId),
}

#[derive(Clone, Debug)]
struct Running {
    save: SaveId,
    /// This node's claim in the file.
    claim: Claim,
    then: Vec<Commitment>,
}

/// Saves of nodes.conf.
#[derive(Clone, Debug, Default)]
pub(super) struct Saves {
    last: u64,
    /// Number of the last save that has succeeded.
    finished: u64,
    running: Option<Running>,
    /// Time at which the next save is due.
    due: Option<SteadyMillis>,
    /// Steps that wait for the next save.
    then: Vec<Commitment>,
    /// Reason why the last save has failed.
    pub(super) fault: Option<String>,
}

impl Saves {
    /// Number of the save that begins next.
    pub(super) fn next(&self) -> u64 {
        self.last + 1
    }

    /// True if the save with this number has succeeded, or a later one.
    pub(super) fn has_finished(&self, number: u64) -> bool {
        self.finished >= number
    }

    /// Requests a save for a change that nothing waits for.
    pub(super) fn request_soon(&mut self, now: SteadyMillis) {
        self.due.get_or_insert(SteadyMillis(now.0 + DELAY));
    }

    /// Requests a save, and a step after it.
    pub(super) fn then(&mut self, commitment: Commitment, now: SteadyMillis) {
        self.then.push(commitment);
        self.request_now(now);
    }

    /// Requests a save at once. After a failure it waits for the next attempt.
    pub(super) fn request_now(&mut self, now: SteadyMillis) {
        if self.fault.is_none() || self.due.is_none() {
            self.due = Some(now);
        }
    }
}

impl Machine {
    /// Starts a save if one is due and none is running.
    pub(super) fn start_save(&mut self) {
        let now = self.now.steady;
        if self.is_claim_durable() {
            // Slots and epochs that were given up are forgotten at once.
            let slots = self.owners.slots_of(NodeKey::ME);
            if self.durable.config_epoch != self.me().config_epoch || self.durable.slots != *slots {
                self.durable = self.claim();
            }
        } else {
            let claim = self.claim();
            let running = self.saves.running.as_ref();
            if !running.is_some_and(|running| claim.is_within(&running.claim)) {
                self.saves.request_now(now);
            }
        }
        if self.saves.running.is_some() || self.saves.due.is_none_or(|due| now < due) {
            return;
        }
        // After a start from the older file, optional saves wait: the next start would take a new file for complete.
        if self.is_forgetful() && self.saves.then.is_empty() && self.is_claim_durable() {
            return;
        }
        self.saves.due = None;
        self.saves.last += 1;
        let save = SaveId(self.saves.last);
        self.saves.running = Some(Running {
            save,
            claim: self.claim(),
            then: std::mem::take(&mut self.saves.then),
        });
        // The file has no mark for slots that a node has given up. After a restart they would count
        // as claimed under its latest epoch, and their new owner would be told to delete them.
        let mut nodes = self.describe_nodes();
        for node in nodes.iter_mut().filter(|it| it.id != self.id()) {
            node.slots = node.slots.difference(self.owners.unclaimed());
        }
        let file = NodesFile {
            nodes,
            current_epoch: self.epochs.current,
            last_vote_epoch: self.epochs.last_vote,
            strays: self.transfers.strays.clone(),
            job: self.running_job().or(self.durable_record()).cloned(),
            predecessor: self.predecessor_in_probation(),
            members: self.absent.records.clone(),
            may_lack_nodes: false,
            flaws: Vec::new(),
        };
        let text = file.write();
        self.out.push(Action::Save { save, text });
    }

    /// Handles the end of a save: takes the steps that waited for it, and announces new claims.
    pub(super) fn saved(&mut self, save: SaveId) {
        let Some(running) = self.saves.running.take_if(|running| running.save == save) else {
            return;
        };
        (self.saves.fault, self.saves.finished) = (None, save.0);
        let before = self.durable_claim();
        self.durable = running.claim;
        self.finish_claiming();
        if !self.durable_claim().is_within(&before) {
            self.view_is_old = true;
            self.announce_change();
        }
        for commitment in running.then {
            match commitment {
                Commitment::Vote { to, epoch } => self.send_vote(to, epoch),
                Commitment::Candidacy { epoch } => self.ask_for_votes(epoch),
                Commitment::Reply(client) => self.reply_ok(client),
            }
        }
    }

    /// Handles a failed save: drops votes and candidacies, and tries again later.
    pub(super) fn not_saved(&mut self, save: SaveId, why: &str) {
        let Some(running) = self.saves.running.take_if(|running| running.save == save) else {
            return;
        };
        let then = std::mem::take(&mut self.saves.then);
        for commitment in running.then.into_iter().chain(then) {
            match commitment {
                Commitment::Vote { .. } => {}
                Commitment::Candidacy { epoch } => self.withdraw(epoch),
                Commitment::Reply(client) => {
                    let error = format!("ERR error saving the cluster node config: {why}");
                    self.reply(client, Err(error));
                }
            }
        }
        if self.saves.fault.is_none() {
            let line = format!(
                "The cluster's state can't be saved, so this node takes part in no election: {why}"
            );
            self.warn_about(LogSubject::NodesFile, line);
        }
        self.saves.fault = Some(why.to_owned());
        self.view_is_old = true;
        self.saves.due = Some(SteadyMillis(self.now.steady.0 + DELAY));
    }
}
