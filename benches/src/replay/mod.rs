//! Records what a program sends, and replays many copies of it. A real job queue needs so much more time than its server that a
//! small machine could never saturate the server with it.
//!
//! Invariant: a copy takes a step only after the replies that the recording had by then. So its commands meet the same data, if
//! at most one of its connections blocks on a key: the order in which two begin to wait can't be seen.

mod copies;
mod recorder;
mod tally;

pub use copies::Copies;
pub use recorder::Recorder;
use tally::Failures;

/// What a program did on all its connections, in one order.
#[derive(Clone, Default)]
pub struct Recording {
    steps: Vec<Step>,
}

#[derive(Clone)]
struct Step {
    /// Connections are numbered in the order of their opening.
    connection: usize,
    action: Action,
    /// What arrived before the next step.
    replies: Vec<Received>,
    /// The errors and nulls of all replies up to here.
    failures: Failures,
}

#[derive(Clone)]
enum Action {
    Open,
    Send(Vec<u8>),
    Close,
}

#[derive(Clone, Copy)]
struct Received {
    connection: usize,
    /// Number of replies since the connection was opened.
    total: usize,
}

impl Recording {
    /// Number of steps: each opens, writes to or closes a connection.
    pub fn steps(&self) -> usize {
        self.steps.len()
    }

    /// A copy in which each `name` ends in this number instead of its last four bytes. Channels need that, as databases share them.
    #[must_use]
    pub fn numbered(&self, name: &str, number: usize) -> Recording {
        let digits = format!("{number:04x}");
        let mut copy = self.clone();
        for step in &mut copy.steps {
            let Action::Send(bytes) = &mut step.action else {
                continue;
            };
            for end in name.len()..=bytes.len() {
                if bytes[..end].ends_with(name.as_bytes()) {
                    bytes[end - digits.len()..end].copy_from_slice(digits.as_bytes());
                }
            }
        }
        copy
    }
}
