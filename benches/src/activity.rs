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
    /// Receptions from clients.
    pub receptions: f64,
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
            receptions: stat("total_reads_processed")? as f64,
            sleeps: machine::sleeps(server.pid())? as f64,
            // Without persistence Darter calls `write` only on the eventfd of a sleeping core; sockets use `send`.
            wakes: machine::writes(server.pid())? as f64,
        })
    }

    /// The increase since `before`, divided by `requests`.
    pub fn since(self, before: Activity, requests: f64) -> Self {
        Activity {
            ticks: (self.ticks - before.ticks) / requests,
            receptions: (self.receptions - before.receptions) / requests,
            sleeps: (self.sleeps - before.sleeps) / requests,
            wakes: (self.wakes - before.wakes) / requests,
        }
    }

    /// Messages between cores per request, for a load in which no two connections share a core and each command needs one round
    /// of messages. `self` is per request, and each pipeline has `keys` random keys.
    ///
    /// The server does not count messages, but under these conditions their number is known: a core handles one pipeline at a
    /// time, sends one message to each other core that owns a key of it, and gets one answer from each. The result is NaN if
    /// pipelines arrived in pieces, because each piece may have had messages of its own.
    pub fn messages(&self, shards: u16, pipeline: u32, keys: usize) -> f64 {
        let (shards, pipeline) = (f64::from(shards), f64::from(pipeline));
        if shards > 1.0 && self.receptions * pipeline > 1.05 {
            return f64::NAN;
        }
        let owns_a_key = 1.0 - (1.0 - 1.0 / shards).powf(keys as f64);
        2.0 * (shards - 1.0) * owns_a_key / pipeline
    }
}

#[cfg(test)]
mod tests {
    use super::Activity;

    #[test]
    fn a_pipeline_exchanges_two_messages_with_each_owner_of_its_keys() {
        let with = |receptions| Activity {
            ticks: 0.0,
            receptions,
            sleeps: 0.0,
            wakes: 0.0,
        };
        assert_eq!(with(1.0).messages(1, 1, 1), 0.0);
        assert_eq!(with(1.0).messages(4, 1, 1), 1.5);
        assert_eq!(with(0.5).messages(2, 2, 2), 0.75);
        assert_eq!(with(0.001).messages(4, 1000, 1000), 0.006);
        assert!(with(1.0).messages(2, 2, 2).is_nan());
    }
}
