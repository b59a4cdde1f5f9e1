//! The order in which the commands of a transaction run.
//!
//! A command that changes the role of the server or reloads its data takes all locks itself, so its transaction has to release them
//! first. Other clients would then see half of the transaction, and a write after that gap could meet a server that is no primary any
//! more. So such a command runs after the transaction's last command on keys. The administrative commands that follow it wait with
//! it, as CONFIG REWRITE has to save the new role.

use super::exec::is_session;
use super::queue::QueuedCommand;
use engine::command::flags::{Acl, Flags};
use engine::command::head::Route;
use engine::command::traits::Traits;

/// For each command in the order of running, its position in the client's queue. It is empty if both orders are the same.
#[derive(Debug, Default)]
pub(super) struct Sequence(Vec<usize>);

impl Sequence {
    /// Sorts `queue` into the order in which its commands run.
    pub(super) fn arrange(queue: &mut Vec<QueuedCommand>) -> Self {
        let first_delayed = queue.iter().position(awaits_locks);
        let last_on_keys = queue.iter().rposition(uses_keys);
        let Some((first, last)) = first_delayed.zip(last_on_keys) else {
            return Sequence::default();
        };
        if last < first {
            return Sequence::default();
        }
        let mut numbered = Vec::from_iter(std::mem::take(queue).into_iter().enumerate());
        numbered[first..=last].sort_by_key(|(_, queued)| is_delayed(queued));
        let positions;
        (positions, *queue) = numbered.into_iter().unzip();
        Sequence(positions)
    }

    /// True if some commands run before others that were queued earlier.
    pub(super) fn is_changed(&self) -> bool {
        !self.0.is_empty()
    }

    /// Sorts `replies` from the order of running into that of the client's queue.
    pub(super) fn restore(&self, replies: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
        if !self.is_changed() {
            return replies;
        }
        let mut restored = vec![Vec::new(); replies.len()];
        for (position, reply) in self.0.iter().zip(replies) {
            restored[*position] = reply;
        }
        restored
    }
}

/// True if a command can't run while its transaction holds the locks.
pub(super) fn awaits_locks(queued: &QueuedCommand) -> bool {
    let row = queued.prepared.command.row;
    // The bus answers an order only after its earlier duties, such as a change of the role.
    let is_order_for_bus =
        matches!(row.route(), Route::Cluster) && row.flags.contains(Flags::ADMIN);
    row.has(Traits::AWAITS_LOCKS) || is_order_for_bus
}

/// True if a command runs on shards, or changes data from the connection's core, as MIGRATE and FUNCTION LOAD do.
fn uses_keys(queued: &QueuedCommand) -> bool {
    let writes = queued.prepared.command.row.flags.contains(Flags::WRITE);
    !awaits_locks(queued) && (!is_session(queued) || writes)
}

/// True if a command stays behind an earlier one that awaits the locks. Commands such as SELECT and SCRIPT LOAD do not, as later
/// commands on keys depend on them.
fn is_delayed(queued: &QueuedCommand) -> bool {
    let categories = queued.prepared.command.row.acl;
    let is_administrative = categories.intersects(Acl::ADMIN.union(Acl::DANGEROUS))
        || queued.prepared.command.row.flags.contains(Flags::ADMIN);
    awaits_locks(queued) || is_administrative && !uses_keys(queued)
}
