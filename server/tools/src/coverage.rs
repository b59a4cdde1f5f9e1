//! Finds the slots whose keys a node of a cluster lacks.

use super::client::{Client, text_of};
use cluster::slots::SlotSet;
use data::resp::value::Value;
use persistence::backup::inventory::Origin;

/// The part of a data set that one server has.
#[derive(Debug, PartialEq)]
pub(super) enum Coverage {
    /// The server is no node of a cluster.
    Standalone,
    /// The node has all keys of these slots.
    Slots(Box<SlotSet>),
    /// The node does not show its slots to this user.
    Hidden,
}

impl Coverage {
    /// Asks a server. Errors: the connection is lost.
    pub(super) fn of(client: &mut Client) -> Result<Coverage, String> {
        // Unlike INFO, HELLO needs no permission. A server without it is asked for its nodes.
        let is_node = match client.ask(&["HELLO", "2"])? {
            Value::Array(words) => Some(words.iter().any(|word| word.text() == Some(b"cluster"))),
            _ => None,
        };
        if is_node == Some(false) {
            return Ok(Coverage::Standalone);
        }
        let nodes = text_of(client.ask(&["CLUSTER", "NODES"])?);
        Ok(match nodes.ok().as_deref().and_then(whole_slots) {
            Some(slots) => Coverage::Slots(Box::new(slots)),
            None if is_node.is_none() => Coverage::Standalone,
            None => Coverage::Hidden,
        })
    }

    /// The slots that the server had both then and at a `later` time.
    pub(super) fn and(self, later: Coverage) -> Coverage {
        match (self, later) {
            (Coverage::Slots(one), Coverage::Slots(other)) => {
                Coverage::Slots(Box::new(one.intersection(&other)))
            }
            (earlier, _) => earlier,
        }
    }

    /// The other slots, as words that follow "the slots". None if there are none.
    pub(super) fn missing(&self) -> Option<String> {
        match self {
            Coverage::Standalone => None,
            Coverage::Slots(slots) => {
                Some(SlotSet::all().difference(slots).text(",")).filter(|text| !text.is_empty())
            }
            Coverage::Hidden => Some("of all other primaries".to_owned()),
        }
    }
}

/// The words around the slots in the line of a backup's `left-out` that [`unowned_gap`] makes.
const UNOWNED: [&str; 2] = ["the slots ", ", which have no owner"];

/// Describes the slots that a backup of a cluster lacks.
pub(super) fn unowned_gap(slots: &SlotSet) -> String {
    UNOWNED.join(&slots.text(","))
}

/// The slots of which a backup may lack keys.
pub(super) fn lacking_slots(origin: &Origin) -> SlotSet {
    let [start, end] = UNOWNED;
    let unowned = origin
        .left_out
        .iter()
        .filter_map(|line| line.strip_prefix(start)?.strip_suffix(end));
    let lists = unowned.chain(origin.missing_slots.as_deref());
    // A node may have hidden its slots.
    let sets = lists.map(|list| SlotSet::parse(list).unwrap_or_else(SlotSet::all));
    sets.fold(SlotSet::default(), |all, slots| all.union(&slots))
}

/// Reads the slots of a node or its primary from CLUSTER NODES, without those whose keys are leaving.
fn whole_slots(nodes: &str) -> Option<SlotSet> {
    let lines = nodes
        .lines()
        .map(|line| line.split(' ').collect::<Vec<_>>());
    let lines: Vec<_> = lines.filter(|words| words.len() >= 8).collect();
    let own = lines.iter().find(|words| words[2].contains("myself"))?;
    let owner = lines.iter().find(|words| words[0] == own[3]).unwrap_or(own);
    let owned = owner[8..].iter().filter_map(|word| SlotSet::parse(word));
    let owned = owned.fold(SlotSet::default(), |all, range| all.union(&range));
    let leaving = own[8..]
        .iter()
        .filter_map(|word| SlotSet::parse(word.strip_prefix('[')?.split_once("->-")?.0));
    Some(leaving.fold(owned, |rest, slot| rest.difference(&slot)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_has_the_slots_of_its_primary_that_are_not_moving() {
        let slots = |nodes| whole_slots(nodes).map(|slots| slots.text(","));
        let primary = "a h:1@2 myself,master - 0 0 1 connected 0-9 20 [5->-b] [30-<-b]";
        assert_eq!(slots(primary).as_deref(), Some("0-4,6-9,20-20"));
        let replica =
            "a h:1@2 master - 0 0 1 connected 0-9\nb h:3@4 myself,slave a 0 0 1 connected";
        assert_eq!(slots(replica).as_deref(), Some("0-9"));
        assert_eq!(slots("a myself"), None);
    }
}
