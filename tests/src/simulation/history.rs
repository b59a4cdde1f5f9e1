//! Operations of the clients, with their times, replies and messages.

use std::fmt;

use super::command::{Command, KEYS, Operation};
use super::eviction::Eviction;
use super::message::{Message, Topic};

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

impl Event {
    /// An operation that has no reply yet.
    pub(super) fn sent(operation: Operation, asked: Moment) -> Self {
        Event {
            operation,
            asked,
            arrived: None,
            answered: Moment::MAX,
            reply: None,
        }
    }

    /// For a blocking command: true if it has ended without being served.
    pub(super) fn has_left(&self) -> bool {
        let reply = self.reply.as_deref();
        reply.is_some_and(|reply| reply == b"*-1\r\n" || reply.starts_with(b"-UNBLOCKED"))
    }
}

/// A message as seen by a subscriber.
#[derive(Clone, Copy, Debug)]
pub(super) struct Received {
    /// The subscription through which it came.
    pub topic: Topic,
    pub message: Message,
    pub arrived: Moment,
}

/// All messages that a client has received.
#[derive(Clone, Debug, Default)]
pub(super) struct Inbox {
    pub messages: Vec<Received>,
    /// For each reply of a subscriber, the number of messages that came before it.
    pub before_reply: Vec<usize>,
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
    /// Final version of the function, if one was loaded.
    pub function: Option<i64>,
    /// The inbox of each client. Empty if messages are not checked.
    pub inboxes: Vec<Inbox>,
    /// The value of `notify-keyspace-events`.
    pub event_flags: String,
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

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Event {
            asked,
            answered,
            operation,
            ..
        } = self;
        match &self.reply {
            Some(reply) => write!(
                f,
                "{asked:>6} .. {answered:<6} {operation}  ->  {}",
                one_line(reply)
            )?,
            None => write!(f, "{asked:>6} ..        {operation}  ->  (gone)")?,
        }
        match self.arrived {
            Some(arrived) => write!(f, "  (was waiting at {arrived})"),
            None => Ok(()),
        }
    }
}

impl fmt::Display for Received {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "`{}` by {:?} at {}",
            self.message, self.topic, self.arrived
        )
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let empty = Inbox::default();
        for (client, events) in self.clients.iter().enumerate() {
            let inbox = self.inboxes.get(client).unwrap_or(&empty);
            let mut messages = inbox.messages.iter().enumerate().peekable();
            for place in 0..=events.len() {
                let before = inbox.before_reply.get(place).unwrap_or(&usize::MAX);
                while let Some((number, received)) = messages.next_if(|(number, _)| number < before)
                {
                    writeln!(f, "  client {client}      message {number}: {received}")?;
                }
                if let Some(event) = events.get(place) {
                    writeln!(f, "  client {client}  {event}")?;
                }
            }
        }
        for (core, evictions) in self.evictions.iter().enumerate() {
            for Eviction { key, happened } in evictions {
                writeln!(f, "  core {core}  evicts k{key} at {happened}")?;
            }
        }
        writeln!(
            f,
            "  in the end: {:?}, function {:?}",
            self.values, self.function
        )
    }
}
