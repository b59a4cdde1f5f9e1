//! Reads and writes the text of nodes.conf.

use std::fmt;

use engine::time::UnixMillis;

use crate::describe::{Form, line};
use crate::nodes::{
    Address, Endpoint, GroupId, HostName, MemberRecords, NodeFlags, NodeId, NodeInfo, NodeName,
};
use crate::slots::{Job, Slot, SlotSet};

/// Number of fields before the slots.
const FIELDS: usize = 8;

/// Content of nodes.conf.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodesFile {
    /// All known nodes. Exactly one has the flag MYSELF.
    pub nodes: Vec<NodeInfo>,
    /// Greatest known epoch.
    pub current_epoch: u64,
    /// Epoch of the last vote.
    pub last_vote_epoch: u64,
    /// Slots in which atomic moves may have left keys.
    pub strays: SlotSet,
    /// The primary that this node has replaced, until enough primaries have acknowledged that.
    pub predecessor: Option<NodeId>,
    /// Records about groups with `replicas-before-reply`.
    pub members: MemberRecords,
    /// The running atomic move.
    pub job: Option<Job>,
    /// A server has written the text, and its last line is missing. So further nodes may be missing, too.
    pub may_lack_nodes: bool,
    /// Missing or unusable parts of the text that do not keep Redis from reading it.
    pub flaws: Vec<FileFault>,
}

/// Error in nodes.conf.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileFault {
    /// Number of the line, from 1. None if something is missing.
    pub line: Option<usize>,
    /// Description.
    pub why: String,
}

impl fmt::Display for FileFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "line {line}: {}", self.why),
            None => f.write_str(&self.why),
        }
    }
}

impl NodesFile {
    /// The text.
    pub fn write(&self) -> String {
        let lines = self.nodes.iter().map(|node| line(node, Form::File) + "\n");
        let (current, vote) = (self.current_epoch, self.last_vote_epoch);
        let mut vars = format!("vars currentEpoch {current} ");
        // These precede the vote, by which a complete file is recognized.
        if !self.strays.is_empty() {
            vars += &format!("darterStrays {} ", self.strays.text(","));
        }
        if let Some(job) = &self.job {
            vars += &format!("darterMove {job} ");
        }
        if let Some(id) = self.predecessor {
            vars += &format!("darterPredecessor {id} ");
        }
        if !self.members.is_empty() {
            vars += &format!("darterMembers {} ", self.members);
        }
        lines
            .chain([format!("{vars}lastVoteEpoch {vote}\n")])
            .collect()
    }

    /// Parses a text that Darter, Redis, Valkey or a deployment tool has written. `uses_tls` is the parameter `tls-cluster`: Redis 7.0 writes only
    /// the port that the cluster itself uses.
    ///
    /// # Errors
    /// The first error.
    pub fn parse(text: &[u8], uses_tls: bool) -> Result<NodesFile, FileFault> {
        let mut file = NodesFile {
            nodes: Vec::new(),
            current_epoch: 0,
            last_vote_epoch: 0,
            strays: SlotSet::default(),
            job: None,
            predecessor: None,
            members: MemberRecords::default(),
            may_lack_nodes: false,
            flaws: Vec::new(),
        };
        let mut has_vars = false;
        let lines = text.iter().filter(|byte| **byte == b'\n').count();
        for (index, bytes) in text.split(|byte| *byte == b'\n').enumerate() {
            let fault = |why| FileFault {
                line: Some(index + 1),
                why,
            };
            // Crashes of some file systems leave zeros at the end.
            let zeros = bytes.iter().rev().take_while(|byte| **byte == 0).count();
            let text = String::from_utf8_lossy(&bytes[..bytes.len() - zeros]);
            let words = text.split_ascii_whitespace();
            let words: Vec<&str> = words.map(|word| word.trim_matches(['"', '\''])).collect();
            // Redis 7.0 fills the rest of a longer old file with empty lines.
            let Some(first) = words.first() else {
                continue;
            };
            let mut flaws = Flaws::default();
            if first.eq_ignore_ascii_case("vars") {
                file.read_vars(&words[1..], &mut flaws).map_err(fault)?;
                has_vars = true;
                // Without the end of the line, the last number may have lost digits.
                if index == lines {
                    file.last_vote_epoch = file.last_vote_epoch.max(file.current_epoch);
                }
            } else {
                let node = read_node(&words, uses_tls, &mut flaws).map_err(fault)?;
                file.add(node, &mut flaws).map_err(fault)?;
            }
            file.flaws.extend(flaws.0.into_iter().map(fault));
        }
        let missing = |what: &str| FileFault {
            line: None,
            why: format!("{what} is missing"),
        };
        if !file.nodes.iter().any(NodeInfo::is_me) {
            return Err(missing("the node that is marked with \"myself\""));
        }
        let greatest = file.nodes.iter().map(|node| node.config_epoch).max();
        file.current_epoch = file.current_epoch.max(greatest.unwrap_or(0));
        if !has_vars {
            file.may_lack_nodes = file.nodes.iter().all(|node| node.group.is_some());
            file.last_vote_epoch = file.current_epoch;
            file.flaws
                .push(missing("the last line, \"vars currentEpoch ..\","));
        }
        Ok(file)
    }

    /// Adds a node. A second line about the same node adds its slots, and replaces the rest.
    fn add(&mut self, mut node: NodeInfo, flaws: &mut Flaws) -> Result<(), String> {
        if let Some(at) = self.nodes.iter().position(|other| other.id == node.id) {
            flaws.0.push(format!("the node {} is there twice", node.id));
            let earlier = self.nodes.remove(at);
            node.slots = node.slots.union(&earlier.slots);
            node.flags |= earlier.flags & NodeFlags::MYSELF;
        }
        if node.is_me() && self.nodes.iter().any(NodeInfo::is_me) {
            return Err("a second node is marked with \"myself\"".to_owned());
        }
        self.nodes.push(node);
        Ok(())
    }

    /// Reads the pairs of the last line. Unknown ones are skipped, as in Redis.
    fn read_vars(&mut self, words: &[&str], flaws: &mut Flaws) -> Result<(), String> {
        let (pairs, rest) = words.as_chunks::<2>();
        if let [name] = rest {
            return Err(format!("\"{name}\" has no value"));
        }
        for [name, value] in pairs {
            if name.eq_ignore_ascii_case("currentEpoch") {
                self.current_epoch = flaws.number(value);
            } else if name.eq_ignore_ascii_case("lastVoteEpoch") {
                self.last_vote_epoch = flaws.number(value);
            } else if *name == "darterStrays" {
                self.strays = SlotSet::parse(value).ok_or("darterStrays is malformed")?;
            } else if *name == "darterPredecessor" {
                self.predecessor =
                    Some(NodeId::parse(value.as_bytes()).ok_or("darterPredecessor is malformed")?);
            } else if *name == "darterMembers" {
                self.members = MemberRecords::parse(value).ok_or("darterMembers is malformed")?;
            } else if *name == "darterMove" {
                self.job = Some(Job::parse(value).ok_or("darterMove is malformed")?);
            }
        }
        Ok(())
    }
}

/// Unusable parts of a line that Redis reads nevertheless.
#[derive(Default)]
struct Flaws(Vec<String>);

impl Flaws {
    /// Reads a number. Any other word counts as 0.
    fn number<N: std::str::FromStr + Default>(&mut self, word: &str) -> N {
        word.parse().unwrap_or_else(|_| {
            self.0
                .push(format!("{word} is not a number in the expected range"));
            N::default()
        })
    }
}

fn read_node(words: &[&str], uses_tls: bool, flaws: &mut Flaws) -> Result<NodeInfo, String> {
    let [
        id,
        place,
        flags,
        primary,
        ping,
        pong,
        epoch,
        link,
        slots @ ..,
    ] = words
    else {
        let found = words.len();
        return Err(format!(
            "it has {found} fields instead of at least {FIELDS}"
        ));
    };
    let flags = NodeFlags::parse(flags).map_err(|word| format!("the flag {word} is unknown"))?;
    let mut node = NodeInfo {
        id: read_id(id)?,
        group: None,
        endpoint: Endpoint::default(),
        host_name: None,
        for_clients: Default::default(),
        name: None,
        flags,
        primary: match *primary {
            "-" => None,
            id => Some(read_id(id)?),
        },
        ping_sent: UnixMillis(flaws.number(ping)),
        pong_received: UnixMillis(flaws.number(pong)),
        config_epoch: flaws.number(epoch),
        is_connected: *link == "connected",
        slots: SlotSet::default(),
        migrating: Vec::new(),
        importing: Vec::new(),
        offset: 0,
        failure_reports: 0,
    };
    // Redis writes the epoch of the primary there.
    if node.is_replica() {
        node.config_epoch = 0;
    }
    read_place(&mut node, place, uses_tls, flaws)?;
    for word in slots {
        read_slots(&mut node, word, flaws)?;
    }
    Ok(node)
}

/// Reads `address:port@bus port,host name,field=value..`. The bus port and everything after it may be missing.
fn read_place(
    node: &mut NodeInfo,
    place: &str,
    uses_tls: bool,
    flaws: &mut Flaws,
) -> Result<(), String> {
    let mut parts = place.split(',');
    let address = parts.next().unwrap_or_default();
    let host_name = parts.next().filter(|name| !name.is_empty());
    let malformed = || format!("{address} is not of the form address:port@bus-port");
    let (address, ports) = address.rsplit_once(':').ok_or_else(malformed)?;
    let (port, bus_port) = match ports.split_once('@') {
        Some((port, bus_port)) => (flaws.number(port), Some(flaws.number(bus_port))),
        None => (flaws.number(ports), None),
    };
    let mut ports: (Option<u16>, Option<u16>) = (None, None);
    for part in parts.filter(|part| !part.is_empty()) {
        let Some((name, value)) = part.split_once('=') else {
            flaws
                .0
                .push(format!("{part} is not of the form name=value"));
            continue;
        };
        match name {
            "shard-id" => node.group = read_id(value).map_err(|why| flaws.0.push(why)).ok(),
            "nodename" => node.name = NodeName::parse(value.as_bytes()),
            "tcp-port" => ports.0 = Some(flaws.number(value)),
            "tls-port" => ports.1 = Some(flaws.number(value)),
            // Valkey has more.
            _ => {}
        }
    }
    let endpoint = &mut node.endpoint;
    (endpoint.port, endpoint.tls_port) = match ports {
        (None, None) if uses_tls => (0, port),
        (plain, Some(tls)) => (plain.unwrap_or(port), tls),
        (Some(plain), None) => (plain, port),
        (None, None) => (port, 0),
    };
    endpoint.bus_port = match bus_port {
        Some(bus_port) => bus_port,
        None => port.saturating_add(Endpoint::BUS_DISTANCE),
    };
    endpoint.address = Address::parse(address.as_bytes());
    if endpoint.address.is_none() && !address.is_empty() {
        flaws
            .0
            .push(format!("the address {address} has wrong characters"));
    }
    node.host_name = host_name.and_then(|name| HostName::parse(name.as_bytes()));
    Ok(())
}

/// Reads `5`, `7-90`, `[93->-id]` or `[77-<-id]`.
fn read_slots(node: &mut NodeInfo, word: &str, flaws: &mut Flaws) -> Result<(), String> {
    let malformed = || format!("{word} is neither a slot nor a range of slots");
    if let Some(open) = word
        .strip_prefix('[')
        .and_then(|word| word.strip_suffix(']'))
    {
        let (slot, direction) = open.split_once('-').ok_or_else(malformed)?;
        let slot = read_slot(slot)?;
        if let Some(target) = direction.strip_prefix(">-") {
            node.migrating.push((slot, read_id(target)?));
        } else if let Some(source) = direction.strip_prefix("<-") {
            node.importing.push((slot, read_id(source)?));
        } else {
            return Err(malformed());
        }
        return Ok(());
    }
    let (first, last) = word.split_once('-').unwrap_or((word, word));
    let (first, last) = (read_slot(first)?, read_slot(last)?);
    match first <= last {
        true => node.slots.extend(SlotSet::range(first, last).iter()),
        false => flaws.0.push(malformed()),
    }
    Ok(())
}

fn read_slot(word: &str) -> Result<Slot, String> {
    let slot = word.parse().ok().and_then(Slot::new);
    slot.ok_or_else(|| format!("{word} is no slot"))
}

fn read_id(word: &str) -> Result<GroupId, String> {
    NodeId::parse(word.as_bytes()).ok_or_else(|| format!("{word} is no id of 40 characters"))
}
