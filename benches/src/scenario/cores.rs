//! Cost of communication between cores: the same loads on 1 to 32 shards of the first server.

use super::{Plan, VALUE};
use crate::Failure;
use crate::activity::Activity;
use crate::processors::Processors;
use crate::redis_benchmark::{Load, Test};
use crate::running::Running;
use crate::sample::{Sample, median, paired};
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
    // The hash tags belong to different shards if there are at least two. The reply has a constant length.
    Test::Command(
        "script",
        "EVAL redis.call('INCR',KEYS[1])redis.call('INCR',KEYS[2])return(1) 2 {foo}:__rand_int__ {bar}:__rand_int__",
    ),
];

pub(super) fn run(plan: &Plan) -> Result<Table, Failure> {
    let contestant = plan.darter()?;
    let title = "cores: all shards and one client share processors 0 and 1; sleeps, wakes, loans and ticks per 1000 requests; \
                 x: against one shard";
    let columns = [
        "load",
        "pipeline",
        "shards",
        "req/s",
        "CPU us/req",
        "CPU x",
        "sleeps",
        "wakes",
        "loans",
        "ticks",
        "others %",
    ];
    let (mut table, both) = (Table::new(title, &columns), Processors::first(2));
    let mut servers = Vec::new();
    let all_shards = plan.shards(&SHARDS);
    for &shards in &all_shards {
        let mut server = plan.loaded(contestant, shards, &both)?;
        server.clients = vec![both.clone()];
        servers.push(server);
    }
    for test in TESTS.into_iter().filter(|test| plan.wants(test.name())) {
        for pipeline in plan.pipelines(&[1, 16, 64, 256]) {
            let load = load(plan, test, pipeline);
            let measured = plan.in_turns(&servers, |server| measure(plan, server, &load))?;
            for (shards, rounds) in all_shards.iter().zip(&measured) {
                let (sample, counts) = medians(rounds);
                let mut cells = vec![test.name().into(), pipeline.to_string(), shards.to_string()];
                let ratio = paired(rounds, &measured[0], |(sample, _)| sample.cpu);
                cells.extend([sample.seen.rate, sample.cpu, ratio].map(figure));
                cells.extend(counts.map(|count| figure(count * 1000.0)));
                cells.push(figure(sample.others * 100.0));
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

/// Medians of the samples, and of the sleeps, wakes, loans and ticks per request.
fn medians(rounds: &[(Sample, Activity)]) -> (Sample, [f64; 4]) {
    let samples: Vec<Sample> = rounds.iter().map(|(sample, _)| *sample).collect();
    let of = |count: fn(&Activity) -> f64| median(rounds.iter().map(|it| count(&it.1)).collect());
    let counts = [
        of(|it| it.sleeps),
        of(|it| it.wakes),
        of(|it| it.loans),
        of(|it| it.ticks),
    ];
    (Sample::median(&samples), counts)
}

fn measure(plan: &Plan, server: &Running, load: &Load) -> Result<(Sample, Activity), Failure> {
    let requests = Sample::requests_for(server, load, plan.length)?;
    let mut client = server.connect()?;
    let before = Activity::read(server, &mut client)?;
    let sample = Sample::of_requests(server, load, requests)?;
    let after = Activity::read(server, &mut client)?;
    Ok((sample, after.since(before, requests as f64)))
}
