//! What an operation does, and who gets its answer.

use crate::command::table::CommandId;
use crate::key::partition::PartitionMask;
use crate::key::placement::ShardId;
use crate::order::core::Watching;
use crate::shard::waiting::{Descriptor, WaiterId};
use crate::shard::watch::WatcherId;

/// The id of a transaction. The top 16 bits are the number of its coordinating core.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TransactionId(pub u64);

impl TransactionId {
    /// The receiver of the answer for this part of the command with the number `unit`.
    pub(in crate::order) fn part(self, unit: u32, part: u32) -> ReplyTo {
        let id = self;
        ReplyTo::Transaction { id, unit, part }
    }
}

/// The place in a connection's pipeline that a reply belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Client {
    /// The connection's number on its core; numbers are never reused.
    pub connection: u64,
    /// The command's position in the pipeline.
    pub place: u32,
}

/// The id of a command that several shards run in one hop, see `crate::order::scattered`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScatteredId(pub(in crate::order) u32);

impl ScatteredId {
    pub(in crate::order) fn index(self) -> usize {
        self.0 as usize
    }
}

/// The receiver of an operation's answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplyTo {
    /// The answer is dropped.
    Nobody,
    /// The answer is dropped. The operation still counts as part of this transaction, which decides its position in the
    /// log.
    NobodyOf {
        /// The transaction.
        id: TransactionId,
        /// Number of the command within the transaction.
        unit: u32,
    },
    /// A client: the answer is its reply.
    Client(Client),
    /// A client whose EXEC is one group. The answers of that group form its reply.
    Exec {
        /// The client.
        client: Client,
        /// Number of the command within the transaction.
        unit: u32,
    },
    /// A blocked client, known to its home core.
    Waiter(WaiterId),
    /// A task of the sending core.
    Task(crate::order::tasks::TaskId),
    /// One part of a command that several shards run in one hop.
    Part {
        /// The command.
        of: ScatteredId,
        /// Number of the part.
        part: u32,
    },
    /// One part of a transaction's command.
    Transaction {
        /// The transaction.
        id: TransactionId,
        /// Number of the command within the transaction.
        unit: u32,
        /// Number of the part, or of the key, within the command.
        part: u32,
    },
}

/// The kind of an operation.
#[derive(Clone, Copy, Debug)]
pub enum OpKind {
    /// Run a command, or this shard's part of it.
    Run(CommandId),
    /// Run a script. An empty answer means that the script needs more than this shard, and that its writes were undone.
    /// `!` and the number of the shard (2 bytes, little endian) mean that it was undone because it can't pause on a lender.
    Script(CommandId),
    /// As `Run`, for a transaction that already holds the locks.
    RunHeld(CommandId),
    /// Run the commands that are its entries: this shard's part of a [run](crate::order::runs).
    Entries,
    /// Run the following operations of this group together, once their keys are unlocked.
    Group(GroupIndex),
    /// Read a key for a command that the coordinator decides. The words are the command's; `key` is the index of the
    /// key. Answers with a payload. If it brings a task, it is that task's visit instead.
    Gather {
        /// The command.
        command: CommandId,
        /// Index of the key among the words.
        key: u32,
        /// False if the command is known to name no key twice.
        may_repeat_keys: bool,
    },
    /// Look up the keys and fields in the words, for a command that holds all locks. Answers with a payload.
    LookUp(CommandId),
    /// Run the visit or the subtask that is the payload, see [`crate::order::tasks`].
    Step(CommandId),
    /// Apply the coordinator's decision to a key; the payload holds the decision.
    Apply {
        /// The command.
        command: CommandId,
        /// Index of the key among the words.
        key: u32,
    },
    /// Run a blocking command with all its keys on this shard. An empty answer means that it has found nothing.
    TryBlocking {
        /// The command.
        command: CommandId,
        /// Id of the blocked client, if it blocks.
        waiter: WaiterId,
        /// The socket of the blocked client.
        socket: Descriptor,
        /// False if the command needs a link first.
        may_block: bool,
    },
    /// Put a blocked client into the queues of those keys that are on this shard. Sent by a transaction that holds the
    /// locks of the keys and found nothing to return.
    Enqueue {
        /// The command.
        command: CommandId,
        /// Id of the blocked client.
        waiter: WaiterId,
        /// The socket of the blocked client.
        socket: Descriptor,
    },
    /// Drop the link that is the payload. It ends when all its shards have done so. See `crate::order::links`.
    Unlink,
    /// No operation. After it, the core's writes respect the link of this command.
    LinkBarrier(WaiterId),
    /// Serve the clients blocked on keys that this transaction has changed. The payload is the turn, and returns as the
    /// answer. See `crate::order::turns`.
    ServeBlocked(TransactionId),
    /// The transaction has served this client. The word is its reply, empty if the client stays blocked. As an answer it
    /// brings the reply of any blocked client to its home core.
    Served(WaiterId),
    /// Used only as an answer: a key is ready for the blocked client, but no transaction holds its locks.
    Ready,
    /// The home core has handled [`OpKind::Ready`]. If the client is still blocked, that may be reported again.
    StillBlocked(WaiterId),
    /// A key of the blocked client on another shard has got another type, so the command has to run on all its keys.
    RequireAllKeys(WaiterId),
    /// Remove a blocked client. Answers `:1` if the client was blocked here, else `:0`.
    Leave(WaiterId),
    /// Change the core to which the reply of a blocked client goes. Answers as `Leave` does. See `crate::order::moving_waits`.
    Rehome {
        /// Id of the blocked client.
        waiter: WaiterId,
        /// `None` if the shard has to keep the reply for now.
        home: Option<ShardId>,
    },
    /// Refuse the blocked client as soon as a key is ready for it, or serve it again.
    Bar {
        /// Id of the blocked client.
        waiter: WaiterId,
        /// True if the client is to be refused.
        is_barred: bool,
    },
    /// Run the server's task that is the payload. It runs even if keys are locked.
    ShardTask,
    /// Record the further writes of this transaction, which holds all locks. The payload is its budget.
    Record(TransactionId),
    /// Commit the recorded writes of this transaction's script.
    Commit(TransactionId),
    /// Undo the uncommitted writes of this transaction's script.
    Undo(TransactionId),
    /// Release the locks of this transaction.
    Unlock(TransactionId),
    /// Watch the keys in the words.
    Watch(WatcherId),
    /// End all watches of this connection. The word is a [`PartitionMask`] of its keys, little endian.
    Unwatch(WatcherId),
}

/// Index of a group in its block.
#[derive(Clone, Copy, Debug)]
pub struct GroupIndex(pub(super) u32);

/// Operations that run together or not at all.
#[derive(Clone, Copy, Debug, Default)]
pub struct Group {
    /// Number of operations in the group.
    pub size: u32,
    /// If set, the group locks the keys in the words (8-byte lock keys, little endian) for this transaction and keeps
    /// the locks. Otherwise the group waits until its own keys are unlocked and locks nothing.
    pub keep_for: Option<TransactionId>,
    /// Lock the whole shard.
    pub everything: bool,
    /// Writes under these locks may have to be undone.
    pub is_undoable: bool,
    /// Each command of the transaction has one step, so the locks keep no value from moving to a tier.
    pub is_loose: bool,
    /// Nothing of the transaction has run, so it may end with an error instead of getting its locks. See `crate::order::refusals`.
    pub may_be_refused: bool,
    /// Run the group only if the keys that this connection watches here are unchanged; its watches end in any case. The
    /// answer is `:0` if a key has changed, else `:1`, or `:2` if a client is blocked here that can be served only
    /// together with other shards.
    pub watcher: Option<WatcherId>,
    /// The partitions of the watched keys.
    pub watched: PartitionMask,
}

impl Group {
    /// A group that keeps no locks, and ends these watches.
    pub(in crate::order) fn watching(watching: Option<&Watching>) -> Group {
        Group {
            watcher: watching.map(|watching| watching.watcher),
            watched: watching.map(Watching::mask).unwrap_or_default(),
            ..Group::default()
        }
    }
}
