//! Runs in which clients use the whole protocol, leave at any moment, and work beside slow commands.
//!
//! Redis reads a command, runs it and replies in one step. Darter has holds, queues and ticks between these, and each client here
//! checks that nothing happens in one of the gaps. The clients have keys of their own, so they need no search for an order.

mod clock;
mod dialogue;
mod gates;
mod limits;
mod listener;
mod operator;
mod replica;
mod talker;
mod worker;

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use engine::random::Random;

use super::Figures;
use super::plan::{Plan, Tier};
use super::scene::Scene;
use crate::seeds::one_of;
use crate::simulation::{Failure, catch_panic, install_commands};

/// The clients of a run. Some can't work together: a pause, for example, ends the commands of a client that gives up during it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cast {
    /// Clients that send any commands and leave at any byte, beside operators.
    Talkers,
    /// Workers that are stopped while they wait, and a client with lifetimes and timeouts.
    Workers,
    /// Pauses and changes of users, beside their clients' writes.
    Gates,
    /// A subscriber with a low output limit.
    Listener,
    /// A client that runs into a limit.
    Limits,
    /// The server is a replica, and gets full syncs.
    Replica,
}

/// Counts of the cases that the clients of a run have reached.
#[derive(Clone, Default)]
struct Tally(Rc<RefCell<Figures>>);

impl Tally {
    /// Lists a case, and counts it if it has occurred.
    fn count(&self, case: &'static str, has_occurred: bool) {
        *self.0.borrow_mut().entry(case).or_default() += u64::from(has_occurred);
    }
}

fn draw(seed: u64) -> (Cast, Plan) {
    use Cast::{Gates, Limits, Listener, Replica, Talkers, Workers};
    let dice = &mut Random::new(seed ^ 0x7a1c_0000_0000);
    let cast = one_of(
        dice,
        &[
            Talkers, Talkers, Talkers, Talkers, Workers, Workers, Gates, Gates, Listener, Listener,
            Listener, Replica, Limits, Limits, Limits, Limits,
        ],
    );
    let mut plan = Plan::draw(seed, None);
    plan.shards = plan.shards.min(16);
    plan.eviction = None;
    plan.tier = plan.tier.map(|_| Tier::All);
    let script_millis = match cast {
        Talkers | Gates | Limits | Replica => one_of(dice, &[0, 0, 1, 30]),
        Workers => one_of(dice, &[0, 5, 30, 120]),
        Listener => 150,
    };
    plan.conditions.script_time = Duration::from_millis(script_millis);
    if script_millis > 0 || matches!(cast, Gates | Replica) {
        // Cores poll while they wait for room in the mesh, and these clients while another one sleeps, which would take millions of steps on a fast machine.
        let reading = Duration::from_micros(200) / u32::from(plan.shards);
        plan.conditions.max_reading = Some(reading);
    }
    plan.parameters = vec![("enable-debug-command", "yes"), ("save", "")];
    match cast {
        // With `maxmemory`, a client's commands wait once it has some megabytes to read.
        Talkers | Workers | Limits => plan.parameters.push(("maxmemory", "100mb")),
        Listener => plan
            .parameters
            .push(("client-output-buffer-limit", listener::LIMIT)),
        Replica => {
            let mode = one_of(dice, &["disabled", "disabled", "swapdb"]);
            plan.parameters.push(("repl-diskless-load", mode));
        }
        Gates => {}
    }
    (cast, plan)
}

/// Runs a seed.
///
/// # Errors
/// A check has failed.
pub fn run(seed: u64) -> Result<Figures, Failure> {
    install_commands();
    let (cast, plan) = draw(seed);
    let tally = Tally::default();
    let add_clients = |scene: &mut Scene| match cast {
        Cast::Talkers => {
            talker::add_talkers(scene, &tally);
            operator::add_operators(scene, &tally);
        }
        Cast::Workers => {
            worker::add_workers(scene, &tally);
            worker::add_delayed_worker(scene, &tally);
            clock::add_timekeeper(scene, &tally);
            add_slow_client(scene, 6);
        }
        Cast::Gates => {
            gates::add_pauses(scene, &tally);
            gates::add_tenant(scene, &tally);
            operator::add_operators(scene, &tally);
        }
        Cast::Listener => {
            listener::add_listener(scene, &tally);
            add_slow_client(scene, 1);
        }
        Cast::Limits => limits::add_operator(scene, &tally),
        Cast::Replica => replica::add_primary_and_readers(scene, &tally),
    };
    catch_panic(|| Scene::new(plan).play_with(add_clients))?;
    Ok(tally.0.take())
}

/// Describes what a seed chooses.
pub fn describe(seed: u64) -> String {
    format!("{:?}", draw(seed))
}

/// Adds a client that keeps one shard after the other busy.
fn add_slow_client(scene: &mut Scene, scripts: usize) {
    scene.add_client("slow client", &[], move |link, dice| {
        for _ in 0..scripts {
            link.ask(&format!("EVAL \"return 1\" 1 report{}", dice.below(100)));
            super::link::think(dice);
        }
    });
}
