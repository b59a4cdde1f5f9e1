//! Frees the nodes of a large query in slices.

use super::MatcherState;
use super::node::Node;

/// Most nodes that are freed at once.
const MAX_FREED_AT_ONCE: usize = 1024;

/// The path from a root to the next node that is freed.
pub(crate) struct UnusedNodes(Vec<Node>);

/// Takes the number of a tree's nodes from `room`. None if they are more.
fn room_after(room: usize, node: &Node) -> Option<usize> {
    let room = room.checked_sub(1)?;
    match node {
        Node::And(all) => all
            .operands
            .iter()
            .map(|operand| &operand.node)
            .try_fold(room, room_after),
        Node::Or(any) => any.members.iter().try_fold(room, room_after),
        Node::Not(inner) | Node::Optional(inner) | Node::Weighted(inner, _) => {
            room_after(room, inner)
        }
        _ => Some(room),
    }
}

impl UnusedNodes {
    pub(crate) fn take_if_many(state: &mut MatcherState) -> Option<UnusedNodes> {
        let are_many = room_after(MAX_FREED_AT_ONCE, &state.root).is_none();
        are_many.then(|| UnusedNodes(vec![std::mem::take(&mut state.root)]))
    }

    /// Frees up to `count` nodes. Returns true if none is left.
    pub(crate) fn release_some(&mut self, count: usize) -> bool {
        for _ in 0..count {
            let Some(mut node) = self.0.pop() else { break };
            let child = match &mut node {
                Node::And(all) => all.operands.pop().map(|operand| operand.node),
                Node::Or(any) => any.members.pop(),
                Node::Not(inner) | Node::Optional(inner) | Node::Weighted(inner, _) => {
                    self.0.push(std::mem::take(inner));
                    None
                }
                _ => None,
            };
            if let Some(child) = child {
                self.0.extend([node, child]);
            }
        }
        self.0.is_empty()
    }
}
