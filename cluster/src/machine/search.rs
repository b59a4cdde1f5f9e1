//! Search for nodes that have left their addresses, by their host names, by `cluster-seeds`, and at their former addresses.
//!
//! ```text
//!   a node is missing ──> Resolve ──> a probe to each address ── PONG with the id of a missing node ──> its new address
//! ```
//!
//! Invariants:
//! - The answer of a name server alone changes nothing. It may be old, and lead to any server.
//! - A probe changes nothing at its receiver: it is a PING with a random id, without slots, gossip or a bus port. With the real
//!   id it would replace the link that the receiver may have from this node.
//! - The search adds no node, so it can't merge clusters.

use engine::ordered::OrderedSet;
use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};

use engine::time::SteadyMillis;

use super::links::Peer;
use super::{Action, Level, LogSubject, Machine, TICK};
use crate::bus::{Body, Extensions, Header, Heartbeat, LinkId, Message};
use crate::nodes::{Address, Endpoint, Node, NodeId};
use crate::slots::SlotSet;

/// Time in milliseconds that a node has to reply at its known address before the search begins.
const DELAY: i64 = 2 * TICK;
/// Least and largest pause between two rounds, in milliseconds.
const PAUSE: (i64, i64) = (500, 10_000);
/// The pause is the time for which a node has been missing, divided by this. A node may be gone for good.
const BACKOFF: i64 = 30;
/// Largest number of lookups at a time. Each blocks a thread of the caller.
const MOST_LOOKUPS: usize = 8;
/// Largest number of probes at a time.
const MOST_PROBES: usize = 64;
/// Time in milliseconds after which a probe without a reply is closed.
const PROBE_TIMEOUT: i64 = 3000;

/// State of the search.
#[derive(Clone, Debug, Default)]
pub(super) struct Search {
    /// Start of the last round.
    began: Option<SteadyMillis>,
    /// Hosts of this round whose lookup has not begun.
    waiting: VecDeque<String>,
    /// Hosts whose lookup is under way.
    resolving: OrderedSet<String>,
    /// Hosts whose last lookup has failed, which is logged once.
    unknown: OrderedSet<String>,
}

impl Machine {
    /// True if the search could find this node at a new address.
    pub(super) fn is_searchable(&self, node: &Node) -> bool {
        node.host_name.is_some() || !self.settings.seeds.is_empty()
    }

    /// True if the link to a node leads to that node. One that is merely slow must not move to a second address of its host.
    fn is_located(&self, node: &Node) -> bool {
        let contact = &node.contact;
        let link = contact.link.and_then(|id| self.links.all.get(&id));
        contact.wrong_address_since.is_none()
            && link.is_some_and(|link| link.is_open && contact.received_at >= Some(link.since))
    }

    /// The nodes to search for, each with the milliseconds for which its reply has been missing.
    fn missing(&self) -> impl Iterator<Item = (&Node, i64)> {
        self.table.others().filter_map(|(_, node)| {
            let time = self.now.steady.0 - node.contact.asked?.0;
            let may_be_found =
                self.is_searchable(node) || !node.contact.former_endpoints.is_empty();
            let is_missing = time >= DELAY && may_be_found && !self.is_located(node);
            is_missing.then_some((node, time))
        })
    }

    /// True if no link is known to lead to a node, and the search could find it at a new address.
    pub(super) fn may_have_moved(&self, node: &Node) -> bool {
        self.is_searchable(node) && !self.is_located(node) && node.contact.accepted.is_none()
    }

    /// The open probes, each with its address and its start.
    fn probes(&self) -> impl Iterator<Item = (LinkId, SocketAddr, SteadyMillis)> {
        let links = self.links.all.iter();
        links.filter_map(|(id, link)| match link.peer {
            Peer::Probe(address) => Some((*id, address, link.since)),
            _ => None,
        })
    }

    /// Closes old probes, and begins a round if one is due.
    pub(super) fn tend_search(&mut self) {
        let now = self.now.steady;
        let old = self
            .probes()
            .filter(|(.., since)| now.0 - since.0 > PROBE_TIMEOUT);
        for (link, ..) in old.collect::<Vec<_>>() {
            self.close_link(link);
        }
        let Some(time) = self.missing().map(|(_, time)| time).min() else {
            self.search.waiting.clear();
            return self.search.unknown.clear();
        };
        let pause = (time / BACKOFF).clamp(PAUSE.0, PAUSE.1);
        let is_early = self.search.began.is_some_and(|at| now.0 - at.0 < pause);
        if is_early || !self.search.waiting.is_empty() {
            return;
        }
        let seeds = self.settings.seeds.iter().map(|seed| seed.host.clone());
        let names = self
            .missing()
            .filter_map(|(node, _)| Some(node.host_name.as_ref()?.to_string()));
        let former = self
            .missing()
            .flat_map(|(node, _)| &node.contact.former_endpoints)
            .filter_map(|endpoint| Some(endpoint.address.as_ref()?.as_str().to_owned()));
        let hosts: OrderedSet<String> = seeds.chain(names).chain(former).collect();
        self.search.waiting.extend(hosts);
        self.search.began = Some(now);
        self.begin_lookups();
    }

    fn begin_lookups(&mut self) {
        while self.search.resolving.len() < MOST_LOOKUPS
            && let Some(host) = self.search.waiting.pop_front()
        {
            if let Ok(ip) = host.parse() {
                self.probe_host(&host, &[ip]);
            } else if self.search.resolving.insert(host.clone()) {
                self.out.push(Action::Resolve { host });
            }
        }
    }

    /// Handles the end of a lookup.
    pub(super) fn resolved(&mut self, host: &str, result: Result<&[IpAddr], &str>) {
        self.search.resolving.remove(host);
        match result {
            Ok(ips) => {
                self.search.unknown.remove(host);
                self.probe_host(host, ips);
            }
            Err(why) => {
                if self.search.unknown.insert(host.to_owned()) {
                    let line = format!("The search for missing nodes can't resolve {host}: {why}");
                    self.warn_about(LogSubject::Peer(host.to_owned()), line);
                }
            }
        }
        self.begin_lookups();
    }

    /// Bus ports at which a missing node may listen on this host.
    fn bus_ports_of(&self, host: &str) -> OrderedSet<u16> {
        let mut ports = OrderedSet::new();
        for (node, _) in self.missing() {
            let name = node.host_name.as_ref();
            if name.is_some_and(|name| name.as_str() == host) {
                ports.insert(node.endpoint.bus_port);
            }
            for former in &node.contact.former_endpoints {
                if former.address_text() == host {
                    ports.insert(former.bus_port);
                }
            }
        }
        for seed in self.settings.seeds.iter().filter(|seed| seed.host == host) {
            // With `cluster-port`, or with two client ports, the usual distance does not hold.
            let endpoints = self.table.iter().map(|(_, node)| &node.endpoint);
            let mut alike = endpoints
                .filter(|it| it.port == seed.port || it.tls_port == seed.port)
                .peekable();
            match alike.peek() {
                Some(_) => ports.extend(alike.map(|it| it.bus_port)),
                None => ports.extend(seed.port.checked_add(Endpoint::BUS_DISTANCE)),
            }
        }
        ports
    }

    /// Opens probes to those addresses of a host whose node is not known.
    fn probe_host(&mut self, host: &str, ips: &[IpAddr]) {
        let mut taken: OrderedSet<SocketAddr> = self.probes().map(|(_, to, _)| to).collect();
        let room = MOST_PROBES.saturating_sub(taken.len());
        let located = self.table.others().filter(|it| self.is_located(it.1));
        taken.extend(located.filter_map(|(_, Node { endpoint, .. })| {
            let ip = endpoint.address.as_ref()?.ip()?;
            Some(SocketAddr::new(ip, endpoint.bus_port))
        }));
        let mut candidates = Vec::new();
        for port in self.bus_ports_of(host) {
            let all = ips.iter().map(|ip| (ip.to_canonical(), port).into());
            candidates.extend(all.filter(|address| taken.insert(*address)));
        }
        for _ in 0..room.min(candidates.len()) {
            // In a fixed order, dead addresses could take all the room in each round.
            let index = self.random.below(candidates.len() as u64) as usize;
            let address: SocketAddr = candidates.swap_remove(index);
            let endpoint = Endpoint {
                address: Some(address.ip().into()),
                bus_port: address.port(),
                ..Endpoint::default()
            };
            self.open_link(Peer::Probe(address), &endpoint);
        }
    }

    /// Asks the node at the other end of a probe for its id.
    pub(super) fn send_probe(&mut self, link: LinkId) {
        let header = Header {
            sender: NodeId::draw(&mut self.random),
            bus_port: 0,
            slots: SlotSet::default(),
            ..self.header()
        };
        let body = Body::Ping(Heartbeat {
            gossip: Vec::new(),
            extensions: Extensions::default(),
        });
        self.send_message(link, Message { header, body });
    }

    /// Handles the reply to a probe. A node that is found learns this node's address from the PING on the new link.
    pub(super) fn take_probe_reply(&mut self, link: LinkId, at: SocketAddr, header: &Header) {
        self.close_link(link);
        let Some(key) = self.table.find(&header.sender) else {
            let line = format!("{} at {at} is no node of this cluster", header.sender);
            return self.log_for(Some(header.sender), Level::Verbose, line);
        };
        if self.missing().any(|(node, _)| node.id == header.sender) {
            let address = header.address.clone().or(Some(Address::from(at.ip())));
            let uses_tls = self.settings.uses_tls;
            let endpoint = Endpoint::from_message(address, header.ports, header.bus_port, uses_tls);
            self.move_node(key, endpoint);
        }
    }
}
