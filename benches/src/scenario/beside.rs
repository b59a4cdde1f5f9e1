//! One redis-benchmark and one server on the same processors, as in a typical first test.

use super::Plan;
use super::throughput::{row, side_by_side, table};
use crate::Failure;
use crate::contestant::Contestant;
use crate::processors::Processors;
use crate::redis_benchmark::{Load, Test};
use crate::running::Running;
use crate::table::Table;

/// Loads under which most cores sleep, by name and number of connections.
const FEW: [(&str, u32); 2] = [("get, 1 client", 1), ("get, 4 clients", 4)];

pub(super) fn run(plan: &Plan) -> Result<Table, Failure> {
    let servers = servers(plan, |contestant, both| plan.loaded(contestant, 2, both))?;
    let title = "beside: two shards and one client, which share processors 0 and 1";
    let many = side_by_side(plan, title, &servers, &[1, 16])?;
    let mut few = table("beside, with few connections");
    for (name, connections) in FEW {
        let test = Test::Command(name, "GET key:__rand_int__");
        let load = Load {
            connections,
            ..plan.load(test, 1)
        };
        let samples = plan.measure(&Vec::from_iter(&servers), &load)?;
        for (server, sample) in servers.iter().zip(&samples) {
            let base = &samples[samples.len() - 1];
            few.row(row(test, 1, &server.name, sample, base));
        }
    }
    Ok(many.followed_by(few))
}

/// Starts all servers on the first two processors, with one client on the same ones.
pub(super) fn servers(
    plan: &Plan,
    start: impl Fn(&Contestant, &Processors) -> Result<Running, Failure>,
) -> Result<Vec<Running>, Failure> {
    let both = Processors::first(2);
    let beside = |contestant| {
        let mut server = start(contestant, &both)?;
        server.clients = vec![both.clone()];
        Ok(server)
    };
    plan.contestants.iter().map(beside).collect()
}
