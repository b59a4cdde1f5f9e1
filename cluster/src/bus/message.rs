//! A message: its header, and a body that depends on the type.

use std::fmt;

use super::bytes::{Reader, put_id};
use super::extension::Extensions;
use super::gossip::{self, Gossip};
use super::header::{self, Counts, Header};
use super::kind::Kind;
use crate::nodes::NodeId;
use crate::slots::SlotSet;

/// Reason to ignore a message. The link stays open, because the next message can be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageFault {
    /// Unknown version of the format.
    Version(u16),
    /// Unknown type.
    Kind(u16),
    /// The length does not fit the type.
    Length,
    /// An extension is longer than the message, or has a wrong length.
    Extension,
    /// The sender's id, or another one that matters, contains other characters than 0-9 and a-z.
    Id,
}

impl fmt::Display for MessageFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MessageFault::Version(version) => write!(f, "the version {version} is unknown"),
            MessageFault::Kind(kind) => write!(f, "the type {kind} is unknown"),
            MessageFault::Length => f.write_str("the length does not fit the type"),
            MessageFault::Extension => f.write_str("an extension has a wrong length"),
            MessageFault::Id => f.write_str("an id has wrong characters"),
        }
    }
}

/// Body of PING, PONG and MEET.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Heartbeat {
    /// Some of the other nodes.
    pub gossip: Vec<Gossip>,
    /// Further facts about the sender.
    pub extensions: Extensions,
}

/// A published message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Publication {
    /// Its channel.
    pub channel: Vec<u8>,
    /// Its content.
    pub message: Vec<u8>,
}

/// Body of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    /// See [`Kind::Ping`].
    Ping(Heartbeat),
    /// See [`Kind::Pong`].
    Pong(Heartbeat),
    /// See [`Kind::Meet`].
    Meet(Heartbeat),
    /// The node that has failed.
    Fail(NodeId),
    /// See [`Kind::Publish`].
    Publish(Publication),
    /// See [`Kind::AuthRequest`]. The header says for which slots and which epoch.
    AuthRequest,
    /// See [`Kind::AuthAck`].
    AuthAck,
    /// See [`Kind::Update`].
    Update {
        /// Epoch under which the owner claims the slots.
        config_epoch: u64,
        /// Owner of the slots.
        owner: NodeId,
        /// All its slots.
        slots: SlotSet,
    },
    /// See [`Kind::MfStart`].
    MfStart,
    /// See [`Kind::Module`].
    Module {
        /// Id of the module, in the byte order of the sender.
        module: [u8; 8],
        /// Type that the module has chosen.
        kind: u8,
        /// Content.
        payload: Vec<u8>,
    },
    /// See [`Kind::PublishShard`].
    PublishShard(Publication),
}

impl Body {
    /// Type of the message.
    pub fn kind(&self) -> Kind {
        match self {
            Body::Ping(_) => Kind::Ping,
            Body::Pong(_) => Kind::Pong,
            Body::Meet(_) => Kind::Meet,
            Body::Fail(_) => Kind::Fail,
            Body::Publish(_) => Kind::Publish,
            Body::AuthRequest => Kind::AuthRequest,
            Body::AuthAck => Kind::AuthAck,
            Body::Update { .. } => Kind::Update,
            Body::MfStart => Kind::MfStart,
            Body::Module { .. } => Kind::Module,
            Body::PublishShard(_) => Kind::PublishShard,
        }
    }
}

/// A message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// Everything about the sender.
    pub header: Header,
    /// Content.
    pub body: Body,
}

impl Message {
    /// Encodes the message.
    pub fn encode(&self) -> Vec<u8> {
        let mut body = Vec::new();
        let (mut gossip, mut extensions) = (0, 0);
        match &self.body {
            Body::Ping(beat) | Body::Pong(beat) | Body::Meet(beat) => {
                body.reserve(beat.gossip.len() * gossip::LEN + 64);
                beat.gossip.iter().for_each(|entry| entry.write(&mut body));
                gossip = u16::try_from(beat.gossip.len()).expect("gossip is a part of all nodes");
                extensions = beat.extensions.write(&mut body);
            }
            Body::Fail(id) => put_id(&mut body, Some(id)),
            Body::Publish(publication) | Body::PublishShard(publication) => {
                let Publication { channel, message } = publication;
                body.extend_from_slice(&(channel.len() as u32).to_be_bytes());
                body.extend_from_slice(&(message.len() as u32).to_be_bytes());
                body.extend_from_slice(channel);
                body.extend_from_slice(message);
            }
            Body::AuthRequest | Body::AuthAck | Body::MfStart => {}
            Body::Update {
                config_epoch,
                owner,
                slots,
            } => {
                body.extend_from_slice(&config_epoch.to_be_bytes());
                put_id(&mut body, Some(owner));
                slots.write(&mut body);
            }
            Body::Module {
                module,
                kind,
                payload,
            } => {
                body.extend_from_slice(module);
                body.extend_from_slice(&(payload.len() as u32).to_be_bytes());
                body.push(*kind);
                body.extend_from_slice(payload);
            }
        }
        let counts = Counts {
            kind: self.body.kind(),
            gossip,
            extensions,
        };
        let mut message = Vec::with_capacity(header::LEN + body.len());
        self.header.write(&counts, &mut message);
        message.extend_from_slice(&body);
        let len = u32::try_from(message.len()).expect("a message is shorter than 4 GiB");
        message[4..8].copy_from_slice(&len.to_be_bytes());
        message
    }

    /// Decodes a whole message, as [`super::Frames`] returns it.
    ///
    /// # Errors
    /// If it must be ignored.
    pub fn decode(frame: &[u8]) -> Result<Message, MessageFault> {
        let after_len = frame.get(8..).ok_or(MessageFault::Length)?;
        let mut reader = Reader(after_len);
        let (header, counts) = Header::read(&mut reader)?;
        let body = read_body(&mut reader, &counts)?;
        if !reader.0.is_empty() {
            return Err(MessageFault::Length);
        }
        Ok(Message { header, body })
    }

    /// The type that a message names, even if it is malformed otherwise.
    pub fn kind_of(frame: &[u8]) -> Option<Kind> {
        Kind::of(u16::from_be_bytes(*frame.get(12..)?.first_chunk()?))
    }
}

fn read_body(reader: &mut Reader<'_>, counts: &Counts) -> Result<Body, MessageFault> {
    let short = MessageFault::Length;
    Ok(match counts.kind {
        Kind::Ping => Body::Ping(read_heartbeat(reader, counts)?),
        Kind::Pong => Body::Pong(read_heartbeat(reader, counts)?),
        Kind::Meet => Body::Meet(read_heartbeat(reader, counts)?),
        Kind::Fail => Body::Fail(read_id(reader)?),
        Kind::Publish => Body::Publish(read_publication(reader)?),
        Kind::PublishShard => Body::PublishShard(read_publication(reader)?),
        Kind::AuthRequest => Body::AuthRequest,
        Kind::AuthAck => Body::AuthAck,
        Kind::MfStart => Body::MfStart,
        Kind::Update => Body::Update {
            config_epoch: reader.u64().ok_or(short)?,
            owner: read_id(reader)?,
            slots: SlotSet::from_bytes(reader.array().ok_or(short)?),
        },
        Kind::Module => {
            let module = *reader.array().ok_or(short)?;
            let len = reader.u32().ok_or(short)? as usize;
            let kind = reader.u8().ok_or(short)?;
            let payload = reader.bytes(len).ok_or(short)?.to_vec();
            Body::Module {
                module,
                kind,
                payload,
            }
        }
    })
}

fn read_heartbeat(reader: &mut Reader<'_>, counts: &Counts) -> Result<Heartbeat, MessageFault> {
    // Checked first, so that a wrong count allocates no memory.
    if reader.0.len() < usize::from(counts.gossip) * gossip::LEN {
        return Err(MessageFault::Length);
    }
    let mut gossip = Vec::with_capacity(usize::from(counts.gossip));
    for _ in 0..counts.gossip {
        gossip.extend(Gossip::read(reader)?);
    }
    Ok(Heartbeat {
        gossip,
        extensions: Extensions::read(reader, counts.extensions)?,
    })
}

fn read_id(reader: &mut Reader<'_>) -> Result<NodeId, MessageFault> {
    let id = reader.array::<{ NodeId::LEN }>();
    NodeId::parse(id.ok_or(MessageFault::Length)?).ok_or(MessageFault::Id)
}

fn read_publication(reader: &mut Reader<'_>) -> Result<Publication, MessageFault> {
    let short = MessageFault::Length;
    let channel = reader.u32().ok_or(short)? as usize;
    let message = reader.u32().ok_or(short)? as usize;
    Ok(Publication {
        channel: reader.bytes(channel).ok_or(short)?.to_vec(),
        message: reader.bytes(message).ok_or(short)?.to_vec(),
    })
}
