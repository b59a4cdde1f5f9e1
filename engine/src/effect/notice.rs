//! Keyspace notifications (`notify-keyspace-events`) and messages that the server has not taken from their shard yet.

use super::event::{Event, EventClass};
use super::message::{Message, MessagePosition};
use crate::keyspace::DbIndex;
use std::sync::Arc;

/// A set of event classes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EventMask(u16);

const _: () = assert!((EventClass::New as u32) < u16::BITS, "each class has a bit");

impl EventMask {
    /// Returns the set with `class` added.
    pub fn with(self, class: EventClass) -> EventMask {
        EventMask(self.0 | 1 << class as u16)
    }

    /// True if the set contains `class`.
    #[inline]
    pub fn contains(self, class: EventClass) -> bool {
        self.0 & 1 << class as u16 != 0
    }
}

/// Something that subscribers will hear of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// Its place among the notices of all shards.
    pub position: MessagePosition,
    /// The event or message to report.
    pub subject: Subject,
}

/// The subject of a notice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// An event of a key.
    Key(KeyEvent),
    /// A PUBLISH or SPUBLISH.
    Message(Arc<Message>),
}

impl Notice {
    /// About its memory in bytes.
    pub(crate) fn bytes(&self) -> usize {
        size_of::<Notice>()
            + match &self.subject {
                Subject::Key(event) => {
                    event.key.len() + event.fields.iter().map(|field| field.len()).sum::<usize>()
                }
                Subject::Message(message) => {
                    size_of::<Message>() + message.channel().len() + message.payload().len()
                }
            }
    }

    /// The event, unless this is a message.
    pub fn key_event(&mut self) -> Option<&mut KeyEvent> {
        match &mut self.subject {
            Subject::Key(event) => Some(event),
            Subject::Message(_) => None,
        }
    }
}

/// A keyspace notification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyEvent {
    /// The database.
    pub db: DbIndex,
    /// The key.
    pub key: Box<[u8]>,
    /// The event.
    pub event: Event,
    /// The fields of a hash that it concerns, if [`EventClass::Fields`] is enabled.
    pub fields: Box<[Box<[u8]>]>,
    /// The subscribers that get it.
    pub notified: Notified,
}

/// The subscribers that get a notification. A key that moves to another node has not changed for
/// clients of `plain-port`, who see one server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Notified {
    /// Those of all ports.
    All,
    /// Those of the main port, as Redis reports MIGRATE.
    MainPort,
    /// None.
    Nobody,
}
