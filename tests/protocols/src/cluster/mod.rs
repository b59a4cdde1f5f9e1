//! Simulation of a cluster with the state machine of the crate `cluster`: 3 to 12 nodes that vote, fail over and are managed by
//! operators, while the network delays and cuts, and servers freeze, crash and restart, also at other addresses, with less data, or as
//! new nodes.
//!
//! ```text
//!   troubles, operators ──> World ──events──> Server { Machine, disk, data, cores' view }
//!                             │ <──actions──┘
//!                             ├─ Network: links with delays and cuts
//!                             └─ Checks: votes, claims, served slots, acknowledged writes
//! ```
//!
//! A run is determined by its seed, its number of troubles, and its [`Fault`]. After the last trouble everything works again, and
//! all nodes must agree within ten node timeouts.

pub mod acknowledged;
mod checks;
mod clients;
mod copies;
mod data;
mod definitions;
mod failure;
mod fault;
mod healing;
mod incidents;
mod life;
mod members;
pub mod moves;
mod operators;
mod replacements;
#[cfg(test)]
mod scenarios;
mod server;
mod traffic;
mod transfers;
mod troubles;
mod world;

use std::panic::{AssertUnwindSafe, catch_unwind};

pub use failure::Failure;
pub use fault::Fault;
pub use traffic::{Traffic, of_darter, of_redis};
use world::World;

/// Number of troubles in a run.
pub const TROUBLES: usize = 30;

/// Statistics of a run without a failure.
#[derive(Clone, Copy, Debug, Default)]
pub struct Figures {
    /// Number of messages on the bus.
    pub messages: usize,
    /// Number of votes.
    pub votes: usize,
    /// Number of servers that became primaries with slots after an election.
    pub promotions: usize,
    /// Number of crashed servers.
    pub crashes: usize,
    /// Number of times that two servers exchanged their addresses.
    pub swaps: usize,
    /// Number of primaries that returned with less data.
    pub amnesias: usize,
    /// Number of nodes that lost their volumes, and were replaced.
    pub replacements: usize,
    /// Number of slots that were moved during a failover.
    pub moves: usize,
    /// Number of acknowledged writes.
    pub writes: usize,
    /// Number of writes that all replicas had.
    pub confirmed: usize,
    /// Milliseconds from the last trouble until all nodes agreed, in the slowest run.
    pub slowest: i64,
}

impl Figures {
    /// Adds the statistics of another run.
    pub fn add(&mut self, other: Figures) {
        self.messages += other.messages;
        self.votes += other.votes;
        self.promotions += other.promotions;
        self.crashes += other.crashes;
        self.swaps += other.swaps;
        self.amnesias += other.amnesias;
        self.replacements += other.replacements;
        self.moves += other.moves;
        self.writes += other.writes;
        self.confirmed += other.confirmed;
        self.slowest = self.slowest.max(other.slowest);
    }
}

/// Runs a seed.
///
/// # Errors
/// The failure.
pub fn run(seed: u64, troubles: usize, fault: Fault) -> Result<Figures, Failure> {
    play(seed, troubles, fault, None).0
}

/// Shortest failing run of a seed, with its log.
pub fn shortest(seed: u64, fault: Fault) -> Option<(usize, Vec<String>, Failure)> {
    let troubles = (0..=TROUBLES).find(|troubles| run(seed, *troubles, fault).is_err())?;
    let (result, lines) = play(seed, troubles, fault, Some(Vec::new()));
    Some((troubles, lines, result.err()?))
}

fn play(
    seed: u64,
    troubles: usize,
    fault: Fault,
    trace: Option<Vec<String>>,
) -> (Result<Figures, Failure>, Vec<String>) {
    let mut world = World::new(seed, fault, trace);
    let result = guarded(|| {
        world.form_cluster()?;
        // The searches for other faults begin at seeds that were found without definitions.
        if fault == Fault::None {
            world.begin_definitions();
        }
        world.be_troubled(troubles)?;
        let figures = world.come_to_rest()?;
        world.end_definitions().map(|_| figures)
    });
    (result, world.into_trace())
}

/// Turns a panic into a failure.
fn guarded<T>(play: impl FnOnce() -> Result<T, Failure>) -> Result<T, Failure> {
    catch_unwind(AssertUnwindSafe(play)).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
        Err(Failure::Panic(text.unwrap_or("of unknown kind").to_owned()))
    })
}
