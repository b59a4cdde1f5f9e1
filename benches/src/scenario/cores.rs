//! Cost of communication between cores: the same loads on 1 to 32 shards of the first server.

use super::{Plan, VALUE};
use crate::Failure;
use crate::machine;
use crate::processors::Processors;
use crate::redis_benchmark::{Load, Test};
use crate::running::Running;
use crate::sample::{Sample, median};
use crate::table::{Table, figure};

const SHARDS: [u16; 6] = [1, 2, 4, 8, 16, 32];

const TESTS: [Test; 5] = [
    Test::Get,
    Test::Set,
    Test::Mset,
    Test::Command(
        "mget",
        "MGET key:__rand_int__ key:__rand_int__ key:__rand_int__ key:__rand_int__ key:__rand_int__ key:__rand_int__ \
         key:__rand_int__ key:__rand_int__ key:__rand_int__ key:__rand_int__",
    ),
    // The hash tags belong to different shards if there are at least two.
    Test::Command(
        "script",
        "EVAL redis.call('INCR',KEYS[1])return(redis.call('INCR',KEYS[2])) 2 {foo}:__rand_int__ {bar}:__rand_int__",
    ),
];

/// Costs of a request.
#[derive(Clone, Copy)]
struct Costs {
    sample: Sample,
    /// Number of times that a thread went to sleep, per 1000 requests.
    sleeps: f64,
    /// Number of ticks of all cores, per 1000 requests.
    ticks: f64,
}

pub(super) fn run(plan: &Plan) -> Result<Table, Failure> {
    let contestant = plan.contestants.first().filter(|it| it.has_shards());
    let contestant = contestant.ok_or("the first server must be Darter")?;
    let title = "cores: all shards and one client share processors 0 and 1; sleeps and ticks per 1000 requests; \
                 x: against one shard";
    let columns = [
        "load",
        "pipeline",
        "shards",
        "req/s",
        "CPU us/req",
        "CPU x",
        "sleeps",
        "ticks",
        "others %",
    ];
    let (mut table, both) = (Table::new(title, &columns), Processors::first(2));
    let mut servers = Vec::new();
    for shards in SHARDS {
        let mut server = plan.loaded(contestant, shards, &both)?;
        server.clients = vec![both.clone()];
        servers.push(server);
    }
    for test in TESTS.into_iter().filter(|test| plan.wants(test.name())) {
        for pipeline in plan.pipelines(&[1, 16, 64, 256]) {
            let costs = in_turns(plan, &servers, &load(plan, test, pipeline))?;
            for (shards, one) in SHARDS.iter().zip(&costs) {
                let Sample { seen, cpu, others } = one.sample;
                let ratio = cpu / costs[0].sample.cpu;
                let mut cells = vec![test.name().into(), pipeline.to_string(), shards.to_string()];
                cells.extend(
                    [seen.rate, cpu, ratio, one.sleeps, one.ticks, others * 100.0].map(figure),
                );
                table.row(cells);
            }
        }
    }
    Ok(table)
}

/// Without pipelines many clients are needed to keep several shards busy.
fn load(plan: &Plan, test: Test, pipeline: u32) -> Load {
    Load {
        test,
        pipeline,
        connections: if pipeline == 1 { 400 } else { 64 },
        keys: plan.keys,
        value: VALUE,
    }
}

/// Medians of all rounds, for each server.
fn in_turns(plan: &Plan, servers: &[Running], load: &Load) -> Result<Vec<Costs>, Failure> {
    let mut all = vec![Vec::new(); servers.len()];
    for _ in 0..plan.rounds.max(1) {
        for (server, rounds) in servers.iter().zip(&mut all) {
            rounds.push(measure(plan, server, load)?);
        }
    }
    let medians = |rounds: &Vec<Costs>| Costs {
        sample: Sample::median(&rounds.iter().map(|it| it.sample).collect::<Vec<_>>()),
        sleeps: median(rounds.iter().map(|it| it.sleeps).collect()),
        ticks: median(rounds.iter().map(|it| it.ticks).collect()),
    };
    Ok(all.iter().map(medians).collect())
}

fn measure(plan: &Plan, server: &Running, load: &Load) -> Result<Costs, Failure> {
    let requests = Sample::requests_for(server, load, plan.length)?;
    let mut client = server.connect()?;
    let mut counts = || -> Result<[u64; 2], Failure> {
        let ticks = client.info("stats", "eventloop_cycles");
        Ok([
            machine::sleeps(server.pid())?,
            ticks.ok_or("INFO has no ticks")?,
        ])
    };
    let before = counts()?;
    let sample = Sample::of_requests(server, load, requests)?;
    let after = counts()?;
    let [sleeps, ticks] =
        [0, 1].map(|at| after[at].saturating_sub(before[at]) as f64 * 1000.0 / requests as f64);
    Ok(Costs {
        sample,
        sleeps,
        ticks,
    })
}
