//! PING, PONG and MEET: what they say about their sender.

use super::links::Peer;
use super::{Action, Level, Machine};
use crate::bus::{Body, Extensions, Header, Heartbeat, Kind, LinkId, MessageFlags};
use crate::nodes::{Address, Endpoint, Health, NodeFlags, NodeId, NodeKey, Role};

/// Number of a node's former endpoints at which it is searched for. Each running copy of the node takes one.
const MAX_FORMER_ENDPOINTS: usize = 4;

impl Machine {
    /// Handles a PING, PONG or MEET.
    pub(super) fn take_heartbeat(
        &mut self,
        link: LinkId,
        sender: Option<NodeKey>,
        kind: Kind,
        header: Header,
        beat: Heartbeat,
    ) {
        let Some(sender) = self.check_peer(link, sender, kind, &header) else {
            if kind != Kind::Pong && self.is_open(link) {
                let reply = self.reply_to_heartbeat(kind, None);
                self.send(link, Body::Pong(reply));
            }
            return;
        };
        self.learn_own_address(link, kind);
        self.take_endpoint(sender, link, kind, &header);
        self.take_extensions(sender, &header, &beat.extensions);
        // A replica's header contains the claim of its primary. Knowing that first keeps the slots served if the sender was a
        // primary until now.
        if let Some(primary) = &header.primary
            && (self.owners.has_slots(sender) || !self.awaits_first_message(primary))
        {
            self.take_update(primary, header.config_epoch, &header.slots);
        }
        self.remind(sender, &header);
        self.take_role(sender, &header);
        self.take_claims(sender, &header);
        self.note_importing_successor(sender);
        let doubts_me = self.take_gossip(sender, &beat.gossip);
        if kind == Kind::Pong && matches!(link, LinkId::Opened(_)) {
            self.take_reply(sender, &header, doubts_me);
        }
        if let Some(note) = beat.extensions.note {
            self.take_note(sender, *note);
        }
        // The reply comes last, so that it contains what the message has changed.
        if kind != Kind::Pong && self.is_open(link) && !self.is_taking_over(sender) {
            let reply = self.reply_to_heartbeat(kind, Some(sender));
            self.send(link, Body::Pong(reply));
        }
    }

    /// True if a node is known only from gossip, and may still introduce itself. Its slots wait for that, because clients that are
    /// sent there need its host name.
    fn awaits_first_message(&self, id: &NodeId) -> bool {
        let node = self.table.find(id).map(|key| &self.table[key]);
        node.is_some_and(|node| node.contact.received_at.is_none() && !node.is_failed())
    }

    /// Finds the sender of a heartbeat, which may just have become known. None if it is no known node, or not the expected one.
    fn check_peer(
        &mut self,
        link: LinkId,
        sender: Option<NodeKey>,
        kind: Kind,
        header: &Header,
    ) -> Option<NodeKey> {
        let peer = self.links.all.get(&link)?.peer;
        match (link, peer) {
            (LinkId::Opened(_), Peer::Handshake(number)) => {
                self.complete_handshake(number, link, sender, header)
            }
            (LinkId::Opened(_), Peer::Node(expected)) if Some(expected) != sender => {
                self.note_wrong_address(expected, &header.sender);
                self.close_link(link);
                None
            }
            (LinkId::Opened(_), _) => sender,
            (LinkId::Accepted(_), _) => {
                match sender {
                    // A node that opens a link knows this one.
                    Some(sender) => self.table[sender].contact.meets_left = 0,
                    // A probe, perhaps from another cluster.
                    None if header.bus_port == 0 => {}
                    None if self.accepts_stranger(kind) && header.sender != self.id() => {
                        self.learn_own_address(link, kind);
                        self.shake_hands_with(link, header);
                    }
                    None => {}
                }
                sender
            }
        }
    }

    /// True if the unknown sender of a message becomes known. MEETs request it. After a start from an older file also PINGs count,
    /// because the sender may have been known.
    fn accepts_stranger(&self, kind: Kind) -> bool {
        kind == Kind::Meet || kind == Kind::Ping && self.is_forgetful()
    }

    /// Records that another node answers at the address of `expected`. The address stays, because the node may return there, but
    /// others are asked not to use it.
    fn note_wrong_address(&mut self, expected: NodeKey, found: &NodeId) {
        let now = self.now.steady;
        if self.table[expected].contact.wrong_address_since.is_none() {
            let line = format!(
                "The node at {} is {found} and not {}",
                self.table[expected].endpoint,
                self.label(expected)
            );
            self.log_about(expected, Level::Notice, line);
            self.touch();
            // CLUSTER RESET HARD changes the id of a server, but keeps its replicas connected.
            if self.me().primary() == Some(expected) {
                self.out.push(Action::Unlink);
            }
        }
        self.table[expected].contact.wrong_address_since = Some(now);
    }

    /// Takes the local address of a link as the address of this node, unless another link still uses the former address. MEETs
    /// count always: they are sent to the address that operators use.
    pub(super) fn learn_own_address(&mut self, link: LinkId, kind: Kind) {
        let found = self.local_address(link);
        let current = &self.me().endpoint.address;
        if self.settings.address.is_some() || found.is_none() || found == *current {
            return;
        }
        let mut links = self.links.all.keys();
        if kind == Kind::Meet || !links.any(|link| self.local_address(*link) == *current) {
            self.table.me_mut().endpoint.address = found;
            self.touch();
        }
    }

    /// Endpoint of the sender of a message.
    pub(super) fn endpoint_of_sender(&self, link: LinkId, header: &Header) -> Option<Endpoint> {
        let remote = self.links.all.get(&link)?.remote.map(Address::from);
        let address = header.address.clone().or(remote)?;
        let uses_tls = self.settings.uses_tls;
        let (ports, bus_port) = (header.ports, header.bus_port);
        Some(Endpoint::from_message(
            Some(address),
            ports,
            bus_port,
            uses_tls,
        ))
    }

    /// Updates the address of a node that has opened a link from another one.
    fn take_endpoint(&mut self, sender: NodeKey, link: LinkId, kind: Kind, header: &Header) {
        if kind != Kind::Ping && kind != Kind::Meet || matches!(link, LinkId::Opened(_)) {
            return;
        }
        if let Some(endpoint) = self.endpoint_of_sender(link, header) {
            self.move_node(sender, endpoint);
        }
    }

    /// Changes the address of a node, and connects to the new one.
    pub(super) fn move_node(&mut self, key: NodeKey, endpoint: Endpoint) {
        if self.table[key].endpoint == endpoint {
            return;
        }
        let line = format!("{} is at {endpoint} now", self.label(key));
        self.log_about(key, Level::Notice, line);
        let node = &mut self.table[key];
        let contact = &mut node.contact;
        contact
            .former_endpoints
            .retain(|former| *former != endpoint);
        let left = std::mem::replace(&mut node.endpoint, endpoint);
        contact.former_endpoints.insert(0, left);
        contact.former_endpoints.truncate(MAX_FORMER_ENDPOINTS);
        (contact.wrong_address_since, contact.tried) = (None, None);
        if let Some(link) = contact.link {
            self.close_link(link);
        }
        // The request would undo a promotion that is under way.
        if self.me().primary() == Some(key) && !self.is_taking_over(key) {
            self.request_replication(key);
        }
        self.touch();
    }

    fn take_extensions(&mut self, sender: NodeKey, header: &Header, extensions: &Extensions) {
        let node = &self.table[sender];
        let Extensions {
            host_name, name, ..
        } = extensions;
        let is_passive = header.flags.contains(NodeFlags::NO_FAILOVER);
        // Redis 7.0 sets the flag of the message, too, but only with a host name and without a group.
        let is_newer = extensions.group.is_some() || *extensions == Extensions::default();
        let reads_extensions = header.flags.contains(NodeFlags::READS_EXTENSIONS)
            || header
                .message_flags
                .contains(MessageFlags::READS_EXTENSIONS)
                && is_newer;
        let group = match (header.primary, extensions.group) {
            (None, Some(group)) => group,
            // Redis 7.0 knows no groups. With the primary's id all Darters name its group alike.
            (None, None) if !reads_extensions => node.id,
            _ => node.group,
        };
        let is_changed = node.host_name != *host_name
            || node.name != *name
            || node.group != group
            || node.for_clients != extensions.for_clients;
        // Until a primary has named its group, its ID stands for the name.
        if node.group == node.id {
            self.members.rename_group(node.group, group);
        }
        let node = &mut self.table[sender];
        node.is_passive = is_passive;
        // A PING for a lost node whose address this node has now lacks all of Darter's extensions. It must not erase the report.
        let is_complete = extensions.moves.is_some() || node.contact.delays_elections;
        if is_complete {
            node.contact
                .fingerprints
                .clone_from(&extensions.fingerprints);
            let report = extensions.report.as_deref().cloned();
            node.contact.report = report.map(|report| Box::new((report, self.now.steady)));
        }
        node.contact.reads_extensions = reads_extensions;
        node.contact.definitions = extensions.definitions;
        if is_changed {
            (node.host_name, node.name) = (host_name.clone(), name.clone());
            node.for_clients = extensions.for_clients;
            self.table.set_group(sender, group);
            self.touch();
        }
        if is_complete {
            self.take_data_report(sender, extensions.data.as_deref().copied());
        }
        self.take_records(sender, extensions.member_records.as_deref());
        if let Some(moves) = &extensions.moves {
            self.take_moves(sender, moves);
        }
        for (id, seconds) in extensions
            .forgotten
            .iter()
            .filter(|it| it.0 != header.sender)
        {
            self.forget_by_gossip(id, *seconds);
        }
    }

    /// Updates the role of the sender.
    fn take_role(&mut self, sender: NodeKey, header: &Header) {
        let role = match header.primary {
            None => Role::Primary,
            Some(id) => {
                let of = self.table.find(&id).or(self.table[sender].primary());
                Role::Replica { of }
            }
        };
        if self.table[sender].role == role {
            return;
        }
        if role != Role::Primary {
            self.owners.release_all(sender);
        }
        self.table.set_role(sender, role);
        self.touch();
        // After a crash this node has to know which nodes have its data.
        if self.table[sender].primary() == Some(NodeKey::ME) {
            self.saves.request_now(self.now.steady);
        }
    }

    /// Handles the answer to a PING: the node is reachable.
    fn take_reply(&mut self, sender: NodeKey, header: &Header, doubts_me: bool) {
        let contact = &mut self.table[sender].contact;
        (contact.asked, contact.wrong_address_since) = (None, None);
        let is_current = contact.outdated == 0;
        contact.outdated = contact.outdated.saturating_sub(1);
        contact.unanswered = contact.unanswered.saturating_sub(1);
        self.take_receipt(sender);
        self.introduce_myself(sender);
        if is_current {
            self.take_acknowledgement(sender);
            if self.me().primary() == Some(sender) {
                self.confirm_source(sender);
            }
            if self.me().primary() == Some(sender) && header.primary.is_none() {
                self.take_primary_offset(header.offset);
            }
        }
        match self.table[sender].health {
            Health::Reachable => {}
            Health::Suspected => {
                self.table[sender].health = Health::Reachable;
                self.touch();
            }
            Health::Failed { since } => self.consider_recovery(sender, since),
        }
        if !doubts_me {
            self.take_confidence(sender);
        }
    }
}
