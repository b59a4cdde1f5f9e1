//! Counts of what the threads of Darter do besides running commands.

use crate::Failure;
use crate::client::Client;
use crate::machine;
use crate::running::Running;

/// Counts of all threads of a server.
#[derive(Clone, Copy, Debug)]
pub struct Activity {
    /// Ticks of cores.
    pub ticks: f64,
    /// Messages between cores.
    pub messages: f64,
    /// Times that a core ran the messages for a sleeping core itself.
    pub loans: f64,
    /// Times that a thread went to sleep.
    pub sleeps: f64,
    /// Times that a core woke another one.
    pub wakes: f64,
}

impl Activity {
    /// Counts since the start of `server`, to which `client` is connected.
    ///
    /// # Errors
    /// The server has ended, or INFO lacks a counter.
    pub fn read(server: &Running, client: &mut Client) -> Result<Self, Failure> {
        let mut stat = |field| {
            let count = client.info("stats", field);
            count.ok_or_else(|| format!("INFO has no {field}"))
        };
        Ok(Activity {
            ticks: stat("eventloop_cycles")? as f64,
            messages: stat("total_core_messages")? as f64,
            loans: stat("total_core_loans")? as f64,
            sleeps: machine::sleeps(server.pid())? as f64,
            // Without persistence Darter calls `write` only on the eventfd of a sleeping core; sockets use `send`.
            wakes: machine::writes(server.pid())? as f64,
        })
    }

    /// The increase since `before`, divided by `requests`.
    pub fn since(self, before: Activity, requests: f64) -> Self {
        Activity {
            ticks: (self.ticks - before.ticks) / requests,
            messages: (self.messages - before.messages) / requests,
            loans: (self.loans - before.loans) / requests,
            sleeps: (self.sleeps - before.sleeps) / requests,
            wakes: (self.wakes - before.wakes) / requests,
        }
    }
}
