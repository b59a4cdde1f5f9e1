//! The opening of a link: the login, and the check that the expected server has answered.

use std::time::Duration;

use engine::resp::command::write_words;
use engine::resp::elements::is_error;
use replication::ReplicationId;

use super::links::{Failure, Usage};
use super::wire::{owner_end, text_of};
use super::{Action, Facts, Forwarder, LinkId, Node};

/// Time in which a new link has to be greeted.
pub const OPENING: Duration = Duration::from_secs(3);

impl Forwarder {
    pub(super) fn greet(&mut self, id: LinkId, facts: &dyn Facts) {
        let Some(link) = self.links.writable(id) else {
            return;
        };
        let node = &link.origin.node;
        link.owner_at = self.topology.is_owner(node).then_some(self.now);
        if let (Node::At(_), Some((user, password))) = (node, facts.account()) {
            write_words(&mut link.out, &[b"AUTH", user, password]);
            link.usage = Usage::Opening(2);
        }
        let identity = &link.identity;
        let numbers = [
            2 + u32::from(identity.is_resp3),
            identity.db.0,
            identity.no_touch.into(),
        ];
        let numbers = numbers.map(|number| number.to_string().into_bytes());
        let credentials = facts.credentials(identity);
        let mut words: Vec<&[u8]> = vec![b"FORWARD", b"OPEN", &identity.user];
        words.extend(numbers.iter().chain(&credentials).map(Vec::as_slice));
        write_words(&mut link.out, &words);
        if let (Some(tracking), Usage::Opening(missing)) = (&identity.tracking, &mut link.usage) {
            tracking.write_request(&mut link.out);
            *missing += 1;
        }
    }

    /// Handles the first of `missing` replies to the greeting.
    #[cold]
    pub(super) fn take_greeting(
        &mut self,
        id: LinkId,
        missing: u8,
        reply: &[u8],
        facts: &dyn Facts,
        out: &mut Vec<Action>,
    ) {
        let Some(link) = self.links.all.get_mut(&id) else {
            return;
        };
        let fail = |why: &str, is_final| Failure {
            why: format!("{}: {why}", link.origin.node),
            is_final,
        };
        let tracks = link.identity.tracking.is_some();
        let is_primary = self.topology.primary.as_ref() == Some(&link.origin.node);
        let result = match reply {
            // The rest of this error repeats the greeting, with its password.
            _ if reply.starts_with(b"-ERR unknown command") => Err(fail(
                "it is no Darter that accepts forwarded commands",
                true,
            )),
            _ if reply.starts_with(b"-NOAUTH") => Err(fail(
                "NOAUTH it needs a password. Set masterauth on this server",
                true,
            )),
            _ if is_error(reply) => Err(fail(
                &text_of(reply),
                !reply.starts_with(b"-ERR max number"),
            )),
            _ if reply.starts_with(b"?") => Err(fail(&text_of(reply), false)),
            _ if missing != 1 + u8::from(tracks) => Ok(()),
            _ => match owner_end(reply) {
                None => Err(fail("its greeting is malformed", true)),
                Some(_) if !is_expected(facts, &link.origin.node, is_primary, reply) => {
                    Err(fail("another server has this address", false))
                }
                Some(end) => {
                    link.owner_end = end;
                    if link.origin.node != Node::Here {
                        link.origin.process = end.process;
                    }
                    Ok(())
                }
            },
        };
        if result.is_ok() && missing > 1 {
            return link.usage = Usage::Opening(missing - 1);
        }
        self.end_opening(id, result, out);
    }

    pub(super) fn end_opening(
        &mut self,
        id: LinkId,
        result: Result<(), Failure>,
        out: &mut Vec<Action>,
    ) {
        if let Err(failure) = &result {
            if let Some(link) = self.links.all.get(&id) {
                out.push(Action::LogFailure(
                    link.origin.node.clone(),
                    failure.why.clone(),
                ));
            }
            self.end_shortcut();
        }
        self.feeds.touch();
        for client in self.links.end_opening(id, result, self.now) {
            self.agenda.add(client, self.now);
        }
    }
}

/// Checks the reply to FORWARD OPEN. Returns false if a stranger has the owner's address. `is_primary` is true for the address
/// that this replica follows.
fn is_expected(facts: &dyn Facts, node: &Node, is_primary: bool, reply: &[u8]) -> bool {
    let Node::At(address) = node else {
        return true;
    };
    let text = text_of(reply);
    let mut words = text.split(' ').skip(1);
    let Some(history) = words
        .next()
        .and_then(|id| ReplicationId::parse(id.as_bytes()))
    else {
        return false;
    };
    let has_id = words.next() == address.id.as_ref().map(|id| id.as_str());
    // Without a node's ID, only the stream shows who is meant. A balancer or a name with several
    // addresses may lead this link to another primary than the replica's own link.
    let followed = facts
        .followed_history()
        .filter(|_| is_primary && address.id.is_none());
    let is_stranger = facts.is_foreign(history) || followed.is_some_and(|own| own != history);
    has_id && !is_stranger
}
