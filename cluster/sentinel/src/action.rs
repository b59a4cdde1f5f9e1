//! Output of the state machine: actions that the caller carries out in order.

use std::net::SocketAddr;

use data::resp::value::Value;

use super::event::{ClientId, LinkId, SaveId, ScriptId};

/// Priority of a line in the log, as in the parameter `loglevel`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// Messages for developers.
    Debug,
    /// Details.
    Verbose,
    /// Messages for operators.
    Notice,
    /// Warnings.
    Warning,
}

/// Actions for the caller.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Open a connection. Answered by [`Event::Connected`](super::Event::Connected) or [`Event::Closed`](super::Event::Closed).
    Connect {
        /// The link.
        link: LinkId,
        /// Address of the peer.
        address: SocketAddr,
    },
    /// Send these bytes, as soon as the connection is established.
    Send {
        /// The link.
        link: LinkId,
        /// One or several complete commands.
        bytes: Vec<u8>,
    },
    /// Close a connection. No event of this link may follow.
    Close {
        /// The link.
        link: LinkId,
    },
    /// Look up the addresses of a host name. Answered by [`Event::Resolved`](super::Event::Resolved).
    Resolve {
        /// The host name.
        name: String,
    },
    /// Write the state to disk and sync it. Answered by [`Event::Saved`](super::Event::Saved) or
    /// [`Event::NotSaved`](super::Event::NotSaved). A request may be skipped if a later one succeeds: `Saved` covers all earlier ones.
    Save {
        /// The request.
        save: SaveId,
        /// All `sentinel` lines of the configuration file, without the word `sentinel`. They are printable ASCII.
        lines: Vec<String>,
    },
    /// Send a message to the subscribers of this Sentinel.
    Publish {
        /// The channel.
        channel: String,
        /// The message.
        message: String,
    },
    /// Reply to a client: exactly one for each [`Event::Asked`](super::Event::Asked), possibly later.
    Reply {
        /// The client.
        client: ClientId,
        /// The reply.
        reply: Value,
    },
    /// Start a script. Answered by [`Event::ScriptStarted`](super::Event::ScriptStarted), and by
    /// [`Event::ScriptEnded`](super::Event::ScriptEnded) in any case.
    RunScript {
        /// The run.
        script: ScriptId,
        /// Path of the program.
        path: String,
        /// Arguments after the path.
        arguments: Vec<String>,
    },
    /// Send SIGKILL to a script.
    KillScript {
        /// The run.
        script: ScriptId,
    },
    /// Write a line to the log.
    Log {
        /// Its priority.
        level: Level,
        /// The text.
        line: String,
        /// The server or file that the line names.
        subject: Option<LogSubject>,
    },
    /// Change the parameter `loglevel` to this valid value.
    SetLogLevel(String),
    /// End the process at once.
    End {
        /// Exit status.
        status: i32,
    },
}

/// The server or file that a log line names. JSON and logfmt write it as the field `peer` or `file`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogSubject {
    /// A server or Sentinel, by its host and, if known, its port.
    Peer(String),
    /// A script, by its path.
    Script(String),
    /// The configuration file, which also holds the state.
    Configuration,
}
