//! Agreement about a failure, and votes.

use super::link::Asked;
use super::{ASK_PERIOD, Group, Redis, Step};
use crate::sentinel::address::Address;
use crate::sentinel::around::Around;
use crate::sentinel::ids::Id;
use crate::sentinel::message::{Answer, Request};

/// Longest random delay before a Sentinel starts a failover.
pub(super) const DESYNC: u64 = 1000;

impl Redis {
    /// Requests the other Sentinels' views of a primary that is down, and their votes during a failover.
    pub(super) fn ask_others(
        &mut self,
        group: usize,
        now: i64,
        is_forced: bool,
        around: &mut Around,
    ) {
        let (epoch, id) = (self.epoch, self.id);
        let group = &mut self.groups[group];
        let primary = &group.servers[0];
        let is_down = primary.down_since.is_some();
        let request = Request::IsDown {
            address: primary.address,
            epoch,
            candidate: (group.step != Step::None).then_some(id),
        };
        for peer in &mut group.peers {
            let age = now - peer.answered_at;
            if age > 5 * ASK_PERIOD {
                peer.says_down = false;
                peer.leader = None;
            }
            if is_down && (is_forced || age >= ASK_PERIOD) {
                peer.link.ask(request.clone(), Asked::IsDown, around);
            }
        }
    }

    /// IS-MASTER-DOWN-BY-ADDR.
    pub(super) fn is_down(
        &mut self,
        address: Address,
        epoch: u64,
        candidate: Option<Id>,
        now: i64,
        around: &mut Around,
    ) -> Answer {
        let mut groups = self.groups.iter();
        let found = groups.position(|group| group.servers[0].address == address);
        let Some(group) = found else {
            return Answer::IsDown {
                is_down: false,
                leader: None,
                epoch: 0,
            };
        };
        let is_down =
            self.tilt_since.is_none() && self.groups[group].servers[0].down_since.is_some();
        let (leader, epoch) = match candidate {
            Some(candidate) => self.vote(group, epoch, candidate, now, around),
            None => (None, 0),
        };
        Answer::IsDown {
            is_down,
            leader,
            epoch,
        }
    }

    /// Votes for a candidate, unless this epoch has a vote already. Returns the last vote.
    fn vote(
        &mut self,
        group: usize,
        epoch: u64,
        candidate: Id,
        now: i64,
        around: &mut Around,
    ) -> (Option<Id>, u64) {
        self.epoch = self.epoch.max(epoch);
        let current = self.epoch;
        let it = &mut self.groups[group];
        if it.leader_epoch < epoch && current <= epoch {
            it.leader = Some(candidate);
            it.leader_epoch = current;
            if candidate != self.id {
                it.started_at = now + around.dice.below(DESYNC) as i64;
            }
            let node = self.node;
            around.say(|| format!("sentinel {node} (redis) votes for {candidate:?} in {epoch}"));
        }
        let result = (it.leader, it.leader_epoch);
        self.save();
        result
    }

    /// The Sentinel with enough votes, this one's included.
    pub(super) fn leader(
        &mut self,
        group: usize,
        epoch: u64,
        now: i64,
        around: &mut Around,
    ) -> Option<Id> {
        let current = self.epoch;
        let it = &self.groups[group];
        let votes = it.peers.iter().filter(|peer| peer.leader_epoch == current);
        let votes: Vec<Id> = votes.filter_map(|peer| peer.leader).collect();
        let count = |id: Id| votes.iter().filter(|vote| **vote == id).count();
        let best = votes.iter().copied().max_by_key(|id| count(*id));
        let (own, own_epoch) = self.vote(group, epoch, best.unwrap_or(self.id), now, around);
        let own = own.filter(|_| own_epoch == epoch);
        let total = |id: Id| count(id) + usize::from(own == Some(id));
        let winner = [best, own]
            .into_iter()
            .flatten()
            .max_by_key(|id| total(*id))?;
        let sentinels = self.groups[group].peers.len() + 1;
        let majority = sentinels / 2 + 1;
        let needed = majority.max(around.settings.quorum);
        (total(winner) >= needed).then_some(winner)
    }
}

impl Group {
    /// Number of Sentinels that consider the primary down, this one included.
    pub(super) fn agreement(&self) -> usize {
        1 + self.peers.iter().filter(|peer| peer.says_down).count()
    }
}
