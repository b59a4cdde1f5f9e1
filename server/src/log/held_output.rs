//! Holds the output of a tick until the writes that it may report are safe: in the [journal](super::journaling), and with
//! `appendfsync always` durable. Later ticks run meanwhile, so one sync serves many ticks.
//!
//! If the next sync waits for the clients that the last one released (group commit), the core sleeps until all of them have
//! sent their next command.
//!
//! Invariant: the output of a connection leaves in the order in which it was held, and before its later output.

mod on_core;

use crate::core::output::Output;
use engine::order::{LogPosition, Stamp};
use runtime::net::ConnId;
use std::collections::VecDeque;
use std::time::Instant;

/// Output that waits.
#[derive(Default)]
pub struct Held {
    ticks: VecDeque<Tick>,
    /// Clients that are answered in this tick during a slow script. Their replies report no data, unless it ends meanwhile.
    exempt: Vec<ConnId>,
    away: Away,
}

/// The output of one tick.
struct Tick {
    /// Highest log position among the writes that must be durable first.
    told: Option<LogPosition>,
    /// Horizon that the journal must have first.
    horizon: Stamp,
    outputs: Vec<Output>,
}

/// Clients that the last sync released, and that have not sent anything since.
#[derive(Clone, Copy, Default)]
struct Away {
    clients: u32,
    /// End of the time for which the next sync waits for them.
    until: Option<Instant>,
}

impl Held {
    /// Lets the output that `conn` gets in this tick leave at once, unless it has held output.
    pub(super) fn exempt(&mut self, conn: ConnId) {
        if !self.holds(conn) {
            self.exempt.push(conn);
        }
    }

    fn holds(&self, conn: ConnId) -> bool {
        let mut held = self.ticks.iter().flat_map(|tick| &tick.outputs);
        held.any(|output| output.conn() == conn)
    }
}
