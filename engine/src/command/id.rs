//! Numbers of commands.

/// Number of a command in the [`CommandTable`](super::table::CommandTable).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct CommandId(pub(super) u16);

impl CommandId {
    /// The inverse of [`CommandId::index`].
    pub(crate) fn from_index(index: u16) -> Self {
        CommandId(index)
    }

    /// Index for arrays with an element for each command.
    pub fn index(self) -> usize {
        self.0 as usize
    }
}

/// A command that code outside its handler refers to, as in `command.is(Known::Exec)`. Exactly one
/// row claims each. A property of several commands is no list of these: it belongs in their rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Known {
    /// CLIENT.
    Client,
    /// CLUSTER FLUSHSLOT.
    ClusterFlushSlot,
    /// CLUSTER REPLICATE.
    ClusterReplicate,
    /// CLUSTERSCAN.
    ClusterScan,
    /// CONFIG SET.
    ConfigSet,
    /// DEBUG.
    Debug,
    /// DEBUG TRIM-SLOTS.
    DebugTrimSlots,
    /// ECHO.
    Echo,
    /// EXEC.
    Exec,
    /// FLUSHALL.
    FlushAll,
    /// FORWARD.
    Forward,
    /// FUNCTION DELETE.
    FunctionDelete,
    /// FUNCTION FLUSH.
    FunctionFlush,
    /// FUNCTION LOAD.
    FunctionLoad,
    /// FUNCTION RESTORE.
    FunctionRestore,
    /// JSON.MERGE.
    JsonMerge,
    /// MIGRATE.
    Migrate,
    /// MOVE.
    Move,
    /// MULTI.
    Multi,
    /// PING.
    Ping,
    /// REPLCONF.
    Replconf,
    /// SCRIPT FLUSH.
    ScriptFlush,
    /// SCRIPT LOAD.
    ScriptLoad,
    /// SELECT.
    Select,
    /// SLOWLOG.
    Slowlog,
    /// SWAPDB.
    SwapDb,
    /// TIME.
    Time,
    /// TRIMSLOTS.
    TrimSlots,
    /// WAIT.
    Wait,
    /// WATCH.
    Watch,
}
