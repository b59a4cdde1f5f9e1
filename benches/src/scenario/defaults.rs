//! redis-benchmark with its default options beside an empty server, on the same two processors.

use super::Plan;
use crate::Failure;
use crate::redis_benchmark::{Load, Test};
use crate::running::Running;
use crate::sample::{Sample, paired};
use crate::table::{Table, figure};

/// The tests of redis-benchmark 7.0 in its own order, in which those that remove elements follow those that add them.
#[rustfmt::skip]
const TESTS: [&str; 19] = [
    "ping_inline", "ping_mbulk", "set", "get", "incr", "lpush", "rpush", "lpop", "rpop", "sadd", "hset", "spop", "zadd",
    "zpopmin", "lrange_100", "lrange_300", "lrange_500", "lrange_600", "mset",
];

/// Number of requests for each of `--seconds`. One second gives the default of redis-benchmark.
const REQUESTS: f64 = 100_000.0;

pub(super) fn run(plan: &Plan) -> Result<Table, Failure> {
    let servers =
        super::beside::servers(plan, |contestant, both| Running::start(contestant, 2, both))?;
    let title = "defaults: two shards and redis-benchmark share processors 0 and 1; x: the first server against this one";
    let columns = ["test", "server", "req/s", "p50 ms", "rate x", "p50 x"];
    let mut table = Table::new(title, &columns);
    let requests = (REQUESTS * plan.length.as_secs_f64()).max(1000.0) as u64;
    let mut ratios = vec![Vec::new(); servers.len()];
    for name in TESTS.into_iter().filter(|name| plan.wants(name)) {
        let load = Load {
            test: Test::Named(name),
            pipeline: 1,
            connections: 50,
            keys: 0,
            value: 3,
        };
        let all = plan.in_turns(&servers, |it| Sample::of_requests(it, &load, requests))?;
        for ((server, rounds), ratios) in servers.iter().zip(&all).zip(&mut ratios) {
            let seen = Sample::median(rounds).seen;
            let rate = paired(&all[0], rounds, |it| it.seen.rate);
            let p50 = paired(&all[0], rounds, |it| it.seen.p50);
            let mut cells = vec![name.to_owned(), server.name.clone()];
            cells.extend([seen.rate, seen.p50, rate, p50].map(figure));
            table.row(cells);
            ratios.push([rate, p50]);
        }
    }
    for (server, ratios) in servers.iter().zip(&ratios).skip(1) {
        table.note(summary(&server.name, ratios));
    }
    Ok(table)
}

/// The ratios of rate and p50 over all tests. Single tests differ by chance more than the servers do.
fn summary(name: &str, ratios: &[[f64; 2]]) -> String {
    let tests = ratios.len();
    let mean = |at: usize| (ratios.iter().map(|it| it[at].ln()).sum::<f64>() / tests as f64).exp();
    let faster = ratios.iter().filter(|[rate, _]| *rate >= 1.0).count();
    let sooner = ratios.iter().filter(|[_, p50]| *p50 <= 1.0).count();
    format!(
        "against {name}, geometric means: rate {:.2} x (not lower in {faster} of {tests}), p50 {:.2} x (not higher in {sooner})",
        mean(0),
        mean(1)
    )
}

#[cfg(test)]
mod tests {
    #[test]
    fn opposite_ratios_cancel_out() {
        assert_eq!(
            super::summary("peer", &[[2.0, 1.0], [0.5, 0.25]]),
            "against peer, geometric means: rate 1.00 x (not lower in 1 of 2), p50 0.50 x (not higher in 2)"
        );
    }
}
