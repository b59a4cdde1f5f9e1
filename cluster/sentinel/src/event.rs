//! Input of the state machine: events from links, files, scripts and clients.

use std::net::IpAddr;

use data::resp::value::Value;

/// A connection to a monitored server or to another Sentinel. The state machine chooses the number, and never uses one twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId(pub u64);

/// A client of this Sentinel. The caller chooses the number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientId(pub u64);

/// A request to save the state. Numbers increase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SaveId(pub u64);

/// A run of a script. Numbers increase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ScriptId(pub u64);

/// Events for the state machine.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// Time has passed. The caller sends this at [`next_wake`](super::Sentinel::next_wake) at the latest.
    Tick,
    /// The socket of a link exists. Its connection may still be in progress.
    Connected {
        /// The link.
        link: LinkId,
        /// Local address of the socket.
        local: IpAddr,
    },
    /// A link was refused, timed out, or was closed by the peer. Links that the state machine closed are not reported.
    Closed {
        /// The link.
        link: LinkId,
        /// Reason for the log.
        why: String,
    },
    /// The next reply on a link, or the next message of its subscription.
    Replied {
        /// The link.
        link: LinkId,
        /// The reply.
        reply: Value,
    },
    /// Answer to [`Action::Resolve`](super::Action::Resolve).
    Resolved {
        /// The host name as requested.
        name: String,
        /// Its addresses, or the reason why there are none.
        result: Result<Vec<IpAddr>, String>,
    },
    /// A state is on disk, and so are all that were requested before it.
    Saved {
        /// The request.
        save: SaveId,
    },
    /// A state could not be saved.
    NotSaved {
        /// The request.
        save: SaveId,
        /// Reason for the log.
        why: String,
    },
    /// A client sent SENTINEL or PUBLISH.
    Asked {
        /// The client.
        client: ClientId,
        /// Words of the command, its name first.
        words: Vec<Vec<u8>>,
    },
    /// A script runs.
    ScriptStarted {
        /// The script.
        script: ScriptId,
        /// Its process.
        pid: u32,
    },
    /// A script ended or could not be started.
    ScriptEnded {
        /// The script.
        script: ScriptId,
        /// Its result.
        end: ScriptEnd,
    },
}

/// Result of a script. `last_line` is the last line of its standard error, empty if there is none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScriptEnd {
    /// The process could not be created, or the file could not be executed.
    NotStarted {
        /// Reason for the log.
        why: String,
    },
    /// The script ended by itself.
    Exited {
        /// Exit status.
        code: i32,
        /// Last line of standard error.
        last_line: String,
    },
    /// A signal ended the script.
    Killed {
        /// Number of the signal.
        signal: i32,
        /// Last line of standard error.
        last_line: String,
    },
}
