//! The server that runs a command for a client of `plain-port`, who knows neither slots nor roles.

use super::table::{CommandId, table};

/// Treatment of a command on `plain-port`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// Runs at the owner of its keys, or at a primary if it has none.
    ByKey,
    /// As `ByKey`, but never at a replica, whose cursors differ.
    Cursor,
    /// Runs here, and does not depend on earlier commands.
    Independent,
    /// Runs here, after all earlier commands.
    Local,
    /// Runs at all primaries.
    Everywhere(Merge),
    /// Runs where all subscribers are known: here in a cluster, and otherwise at the primary.
    Publish,
    /// Runs here in a cluster, where each node asks all others, and otherwise at the primary.
    Search,
    /// Runs at the owner of the slot in its cursor.
    Scan,
    /// Runs where the queued commands have to run.
    Exec,
    /// Runs at the owner of its keys, on a link that the client keeps until EXEC.
    Watch,
    /// Asks the servers that have accepted the client's writes.
    Wait,
    /// Runs here. Its reply waits until the other servers know the client's subscriptions.
    Subscription,
    /// Gets the reply of a primary without replicas.
    Role,
    /// Is refused as on a server without cluster support.
    Cluster,
    /// Works only on the main port.
    Refused,
}

/// Way to make one reply of those of several servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Merge {
    /// All are equal.
    First,
    /// One that is no error, if there is one.
    Success,
    /// The sum of integers.
    Sum,
    /// The elements of all arrays.
    Concat,
    /// One that is not null.
    Any,
    /// The smallest number, or the smallest at each position.
    Least,
    /// Elements in the order of the keys.
    ByKey,
}

impl Route {
    /// The route in the row of a command.
    #[inline]
    pub fn of(command: CommandId) -> Route {
        table().row(command).route()
    }

    /// True if the command runs at the owner of the data. In a cluster the bus takes a message from
    /// any node to all.
    pub fn needs_owner(self, is_cluster: bool) -> bool {
        match self {
            Route::ByKey | Route::Cursor | Route::Everywhere(_) | Route::Watch | Route::Wait => {
                true
            }
            Route::Publish | Route::Search => !is_cluster,
            _ => false,
        }
    }
}
