//! Measurements for the model: loads on two processors whose steps are counted, and the prices that follow from them.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use super::{Plan, TURN, VALUE};
use crate::Failure;
use crate::activity::Activity;
use crate::machine;
use crate::model::cost::{ByCost, Cost, refills_per_sleep};
use crate::model::fit::{self, Observation};
use crate::pipelines::Pipelines;
use crate::processors::Processors;
use crate::redis_benchmark::{Load, Test};
use crate::running::Running;
use crate::sample::Sample;

/// Number of processors that the server and the client share.
pub(super) const PROCESSORS: usize = 2;

/// Numbers of shards, of connections, and of commands in a pipeline.
pub(super) type Shape = (u16, u32, u32);

/// The load whose latency gives the delay of a wake-up.
const PING_PONG: Shape = (1, 1, 1);

/// Loads from which the prices are derived.
/// Pipelines of 128 fit into one reception. More than 32 active threads would mostly measure how they evict each other from the caches.
#[rustfmt::skip]
pub(super) const FOR_PRICES: [Shape; 20] = [
    PING_PONG, (1, 1, 128), (1, 4, 1), (1, 64, 1), (1, 64, 16), (1, 16, 128),
    (2, 2, 1), (2, 2, 16), (2, 2, 128),
    (8, 1, 16), (8, 8, 1), (8, 8, 4), (8, 8, 16), (8, 8, 128),
    (32, 1, 128), (32, 32, 1), (32, 32, 4), (32, 32, 16), (32, 32, 48), (32, 32, 128),
];

/// A command without keys, so that only the core of its connection is active.
pub(super) const KEYLESS: Test = Test::Command("echo", "ECHO x");

/// Loads of [`KEYLESS`], from which the prices are derived, too. One core checks the rings of all others while they sleep. Without
/// these loads, the cost of cold caches with many active threads would be taken for the price of that check.
pub(super) const FOR_SCAN: [Shape; 3] = [(1, 1, 1), (32, 1, 1), (64, 1, 1)];

/// Results of a load in one turn.
#[derive(Clone, Copy)]
pub(super) struct Turn {
    pub(super) sample: Sample,
    /// Activity of the server per request.
    pub(super) activity: Activity,
    /// Processor time of the client per request, in microseconds.
    client_time: f64,
    /// Sleeps of the client per request.
    client_sleeps: f64,
}

/// A load and the fastest third of its turns, in which other programs have disturbed it least.
pub(super) struct Measured {
    test: Test,
    pub(super) shape: Shape,
    turns: Vec<Turn>,
}

impl Measured {
    /// Mean of a figure over the turns.
    pub(super) fn mean(&self, figure: impl Fn(&Turn) -> f64) -> f64 {
        self.turns.iter().map(figure).sum::<f64>() / self.turns.len() as f64
    }

    /// Steps and processor time per request, of the server and of the client.
    pub(super) fn observations(&self) -> [Observation; 2] {
        let (shards, _, pipeline) = self.shape;
        let (others, pipelines) = (f64::from(shards - 1), 1.0 / f64::from(pipeline));
        let active = if self.test == KEYLESS { 1 } else { shards };
        // A visit is a tick of the visited core.
        let ticks = self.mean(|it| it.activity.ticks + it.activity.visits);
        let sleeps = self.mean(|it| it.activity.sleeps);
        let wakes = self.mean(|it| it.activity.wakes);
        let client_sleeps = self.mean(|it| it.client_sleeps);
        let messages = self.mean(|it| it.activity.messages);
        let server = ByCost::of(&[
            (Cost::Pipeline, pipelines),
            (Cost::Command, 1.0),
            (Cost::Forward, 1.0 - 1.0 / f64::from(active)),
            (Cost::Message, messages),
            (Cost::Tick, ticks),
            (Cost::Scan, ticks * others),
            (Cost::Sleep, sleeps),
            (Cost::Refill, sleeps * refills_per_sleep(active.into())),
            // Over the loopback interface the sender of a packet wakes the receiver.
            (Cost::Wake, wakes + client_sleeps),
        ]);
        let client = ByCost::of(&[
            (Cost::ClientPipeline, pipelines),
            (Cost::ClientCommand, 1.0),
            (Cost::Sleep, client_sleeps),
            (Cost::Wake, (sleeps - wakes).max(0.0)),
        ]);
        [
            (server, self.mean(|it| it.sample.cpu)),
            (client, self.mean(|it| it.client_time)),
        ]
        .map(|(counts, time)| Observation { counts, time })
    }
}

/// Measures all `loads` in turns, each for `--seconds` times `--rounds`.
pub(super) fn measure(plan: &Plan, loads: &[(Test, Shape)]) -> Result<Vec<Measured>, Failure> {
    let (darter, processors) = (
        &plan.darter()?.as_if_remote(),
        Processors::first(PROCESSORS),
    );
    machine::allow_open_files(4096)?;
    let mut servers = BTreeMap::new();
    for &(_, (shards, ..)) in loads {
        if let Entry::Vacant(entry) = servers.entry(shards) {
            entry.insert(plan.loaded(darter, shards, &processors)?);
        }
    }
    processors.run(|| in_turns(plan, loads, &servers))
}

fn in_turns(
    plan: &Plan,
    loads: &[(Test, Shape)],
    servers: &BTreeMap<u16, Running>,
) -> Result<Vec<Measured>, Failure> {
    let (mut clients, mut all) = (Vec::new(), Vec::new());
    for &(test, shape @ (shards, connections, pipeline)) in loads {
        let load = Load {
            test,
            pipeline,
            connections,
            keys: plan.keys,
            value: VALUE,
        };
        clients.push(Pipelines::on_all_cores(&servers[&shards], load)?);
        let turns = Vec::new();
        all.push(Measured { test, shape, turns });
    }
    // One more turn as a warm-up. It is slow, so it is dropped with the disturbed ones.
    for _ in 0..=plan.turns() {
        for (client, measured) in clients.iter_mut().zip(&mut all) {
            let server = &servers[&measured.shape.0];
            measured.turns.push(turn(server, client)?);
        }
    }
    for Measured { turns, .. } in &mut all {
        turns.sort_by(|one, other| other.sample.seen.rate.total_cmp(&one.sample.seen.rate));
        turns.truncate(turns.len().div_ceil(3));
    }
    Ok(all)
}

fn turn(server: &Running, client: &mut Pipelines<'_>) -> Result<Turn, Failure> {
    let (own, mut observer) = (std::process::id(), server.connect()?);
    let before = Activity::read(server, &mut observer)?;
    let (sleeps, time) = (machine::sleeps(own)?, machine::process_time(own)?);
    let sample = client.run(TURN)?;
    let time = machine::process_time(own)?.saturating_sub(time);
    let sleeps = machine::sleeps(own)?.saturating_sub(sleeps);
    let requests = client.requests();
    Ok(Turn {
        sample,
        activity: Activity::read(server, &mut observer)?.since(before, requests),
        client_time: time.as_secs_f64() * 1e6 / requests,
        client_sleeps: sleeps as f64 / requests,
    })
}

/// The prices that explain `loads` best.
pub(super) fn prices(loads: &[&Measured]) -> ByCost {
    let observations = loads.iter().flat_map(|load| load.observations());
    let mut prices = fit::prices(&observations.collect::<Vec<_>>());
    if let Some(load) = loads.iter().find(|load| load.shape == PING_PONG) {
        // A round trip consists of the work of both sides and of two wake-ups.
        let idle = load.mean(|it| it.sample.seen.p50 * 1e3 - it.sample.cpu - it.client_time);
        prices[Cost::WakeDelay] = idle.max(0.0) / 2.0;
    }
    prices
}
