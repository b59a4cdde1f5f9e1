//! Other Sentinels. All groups share one connection to each.

use data::ordered::OrderedMap;
use data::resp::value::Value;
use data::time::SteadyMillis;

use super::access::Access;
use super::address::Address;
use super::context::Context;
use super::election::HIGHEST_EPOCH;
use super::link::Link;
use super::server::Down;
use super::trust::Signer;

/// Another Sentinel.
#[derive(Debug)]
pub(super) struct Peer {
    pub(super) address: Address,
    pub(super) link: Link,
    /// Number of groups that both monitor.
    pub(super) groups: usize,
}

/// All other Sentinels, by their ids. Invariant: each monitors a group of this Sentinel.
#[derive(Debug, Default)]
pub(super) struct Peers {
    /// Login at other Sentinels.
    access: Access,
    /// The key that follows from its password; None without one.
    pub(super) signer: Option<Signer>,
    all: OrderedMap<String, Peer>,
}

impl Peers {
    /// Sets the login for new connections.
    pub(super) fn set_access(&mut self, access: Access) {
        self.signer = access.password.as_deref().map(Signer::new);
        self.access = access;
    }

    /// A Sentinel by its id.
    pub(super) fn get(&self, id: &str) -> Option<&Peer> {
        self.all.get(id)
    }

    /// A Sentinel by its id.
    pub(super) fn get_mut(&mut self, id: &str) -> Option<&mut Peer> {
        self.all.get_mut(id)
    }

    /// A Sentinel and the login for it.
    pub(super) fn with_access(&mut self, id: &str) -> Option<(&mut Peer, &Access)> {
        Some((self.all.get_mut(id)?, &self.access))
    }

    /// All Sentinels.
    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Peer> {
        self.all.values_mut()
    }

    /// Id of another Sentinel than `id` at this address.
    pub(super) fn at(&self, address: &Address, id: &str, cx: &Context) -> Option<String> {
        let mut others = self.all.iter().filter(|(other, _)| *other != id);
        others
            .find(|(_, peer)| cx.names.is_same(&peer.address, address))
            .map(|(other, _)| other.clone())
    }

    /// Adds a group that this Sentinel monitors.
    pub(super) fn join(&mut self, id: &str, address: &Address, cx: &Context) {
        let new = || Peer {
            address: address.clone(),
            link: Link::new(false, cx.now),
            groups: 0,
        };
        self.all.entry(id.to_owned()).or_insert_with(new).groups += 1;
    }

    /// Removes a group; without groups, the connection is closed.
    pub(super) fn leave(&mut self, id: &str, cx: &mut Context) {
        let Some(peer) = self.all.get_mut(id) else {
            return;
        };
        debug_assert!(peer.groups > 0, "a Sentinel without groups is removed");
        peer.groups -= 1;
        if peer.groups == 0 {
            peer.link.close(cx);
            self.all.remove(id);
        }
    }

    /// Closes all connections, so that new ones use a changed login.
    pub(super) fn reconnect(&mut self, cx: &mut Context) {
        for peer in self.all.values_mut() {
            peer.link.close(cx);
        }
    }
}

/// The vote of a Sentinel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Vote {
    pub(super) epoch: u64,
    /// Id of the Sentinel that should lead.
    pub(super) leader: String,
}

/// Another Sentinel as a member of one group: its opinion of the primary, and its vote.
#[derive(Clone, Debug)]
pub(super) struct Voter {
    /// It considers the primary down.
    pub(super) says_down: bool,
    /// Time of its last answer.
    pub(super) answered: Option<SteadyMillis>,
    /// Time of the last question, and the epoch for which a vote was requested.
    pub(super) asked: Option<SteadyMillis>,
    pub(super) asked_epoch: Option<u64>,
    pub(super) vote: Option<Vote>,
    /// Time of its last hello message.
    pub(super) received_at: SteadyMillis,
    /// Time of the last hello message to it.
    pub(super) greeted: Option<SteadyMillis>,
    pub(super) down: Down,
}

impl Voter {
    /// A Sentinel that has just been found.
    pub(super) fn new(now: SteadyMillis) -> Voter {
        Voter {
            says_down: false,
            answered: None,
            asked: None,
            asked_epoch: None,
            vote: None,
            received_at: now,
            greeted: None,
            down: Down::default(),
        }
    }

    /// Records the reply to IS-MASTER-DOWN-BY-ADDR. Returns a vote that is new.
    pub(super) fn answer(&mut self, reply: &Value, now: SteadyMillis) -> Option<&Vote> {
        let Value::Array(fields) = reply else {
            return None;
        };
        let [
            Value::Integer(is_down),
            Value::Bulk(leader),
            Value::Integer(epoch),
        ] = &fields[..]
        else {
            return None;
        };
        self.answered = Some(now);
        self.says_down = *is_down == 1;
        if leader == b"*" {
            return None;
        }
        let vote = Vote {
            epoch: u64::try_from(*epoch)
                .ok()
                .filter(|epoch| *epoch <= HIGHEST_EPOCH)?,
            leader: String::from_utf8(leader.clone()).ok()?,
        };
        let is_new = self.vote.as_ref() != Some(&vote);
        self.vote = Some(vote);
        self.vote.as_ref().filter(|_| is_new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply(is_down: i64, leader: &str, epoch: i64) -> Value {
        let leader = Value::bulk(leader);
        Value::Array(vec![Value::Integer(is_down), leader, Value::Integer(epoch)])
    }

    #[test]
    fn an_answer_has_an_opinion_and_perhaps_a_vote() {
        let mut voter = Voter::new(SteadyMillis(0));
        assert_eq!(voter.answer(&reply(1, "*", 0), SteadyMillis(5)), None);
        assert!(voter.says_down);
        assert!(voter.answer(&reply(1, "abc", 7), SteadyMillis(5)).is_some());
        assert_eq!(voter.answer(&reply(0, "abc", 7), SteadyMillis(6)), None);
        assert!(!voter.says_down);
        assert_eq!(voter.vote.as_ref().map(|vote| vote.epoch), Some(7));
    }

    #[test]
    fn malformed_answers_are_ignored() {
        let mut voter = Voter::new(SteadyMillis(0));
        let odd = [
            Value::Null,
            Value::error("ERR unknown command"),
            Value::Array(vec![Value::Integer(1)]),
            Value::Array(vec![Value::Integer(1), Value::Null, Value::Integer(1)]),
        ];
        for reply in odd {
            assert_eq!(voter.answer(&reply, SteadyMillis(5)), None);
        }
        assert_eq!((voter.answered, voter.says_down), (None, false));
        voter.answer(&reply(1, "abc", -1), SteadyMillis(5));
        assert_eq!(voter.vote, None);
    }
}
