//! Id of a node: 40 characters of 0-9 and a-z, usually hexadecimal digits. It never changes, unless CLUSTER RESET HARD makes a
//! new one.

use std::fmt;

use engine::id::Id;
use engine::random::Random;

/// Id of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(Id);

/// Id of a group, which is a primary with its replicas. Redis calls it shard id. It has the form of a node's id.
pub type GroupId = NodeId;

impl From<NodeId> for Id {
    fn from(id: NodeId) -> Id {
        id.0
    }
}

impl NodeId {
    /// Number of characters.
    pub const LEN: usize = 40;

    /// Makes a new id.
    pub fn draw(random: &mut Random) -> Self {
        let digit = |_| b"0123456789abcdef"[random.below(16) as usize];
        NodeId(Id([0; NodeId::LEN].map(digit)))
    }

    /// Parses an id. None unless it has 40 characters of 0-9 and a-z.
    pub fn parse(text: &[u8]) -> Option<Self> {
        let id = NodeId(Id::parse(text)?);
        (!text.iter().any(u8::is_ascii_uppercase)).then_some(id)
    }

    /// The characters as bytes.
    pub fn as_bytes(&self) -> &[u8; NodeId::LEN] {
        &self.0.0
    }

    /// The characters as text.
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_read_back() {
        let id = NodeId::draw(&mut Random::new(7));
        assert_eq!(NodeId::parse(id.as_str().as_bytes()), Some(id));
        assert_ne!(id, NodeId::draw(&mut Random::new(8)));
    }

    #[test]
    fn malformed_ids_are_refused() {
        for text in [&b""[..], &[b'0'; 39], &[b'0'; 41], &[b'A'; 40], &[0; 40]] {
            assert_eq!(NodeId::parse(text), None, "{text:?}");
        }
        assert!(NodeId::parse(&[b'z'; 40]).is_some());
    }
}
