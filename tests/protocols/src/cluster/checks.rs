//! Checks of what nodes say and do during a run.

use std::collections::BTreeMap;

use cluster::bus::Kind;
use cluster::nodes::NodeId;
use cluster::slots::SlotSet;

use super::Figures;
use super::failure::Failure;

/// Claim of a primary in a header.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Claim {
    config_epoch: u64,
    slots: SlotSet,
}

/// Knowledge about all nodes.
#[derive(Clone, Debug, Default)]
pub(super) struct Checks {
    pub(super) figures: Figures,
    failure: Option<Failure>,
    /// Server for which a node has voted in an epoch.
    votes: BTreeMap<(NodeId, u64), usize>,
    /// All claims of each epoch.
    claims: BTreeMap<u64, BTreeMap<NodeId, SlotSet>>,
    /// Last claim of each server.
    last: BTreeMap<usize, Claim>,
    /// For each observed slot, the servers that serve it now, with the time since which they do.
    serving: BTreeMap<usize, BTreeMap<usize, i64>>,
}

fn number(message: &[u8], at: usize) -> u64 {
    message[at..at + 8].try_into().map_or(0, u64::from_be_bytes)
}

impl Checks {
    pub(super) fn fail(&mut self, failure: Failure) {
        self.failure.get_or_insert(failure);
    }

    pub(super) fn result(&mut self) -> Result<(), Failure> {
        self.failure.take().map_or(Ok(()), Err)
    }

    /// True if a primary has voted for this server.
    pub(super) fn has_got_vote(&self, server: usize) -> bool {
        self.votes.values().any(|candidate| *candidate == server)
    }

    /// Looks at a message on its way. Epochs that an operator has set are not unique.
    pub(super) fn see(
        &mut self,
        now: i64,
        sender: usize,
        receiver: usize,
        message: &[u8],
        is_managed: bool,
    ) {
        self.figures.messages += 1;
        let kind = u16::from_be_bytes([message[12], message[13]]);
        let Some(id) = NodeId::parse(&message[40..80]) else {
            return self.fail(Failure::Panic(format!("{sender} sends no id")));
        };
        if kind == Kind::AuthAck.number() {
            self.figures.votes += 1;
            let epoch = number(message, 16);
            let first = *self.votes.entry((id, epoch)).or_insert(receiver);
            if first != receiver {
                let what = format!("{sender} for {first} and {receiver} in epoch {epoch} at {now}");
                self.fail(Failure::SecondVote(what));
            }
        }
        let is_primary = message[2128..2168].iter().all(|byte| *byte == 0);
        if is_primary && !is_managed {
            self.see_claim(sender, id, message);
        }
    }

    fn see_claim(&mut self, sender: usize, id: NodeId, message: &[u8]) {
        let slots = message[80..2128].first_chunk().map(SlotSet::from_bytes);
        let claim = Claim {
            config_epoch: number(message, 24),
            slots: slots.unwrap_or_default(),
        };
        if self.last.get(&sender) == Some(&claim) {
            return;
        }
        let claims = self.claims.entry(claim.config_epoch).or_default();
        for (other, slots) in claims.iter().filter(|(other, _)| **other != id) {
            let shared = slots.intersection(&claim.slots);
            if !shared.is_empty() {
                let epoch = claim.config_epoch;
                let what = format!("{sender} and {other} claim {shared:?} under epoch {epoch}");
                self.failure.get_or_insert(Failure::SharedEpoch(what));
            }
        }
        claims.entry(id).or_default().extend(claim.slots.iter());
        self.last.insert(sender, claim);
    }

    /// Records whether a server serves a slot now. `most` is the longest time for which an old owner may go on.
    pub(super) fn serve(&mut self, now: i64, slot: usize, server: usize, serves: bool, most: i64) {
        let serving = self.serving.entry(slot).or_default();
        if !serves {
            serving.remove(&server);
            return;
        }
        let since = *serving.entry(server).or_insert(now);
        let newer = serving
            .iter()
            .find(|(_, began)| **began > since && now - **began > most);
        if let Some((other, began)) = newer {
            let what = format!(
                "slot {slot} by {server} since {since}, also by {other} since {began}, at {now}"
            );
            self.fail(Failure::ServedTwice(what));
        }
    }
}
