//! Messages and replies that a core sends with its next flush.

use engine::order::{CoreSet, ShardId, Stamp};
use engine::spares::Spares;

/// Contents of one flush for one core: a single slot of a ring, whatever their size. So a flush fits if each ring it needs has
/// one free slot, and no number of messages can exceed the capacity of the rings.
pub(super) struct Block<T, R> {
    pub(super) stamp: Stamp,
    /// Messages with their places in the flush.
    pub(super) messages: Vec<(u32, T)>,
    pub(super) replies: Vec<R>,
}

/// Largest size of the emptied vectors kept for reuse, in bytes per kind.
const SPARE: usize = 32 << 10;

/// Messages and replies collected until the next flush.
///
/// Invariant: messages are numbered across all receivers, in the order in which they were sent.
pub struct Outbox<T, R> {
    unsent: Vec<Block<T, R>>,
    /// Receivers of the next flush.
    pub(super) receivers: CoreSet,
    next_place: u32,
    /// Emptied vectors for reuse. Traffic goes both ways, so vectors received are reused for sending.
    spare_messages: Spares<Vec<(u32, T)>>,
    spare_replies: Spares<Vec<R>>,
}

impl<T, R> Outbox<T, R> {
    pub(super) fn new(receivers: usize) -> Self {
        Self {
            unsent: (0..receivers)
                .map(|_| Block {
                    stamp: Stamp::default(),
                    messages: Vec::new(),
                    replies: Vec::new(),
                })
                .collect(),
            receivers: CoreSet::default(),
            next_place: 0,
            spare_messages: Spares::new(SPARE),
            spare_replies: Spares::new(SPARE),
        }
    }

    /// Adds a message to the next flush; the receiver may be the core itself.
    ///
    /// # Panics
    /// If there is no such core.
    pub fn send(&mut self, to: ShardId, payload: T) {
        self.unsent[to.index()]
            .messages
            .push((self.next_place, payload));
        self.next_place += 1;
        self.receivers.insert(to);
    }

    /// Adds a reply to the next flush. Replies are unordered and delivered as soon as they are visible.
    ///
    /// # Panics
    /// If there is no such core.
    pub fn reply(&mut self, to: ShardId, reply: R) {
        self.unsent[to.index()].replies.push(reply);
        self.receivers.insert(to);
    }

    /// True if the next flush has contents.
    pub fn has_unsent(&self) -> bool {
        !self.receivers.is_empty()
    }

    /// Takes the contents for `receiver`.
    pub(super) fn take(&mut self, receiver: ShardId, stamp: Stamp) -> Block<T, R> {
        let next = Block {
            stamp: Stamp::default(),
            messages: self.spare_messages.take(),
            replies: self.spare_replies.take(),
        };
        let block = std::mem::replace(&mut self.unsent[receiver.index()], next);
        Block { stamp, ..block }
    }

    /// Completes a flush: places start at 0 again, under another stamp.
    pub(super) fn taken(&mut self) {
        debug_assert!(!self.has_unsent(), "messages are left after a flush");
        self.next_place = 0;
    }

    pub(super) fn keep_messages(&mut self, emptied: Vec<(u32, T)>) {
        self.spare_messages.keep(emptied);
    }

    pub(super) fn keep_replies(&mut self, emptied: Vec<R>) {
        self.spare_replies.keep(emptied);
    }

    pub(super) fn release_unused(&mut self) {
        self.spare_messages.release_unused();
        self.spare_replies.release_unused();
    }
}
