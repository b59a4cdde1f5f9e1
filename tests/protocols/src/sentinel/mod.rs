//! Simulation of our Sentinels and Redis's Sentinels around one or two groups of Redis's servers, with clients that write. Our
//! Sentinels run the state machine of the crate `sentinel_protocol`. Redis's Sentinels and servers are models.
//!
//! ```text
//!   plan ──disturbances──> world ──events──> Sentinels, servers, clients ──messages──> network
//!                                                   └──what they send and receive──> rules
//! ```
//!
//! A run is determined by its seed, its plan, and its [`Fault`]. Time is simulated, so a minute takes some milliseconds. After
//! the last disturbance all processes must agree on one primary.

mod address;
mod around;
mod client;
mod event;
mod failure;
mod fault;
mod histories;
mod hosts;
mod ids;
mod message;
mod ours;
mod plan;
mod redis;
mod rules;
mod server;
mod settings;
mod trace;
mod troubles;
mod words;
mod world;

use std::panic::{AssertUnwindSafe, catch_unwind};

use data::random::Random;
pub use failure::{Failure, Rule};
pub use fault::Fault;
use plan::Disturbance;
use settings::Settings;
use trace::Trace;
use world::World;

/// Statistics of a run without a failure.
#[derive(Clone, Copy, Debug, Default)]
pub struct Figures {
    /// Number of simulated events.
    pub events: usize,
    /// Simulated time in seconds.
    pub seconds: usize,
    /// Number of acknowledged writes.
    pub writes: usize,
    /// Number of votes that our Sentinels gave.
    pub votes: usize,
    /// Number of failovers that our Sentinels led.
    pub elections: usize,
    /// Number of changes of the primary that our Sentinels published.
    pub switches: usize,
    /// Number of replicas that became primaries.
    pub promotions: usize,
    /// Number of planned switches with FAILOVER.
    pub handovers: usize,
    /// Number of crashed servers and Sentinels.
    pub crashes: usize,
    /// Time from the last disturbance to agreement in milliseconds.
    pub rest: usize,
    /// Longest such time.
    pub longest_rest: usize,
    /// Number of runs that ended without agreement for a reason that only an operator can remove.
    pub disputes: usize,
}

impl Figures {
    /// Adds the statistics of another run.
    pub fn add(&mut self, other: Figures) {
        self.events += other.events;
        self.seconds += other.seconds;
        self.writes += other.writes;
        self.votes += other.votes;
        self.elections += other.elections;
        self.switches += other.switches;
        self.promotions += other.promotions;
        self.handovers += other.handovers;
        self.crashes += other.crashes;
        self.rest += other.rest;
        self.longest_rest = self.longest_rest.max(other.longest_rest);
        self.disputes += other.disputes;
    }
}

/// Settings and disturbances of a seed.
fn draw(seed: u64) -> (Settings, Vec<Disturbance>) {
    let mut dice = Random::new(seed ^ 0x5e47_14e1_0000);
    let settings = Settings::draw(&mut dice);
    let plan = plan::draw(&settings, &mut dice);
    (settings, plan)
}

/// Runs a seed.
///
/// # Errors
/// The failure.
pub fn run(seed: u64, fault: Fault) -> Result<Figures, Failure> {
    let (settings, plan) = draw(seed);
    if !fault.can_show(&settings) {
        return Ok(Figures::default());
    }
    play(seed, settings, plan, fault, Trace::default()).0
}

/// Settings, disturbances and log of a seed.
pub fn log(seed: u64) -> Vec<String> {
    let (settings, plan) = draw(seed);
    let mut lines = vec![format!("{settings:?}")];
    lines.extend(plan.iter().map(Disturbance::to_string));
    let (_, trace) = play(seed, settings, plan, Fault::None, Trace::kept());
    lines.extend(trace.lines());
    lines
}

/// Shortest failing run of a seed that was found by omitting disturbances: its settings, disturbances and log.
pub fn shortest(seed: u64, fault: Fault) -> Option<(Vec<String>, Failure)> {
    let (settings, mut plan) = draw(seed);
    let fails = |plan: &[Disturbance]| {
        let plan = plan.to_vec();
        play(seed, settings.clone(), plan, fault, Trace::default())
            .0
            .err()
    };
    let rule = fails(&plan)?.rule;
    let mut index = 0;
    while index < plan.len() {
        let mut shorter = plan.clone();
        shorter.remove(index);
        if fails(&shorter).is_some_and(|failure| failure.rule == rule) {
            plan = shorter;
            index = 0;
        } else {
            index += 1;
        }
    }
    let mut lines = vec![format!("{settings:?}")];
    lines.extend(plan.iter().map(Disturbance::to_string));
    let (result, trace) = play(seed, settings, plan, fault, Trace::kept());
    lines.extend(trace.lines());
    Some((lines, result.err()?))
}

fn play(
    seed: u64,
    settings: Settings,
    plan: Vec<Disturbance>,
    fault: Fault,
    trace: Trace,
) -> (Result<Figures, Failure>, Trace) {
    let mut world = World::new(Random::new(seed), settings, plan, fault, trace);
    let result = catch_unwind(AssertUnwindSafe(|| world.run()));
    let result = result.unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
        Err(Failure {
            rule: Rule::Panic,
            what: text.unwrap_or("of unknown kind").to_owned(),
        })
    });
    (result, world.into_trace())
}
