//! Simulation of the order of commands across cores, with several simulated cores around the engine's
//! [`engine::order::core::Core`]. Any other core may run between two steps of the mesh. Clients pipeline commands on few keys,
//! run programs like scripts, and lose keys to eviction. A search for a linear order checks their observations.
//!
//! A run is determined by its seed and its [`Fault`]. The server's work around the engine (ticks, flags, stamps, flushes,
//! pipelines) is imitated in the smallest steps that other cores can notice, so that each rule can be broken on purpose.
//! [`whole`] runs the real server instead, with the same commands and the same search.

mod blocking;
mod client;
mod command;
mod cores;
mod cross_shard_run;
mod disk;
mod eviction;
mod fault;
mod following;
pub mod groups;
mod history;
mod linear;
mod loans;
mod log;
mod mesh;
mod message;
mod model;
mod program;
mod server_command;
mod snapshot;
mod stand_in;
mod tier_faults;
pub mod whole;
mod world;

use engine::key::partition::Partitioning;
use engine::order::LinkDirectory;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

pub use fault::Fault;

/// Failure of a run.
#[derive(Debug)]
pub enum Failure {
    /// No linear order of the operations explains the replies; with the history.
    NotSerializable(String),
    /// The search for a linear order reached its limit, so there may or may not be one; with the history.
    Undecided(String),
    /// An operation was never answered, or messages never ended; with the remaining ones.
    Stuck(String),
    /// Locks, transactions or watches remained after all operations were answered.
    Leak(String),
    /// A client waits for a key that exists.
    Asleep(String),
    /// A server without clients' work does not come to rest.
    Awake(String),
    /// The log does not result in the final values, or its order contradicts a client's observation.
    WrongLog(String),
    /// An assertion of the engine failed.
    Panic(String),
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::NotSerializable(history) => {
                write!(f, "no linear order explains this history:\n{history}")
            }
            Failure::Undecided(history) => {
                write!(f, "too many orders to search in this history:\n{history}")
            }
            Failure::Stuck(what) => write!(f, "stuck: {what}"),
            Failure::Leak(what) => write!(f, "left behind: {what}"),
            Failure::Asleep(what) => write!(f, "asleep: {what}"),
            Failure::Awake(what) => write!(f, "awake: {what}"),
            Failure::WrongLog(what) => write!(f, "the log is wrong: {what}"),
            Failure::Panic(what) => write!(f, "panic: {what}"),
        }
    }
}

/// Statistics of a run without a failure.
#[derive(Clone, Copy, Debug, Default)]
pub struct Figures {
    /// Number of operations; an EXEC counts as one.
    pub operations: usize,
    /// Number of steps of cores and clients.
    pub steps: usize,
    /// Number of EXECs aborted by a changed key.
    pub aborted: usize,
    /// Number of blocked commands that were served.
    pub served: usize,
    /// Number of blocked commands that were not served.
    pub left: usize,
    /// Number of programs, without those in EXEC.
    pub programs: usize,
    /// Number of programs that were rolled back, because they needed more than their shard.
    pub undone: usize,
    /// Number of deliveries to borrowed shards.
    pub deliveries: usize,
    /// Number of commands that have run directly on these.
    pub direct_commands: u64,
    /// Number of evicted keys.
    pub evicted: usize,
    /// Number of cold values that commands have waited for.
    pub fetched: u64,
    /// Number of states in the search for a linear order.
    pub states_searched: usize,
}

impl Figures {
    /// Adds the statistics of another run.
    pub fn add(&mut self, one: Figures) {
        self.operations += one.operations;
        self.steps += one.steps;
        self.aborted += one.aborted;
        self.served += one.served;
        self.left += one.left;
        self.programs += one.programs;
        self.undone += one.undone;
        self.deliveries += one.deliveries;
        self.direct_commands += one.direct_commands;
        self.evicted += one.evicted;
        self.fetched += one.fetched;
        self.states_searched += one.states_searched;
    }
}

/// Runs a seed.
pub fn run(seed: u64, fault: Fault) -> Result<Figures, Failure> {
    install_commands();
    catch_panic(|| {
        let mut world = world::World::new(seed, fault);
        let steps = world.run_to_the_end()?;
        let (served, left) = world.waits();
        let (undone, deliveries) = (world.undone(), world.deliveries());
        let (fetched, direct_commands) = (world.fetched(), world.direct_commands());
        let history = world.into_history()?;
        let states_searched = linear::search(&history)?;
        Ok(Figures {
            operations: history.len(),
            steps,
            aborted: history.aborted(),
            served,
            left,
            programs: history.programs(),
            undone,
            deliveries,
            direct_commands,
            evicted: history.evictions.iter().map(Vec::len).sum(),
            fetched,
            states_searched,
        })
    })
}

/// Registers the server's commands, and those that only simulated clients use.
fn install_commands() {
    use blocking::{LOOK, SHIFT, TAKE};
    let mut rows = server::commands::FAMILIES.concat();
    rows.extend([&TAKE, &LOOK, &SHIFT, &following::FOLLOW, &program::PROGRAM]);
    engine::command::table::install(&[data_commands::rows(), rows].concat());
}

fn catch_panic<T>(run: impl FnOnce() -> Result<T, Failure>) -> Result<T, Failure> {
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
        Err(Failure::Panic(text.unwrap_or("of unknown kind").to_owned()))
    })
}

/// The directory of links for a run. With half of the seeds, one or two blocked clients make writes lock all tied keys.
pub(crate) fn link_directory(seed: u64, cores: u16) -> Arc<LinkDirectory> {
    let partitioning = Partitioning::even(cores);
    match seed % 4 {
        1 => LinkDirectory::following(0, partitioning),
        2 => LinkDirectory::following(1, partitioning),
        _ => LinkDirectory::new(partitioning),
    }
}
