//! Simulation of the rules of [`replication::members`], by which a failover loses no acknowledged write.
//!
//! Servers write, copy, crash, freeze and lose their connections. Several Sentinels replace the primary at the same time and give
//! up at any point, and any server is ordered to be a primary, or to follow any other. Clients record every acknowledged write. A later primary must have
//! it, unless all servers that had it have lost their memory. In half of the runs the servers have files, and often all
//! restart, cleanly or by a power cut. With synced files no write may be lost at all.
//!
//! Logs are lists of entries, and an offset is a number of entries. A run is determined by its seed, its number of disturbed
//! steps, and its [`Fault`]. After these steps all servers are reachable, and writes must be acknowledged again.

mod clients;
mod fault;
mod files;
mod links;
mod sentinels;
mod server;
mod world;

pub use fault::Fault;
use world::World;

/// Number of disturbed steps in a run.
pub const STEPS: usize = 600;

/// Statistics of a run without a failure.
#[derive(Clone, Copy, Debug, Default)]
pub struct Figures {
    /// Number of acknowledged writes.
    pub acknowledged: usize,
    /// Number of acknowledged writes that were lost with the memory of all servers that had them.
    pub lost_with_memory: usize,
    /// Number of acknowledged writes that were lost because no surviving member knew their holders.
    pub lost_with_unlisted: usize,
    /// Number of elected primaries.
    pub elected: usize,
    /// Number of attempts that ended as too few servers were reachable.
    pub refused: usize,
    /// Number of full copies.
    pub copies: usize,
    /// Number of full copies that a replica refused because its own data is newer.
    pub refused_copies: usize,
    /// Number of crashed servers.
    pub crashes: usize,
    /// Number of times that all servers have stopped.
    pub outages: usize,
    /// Number of runs after which an administrator has to decide, as too many servers have lost their memory.
    pub undecided: usize,
}

impl Figures {
    /// Adds the statistics of another run.
    pub fn add(&mut self, other: Figures) {
        self.acknowledged += other.acknowledged;
        self.lost_with_memory += other.lost_with_memory;
        self.lost_with_unlisted += other.lost_with_unlisted;
        self.elected += other.elected;
        self.refused += other.refused;
        self.copies += other.copies;
        self.refused_copies += other.refused_copies;
        self.crashes += other.crashes;
        self.outages += other.outages;
        self.undecided += other.undecided;
    }
}

/// Runs a seed.
///
/// # Errors
/// The violated guarantee.
pub fn run(seed: u64, steps: usize, fault: Fault) -> Result<Figures, String> {
    let mut world = World::new(seed, fault);
    world.be_troubled(steps).and_then(|()| world.come_to_rest())
}

/// Runs a seed in which the primary fails just after a restarted replica has rejoined.
///
/// # Errors
/// The log of the run, and the violated guarantee.
pub fn run_rejoin(seed: u64) -> Result<(), String> {
    let mut world = World::new(seed, Fault::None);
    world.trace = Some(Vec::new());
    let result = world.lose_primary_after_rejoin();
    result.map_err(|why| format!("{}\n{why}", world.trace.unwrap_or_default().join("\n")))
}

/// Log of the shortest failing run of a seed, with its failure.
pub fn shortest(seed: u64, fault: Fault) -> Option<(Vec<String>, String)> {
    let steps = (0..=STEPS).find(|steps| run(seed, *steps, fault).is_err())?;
    let mut world = World::new(seed, fault);
    world.trace = Some(Vec::new());
    let result = world.be_troubled(steps).and_then(|()| world.come_to_rest());
    Some((world.trace.unwrap_or_default(), result.err()?))
}
