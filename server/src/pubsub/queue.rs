//! The messages for one core's subscribers, until no earlier one can arrive any more.

use super::directory::Change;
use engine::effect::message::{Message, MessagePosition};
use engine::order::{LogPosition, ShardId};
use engine::shard::tracking::Origin;
use runtime::net::ConnId;
use std::collections::VecDeque;
use std::sync::Arc;

/// Number of entries for which an empty queue keeps its memory.
const KEPT_ENTRIES: usize = 1024;

/// Something that subscribers see at a position.
#[derive(Debug)]
pub struct Entry {
    pub(super) position: MessagePosition,
    /// The core on which it arose. That orders entries with equal positions in the same way in all queues.
    pub(super) origin: ShardId,
    pub(super) item: Item,
}

#[derive(Debug)]
pub(super) enum Item {
    Message(Arc<Message>, Recipients),
    /// A client's subscriptions change.
    Changes(ConnId, Box<[Change]>),
    /// The client's oldest fence opens, as it has got all earlier messages.
    Fence(ConnId),
    /// FORWARD RECEIPT goes to the bus, which has got all earlier messages.
    Receipt(Box<bus::exchange::Asker>),
    /// All later pushes go to the new core of a client, and not to its stand-in.
    Relocated {
        stand_in: ConnId,
        client: Origin,
    },
}

/// The destination to which a core delivers a queued message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Recipients {
    Clients,
    /// The clients, except for those of `plain-port`.
    MainPort,
    /// Other servers, for their clients of `plain-port`.
    Feeds,
    /// The other nodes of a cluster.
    Bus,
}

impl Entry {
    fn bytes(&self) -> usize {
        size_of::<Entry>()
            + match &self.item {
                Item::Message(message, _) => size_of::<Message>() + message.frame().len(),
                Item::Changes(..) | Item::Fence(_) | Item::Receipt(_) | Item::Relocated { .. } => 0,
            }
    }

    fn sort_key(&self) -> (MessagePosition, ShardId) {
        (self.position, self.origin)
    }
}

/// Entries by their positions. They arrive in sorted runs, and are merged only when the first one is due.
#[derive(Debug, Default)]
pub(super) struct Queue {
    entries: VecDeque<Entry>,
    /// The lowest position, while `entries` is not sorted.
    unsorted_first: Option<LogPosition>,
    bytes: usize,
}

impl Queue {
    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Memory of the entries in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The position of the earliest entry.
    #[inline]
    pub(super) fn first(&self) -> Option<LogPosition> {
        let front = self.entries.front()?;
        Some(self.unsorted_first.unwrap_or(front.position.unit))
    }

    #[inline]
    pub(super) fn push(&mut self, entry: Entry) {
        if self
            .entries
            .back()
            .is_some_and(|last| last.sort_key() > entry.sort_key())
        {
            self.unsorted_first = self.first().min(Some(entry.position.unit));
        }
        self.bytes += entry.bytes();
        self.entries.push_back(entry);
    }

    /// Takes the earliest entry, if it is before `end`.
    #[inline]
    pub(super) fn pop_before(&mut self, end: LogPosition) -> Option<Entry> {
        self.first().filter(|first| *first < end)?;
        if self.unsorted_first.take().is_some() {
            self.entries.make_contiguous().sort_by_key(Entry::sort_key);
        }
        let entry = self.entries.pop_front()?;
        self.bytes -= entry.bytes();
        if self.entries.is_empty() && self.entries.capacity() > KEPT_ENTRIES {
            self.entries.shrink_to(KEPT_ENTRIES);
        }
        Some(entry)
    }
}
