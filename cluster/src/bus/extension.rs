//! Extensions of PING, PONG and MEET: facts about the sender for which the header has no place.
//!
//! ```text
//!     0  length       4   with this head; a multiple of 8
//!     4  type         2
//!     6  unused       2
//!     8  data             padded with zeros
//!
//!   type 0  host name, ends with a zero               since Redis 7.0
//!        1  name for people, ends with a zero         since Redis 7.2
//!        2  forgotten node: id 40, seconds 8          since Redis 7.2
//!        3  id of the group 40                        since Redis 7.2, in every message
//!     4, 5  IPv4, IPv6 for clients, end with a zero   Valkey's, only sent to Valkeys and Darters
//!     6, 7  port, TLS port for clients 2              likewise
//!   0x4453  summary of definitions, ends with a zero  Darter's own, only sent to Darters
//!   0x4454  open slots: version 8, then for each      likewise
//!           move: imports 8, node 40, slots 2048
//!   0x4455  note about an atomic move, see note.rs    likewise
//!   0x4456  report of a member, ends with a zero      likewise
//!   0x4457  report on the data, ends with a zero      likewise; see nodes/data_report.rs
//!   0x4460  records about members, end with a zero    likewise; see nodes/member_records.rs
//!   0x4461  fingerprints, end with a zero             likewise; see server/reports/src/records/differences.rs
//! ```
//!
//! Type 4 of Redis 8 is a secret of 40 bytes. It is longer than any address, and is skipped like unknown types.

use super::bytes::{Reader, put_text, until_zero};
use super::message::MessageFault;
use super::note::Note;
use crate::definitions::Summary;
use crate::nodes::{
    ClientEndpoint, DataReport, GroupId, HostName, MemberRecords, NodeId, NodeName,
};
use crate::slots::{Direction, Move, Moves, SlotSet};
use replication::members::Report;
use std::sync::Arc;

const HEAD: usize = 8;
/// Length in bytes of the secret that Redis 8 sends as type 4.
const SECRET_LEN: usize = 40;
const DEFINITIONS: u16 = 0x4453;
/// Type of the open slots, far from the numbers that Redis and Valkey count up.
const MOVES: u16 = 0x4454;
const NOTE: u16 = 0x4455;
const REPORT: u16 = 0x4456;
const DATA: u16 = 0x4457;
const MEMBER_RECORDS: u16 = 0x4460;
const FINGERPRINTS: u16 = 0x4461;
/// Largest length of the fingerprints in bytes, several times that of all that a node sends.
const MAX_FINGERPRINTS: usize = 16 << 10;

/// Extensions of a message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Extensions {
    /// Host name of the sender.
    pub host_name: Option<HostName>,
    /// Address and ports for clients, where they differ.
    pub for_clients: ClientEndpoint,
    /// Name of the sender for people.
    pub name: Option<NodeName>,
    /// Nodes that an operator removed, with the number of seconds for which they may not be added again.
    pub forgotten: Vec<(NodeId, u64)>,
    /// Group of the sender.
    pub group: Option<GroupId>,
    /// Search indexes and function libraries of the sender.
    pub definitions: Option<Summary>,
    /// Open slots of the sender.
    pub moves: Option<Moves>,
    /// Message about an atomic move.
    pub note: Option<Box<Note>>,
    /// The sender as a member, with `replicas-before-reply`.
    pub report: Option<Box<Report>>,
    /// The sender's data.
    pub data: Option<Box<DataReport>>,
    /// The sender's records for groups with `replicas-before-reply`, such as lost members and fences.
    pub member_records: Option<Box<MemberRecords>>,
    /// The fingerprints of the sender's settings, which only the server reads.
    pub fingerprints: Option<Arc<str>>,
}

impl Extensions {
    /// Appends the extensions, and returns their number.
    pub(super) fn write(&self, out: &mut Vec<u8>) -> u16 {
        if let Some(name) = &self.host_name {
            write_text(0, name.as_str(), out);
        }
        if let Some(name) = &self.name {
            write_text(1, name.as_str(), out);
        }
        for (id, seconds) in &self.forgotten {
            write_head(2, NodeId::LEN + size_of::<u64>(), out);
            out.extend_from_slice(id.as_bytes());
            out.extend_from_slice(&seconds.to_be_bytes());
        }
        if let Some(group) = &self.group {
            write_head(3, GroupId::LEN, out);
            out.extend_from_slice(group.as_bytes());
        }
        if let Some(summary) = &self.definitions {
            write_text(DEFINITIONS, &summary.to_string(), out);
        }
        if let Some(moves) = &self.moves {
            write_moves(moves, out);
        }
        if let Some(note) = &self.note {
            let data = note.encode();
            write_head(NOTE, data.len(), out);
            out.extend(data);
        }
        if let Some(report) = &self.report {
            write_text(REPORT, &report.to_string(), out);
        }
        if let Some(report) = &self.data {
            write_text(DATA, &report.to_string(), out);
        }
        if let Some(records) = &self.member_records {
            write_text(MEMBER_RECORDS, &records.to_string(), out);
        }
        if let Some(line) = &self.fingerprints {
            write_text(FINGERPRINTS, line, out);
        }
        let names = usize::from(self.host_name.is_some()) + usize::from(self.name.is_some());
        let others = usize::from(self.group.is_some())
            + usize::from(self.definitions.is_some())
            + usize::from(self.moves.is_some())
            + usize::from(self.member_records.is_some())
            + usize::from(self.fingerprints.is_some())
            + usize::from(self.note.is_some())
            + usize::from(self.data.is_some())
            + usize::from(self.report.is_some());
        let count =
            names + self.forgotten.len() + others + write_for_clients(&self.for_clients, out);
        u16::try_from(count).expect("few nodes are forgotten at a time")
    }

    /// Reads `count` extensions. Unknown ones are skipped, and so are malformed ids and texts.
    pub(super) fn read(reader: &mut Reader<'_>, count: u16) -> Result<Extensions, MessageFault> {
        let mut all = Extensions::default();
        for _ in 0..count {
            let short = MessageFault::Extension;
            let len = reader.u32().ok_or(short)? as usize;
            let kind = reader.u16().ok_or(short)?;
            reader.u16().ok_or(short)?;
            let len = len.checked_sub(HEAD).filter(|len| len % 8 == 0);
            let data = reader.bytes(len.ok_or(short)?).ok_or(short)?;
            match kind {
                0 => all.host_name = HostName::parse(until_zero(data)),
                1 => all.name = NodeName::parse(until_zero(data)),
                2 => {
                    let mut data = Reader(data);
                    let id = data.array::<{ NodeId::LEN }>().ok_or(short)?;
                    let seconds = data.u64().ok_or(short)?;
                    all.forgotten
                        .extend(NodeId::parse(id).map(|id| (id, seconds)));
                }
                3 => {
                    let id = data.get(..GroupId::LEN).ok_or(short)?;
                    all.group = GroupId::parse(id);
                }
                4 if data.len() >= SECRET_LEN => {}
                4 => all.for_clients.ipv4 = String::from_utf8_lossy(until_zero(data)).parse().ok(),
                5 => all.for_clients.ipv6 = String::from_utf8_lossy(until_zero(data)).parse().ok(),
                6 => all.for_clients.port = Reader(data).u16().unwrap_or(0),
                7 => all.for_clients.tls_port = Reader(data).u16().unwrap_or(0),
                DEFINITIONS => all.definitions = Summary::parse(until_zero(data)),
                NOTE => all.note = Note::read(Reader(data)).map(Box::new),
                REPORT => {
                    all.report = String::from_utf8_lossy(until_zero(data))
                        .parse()
                        .ok()
                        .map(Box::new)
                }
                DATA => {
                    let text = String::from_utf8_lossy(until_zero(data));
                    all.data = DataReport::parse(&text).map(Box::new);
                }
                MEMBER_RECORDS => {
                    let text = String::from_utf8_lossy(until_zero(data));
                    all.member_records = MemberRecords::parse(&text).map(Box::new);
                }
                FINGERPRINTS if data.len() <= MAX_FINGERPRINTS => {
                    all.fingerprints = str::from_utf8(until_zero(data)).ok().map(Arc::from);
                }
                MOVES => all.moves = read_moves(Reader(data)),
                _ => {}
            }
        }
        Ok(all)
    }
}

fn write_head(kind: u16, data: usize, out: &mut Vec<u8>) {
    out.extend_from_slice(&((HEAD + data) as u32).to_be_bytes());
    out.extend_from_slice(&kind.to_be_bytes());
    out.extend_from_slice(&[0; 2]);
}

fn write_text(kind: u16, text: &str, out: &mut Vec<u8>) {
    let len = (text.len() + 1).next_multiple_of(8);
    write_head(kind, len, out);
    put_text(out, text, len);
}

fn write_moves(moves: &Moves, out: &mut Vec<u8>) {
    let mut data = moves.version.to_be_bytes().to_vec();
    for moved in &moves.all {
        let imports = u64::from(moved.direction == Direction::Importing);
        data.extend_from_slice(&imports.to_be_bytes());
        data.extend_from_slice(moved.peer.as_bytes());
        moved.slots.write(&mut data);
    }
    write_head(MOVES, data.len(), out);
    out.append(&mut data);
}

/// Reads the open slots. None if they are malformed.
fn read_moves(mut data: Reader<'_>) -> Option<Moves> {
    let (version, mut all) = (data.u64()?, Vec::new());
    while let Some(imports) = data.u64() {
        all.push(Move {
            direction: match imports {
                0 => Direction::Migrating,
                _ => Direction::Importing,
            },
            peer: NodeId::parse(data.array::<{ NodeId::LEN }>()?)?,
            slots: SlotSet::from_bytes(data.array()?),
        });
    }
    Some(Moves { version, all })
}

/// Returns the number of extensions.
fn write_for_clients(endpoint: &ClientEndpoint, out: &mut Vec<u8>) -> usize {
    let mut count = 0;
    let addresses = [
        endpoint.ipv4.map(|ip| (4, ip.to_string())),
        endpoint.ipv6.map(|ip| (5, ip.to_string())),
    ];
    for (kind, address) in addresses.into_iter().flatten() {
        write_text(kind, &address, out);
        count += 1;
    }
    for (kind, port) in [(6, endpoint.port), (7, endpoint.tls_port)] {
        if port != 0 {
            write_head(kind, 8, out);
            out.extend(port.to_be_bytes().into_iter().chain([0; 6]));
            count += 1;
        }
    }
    count
}
