//! The servers that have accepted a client's writes, and how many copies WAIT has found there.
//!
//! Invariant: a server is forgotten only after it was replaced, a WAIT has reported 0 for it, and
//! the client has written again. So a repeated WAIT never confirms what the first could not.

use engine::ordered::OrderedSet;
use engine::time::SteadyMillis;

use super::Node;
use super::abandoned::AbandonedLinks;
use super::links::Origin;
use super::parts::counts;
use super::publishers::Publisher;

/// The record of a client's writes, which it takes along to another core.
#[derive(Clone, Debug, Default)]
pub struct Writes {
    servers: Vec<Written>,
    pub(super) abandoned: AbandonedLinks,
    pub(super) publisher: Option<Publisher>,
    /// Time of the reply to the last write.
    pub(super) last_at: SteadyMillis,
}

/// A process that has accepted writes of the client.
#[derive(Clone, Debug)]
struct Written {
    origin: Origin,
    /// True if it has restarted, or has stopped being an owner.
    is_replaced: bool,
    /// True if a WAIT has asked for it since the client's last write to any server.
    was_asked: bool,
    /// Its last reply to WAIT and to WAITAOF, unless it has accepted a write since.
    replies: Vec<Vec<u8>>,
}

impl Written {
    /// An earlier reply that makes a new question needless. Without this, a pooled connection would
    /// depend for ever on each server to which it has once written.
    fn confirmation(&self, wanted: &[i64]) -> Option<&Vec<u8>> {
        if self.was_asked || wanted.iter().all(|count| *count <= 0) {
            return None;
        }
        self.replies.iter().find(|reply| {
            let found = counts(reply);
            found.len() == wanted.len()
                && found
                    .iter()
                    .zip(wanted)
                    .all(|(found, wanted)| found >= wanted)
        })
    }
}

impl Writes {
    /// The record of a client that connects now. It may just have written by another connection.
    pub fn new(now: SteadyMillis) -> Writes {
        Writes {
            last_at: now,
            ..Writes::default()
        }
    }

    /// Records that a server has accepted a write.
    pub(super) fn note(&mut self, origin: &Origin) {
        let mut is_known = false;
        self.servers.retain_mut(|server| {
            if !server.is_replaced && server.origin == *origin {
                is_known = true;
                server.replies.clear();
            }
            !(std::mem::take(&mut server.was_asked)
                && server.is_replaced
                && server.replies.is_empty())
        });
        if !is_known {
            self.servers.push(Written {
                origin: origin.clone(),
                is_replaced: false,
                was_asked: false,
                replies: Vec::new(),
            });
        }
    }

    /// Marks former owners. They may lack the writes even if they become owners again.
    pub(super) fn note_replaced(&mut self, is_replaced: impl Fn(&Node) -> bool) {
        for server in &mut self.servers {
            server.is_replaced |= is_replaced(&server.origin.node);
        }
    }

    /// The servers that a wait for these numbers of copies has to ask.
    pub(super) fn unconfirmed(&self, wanted: &[i64]) -> OrderedSet<&Node> {
        let open = self
            .servers
            .iter()
            .filter(|server| server.confirmation(wanted).is_none());
        open.map(|server| &server.origin.node).collect()
    }

    /// The earlier replies of all other servers.
    pub(super) fn confirmations(&self, wanted: &[i64]) -> Vec<&[u8]> {
        let replies = self
            .servers
            .iter()
            .filter_map(|server| server.confirmation(wanted));
        replies.map(Vec::as_slice).collect()
    }

    /// Records the reply for `node`. `origin` is None if no server has sent it. Returns false if
    /// the reply does not cover all writes to that address.
    pub(super) fn take_reply(
        &mut self,
        node: &Node,
        origin: Option<&Origin>,
        wanted: &[i64],
        reply: &[u8],
    ) -> bool {
        let mut covers_all = true;
        for server in &mut self.servers {
            if server.origin.node != *node || server.confirmation(wanted).is_some() {
                continue;
            }
            server.was_asked = true;
            server.is_replaced |= origin.is_some_and(|origin| *origin != server.origin);
            if server.is_replaced {
                covers_all = false;
                server.replies.clear();
            } else {
                server
                    .replies
                    .retain(|earlier| earlier.first() != reply.first());
                server.replies.push(reply.to_vec());
            }
        }
        covers_all
    }
}
