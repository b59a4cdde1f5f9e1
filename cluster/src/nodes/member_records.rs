//! Saved records of lost members, fences and votes, for groups with `replicas-before-reply`. `machine/absent.rs` has the rules.
//!
//! nodes.conf and the bus have the same text: these words, separated by commas. Unknown words are skipped.
//!
//! | Word | Meaning |
//! |---|---|
//! | `gone:NODE` | a member of this node's group is gone for good |
//! | `fence:GROUP/TERM/VERSION` | a member of that group with an older list gets no vote |
//! | `candidate:SHARD/NODE` | the last member that may have got this node's vote in that shard. Only in nodes.conf |
//! | `strays:RANGE;RANGE` | the sender, the primary of the receiver, still has keys of slots that it has given away. Only on the bus |
//! | `backs:NODE` | the sender knows of no rival of this primary, for which the message is meant. Only on the bus |

use data::ordered::OrderedMap;
use std::collections::VecDeque;
use std::fmt;

use replication::members::{ListAge, MemberId};

use super::{GroupId, NodeId};
use crate::slots::SlotSet;

/// Largest number of members that are remembered as gone. Older ones have long left the list of their group.
const MOST_GONE: usize = 32;
/// Largest number of groups with a fence, so that a peer can't fill the memory.
const MOST_FENCES: usize = 4096;

/// Records about members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberRecords {
    /// Members of this node's group that are gone for good, the latest last.
    pub gone: VecDeque<NodeId>,
    /// For each group, the oldest list with which a member may be promoted.
    pub fences: OrderedMap<MemberId, ListAge>,
    /// For each shard, the last member that may have got this node's vote.
    pub candidates: OrderedMap<GroupId, NodeId>,
    /// Slots whose stray keys the sender has not deleted yet.
    pub strays: Option<Box<SlotSet>>,
    /// The intended receiver, if the sender takes it for the only primary of its shard. Another node may have its address.
    pub backed: Option<NodeId>,
}

impl MemberRecords {
    /// True if there is nothing to save or to send.
    pub fn is_empty(&self) -> bool {
        *self == MemberRecords::default()
    }

    /// Records that a member is gone. Returns true if that is new.
    pub fn add_gone(&mut self, id: NodeId) -> bool {
        if self.gone.contains(&id) {
            return false;
        }
        if self.gone.len() == MOST_GONE {
            self.gone.pop_front();
        }
        self.gone.push_back(id);
        true
    }

    /// Raises the fence of a group to this list. Returns true if it was lower.
    pub fn raise_fence(&mut self, list: ListAge) -> bool {
        let is_higher = match self.fences.get(&list.group) {
            Some(known) => *known < list,
            None => self.fences.len() < MOST_FENCES,
        };
        if is_higher {
            self.fences.insert(list.group, list);
        }
        is_higher
    }

    /// True if a member with this list must not be promoted.
    pub fn bars(&self, list: ListAge) -> bool {
        self.fences
            .get(&list.group)
            .is_some_and(|fence| list < *fence)
    }

    /// Parses the text. None if a known word is malformed.
    pub fn parse(text: &str) -> Option<MemberRecords> {
        let mut records = MemberRecords::default();
        for word in text.split(',') {
            match word.split_once(':') {
                Some(("gone", id)) => _ = records.add_gone(NodeId::parse(id.as_bytes())?),
                Some(("fence", list)) => _ = records.raise_fence(list.parse().ok()?),
                Some(("candidate", ids)) => {
                    let (shard, node) = ids.split_once('/')?;
                    let shard = GroupId::parse(shard.as_bytes())?;
                    records
                        .candidates
                        .insert(shard, NodeId::parse(node.as_bytes())?);
                }
                Some(("strays", ranges)) => {
                    records.strays = Some(Box::new(SlotSet::parse(&ranges.replace(';', ","))?))
                }
                Some(("backs", id)) => records.backed = Some(NodeId::parse(id.as_bytes())?),
                _ => {}
            }
        }
        Some(records)
    }
}

impl fmt::Display for MemberRecords {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut words: Vec<String> = self.gone.iter().map(|id| format!("gone:{id}")).collect();
        words.extend(self.fences.values().map(|list| format!("fence:{list}")));
        for (shard, node) in &self.candidates {
            words.push(format!("candidate:{shard}/{node}"));
        }
        if let Some(slots) = &self.strays {
            words.push(format!("strays:{}", slots.text(";")));
        }
        if let Some(id) = self.backed {
            words.push(format!("backs:{id}"));
        }
        formatter.write_str(&words.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_read_back_and_unknown_words_are_skipped() {
        let (one, other) = ("a".repeat(40), "b".repeat(40));
        let fence = "0000000000000007/3-0000000000000009/2";
        let text = format!(
            "gone:{one},fence:{fence},candidate:{one}/{other},strays:1-3;7-7,backs:{other}"
        );
        let records = MemberRecords::parse(&format!("{text},later:1")).unwrap();
        assert_eq!(records.to_string(), text);
        let bars = |list: &str| records.bars(list.parse().unwrap());
        assert!(bars("7/3-9/1") && bars("7/2-9/5"));
        assert!(!bars("7/3-9/2") && !bars("7/4-1/0") && !bars("6/1-1/0"));
        assert_eq!(MemberRecords::parse("fence:7/3"), None);
    }
}
