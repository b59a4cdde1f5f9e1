//! Throughput and latency of large machines, predicted by [`crate::model`] from prices that are measured in the same run.

use super::Plan;
use super::calibration::{self, FOR_PRICES, FOR_SCAN, KEYLESS, Measured, PROCESSORS, Shape};
use crate::Failure;
use crate::model::cost::{ByCost, Cost};
use crate::model::simulation::{Clients, Prediction, Setup, predict};
use crate::redis_benchmark::Test;
use crate::sample::median;
use crate::table::{Table, figure};

/// Assumed delay of the network in each direction, in microseconds: machines in one data center.
const NETWORK_DELAY: f64 = 50.0;

/// Assumed additional price of a cache line from a distant core, in microseconds: a latency of 100 ns, with five transfers in
/// progress at a time. The measured prices include transfers between two neighbouring processors only.
const TRANSFER: f64 = 0.02;

/// Loads that are measured only to be compared with the model. Their connections share cores, unlike those of [`FOR_PRICES`].
#[rustfmt::skip]
const FOR_VALIDATION: [Shape; 10] = [
    (1, 16, 4), (1, 200, 1),
    (2, 48, 1), (2, 48, 16),
    (4, 48, 1), (4, 48, 16), (4, 48, 64),
    (16, 192, 1), (16, 64, 16), (16, 64, 64),
];

/// Limit for the measured share of other programs, which is imprecise and may exceed 1.
const MOST_OTHERS: f64 = 0.95;
/// Largest share of the processors for other programs at which latency can be compared with the model.
const QUIET: f64 = 0.1;

const CORES: [u16; 4] = [1, 16, 32, 64];
/// Connections per core: so few that cores sleep, and enough to keep them busy.
const CONNECTIONS_PER_CORE: [usize; 2] = [4, 32];
const PIPELINES: [u32; 3] = [1, 16, 64];
const SEED: u64 = 1;

pub(super) fn run(plan: &Plan) -> Result<Table, Failure> {
    let test = [Test::Get, Test::Set]
        .into_iter()
        .find(|test| plan.wants(test.name()));
    let test = test.ok_or("the model knows only the commands get and set")?;
    let mut loads = FOR_PRICES.map(|shape| (test, shape)).to_vec();
    loads.extend(FOR_SCAN.map(|shape| (KEYLESS, shape)));
    let first_for_validation = loads.len();
    loads.extend(FOR_VALIDATION.map(|shape| (test, shape)));
    let measured = calibration::measure(plan, &loads)?;
    let (for_prices, for_validation) = measured.split_at(first_for_validation);
    let for_prices: Vec<&Measured> = for_prices.iter().collect();
    let prices = calibration::prices(&for_prices);
    let mut on_large = prices;
    on_large[Cost::Transfer] = TRANSFER;
    let large = predictions(plan, &on_large).followed_by(sensitivity(plan, &on_large));
    let validation = validation(for_validation, &prices).followed_by(large);
    Ok(price_list(test, &for_prices, &prices).followed_by(validation))
}

/// The prices, each with its range if any one load is left out. A wide range shows that the loads don't determine the price.
fn price_list(test: Test, loads: &[&Measured], prices: &ByCost) -> Table {
    let title = format!(
        "model, measured: price of a step for {}; lowest, highest: if one of the {} loads is left out",
        test.name(),
        loads.len()
    );
    let mut table = Table::new(&title, &["step", "us", "lowest", "highest"]);
    let without = |at: usize| calibration::prices(&[&loads[..at], &loads[at + 1..]].concat());
    let variants: Vec<ByCost> = (0..loads.len()).map(without).collect();
    for cost in Cost::ALL.into_iter().filter(|it| *it != Cost::Transfer) {
        let all = variants.iter().map(|prices| prices[cost]);
        let range = match cost {
            // It comes from a single load.
            Cost::WakeDelay => [f64::NAN; 2],
            _ => [f64::min, f64::max].map(|pick| all.clone().fold(prices[cost], pick)),
        };
        let mut cells = vec![cost.name().into(), figure(prices[cost])];
        cells.extend(range.map(figure));
        table.row(cells);
    }
    let errors = loads.iter().map(|load| {
        let [server, _] = load.observations();
        server.counts.time(prices) / server.time
    });
    table.note(errors_of("CPU us/req of these loads", errors));
    table
}

fn validation(loads: &[Measured], prices: &ByCost) -> Table {
    let title = "model, validation: loads that gave no prices, beside their client on two processors; \
                 measured figures, and x: modelled divided by measured";
    let figures = ["req/s", "p99", "CPU us/req", "sleeps", "ticks"];
    let mut columns = vec!["shards", "connections", "pipeline"];
    columns.extend(figures.iter().flat_map(|name| [name, "x"]));
    columns.push("others %");
    let (mut table, mut ratios) = (Table::new(title, &columns), Vec::new());
    for load in loads {
        let (shards, connections, pipeline) = load.shape;
        let setup = Setup {
            cores: shards.into(),
            connections: connections as usize,
            pipeline,
            clients: Clients::Local(PROCESSORS),
        };
        // The model gets only the share of the processors that other programs have left.
        let others = load.mean(|it| it.sample.others);
        let slowed = prices.times(1.0 / (1.0 - others.min(MOST_OTHERS)));
        let Prediction { rate, p99, steps } = predict(setup, &slowed, SEED);
        let pairs = [
            (rate, load.mean(|it| it.sample.seen.rate)),
            (p99, load.mean(|it| it.sample.seen.p99)),
            (steps.time(prices), load.mean(|it| it.sample.cpu)),
            (steps[Cost::Sleep], load.mean(|it| it.activity.sleeps)),
            (
                steps[Cost::Tick],
                load.mean(|it| it.activity.ticks + it.activity.visits),
            ),
        ];
        let mut cells = [shards.into(), connections, pipeline]
            .map(|number| number.to_string())
            .to_vec();
        for (modelled, measured) in pairs {
            cells.extend([measured, modelled / measured].map(figure));
        }
        cells.push(figure(others * 100.0));
        table.row(cells);
        ratios.push(pairs.map(|(modelled, measured)| modelled / measured));
    }
    for (at, name) in figures.iter().enumerate().take(3) {
        table.note(errors_of(name, ratios.iter().map(|row| row[at])));
    }
    let others = loads.iter().map(|load| load.mean(|it| it.sample.others));
    if median(others.collect()) > QUIET {
        table.note(
            "other programs used the processors: the model is slowed down by their share, but lacks their pauses, which decide p99"
                .into(),
        );
    }
    table
}

/// Summary of ratios between modelled and measured figures.
fn errors_of(name: &str, ratios: impl Iterator<Item = f64>) -> String {
    let errors = ratios.map(|ratio| (ratio - 1.0) * 100.0);
    let errors: Vec<f64> = errors.filter(|error| error.is_finite()).collect();
    let typical = median(errors.iter().map(|error| error.abs()).collect());
    let [lowest, highest] =
        [f64::min, f64::max].map(|pick| errors.iter().copied().fold(f64::NAN, pick));
    format!("error of {name}: median {typical:.0} %, from {lowest:+.0} to {highest:+.0} %")
}

/// All loads of a machine with remote clients.
fn setups(plan: &Plan, cores: u16) -> Vec<Setup> {
    let pipelines = plan.pipelines(&PIPELINES).into_iter();
    let setups = pipelines.flat_map(|pipeline| {
        CONNECTIONS_PER_CORE.map(|per_core| Setup {
            cores: cores.into(),
            connections: per_core * usize::from(cores),
            pipeline,
            clients: Clients::Remote(NETWORK_DELAY),
        })
    });
    setups.collect()
}

fn label(setup: &Setup) -> Vec<String> {
    let per_core = setup.connections / setup.cores;
    vec![setup.pipeline.to_string(), per_core.to_string()]
}

fn predictions(plan: &Plan, prices: &ByCost) -> Table {
    let title = format!(
        "model, predicted: remote clients; assumed: {NETWORK_DELAY} us network delay each way, {TRANSFER} us per cache line \
         from another core; x: req/s per core against one core"
    );
    let columns = [
        "pipeline",
        "conns/core",
        "cores",
        "M req/s",
        "x",
        "p99",
        "busy %",
        "messages",
        "sleeps",
    ];
    let mut table = Table::new(&title, &columns);
    for alone in setups(plan, 1) {
        let reference = predict(alone, prices, SEED).rate;
        for cores in plan.shards(&CORES).into_iter().map(usize::from) {
            let setup = Setup {
                cores,
                connections: alone.connections * cores,
                ..alone
            };
            let Prediction { rate, p99, steps } = predict(setup, prices, SEED);
            let per_core = rate / cores as f64;
            let busy = steps.time(prices) * per_core / 1e4;
            let mut cells = label(&setup);
            cells.push(cores.to_string());
            cells.extend([rate / 1e6, per_core / reference, p99, busy].map(figure));
            cells.extend([steps[Cost::Message], steps[Cost::Sleep]].map(figure));
            table.row(cells);
        }
    }
    table
}

/// Effect of halving each price on the largest machine.
fn sensitivity(plan: &Plan, prices: &ByCost) -> Table {
    let cores = plan.shards(&CORES).into_iter().fold(1, u16::max);
    let title = format!(
        "model, predicted: change of req/s and of p99 on {cores} cores in percent, if one price is halved"
    );
    let only_local = [Cost::Refill, Cost::ClientPipeline, Cost::ClientCommand];
    let costs = Cost::ALL.into_iter().filter(|it| !only_local.contains(it));
    let mut columns = vec!["pipeline", "conns/core"];
    columns.extend(costs.clone().map(Cost::name));
    let mut table = Table::new(&title, &columns);
    for setup in setups(plan, cores) {
        let (before, mut cells) = (predict(setup, prices, SEED), label(&setup));
        for cost in costs.clone() {
            let mut cheaper = *prices;
            cheaper[cost] /= 2.0;
            let after = predict(setup, &cheaper, SEED);
            let [rate, p99] = [after.rate / before.rate, after.p99 / before.p99]
                .map(|ratio| ((ratio - 1.0) * 100.0).round() as i64);
            cells.push(format!("{rate:+}/{p99:+}"));
        }
        table.row(cells);
    }
    table
}
