//! Header of every message.
//!
//! ```text
//!      0  "RCmb"            4
//!      4  length            4   of the whole message
//!      8  version           2   1
//!     10  first port        2   client port that the cluster uses itself
//!     12  type              2
//!     14  gossip entries    2
//!     16  current epoch     8
//!     24  config epoch      8   a replica sends that of its primary
//!     32  offset            8
//!     40  sender           40
//!     80  slots          2048   a replica sends those of its primary
//!   2128  primary          40   zeros for a primary
//!   2168  address          46   zeros: the address of the socket
//!   2214  extensions        2
//!   2216  unused           30
//!   2246  second port       2
//!   2248  bus port          2
//!   2250  node flags        2
//!   2252  cluster state     1   0: ok, 1: failed
//!   2253  message flags     3
//!   2256  body
//! ```

use super::bytes::{Reader, put_id, put_text};
use super::kind::Kind;
use super::message::MessageFault;
use crate::nodes::{Address, NodeFlags, NodeId};
use crate::slots::SlotSet;

/// Size of the header.
pub(super) const LEN: usize = 2256;
/// First bytes of every message.
pub(super) const SIGNATURE: [u8; 4] = *b"RCmb";
const VERSION: u16 = 1;
const ADDRESS_LEN: usize = Address::MOST + 1;
const UNUSED: usize = 30;

bitflags::bitflags! {
    /// Flags of a message.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
    pub struct MessageFlags: u8 {
        /// The sender has paused writes for a manual failover, and its offset is final.
        const PAUSED = 1;
        /// Requests a vote although the primary is alive.
        const FORCED = 2;
        /// Extensions may follow the gossip. Redis 7.0 sets it if there are some; 7.2 always does, to show that it reads them.
        const READS_EXTENSIONS = 4;
        /// Darter's own: as a replica, the sender begins an election without Redis's delay. Other servers ignore it.
        const ELECTS_AT_ONCE = 128;
        /// Darter's own: too few primaries have acknowledged the sender's election in time, so it counts in no majority.
        const UNACKNOWLEDGED = 64;

        const _ = !0;
    }
}

/// Header of a message: everything about its sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// Id of the sender.
    pub sender: NodeId,
    /// Primary of the sender; None if it is a primary.
    pub primary: Option<NodeId>,
    /// Address that the sender announces; None: the address of the socket.
    pub address: Option<Address>,
    /// Client ports; see [`crate::nodes::Endpoint::from_message`].
    pub ports: (u16, u16),
    /// Port of the cluster bus.
    pub bus_port: u16,
    /// Greatest epoch that the sender knows.
    pub current_epoch: u64,
    /// Epoch under which the slots are claimed.
    pub config_epoch: u64,
    /// Replication offset: written by a primary, applied by a replica.
    pub offset: u64,
    /// Claimed slots; a replica sends those of its primary.
    pub slots: SlotSet,
    /// Flags of the sender.
    pub flags: NodeFlags,
    /// The cluster has failed as far as the sender knows.
    pub is_failed: bool,
    /// Flags of the message.
    pub message_flags: MessageFlags,
}

/// Fields of the header that the body needs.
pub(super) struct Counts {
    pub(super) kind: Kind,
    pub(super) gossip: u16,
    pub(super) extensions: u16,
}

impl Header {
    /// Appends the header with a length of 0.
    pub(super) fn write(&self, counts: &Counts, out: &mut Vec<u8>) {
        let start = out.len();
        out.extend_from_slice(&SIGNATURE);
        out.extend_from_slice(&0_u32.to_be_bytes());
        for number in [VERSION, self.ports.0, counts.kind.number(), counts.gossip] {
            out.extend_from_slice(&number.to_be_bytes());
        }
        for number in [self.current_epoch, self.config_epoch, self.offset] {
            out.extend_from_slice(&number.to_be_bytes());
        }
        put_id(out, Some(&self.sender));
        self.slots.write(out);
        put_id(out, self.primary.as_ref());
        let address = self.address.as_ref().map_or("", Address::as_str);
        put_text(out, address, ADDRESS_LEN);
        out.extend_from_slice(&counts.extensions.to_be_bytes());
        out.extend_from_slice(&[0; UNUSED]);
        for number in [self.ports.1, self.bus_port, self.flags.bits()] {
            out.extend_from_slice(&number.to_be_bytes());
        }
        let mut flags = self.message_flags;
        if counts.extensions > 0 {
            flags.insert(MessageFlags::READS_EXTENSIONS);
        }
        out.extend_from_slice(&[u8::from(self.is_failed), flags.bits(), 0, 0]);
        debug_assert_eq!(out.len() - start, LEN);
    }

    /// Reads the header after signature and length.
    pub(super) fn read(reader: &mut Reader<'_>) -> Result<(Header, Counts), MessageFault> {
        let short = MessageFault::Length;
        let version = reader.u16().ok_or(short)?;
        if version != VERSION {
            return Err(MessageFault::Version(version));
        }
        let first_port = reader.u16().ok_or(short)?;
        let kind = reader.u16().ok_or(short)?;
        let kind = Kind::of(kind).ok_or(MessageFault::Kind(kind))?;
        let gossip = reader.u16().ok_or(short)?;
        let mut epochs = [0; 3];
        for number in &mut epochs {
            *number = reader.u64().ok_or(short)?;
        }
        let [current_epoch, config_epoch, offset] = epochs;
        let sender = reader.array::<{ NodeId::LEN }>().ok_or(short)?;
        let sender = NodeId::parse(sender).ok_or(MessageFault::Id)?;
        let slots = SlotSet::from_bytes(reader.array().ok_or(short)?);
        let primary = read_optional_id(reader)?;
        let address = reader.text::<ADDRESS_LEN>().ok_or(short)?;
        let extensions = reader.u16().ok_or(short)?;
        reader.bytes(UNUSED).ok_or(short)?;
        let second_port = reader.u16().ok_or(short)?;
        let bus_port = reader.u16().ok_or(short)?;
        let flags = reader.u16().ok_or(short)?;
        let [state, message_flags, _, _] = *reader.array().ok_or(short)?;
        let message_flags = MessageFlags::from_bits_retain(message_flags);
        let has_extensions = message_flags.contains(MessageFlags::READS_EXTENSIONS);
        let header = Header {
            sender,
            primary,
            address: Address::parse(address),
            ports: (first_port, second_port),
            bus_port,
            current_epoch,
            config_epoch,
            offset,
            slots,
            flags: NodeFlags::from_bits_retain(flags),
            is_failed: state != 0,
            message_flags,
        };
        let extensions = if has_extensions { extensions } else { 0 };
        let counts = Counts {
            kind,
            gossip,
            extensions,
        };
        Ok((header, counts))
    }
}

/// Reads an id, or 40 zeros.
fn read_optional_id(reader: &mut Reader<'_>) -> Result<Option<NodeId>, MessageFault> {
    let id = reader.array().ok_or(MessageFault::Length)?;
    if *id == [0; NodeId::LEN] {
        return Ok(None);
    }
    NodeId::parse(id).map(Some).ok_or(MessageFault::Id)
}
