//! Keyspace notifications (`notify-keyspace-events`) that the server has not published yet.

use super::event::{Event, EventClass};
use crate::keyspace::DbIndex;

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

/// A keyspace notification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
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
