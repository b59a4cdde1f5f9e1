//! A running EXEC, whose reply is assembled from those of its commands.

use super::queue::QueuedCommand;
use super::sequence::Sequence;
use crate::pubsub::gates::is_subscription;
use crate::scripting::restrictions::ExecRefusals;
use engine::command::args::OwnedArgs;
use engine::command::flags::Flags;
use engine::command::table::table;
use engine::order::Exclusive;

/// The relation of an EXEC to the locks of all shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Locks {
    /// Shards run all commands that are not private.
    Unneeded,
    /// They are requested once the gates of all cores are closed.
    AfterGates,
    Requested(Exclusive),
    Held(Exclusive),
    /// All commands have run, or one is running that needs the locks itself.
    Released,
}

/// True if a transaction may change what the gates admit, as ACL SETUSER and CLIENT PAUSE do.
pub(super) fn administers(queue: &[QueuedCommand]) -> bool {
    queue
        .iter()
        .any(|queued| table().row(queued.command).flags.contains(Flags::ADMIN))
}

/// Reply of EXEC, assembled from the replies of its commands.
///
/// Invariant: the replies are in the order of the queue. A missing one will come from this core or from others.
pub(super) struct Assembly {
    /// Place of EXEC in the pipeline.
    pub(super) place: u32,
    /// Reply of each command, `None` while it is missing.
    pub(super) pieces: Vec<Option<Vec<u8>>>,
    pub(super) locks: Locks,
    /// True if the locks were released since the gates have admitted the remaining commands.
    pub(super) has_gap: bool,
    pub(super) refusals: ExecRefusals,
    /// All queued commands, in the order in which they run.
    pub(super) queue: Vec<QueuedCommand>,
    pub(super) sequence: Sequence,
    /// Number of these commands that were reported to MONITOR clients. All of them have replies.
    pub(super) shown: usize,
    /// True if EXEC began under CLIENT REPLY OFF, so that its array has no header.
    pub(super) is_muted: bool,
    /// True if the audit log was on when EXEC began, and the transaction has a command for it.
    pub(super) is_audited: bool,
    /// Arguments of EXEC.
    pub(super) exec: OwnedArgs,
}

impl Assembly {
    /// Empties the new replies up to the index `end`, for CLIENT REPLY OFF. Confirmations of subscriptions are still sent.
    pub(super) fn mute_until(&mut self, end: usize) {
        let new = self.shown..end;
        for (queued, piece) in self.queue[new.clone()].iter().zip(&mut self.pieces[new]) {
            if let Some(reply) = piece
                && (reply.starts_with(b"-") || !is_subscription(table().row(queued.command)))
            {
                reply.clear();
            }
        }
    }

    /// The commands up to the index `end` that have not been reported yet, with their replies.
    pub(super) fn newly_answered(
        &self,
        end: usize,
    ) -> impl Iterator<Item = (&QueuedCommand, &[u8])> {
        let replies = self.pieces[self.shown..end].iter().flatten();
        self.queue[self.shown..]
            .iter()
            .zip(replies.map(Vec::as_slice))
    }

    /// Returns the index of the first missing reply.
    pub(super) fn next_missing(&self) -> Option<usize> {
        (self.shown..self.pieces.len()).find(|at| self.pieces[*at].is_none())
    }
}
