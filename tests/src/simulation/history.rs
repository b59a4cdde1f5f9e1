//! Operations of the clients, with their times and replies.

use std::fmt;

use super::command::{Command, KEYS, Operation};
use super::eviction::Eviction;

/// Time in a run, counted in steps.
pub(super) type Moment = u64;

/// An operation as seen by its client.
#[derive(Clone, Debug)]
pub(super) struct Event {
    pub operation: Operation,
    /// Time at which the client sent it.
    pub asked: Moment,
    /// For a blocked command, the time at which it was first known to be queued for its keys.
    pub arrived: Option<Moment>,
    /// Time at which its reply arrived.
    pub answered: Moment,
    /// The reply; None if the client disconnected before.
    pub reply: Option<Vec<u8>>,
}

/// Results of a run.
#[derive(Clone, Debug, Default)]
pub(super) struct History {
    /// Operations of each client, in the order in which they were sent.
    pub clients: Vec<Vec<Event>>,
    /// Keys that each core evicted, in order.
    pub evictions: Vec<Vec<Eviction>>,
    /// Final values of the keys.
    pub values: [Option<i64>; KEYS],
}

impl History {
    /// Number of operations.
    pub(super) fn len(&self) -> usize {
        self.clients.iter().map(Vec::len).sum()
    }

    /// Number of programs, without those in EXEC.
    pub(super) fn programs(&self) -> usize {
        let events = self.clients.iter().flatten();
        let is_program =
            |event: &&Event| matches!(event.operation, Operation::Run(Command::Program(_)));
        events.filter(is_program).count()
    }

    /// Number of EXECs that were aborted.
    pub(super) fn aborted(&self) -> usize {
        self.clients
            .iter()
            .flatten()
            .filter(|event| matches!(event.operation, Operation::Exec(_)))
            .filter(|event| event.reply.as_deref() == Some(b"*-1\r\n"))
            .count()
    }
}

/// A reply as one line of text.
pub(super) fn one_line(reply: &[u8]) -> String {
    String::from_utf8_lossy(reply)
        .trim_end()
        .replace("\r\n", " ")
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (client, events) in self.clients.iter().enumerate() {
            for event in events {
                let reply = one_line(event.reply.as_deref().unwrap_or(b"(gone)"));
                let Event {
                    asked,
                    answered,
                    operation,
                    ..
                } = event;
                writeln!(
                    f,
                    "  client {client}  {asked:>6} .. {answered:<6} {operation}  ->  {reply}"
                )?;
                if let Some(arrived) = event.arrived {
                    writeln!(f, "            was seen waiting at {arrived}")?;
                }
            }
        }
        for (core, evictions) in self.evictions.iter().enumerate() {
            for Eviction { key, happened } in evictions {
                writeln!(f, "  core {core}  evicts k{key} at {happened}")?;
            }
        }
        writeln!(f, "  in the end: {:?}", self.values)
    }
}
