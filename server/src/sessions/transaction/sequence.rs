//! The order in which the commands of a transaction run.
//!
//! A command that changes the role of the server, reloads its data or changes its cluster takes all locks itself, so its transaction has
//! to release them meanwhile. If it is queued between commands on keys, other clients would see half of the transaction. So it moves to
//! the side on which these commands keep their results and reach the replicas. If there is no such side, the transaction is refused.

use super::exec::is_session;
use super::queue::QueuedCommand;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::Route;
use engine::command::table::table;
use engine::command::traits::Traits;

const DIVIDED: CommandError = CommandError::new(
    "EXECABORT Transaction discarded because of: a command that changes the role, the cluster or all data would divide it. Queue that \
     command last",
);

/// The side of a transaction's commands on keys to which a command moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Side {
    Before,
    After,
}

/// The facts that decide on the order, apart from the commands.
#[derive(Clone, Copy)]
pub(super) struct Circumstances {
    /// True if keys are watched. Their check counts as the first command on keys.
    pub(super) is_watching: bool,
    pub(super) is_replica: bool,
}

/// For each command in the order of running, its position in the client's queue. It is empty if both orders are the same.
#[derive(Debug, Default)]
pub(super) struct Sequence(Vec<usize>);

impl Sequence {
    /// Sorts `queue` into the order in which its commands run.
    ///
    /// # Errors
    /// No order keeps the commands on keys together, and gives all commands their results.
    pub(super) fn arrange(
        queue: &mut Vec<QueuedCommand>,
        circumstances: Circumstances,
    ) -> Result<Self, CommandError> {
        let Some(last) = queue.iter().rposition(uses_keys) else {
            return Ok(Sequence::default());
        };
        // A write that runs after FAILOVER could meet a server that has handed over its role already.
        let begins = |queued: &QueuedCommand| uses_keys(queued) || is_named(queued, "failover");
        let first = match queue.iter().position(begins) {
            Some(first) if !circumstances.is_watching => first,
            _ => 0,
        };
        let mut dividing = (first..last).filter(|at| awaits_locks(&queue[*at]));
        let Some(first_dividing) = dividing.next() else {
            return Ok(Sequence::default());
        };
        let side = side_of(&queue[first_dividing], circumstances).ok_or(DIVIDED)?;
        let passed = match side {
            Side::Before => first..=dividing.next_back().unwrap_or(first_dividing),
            Side::After => first_dividing..=last,
        };
        let moves_role = queue[passed.clone()].iter().any(changes_role);
        // The side follows from the present role, which an earlier command would have changed.
        if moves_role && queue[..first].iter().any(changes_role) {
            return Err(DIVIDED);
        }
        // Any other command, such as INFO or AUTH, could tell that the order has changed.
        let is_indifferent = |queued: &QueuedCommand| {
            if awaits_locks(queued) {
                return side_of(queued, circumstances) == Some(side);
            }
            let row = queued.prepared.command.row;
            let asks_role = row.acl.contains(Acl::SCRIPTING) || matches!(row.route(), Route::Wait);
            (uses_keys(queued) || row.has(Traits::PRIVATE)) && !(moves_role && asks_role)
        };
        if !queue[passed.clone()].iter().all(is_indifferent) {
            return Err(DIVIDED);
        }
        let mut numbered = Vec::from_iter(std::mem::take(queue).into_iter().enumerate());
        numbered[passed].sort_by_key(|(_, queued)| awaits_locks(queued) == (side == Side::After));
        let positions;
        (positions, *queue) = numbered.into_iter().unzip();
        Ok(Sequence(positions))
    }

    /// Sorts `replies` from the order of running into that of the client's queue.
    pub(super) fn restore(&self, replies: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
        if self.0.is_empty() {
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

/// The side for a command that awaits the locks. Commands on keys run while the server is the primary. None if the command depends on
/// the keys or replaces them.
fn side_of(queued: &QueuedCommand, circumstances: Circumstances) -> Option<Side> {
    let args = queued.args.as_args();
    if changes_role(queued) && circumstances.is_replica && args.is(1, "no") && args.is(2, "one") {
        return (!circumstances.is_watching).then_some(Side::Before);
    }
    let keeps_data = is_named(queued, "debug|reload") && args.len() == 2;
    (changes_role(queued) || keeps_data || is_named(queued, "failover")).then_some(Side::After)
}

/// True for REPLICAOF. FAILOVER changes the role only after its reply.
fn changes_role(queued: &QueuedCommand) -> bool {
    is_named(queued, "replicaof") || is_named(queued, "slaveof")
}

/// True for the command with this name, which is one that awaits the locks.
fn is_named(queued: &QueuedCommand, name: &str) -> bool {
    awaits_locks(queued) && table().full_name(queued.command).to_string() == name
}
