//! Compares io_uring, epoll and other servers on one shard: GET over few and many connections, and the CPU time of idle servers.

use std::net::TcpStream;
use std::time::Duration;

use super::memory::TIME_TO_SETTLE;
use super::{Plan, TURN, throughput};
use crate::Failure;
use crate::contestant::Contestant;
use crate::machine;
use crate::pipelines::Pipelines;
use crate::processors::Processors;
use crate::redis_benchmark::{Load, Test};
use crate::running::Running;
use crate::sample::{Meter, Sample};
use crate::table::{Table, figure};

const DRIVERS: [&str; 2] = ["io_uring", "epoll"];
/// Numbers of connections that send requests.
const BUSY: [u32; 2] = [50, 2000];
/// Numbers of idle connections.
const SILENT: [usize; 2] = [0, 1000];
const IDLE: Duration = Duration::from_secs(20);

pub(super) fn run(plan: &Plan) -> Result<Table, Failure> {
    let contestants = contestants(plan)?;
    // All servers have their connections at the same time.
    let connections = contestants.len() * BUSY[1] as usize;
    machine::allow_open_files(connections as u64 + 1000)?;
    let servers: Vec<Running> = contestants
        .iter()
        .map(|contestant| plan.loaded(contestant, 1, &Processors::one(0)))
        .collect::<Result<_, _>>()?;
    let idle = idle(&servers)?;
    Ok(busy(plan, &servers)?.followed_by(idle))
}

/// The first server with each driver, followed by the other servers.
fn contestants(plan: &Plan) -> Result<Vec<Contestant>, Failure> {
    let first = plan.contestants.first();
    let ours = first
        .filter(|first| first.has_shards())
        .ok_or("drivers: the first server has to be darter")?;
    let mut all: Vec<Contestant> = DRIVERS
        .iter()
        .map(|driver| {
            let mut contestant = ours.with(&["--io-backend", driver]);
            contestant.name = (*driver).to_owned();
            contestant
        })
        .collect();
    all.extend_from_slice(&plan.contestants[1..]);
    Ok(all)
}

/// Measures GET on each of `servers`.
fn busy(plan: &Plan, servers: &[Running]) -> Result<Table, Failure> {
    let mut columns = throughput::COLUMNS.to_vec();
    columns[0] = "connections";
    columns.push("others %");
    let title = "drivers: GET, one shard on processor 0, client on processor 1";
    let mut table = Table::new(&format!("{title}; x: against {}", DRIVERS[0]), &columns);
    for connections in BUSY {
        for pipeline in plan.pipelines(&[1, 16]) {
            let load = Load {
                connections,
                ..plan.load(Test::Get, pipeline)
            };
            let samples = in_turns(plan, servers, load)?;
            for (server, sample) in servers.iter().zip(&samples) {
                let mut row =
                    throughput::row(Test::Get, pipeline, &server.name, sample, &samples[0]);
                row[0] = connections.to_string();
                table.row(row);
            }
        }
    }
    Ok(table)
}

/// Measures `servers` in turns until each has run for the duration of all rounds.
fn in_turns(plan: &Plan, servers: &[Running], load: Load) -> Result<Vec<Sample>, Failure> {
    Processors::one(1).run(|| {
        let mut clients: Vec<Pipelines<'_>> = servers
            .iter()
            .map(|server| Pipelines::new(server, load))
            .collect::<Result<_, _>>()?;
        let mut samples = vec![Vec::new(); servers.len()];
        // The first turn is a warm-up.
        for turn in 0..=plan.turns() {
            for (clients, samples) in clients.iter_mut().zip(&mut samples) {
                let sample = clients.run(TURN)?;
                if turn > 0 {
                    samples.push(sample);
                }
            }
        }
        Ok(samples.into_iter().map(Sample::quiet).collect())
    })
}

/// Measures the CPU time of all `servers` at the same time while they receive no requests.
fn idle(servers: &[Running]) -> Result<Table, Failure> {
    let title = format!("drivers: no requests for {} s", IDLE.as_secs());
    let columns = ["connections", "server", "CPU ms/s", "CPU x", "others %"];
    let mut table = Table::new(&title, &columns);
    for connections in SILENT {
        let mut silent = Vec::new();
        for server in servers {
            for _ in 0..connections {
                silent.push(TcpStream::connect(server.address)?);
            }
        }
        std::thread::sleep(TIME_TO_SETTLE);
        let meters: Vec<Meter> = servers.iter().map(Meter::start).collect::<Result<_, _>>()?;
        std::thread::sleep(IDLE);
        let spent: Vec<(Duration, f64)> =
            meters.iter().map(Meter::stop).collect::<Result<_, _>>()?;
        for (server, (time, others)) in servers.iter().zip(&spent) {
            table.row(vec![
                connections.to_string(),
                server.name.clone(),
                figure(time.as_secs_f64() * 1e3 / IDLE.as_secs_f64()),
                figure(time.as_secs_f64() / spent[0].0.as_secs_f64()),
                figure(others * 100.0),
            ]);
        }
    }
    Ok(table)
}
