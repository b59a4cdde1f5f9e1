//! Kinds of blocking commands.

/// Kind of blocking command: the keys it waits for, and its effect when it is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockingKind {
    /// Waits for all its keys and pops from the first one that gets elements. Accesses no other key.
    Pop,
    /// Waits for its first key and moves an element from there to its other key.
    Move,
    /// Waits for all its keys and reads the new entries of the first one that gets some, without a change.
    Read,
    /// Like `Read`, for a consumer group. Delivery changes the group, so clients behind it in the queue must wait for it. Is
    /// also served when a key is deleted.
    GroupRead,
}

impl BlockingKind {
    /// True if the command accesses only the key that serves it.
    pub fn needs_one_key(self) -> bool {
        self != BlockingKind::Move
    }

    /// True if the command takes data away, so that clients behind it in the queue must wait for its result.
    pub fn takes(self) -> bool {
        self != BlockingKind::Read
    }

    /// True if the command changes several keys, which may be on different shards.
    pub fn is_distant(self) -> bool {
        self.takes() && !self.needs_one_key()
    }

    /// True if the deletion of a key must wake the command.
    pub fn wakes_on_deletion(self) -> bool {
        self == BlockingKind::GroupRead
    }
}
