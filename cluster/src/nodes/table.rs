//! Table of the known nodes.
//!
//! Invariants:
//! - [`NodeKey::ME`] is this node, and always there.
//! - Ids are unique, and keys are never used again.
//! - A replica is in the group of its primary, whatever it announces: Redis 7.2 refuses a file that says otherwise.

use engine::ordered::OrderedMap;
use std::ops::{Index, IndexMut};

use engine::time::SteadyMillis;

use super::{GroupId, Node, NodeId, Role};

/// Short name of a node in this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeKey(pub(crate) u32);

impl NodeKey {
    /// This node.
    pub const ME: NodeKey = NodeKey(0);
}

/// Table of the known nodes.
#[derive(Clone, Debug)]
pub struct Table {
    nodes: OrderedMap<NodeKey, Node>,
    keys: OrderedMap<NodeId, NodeKey>,
    next: u32,
}

impl Table {
    /// A table that contains only this node.
    pub fn new(me: Node) -> Self {
        Table {
            keys: OrderedMap::from([(me.id, NodeKey::ME)]),
            nodes: OrderedMap::from([(NodeKey::ME, me)]),
            next: 1,
        }
    }

    /// This node.
    pub fn me(&self) -> &Node {
        &self[NodeKey::ME]
    }

    /// This node.
    pub fn me_mut(&mut self) -> &mut Node {
        &mut self[NodeKey::ME]
    }

    /// Key of the node with this id.
    pub fn find(&self, id: &NodeId) -> Option<NodeKey> {
        self.keys.get(id).copied()
    }

    /// Node with this key, unless it was removed.
    pub fn get(&self, key: NodeKey) -> Option<&Node> {
        self.nodes.get(&key)
    }

    /// Node with this key, unless it was removed.
    pub fn get_mut(&mut self, key: NodeKey) -> Option<&mut Node> {
        self.nodes.get_mut(&key)
    }

    /// Adds a node. If its id is known already, nothing is changed.
    pub fn add(&mut self, node: Node) -> NodeKey {
        if let Some(known) = self.find(&node.id) {
            return known;
        }
        let key = NodeKey(self.next);
        self.next += 1;
        self.keys.insert(node.id, key);
        self.nodes.insert(key, node);
        key
    }

    /// Removes a node other than this one. Its replicas have no known primary afterwards.
    pub fn remove(&mut self, key: NodeKey) -> Option<Node> {
        assert_ne!(key, NodeKey::ME, "a node knows itself");
        let node = self.nodes.remove(&key)?;
        self.keys.remove(&node.id);
        for other in self.nodes.values_mut() {
            other.reports.retain(|report| report.by != key);
            if other.primary() == Some(key) {
                other.role = Role::Replica { of: None };
            }
        }
        Some(node)
    }

    /// Changes the id of this node.
    pub fn rename_me(&mut self, id: NodeId) {
        let old = std::mem::replace(&mut self.me_mut().id, id);
        self.keys.remove(&old);
        self.keys.insert(id, NodeKey::ME);
    }

    /// Number of nodes, with this one.
    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    /// Always false: a node knows itself.
    pub fn is_empty(&self) -> bool {
        false
    }

    /// All nodes, this one first.
    pub fn iter(&self) -> impl Iterator<Item = (NodeKey, &Node)> {
        self.nodes.iter().map(|(key, node)| (*key, node))
    }

    /// All nodes but this one.
    pub fn others(&self) -> impl Iterator<Item = (NodeKey, &Node)> {
        self.iter().filter(|(key, _)| *key != NodeKey::ME)
    }

    /// Keys of all nodes but this one.
    pub fn other_keys(&self) -> Vec<NodeKey> {
        self.others().map(|(key, _)| key).collect()
    }

    /// Replicas of a primary.
    pub fn replicas_of(&self, primary: NodeKey) -> impl Iterator<Item = (NodeKey, &Node)> {
        let is_replica = move |(_, node): &(NodeKey, &Node)| node.primary() == Some(primary);
        self.iter().filter(is_replica)
    }

    /// Changes the role of a node, and which primaries attract replicas: those that have had some. A primary whose last replica
    /// was moved away by an operator does not.
    pub fn set_role(&mut self, key: NodeKey, role: Role) {
        let before = std::mem::replace(&mut self[key].role, role);
        if before == role {
            return;
        }
        let node = &mut self[key];
        node.successor = None;
        node.predecessor = match before {
            Role::Replica { of } if role == Role::Primary => of,
            _ => None,
        };
        if let Role::Replica { of: Some(old) } = before {
            if role == Role::Primary && key != NodeKey::ME {
                self[key].attracts_replicas = true;
            }
            let is_left = self.replicas_of(old).next().is_none();
            if let Some(old) = self.nodes.get_mut(&old).filter(|_| is_left) {
                old.attracts_replicas = false;
            }
        }
        if let Role::Replica { of } = role {
            self[key].attracts_replicas = false;
            if let Some(primary) = of.and_then(|of| self.nodes.get_mut(&of)) {
                primary.attracts_replicas = true;
                let group = primary.group;
                self.set_group(key, group);
            }
        }
    }

    /// Changes the group of a node, and of all that copy it directly or through others.
    pub fn set_group(&mut self, key: NodeKey, group: GroupId) {
        let mut pending = vec![key];
        while let Some(key) = pending.pop() {
            if std::mem::replace(&mut self[key].group, group) != group {
                pending.extend(self.replicas_of(key).map(|(key, _)| key));
            }
        }
    }

    /// Number of failure reports about a node that are not older than `validity` milliseconds. Older ones are removed.
    pub fn count_reports(&mut self, key: NodeKey, now: SteadyMillis, validity: i64) -> usize {
        let reports = &mut self[key].reports;
        reports.retain(|report| now.0 - report.at.0 <= validity);
        reports.len()
    }
}

impl Index<NodeKey> for Table {
    type Output = Node;

    fn index(&self, key: NodeKey) -> &Node {
        &self.nodes[&key]
    }
}

impl IndexMut<NodeKey> for Table {
    fn index_mut(&mut self, key: NodeKey) -> &mut Node {
        self.nodes.get_mut(&key).expect("the node is in the table")
    }
}
