//! A running EXEC, whose reply is assembled from those of its commands.

use super::queue::QueuedCommand;
use engine::command::args::OwnedArgs;
use engine::order::Exclusive;

/// The relation of an EXEC to the locks of all shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Locks {
    /// Shards run all commands that are not private.
    Unneeded,
    Requested(Exclusive),
    Held(Exclusive),
    /// All commands have run, or one is running that needs the locks itself.
    Released,
}

/// Reply of EXEC, assembled from the replies of its commands.
///
/// Invariant: the replies are in the order of the queue. A missing one will come from this core or from others.
pub(super) struct Assembly {
    /// Slot of EXEC in the pipeline.
    pub(super) place: u32,
    /// Reply of each command, `None` while it is missing.
    pub(super) pieces: Vec<Option<Vec<u8>>>,
    pub(super) locks: Locks,
    /// All queued commands.
    pub(super) queue: Vec<QueuedCommand>,
    /// Number of these commands that were reported to MONITOR clients. All of them have replies.
    pub(super) shown: usize,
    /// True if the shard's commands have run within the call of EXEC, so that no answer will arrive.
    pub(super) has_run_locally: bool,
    /// Arguments of EXEC.
    pub(super) exec: OwnedArgs,
}

impl Assembly {
    /// Returns the index of the first missing reply.
    pub(super) fn next_missing(&self) -> Option<usize> {
        (self.shown..self.pieces.len()).find(|at| self.pieces[*at].is_none())
    }
}
