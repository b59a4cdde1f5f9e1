//! Simulation of replication with the state machines of the crate `replication`: a primary, replicas, and a replica of a
//! replica. The network delays, cuts and loses connections, and servers freeze, crash, restart and change their roles.
//!
//! ```text
//!   world ──steps──> servers ──bytes──> network
//!                       └──claims──> chronicle: one sequence of states for each history
//! ```
//!
//! A run is determined by its seed, its number of disturbed steps, and its [`Fault`]. After these steps there are no more
//! disturbances, and the servers must reach equal data. The code around the state machines imitates that of the real server, as
//! briefly as possible.

mod around;
mod chronicle;
mod data;
mod failure;
mod fault;
mod feeding;
mod files;
mod following;
mod handing_over;
mod keeper;
mod server;
mod trace;
mod troubles;
mod waits;
mod world;

use std::panic::{AssertUnwindSafe, catch_unwind};

pub use failure::Failure;
pub use fault::Fault;
use trace::Trace;
use world::World;

/// Number of disturbed steps in a run.
pub const STEPS: usize = 700;

/// Statistics of a run without a failure.
#[derive(Clone, Copy, Debug, Default)]
pub struct Figures {
    /// Number of units that clients wrote.
    pub writes: usize,
    /// Number of snapshots loaded.
    pub full: usize,
    /// Number of partial resyncs.
    pub partial: usize,
    /// Number of partial resyncs with data from files.
    pub from_files: usize,
    /// Number of WAITs that enough replicas confirmed.
    pub waits: usize,
    /// Number of promotions after a failure of the primary, which must keep confirmed writes.
    pub failovers: usize,
    /// Number of handovers by FAILOVER.
    pub handed_over: usize,
    /// Number of crashed servers.
    pub crashes: usize,
}

impl Figures {
    /// Adds the statistics of another run.
    pub fn add(&mut self, other: Figures) {
        self.writes += other.writes;
        self.full += other.full;
        self.partial += other.partial;
        self.from_files += other.from_files;
        self.waits += other.waits;
        self.failovers += other.failovers;
        self.handed_over += other.handed_over;
        self.crashes += other.crashes;
    }
}

/// Runs a seed.
///
/// # Errors
/// The failure.
pub fn run(seed: u64, steps: usize, fault: Fault) -> Result<Figures, Failure> {
    play(seed, steps, fault, Trace::default()).0
}

/// Shortest failing run of a seed, with its log.
pub fn shortest(seed: u64, fault: Fault) -> Option<(usize, Vec<String>, Failure)> {
    let steps = (0..=STEPS).find(|steps| run(seed, *steps, fault).is_err())?;
    let (result, trace) = play(seed, steps, fault, Trace::kept());
    Some((steps, trace.lines(), result.err()?))
}

fn play(seed: u64, steps: usize, fault: Fault, trace: Trace) -> (Result<Figures, Failure>, Trace) {
    let mut world = World::new(seed, fault, trace);
    let result = catch_unwind(AssertUnwindSafe(|| {
        world.be_troubled(steps)?;
        world.come_to_rest()
    }));
    let result = result.unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
        Err(Failure::Panic(text.unwrap_or("of unknown kind").to_owned()))
    });
    (result, world.into_trace())
}
