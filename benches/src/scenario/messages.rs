//! Cost of a message between cores: system calls, sleeps and instructions, per request and per message.
//!
//! Each core has exactly one connection, so that no two pipelines share a message.

use std::time::Instant;

use super::cores::{SHARDS, TESTS};
use super::{Plan, VALUE};
use crate::Failure;
use crate::activity::Activity;
use crate::callgrind::Callgrind;
use crate::pipelines::Pipelines;
use crate::processors::Processors;
use crate::redis_benchmark::Load;
use crate::running::Running;
use crate::sample::median;
use crate::system_calls::SystemCalls;
use crate::table::{Table, figure};

const PIPELINES: [u32; 3] = [1, 16, 64];

/// Largest number of keys under callgrind, which loads them slowly. The number of instructions hardly depends on it.
const FEW_KEYS: u64 = 10_000;

/// Measurement of a load on a number of shards.
struct Row {
    load: Load,
    shards: u16,
    /// Messages per request.
    messages: f64,
    /// Counts per request: that of the tool (perf or callgrind), sleeps, wakes and visits.
    counts: [f64; 4],
}

/// The scenario `messages`.
pub(super) fn run(plan: &Plan) -> Result<Table, Failure> {
    let (darter, perf) = (&plan.darter()?.as_if_remote(), SystemCalls::check());
    let mut rows = Vec::new();
    for shards in plan.shards(&SHARDS) {
        let server = plan.loaded(darter, shards, &Processors::first(2))?;
        let measure = |work: &mut Work<'_>| {
            let calls = perf.is_ok().then(|| SystemCalls::start(server.pid()));
            let calls = calls.transpose()?;
            work()?;
            let calls = calls.map(SystemCalls::stop).transpose()?;
            Ok(calls.map_or(f64::NAN, |calls| calls as f64))
        };
        for load in loads(plan, shards, plan.keys) {
            rows.push(row(plan, &server, shards, load, &measure)?);
        }
    }
    let mut table = table("messages", &["calls", "sleeps", "wakes", "visits"], rows);
    if let Err(why) = perf {
        table.skip("system calls", &why);
    }
    Ok(table)
}

/// The scenario `instructions`.
pub(super) fn run_under_callgrind(plan: &Plan) -> Result<Table, Failure> {
    let (darter, keys) = (plan.darter()?, plan.keys.min(FEW_KEYS));
    let table = |rows| table("instructions", &["instructions"], rows);
    if let Err(why) = Callgrind::check() {
        let mut empty = table(Vec::new());
        empty.skip("instructions", &why);
        return Ok(empty);
    }
    let mut rows = Vec::new();
    for shards in plan.shards(&SHARDS) {
        let callgrind = Callgrind::start(&darter.as_if_remote(), shards, &Processors::first(2))?;
        callgrind.server.connect()?.load(keys, &[b'x'; VALUE])?;
        let count = |work: &mut Work<'_>| -> Result<(f64, f64), Failure> {
            callgrind.reset()?;
            let begun = Instant::now();
            work()?;
            let seconds = begun.elapsed().as_secs_f64();
            Ok((callgrind.instructions()? as f64, seconds))
        };
        // Timers run at full speed while requests are much slower, so their work is subtracted. The first
        // pause lets the server finish what the loading has left to do.
        let mut pause = || {
            std::thread::sleep(plan.length);
            Ok(())
        };
        count(&mut pause)?;
        let (idle, idle_seconds) = count(&mut pause)?;
        let measure = |work: &mut Work<'_>| {
            let (instructions, seconds) = count(work)?;
            Ok(instructions - idle * seconds / idle_seconds)
        };
        for load in loads(plan, shards, keys) {
            rows.push(row(plan, &callgrind.server, shards, load, &measure)?);
        }
    }
    Ok(table(rows))
}

fn loads(plan: &Plan, shards: u16, keys: u64) -> Vec<Load> {
    let tests = TESTS.into_iter().filter(|test| plan.wants(test.name()));
    let loads = tests.flat_map(|test| {
        let pipelines = plan.pipelines(&PIPELINES).into_iter();
        pipelines.map(move |pipeline| Load {
            test,
            pipeline,
            connections: shards.into(),
            keys,
            value: VALUE,
        })
    });
    loads.collect()
}

/// Runs the load once.
type Work<'a> = dyn FnMut() -> Result<(), Failure> + 'a;

/// Medians of all rounds. `tool` runs the work of a round and returns its count.
fn row(
    plan: &Plan,
    server: &Running,
    shards: u16,
    load: Load,
    tool: &dyn Fn(&mut Work<'_>) -> Result<f64, Failure>,
) -> Result<Row, Failure> {
    let mut observer = server.connect()?;
    let mut client = Pipelines::on_all_cores(server, load)?;
    client.run(plan.length / 4)?;
    let (mut rounds, mut messages) = (Vec::new(), Vec::new());
    for _ in 0..plan.rounds.max(1) {
        // INFO is expensive, so it is read while the tool does not count.
        let before = Activity::read(server, &mut observer)?;
        let count = tool(&mut || client.run(plan.length).map(drop))?;
        let requests = client.requests();
        let each = Activity::read(server, &mut observer)?.since(before, requests);
        messages.push(each.messages);
        rounds.push([count / requests, each.sleeps, each.wakes, each.visits]);
    }
    Ok(Row {
        load,
        shards,
        messages: median(messages),
        counts: std::array::from_fn(|at| median(rounds.iter().map(|it| it[at]).collect())),
    })
}

/// The first counts of the rows, as many as have names: each per request, and then its increase over one shard per message.
fn table(scenario: &str, counts: &[&str], mut rows: Vec<Row>) -> Table {
    let title = format!(
        "{scenario}: one connection per shard; counts per request; /msg: increase over one shard, per message between cores"
    );
    let per_message: Vec<String> = counts.iter().map(|name| format!("{name}/msg")).collect();
    let mut columns = [&["load", "pipeline", "shards", "messages"], counts].concat();
    columns.extend(per_message.iter().map(String::as_str));
    let mut table = Table::new(&title, &columns);
    let order = |row: &Row| {
        let test = TESTS.iter().position(|test| *test == row.load.test);
        (test, row.load.pipeline)
    };
    // The sort is stable, so one shard stays the first of each load.
    rows.sort_by_key(order);
    for same_load in rows.chunk_by(|one, other| order(one) == order(other)) {
        for row in same_load {
            let (test, pipeline) = (row.load.test.name(), row.load.pipeline);
            let mut cells = vec![test.into(), pipeline.to_string(), row.shards.to_string()];
            cells.push(figure(row.messages));
            cells.extend(row.counts[..counts.len()].iter().copied().map(figure));
            let both = row.counts[..counts.len()].iter().zip(&same_load[0].counts);
            cells.extend(both.map(|(count, alone)| figure((count - alone) / row.messages)));
            table.row(cells);
        }
    }
    table
}
