//! A running EXEC: the part that shards run, and the reply that is assembled from those of its commands.

use super::queue::QueuedCommand;
use engine::command::args::OwnedArgs;
use engine::order::core::{Queued, Request};
use engine::shard::context::UserTicket;

/// Part of an EXEC that shards run.
pub(super) struct ShardsPart {
    /// Request data of EXEC, shared by its commands.
    pub(super) request: Request,
    /// All queued commands. Those that the connection's core answers itself are empty.
    pub(super) units: Vec<Queued>,
    /// ACL users that the queued scripts run as, one for each script.
    pub(super) users: Vec<Option<UserTicket>>,
}

/// Reply of EXEC, assembled from the replies of its commands.
///
/// Invariant: the replies are in the order of the queue. A missing one will come from this core or from others.
pub(super) struct Assembly {
    /// Slot of EXEC in the pipeline.
    pub(super) place: u32,
    /// Reply of each command, `None` while it is missing.
    pub(super) pieces: Vec<Option<Vec<u8>>>,
    /// Part for the shards, while it is not submitted because administrative commands have to run before it.
    pub(super) later: Option<ShardsPart>,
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
