//! The treatment of each command on `plain-port`.

use std::sync::LazyLock;

use engine::command::spec::Run;
use engine::command::table::{CommandId, table};

use crate::sessions::gates::flags::KEYSPACE;

/// Treatment of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    /// Runs at the owner of its keys, or at a primary if it has none.
    Data,
    /// As `Data`, but never at a replica, whose cursors differ.
    Cursor,
    /// Runs here, and does not depend on earlier commands.
    Independent,
    /// Runs here, after all earlier commands.
    Local,
    /// Runs at all primaries.
    Everywhere(Merge),
    Publish,
    Scan,
    Exec,
    Watch,
    /// WAIT and WAITAOF.
    Wait,
    ShardSubscribe,
    /// SUNSUBSCRIBE and RESET.
    ShardUnsubscribe,
    Role,
    /// A command of cluster clients.
    Cluster,
    /// Works only on the main port.
    Refused,
}

/// Way to make one reply of those of several servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Merge {
    /// All are equal.
    First,
    /// One that is no error, if there is one.
    Success,
    Sum,
    Concat,
    /// One that is not null.
    Any,
    /// The smallest number, or the smallest at each position.
    Least,
    /// Elements in the order of the keys.
    ByKey,
}

static CLASSES: LazyLock<Vec<Class>> = LazyLock::new(|| table().ids().map(classify).collect());

fn classify(command: CommandId) -> Class {
    let row = table().row(command);
    match table().full_name(command) {
        "ping" | "echo" | "multi" => Class::Independent,
        "hscan" | "sscan" | "zscan" => Class::Cursor,
        "spublish" | "function|list" | "function|dump" => Class::Data,
        "script|kill" | "function|kill" => Class::Everywhere(Merge::Success),
        "dbsize" => Class::Everywhere(Merge::Sum),
        "keys" => Class::Everywhere(Merge::Concat),
        "randomkey" => Class::Everywhere(Merge::Any),
        "flushall" | "flushdb" | "script|load" | "script|flush" | "function|load"
        | "function|delete" | "function|flush" | "function|restore" => {
            Class::Everywhere(Merge::First)
        }
        "publish" => Class::Publish,
        "scan" => Class::Scan,
        "exec" => Class::Exec,
        "watch" => Class::Watch,
        "wait" | "waitaof" => Class::Wait,
        "ssubscribe" => Class::ShardSubscribe,
        "sunsubscribe" | "reset" => Class::ShardUnsubscribe,
        "role" => Class::Role,
        "asking" | "readonly" | "readwrite" | "clusterscan" => Class::Cluster,
        "monitor" | "client|tracking" | "migrate" | "restore-asking" | "sync" | "psync"
        | "replconf" | "replicaof" | "slaveof" | "failover" | "forward" | "mc.flush" => {
            Class::Refused
        }
        name if name.starts_with("cluster|") => Class::Cluster,
        name if name.starts_with("debug|") || name == "lolwut" => Class::Local,
        _ if row.flags.intersects(KEYSPACE) || matches!(row.run, Run::Script) => Class::Data,
        _ => Class::Local,
    }
}

impl Class {
    #[inline]
    pub(super) fn of(command: CommandId) -> Class {
        CLASSES[command.index()]
    }

    /// True if the command runs at the owner of the data. In a cluster the bus takes a message from any node to all.
    pub(super) fn needs_owner(self, is_cluster: bool) -> bool {
        match self {
            Class::Data | Class::Cursor | Class::Everywhere(_) | Class::Watch | Class::Wait => true,
            Class::Publish => !is_cluster,
            _ => false,
        }
    }
}

/// True if another server can run the command within a transaction. Others would change the link, or the wrong server.
pub(super) fn can_travel(command: CommandId) -> bool {
    Class::of(command).needs_owner(false)
        || matches!(
            table().full_name(command),
            "ping" | "echo" | "time" | "unwatch" | "info" | "script|exists"
        )
}
