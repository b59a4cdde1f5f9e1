//! Received messages: finds out who has sent them, and passes them on.

use super::links::Peer;
use super::{Action, Level, Machine};
use crate::bus::{Body, Header, LinkId, Message, MessageFlags};
use crate::nodes::{NodeFlags, NodeId, NodeKey};

impl Machine {
    /// Handles a message.
    pub(super) fn take_message(&mut self, link: LinkId, message: Message) {
        let Message { header, body } = message;
        let kind = body.kind();
        self.received.add(kind);
        if self.ignored == Some(kind) {
            return;
        }
        if let Some(Peer::Probe(address)) = self.links.all.get(&link).map(|link| link.peer) {
            return self.take_probe_reply(link, address, &header);
        }
        let sender = self.identify(link, &header);
        if let Some(sender) = sender {
            self.note_sender(sender, &header);
        }
        match (body, sender) {
            (Body::Ping(beat) | Body::Pong(beat) | Body::Meet(beat), _) => {
                self.take_heartbeat(link, sender, kind, header, beat)
            }
            // Only messages of known nodes count.
            (_, None) => {}
            (Body::Fail(id), Some(sender)) => self.take_fail(sender, &id),
            (Body::AuthRequest, Some(sender)) => self.consider_vote(sender, &header),
            (Body::AuthAck, Some(sender)) => self.take_vote(sender, &header),
            (Body::MfStart, Some(sender)) => self.take_pause_request(sender),
            (
                Body::Update {
                    config_epoch,
                    owner,
                    slots,
                },
                Some(_),
            ) => self.take_update(&owner, config_epoch, &slots),
            (Body::Publish(publication), Some(_)) => self.out.push(Action::Deliver {
                publication,
                is_sharded: false,
            }),
            (Body::PublishShard(publication), Some(_)) => self.out.push(Action::Deliver {
                publication,
                is_sharded: true,
            }),
            // There are no modules.
            (Body::Module { .. }, Some(_)) => {}
        }
    }

    /// The known node that has sent a message. An accepted link belongs to the node whose id it carries.
    fn identify(&mut self, id: LinkId, header: &Header) -> Option<NodeKey> {
        let link = self.links.all.get_mut(&id)?;
        let Some(sender) = self.table.find(&header.sender) else {
            link.stranger = Some(header.sender);
            return None;
        };
        if sender == NodeKey::ME {
            return None;
        }
        if matches!(id, LinkId::Accepted(_)) {
            self.attach_accepted(id, sender);
        } else if self.table[sender].contact.accepted.is_none() {
            // The sender may have opened its link before this node knew it. Without a further message that link would stay anonymous.
            let mut links = self.links.all.iter().rev();
            let early = links.find(|(_, link)| {
                link.peer == Peer::Stranger && link.stranger == Some(header.sender)
            });
            if let Some((early, _)) = early {
                self.attach_accepted(*early, sender);
            }
        }
        Some(sender)
    }

    /// Records that a known node has opened this link.
    fn attach_accepted(&mut self, id: LinkId, sender: NodeKey) {
        let link = self.links.all.get_mut(&id);
        let Some(link) = link.filter(|link| link.peer != Peer::Node(sender)) else {
            return;
        };
        link.peer = Peer::Node(sender);
        match self.table[sender].contact.accepted {
            // A node that connects again has lost its former link.
            Some(before) => self.close_link(before),
            // The sender may have accepted our link before it knew this node, and identifies it by the next message.
            None => {
                self.table[sender].contact.may_miss_our_link = true;
                if self.table[sender].contact.asked.is_none() {
                    self.ping(sender);
                }
            }
        }
        self.table[sender].contact.accepted = Some(id);
    }

    /// Records what every message says about its sender.
    pub(super) fn note_sender(&mut self, sender: NodeKey, header: &Header) {
        let now = self.now.steady;
        self.epochs.current = self.epochs.current.max(header.current_epoch);
        let node = &mut self.table[sender];
        node.note_message(now);
        node.offset = (header.offset, now);
        node.contact.delays_elections =
            !header.message_flags.contains(MessageFlags::ELECTS_AT_ONCE);
        node.contact.reads_client_addresses =
            !node.contact.delays_elections || header.flags.contains(NodeFlags::READS_SHORT_HEADERS);
        node.contact.is_unacknowledged =
            header.message_flags.contains(MessageFlags::UNACKNOWLEDGED);
        if header.primary.is_none() && header.config_epoch > node.config_epoch {
            node.config_epoch = header.config_epoch;
            // Slots that it has given away must not be passed on under its new epoch.
            self.owners.set_claimed(sender, &header.slots);
            self.touch();
        }
        let is_paused = header.message_flags.contains(MessageFlags::PAUSED);
        if is_paused && self.me().primary() == Some(sender) && header.primary.is_none() {
            self.take_final_offset(header.offset);
        }
    }

    /// Handles the information that a node has failed.
    fn take_fail(&mut self, sender: NodeKey, id: &NodeId) {
        match self.table.find(id) {
            Some(NodeKey::ME) => {
                let line = format!("{} reports that this node has failed", self.label(sender));
                self.log_about(sender, Level::Warning, line);
                self.doubt_myself();
            }
            Some(failed) if !self.table[failed].is_failed() => {
                let line = format!(
                    "{} reports that {} has failed",
                    self.label(sender),
                    self.label(failed)
                );
                self.log_about(failed, Level::Notice, line);
                self.mark_failed(failed);
            }
            _ => {}
        }
    }
}
